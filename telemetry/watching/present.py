"""What one process knows of its region at one moment. Every message and every heading of an open incident asks here."""

from collections.abc import Collection, Sequence

from msgspec.structs import replace

from telemetry.alerting.alerts import CLIENT_DOWN, JOB_DOWN, MANY_CLIENTS_DOWN, RETENTION_SECONDS, ZONE_DOWN
from telemetry.alerting.causes import CauseKind
from telemetry.alerting.health import BAD, UNKNOWN, Good, Health
from telemetry.alerting.lifecycle import GAP_SECONDS
from telemetry.alerting.opening import restated
from telemetry.alerting.records import AlertRecord, Ending, RecordKey, SharedIncident, Subject
from telemetry.alerting.results import Finding
from telemetry.jobs.alerts.present import health_of
from telemetry.jobs.alerts.warnings import GENERAL
from telemetry.jobs.groups import Group
from telemetry.jobs.policies.page import GroupState
from telemetry.shared.clock import Clock
from telemetry.watching.region_state import RegionState
from telemetry.watching.state.peer_views import Abilities, Coverage

CAUSE_OVER_SECONDS = 60.0
"""A job gets this long to follow the job that it needs. Nomad waits 15 to 30 s before it starts a task again."""
PROOF_SECONDS = 40.0
"""A job that has worked all along has proved its recovery this long after a blind period."""
_CLIENT_ALERTS = (CLIENT_DOWN, MANY_CLIENTS_DOWN, ZONE_DOWN)
_CLIENT_CAUSES = frozenset({CauseKind.CLIENTS.name, CauseKind.CUT.name, CauseKind.ZONE.name})


