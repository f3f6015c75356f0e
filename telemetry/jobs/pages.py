"""Turns group verdicts into NomadJobDown records and their series. Pure."""

from collections.abc import Callable, Container, Iterable, Iterator, Mapping

from telemetry.catalogue import workload as series
from telemetry.jobs.group_series import cause_of
from telemetry.jobs.groups import Group, GroupKey
from telemetry.jobs.jobs import JobKey, Known
from telemetry.jobs.origins import origin_of
from telemetry.jobs.outages import GroupState
from telemetry.judging.alerts import JOB_DOWN
from telemetry.judging.causes import Signs, sentence
from telemetry.judging.definition import Alert
from telemetry.judging.incidents import Trouble
from telemetry.judging.jobs import WARNINGS, JobSeries, judge_warnings
from telemetry.judging.ledger import Ledger
from telemetry.judging.records import Finding, Subject
from telemetry.metrics.registry import Sampled

_WELL = frozenset({GroupState.STARTING, GroupState.SERVING})
ENDED_SECONDS = 200.0
"""How long a resolved page is exported. It exceeds the time Alertmanager keeps an alert while Prometheus is down."""


def judge_jobs(
    troubled: Mapping[JobKey, tuple[Known, list[Sampled]]],
    is_unseen: Callable[[Alert, Subject], bool],
    ledger: Ledger,
    now: float,
    *,
    is_complete: bool,
    signs: Signs,
    vanished: Iterable[Finding] = (),
) -> None:
    """Evaluate all job alerts. *troubled* holds each changing or unhealthy job with its series."""
    kept = {
        alert: [each for each in ledger.kept(alert) if is_unseen(alert, each.subject)]
        for alert in (JOB_DOWN, *WARNINGS)
    }
    paged = ledger.open(JOB_DOWN)
    origins = {
        key: {name: origin_of(key, group, signs) for name, group in known.groups.items() if (*key, name) not in paged}
        for key, (known, _) in troubled.items()
    }
    jobs = {key: JobSeries(samples, origins[key]) for key, (_, samples) in troubled.items()}
    outages = dict(_outages({key: known for key, (known, _) in troubled.items()}))
    early = [
        Trouble(_start(group), key[:2], origins[key[:2]][key[2]])
        for key, group in outages.items()
        if key not in paged
        if origins[key[:2]][key[2]] or group.streaks or not group.running or group.checks.failing(group.members)
    ]
    pages = [
        Finding(
            key,
            f"{sentence(origins[key[:2]].get(key[2]))} {cause_of(group)} {jobs[key[:2]].reverted}".strip(),
            jobs[key[:2]].say(series.FAILURES, "{task}", key[2]),
            troubled[key[:2]][0].owner.labels,
            origins[key[:2]].get(key[2]),
            age_seconds=now - _start(group),
            wait_seconds=group.down_after_seconds,
            may_open=group.may_page,
        )
        for key, group in outages.items()
        if group.verdict.state.is_paged
    ]
    # After a gap in the data, the group may have recovered and failed again. Do not send a false "resolved".
    kept[JOB_DOWN] += (
        Finding((*key, name), may_open=False)
        for key, (known, _) in troubled.items()
        for name, group in known.groups.items()
        if (*key, name) in paged and known.owner.alerts and group.streaks and group.verdict.state not in _WELL
    )
    ledger.judge({JOB_DOWN: [*kept[JOB_DOWN], *pages, *vanished]}, now, is_complete=is_complete, early=early)
    judge_warnings(jobs, {key[:2] for key in outages if ledger.thresholds.is_enabled(JOB_DOWN)}, kept, ledger, now)


def page_samples(
    jobs: Mapping[JobKey, Known], namespaces: Iterable[str], ledger: Ledger, now: float
) -> Iterator[Sampled]:
    """Yield the series that dashboards and the rules of release 0.2 read. *namespaces* are those with a complete view."""
    pages = ledger.open(JOB_DOWN)
    yield from (Sampled(series.NAMESPACE_SEEN, now, (namespace,)) for namespace in namespaces)
    for key, group in _outages(jobs, pages):
        if page := pages.get(key):
            yield Sampled(series.DOWN, float(group.wanted), (*key, page.together, *page.owner))
            yield Sampled(series.PAGED, group.verdict.due_at, (*key, page.together, *page.owner))
            yield Sampled(series.OUTAGE_SEEN, now, (*key, *page.owner))
        else:
            yield Sampled(series.DOWN, 0.0, (*key, "", *jobs[key[:2]].owner.labels))
    for page in ledger.ended(JOB_DOWN, now - ENDED_SECONDS):
        if page.subject not in pages:
            yield Sampled(series.PAGED, 0.0, (*page.subject, page.together, *page.owner))


def _outages(jobs: Mapping[JobKey, Known], paged: Container[Subject] = ()) -> Iterator[tuple[GroupKey, Group]]:
    for key, known in jobs.items():
        for name, group in known.groups.items():
            if known.owner.alerts and (
                group.verdict.state.is_paged or group.verdict.state is GroupState.INTERRUPTED or (*key, name) in paged
            ):
                yield (*key, name), group


def _start(group: Group) -> float:
    """Return when the group's `down_after_seconds` began to count. Any grace period comes before that."""
    return group.verdict.due_at - group.down_after_seconds
