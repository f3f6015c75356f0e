"""Evaluates the warnings about jobs, and reports each fault once. Pure.

No warning opens about a group that is down. A warning also reports the other faults that its group has when it opens,
such as the deployment that a crash loop is going to fail. A fault that begins later gets its own warning.
"""

from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

import msgspec

from telemetry.alerting import alerts
from telemetry.alerting.causes import Cause, CauseKind, JobKey
from telemetry.alerting.definition import AlertDefinition
from telemetry.alerting.records import AlertEvidence, AlertRecord, Ending, Subject, listed
from telemetry.alerting.results import Clear, Finding, Result
from telemetry.alerting.store import AlertStore
from telemetry.jobs.alerts.budget_warnings import evaluate_budgets
from telemetry.jobs.alerts.cases import GroupCase, JobCase, Moment, WarningEvaluator, groups_of
from telemetry.jobs.alerts.deployment_warnings import OF_DEPLOYMENTS
from telemetry.jobs.alerts.endings import Register
from telemetry.jobs.alerts.group_warnings import OF_GROUPS
from telemetry.jobs.alerts.run_warnings import OF_RUNS
from telemetry.jobs.alerts.setting_warnings import OF_SETTINGS, unusable_in
from telemetry.jobs.policies.durations import SKEW_SECONDS, WELL_SECONDS

_PRECISE = (alerts.SIDECAR_DOWN, alerts.SERVICE_FAILING, alerts.ALLOCATIONS_UNKNOWN)
GENERAL = (
    alerts.CRASH_LOOPING,
    alerts.OUT_OF_MEMORY,
    alerts.DEPLOYMENT_FAILED,
    alerts.DEPLOYMENT_STUCK,
    alerts.NOT_STARTING,
    alerts.ALLOCATIONS_MISSING,
    alerts.SYSTEM_MISSING,
)
"""The warnings whose fault another warning can report, in the order of preference."""
_RANKED = (*_PRECISE, *GENERAL)
_ALL: tuple[WarningEvaluator[Any], ...] = (*OF_GROUPS, *OF_DEPLOYMENTS, *OF_SETTINGS, *OF_RUNS)
_RULES = {each.alert: each for each in _ALL}
WARNINGS = (*_RANKED, *(alert for alert in _RULES if alert not in _RANKED))


def evaluate_warnings(
    unhealthy: Sequence[JobCase],
    register: Register,
    moment: Moment,
    alert_store: AlertStore,
    *,
    down: Container[Subject],
    lost: Iterable[Finding] = (),
    is_complete: bool = True,
) -> None:
    """Evaluate every warning. *down* has the groups with an outage and their jobs. *lost* are vanished periodic jobs."""
    cases = _cases_by_alert(unhealthy)
    for evaluator in _ALL:
        if evaluator.jobs is not None:
            chosen = _watched(evaluator.jobs(register.jobs, moment), register, moment)
            cases[evaluator.alert] = _cases_by_alert(chosen)[evaluator.alert]
    records = {alert: alert_store.open(alert) for alert in WARNINGS}
    results = {alert: [*_follow(_RULES[alert], records[alert].values(), register, moment)] for alert in WARNINGS}
    results[alerts.RUN_MISSED] += lost

    reported = _reported(results, alert_store)
    for alert in WARNINGS:
        decided = {result.subject for result in results[alert]}
        undecided = [records[alert][subject] for subject in sorted((records[alert].keys() & reported) - decided)]
        results[alert] += _repaired(_RULES[alert], undecided, register, moment)

    covered: set[tuple[Subject, str]] = set()
    for alert in filter(alert_store.thresholds.is_enabled, _RANKED):
        covered.update(_covered_by_open(records[alert], results[alert]))
    for alert in WARNINGS:
        # Omitting a finding restarts its `for` timer, so it does not fire as soon as the other alert resolves.
        new = [*_new_findings(alert, cases[alert], records[alert], down, covered)]
        alert_store.evaluate({alert: [*results[alert], *new]}, moment.now, is_complete=is_complete)
        if new:
            notified = alert_store.notified(alert)
            covered.update(_covered({each.subject: each.evidence for each in new if each.subject in notified}))

    secrets = [*_secrets(unhealthy, register, alert_store)]
    alert_store.evaluate({alerts.SECRETS_UNAVAILABLE: secrets}, moment.now, is_complete=is_complete)
    evaluate_budgets(register, moment, alert_store, is_complete=is_complete)


def follow_crash_loops(register: Register, moment: Moment, alert_store: AlertStore) -> None:
    """Tell each group about a crash loop that a peer or an earlier process saw end, so that it opens no second warning."""
    for record in alert_store.ended(alerts.CRASH_LOOPING, moment.now - WELL_SECONDS):
        if record.ending is Ending.RECOVERED and record.evidence.at:
            case = register.case_or_ending(record, moment)
            if isinstance(case, GroupCase):
                case.group.fixed_at = max(case.group.fixed_at, record.evidence.at + SKEW_SECONDS)


