"""How commands reach the agents that outrider.yaml names: as its `scrape` section says, unless they are told otherwise."""

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from pathlib import Path

from compose.settings.yaml_reader import SettingsError
from telemetry.nomad_api import ApiSettings
from telemetry.scrape.access import Access
from telemetry.scrape.description import ClusterDescription
from telemetry.scrape.lookup import DnsLookup
from telemetry.tokens import (
    TokenError,
    read_token,
    shown_path,
    why_not_bare,
)


def with_access(given: ApiSettings, access: Access, file: Path) -> ApiSettings:
    """Return *given* with the TLS files and the token of *access* where it has none; what an operator gives comes first.

    *file* is the settings that *access* stands in. Raises SettingsError for a file that cannot be read here: there they
    are named as Prometheus sees them.
    """
    trusts = bool(given.ca_cert or given.ca_path or given.tls_skip_verify)
    has_pair = bool(given.client_cert)
    for name, path, is_used, variable in (
        ("ca_file", access.ca_file, not trusts, "NOMAD_CACERT"),
        ("cert_file", access.cert_file, not has_pair, "NOMAD_CLIENT_CERT"),
        ("key_file", access.key_file, not has_pair, "NOMAD_CLIENT_KEY"),
    ):
        if path and is_used:
            with _reading(path, file, name, f"name one that is here with {variable}"):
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


def named(given: ApiSettings, server_name: str) -> ApiSettings:
    """Return *given* with the name that the certificate of an agent must have, unless it has one already."""
    return replace(given, tls_server_name=given.tls_server_name or server_name)


def prometheus_token_files(description: ClusterDescription) -> dict[str, str]:
    """Return the token files that Prometheus reads, each with why it cannot use the file; empty if it can.

    Files that cannot be read here are left out, because Prometheus may run on another machine.
    """
    lookups = (description.lookup, *(region.lookup for region in description.regions))
    accesses = (description.access, *(each.access for each in lookups if each and not isinstance(each, DnsLookup)))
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
