"""The connection options of `outrider configure`. The generated outrider.yaml records them for the next run."""

import functools
import os
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import click

from compose.commands.shared import DEFAULT_FILE, file_option
from compose.install.configure.remembered import command_with, remembered
from compose.locating.locate import credentials_at
from compose.locating.request import NotLocated
from compose.settings.backend import Login
from compose.settings.file import parse_settings
from compose.settings.topology import read_text
from compose.settings.yaml_reader import SettingsError
from telemetry.apis.nomad_api import ApiSettings, with_overrides
from telemetry.apis.tokens import can_be_sent
from telemetry.cli.credentials import taken_credentials, with_credentials
from telemetry.shared.terminal import say

TIMEOUT_SECONDS = 10.0
_FILES = ("ca_cert", "client_cert", "client_key")
_OF_NOMAD = (*_FILES, "tls_server_name")
_WATCHERS = ("prometheus", "alertmanager", "grafana")
_CHOICES = ("receiver", "create_token")
_OF_LOGIN = {
    "tenant": "The Mimir tenant ID, sent in the X-Scope-OrgID header.",
    "username": "The user for basic authentication.",
    "password_file": "The file with the password for basic authentication.",
    "token_file": "The file with a bearer token.",
    "ca_file": "The CA certificate file for verifying your Prometheus server.",
}
"""Fields of `Login`. Each has an option that begins with `--prometheus-`."""

