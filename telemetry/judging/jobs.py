"""Evaluates job warnings from each job's series, so that an alert and its dashboard agree.

A job has one alert at a time. No warning opens while the job is down, and no `GENERAL` warning opens while another
warning is open. So a crash loop that fails a deployment is reported once.
"""

from collections.abc import Iterable, Iterator, Mapping
from typing import NamedTuple

from telemetry.catalogue import workload as series
from telemetry.catalogue.metric import Metric
from telemetry.judging import alerts, figures
from telemetry.judging.alerts import Thresholds
from telemetry.judging.causes import Cause, CauseKind, sentence
from telemetry.judging.definition import Alert
from telemetry.judging.ledger import Ledger
from telemetry.judging.records import Finding, Subject, listed
from telemetry.metrics.registry import Sampled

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
"""In the order of preference."""
_OTHERS = (
    alerts.AT_MAXIMUM,
    alerts.RUN_FAILED,
    alerts.RUN_MISSED,
    alerts.RUN_SLOW,
    alerts.RUN_NOT_STARTING,
    alerts.RUN_BLOCKING,
)
WARNINGS = (*_PRECISE, *GENERAL, *_OTHERS)

TEMPLATE_LOOP_SECONDS = 300.0
"""How long templates may keep restarting a task before the alert fires.

A few restarts are normal during the deployment of a service that a template reads.
"""
_STUCK = {"paused": "It is paused.", "promotion": "The canaries are healthy and are waiting to be promoted."}


class _Row(NamedTuple):
    value: float
    labels: Mapping[str, str]


_Found = Iterator[tuple[Alert, Finding]]


class JobSeries:
    """The series of one unhealthy job, and the alert texts built from them."""

    def __init__(self, samples: Iterable[Sampled], origins: Mapping[str, Cause | None] | None = None) -> None:
        self._origins = origins or {}
        self._rows: dict[tuple[str, str | None], list[_Row]] = {}
        for metric, value, labels in samples:
            row = _Row(value, dict(zip(metric.labels, labels, strict=True)))
            for group in {None, row.labels.get("task_group")}:
                self._rows.setdefault((metric.name, group), []).append(row)

    def rows(self, metric: Metric, group: str | None = None) -> list[_Row]:
        """Return the series of *metric*, of one *group* or of all."""
        return self._rows.get((metric.name, group), [])

    def say(self, metric: Metric, text: str, group: str | None = None) -> str:
        """Return *text* formatted with the labels of the first series of *metric*, or "" if there is none."""
        return next((text.format_map(row.labels) for row in self.rows(metric, group)), "")

    @property
    def reverted(self) -> str:
        """A sentence about an automatic revert, if there was one."""
        version = self.say(series.DEPLOYMENT_SECONDS, "{reverted_to}")
        return version and f"Nomad automatically reverted the job to version {version}."

    def failure(self, row: _Row) -> str:
        """Return a sentence about the last failure in the group of *row*, if there was one."""
        return self.say(series.FAILURES, "Last failure of task {task}: {reason}.", row.labels.get("task_group"))

    def unplaced(self, row: _Row) -> str:
        """Return a sentence about a failed placement in the group of *row*, if there was one."""
        text = "Nomad cannot place group {task_group}: {reason}."
        return self.say(series.UNPLACED, text, row.labels.get("task_group"))

    def found(self, alert: Alert, row: _Row, *sentences: str, may_open: bool = True) -> tuple[Alert, Finding]:
        """Return a finding about the subject of *row*."""
        labels = row.labels
        failed_task = self.say(series.FAILURES, "{task}", labels.get("task_group", ""))
        origins = (each for group, each in self._origins.items() if labels.get("task_group", group) == group)
        origin = None if alert in {*_OTHERS, alerts.OUT_OF_MEMORY} else next(filter(None, origins), None)
        return alert, Finding(
            tuple(labels[name] for name in alert.subject),
            " ".join(filter(None, (sentence(origin), *sentences))),
            labels.get("task") or labels.get("run") or failed_task,
            (labels["team"], labels["severity"], labels["runbook"]),
            origin,
            may_open=may_open,
        )


