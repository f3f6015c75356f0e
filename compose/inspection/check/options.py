"""The options for connecting to agents, named as in Nomad's CLI."""

import functools
from collections.abc import Callable
from typing import Any

import click

from telemetry.apis.nomad_api import ApiSettings, from_options, with_overrides
from telemetry.cli.credentials import taken_credentials, with_credentials

_ADDRESS = click.option(
    "--address", "addresses", metavar="URL", multiple=True, help="Address of an agent. Repeat for each agent. "
    "[env: NOMAD_ADDR]"
)  # fmt: skip
_JSON = click.option("-json", "--json", "as_json", is_flag=True, help="Print JSON.")

TIMEOUT_SECONDS = 10.0
"""Timeout per request. It is short, so that hung agents do not delay the report."""


def with_agent_options(command: Callable[..., None]) -> Callable[..., None]:
    """Add the options to *command*, which receives `addresses`, `as_json` and the credentials."""
    return with_credentials(_JSON(command), _ADDRESS)


def asks_agents(command: Callable[..., None]) -> Callable[..., None]:
    """Add the options to *command*, which receives them as `api` (connection settings), `addresses` and `as_json`."""

    @functools.wraps(command)
    def wrapped(*args: Any, **options: Any) -> None:
        chosen = {**taken_credentials(options), "timeout_seconds": TIMEOUT_SECONDS}
        try:
            api = from_options(chosen)
            for address in options["addresses"]:
                with_overrides(api, {"address": address})
        except ValueError as error:
            raise click.UsageError(str(error)) from None
        command(*args, api=api, **options)

    return with_agent_options(wrapped)


def url_of(address: str, api: ApiSettings, *, is_https: bool) -> str:
    """Return the URL of an agent at host:port: https where the settings say so, or *api* chooses TLS."""
    return f"{'https' if is_https or api.chooses_tls else 'http'}://{address}"
