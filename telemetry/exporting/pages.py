"""From the verdicts on groups to the records of NomadJobDown, and to the series of those pages. Pure."""

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterable, Iterator, Mapping

from telemetry.catalogue import workload as series
from telemetry.exporting.group_series import cause_of
from telemetry.exporting.groups import Group, GroupKey
from telemetry.exporting.jobs import JobKey, Known
from telemetry.exporting.outages import State
from telemetry.judging.alerts import JOB_DOWN, Alert
from telemetry.judging.jobs import WARNINGS, JobSeries, judge_warnings
from telemetry.judging.ledger import Ledger
from telemetry.judging.records import Finding, Subject
from telemetry.metrics.registry import Sampled

TOGETHER_JOBS = 10
"""More jobs than this that go down at about the same time are one notification for operators."""
TOGETHER_SECONDS = 30.0
ENDED_SECONDS = 200.0
"""How long the end of a page is exported: longer than Prometheus may be away before Alertmanager ends its alerts."""
ALONE_SECONDS = 300.0
"""How long a job stays out of lists after its own page has ended. Alertmanager reports that end late after a restart, and
it must not arrive after a list that names the job's next outage."""


def judge_jobs(
    troubled: Mapping[JobKey, tuple[Known, list[Sampled]]],
    is_unseen: Callable[[Alert, Subject], bool],
    ledger: Ledger,
    now: float,
    *,
    is_complete: bool,
) -> None:
    """Judge every alert about jobs. *troubled* has each job that is not calm, with its series."""
    kept = {
        alert: [each for each in ledger.kept(alert) if is_unseen(alert, each.subject)]
        for alert in (JOB_DOWN, *WARNINGS)
    }
    jobs = {key: JobSeries(samples) for key, (_, samples) in troubled.items()}
    outages = dict(_outages({key: known for key, (known, _) in troubled.items()}))
    together = _together(outages, ledger, now)
    pages = [
        Finding(
            key,
            f"{cause_of(group)} {jobs[key[:2]].reverted}".strip(),
            jobs[key[:2]].say(series.FAILURES, "{task}", key[2]),
            troubled[key[:2]][0].owner.labels,
            together[key[:2]],
            age_seconds=now - _start(group),
            wait_seconds=group.down_after_seconds,
            may_open=group.verdict.state is State.DOWN,
        )
        for key, group in outages.items()
        if group.verdict.state.is_paged
    ]
    ledger.judge({JOB_DOWN: [*kept[JOB_DOWN], *pages]}, now, is_complete=is_complete)
    judge_warnings(jobs, {key[:2] for key in outages if ledger.thresholds.is_enabled(JOB_DOWN)}, kept, ledger, now)


def page_samples(
    jobs: Mapping[JobKey, Known], namespaces: Iterable[str], ledger: Ledger, now: float
) -> Iterator[Sampled]:
    """Yield the series that dashboards and the rules of release 0.2 read. *namespaces* are those with a complete view."""
    pages = ledger.open(JOB_DOWN)
    yield from (Sampled(series.NAMESPACE_SEEN, now, (namespace,)) for namespace in namespaces)
    for key, group in _outages(jobs):
        if page := pages.get(key):
            yield Sampled(series.DOWN, float(group.wanted), (*key, page.together, *page.owner))
            yield Sampled(series.PAGED, group.verdict.due_at, (*key, page.together, *page.owner))
            yield Sampled(series.OUTAGE_SEEN, now, (*key, *page.owner))
        else:
            yield Sampled(series.DOWN, 0.0, (*key, "", *jobs[key[:2]].owner.labels))
    for page in ledger.ended(JOB_DOWN, now - ENDED_SECONDS):
        if page.subject not in pages:
            yield Sampled(series.PAGED, 0.0, (*page.subject, page.together, *page.owner))


def _outages(jobs: Mapping[JobKey, Known]) -> Iterator[tuple[GroupKey, Group]]:
    for key, known in jobs.items():
        for name, group in known.groups.items():
            if known.owner.alerts and (group.verdict.state.is_paged or group.verdict.state is State.INTERRUPTED):
                yield (*key, name), group


def _start(group: Group) -> float:
    """Return when the wait for the page began, which is after any grace."""
    return group.verdict.due_at - group.down_after_seconds


def _together(outages: Mapping[GroupKey, Group], ledger: Ledger, now: float) -> dict[Subject, str]:
    """Return the label `together` of each paged job. A job is in the list or has its own notification, with all its groups."""
    ordered = sorted((_start(group), key[:2]) for key, group in outages.items())
    starts = [start for start, _ in ordered]
    alone = {page.subject[:2] for page in ledger.ended(JOB_DOWN, now - ALONE_SECONDS) if not page.together}
    alone &= {job for _, job in ordered}
    found = dict.fromkeys(alone if len(alone) <= TOGETHER_JOBS else (), "")
    found |= {subject[:2]: page.together for subject, page in ledger.open(JOB_DOWN).items()}
    for key, group in outages.items():
        if group.verdict.state.is_paged and key[:2] not in found:
            start, jobs = _start(group), set()
            first, last = bisect_left(starts, start - TOGETHER_SECONDS), bisect_right(starts, start + TOGETHER_SECONDS)
            for place in range(first, last):
                jobs.add(ordered[place][1])
                if len(jobs) > TOGETHER_JOBS:
                    break
            found[key[:2]] = "yes" if len(jobs) > TOGETHER_JOBS else ""
    return found