def _cases_by_alert(unhealthy: Sequence[JobCase]) -> dict[AlertDefinition, Sequence[JobCase]]:
    services = [case for case in unhealthy if any(group.spec.Count for group in case.job.groups.values())]
    groups = [case for service in services for case in groups_of(service) if case.group.spec.Count]
    batches = [case for case in unhealthy if case.job.runs is not None]
    return {
        **{rule.alert: [case for case in unhealthy if unusable_in(case)] for rule in OF_SETTINGS},
        **{rule.alert: services for rule in OF_DEPLOYMENTS},
        **{rule.alert: groups for rule in OF_GROUPS},
        **{rule.alert: batches for rule in OF_RUNS},
    }


def _watched(keys: Iterable[JobKey], register: Register, moment: Moment) -> list[JobCase]:
    """Return the cases of those jobs that can be seen, and whose alerts are on."""
    seen = (key for key in keys if key in register.jobs and register.is_seen(key))
    return [JobCase(key, register.jobs[key], moment) for key in seen if register.jobs[key].owner.alerts]


def _covered_by_open(
    records: Mapping[Subject, AlertRecord], results: Sequence[Result]
) -> Iterator[tuple[Subject, str]]:
    evidence = {subject: record.evidence for subject, record in records.items()}
    evidence |= {each.subject: each.evidence for each in results if isinstance(each, Finding)}
    return _covered(evidence)


def _covered(by_subject: Mapping[Subject, AlertEvidence]) -> Iterator[tuple[Subject, str]]:
    """Yield each job with a fault that one of these alerts reports."""
    for subject, evidence in by_subject.items():
        job = subject[:2]
        yield from ((job, fault) for fault in evidence.covers)


def _new_findings(
    alert: AlertDefinition,
    cases: Sequence[JobCase],
    records: Container[Subject],
    down: Container[Subject],
    covered: Container[tuple[Subject, str]],
) -> Iterator[Finding]:
    hidden = down if alert in _RANKED else ()
    for case in cases:
        if case.subject in records or case.subject in hidden or not case.job.owner.has_alert(alert):
            continue
        if finding := _new(alert, case, covered):
            yield finding


def finding_for(record: AlertRecord, case: JobCase) -> Finding | None:
    """Return what the evaluator of an open warning finds in *case*."""
    rule = _RULES.get(record.definition)
    return rule.bad(case, record) if rule else None


def note_reported(case: JobCase) -> None:
    """Record that an alert has reported the kills and the failed deployment so far. They open no later warning."""
    progress = case.job.unsettled
    failed_at = progress.at if progress is not None and progress.status == "failed" else 0.0
    for group in case.job.groups.values() if failed_at else ():
        group.reported_at = max(group.reported_at, failed_at)
    if isinstance(case, GroupCase):
        case.group.reported_at = max([case.group.reported_at, *case.failures.oom_kills])


def _follow(
    rule: WarningEvaluator[Any], records: Iterable[AlertRecord], register: Register, moment: Moment
) -> Iterator[Result]:
    """Evaluate the subjects of open records."""
    for record in records:
        case = register.case_or_ending(record, moment)
        if not isinstance(case, JobCase):
            yield from [case] if case is not None else ()
            continue
        if rule.alert is alerts.SYSTEM_MISSING and isinstance(case, GroupCase):
            _take_failed_clients(case, record)
        if found := rule.bad(case, record):
            if rule.alert is alerts.OUT_OF_MEMORY:
                note_reported(case)
            # A record of release 0.3.0 has no index, and no list of the faults that it reports.
            yield _covering(rule.alert, case, replace(found, may_open=True), record if record.evidence.index else None)
        elif ending := rule.good(case, record):
            yield Clear(record.subject, Ending.RECOVERED if ending is True else ending)


def _reported(results: Mapping[AlertDefinition, Sequence[Result]], alert_store: AlertStore) -> set[Subject]:
    """Return the subjects with an open page, or with an open warning whose fault goes on."""
    enabled = filter(alert_store.thresholds.is_enabled, _RANKED)
    warned = {each.subject for alert in enabled for each in results[alert] if isinstance(each, Finding)}
    return warned.union(alert_store.notified(alerts.JOB_DOWN))


def _repaired(
    rule: WarningEvaluator[Any], records: Iterable[AlertRecord], register: Register, moment: Moment
) -> Iterator[Clear]:
    """End the *records* whose own fault is over. Another alert must report why their group is not whole."""
    for record in records:
        if (
            rule.repaired
            and isinstance(case := register.case_or_ending(record, moment), JobCase)
            and rule.repaired(case, record)
        ):
            yield Clear(record.subject)


