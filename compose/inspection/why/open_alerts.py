"""The open alerts of `outrider serve`, as it sends them to `outrider why`. Pure."""

import msgspec

from telemetry.cluster.leadership import LeaderChange

RECENT_SECONDS = 3_600.0
"""For how long `outrider why` lists a change."""


class OpenAlert(msgspec.Struct, frozen=True, kw_only=True):
    """One open record. *effect* and *cause* are the title and the first line of its message."""

    name: str
    since: float
    effect: str
    cause: str = ""
    is_critical: bool = False
    job: tuple[str, str] | None = None
    group: str = ""
    about: str = ""
    """The job, agent or region that the alert is about."""
    incident: tuple[str, str] | None = None
    """The number and the title of its shared incident."""
    server_logs: tuple[str, ...] = ()
    works_again: bool = False
    """Whether it is open only because its job has been flapping."""


class OpenAlerts(msgspec.Struct, frozen=True, kw_only=True):
    """The alerts that the caller may see. Unless they are *is_complete*, *notes* say what is missing."""

    alerts: list[OpenAlert]
    is_complete: bool = True
    notes: tuple[str, ...] = ()
    leader_changes: tuple[LeaderChange, ...] = ()
    """The recent ones, the newest first."""
    region: str = ""
    """The region's name for commands. Empty if `serve` does not know it."""


def unread(*notes: str) -> OpenAlerts:
    """Return the result of a failed read."""
    return OpenAlerts(alerts=[], is_complete=False, notes=notes)
