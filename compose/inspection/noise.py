"""Finds the largest sources of alerts, and the mildest settings that would have quieted each. Pure.

Advice that hides a real outage is worse than noise. So a source gets settings only if it matches a known kind of normal
work, and the default is no advice.
"""

import re
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from enum import Enum
from fnmatch import fnmatchcase
from itertools import pairwise
from typing import NamedTuple

from compose.inspection.noise_lines import (
    ElasticPool,
    JobEntry,
    Quieting,
    RuleEntry,
    as_yaml,
    literal_pattern,
    stderr_comment,
)
from compose.inspection.report import EndingCount, Noise, NoiseSource
from telemetry.alerting import alerts
from telemetry.alerting.causes import JobKey, counted
from telemetry.alerting.definition import AlertDefinition
from telemetry.alerting.records import AlertRecord, Ending
from telemetry.alerting.thresholds import INFO, Thresholds
from telemetry.history.availability import SERVING_TYPES, AvailabilityState, JobAvailability
from telemetry.jobs.families import WILDCARD, pattern_of
from telemetry.jobs.jobs import JobState
from telemetry.jobs.owner import Default, Owner, owner_of
from telemetry.scrape.duration import format_duration

SOURCES_MAX = 10
"""The limit applies to the sources with settings, and again to those without."""
OCCASIONS_MIN = 3
"""One or two outages are no pattern."""
OCCASIONS_PER_DAY_MIN = 0.5
"""In a long period, three are no pattern either."""
_APART_SECONDS = 120.0
"""Alerts that open closer together are one occasion, such as the groups of a job or the clients of a rack."""
_STRAY_RUNS_MAX = 2
_RUNS_MIN = 10
_MOST = 0.75
_MARGIN = 1.2
"""The next interruption can be a little longer than the longest so far."""
_WAITS_SECONDS = (60.0, 120.0, 180.0, 300.0, 600.0)
_PAGE_WAIT_SECONDS_MAX = 120.0
_OUTAGE_WAIT_SECONDS_MAX = 300.0

_WAIT_SETTINGS: Mapping[AlertDefinition, str] = {
    alerts.JOB_DOWN: "down_after",
    alerts.ALLOCATIONS_MISSING: "for",
    alerts.ALLOCATIONS_UNKNOWN: "for",
    alerts.SERVICE_FAILING: "for",
    alerts.SYSTEM_MISSING: "for",
    alerts.NOT_STARTING: "patience",
    alerts.CLIENT_DOWN: "for",
    alerts.DRIVER_UNHEALTHY: "for",
    alerts.DISK_FILLING: "for",
}
"""The alerts about a state, which a longer wait only delays. It could hide an event, such as a crash, for good."""
_THROWAWAY_WORDS = frozenset(
    {"pr", "mr", "pull", "preview", "previews", "review", "branch", "feature", "ci", "test", "dev", "sandbox", "tmp"}
)
"""Only its name tells a preview from a production service that gets a new job for each release."""
_ELASTIC_WORDS = frozenset({"spot", "preemptible", "elastic", "burst", "autoscaled"})
_LEFT = frozenset({Ending.PURGED, Ending.STOPPED, Ending.REMOVED, Ending.REPLACED})

_ALREADY_SET = "No advice: the settings already have what would help."
_REAL = "No advice: these may be real faults."


class SourceKind(Enum):
    """What a source is. The value is in the report."""

    JOB = "job"
    FAMILY = "family"
    POOL = "node pool"
    ALERT = "alert"


class _Source(NamedTuple):
    kind: SourceKind
    namespace: str
    name: str

    @property
    def family(self) -> str:
        """The name of a family without its remark, as in "build-* (sysbatch)". No ID of a job has a space."""
        return self.name.partition(" ")[0]

    def pattern(self, generated: str = WILDCARD) -> str:
        """Return the pattern of its jobs for outrider.yaml. *generated* matches the generated parts of their IDs."""
        if self.kind is not SourceKind.FAMILY:
            return literal_pattern(self.name)
        return generated.join(map(literal_pattern, self.family.split(WILDCARD)))


