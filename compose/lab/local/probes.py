"""HTTP probes of a local cluster: the leader, the clients, the targets.

Every probe has a short timeout and returns a value. A component that does not respond counts as not ready.
"""

from collections import Counter
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

import msgspec
import requests

from compose.lab.local.settings import LOOPBACK, LocalAgent, LocalRole, LocalSettings
from telemetry.nomad.bodies import Node

ASK_TIMEOUT_SECONDS = 1.0


class _Target(msgspec.Struct, frozen=True, rename="camel"):
    scrape_url: str
    health: str


class _Targets(msgspec.Struct, frozen=True, rename="camel"):
    active_targets: list[_Target]


class _Alertmanagers(msgspec.Struct, frozen=True, rename="camel"):
    active_alertmanagers: list[dict[str, str]]


class _TargetsAnswer(msgspec.Struct, frozen=True):
    data: _Targets


class _AlertmanagersAnswer(msgspec.Struct, frozen=True):
    data: _Alertmanagers


def _loopback_session() -> requests.Session:
    """Return a session that ignores proxies set in the environment."""
    session = requests.Session()
    session.trust_env = False
    return session


@dataclass(frozen=True, slots=True)
class Probes:
    """Probes of a local cluster. They never raise."""

    settings: LocalSettings
    session: requests.Session = field(default_factory=_loopback_session)

    def leader(self, among: tuple[LocalAgent, ...] | None = None) -> LocalAgent | None:
        """Return the leader according to the agents in *among*; None if no agent reports one.

        Each server answers from its own state. A server that was paused or cut off may report a former leader, so the
        most common answer wins.
        """
        by_name = {agent.name: agent for agent in self.settings.agents if agent.role is LocalRole.SERVER}
        by_port = {server.rpc: server for server in by_name.values()}
        # Behind relays, servers report the leader's advertised port.
        by_port |= {port: by_name[name] for name, port in self.settings.rpc_routes.items()}
        votes: Counter[LocalAgent] = Counter()
        for server in among if among is not None else self.settings.server_agents:
            address = self._ask(f"{self.settings.url(server)}/v1/status/leader?stale", str)
            named = by_port.get(_port_of(address or "") or 0)
            if named is not None:
                votes[named] += 1
        return votes.most_common(1)[0][0] if votes else None

    def ready_clients(self) -> frozenset[str]:
        """Return the names of the clients that the cluster calls ready; empty without a leader."""
        for server in self.settings.server_agents:
            nodes = self._ask(f"{self.settings.url(server)}/v1/nodes", list[Node])
            if nodes is not None:
                return frozenset(node.Name for node in nodes if node.Status == "ready")
        return frozenset()

    def has_token(self) -> bool:
        """Return whether every server knows the cluster's token; if not, ask the first region to create it."""
        settings = self.settings
        urls = [settings.url(agent) for agent in settings.agents if agent.role is LocalRole.SERVER]
        if not settings.acl_token or all(self._ask(f"{url}/v1/acl/token/self", dict) for url in urls):
            return True
        with suppress(OSError):
            body = {"BootstrapSecret": settings.acl_token}
            self.session.put(f"{urls[0]}/v1/acl/bootstrap", json=body, timeout=ASK_TIMEOUT_SECONDS, **self._shown())
        return False

    def missing_targets(self) -> frozenset[int]:
        """Return the ports of the agents and the exporter whose last scrape did not succeed."""
        answer = self._ask(f"http://{LOOPBACK}:{self.settings.prometheus_port}/api/v1/targets", _TargetsAnswer)
        targets = answer.data.active_targets if answer is not None else []
        up = {_port_of(target.scrape_url) for target in targets if target.health == "up"}
        routes = self.settings.scrape_routes
        wanted = {routes.get(agent.name, agent.http) for agent in self.settings.listed_agents}
        return frozenset({*wanted, *self.settings.exporters.values()}) - up

    def has_alertmanager(self) -> bool:
        """Return whether Prometheus has discovered Alertmanager. Until then, alerts reach nobody."""
        url = f"http://{LOOPBACK}:{self.settings.prometheus_port}/api/v1/alertmanagers"
        answer = self._ask(url, _AlertmanagersAnswer)
        return answer is not None and bool(answer.data.active_alertmanagers)

    def alerts_page(self) -> str:
        """Return the address of Prometheus' page of alerts; Debian's package has it under /classic."""
        base = f"http://{LOOPBACK}:{self.settings.prometheus_port}"
        for path in ("/alerts", "/classic/alerts"):
            try:
                if self.session.get(base + path, timeout=ASK_TIMEOUT_SECONDS).ok:
                    return base + path
            except requests.RequestException:
                break
        return f"{base}/"

    def is_alive(self, role: LocalRole) -> bool:
        """Return whether Prometheus, Alertmanager, the receiver or the exporter answers."""
        paths = {
            LocalRole.PROMETHEUS: f"{self.settings.prometheus_port}/-/ready",
            LocalRole.ALERTMANAGER: f"{self.settings.alertmanager_port}/-/ready",
            LocalRole.RECEIVER: f"{self.settings.receiver_port}/healthz",
            LocalRole.EXPORTER: f"{self.settings.exporter_port}/livez",
        }
        return self.answers(f"http://{LOOPBACK}:{paths[role]}")

    def answers(self, url: str) -> bool:
        """Return whether a request for *url* succeeds."""
        try:
            return self.session.get(url, timeout=ASK_TIMEOUT_SECONDS).ok
        except requests.RequestException:
            return False

    def _ask[T](self, url: str, kind: type[T]) -> T | None:
        """Return the decoded answer, None when there is none or it is not of that *kind*."""
        try:
            answer = self.session.get(
                url, timeout=ASK_TIMEOUT_SECONDS, headers={"X-Nomad-Token": self.settings.acl_token}, **self._shown()
            )
            return msgspec.json.decode(answer.content, type=kind) if answer.ok else None
        except OSError, msgspec.MsgspecError, UnicodeDecodeError:  # requests raises OSErrors, too
            return None

    def _shown(self) -> dict[str, Any]:
        """Return the CA and client certificate arguments for a request; empty without TLS."""
        files = self.settings.tls_files
        if files is None:
            return {}
        pair = str(files.certificate(files.command_line)), str(files.key(files.command_line))
        return {"verify": str(files.authority), "cert": pair}


def _port_of(address: str) -> int | None:
    """Return the port of `host:port` or of an URL with one, None where there is none."""
    host_and_port = address.partition("://")[2].partition("/")[0] or address
    port = host_and_port.rpartition(":")[2]
    return int(port) if port.isdigit() else None