def judge_warnings(
    jobs: Mapping[tuple[str, str], JobSeries],
    down: set[Subject],
    kept: Mapping[Alert, list[Finding]],
    ledger: Ledger,
    now: float,
) -> None:
    """Judge every warning. *down* has the jobs with an outage, and *kept* the records that cannot be judged."""
    limits, found = ledger.thresholds, {alert: list(kept[alert]) for alert in WARNINGS}
    has_lost_clients = bool(ledger.notified(alerts.CLIENT_DOWN, alerts.MANY_CLIENTS_DOWN, alerts.ZONE_DOWN))
    schedules = not ledger.notified(alerts.KEYRING_BROKEN, figures.BROKER_PAUSED)
    for job in jobs.values():
        missing = _missing(job, has_lost_clients=has_lost_clients, schedules=schedules)
        for alert, finding in (*_tasks(job, limits), *_changes(job, limits), *missing, *_runs(job, limits)):
            found[alert].append(finding)
    ledger.judge({alert: [] for alert in WARNINGS if not found[alert]}, now)
    for alert in filter(found.get, WARNINGS):
        others = (each for each in (*_PRECISE, *GENERAL) if each is not alert and alert in GENERAL)
        busy = set() if alert in _OTHERS else down | {subject[:2] for subject in ledger.notified(*others)}
        # Omitting a finding restarts its `for` timer, so it does not fire as soon as the other alert resolves.
        free = {each.subject for each in found[alert] if each.may_open and each.subject[:2] not in busy}
        free.update(ledger.open(alert))
        ledger.judge({alert: [each for each in found[alert] if each.subject in free]}, now)
    names = ["/".join(key) for key, job in jobs.items() if job.rows(series.WITHOUT_SECRETS)]
    is_widespread = len(names) >= limits.number(alerts.SECRETS_UNAVAILABLE, "jobs")
    secrets = [Finding((), f"Affected jobs: {listed(names)}.", origin=Cause(CauseKind.VAULT))] if is_widespread else []
    ledger.judge({alerts.SECRETS_UNAVAILABLE: secrets}, now)


def _tasks(job: JobSeries, limits: Thresholds) -> _Found:
    failures = max((row.value for row in job.rows(series.FAILURES)), default=0.0)
    for row in job.rows(series.SIDECARS_DOWN):
        text = f"Sidecar {row.labels['task']} is not running. Allocations affected: {row.value:g}."
        is_looping = failures >= limits.number(alerts.SIDECAR_DOWN, "failures")
        yield job.found(alerts.SIDECAR_DOWN, row, text, job.failure(row), may_open=not is_looping)
    for row in job.rows(series.SERVICE_FAILING):
        text = f"The health checks for service {row.labels['service']} are failing on every allocation."
        yield job.found(alerts.SERVICE_FAILING, row, text)
    for row in job.rows(series.UNKNOWN):
        yield job.found(alerts.ALLOCATIONS_UNKNOWN, row, f"Allocations on disconnected clients: {row.value:g}.")
    for row in job.rows(series.TEMPLATE_LOOP_SECONDS):
        text = "Template {template} keeps restarting task {task}.".format_map(row.labels)
        yield job.found(alerts.CRASH_LOOPING, row, text, may_open=row.value >= TEMPLATE_LOOP_SECONDS)
    for row in job.rows(series.FAILURES):
        if row.value >= limits.number(alerts.CRASH_LOOPING, "failures"):
            text = f"An allocation failed at least {row.value:g} times in a row."
            yield job.found(alerts.CRASH_LOOPING, row, text, job.failure(row), job.reverted)
    for row in job.rows(series.OOM_KILLS):
        yield job.found(alerts.OUT_OF_MEMORY, row, f"Tasks killed at their memory limit within an hour: {row.value:g}.")