class PastAlert(NamedTuple):
    """A record, the messages about it, and the node pool of a lost client."""

    record: AlertRecord
    messages: int = 0
    pool: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class NoiseEvidence:
    """What happened between *since* and *now*, as far as the reader may see it, and the present settings."""

    since: float
    now: float
    past_alerts: Sequence[PastAlert]
    jobs: Sequence[JobAvailability] = ()
    """Those of other teams too, because a pattern can match them."""
    failures: Mapping[JobKey, Sequence[float]] = field(default_factory=dict)
    """When each failed run was launched."""
    launches: Callable[[str, str], Sequence[float]] = lambda _namespace, _job: ()
    """Returns when the last runs of a job were launched."""
    with_shared_trait: Collection[JobKey] = ()
    """The jobs whose last failed runs share a part of their ID or a `meta` value."""
    thresholds: Thresholds = field(default_factory=Thresholds)
    defaults: tuple[Default, ...] = ()
    elastic_pools: Collection[str] = ()

    def is_recurring(self, occasions: int, least: int = OCCASIONS_MIN) -> bool:
        """Return whether this many occasions in the period are a pattern."""
        return occasions >= max(least, OCCASIONS_PER_DAY_MIN * (self.now - self.since) / 86_400)

    def is_page(self, record: AlertRecord) -> bool:
        """Return whether *record* is critical."""
        _, severity, _ = record.owner
        return self.thresholds.is_page(record.definition, severity)


Verdict = Quieting | str
"""The settings for a source, or the reason why there are none."""


def with_shared_trait(key: JobKey, job: JobState) -> list[JobKey]:
    """Return *key* if the job belongs in `NoiseEvidence.with_shared_trait`."""
    return [key] if job.runs is not None and job.runs.log.shared_trait() else []


def noise_of(evidence: NoiseEvidence) -> Noise:
    """Return the largest sources first."""
    jobs = _Jobs(evidence.jobs)
    by_source = _by_source(evidence, jobs)
    sources: list[NoiseSource] = []
    quietings: list[Quieting] = []
    for source, past in sorted(by_source.items(), key=lambda pair: -_size(pair[1])):
        if len(quietings) == SOURCES_MAX:
            break
        records = [each.record for each in past]
        verdict = _verdict(source, records, evidence, jobs)
        if isinstance(verdict, Quieting):
            quietings.append(verdict)
        elif _occasions(records) < 2 or len(sources) - len(quietings) == SOURCES_MAX:
            continue
        sources.append(_described(source, past, verdict, evidence))
    return Noise(sources=sources, settings=as_yaml(quietings, evidence.elastic_pools) + _about_stderr(evidence))


def _about_stderr(evidence: NoiseEvidence) -> str:
    """Suggest `quote_stderr` if many messages had no cause. It is a comment, because a person must decide on it."""
    records = [past.record for past in evidence.past_alerts if past.record.job and past.record.owner[1] != INFO]
    bare = [record for record in records if record.brief.has_only_exit_code]
    unquoted = sum(not owner_of(record.job[0], record.job[1], {}, evidence.defaults).quotes_stderr for record in bare)
    return stderr_comment(unquoted, len(records)) if unquoted >= max(OCCASIONS_MIN, len(records) / 4) else ""


# Sources.


class _Jobs:
    """The jobs of the period, by namespace and by family."""

    def __init__(self, jobs: Iterable[JobAvailability]) -> None:
        self.of_namespace = defaultdict[str, dict[str, JobAvailability]](dict)
        self.members = defaultdict[JobKey, list[JobAvailability]](list)
        for job in jobs:
            self.of_namespace[job.namespace][job.job] = job
            if pattern := pattern_of(job.job):
                self.members[job.namespace, pattern].append(job)
        self._short_lived = {family for family, members in self.members.items() if _come_and_go(members)}

    def source_of(self, namespace: str, name: str) -> _Source:
        """Long-lived jobs are separate sources even if their names have numbers, as those of shards do."""
        known = self.of_namespace[namespace].get(name)
        if (pattern := pattern_of(name)) and (namespace, pattern) in self._short_lived:
            return _Source(SourceKind.FAMILY, namespace, pattern)
        is_family = known is not None and known.type == "family"
        return _Source(SourceKind.FAMILY if is_family else SourceKind.JOB, namespace, name)

    def strangers(self, source: _Source, pattern: str, *, is_serving: bool) -> list[str]:
        """Return the jobs that *pattern* matches although they are not of the family. pr-4711-db is of pr-*."""
        jobs = self.of_namespace[source.namespace].values()
        affected = (job.job for job in jobs if is_serving or job.type not in SERVING_TYPES)
        matched = (name for name in affected if fnmatchcase(name, pattern))
        others = (name for name in matched if name != source.name)
        return sorted(name for name in others if not (pattern_of(name) or "").startswith(source.family))


