"""Former fields of the exporter's `Group` and `Run`. They are derived from the allocations, so they are read-only."""

import warnings
from collections.abc import Iterable, Mapping

from telemetry.jobs.attempts import Attempt, FailedRun, Run, Stage
from telemetry.jobs.groups import Group
from telemetry.jobs.members import Member, Standing
from telemetry.jobs.outages import GroupState, Verdict
from telemetry.jobs.spans import OPEN, Span
from telemetry.jobs.streaks import Streak
from telemetry.nomad.job_bodies import DeploymentGroup


def make_group(
    self: Group,
    kind: str,
    wanted: int,
    queued: int = 0,
    is_followed: bool = False,  # noqa: ARG001, Nomad's own times are used either way
    ran: bool = False,
    lost_client: bool = False,
    is_told_down: bool = False,
    at_maximum_since: float | None = None,
    up_at: float = 0.0,
    drained_until: float = 0.0,
    deployment: DeploymentGroup | None = None,
    deployed_at: float = 0.0,
    standing: Mapping[str, Standing] | None = None,
    streaks: dict[str, Streak] | None = None,
    ooms: list[float] | None = None,
) -> None:
    """Fill *self* with the allocations and the verdict that the former fields describe."""
    Group.__init__(self, kind, wanted, queued, streaks=streaks or {}, ooms=ooms or [])
    self.at_maximum_since, self.deployment, self.deployed_at = at_maximum_since, deployment, deployed_at
    for name, each in (standing or {}).items():
        spans = [Span(each.started_at, OPEN)] if each.status == "running" else []
        self.members[name] = Member(each, client_status=each.status, spans=spans)
    if lost_client:
        lost = Standing("", "lost", up_at, 0.0, 0, has_started=ran)
        self.members[""] = Member(lost, client_status="lost", since=up_at)
    if ran or is_told_down:
        state = GroupState.DOWN if is_told_down else GroupState.SERVING if self.running else GroupState.INTERRUPTED
        self.verdict = Verdict(state, up_at, up_at + self.down_after_seconds, served_from=up_at)
    if drained_until:
        warnings.warn("Group ignores drained_until; pass the migrating allocation to Group.allocation", stacklevel=3)


def make_run(
    self: Run, started_at: float, changed_at: float, alive: Iterable[str] = (), failed: Mapping[str, FailedRun] = {}
) -> None:
    """Fill *self* with one attempt for each allocation that is *alive* or has *failed*."""
    Run.__init__(self, min(failed.values(), default=FailedRun()).job, started_at, was_placed=True)
    ended = Attempt(0, "", Stage.ENDED, started_at, changed_at, changed_at, "", "", {})
    self.attempts = {name: ended._replace(group=each.group, failure=each.reason) for name, each in failed.items()}
    for name in alive:
        stage = Stage.AWAITS_REPLACEMENT if name in failed else Stage.LIVE
        self.attempts[name] = self.attempts.get(name, ended._replace(ended_at=OPEN))._replace(stage=stage)
    self.attempts = self.attempts or {"": ended}


def _up_at(self: Group) -> float:
    """Return when the group began serving if it still serves, or else when it stopped."""
    return {GroupState.STARTING: 0.0, GroupState.SERVING: self.verdict.served_from}.get(
        self.verdict.state, self.verdict.since
    )


def _drained_until(self: Group) -> float:
    change = self.change(self.deployed_at)
    return change.deadline if change is not None and change.kind == "drain" else 0.0


def _failed(self: Run) -> dict[str, FailedRun]:
    return {name: FailedRun(self.job, each.group, each.failure) for name, each in self.attempts.items() if each.failure}


drained_until = property(_drained_until)
is_followed = property(lambda _self: True)
is_told_down = property(lambda self: self.verdict.state.is_paged)
ran = property(lambda self: self.verdict.state is not GroupState.STARTING)
standing = property(lambda self: {name: each.standing for name, each in self.members.items() if each.is_wanted})
up_at = property(_up_at)

alive = property(lambda self: {name for name, each in self.attempts.items() if each.stage is not Stage.ENDED})
changed_at = property(lambda self: max([self.started_at, *(each.reported_at for each in self.attempts.values())]))
failed = property(_failed)
