"""Groups that had served and then disappeared because Nomad lost data. Pure.

A purge increases the Raft index of the job list. If a job disappears and that index decreases, it was not purged.
"""

from collections.abc import Iterable, Iterator

import msgspec

from telemetry.jobs.groups import Group, GroupKey
from telemetry.jobs.outages import GroupState, Verdict
from telemetry.jobs.owner import DOWN_AFTER_SECONDS
from telemetry.judging.alerts import MEMORY_SECONDS
from telemetry.judging.causes import Cause, CauseKind
from telemetry.judging.records import Finding

_CAUSE = "The job is gone from Nomad, but nobody purged it. The servers lost their data, or got an older snapshot."


class VanishedGroup(msgspec.Struct, frozen=True):
    """The saved state of a vanished group. *owner* has team, severity and runbook."""

    key: GroupKey
    since: float
    owner: tuple[str, str, str]

    def hand_over(self, group: Group) -> None:
        """Mark the resubmitted *group* as down, so that the page stays open until the group serves."""
        if group.wanted:
            group.verdict = Verdict(GroupState.DOWN, self.since, self.since + DOWN_AFTER_SECONDS)


def vanished_findings(groups: Iterable[VanishedGroup], now: float) -> Iterator[Finding]:
    """Yield the findings of NomadJobDown. A job that nobody submits again within a day counts as unwanted."""
    for each in groups:
        if now - each.since < MEMORY_SECONDS:
            origin, age = Cause(CauseKind.DATA, since=each.since), now - each.since
            yield Finding(each.key, _CAUSE, "", each.owner, origin, age, wait_seconds=DOWN_AFTER_SECONDS)
