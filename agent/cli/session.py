"""What every command shares: the options for the API, the clock, and error messages."""

import functools
import json
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import quote

import click

from telemetry.apis.nomad_api import ApiFailure, NomadApi, from_options
from telemetry.cli.credentials import CREDENTIALS, taken_credentials
from telemetry.shared.clock import Clock, SystemClock
from telemetry.shared.saved_text import NoText, decode_saved
from telemetry.shared.terminal import fail, say_lines


@dataclass(frozen=True, slots=True)
class World:
    """The clock and sleep function of commands. Taken from click's `obj`; the default uses real time."""

    clock: Clock = field(default_factory=SystemClock)
    pause: Callable[[float], object] = field(default_factory=lambda: threading.Event().wait)

    def now(self) -> float:
        """Return Unix seconds."""
        return self.clock.wall()


_CONNECTION = (
    click.option("--address", metavar="URL", help="Address of an agent. [env: NOMAD_ADDR]"),
    click.option("--region", metavar="NAME", help="Region to ask. [env: NOMAD_REGION]"),
    click.option("--namespace", metavar="NAME", help="Namespace to ask, * for all. [env: NOMAD_NAMESPACE]"),
    *CREDENTIALS,
)
_COLOUR = (
    click.option("--no-color", is_flag=True, expose_value=False, help="Accepted; the output has no colours."),
    click.option("--force-color", is_flag=True, expose_value=False, hidden=True),
)
_PLACE_NAMES = ("address", "region", "namespace")


AS_JSON = click.option("--json", "as_json", is_flag=True, help="Print JSON.")
DETACH = click.option("--detach", is_flag=True, help="Print the evaluation's id, and do not wait for it.")


def uses_api(command: Callable[..., None]) -> Callable[..., None]:
    """Add the connection options to *command*, and pass the API and the `World` as its first arguments."""

    @functools.wraps(command)
    def wrapped(*args: Any, **options: Any) -> None:
        overrides = {**{name: options.pop(name) for name in _PLACE_NAMES}, **taken_credentials(options)}
        try:
            settings = from_options(overrides)
        except ValueError as error:
            fail(f"Error initializing client: {error}")
        with NomadApi(settings) as api:
            command(api, _world(), *args, **options)

    decorated: Callable[..., None] = wrapped
    for option in reversed((*_CONNECTION, *_COLOUR)):
        decorated = option(decorated)
    return decorated


@contextmanager
def exit_on_error(doing: str) -> Iterator[None]:
    """Turn an API error in the block into "*doing*: reason" and exit code 1."""
    try:
        yield
    except ApiFailure as error:
        fail(f"{doing}: {error}")


def show_json(value: Any) -> None:
    """Print *value* as Nomad prints JSON: indented by four, names sorted."""
    click.echo(json.dumps(value, indent=4, sort_keys=True, ensure_ascii=False))


def show(value: Any, text: Callable[[Any], str], *, as_json: bool) -> None:
    """Print *value* as JSON, or as its *text*."""
    show_json(value) if as_json else say_lines(text(value))


def text_of(file: str) -> str:
    """Return the text of *file*, or of standard input for "-"; exits if it cannot be read."""
    try:
        with click.open_file(file, "rb") as opened:
            data: bytes = opened.read()
        return decode_saved(data)
    except OSError as error:
        fail(f"Failed to read {file}: {error.strerror}")
    except NoText as error:
        fail(f"Failed to read {file}: it {error}")


def pairs(words: Sequence[str]) -> dict[str, str]:
    """Parse KEY=VALUE arguments into a dict; exits if one has no key."""
    for number, word in enumerate(words, start=1):
        if "=" not in word[1:]:
            fail(f"Item {number} is not written as KEY=VALUE")
    return dict(word.split("=", 1) for word in words)


def one_of(found: Sequence[Mapping[str, Any]], wanted: str, kind: str, table: Callable[[], str]) -> Mapping[str, Any]:
    """Return the item in *found* whose ID is or begins with *wanted*. If several match, list them and exit."""
    matching = [item for item in found if item["ID"].startswith(wanted)]
    exact = [item for item in matching if item["ID"] == wanted]
    if not matching:
        fail(f'No {kind}(s) with prefix or id "{wanted}" found')
    if len(exact) != 1 and len(matching) != 1:
        fail(f"Prefix matched multiple {kind}s\n\n{table()}")
    return (exact or matching)[0]


def job_path(job_id: str) -> str:
    """Return the path of a job; ids may hold anything, slashes included."""
    return f"/v1/job/{quote(job_id, safe='/')}"


def even_prefix(identifier: str) -> str:
    """Trim an id prefix to whole bytes, which the API's prefix search requires."""
    return identifier if len(identifier) % 2 == 0 or "-" in identifier else identifier[:-1]


def _world() -> World:
    found = click.get_current_context().find_object(World)
    return found if found is not None else World()
