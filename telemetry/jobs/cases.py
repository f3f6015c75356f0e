"""What a judge of jobs looks at, and the type of its rules. Pure."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Generic, TypeVar

from msgspec.structs import replace

from telemetry.jobs.groups import Group
from telemetry.jobs.jobs import JobKey, Known
from telemetry.jobs.origins import origin_of
from telemetry.judging.alerts import Thresholds
from telemetry.judging.causes import Cause, Signs, sentence
from telemetry.judging.definition import Alert
from telemetry.judging.records import NO_BASIS, Basis, Ending, Finding, Record, Subject


@dataclass(frozen=True, slots=True)
class Moment:
    """What all jobs share in one evaluation."""

    now: float
    limits: Thresholds
    signs: Signs
    reports_clients: bool = False
    """Whether an alert about lost clients is open."""
    schedules: bool = True
    """False while an alert explains why Nomad places nothing."""


@dataclass(frozen=True, slots=True)
class JobCase:
    """One job at one moment."""

    key: JobKey
    job: Known
    moment: Moment

    @property
    def subject(self) -> Subject:
        """The subject of its records."""
        return self.key

    @property
    def index(self) -> int:
        """The Raft index that a later stop or purge must exceed."""
        return self.job.modified

    @property
    def reverted(self) -> str:
        """A sentence about an automatic revert, if there was one."""
        version = progress.reverted_to if (progress := self.job.unsettled) else ""
        return version and f"Nomad automatically reverted the job to version {version}."

    def origin(self) -> Cause | None:
        """Return a cause of its last failure that other jobs can share."""
        origins = (origin_of(self.key, group, self.moment.signs) for group in self.job.groups.values())
        return next(filter(None, origins), None)

    def found(
        self, *sentences: str, argument: str = "", basis: Basis = NO_BASIS, shares: bool = True, may_open: bool = True
    ) -> Finding:
        """Return a finding. *shares* is False for a fault that cannot have a cause outside the job."""
        origin = self.origin() if shares else None
        return Finding(
            self.subject,
            " ".join(filter(None, (sentence(origin), *sentences))),
            argument,
            self.job.owner.labels,
            origin,
            may_open=may_open,
            basis=replace(basis, index=basis.index or self.index, may_vanish=self.job.may_vanish),
        )


@dataclass(frozen=True, slots=True)
class GroupCase(JobCase):
    """One task group at one moment."""

    name: str
    group: Group

    @property
    def subject(self) -> Subject:
        """The subject of its records."""
        return *self.key, self.name

    @property
    def index(self) -> int:
        """The Raft index that a later stop or scaling to zero must exceed."""
        return max(self.job.modified, self.group.floor)

    @property
    def failed_task(self) -> str:
        """The task of the group's longest streak of failures, or ""."""
        return streak.last.task if (streak := self.group.worst_streak()) else ""

    @property
    def failure(self) -> str:
        """A sentence about the last failure, if there was one."""
        streak = self.group.worst_streak()
        return f"Last failure of task {streak.last.task}: {streak.last.reason}." if streak else ""

    @property
    def unplaced(self) -> str:
        """A sentence about a failed placement, if there was one."""
        return f"Nomad cannot place group {self.name}: {blocked[1]:.300}." if (blocked := self.group.blocked) else ""

    def origin(self) -> Cause | None:
        """Return a cause of its last failure that other jobs can share."""
        return origin_of(self.key, self.group, self.moment.signs)


def groups_of(case: JobCase) -> list[GroupCase]:
    """Return the cases of a job's groups."""
    return [GroupCase(case.key, case.job, case.moment, name, group) for name, group in case.job.groups.items()]


_Case = TypeVar("_Case", bound=JobCase)


@dataclass(frozen=True, slots=True)
class Rule(Generic[_Case]):
    """How one alert is judged. If neither function has an answer, the subject is unknown."""

    alert: Alert
    bad: Callable[[_Case, Record | None], Finding | None]
    """Takes the subject's open record too, if it has one."""
    good: Callable[[_Case, Record], bool | Ending]
    """Returns True for a recovery. It needs evidence that the subject works: the absence of a fault is none."""