def _changes(job: JobSeries, limits: Thresholds) -> _Found:
    for row in job.rows(series.DEPLOYMENT_SECONDS):
        status = row.labels["status"]
        if status == "failed":
            text = "Nomad has marked the deployment as failed."
            yield job.found(alerts.DEPLOYMENT_FAILED, row, text, job.failure(row), job.unplaced(row), job.reverted)
        elif row.value > limits.number(alerts.DEPLOYMENT_STUCK, "promotion" if status == "promotion" else "patience"):
            text = f"The deployment has made no progress for {_over(row)}."
            yield job.found(alerts.DEPLOYMENT_STUCK, row, text, _STUCK.get(status, ""), job.unplaced(row))
    for row in job.rows(series.PENDING_SECONDS):
        if row.value > limits.number(alerts.NOT_STARTING, "patience"):
            text = f"An allocation was placed {_over(row)} ago, but one of its main tasks has not started."
            secrets = job.say(series.WITHOUT_SECRETS, "One of the job's tasks cannot get its secrets from Vault.")
            yield job.found(alerts.NOT_STARTING, row, text, secrets)
    for row in job.rows(series.AT_MAXIMUM_SECONDS):
        if row.value > limits.number(alerts.AT_MAXIMUM, "patience"):
            yield job.found(alerts.AT_MAXIMUM, row, f"The group has been at its maximum count for {_over(row)}.")


def _missing(job: JobSeries, *, has_lost_clients: bool, schedules: bool) -> _Found:
    """Yield the findings about missing allocations.

    During a deployment, only a failed placement counts. A finding opens no alert if a client or scheduler alert
    explains it.
    """
    unplaced = job.rows(series.UNPLACED) if job.rows(series.DEPLOYMENT_SECONDS) else []
    for row in (*unplaced, *job.rows(series.MISSING)):
        unusable = job.say(series.UNUSABLE, "{reason}", row.labels["task_group"])
        count = f"Missing {'or unusable ' * bool(unusable)}allocations: {row.value:g}."
        sentences = count, unusable, job.unplaced(row), job.failure(row)
        if row.labels.get("type") == "system":
            yield job.found(alerts.SYSTEM_MISSING, row, *sentences, may_open=schedules)
        else:
            is_explained = not schedules or (has_lost_clients and row.labels.get("cause") == "client")
            yield job.found(alerts.ALLOCATIONS_MISSING, row, *sentences, may_open=not is_explained)


def _runs(job: JobSeries, limits: Thresholds) -> _Found:
    waiting = job.say(series.RUN_WAITING_SECONDS, "Nomad has not started {run}: {reason}.")
    usual = next((row.value for row in job.rows(series.RUN_USUAL)), None)
    for row in job.rows(series.RUNS_FAILED):
        text = job.say(series.RUNS_FAILED, "Run {run} failed in group {task_group}: {reason}.")
        yield job.found(alerts.RUN_FAILED, row, text)
    for row in job.rows(series.LATE_SECONDS):
        if row.value > limits.number(alerts.RUN_MISSED, "patience"):
            yield job.found(alerts.RUN_MISSED, row, f"The job should have started {_over(row)} ago.", waiting)
    for row in job.rows(series.RUN_WAITING_SECONDS):
        if row.value > limits.number(alerts.RUN_NOT_STARTING, "patience"):
            yield job.found(alerts.RUN_NOT_STARTING, row, f"The run has waited for {_over(row)}.", waiting)
    for row in job.rows(series.RUN_SECONDS):
        least, times = (limits.number(alerts.RUN_SLOW, name) for name in ("least", "times"))
        if usual is not None and row.value > max(least, times * usual):
            yield job.found(alerts.RUN_SLOW, row, f"This run has taken {_over(row)}. A usual run takes {_span(usual)}.")
    for row in job.rows(series.BLOCKED_SECONDS):
        # Once the usual duration is known, NomadBatchJobSlow reports the run.
        if usual is None and row.value > limits.number(alerts.RUN_BLOCKING, "patience"):
            yield job.found(alerts.RUN_BLOCKING, row, f"Nomad has skipped every scheduled run for {_over(row)}.")


def _over(row: _Row) -> str:
    """Return a duration in words that are still true when the notification is repeated."""
    return f"more than {_span(row.value)}"


def _span(seconds: float) -> str:
    size, unit = (3_600, "hours") if seconds >= 7_200 else (60, "minutes") if seconds >= 120 else (1, "s")
    return f"{int(seconds // size)} {unit}"