_OPTIONS = (
    click.option(
        "--cluster",
        metavar="NAME",
        help="The cluster's name in alerts. A new name adds the cluster to the file, with its own token and TLS files.",
    ),
    click.option(
        "--replace",
        "replaces",
        is_flag=True,
        help="Overwrite the cluster's servers in the file, even if the running cluster has none of them.",
    ),
    click.option("--nomad", metavar="URL", help="HTTP address of any agent of the cluster. [env: NOMAD_ADDR]"),
    click.option(
        "--prometheus",
        metavar="URL",
        help="URL of your Prometheus, VictoriaMetrics or Mimir. It does not have to scrape Nomad yet.",
    ),
    *(
        click.option(f"--prometheus-{name.replace('_', '-')}", metavar=name.rpartition("_")[2].upper(), help=text)
        for name, text in _OF_LOGIN.items()
    ),
    click.option(
        "--alertmanager",
        metavar="URL",
        help="URL of your Alertmanager. Outrider uses your Alertmanager's existing receivers.",
    ),
    click.option(
        "--receiver",
        metavar="NAME",
        help="The Alertmanager receiver to notify. [default: chosen by your Alertmanager's routes]",
    ),
    click.option("--grafana", metavar="URL", help="URL of your Grafana. Notifications link to it."),
    click.option(
        "--create-token",
        metavar="FILE",
        help="If ACLs are enabled, create a read-only policy and a token for `outrider serve`. The new token "
        "is saved in FILE. Creating a token needs a management token.",
    ),
    file_option(default=DEFAULT_FILE, show_default=True, help="The file to write."),
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Asked:
    """The addresses and credentials to query with. An address is empty if it was not given."""

    api: ApiSettings
    prometheus: str = ""
    alertmanager: str = ""
    grafana: str = ""
    receiver: str = ""
    create_token: str = ""
    login: Login = field(default_factory=Login)
    cluster: str = ""
    replaces: bool = False

    @property
    def command(self) -> str:
        """The command line that repeats this run, without secrets."""
        options = {"cluster": self.cluster, "nomad": _public(self.api.address)}
        options |= {name: getattr(self.api, name) for name in _OF_NOMAD}
        options |= {name: _public(getattr(self, name)) for name in _WATCHERS}
        options |= {name: getattr(self, name) for name in _CHOICES}
        options |= {f"prometheus_{name}": getattr(self.login, name) for name in _OF_LOGIN}
        return command_with(options)


def asks_around(command: Callable[[Asked, Path], None]) -> Callable[..., None]:
    """Add the options to *command*, which receives them as an `Asked` and the output file."""

    @functools.wraps(command)
    def wrapped(*, file: Path, cluster: str | None, replaces: bool, **options: Any) -> None:
        if cluster is not None and not _is_name(cluster):
            raise click.UsageError(f"--cluster is {cluster!r}; write a name such as production, without a slash")
        known = _remembered(file, cluster or "")
        if options["prometheus"] and _public(options["prometheus"]) != known.get("prometheus"):
            # Do not send the previous address's login to a new address.
            known = {name: text for name, text in known.items() if not name.startswith("prometheus_")}
        given = {name: text or known.get(name) for name, text in options.items()}
        if file.exists() and not (cluster or given["nomad"] or os.environ.get("NOMAD_ADDR")):
            raise click.UsageError(f"name a cluster of {file} with --cluster NAME, or give an agent with --nomad URL")
        api = replace(chosen_api(given, needs_address=True), timeout_seconds=TIMEOUT_SECONDS)
        watchers = {name: given.pop(name) or "" for name in (*_WATCHERS, *_CHOICES)}
        if watchers["receiver"] and not watchers["alertmanager"]:
            raise click.UsageError("--receiver needs the address of your Alertmanager; add --alertmanager URL")
        if watchers["create_token"]:
            watchers["create_token"] = str(Path(watchers["create_token"]).absolute())
        login = _login({name: given.pop(f"prometheus_{name}") or "" for name in _OF_LOGIN}, watchers["prometheus"])
        command(Asked(api=api, login=login, cluster=cluster or "", replaces=replaces, **watchers), file)

    return with_credentials(wrapped, *_OPTIONS)


def chosen_api(options: dict[str, Any], *, needs_address: bool) -> ApiSettings:
    """Return the agent, the token and the TLS files that *options* and the environment name. Raises UsageError."""
    if needs_address and not options["nomad"] and not os.environ.get("NOMAD_ADDR"):
        raise click.UsageError("give the address of any agent in the cluster, such as --nomad http://10.0.0.11:4646")
    try:
        api, notes = credentials_at(options["nomad"] or "", taken_credentials(options))
    except NotLocated as error:
        raise click.UsageError(str(error)) from None
    say(*(f"note: {note}" for note in notes), err=True)
    # The files are read later, from another folder.
    return with_overrides(api, {name: str(Path(path).absolute()) for name in _FILES if (path := getattr(api, name))})


def _login(given: Mapping[str, str], prometheus: str) -> Login:
    """Return the login in the options, with absolute paths. Raises UsageError."""
    login = Login(
        **{
            name: str(Path(text).absolute()) if text and name.endswith("_file") else text
            for name, text in given.items()
        }
    )
    if login != Login() and not prometheus:
        raise click.UsageError("the --prometheus-* options work only together with --prometheus URL")
    if bool(login.username) != bool(login.password_file):
        raise click.UsageError("give both --prometheus-username and --prometheus-password-file, or neither")
    if login.username and login.token_file:
        raise click.UsageError(
            "--prometheus-username and --prometheus-token-file cannot be combined; give only one of them"
        )
    if not can_be_sent(login.tenant):
        raise click.UsageError(f"--prometheus-tenant is {login.tenant!r}; write it in ASCII, without spaces")
    return login


def _is_name(text: str) -> bool:
    """Return whether *text* can name a cluster. A slash would put its merged entries below another cluster's prefix."""
    return bool(text) and text == text.strip() and text.isprintable() and "/" not in text


def _remembered(file: Path, cluster: str) -> Mapping[str, str]:
    """Return the options that *file* has recorded for *cluster*. The command itself reports an unusable file."""
    text = ""
    try:
        text = read_text(file)
        settings = parse_settings(text)
    except SettingsError:
        settings = None
    return remembered(text, settings, cluster)


def _public(url: str) -> str:
    """Return *url* without the password that it may hold."""
    user = urlsplit(url).netloc.rpartition("@")[0]
    return url.replace(f"{user}@", "", 1) if user else url
