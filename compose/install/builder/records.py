"""The comments in a merged file that say which servers each installation watches; pure.

The merged entries cannot say that: routes name no server, and the scrape jobs may be the operator's.
"""

import re
from collections.abc import Iterable
from dataclasses import dataclass
from urllib.parse import quote, unquote

from alert_rules.notifications.fragment import prefix_of
from compose.settings.file import Settings

_WATCH, _ROUTE = "watch", "still route the open alerts of the former"
_LINE = re.compile(
    rf"^# Outrider's entries (\S+) ({_WATCH}|{_ROUTE}) cluster (\S+) with the servers:(.*)\n?", re.MULTILINE
)


@dataclass(frozen=True, slots=True)
class Record:
    """One cluster of the installation whose entries begin with *prefix*."""

    prefix: str
    cluster: str
    servers: frozenset[str]
    """Their addresses and IDs. An address counts too, because Prometheus keeps scraping it."""
    is_former: bool = False
    """Whether the cluster has been renamed, and only the routes for its open alerts are left."""

    def __str__(self) -> str:
        servers = "".join(f" {quote(server, safe=':[]')}" for server in sorted(self.servers))
        verb = _ROUTE if self.is_former else _WATCH
        return f"# Outrider's entries {quote(self.prefix)} {verb} cluster {quote(self.cluster)} with the servers:{servers}\n"


def records_of(settings: Settings) -> list[Record]:
    """Return a record for each cluster of *settings*."""
    clusters: dict[str, set[str]] = {}
    for region in settings.description.regions:
        servers = clusters.setdefault(settings.description.cluster_of(region), set())
        servers.update(server.address.lower() for server in region.servers)
        servers.update(server.raft_id for server in region.servers if server.raft_id)
    return [Record(prefix_of(settings.rules), name, frozenset(servers)) for name, servers in clusters.items()]


def records_in(text: str) -> list[Record]:
    """Return the records in the *text* of a merged file."""
    return [
        Record(unquote(prefix), unquote(cluster), frozenset(map(unquote, servers.split())), is_former=verb == _ROUTE)
        for prefix, verb, cluster, servers in _LINE.findall(text)
    ]


def records_of_same_servers(settings: Settings, text: str) -> list[Record]:
    """Return the records in *text* that share a server with *settings*, under whichever name."""
    servers = {server for record in records_of(settings) for server in record.servers}
    return [record for record in records_in(text) if record.servers & servers]


def former_prefixes(settings: Settings, text: str) -> list[str]:
    """Return the other prefixes under which servers of *settings* were merged into *text*."""
    return sorted({record.prefix for record in records_of_same_servers(settings, text)} - {prefix_of(settings.rules)})


def with_records(text: str, replaced: Iterable[str], records: Iterable[Record] = ()) -> str:
    """Return *text* with *records* below its first line, in place of those whose prefixes are *replaced*."""
    prefixes = set(replaced)
    kept = [record for record in records_in(text) if record.prefix not in prefixes]
    lines = _LINE.sub("", text).splitlines(keepends=True)
    lines[1:1] = sorted(map(str, (*kept, *records)))
    return "".join(lines)
