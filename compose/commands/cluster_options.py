"""The connection options of `outrider configure`. The generated outrider.yaml records them for the next run."""

import functools
import os
from collections.abc import Callable, Iterator, Mapping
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
    "ca_file": "The CA certificate file for verifying that server.",
    "cert_file": "The file with a client certificate.",
    "key_file": "The file with the key of that certificate.",
}
"""Fields of `Login`. Each has an option for Prometheus, and one for Alertmanager."""
_NO_LABELS = "none"


def _login_options(program: str) -> Iterator[Callable[..., Any]]:
    for name, text in _OF_LOGIN.items():
        flag = f"--{program}-{name.replace('_', '-')}"
        yield click.option(flag, metavar=name.rpartition("_")[2].upper(), help=text)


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
    *_login_options("prometheus"),
    click.option(
        "--external-labels",
        metavar="NAME=VALUE,...",
        help=f"The labels that your back end adds to its alerts, or `{_NO_LABELS}`. [default: those that Prometheus shows]",
    ),
    click.option(
        "--alertmanager",
        metavar="URL",
        help="URL of your Alertmanager. Outrider uses your Alertmanager's existing receivers.",
    ),
    *_login_options("alertmanager"),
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
    alertmanager_login: Login = field(default_factory=Login)
    external_labels: Mapping[str, str] | None = None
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
        options |= {f"alertmanager_{name}": getattr(self.alertmanager_login, name) for name in _OF_LOGIN}
        if self.external_labels is not None:
            options["external_labels"] = ",".join(map("=".join, self.external_labels.items())) or _NO_LABELS
        return command_with(options)


def asks_around(command: Callable[[Asked, Path], None]) -> Callable[..., None]:
    """Add the options to *command*, which receives them as an `Asked` and the output file."""

    @functools.wraps(command)
    def wrapped(*, file: Path, cluster: str | None, replaces: bool, **options: Any) -> None:
        if cluster is not None and not _is_name(cluster):
            raise click.UsageError(f"--cluster is {cluster!r}; write a name such as production, without a slash")
        known = _remembered(file, cluster or "")
        for program in ("prometheus", "alertmanager"):
            if options[program] and _public(options[program]) != known.get(program):
                # Do not send the previous address's login to a new address.
                known = {name: text for name, text in known.items() if not name.startswith(f"{program}_")}
        given = {name: text or known.get(name) for name, text in options.items()}
        if file.exists() and not (cluster or given["nomad"] or os.environ.get("NOMAD_ADDR")):
            raise click.UsageError(f"name a cluster of {file} with --cluster NAME, or give an agent with --nomad URL")
        api = replace(chosen_api(given, needs_address=True), timeout_seconds=TIMEOUT_SECONDS)
        watchers = {name: given.pop(name) or "" for name in (*_WATCHERS, *_CHOICES)}
        if watchers["receiver"] and not watchers["alertmanager"]:
            raise click.UsageError("--receiver needs the address of your Alertmanager; add --alertmanager URL")
        if watchers["create_token"]:
            watchers["create_token"] = str(Path(watchers["create_token"]).absolute())
        asked = Asked(
            api=api,
            login=_login("prometheus", given, has_address=bool(watchers["prometheus"])),
            # Prometheus names its Alertmanagers.
            alertmanager_login=_login(
                "alertmanager", given, has_address=bool(watchers["alertmanager"] or watchers["prometheus"])
            ),
            external_labels=_labels(given["external_labels"]),
            cluster=cluster or "",
            replaces=replaces,
            **watchers,
        )
        command(asked, file)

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


def _login(program: str, options: Mapping[str, str | None], *, has_address: bool) -> Login:
    """Return the login for *program* in the *options*, with absolute paths. Raises UsageError."""
    given = {name: text for name in _OF_LOGIN if (text := options[f"{program}_{name}"])}
    paths = {name: str(Path(text).absolute()) for name, text in given.items() if name.endswith("_file")}
    login = Login(**(given | paths))
    if given and not has_address:
        raise click.UsageError(f"the --{program}-* options work only together with --{program} URL")
    if bool(login.username) != bool(login.password_file):
        raise click.UsageError(f"give both --{program}-username and --{program}-password-file, or neither")
    if bool(login.cert_file) != bool(login.key_file):
        raise click.UsageError(f"give both --{program}-cert-file and --{program}-key-file, or neither")
    if login.username and login.token_file:
        raise click.UsageError(
            f"--{program}-username and --{program}-token-file cannot be combined; give only one of them"
        )
    if not can_be_sent(login.tenant):
        raise click.UsageError(f"--{program}-tenant is {login.tenant!r}; write it in ASCII, without spaces")
    return login


def _labels(text: str | None) -> dict[str, str] | None:
    """Return the labels of --external-labels; None without that option. Raises UsageError."""
    if not text:
        return None
    labels = {}
    for pair in () if text.lower() == _NO_LABELS else text.split(","):
        name, _, value = (part.strip() for part in pair.partition("="))
        if not (name and value):
            raise click.UsageError(
                f"--external-labels has {pair!r}; write NAME=VALUE, such as env=prod, or {_NO_LABELS}"
            )
        labels[name] = value
    return labels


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
