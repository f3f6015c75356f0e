"""Finds the errors about an agent that the servers' logs repeat. Pure."""

import json
import re
from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

import msgspec

from telemetry.alerting import alerts
from telemetry.alerting.records import AlertRecord, Subject
from telemetry.cluster.quorum import Quorum, Server
from telemetry.nomad.answers import Answer
from telemetry.nomad.bodies import ListedClient
from telemetry.nomad.quoting import plain_words

READ_SECONDS = 30.0
LINES_MAX = 3
AGENTS_MAX = 20
"""Limits the search when many clients are lost together."""

_OF_CLIENTS = (alerts.CLIENT_DOWN, alerts.CLIENT_FLAPPING, alerts.MANY_CLIENTS_DOWN, alerts.ZONE_DOWN)
_OF_SERVERS = (
    alerts.QUORUM_LOST,
    alerts.NO_LEADER,
    alerts.TWO_LEADERS,
    alerts.AT_RISK,
    alerts.SHRUNK,
    alerts.SERVER_DOWN,
    alerts.SERVER_UNHEALTHY,
    alerts.KEYRING_BROKEN,
)
ALERTS = (*_OF_CLIENTS, *_OF_SERVERS)
"""The alerts for which the logs are read."""

_REPEATED = 2
_ABOUT_CONNECTIONS = re.compile(r"\b(?:TLS|tls|x509)\b")
"""Behind NAT or a proxy, a rejected handshake has nothing that identifies the agent."""
_WORD = re.compile(r"\w(?:[\w.-]*\w)?")
_IPV6 = re.compile(r"[0-9a-f]*(?::[0-9a-f]*){2,}")
_LINE_BYTES_MAX = 8_192


class LogOpening(NamedTuple):
    """Identifies a record."""

    alert: str
    subject: Subject
    opened_at: float


class ServerLogs(msgspec.Struct, frozen=True, omit_defaults=True):
    """What the servers logged after a record had opened. The read ended *at*."""

    opening: LogOpening
    at: float
    errors: tuple[str, ...] = ()
    """Filtered sentences. A reader needs `agent:read`."""
    problems: tuple[str, ...] = ()
    """Why logs were not read."""

    @property
    def lines(self) -> tuple[str, ...]:
        """What to show to a person."""
        return (*self.errors, *self.problems) or ("The servers logged no repeated error about it.",)


class LogEntry(NamedTuple):
    """A warning or an error of one *server*. *text* is filtered, and *words* are only for searching."""

    server: str
    text: str
    words: frozenset[str]


class Agent(NamedTuple):
    """An agent in trouble. Its *marks* are the names, IDs and addresses by which a log can mention it."""

    name: str
    marks: frozenset[str]
    is_server: bool = False


def log_opening_of(record: AlertRecord) -> LogOpening:
    """Return the key of a record's logs."""
    return LogOpening(record.alert, record.subject, record.opened_at)


def entries_of(server: str, stream: bytes) -> list[LogEntry]:
    """Return the entries of a log with one JSON object on each line. Other lines are skipped."""
    entries = []
    for line in stream.splitlines():
        fields = _fields_of(line)
        if fields.get("@level") not in {"warn", "error"}:
            continue
        parts = (fields.get(name) for name in ("@message", "error", "err"))
        filtered = (plain_words(part) for part in parts if isinstance(part, str))
        if text := ": ".join(filter(None, filtered)):
            values = json.dumps([value for name, value in fields.items() if name not in {"@timestamp", "@module"}])
            entries.append(LogEntry(server, text, frozenset((*_WORD.findall(values), *_IPV6.findall(values)))))
    return entries


def _fields_of(line: bytes) -> dict[str, Any]:
    try:
        fields = json.loads(line[:_LINE_BYTES_MAX])
    except ValueError, RecursionError:
        return {}
    return fields if isinstance(fields, dict) and isinstance(fields.get("@level"), str) else {}


def agents_of(record: AlertRecord, quorum: Quorum, clients: Mapping[Subject, ListedClient]) -> list[Agent]:
    """Return the agents that *record* is about. *clients* are by their name in alerts."""
    if record.definition in _OF_SERVERS:
        return [_server(server, quorum) for server in _servers_of(record, quorum)]
    hosts = Counter(client.host for client in clients.values())
    agents = []
    for subject, client in clients.items():
        if record.definition is alerts.ZONE_DOWN:
            is_meant = (client.zone,) == record.subject
        else:
            is_meant = client.node_id == record.argument or client.node_id in record.evidence.names
        if is_meant:
            own_host = client.host if hosts[client.host] == 1 else ""
            agents.append(Agent(subject[0], frozenset({client.name, client.node_id, own_host})))
    return agents[:AGENTS_MAX]


def _servers_of(record: AlertRecord, quorum: Quorum) -> list[Server]:
    servers = list(quorum.servers.values())
    if record.subject:
        return [server for server in servers if (server.name,) == record.subject]
    failing = [server for server in servers if server.answer is not Answer.LEADER or server.is_behind]
    return failing or servers


def _server(server: Server, quorum: Quorum) -> Agent:
    host = _host_of(server)
    is_shared = sum(_host_of(other) == host for other in quorum.servers.values()) > 1
    marks = {server.name, server.member, server.raft_id, "" if is_shared else host}
    return Agent(server.name, frozenset(marks), is_server=True)


def _host_of(server: Server) -> str:
    return server.address.rpartition(":")[0].strip("[]")


def repeated_errors(entries: Sequence[LogEntry], agents: Collection[Agent]) -> tuple[str, ...]:
    """Return sentences about the most frequent errors that concern *agents*."""
    counts = Counter((entry.server, entry.text, name) for entry in entries for name in _concerned(entry, agents))
    sentences = []
    for (server, text, name), count in counts.most_common(LINES_MAX):
        if count >= _REPEATED:
            about = "" if name == server else f" about {name}"
            sentences.append(f"Server {server} logged {count} times{about}: {text}.")
    if sentences:
        return tuple(sentences)
    rejections = Counter((entry.server, entry.text) for entry in entries if _ABOUT_CONNECTIONS.search(entry.text))
    return tuple(
        f"Server {server} logged {count} times, possibly about another agent: {text}."
        for (server, text), count in rejections.most_common(1)
        if count >= _REPEATED
    )


def _concerned(entry: LogEntry, agents: Collection[Agent]) -> Iterator[str]:
    """Yield the agent that *entry* mentions. Otherwise a server in trouble logs about itself."""
    mentioned = (agent for agent in agents if not agent.marks.isdisjoint(entry.words))
    writers = (agent for agent in agents if agent.is_server and agent.name == entry.server)
    if agent := next(mentioned, None) or next(writers, None):
        yield agent.name