class Present:
    """*doubted* are the records that a `serve` which does not answer has lately confirmed in Alertmanager.

    In a region that *is_removed* from the settings, everything expires. If the *enabled* alerts are given, all others
    are over, although the alert store keeps their records.
    """

    def __init__(
        self,
        region_state: RegionState,
        now: float,
        doubted: Collection[RecordKey] = (),
        *,
        is_removed: bool = False,
        enabled: Collection[str] | None = None,
    ) -> None:
        self._enabled = enabled
        self._is_removed = is_removed
        self.now = now
        self._alerts = region_state.alert_store.survey(now)
        self._store = region_state.alert_store
        self._workload = region_state.workload
        self._many_lost = region_state.evidence.many_lost
        self._visibility = region_state.visibility
        self._sees_jobs = sees_jobs(region_state, now)
        self._doubted = doubted
        self._started_at = region_state.started_at

    @property
    def open_records(self) -> Collection[AlertRecord]:
        """The open records of the alert store."""
        return self._alerts.open.values()

    def open_record(self, key: RecordKey) -> AlertRecord | None:
        """Return the subject's open record."""
        return self._alerts.open.get(key)

    def ended_record(self, key: RecordKey) -> AlertRecord | None:
        """Return the subject's last ended record."""
        return self._alerts.ended(key)

    def health(self, record: AlertRecord) -> Health:
        """Return the health of the subject of *record*, which may be about an earlier outage."""
        key = record.key
        if record.definition.is_notice:
            return Good(record.ended_at)
        if self._is_removed:
            return Good(self.now, Ending.EXPIRED)
        if self._enabled is not None and record.alert not in self._enabled:
            return Good(record.ended_at or self.now, record.ending or Ending.TURNED_OFF)
        if (latest := self._alerts.open.get(key)) is not None:
            return BAD if not latest.unknown_since and record.alert in self._alerts.current else UNKNOWN
        may_go_on = record.ending is Ending.REPLACED and record.alert == JOB_DOWN.name
        if record.ended_at and record.ending not in {None, Ending.RECOVERED} and not may_go_on:
            return Good(record.ended_at, record.ending or Ending.RECOVERED)
        health = UNKNOWN if key in self._doubted else self._without_open_record(record)
        if health is UNKNOWN and self._has_expired(record):
            return Good(self.now, Ending.EXPIRED)
        return health

    def is_down_again(self, record: AlertRecord) -> bool:
        """Return whether the subject of an ended *record* has failed again."""
        latest = self.open_record(record.key)
        has_later_alert = latest is not None and 0 < record.ended_at < latest.opened_at
        return has_later_alert or self.health(record) is BAD

    def may_have_ended_earlier(self, record: AlertRecord) -> bool:
        """Return whether *record* has ended just after the start of this process, which then has not seen the recovery."""
        return 0 <= record.ended_at - self._started_at < GAP_SECONDS

    def may_page_again(self, record: AlertRecord) -> bool:
        """Return whether a page that another process has ended is due again. A new outage first has its usual wait."""
        group = self._groups(record.job).get(record.subject[-1]) if record.alert == JOB_DOWN.name else None
        has_just_failed = group is not None and abs(self.now - group.steady_until) < group.down_after_seconds
        return self.health(record) is BAD and not has_just_failed

    def missed_outages(self) -> list[AlertRecord]:
        """Return the records about unseen outages that wait for a message."""
        due = self._workload.missed.due if self._workload and self._sees_jobs else ()
        last = ((record, self.ended_record(record.key)) for record in due)
        return [record for record, ended in last if ended is None or ended.ended_at < record.brief.recovered_at]

    def note_reported(self, missed: Collection[AlertRecord]) -> None:
        """Store these `missed_outages`, so that neither a peer nor the next process reports them."""
        self._store.learn(missed, self.now)

    def has_page(self, job: Subject) -> bool:
        """Return whether a group of *job* has an open NomadJobDown record."""
        return job in self._alerts.down_jobs

    def is_under_page(self, record: AlertRecord) -> bool:
        """Return whether *record* is a warning that an earlier page about its group covers.

        A process without state can open one before it has found that page in Alertmanager.
        """
        page = self.open_record(RecordKey(JOB_DOWN.name, record.subject))
        return page is not None and page.opened_at < record.opened_at and record.definition in GENERAL

    def is_seen(self, job: Subject) -> bool:
        """Return whether the view of *job* is current."""
        return self._sees_jobs and job[0] not in self._visibility.denied

    def is_unseen(self, record: AlertRecord) -> bool:
        """Return whether the health of *record* is unknown because its job cannot be seen."""
        return bool(record.job) and not self.is_seen(record.job) and self.health(record) is UNKNOWN

    def failing(self, alert: str, job: Subject) -> list[Subject]:
        """Return the subjects of *job* that are bad, and have no record of *alert* yet."""
        if alert != JOB_DOWN.name:
            return self._alerts.pending_of(alert, job)
        groups = self._groups(job) if self.is_seen(job) else {}
        down = ((*job, name) for name, group in groups.items() if health_of(group, self.now) is BAD)
        return [subject for subject in down if RecordKey(alert, subject) not in self._alerts.open]

    def seems_to_work(self, record: AlertRecord) -> bool:
        """Return whether the group of an open page serves steadily, and only waits for the proof or for its flapping."""
        is_seen = record.alert == JOB_DOWN.name and self.is_seen(record.job) and self.health(record) is not BAD
        group = self._groups(record.job).get(record.subject[-1]) if is_seen else None
        return group is not None and (group.seems_steady or not group.status.state.is_outage)

    def is_being_replaced(self, record: AlertRecord) -> bool:
        """Return whether the group of a page is in the grace period of a deployment or drain, and its job has no outage."""
        is_seen = record.alert == JOB_DOWN.name and self.is_seen(record.job) and self.health(record) is not BAD
        group = self._groups(record.job).get(record.subject[-1]) if is_seen else None
        return group is not None and group.status.state is GroupState.REPLACING and not self.has_outage(record.job)

    def may_have_recovered_unseen(self, record: AlertRecord) -> bool:
        """Return whether the group of an open page serves, and has not been watched for long enough to tell since when."""
        resumed_at = self._workload.missed.resumed_at if self._workload else 0.0
        return (
            abs(self.now - resumed_at) < PROOF_SECONDS
            and record.alert == JOB_DOWN.name
            and self.health(record) is UNKNOWN
        )

    def is_only_group(self, job: Subject) -> bool:
        """Return whether *job* has no second group."""
        return len(self._groups(job)) <= 1

    def has_outage(self, job: Subject) -> bool:
        """Return whether any group of *job* is in an outage."""
        return job in self._alerts.down_jobs or any(each.status.state.is_outage for each in self._groups(job).values())

    def is_second_outage(self, record: AlertRecord) -> bool:
        """Return whether *record* calls a group down, and another group of its job is in an outage too."""
        groups = self._groups(record.job) if record.alert == JOB_DOWN.name else {}
        return any(group.status.state.is_outage for name, group in groups.items() if name != record.subject[-1])

    def is_cause_over(self, job: Subject) -> bool:
        """Return whether *job* has worked for so long that it explains no other job's outage."""
        if not self.is_seen(job) or job in self._alerts.down_jobs:
            return False
        wanted = [health_of(group, self.now) for group in self._groups(job).values() if group.spec.Count]
        serving = (isinstance(each, Good) and self.now - each.since >= CAUSE_OVER_SECONDS for each in wanted)
        return bool(wanted) and all(serving)

    def outage_began_at(self, record: AlertRecord) -> float:
        """Return the latest time at which the present outage of *record* is known to have begun.

        A record stays open if its group recovers and fails again while `serve` is away. Nomad's events may show that.
        """
        began_at = min(record.brief.since or record.opened_at, record.opened_at)
        group = self._groups(record.job).get(record.subject[-1]) if record.alert == JOB_DOWN.name else None
        return began_at if group is None or record.is_flapping else max(began_at, group.steady_until)

    def restated(self, record: AlertRecord) -> AlertRecord:
        """Return *record* with its present cause and advice. It has no `shared_incident` if that cause is over."""
        if record.ended_at and self.health(record) is not BAD:
            return record
        if record.definition is MANY_CLIENTS_DOWN:
            return self._with_lost_clients(record)
        names_cause = record.details is not None and bool(record.details.unmarked)
        is_page = record.alert == JOB_DOWN.name
        if not record.job or not (names_cause or (is_page and record.shared_incident)):
            return record
        finding = self._present_finding(record)
        if finding is None:
            return self._without_culprit(record)
        has_no_other_cause = finding.cause is None or finding.cause.job == record.job
        if has_no_other_cause and _was_broken_by_variable(record):
            return record  # The change is a fact, but only recent failures are compared with the variables.
        shared = record.shared_incident
        has_same_cause = shared is not None and shared.key in {record.alert, finding.cause and finding.cause.key}
        return replace(restated(record, finding), shared_incident=shared if has_same_cause else None)

    def _with_lost_clients(self, record: AlertRecord) -> AlertRecord:
        """Name the clients that are lost now. While they are the same, keep what the probes have found at first."""
        present = restated(record, self._many_lost) if self._many_lost else record
        return record if present.cause == record.cause else present

    def _present_finding(self, record: AlertRecord) -> Finding | None:
        if self._workload is None:
            return None
        if record.alert == JOB_DOWN.name:
            return self._workload.present_page(record.subject)
        return self._workload.present_warning(record)

    def _without_culprit(self, record: AlertRecord) -> AlertRecord:
        """The job's own error is not known now. It must still not be blamed on a job or client that has recovered."""
        if record.ended_at:
            return record
        culprit = record.details.caused_by if record.details else ()
        if culprit not in {(), record.job} and self._alerts.has_recovered(culprit, record.opened_at):
            text = "The job that it needs works again, but it has not recovered."
        elif self._are_its_clients_back(record):
            text = "The lost clients are back, but the job has not recovered."
        else:
            return record
        finding = Finding(record.subject, text, record.argument, brief=replace(record.brief, cause=text, step=""))
        return replace(restated(record, finding), shared_incident=None)

    def _are_its_clients_back(self, record: AlertRecord) -> bool:
        """Return whether the record blames clients, and every alert about them has ended with a recovery."""
        shared = record.shared_incident
        if shared is None or shared.details is None or shared.details.kind not in _CLIENT_CAUSES:
            return False
        enabled = filter(self._store.thresholds.is_enabled, _CLIENT_ALERTS)
        still_open = [each for alert in enabled for each in self._store.open(alert).values()]
        ended = [each for alert in _CLIENT_ALERTS for each in self._store.ended(alert, shared.since)]
        alerts = _about_blamed_clients([*still_open, *ended], shared)
        return {each.ending for each in alerts} == {Ending.RECOVERED}

    def _without_open_record(self, record: AlertRecord) -> Health:
        if record.job and not self.is_seen(record.job):
            return BAD if self._is_seen_failing(record) else UNKNOWN
        if record.alert == JOB_DOWN.name:
            return self._of_group(record)
        if record.key in self._alerts.pending:
            return BAD
        return Good(record.ended_at or self.now) if record.alert in self._alerts.current else UNKNOWN

    def _is_seen_failing(self, record: AlertRecord) -> bool:
        """Just after a start, a task that is listed as running may be dead. But a failure can be believed, as for a page."""
        is_current = JOB_DOWN.name in self._alerts.current and self._visibility.stale_reason(self.now) is None
        if record.alert != JOB_DOWN.name or not is_current or record.job[0] in self._visibility.denied:
            return False
        return self._of_group(record) is BAD

    def _of_group(self, record: AlertRecord) -> Health:
        groups = self._groups(record.job)
        health = health_of(groups.get(record.subject[-1]), self.now) if groups else self._of_absent(record)
        if record.ended_at and (health is None or isinstance(health, Good)):
            return Good(record.ended_at)  # A deliberate change after the recovery does not undo the recovery.
        return health or UNKNOWN

    def _of_absent(self, record: AlertRecord) -> Good:
        namespace, job = record.job
        is_off = not record.ended_at and self._workload is not None and self._workload.has_alerts_off((namespace, job))
        return Good(self.now, Ending.TURNED_OFF if is_off else Ending.STOPPED)

    def _has_expired(self, record: AlertRecord) -> bool:
        return self._alerts.may_expire and self.now - (record.ended_at or record.opened_at) > RETENTION_SECONDS

    def _groups(self, job: Subject) -> dict[str, Group]:
        return self._workload.groups_of(job) if self._workload else {}


