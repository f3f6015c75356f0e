"""What has become of the job of an open record, apart from its health. Pure."""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass

from telemetry.jobs.alerts.cases import GroupCase, JobCase, Moment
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
        subject = record.subject
        key = subject[0], subject[1]
        if key in self.ends:
            return Clear(subject, self.ends[key])
        if not self.is_seen(key):
            return None
        job = self.jobs.get(key)
        if job is None:
            return self._of_absent_job(key, record)
        if ending := self._ending_of_job(job, record):
            return Clear(subject, ending)
        if len(subject) == len(key):
            return JobCase(key, job, moment)
        name = subject[2]
        if ending := _ending_of_group(job, name, record):
            return Clear(subject, ending)
        return GroupCase(key, job, moment, name, job.groups[name])

    def _of_absent_job(self, key: JobKey, record: Record) -> Clear | Gone | None:
        if self.listed_at <= record.opened_at:
            return None
        if key in self.stopped():
            return Clear(record.subject, Ending.STOPPED)
        return Gone(record.subject) if self._may_have_vanished(record) else Clear(record.subject, Ending.PURGED)

    def _ending_of_job(self, job: Known, record: Record) -> Ending | None:
        if not job.owner.alerts:
            return Ending.TURNED_OFF
        is_recreated = 0 < record.basis.index < job.created and not self._may_have_vanished(record)
        has_other_type = (record.alert in _OF_RUNS) != (job.runs is not None)
        if is_recreated or has_other_type:
            return Ending.PURGED
        if job.groups and not any(group.spec.Count for group in job.groups.values()):
            return Ending.SCALED_TO_ZERO
        return None

    def _may_have_vanished(self, record: Record) -> bool:
        """Return whether Nomad may have collected or lost the job without a person's request."""
        if record.alert in _OF_RUNS and not record.basis.index:
            return True  # Records of release 0.3.0 have no basis.
        return record.basis.may_vanish or record.opened_at < self.lost_data_at


def _ending_of_group(job: Known, name: str, record: Record) -> Ending | None:
    group = job.groups.get(name)
    if group is None:
        return Ending.REMOVED
    if not group.spec.Count:
        return Ending.SCALED_TO_ZERO
    if record.basis.index and job.created <= record.basis.index < group.floor:
        return Ending.STOPPED
    return None