def _take_failed_clients(case: GroupCase, record: AlertRecord) -> None:
    """Learn from a peer's record on which clients a system job has failed. Nomad may have collected the allocations."""
    if record.evidence.index == case.index:
        clients = (name for name in record.evidence.names if not name.startswith("/"))
        case.group.observed.record_failed_clients(clients, case.moment.evidence.expected)


def _new(alert: AlertDefinition, case: JobCase, covered: Container[tuple[Subject, str]]) -> Finding | None:
    """Return the finding about a subject without a record, unless another alert reports the fault."""
    found = _RULES[alert].bad(case, None)
    if found is None or not found.may_open:
        return None
    if alert in GENERAL and (case.key, _faults(case).get(alert, "")) in covered:
        if alert in {alerts.OUT_OF_MEMORY, alerts.DEPLOYMENT_FAILED}:
            note_reported(case)
        return None
    if alert is alerts.ALLOCATIONS_MISSING and (case.key, _shortfall(case)) in covered:
        return None
    return _covering(alert, case, found, None)


def _covering(alert: AlertDefinition, case: JobCase, found: Finding, record: AlertRecord | None) -> Finding:
    """Return *found* with the faults that it reports. An open *record* reports a fault only until that fault ends."""
    if alert not in _RANKED:
        return found
    parts = [case] if isinstance(case, GroupCase) else [case, *groups_of(case)]
    faults = {fault for each in parts for fault in _faults(each).values()}
    faults.update(filter(None, map(_shortfall, parts)))
    covers = tuple(sorted(faults if record is None else faults.intersection(record.evidence.covers)))
    return replace(found, evidence=msgspec.structs.replace(found.evidence, covers=covers))


def _shortfall(case: JobCase) -> str:
    """Name all that a group is missing. Unlike its failures, this stays the same when Nomad collects an allocation."""
    if not isinstance(case, GroupCase):
        return ""
    short = case.timeline.counts.shortfall - case.timeline.counts.disconnected
    return f"{case.name} is short of {short}" if short > 0 else ""


def _faults(case: JobCase) -> dict[AlertDefinition, str]:
    """Name the faults that have begun, however slight, by the warning that would report each."""
    faults: dict[AlertDefinition, str] = {}
    if progress := case.job.unsettled:
        faults |= dict.fromkeys((alerts.DEPLOYMENT_FAILED, alerts.DEPLOYMENT_STUCK), progress.deployment.ID)
    if not isinstance(case, GroupCase):
        return faults
    failures = case.failures
    failing = f"{case.name} fails"
    if failures.streaks or failures.loop:
        faults[alerts.CRASH_LOOPING] = failing
    if failures.oom_kills:
        faults[alerts.OUT_OF_MEMORY] = f"{case.name} lacks memory"
    if case.pending_seconds:
        faults[alerts.NOT_STARTING] = f"{case.name} waits"
    short = _short_without_failure(case)
    if short > 0 or failures.streaks:
        missing = f"{case.name} lacks {short}" if short > 0 else failing
        faults |= dict.fromkeys((alerts.ALLOCATIONS_MISSING, alerts.SYSTEM_MISSING), missing)
    return faults


def _short_without_failure(case: GroupCase) -> int:
    """Return how many allocations are missing for another reason than a failing task or a disconnected client."""
    timeline = case.timeline
    unplaced = timeline.blocked.allocations if timeline.blocked else 0
    failing_slots = case.failures.streaks.keys() - {allocation.slot for allocation in timeline.serving}
    return max(timeline.counts.shortfall, unplaced) - timeline.counts.disconnected - len(failing_slots)


def _secrets(unhealthy: Sequence[JobCase], register: Register, alert_store: AlertStore) -> Iterator[Result]:
    """Evaluate NomadVaultSecretsUnavailable. A job that lacked secrets counts until it is seen to work."""
    alert = alerts.SECRETS_UNAVAILABLE
    least, record = alert_store.thresholds.number(alert, "jobs"), alert_store.open(alert).get(())
    names = {"/".join(each.key) for each in unhealthy if each.job.lacks_secrets}
    unknown = {each for each in (record.evidence.names if record else ()) if not _has_secrets(each, register)}
    if len(names) >= least:
        evidence = AlertEvidence(tuple(sorted(names | unknown)))
        yield Finding((), f"Affected jobs: {listed(names)}.", cause=Cause(CauseKind.VAULT), evidence=evidence)
    elif len(names | unknown) < least:
        yield Clear()


def _has_secrets(name: str, register: Register) -> bool:
    key = name.partition("/")[::2]
    if not register.is_seen(key) or (job := register.jobs.get(key)) is None:
        return register.is_seen(key)
    if job.runs is not None:
        return job.runs.succeeded_at > job.runs.failed_at or (
            bool(job.runs.timing.running) and not job.runs.timing.wait
        )
    return all(group.timeline.counts.running >= group.timeline.counts.asked for group in job.groups.values())
