"""Keeps the files of each region with its Nomad when a cluster gets another name.

A file in the state folder says which Nomad is stored under each name. It also has the move that is under way, so the
next start completes a move that a crash has interrupted.
"""

import logging
from contextlib import suppress
from itertools import count
from pathlib import Path

import msgspec

from compose.serve.running.plan import Key, ServePlan
from compose.serve.storage.state import RegionFiles
from compose.serve.storage.state_folder import KeptFile
from telemetry.shared.formats import Format
from telemetry.shared.state_files import StateFile
from telemetry.shared.whole_files import NotWritten

log = logging.getLogger("outrider.serve")

FILE = "regions.json"


class ServerIdentity(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Either field is empty if it is unknown."""

    address: str = ""
    raft_id: str = ""


class KnownRegion(msgspec.Struct, kw_only=True, omit_defaults=True):
    """A region of one Nomad. Its files have the name *cluster*."""

    cluster: str
    region: str
    servers: tuple[ServerIdentity, ...]
    former_names: tuple[str, ...] = ()
    moving_to: str = ""

    @property
    def key(self) -> Key:
        """The names under which its files are stored."""
        return self.cluster, self.region


class _RegionsFile(msgspec.Struct):
    regions: list[KnownRegion] = []


def is_same_nomad(one: KnownRegion, other: KnownRegion) -> bool:
    """Return whether both have the same region name and share a server. Addresses count only where an ID is missing."""
    return one.region == other.region and any(
        _is_same_server(mine, theirs) for mine in one.servers for theirs in other.servers
    )


def _is_same_server(one: ServerIdentity, other: ServerIdentity) -> bool:
    if one.raft_id and other.raft_id:
        return one.raft_id == other.raft_id
    return bool(one.address) and one.address.lower() == other.address.lower()


def regions_of(plan: ServePlan) -> list[KnownRegion]:
    """Return the regions of *plan*, with their listed servers and those that have replaced them."""
    regions = []
    for (cluster, region), region_plan in plan.regions.items():
        targets = (*region_plan.region.servers, *region_plan.exporter.servers)
        servers = dict.fromkeys(ServerIdentity(address=target.address, raft_id=target.raft_id) for target in targets)
        regions.append(KnownRegion(cluster=cluster, region=region, servers=tuple(servers)))
    return regions


class KnownRegions:
    """The regions that have files in *folder*. One thread calls the methods, and any thread may read `present_names`."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        file = StateFile(folder / FILE, Format.REGIONS)
        self._file = KeptFile(file)
        stored = file.read(msgspec.json.Decoder(_RegionsFile).decode) or _RegionsFile()
        self._regions = stored.regions
        self.present_names: dict[str, str] = {}
        """The present name of each renamed cluster, by a former name that no cluster has now."""

    @property
    def stored_keys(self) -> list[Key]:
        """The names under which regions are stored, those of the last plan first."""
        return [known.key for known in self._regions]

    def restore_file(self) -> None:
        """Write the file again if it is missing."""
        self._file.restore()

    def add(self, found: KnownRegion) -> None:
        """Note servers that the settings may not list."""
        if same := next((known for known in self._regions if is_same_nomad(known, found)), None):
            same.servers += found.servers
        elif self._stored_as(found.key) is None:
            self._regions.append(found)

    def heirs(self, plan: ServePlan) -> dict[Key, Key]:
        """Return the region of *plan* that continues each known region, by the names on the files."""
        return {known.key: key for key, known in self._matches(regions_of(plan)).items()}

    def follow(self, plan: ServePlan) -> dict[Key, RegionFiles]:
        """Move the files of renamed clusters, which must be closed, and return the files of each region of *plan*.

        Files that cannot be moved stay in use under their old name.
        """
        for known in self._regions:
            if known.moving_to:
                self._rename(known, known.moving_to)
        wanted = regions_of(plan)
        matches = self._matches(wanted)
        for (cluster, _), known in matches.items():
            if known.cluster != cluster:
                self._rename(known, cluster)
        for region in wanted:
            key = region.key
            if key not in matches:
                matches[key] = self._register(region)
            matches[key].servers = region.servers
        present = list(matches.values())
        self._regions = [*present, *(known for known in self._regions if known not in present)]
        self.present_names = _present_names(matches)
        try:
            self._save()
        except NotWritten as error:
            log.warning("the known regions cannot be saved error=%r", str(error))
        return {key: RegionFiles(self._folder, *key, stored_as=matches[key].cluster) for key in plan.regions}

    def _matches(self, wanted: list[KnownRegion]) -> dict[Key, KnownRegion]:
        """Return the known region that each of *wanted* continues. None is continued twice."""
        rules = (
            lambda region, known: region.key == known.key and is_same_nomad(region, known),
            is_same_nomad,
            lambda region, known: region.key == known.key,  # All its servers were replaced.
        )
        matches: dict[Key, KnownRegion] = {}
        free = list(self._regions)
        for rule in rules:
            for region in (region for region in wanted if region.key not in matches):
                if match := next((known for known in free if rule(region, known)), None):
                    matches[region.key] = match
                    free.remove(match)
        return matches

    def _register(self, region: KnownRegion) -> KnownRegion:
        if self._stored_as(region.key) is not None:
            region.cluster = self._spare_name(region.key)  # The files of another Nomad could not be moved away.
        self._regions.append(region)
        return region

    def _rename(self, known: KnownRegion, cluster: str) -> None:
        before = known.cluster
        try:
            if known.moving_to != cluster:
                self._vacate((cluster, known.region))
            self._move(known, cluster)
        except OSError as error:
            log.warning("the state of cluster %s stays under the name %s error=%r", cluster, before, str(error))
        else:
            log.info("the state of cluster %s continues as %s region=%s", before, cluster, known.region)

    def _vacate(self, key: Key) -> None:
        """Move the files of *key* to a spare name. If their Nomad is still watched, they move on from there."""
        holder = self._stored_as(key)
        if holder is None and RegionFiles(self._folder, *key).files():
            holder = self._register(KnownRegion(cluster=key[0], region=key[1], servers=()))
        if holder is not None:
            self._move(holder, self._spare_name(key))

    def _move(self, known: KnownRegion, cluster: str) -> None:
        """Raises OSError, after moving the files back."""
        source = RegionFiles(self._folder, *known.key)
        target = RegionFiles(self._folder, cluster, known.region)
        known.moving_to = cluster
        try:
            self._save()
            source.move_to(target)
        except OSError:
            target.move_to(source)
            known.moving_to = ""
            raise
        known.former_names = tuple(dict.fromkeys((*known.former_names, known.cluster)))
        known.cluster = cluster
        known.moving_to = ""
        with suppress(NotWritten):  # The saved move leads to the same result.
            self._save()

    def _stored_as(self, key: Key) -> KnownRegion | None:
        return next((known for known in self._regions if known.key == key), None)

    def _spare_name(self, key: Key) -> str:
        cluster, region = key
        names = (f"{cluster}~{number}" for number in count(1))
        unknown = (name for name in names if self._stored_as((name, region)) is None)
        return next(name for name in unknown if not RegionFiles(self._folder, name, region).files())

    def _save(self) -> None:
        self._file.write(Format.REGIONS.encoded(_RegionsFile(self._regions)))


def _present_names(matches: dict[Key, KnownRegion]) -> dict[str, str]:
    """A name that several clusters have had leads to none of them."""
    clusters: dict[str, set[str]] = {}
    for (cluster, _), known in matches.items():
        for name in (*known.former_names, known.cluster):
            clusters.setdefault(name, set()).add(cluster)
    in_use = {cluster for cluster, _ in matches}
    return {name: found.pop() for name, found in clusters.items() if len(found) == 1 and name not in in_use}
