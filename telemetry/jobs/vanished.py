"""Groups that had served, and periodic jobs, that disappeared because Nomad lost data. Pure.

A purge increases the Raft index of the job list. If a job disappears and that index decreases, it was not purged.
"""

from collections.abc import Iterable, Iterator

import msgspec

from telemetry.jobs.groups import Group, GroupKey
from telemetry.jobs.policies.durations import DOWN_AFTER_SECONDS
from telemetry.jobs.policies.page import GroupState, Verdict
from telemetry.jobs.runs import StoredRuns
from telemetry.judging.alerts import MEMORY_SECONDS
from telemetry.judging.causes import Cause, CauseKind
from telemetry.judging.records import Basis, Finding

_CAUSE = "The job is gone from Nomad, but nobody purged it. The servers lost their data, or got an older snapshot."


class VanishedGroup(msgspec.Struct, frozen=True):
    """The saved state of a vanished group. *owner* has team, severity and runbook."""

    key: GroupKey
    since: float
    owner: tuple[str, str, str]

    def hand_over(self, group: Group) -> None:
        """Mark the resubmitted *group* as down, so that the page stays open until the group serves."""
        if group.spec.Count:
            group.verdict = Verdict(GroupState.DOWN, self.since, self.since + DOWN_AFTER_SECONDS)


def vanished_findings(groups: Iterable[VanishedGroup], now: float) -> Iterator[Finding]:
    """Yield the findings of NomadJobDown."""
    return (_finding(each.key, each.owner, each.since, now) for each in groups)


def vanished_schedules(jobs: Iterable[StoredRuns], now: float) -> Iterator[Finding]:
    """Yield the findings of NomadPeriodicJobMissed."""
    return (_finding(each.key, each.owner, each.vanished_at, now) for each in jobs if each.owner and each.vanished_at)


def _finding(subject: tuple[str, ...], owner: tuple[str, str, str], since: float, now: float) -> Finding:
    """Return a finding that expires if nobody submits the job again within a day."""
    origin, basis = (
        Cause(CauseKind.DATA, since=since),
        Basis(at=since, expires_at=since + MEMORY_SECONDS, may_vanish=True),
    )
    return Finding(subject, _CAUSE, "", owner, origin, now - since, wait_seconds=DOWN_AFTER_SECONDS, basis=basis)
