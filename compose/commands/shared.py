"""What commands share: options, the type of durations, and how errors are shown."""

import re
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path

import click

from compose.tools import TOOLS_FOLDER
from telemetry.scrape.duration import parse_duration
from telemetry.shared.terminal import fail, say

DEFAULT_FILE = Path("outrider.yaml")
DEFAULT_OUT = Path("generated")

file_option = partial(click.option, "-f", "--file", type=click.Path(path_type=Path))
out_option = partial(
    click.option, "-o", "--out", type=click.Path(path_type=Path), default=DEFAULT_OUT, show_default=True
)
settings_file = file_option(default=DEFAULT_FILE, show_default=True, help="The settings file.")
tools_option = partial(
    click.option,
    "--tools",
    type=click.Path(path_type=Path, file_okay=False),
    default=TOOLS_FOLDER,
    show_default=True,
    help="Directory that contains the Prometheus and Alertmanager binaries, if they are not on PATH.",
)


class Duration(click.ParamType[float]):
    """A Prometheus duration, converted to seconds."""

    name = "duration"

    def convert(self, value: object, param: click.Parameter | None, ctx: click.Context | None) -> float:
        """Return the seconds of *value*."""
        try:
            return parse_duration(str(value))
        except ValueError as error:
            self.fail(str(error), param, ctx)


@contextmanager
def errors_as_sentences(*kinds: type[Exception], code: int = 1) -> Iterator[None]:
    """Turn errors of these *kinds* into a message and exit code *code*."""
    try:
        yield
    except kinds as error:
        fail(f"Error: {error}", code)


def note(text: str) -> None:
    """Print a note on stderr."""
    say(f"note: {text}", err=True)


def given_labels(texts: tuple[str, ...]) -> dict[str, str]:
    """Parse the NAME=VALUE arguments of `--label`; raises UsageError for a malformed argument."""
    for text in texts:
        if not re.fullmatch(r"[a-zA-Z_][a-zA-Z0-9_]*=.+", text):
            raise click.UsageError(f"--label {text!r} is not valid; write NAME=VALUE, such as team=platform")
    return {name: value for name, _, value in (text.partition("=") for text in texts)}
