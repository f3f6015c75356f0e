"""What has become of the job of an open record, apart from its health. Pure."""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass

from telemetry.jobs.cases import GroupCase, JobCase, Moment
from telemetry.jobs.jobs import JobKey, Known
from telemetry.judging import alerts
from telemetry.judging.records import Clear, Ending, Gone, Record

_OF_RUNS = {
    each.name
    for each in (alerts.RUN_FAILED, alerts.RUN_MISSED, alerts.RUN_SLOW, alerts.RUN_NOT_STARTING, alerts.RUN_BLOCKING)
}


@dataclass(frozen=True, slots=True, kw_only=True)
class Register:
    """The jobs that Nomad has, and what is known about the others."""

    jobs: Mapping[JobKey, Known]
    is_seen: Callable[[JobKey], bool]
    """Whether the job would be in *jobs* if it existed and were not stopped."""
    ends: Mapping[JobKey, Ending]
    """The stops and purges that events have just reported."""
    stopped: Callable[[], Collection[JobKey]]
    listed_at: float
    lost_data_at: float

    def fate(self, record: Record, moment: Moment) -> JobCase | Clear | Gone | None:
        """Return the case to judge if the subject of *record* is still wanted. None means that nothing is known."""
        subject, basis = record.subject, record.basis
        key = subject[0], subject[1]
        if key in self.ends:
            return Clear(subject, self.ends[key])
        if not self.is_seen(key):
            return None
        # Nomad has collected or lost the job, or may do so. Records of release 0.3.0 have no index.
        is_unasked = basis.may_vanish or record.opened_at < self.lost_data_at
        is_unasked = is_unasked or (record.alert in _OF_RUNS and not basis.index)
        if (job := self.jobs.get(key)) is None:
            if self.listed_at <= record.opened_at:
                return None
            if key in self.stopped():
                return Clear(subject, Ending.STOPPED)
            return Gone(subject) if is_unasked else Clear(subject, Ending.PURGED)
        if not job.owner.alerts:
            return Clear(subject, Ending.TURNED_OFF)
        if (0 < basis.index < job.created and not is_unasked) or (record.alert in _OF_RUNS) != (job.runs is not None):
            return Clear(subject, Ending.PURGED)
        if job.groups and not any(each.wanted for each in job.groups.values()):
            return Clear(subject, Ending.SCALED_TO_ZERO)
        if len(subject) == len(key):
            return JobCase(key, job, moment)
        if (group := job.groups.get(subject[2])) is None:
            return Clear(subject, Ending.REMOVED)
        if not group.wanted:
            return Clear(subject, Ending.SCALED_TO_ZERO)
        if 0 < basis.index < group.floor and basis.index >= job.created:
            return Clear(subject, Ending.STOPPED)
        return GroupCase(key, job, moment, subject[2], group)
