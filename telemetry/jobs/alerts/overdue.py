"""Evaluates NomadBatchJobOverdue: is the last known success older than `outrider_succeeds_within`? Pure."""

from collections.abc import Iterable, Iterator

from telemetry.alerting import alerts
from telemetry.alerting.definition import AlertDefinition
from telemetry.alerting.records import AlertRecord, Ending
from telemetry.alerting.results import Clear, Result
from telemetry.alerting.store import AlertStore
from telemetry.jobs.alerts.cases import Moment
from telemetry.jobs.alerts.endings import Register, ending_by_severity
from telemetry.jobs.alerts.expected_jobs import Expectations
from telemetry.jobs.alerts.failed_values import adopt_failures
from telemetry.jobs.alerts.overdue_texts import Overdue, finding_of
from telemetry.jobs.alerts.value_news import ending_of_forgotten, newest_first, paced
from telemetry.jobs.attempts import SETTLED_SECONDS
from telemetry.jobs.dispatch_values import NO_VALUE, UNTRACKED
from telemetry.jobs.expected_runs import WHOLE, Expectation
from telemetry.jobs.jobs import JobKey
from telemetry.jobs.outcomes import Outcomes

GRACE_SECONDS = SETTLED_SECONDS + 5.0
"""A run that has succeeded just in time is known to be over only after `SETTLED_SECONDS`."""
_UNREAD_SECONDS = 120.0
"""The lists are read every 30 s, and with them the values of the runs that no event has shown."""
_DELAYS = (alerts.RUN_MISSED, alerts.RUN_NOT_STARTING, alerts.RUN_BLOCKING, alerts.RUN_SLOW)


def follow_expectations(
    expectations: Expectations, changing: Iterable[JobKey], register: Register, alert_store: AlertStore, now: float
) -> None:
    """Update the expectations from the jobs and from the open records. Call it before the warnings are evaluated."""
    expectations.follow(changing, register, now)
    failed = alert_store.open(alerts.RUN_FAILED) if expectations.by_job else {}
    overdue = alert_store.open(alerts.RUN_OVERDUE)
    for key, expectation in expectations.by_job.items():
        if not register.is_seen(key):
            continue
        if key in failed:
            adopt_failures(expectation, failed[key], now)
        if key in overdue and key not in expectations.endings:
            _adopt_times(expectation, overdue[key])
        expectation.retire(now)


def evaluate_overdue(
    expectations: Expectations, register: Register, moment: Moment, alert_store: AlertStore, *, is_complete: bool
) -> None:
    """Evaluate the alert. Call it after the other warnings, which can report the same fault."""
    records = {(record.job[0], record.job[1]): record for record in alert_store.open(alerts.RUN_OVERDUE).values()}
    expectations.endings = {key: ending for key, ending in expectations.endings.items() if key in records}
    results: list[Result] = []
    for key in records.keys() | expectations.by_job.keys():
        record = records.get(key)
        if record is not None and (ending := _ending_of(key, record, expectations, register)):
            results.append(Clear(key, ending))
        elif key in expectations.by_job and register.is_seen(key):
            results += _results_of(key, expectations.by_job[key], record, register, moment, alert_store)
    alert_store.evaluate({alerts.RUN_OVERDUE: results}, moment.now, is_complete=is_complete)


def _adopt_times(expectation: Expectation, record: AlertRecord) -> None:
    """A process without state must not count from its own start, and take that for a recovery."""
    evidence = record.evidence
    for name in evidence.names if evidence.each == expectation.each else ():
        known = expectation.outcomes_of(name)
        knows_less = known is None or (not known.succeeded_at and known.since > evidence.began_at)
        if knows_less and name != UNTRACKED and name not in expectation.retired_values:
            expectation.note(name, Outcomes(since=evidence.began_at))
            expectation.unseen_until = expectation.resumed_at


def _ending_of(key: JobKey, record: AlertRecord, expectations: Expectations, register: Register) -> Ending | None:
    """Return the end that a person has caused."""
    if key in expectations.endings:
        return expectations.endings[key]
    if not register.is_seen(key):
        return None
    job = register.jobs.get(key)
    expectation = expectations.by_job.get(key)
    if expectation is None:
        if register.ends.get(key) is Ending.PURGED:
            return Ending.PURGED
        return None if job is None else Ending.TURNED_OFF
    if not _is_judged(expectation) or record.evidence.each != expectation.each:
        return Ending.TURNED_OFF
    return ending_by_severity(job, record) if job else None


