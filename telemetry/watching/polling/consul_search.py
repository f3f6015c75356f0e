"""The addresses at which Nomad's Consul may answer, if no setting names it.

Source: Consul, CLI (environment variables); Nomad, HTTP API (`/v1/agent/self`), agent configuration (`consul`).
"""

import ipaddress
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from urllib.parse import urlsplit

import msgspec

from telemetry.apis.nomad_api import ApiFailure, ApiSettings
from telemetry.apis.tokens import can_be_sent
from telemetry.nomad.reader import Reader
from telemetry.nomad.source import Source
from telemetry.scrape.access import Access
from telemetry.shared.address import join_host_port, split_address, watcher
from telemetry.watching.state.sources import ConsulSearch, ConsulSettings

ADDRESS = "CONSUL_HTTP_ADDR"
TIMEOUT_SECONDS = 3.0
"""Short, because a firewall may drop the requests to each of several addresses."""


class _Block(msgspec.Struct, frozen=True):
    Addr: str = ""
    EnableSSL: bool | None = None


class _Config(msgspec.Struct, frozen=True):
    Consuls: list[_Block] | None = None
    Consul: _Block | None = None
    """Before Nomad 1.7."""


class _Agent(msgspec.Struct, frozen=True):
    config: _Config = msgspec.field(default_factory=_Config)


@dataclass(slots=True)
class Candidates:
    """The Consuls to try, in order, and why the environment's is not among them."""

    consuls: list[ConsulSettings] = field(default_factory=list)
    problem: str = ""


def candidates(search: ConsulSearch, agents: Iterable[ApiSettings]) -> Candidates:
    """Return the Consul of the environment, and those that Nomad's *agents* report. Only the first gets credentials."""
    found = Candidates()
    try:
        found.consuls += _of_environment(search.environment)
    except ValueError as error:
        found.problem = str(error)
    for api in agents:
        with suppress(ApiFailure):  # Other alerts report an agent that cannot be read.
            found.consuls += _reported_by(api)
    by_server: dict[str, ConsulSettings] = {}
    for consul in found.consuls:
        by_server.setdefault(consul.url, consul)
    found.consuls = list(by_server.values())
    return found


def _of_environment(environment: Mapping[str, str]) -> list[ConsulSettings]:
    text = environment.get(ADDRESS, "").strip()
    if not text:
        return []
    try:
        address = watcher(text)
    except ValueError:
        raise ValueError(f"{ADDRESS} is neither HOST:PORT nor an http or https URL without a login") from None
    token = environment.get("CONSUL_HTTP_TOKEN", "").strip()
    if not can_be_sent(token):
        raise ValueError("CONSUL_HTTP_TOKEN has a space or a character outside ASCII")
    token_file = environment.get("CONSUL_HTTP_TOKEN_FILE", "")
    access = Access(token_file=token_file)
    if address.scheme == "https" or environment.get("CONSUL_HTTP_SSL", "").lower() in {"1", "t", "true"}:
        access = Access(
            is_https=True,
            token_file=token_file,
            ca_file=environment.get("CONSUL_CACERT", ""),
            cert_file=environment.get("CONSUL_CLIENT_CERT", ""),
            key_file=environment.get("CONSUL_CLIENT_KEY", ""),
            server_name=environment.get("CONSUL_TLS_SERVER_NAME", ""),
        )
    return [ConsulSettings(server=address.address, access=access, token=token)]


def _reported_by(api: ApiSettings) -> Iterator[ConsulSettings]:
    """A loopback address means the agent's own host. A Consul agent of the same cluster may run on this host too."""
    config = Reader(api).get(Source.SELF.path, _Agent).config
    for block in config.Consuls or filter(None, [config.Consul]):
        try:
            address = watcher(block.Addr)
        except ValueError:
            continue  # A Unix socket.
        access = Access(is_https=bool(block.EnableSSL) or address.scheme == "https")
        host, port = split_address(address.address)
        hosts = [host, urlsplit(api.address).hostname or host] if _is_local(host) else [host]
        for each in hosts:
            yield ConsulSettings(server=join_host_port(each, port), access=access, timeout_seconds=TIMEOUT_SECONDS)


def _is_local(host: str) -> bool:
    try:
        address = ipaddress.ip_address(host)
    except ValueError:
        return host == "localhost"
    return address.is_loopback or address.is_unspecified