def _come_and_go(members: Sequence[JobAvailability]) -> bool:
    over = [job for job in members if job.state is AvailabilityState.GONE or job.type == "batch"]
    return len(over) >= max(2, len(members) / 2)


def _by_source(evidence: NoiseEvidence, jobs: _Jobs) -> dict[_Source, list[PastAlert]]:
    notifying = [each for each in evidence.past_alerts if each.record.owner[1] != INFO]
    left_pools = {each.pool for each in notifying if each.pool and _has_left(each.record)}
    found = defaultdict[_Source, list[PastAlert]](list)
    for past in notifying:
        if past.record.job:
            source = jobs.source_of(*past.record.job)
        elif past.pool in left_pools:
            source = _Source(SourceKind.POOL, "", past.pool)
        else:
            source = _Source(SourceKind.ALERT, "", past.record.alert)
        found[source].append(past)
    return found


def _size(past: Sequence[PastAlert]) -> int:
    return sum(each.messages for each in past) or len(past)


def _occasions(records: Iterable[AlertRecord]) -> int:
    return len(_bursts([record.opened_at for record in records], _APART_SECONDS))


def _bursts(times: Sequence[float], apart_seconds: float) -> list[int]:
    """Return the size of each group of *times* that follow each other closely."""
    sizes = [1] if times else []
    for earlier, later in pairwise(sorted(times)):
        if later - earlier > apart_seconds:
            sizes.append(0)
        sizes[-1] += 1
    return sizes


def _seconds(record: AlertRecord, now: float) -> float:
    """Return how long the trouble lasted. It began before the record opened, and was over before the record ended."""
    began_at = record.brief.since or record.opened_at - record.definition.for_seconds
    return max(0.0, (record.brief.recovered_at or record.ended_at or now) - began_at)


def _described(source: _Source, past: Sequence[PastAlert], verdict: Verdict, evidence: NoiseEvidence) -> NoiseSource:
    durations = defaultdict[str, list[float]](list)
    for record, *_ in past:
        ending = record.ending.value if record.ending else "ended" if record.ended_at else "open"
        durations[ending].append(_seconds(record, evidence.now))
    endings = [EndingCount(ending, len(seconds), max(seconds)) for ending, seconds in durations.items()]
    return NoiseSource(
        kind=source.kind.value,
        namespace=source.namespace,
        name=source.name,
        messages=sum(each.messages for each in past) or None,
        alerts=len(past),
        pages=sum(evidence.is_page(each.record) for each in past),
        endings=sorted(endings, key=lambda ending: -ending.count),
        advice=verdict if isinstance(verdict, str) else verdict.summary,
        hides="" if isinstance(verdict, str) else verdict.hides,
    )


# Advice.


def _verdict(source: _Source, records: Sequence[AlertRecord], evidence: NoiseEvidence, jobs: _Jobs) -> Verdict:
    if source.kind is SourceKind.POOL:
        return _of_pool(source.name, records, evidence)
    if source.kind is SourceKind.ALERT:
        return _of_cluster(records, evidence)
    job = records[-1].job[1].partition(" ")[0]
    owner = owner_of(source.namespace, job, {}, evidence.defaults)
    if not owner.notifies:
        return _ALREADY_SET
    if any(record.owner[1] == "critical" for record in records):
        return "No advice: its owner has made its alerts critical."
    if any(record.alert == alerts.RUN_FAILED.name for record in records):
        return _of_runs(source, records, evidence, jobs, owner)
    if source.kind is SourceKind.JOB:
        return _of_job(source, records, evidence, owner)
    members = jobs.members[source.namespace, source.name]
    are_services = bool(members) and all(member.type in SERVING_TYPES for member in members)
    return _of_previews(source, records, jobs) if are_services else _REAL


def _words(*names: str) -> set[str]:
    return {word for name in names for word in re.findall("[a-z]+", name.lower())}


def _has_left(record: AlertRecord) -> bool:
    """The warning about a client that a new one has followed stays open until Nomad drops the client, after a day."""
    return record.ending in _LEFT or (record.has_newcomer and record.ending is not Ending.RECOVERED)


