"""What has become of the job of an open record, apart from its health. Pure."""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass

from telemetry.alerting.alerts import RUN_FAILED
from telemetry.alerting.records import AlertRecord, Ending
from telemetry.alerting.results import Clear, Gone
from telemetry.alerting.thresholds import INFO
from telemetry.jobs.alerts.cases import GroupCase, JobCase, Moment
from telemetry.jobs.jobs import JobKey, JobState
from telemetry.jobs.owner import Default, owner_of

COLLECTED_SECONDS = 60.0
"""A warning about a one-off job lasts at least this long, so that it is sent even if Nomad collects the job at once."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Register:
    """The jobs that Nomad has, and what is known about the others."""

    jobs: Mapping[JobKey, JobState]
    is_seen: Callable[[JobKey], bool]
    """Whether the job would be in *jobs* if it existed and were not stopped."""
    ends: Mapping[JobKey, Ending]
    """The stops and purges that events have just reported."""
    stopped: Callable[[], Collection[JobKey]]
    listed_at: float
    lost_data_at: float
    purged_at: Mapping[JobKey, float]
    """When the lists have proven a purge. The loss of other jobs does not put that in doubt."""
    defaults: tuple[Default, ...] = ()

    def case_or_ending(self, record: AlertRecord, moment: Moment) -> JobCase | Clear | Gone | None:
        """Return the case to evaluate if the subject of *record* is still wanted. None means that nothing is known."""
        subject = record.subject
        key = subject[0], subject[1]
        if key in self.ends:
            return Clear(subject, self.ends[key])
        if not self.is_seen(key):
            return None
        job = self.jobs.get(key)
        if job is None:
            return self._of_absent_job(key, record, moment)
        if ending := self._ending_of_job(job, record) or ending_by_severity(job, record):
            return Clear(subject, ending)
        if len(subject) == len(key):
            return JobCase(key, job, moment)
        name = subject[2]
        if ending := _ending_of_group(job, name, record):
            return Clear(subject, ending)
        return GroupCase(key, job, moment, name, job.groups[name])

    def _of_absent_job(self, key: JobKey, record: AlertRecord, moment: Moment) -> Clear | Gone | None:
        if self.listed_at <= record.opened_at:
            return None
        if key in self.stopped():
            return Clear(record.subject, Ending.STOPPED)
        if not self._may_have_vanished(record):
            return Clear(record.subject, Ending.PURGED)
        if record.is_of_one_off_job and record.opened_at >= self.lost_data_at:
            return self._of_collected_job(key, record, moment)
        return Gone(record.subject)

    def _of_collected_job(self, key: JobKey, record: AlertRecord, moment: Moment) -> Clear | Gone:
        """A page or a failed run stays until it expires, because the work is undone."""
        if not owner_of(*key, {}, self.defaults).has_alert(record.definition):
            return Clear(record.subject, Ending.TURNED_OFF)
        is_page = moment.thresholds.is_page(record.definition, record.owner[1])
        if is_page or record.definition is RUN_FAILED or moment.now - record.opened_at < COLLECTED_SECONDS:
            return Gone(record.subject)
        return Clear(record.subject, Ending.EXPIRED)

    def _ending_of_job(self, job: JobState, record: AlertRecord) -> Ending | None:
        if not job.owner.has_alert(record.definition):
            return Ending.TURNED_OFF
        is_recreated = 0 < record.evidence.index < job.created and not self._may_have_vanished(record)
        definition = record.definition
        has_other_type = not definition.is_of_any_job and definition.is_of_runs != (job.runs is not None)
        if is_recreated or has_other_type:
            return Ending.PURGED
        if job.groups and not any(group.spec.Count for group in job.groups.values()):
            return Ending.SCALED_TO_ZERO
        return None

    def _may_have_vanished(self, record: AlertRecord) -> bool:
        """Return whether Nomad may have collected or lost the job without a person's request."""
        if record.definition.is_of_runs and not record.evidence.index:
            return True  # Records of release 0.3.0 have no evidence.
        was_purged = record.opened_at < self.purged_at.get((record.subject[0], record.subject[1]), 0.0)
        return record.evidence.may_vanish or (record.opened_at < self.lost_data_at and not was_purged)


def ending_by_severity(job: JobState, record: AlertRecord) -> Ending | None:
    """The labels of a record never change, so a job that goes to or from `info` needs a new one.

    A record that opened after the change stays. Otherwise two processes with different settings would take turns.
    """
    before, present = record.owner[1], job.owner.severity
    if before == present or job.severity_since <= record.opened_at:
        return None
    if present == INFO:
        return Ending.TURNED_OFF
    return Ending.REPLACED if before == INFO else None


def _ending_of_group(job: JobState, name: str, record: AlertRecord) -> Ending | None:
    group = job.groups.get(name)
    if group is None:
        return Ending.REMOVED
    if not group.spec.Count:
        return Ending.SCALED_TO_ZERO
    if record.evidence.index and job.created <= record.evidence.index < group.floor:
        return Ending.STOPPED
    return None
