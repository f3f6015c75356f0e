"""Keeps the history when a cluster that `serve` has found gets a name in a settings file."""

import logging
from pathlib import Path

from msgspec.structs import replace

from compose.install.standalone.roster import Roster, read_roster, save_roster
from compose.serve.notify.stored import StoredNotifications, decoded
from compose.serve.running.plan import ServePlan
from compose.serve.running.renames import KnownRegion, KnownRegions, ServerIdentity, is_same_nomad, regions_of
from compose.serve.storage.state import RegionFiles
from telemetry.shared.formats import Format
from telemetry.shared.state_files import StateFile

log = logging.getLogger("outrider.serve")


def carry_state(folder: Path, plan: ServePlan) -> None:
    """Give the files of each cluster the name that it has in *plan*. Call it before they are opened."""
    known = KnownRegions(folder)
    roster = read_roster(folder)
    if roster is None or not roster.cluster:
        known.follow(plan)
        return
    found = _region_of(roster)
    cluster = next((region.cluster for region in regions_of(plan) if is_same_nomad(region, found)), roster.cluster)
    known.add(found)
    states = known.follow(plan)
    if cluster != roster.cluster:
        save_roster(folder, replace(roster, cluster=states[cluster, roster.region].stored_as))


def report_open_notifications(folder: Path, plan: ServePlan) -> None:
    """Name the alerts whose end `--notify` would have sent. Alertmanager cannot close them."""
    for key in plan.regions:
        file = RegionFiles(folder, *key).notifications_file
        stored = StateFile(file, Format.NOTIFICATIONS).read(decoded) or StoredNotifications()
        unfinished = {incident.key for incident in stored.incidents}
        left = [link.told for key, link in stored.links.items() if key in unfinished or link.owed or not link.end]
        if left and stored.services:
            titles = "; ".join(dict.fromkeys(notification.title for notification in left))
            log.warning("--notify has left alerts open; close them by hand, and delete file=%s titles=%r", file, titles)


def _region_of(roster: Roster) -> KnownRegion:
    servers = [ServerIdentity(address=server.address, raft_id=server.raft_id) for server in roster.servers]
    servers += (ServerIdentity(raft_id=raft_id) for raft_id in roster.server_ids)
    return KnownRegion(cluster=roster.cluster, region=roster.region, servers=tuple(servers))
