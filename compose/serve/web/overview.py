"""What one visitor sees of several regions: the open outages of all, and one row for each."""

from collections.abc import Sequence
from typing import NamedTuple

from compose.serve.queries.callers import in_parallel
from compose.serve.web.rows import OutageRow
from compose.serve.web.views import RegionView
from telemetry.alerting.causes import counted


class OpenOutage(NamedTuple):
    """An outage that has not ended."""

    view: RegionView
    row: OutageRow
    tone: str
    title: str
    """Building it can ask Nomad, which must not happen for one region after the other."""


class RegionRow(NamedTuple):
    """The state of a region in one line. *tone* is "resolved" only if everything was read, and all is well."""

    view: RegionView
    tone: str
    texts: list[str]
    outages: Sequence[OpenOutage] = ()
    alarm: str = ""
    """The state of the servers, if no leader is known."""
    is_read: bool = False


class Overview:
    """The page `/` for several regions. The *locked* regions show nothing until the visitor signs in."""

    def __init__(self, views: Sequence[RegionView], locked: Sequence[RegionView]) -> None:
        self.regions = in_parallel(_row_of, views)
        self.regions += [RegionRow(view, "expired", ["Not read. Sign in to see this region."]) for view in locked]
        outages = [outage for region in self.regions for outage in region.outages]
        self.outages = sorted(outages, key=lambda outage: (outage.tone != "critical", -outage.row.main.first.opened_at))
        self.unread = [region.view.name for region in self.regions if not region.is_read]


def _row_of(view: RegionView) -> RegionRow:
    outages = [OpenOutage(view, row, view.tone(row.whole), view.title(row.main)) for row in view.open_rows]
    sees_everything = view.rights.is_management()
    gap = view.gap
    alarm = _alarm(view)
    texts = [alarm] if alarm else []
    if outages:
        texts.append(f"{counted(len(outages), 'open incident')}.")
    if view.is_dark and view.rights.problem:
        texts.append("Its jobs and incidents cannot be shown.")
    elif gap:
        texts.append(gap)
    elif view.problems:
        texts.append("Outrider cannot see everything.")
    elif not texts:
        texts.append("No open incident." if sees_everything else "No open incident that you may read.")
    if not alarm and view.rights.reads_agents:
        texts.append(f"Failures tolerated: {view.status.quorum.tolerated}.")

    if alarm or any(outage.tone == "critical" for outage in outages):
        tone = "critical"
    elif any(outage.tone == "warning" for outage in outages) or view.problems or view.rights.is_unverified:
        tone = "warning"
    elif sees_everything and not (gap or outages):
        tone = "resolved"
    else:
        tone = "expired"
    return RegionRow(view, tone, texts, outages, alarm, is_read=not (gap or alarm or view.problems))


def _alarm(view: RegionView) -> str:
    quorum = view.status.quorum
    if quorum.is_leaderless:
        return "Nomad has no leader."
    if quorum.is_blocked:
        return "No server accepts new connections."
    if view.is_dark:
        return "No server answers."
    return "The leader is unknown." if quorum.tolerated is None else ""