def _of_pool(pool: str, records: Sequence[AlertRecord], evidence: NoiseEvidence) -> Verdict:
    if pool in evidence.elastic_pools:
        return _ALREADY_SET
    left = [record for record in records if _has_left(record)]
    ended = [record for record in records if record.ended_at]
    least = 2 if _words(pool) & _ELASTIC_WORDS else OCCASIONS_MIN
    if not evidence.is_recurring(_occasions(left), least) or len(left) < _MOST * len(ended):
        return _REAL
    if pool == "default":
        return "No advice: move the clients that come and go to a node pool of their own."
    hides = (
        "Hides the loss of a single client of the pool, even one that nothing replaces, and a system job that has no"
        " client left there. Other jobs that go down and the loss of many clients still page."
    )
    return Quieting(ElasticPool(pool), hides)


class _Wait(NamedTuple):
    """A longer wait, and the records that would not have opened with it."""

    alert: AlertDefinition
    seconds: float
    hidden: int

    @property
    def setting(self) -> str:
        return f"{_WAIT_SETTINGS[self.alert]}: {format_duration(self.seconds)}"

    @property
    def hides(self) -> str:
        wait = format_duration(self.seconds)
        return (
            f"Hides {self.alert.name} if the fault lasts less than {wait}, as it did {counted(self.hidden, 'time')}."
            f" A longer fault is reported only after {wait}."
        )


def _wait_for(records: Sequence[AlertRecord], evidence: NoiseEvidence) -> _Wait | None:
    """Return a wait if the *records* of one alert recur, and nearly all of them soon recover by themselves."""
    alert = records[0].definition
    if alert not in _WAIT_SETTINGS:
        return None
    longest = _OUTAGE_WAIT_SECONDS_MAX if alert in {alerts.JOB_DOWN, alerts.CLIENT_DOWN} else _WAITS_SECONDS[-1]
    if 2 * sum(map(evidence.is_page, records)) >= len(records):
        longest = _PAGE_WAIT_SECONDS_MAX
    # The job that causes an outage is its source, and not the jobs that need it.
    recovered = [each for each in records if each.ending is Ending.RECOVERED and each.culprit in {(), each.job}]
    short = [record for record in recovered if _MARGIN * _seconds(record, evidence.now) <= longest]
    ended = [record for record in records if record.ended_at]
    if not evidence.is_recurring(_occasions(short)) or len(short) < _MOST * len(ended):
        return None
    needed = _MARGIN * max(_seconds(record, evidence.now) for record in short)
    return _Wait(alert, next(seconds for seconds in _WAITS_SECONDS if seconds >= needed), len(short))


def _present_wait(alert: AlertDefinition, thresholds: Thresholds) -> float:
    setting = _WAIT_SETTINGS[alert]
    return thresholds.for_seconds(alert) if setting == "for" else thresholds.number(alert, setting)


def _of_cluster(records: Sequence[AlertRecord], evidence: NoiseEvidence) -> Verdict:
    wait = _wait_for(records, evidence)
    if wait is None or any(map(evidence.is_page, records)):
        return _REAL
    if wait.seconds <= _present_wait(wait.alert, evidence.thresholds):
        return _ALREADY_SET
    return Quieting(RuleEntry(wait.alert.name, wait.setting), f"{wait.hides} This applies to every client.")


def _of_job(source: _Source, records: Sequence[AlertRecord], evidence: NoiseEvidence, owner: Owner) -> Verdict:
    by_alert = defaultdict[str, list[AlertRecord]](list)
    for record in records:
        by_alert[record.alert].append(record)
    waits = [wait for own in by_alert.values() if (wait := _wait_for(own, evidence))]
    if not waits:
        return _REAL
    outages = [wait for wait in waits if wait.alert is alerts.JOB_DOWN and wait.seconds > owner.down_after_seconds]
    warnings = [wait for wait in waits if wait.alert is not alerts.JOB_DOWN]
    thresholds = evidence.thresholds.with_rules(owner.rules)
    warnings = [wait for wait in warnings if wait.seconds > _present_wait(wait.alert, thresholds)]
    settings = [wait.setting for wait in outages]
    if warnings:
        rules = ", ".join(f"{wait.alert.name}: {{{wait.setting}}}" for wait in warnings)
        settings.append(f"rules: {{{rules}}}")
    if not settings:
        return _ALREADY_SET
    entry = _entry(source, source.pattern(), ", ".join(settings))
    return Quieting(entry, " ".join(wait.hides for wait in (*outages, *warnings)))


