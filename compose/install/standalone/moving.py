"""Keeps the history when a cluster that `serve` has found gets a name in a settings file."""

import logging
from pathlib import Path

from msgspec.structs import replace

from compose.install.standalone.roster import Roster, read_roster, save_roster
from compose.serve.damaged_state import read_state
from compose.serve.notify.notifications import Stored, decoded
from compose.serve.plan import Plan, RegionPlan
from compose.serve.state import RegionState

log = logging.getLogger("outrider.serve")


def carry_state(folder: Path, plan: Plan) -> None:
    """Give the files of the remembered cluster the name that it has in *plan*. Call it before they are opened."""
    roster = read_roster(folder)
    if roster is None:
        return
    cluster = next((cluster for (cluster, _), region in plan.regions.items() if _is_same(roster, region)), None)
    if cluster is None or cluster == roster.cluster:
        return
    try:
        RegionState(folder, roster.cluster, roster.region).move_to(RegionState(folder, cluster, roster.region))
    except OSError as error:
        log.warning("the history stays under the name %s error=%r", roster.cluster, str(error))
        return
    save_roster(folder, replace(roster, cluster=cluster))
    log.info("the history of cluster %s continues as %s", roster.cluster, cluster)


def report_open_notifications(folder: Path, plan: Plan) -> None:
    """Name the alerts whose end `--notify` would have sent. Alertmanager cannot close them."""
    for key in plan.regions:
        file = RegionState(folder, *key).notifications_file
        stored = read_state(file, decoded, "the notifications") or Stored()
        left = [*stored.open_groups.values(), *(unsent.notification for unsent in stored.unsent)]
        if left and stored.services:
            titles = "; ".join(dict.fromkeys(notification.title for notification in left))
            log.warning("--notify has left alerts open; close them by hand, and delete file=%s titles=%r", file, titles)


def _is_same(roster: Roster, plan: RegionPlan) -> bool:
    addresses = {server.address for server in roster.servers}
    shares_server = any(each.raft_id in roster.server_ids or each.address in addresses for each in plan.region.servers)
    return plan.region.name == roster.region and shares_server
