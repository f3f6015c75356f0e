"""Detects changes that make `outrider serve` reload without a signal: edited settings and replaced servers."""

from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path

from compose.serve.running.plan import ServePlan
from compose.serve.running.service import WatchedRegions
from telemetry.scrape.description import AgentRole, Region, Target
from telemetry.scrape.discovery import RegionRole
from telemetry.scrape.members import beside_listed


class Changes:
    """Decides when to reload. Create it before *file* is first read."""

    def __init__(self, file: Path) -> None:
        self._file = file
        self._loaded = self._seen = self._stamp()

    def note_reload(self) -> None:
        """Mark the file as loaded, so that an edit plus a SIGHUP reloads once. Each reload pauses alert evaluation."""
        self._loaded = self._seen = self._stamp()

    def are_due(self, service: WatchedRegions) -> bool:
        """Return whether to reload. An edit must be stable for two polls, because a half-written file can be valid."""
        before, self._seen = self._seen, self._stamp()
        if self._loaded != before == self._seen:
            self._loaded = before
            return True
        return with_successors(service.plan, service).regions != service.plan.regions

    def _stamp(self) -> object:
        try:
            found = self._file.stat()
        except OSError as error:
            return error.errno  # The reload reports it.
        return found.st_ino, found.st_size, found.st_mtime_ns


def with_successors(plan: ServePlan, service: WatchedRegions) -> ServePlan:
    """Return *plan* with departed servers replaced by the servers that *service* has discovered."""
    regions = dict(plan.regions)
    for key, each in plan.regions.items():
        discovery = service.regions[key].discovery if key in service.regions else None
        # Never send a token in clear text to a server that is known only from gossip.
        is_safe = each.exporter.scheme == "https" or not each.exporter.api.token
        if discovery and is_safe and key not in service.renamed_by(plan):
            members = discovery.states[RegionRole(*key, AgentRole.SERVER)].known.targets
            regions[key] = replace(each, exporter=replace(each.exporter, servers=successors(each.region, members)))
    return replace(plan, regions=regions)


def successors(region: Region, members: Mapping[str, Target]) -> tuple[Target, ...]:
    """Return the listed servers, replacing each that has left with an unlisted member. The count never changes."""
    new = iter(beside_listed(members.values(), region, AgentRole.SERVER))
    addresses = {each.address for each in members.values()}
    return tuple(
        each if each.name in members or each.address in addresses else next(new, each) for each in region.servers
    )