def _of_runs(
    source: _Source, records: Sequence[AlertRecord], evidence: NoiseEvidence, jobs: _Jobs, owner: Owner
) -> Verdict:
    thresholds = evidence.thresholds.with_rules(owner.rules)
    # Earlier releases have stored each job of a family by itself.
    members = jobs.members[source.namespace, source.name] if source.kind is SourceKind.FAMILY else []
    has_shared_trait = (source.namespace, source.name) in evidence.with_shared_trait
    if has_shared_trait or any(record.evidence.shared_trait for record in records):
        return "No advice: its failed runs share a part of their ID or a meta value, so the same work may keep failing."
    if own := _failed_on_its_own(source, members, evidence, jobs):
        return f"No advice: the pattern also matches the job {own}, which is submitted again and has failed."
    launches = evidence.launches(source.namespace, source.name)
    if len(launches) >= _RUNS_MIN:
        interval = (max(launches) - min(launches)) / (len(launches) - 1)
    elif len(members) >= _RUNS_MIN:
        interval = (evidence.now - evidence.since) / len(members)
    else:
        interval = None
    if interval is None or interval * thresholds.number(alerts.RUN_FAILED, "frequent") > 3_600:
        return "No advice: it runs rarely, so each failed run can matter."
    names = (source.name, *(job.job for job in members))
    failures = {at for name in names for at in evidence.failures.get((source.namespace, name), ())}
    strays = sum(size for size in _bursts(list(failures), 1.5 * interval) if size <= _STRAY_RUNS_MAX)
    # One warning can stand for many stray failures, so it can be a pattern.
    warnings = [record for record in records if record.alert == alerts.RUN_FAILED.name]
    if not (evidence.is_recurring(strays, 1) and evidence.is_recurring(len(warnings), 1)):
        return _REAL
    if not thresholds.number(alerts.RUN_FAILED, "stray"):
        return _ALREADY_SET
    pattern = source.pattern()
    if strangers := jobs.strangers(source, pattern, is_serving=False):
        return f"No advice: the pattern also matches the job {strangers[0]}."
    hides = (
        f"Hides failed runs between successful ones ({strays} in this period). A streak of failed runs, or a jump in the"
        " failure rate, still warns."
    )
    return Quieting(_entry(source, pattern, f"rules: {{{alerts.RUN_FAILED.name}: {{stray: 0}}}}"), hides)


def _failed_on_its_own(
    source: _Source, members: Sequence[JobAvailability], evidence: NoiseEvidence, jobs: _Jobs
) -> str:
    """Return a job with the family's pattern whose ID was submitted again, and which has failed since. Or ""."""
    has_family = source.name in jobs.of_namespace[source.namespace]
    failed = (job.job for job in members if evidence.failures.get((source.namespace, job.job)))
    return next((job for job in failed if has_family or len(evidence.launches(source.namespace, job)) > 1), "")


def _of_previews(source: _Source, records: Sequence[AlertRecord], jobs: _Jobs) -> Verdict:
    """No wait helps, because a broken preview stays broken until somebody removes it."""
    members = jobs.members[source.namespace, source.name]
    alerted = {record.job for record in records}
    removed = {record.job for record in records if record.ending in _LEFT}
    if len(removed) < max(2, len(alerted) / 2):
        return _REAL
    if not _words(source.namespace, source.name) & _THROWAWAY_WORDS:
        return "No advice: these jobs may be releases of a service. If nobody depends on them, set severity: info."
    widest = source.pattern()
    for pattern in (widest, source.pattern("[0-9]*"), source.pattern("[0-9a-f][0-9a-f][0-9a-f]*")):
        has_members = all(fnmatchcase(job.job, pattern) for job in members)
        if has_members and not jobs.strangers(source, pattern, is_serving=True):
            hides = (
                "Hides every message about these jobs, even about a long outage. Their alerts stay on the web pages and in"
                " the report. Use it only if nobody depends on these jobs."
            )
            return Quieting(_entry(source, pattern, "severity: info"), hides)
    return f"No advice: the pattern also matches the job {jobs.strangers(source, widest, is_serving=True)[0]}."


def _entry(source: _Source, pattern: str, settings: str) -> JobEntry:
    return JobEntry(namespace=literal_pattern(source.namespace), job=pattern, settings=settings)