def _about_blamed_clients(alerts: Sequence[AlertRecord], shared: SharedIncident) -> Sequence[AlertRecord]:
    """Return the *alerts* about the clients that are the cause of *shared*; all of them if these cannot be told apart."""
    single = [each for each in alerts if each.alert == CLIENT_DOWN.name]
    names = shared.details.names if shared.details else set()
    named = [each for each in single if each.subject[0] in names]
    if named and names == {each.subject[0] for each in named}:
        return named
    for many in alerts:
        if many.alert == MANY_CLIENTS_DOWN.name and many.incident == shared.incident and many.evidence.names:
            return [many, *(each for each in single if each.argument in many.evidence.names)]
    return alerts


def _was_broken_by_variable(record: AlertRecord) -> bool:
    """A job that has only followed another one does not count, because that one may work again."""
    details = record.shared_incident.details if record.shared_incident else None
    return details is not None and details.kind == CauseKind.VARIABLE.name and not record.follows_another_job


def sees_jobs(region_state: RegionState, now: float) -> bool:
    """Return whether the jobs have a current evaluation, and their clients have had time to report."""
    visibility = region_state.visibility
    if region_state.workload is None or visibility.stale_reason(now) or visibility.read_times.may_miss_failures(now):
        return False
    evaluated_at = region_state.workload.evaluated_at
    known_until = min(evaluated_at, visibility.evaluated_until)
    is_settled = known_until >= visibility.settled_at and not visibility.read_times.may_miss_failures(known_until)
    return is_settled and now - evaluated_at <= GAP_SECONDS


def abilities_of(region_state: RegionState, clock: Clock, *, can_send: bool) -> Abilities:
    """Return what this process can do now. One whose evaluation hangs knows nothing of the servers."""
    is_evaluating = clock.monotonic() - region_state.cluster_evaluated_at <= GAP_SECONDS
    return Abilities(
        reaches_alertmanager=can_send,
        sees_jobs=sees_jobs(region_state, clock.wall()),
        knows_leader=is_evaluating and region_state.knows_leader(),
        reaches_servers=is_evaluating and bool(region_state.candidates()),
    )


def coverage_of(region_state: RegionState) -> Coverage:
    """Return which jobs this process watches."""
    visibility = region_state.visibility
    reads_all = not (visibility.is_partial or visibility.denied)
    return Coverage(
        reads_all_namespaces=reads_all,
        namespaces=0 if reads_all else len(visibility.watched),
        reads_consul=not (visibility.is_consul_lost or visibility.consul_problem),
    )