def _is_judged(expectation: Expectation) -> bool:
    owner = expectation.owner
    return owner.succeeds_within_seconds > 0 and owner.has_alert(alerts.RUN_OVERDUE)


def _results_of(
    key: JobKey,
    expectation: Expectation,
    record: AlertRecord | None,
    register: Register,
    moment: Moment,
    alert_store: AlertStore,
) -> Iterator[Result]:
    if not _is_judged(expectation):
        return
    now = moment.now
    told = set(record.evidence.names if record else ())
    late = _late_names(expectation, now)
    may_be_new = not _awaits_results(expectation, now)
    names = [
        name
        for name in late
        if name in told or (may_be_new and not _is_reported(key, expectation, name, moment, alert_store))
    ]
    # A late value says more than the whole job does. A record about the job stays until that has succeeded.
    if WHOLE in told and WHOLE in names:
        names = [WHOLE]
    elif WHOLE in names and len(late) > 1:
        names.remove(WHOLE)
    finding = None
    if names:
        is_stopped = key not in register.jobs and key in register.stopped()
        overdue = Overdue(key, expectation, newest_first(names, record), register.jobs.get(key), is_stopped, now)
        finding = paced(finding_of(overdue), record, now)
    if finding is not None:
        yield finding
    elif record is not None:
        yield Clear(key, _ending_in_time(expectation, record))


def _late_names(expectation: Expectation, now: float) -> list[str]:
    """Return the late values with the longest wait first, and then the whole job."""
    due_from = now - expectation.owner.succeeds_within_seconds - GRACE_SECONDS
    values = {name: outcomes for name, outcomes in expectation.values.items() if name not in {NO_VALUE, UNTRACKED}}
    late = [name for name, outcomes in values.items() if outcomes.counts_from < due_from]
    late.sort(key=lambda name: values[name].counts_from)
    if UNTRACKED in expectation.values and expectation.is_full:
        late.insert(0, UNTRACKED)
    if expectation.whole.counts_from < due_from:
        late.append(WHOLE)
    return late


def _awaits_results(expectation: Expectation, now: float) -> bool:
    """Return whether a success may be about to turn up."""
    has_just_resumed = now - expectation.resumed_at < GRACE_SECONDS
    is_reading = expectation.unread_since is not None and now - expectation.unread_since < _UNREAD_SECONDS
    return has_just_resumed or is_reading


def _is_reported(key: JobKey, expectation: Expectation, name: str, moment: Moment, alert_store: AlertStore) -> bool:
    """Return whether an open alert, which is no less severe, says why there is no success.

    An old failure does not: nobody has started the job since.
    """
    outcomes = expectation.outcomes_of(name)
    if outcomes is None or name == UNTRACKED:
        return False
    owner = expectation.owner
    explaining: list[AlertDefinition] = [*_DELAYS] if name == WHOLE else []
    if outcomes.is_failing and moment.now - outcomes.failed_at < owner.succeeds_within_seconds + GRACE_SECONDS:
        explaining.append(alerts.RUN_FAILED)
    thresholds = moment.thresholds.with_rules(owner.rules)
    if thresholds.is_page(alerts.RUN_OVERDUE, owner.severity):
        explaining = [alert for alert in explaining if thresholds.is_page(alert, owner.severity)]
    return any(key in alert_store.notified(alert) for alert in explaining)


def _ending_in_time(expectation: Expectation, record: AlertRecord) -> Ending:
    """Return the end of a record of which nothing is late any more. A longer limit is no recovery."""
    names = record.evidence.names
    if ending := ending_of_forgotten(expectation, record):
        return ending
    if UNTRACKED in names:
        return Ending.EXPIRED
    known = filter(None, map(expectation.outcomes_of, names))
    has_succeeded = all(outcomes.succeeded_at > record.evidence.began_at for outcomes in known)
    return Ending.RECOVERED if has_succeeded else Ending.REPLACED
