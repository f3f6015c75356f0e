"""Connection settings for the agents in outrider.yaml. Commands use its `scrape` section unless overridden."""

import re
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from pathlib import Path

from compose.alertmanager_api.addresses import alertmanager_urls
from compose.alertmanager_api.api import Alertmanagers
from compose.settings.file import Settings, load_settings
from compose.settings.yaml_reader import SettingsError
from telemetry.apis.nomad_api import ApiSettings
from telemetry.apis.prometheus_api import Credentials
from telemetry.apis.tokens import (
    TokenError,
    read_token,
    shown_path,
    why_not_bare,
)
from telemetry.scrape.access import Access
from telemetry.scrape.description import ClusterDescription
from telemetry.scrape.lookup import DnsLookup
from telemetry.shared.address import watcher

_NOMADS_NAME = re.compile(r"(?:server|client)(\..+\.nomad)")


def with_access(given: ApiSettings, access: Access, file: Path) -> ApiSettings:
    """Return *given* with missing TLS files and token filled in from *access*.

    *file* is the settings file that defines *access*. Its paths are those that Prometheus sees, so they may not be
    readable on this machine. That raises SettingsError.
    """
    trusts = bool(given.ca_cert or given.ca_path or given.tls_skip_verify)
    has_pair = bool(given.client_cert)
    for name, path, is_used, variable in (
        ("ca_file", access.ca_file, not trusts, "NOMAD_CACERT"),
        ("cert_file", access.cert_file, not has_pair, "NOMAD_CLIENT_CERT"),
        ("key_file", access.key_file, not has_pair, "NOMAD_CLIENT_KEY"),
    ):
        if path and is_used:
            with _reading(path, file, name, f"set {variable} to a file on this machine"):
                Path(path).open("rb").close()
    token = given.token
    if not token and access.token_file:
        with _reading(shown_path(access.token_file), file, "token_file", "give the token with NOMAD_TOKEN"):
            token = read_token(Path(access.token_file))
    return replace(
        given,
        token=token,
        ca_cert=given.ca_cert if trusts else access.ca_file,
        client_cert=given.client_cert if has_pair else access.cert_file,
        client_key=given.client_key if has_pair else access.key_file,
    )


def optional_settings(file: Path, note: Callable[[str], object]) -> Settings | None:
    """Return the settings for a command that works without them. A broken file must not hide the state of the cluster."""
    try:
        return load_settings(file)
    except SettingsError as error:
        note(f"the settings are not used: {error}")
        return None


def is_named(url: str, settings: Settings) -> bool:
    """Return whether *settings* name *url* as their Prometheus."""
    try:
        return watcher(url) in map(watcher, settings.description.prometheus_servers)
    except ValueError:
        return False


def credentials_for(url: str, settings: Settings | None) -> Credentials:
    """Return the login of *settings* if they name *url* as their Prometheus. No other address gets it."""
    return settings.login.credentials() if settings is not None and is_named(url, settings) else Credentials()


def alertmanager_credentials(url: str | None, settings: Settings | None) -> Credentials | None:
    """Return the login of *settings* for their own Alertmanagers. Another *url* does not get it."""
    if settings is None or (url and url.rstrip("/") not in alertmanager_urls(settings)):
        return None
    return settings.alertmanager_login.credentials()


def alertmanagers_for(url: str | None, settings: Settings | None) -> Alertmanagers:
    """Return the Alertmanager at *url*, or else those in *settings*."""
    urls = [url] if url else alertmanager_urls(settings) if settings else []
    return Alertmanagers(urls, alertmanager_credentials(url, settings))


def named(given: ApiSettings, server_name: str) -> ApiSettings:
    """Return *given* with *server_name* as its TLS server name, unless *given* has a custom name.

    A standard name such as server.global.nomad is replaced, because it fits only one role in one region.
    """
    is_replaced = server_name and _NOMADS_NAME.fullmatch(given.tls_server_name)
    return replace(given, tls_server_name=server_name if is_replaced else given.tls_server_name or server_name)


def client_name(given: ApiSettings) -> str:
    """Return the name in the certificates of clients, if *given* expects one such as server.global.nomad."""
    found = _NOMADS_NAME.fullmatch(given.tls_server_name)
    return f"client{found[1]}" if found else ""


def prometheus_token_files(description: ClusterDescription) -> dict[str, str]:
    """Map each of Prometheus's token files to the reason why it is unusable, or to "" if it is usable.

    Files that cannot be read here are left out, because Prometheus may run on another machine.
    """
    lookups = (description.lookup, *(region.lookup for region in description.regions))
    accesses = [description.access_of(region) for region in description.regions]
    accesses += [lookup.access for lookup in lookups if lookup and not isinstance(lookup, DnsLookup)]
    found = {}
    for path in dict.fromkeys(access.token_file for access in accesses if access.token_file):
        with suppress(OSError):
            found[path] = why_not_bare(Path(path))
    return found


@contextmanager
def _reading(path: str, file: Path, name: str, remedy: str) -> Iterator[None]:
    try:
        yield
    except TokenError as error:
        raise SettingsError(f"{file}: scrape.{name}: {error}") from None
    except OSError as error:
        raise SettingsError(
            f"{file}: scrape.{name} is {path}, which cannot be read on this machine ({error.strerror}); {remedy}"
        ) from None
