"""The options with which a command authenticates to Nomad: the token and TLS."""

from collections.abc import Callable
from typing import Any

import click

CREDENTIALS = (
    click.option("--token", metavar="SECRET", help="ACL token. [env: NOMAD_TOKEN]"),
    click.option("--ca-cert", metavar="FILE", help="File with the CA of the agent's certificate. [env: NOMAD_CACERT]"),
    click.option("--ca-path", metavar="DIRECTORY", help="Directory with CA files. [env: NOMAD_CAPATH]"),
    click.option("--client-cert", metavar="FILE", help="Client certificate. [env: NOMAD_CLIENT_CERT]"),
    click.option("--client-key", metavar="FILE", help="Key of the client certificate. [env: NOMAD_CLIENT_KEY]"),
    click.option(
        "--tls-server-name",
        metavar="NAME",
        help="Expected name in the agent's certificate. [env: NOMAD_TLS_SERVER_NAME]",
    ),
    click.option(
        "--tls-skip-verify", is_flag=True, help="Do not verify the agent's certificate. [env: NOMAD_SKIP_VERIFY]"
    ),
)
"""The options for the token and for TLS."""
_CREDENTIAL_NAMES = ("token", "ca_cert", "ca_path", "client_cert", "client_key", "tls_server_name")


def with_credentials(command: Callable[..., None], *before: Callable[[Any], Any]) -> Callable[..., None]:
    """Add the options in *before* to *command*, followed by the token and TLS options."""
    for option in reversed((*before, *CREDENTIALS)):
        command = option(command)
    return command


def taken_credentials(options: dict[str, Any]) -> dict[str, Any]:
    """Remove the `CREDENTIALS` values from *options* and return them as input for `from_options`."""
    chosen = {name: options.pop(name) for name in _CREDENTIAL_NAMES}
    # An absent flag must not override NOMAD_SKIP_VERIFY.
    return chosen | ({"tls_skip_verify": True} if options.pop("tls_skip_verify") else {})
