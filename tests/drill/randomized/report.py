"""Prints a judgement: a time line for each violation, and a summary."""

import math
from collections import Counter
from collections.abc import Iterator
from datetime import UTC, datetime
from statistics import median

from tests.drill.judge.truth import JOB_DOWN, topic_of
from tests.drill.randomized import report_check
from tests.drill.randomized.findings import Finding
from tests.drill.randomized.judgement import Judgement, limits
from tests.drill.randomized.message_judging import Fate
from tests.drill.randomized.message_texts import is_about, names, serves_alert, words
from tests.drill.randomized.pager_judging import still_open
from tests.drill.randomized.record import MIXED, PRESTART, Job, Kind, Message, Record
from tests.drill.randomized.truth import Sight

_BEFORE_SECONDS = 45.0
_AFTER_SECONDS = 30.0

Event = tuple[float, str]


def report(record: Record, judgement: Judgement) -> list[str]:
    """Return all lines. Times are seconds since the drill began."""
    lines = []
    for violation in judgement.violations:
        clock = datetime.fromtimestamp(record.began + violation.at, UTC).strftime("%H:%M:%S")
        lines.append(f"{_headline(violation)} ({clock} UTC): {_details(violation)}")
        lines += [f"  {at:7.1f}  {what}" for at, what in time_line(record, violation)]
        lines.append("")
    known = [
        f"limit: {_headline(finding)}, because {limit.value} ({_details(finding)})"
        for limit, finding in limits(record, judgement)
    ]
    verdict = "failed" if not judgement.passes(record) else "limit" if known else "ok"
    due = sum(fate in {Fate.STRICT, Fate.DELAYED} for fate in judgement.fates)
    counts = f"job outages that had to page: {due}, violations: {len(judgement.violations)}, known limits: {len(known)}"
    return [*lines, *known, *record.notes, *_summary(record, judgement), f"{verdict}: {counts}"]


def _headline(finding: Finding) -> str:
    subject = f" of {finding.subject}" if finding.subject else ""
    return f"{finding.kind.value}{subject} at {finding.at:.0f} s"


def _details(finding: Finding) -> str:
    return f"{finding.receiver}: {finding.what}" if finding.receiver else finding.what


def time_line(record: Record, violation: Finding) -> list[Event]:
    """Return what happened to the cluster and to the violation's job around it."""
    first, last = violation.since - _BEFORE_SECONDS, min(violation.at + _AFTER_SECONDS, record.seconds)
    events = [(violation.at, f"VIOLATION: {violation.kind.value}")]
    job = next((job for job in record.jobs if job.key == violation.name), None)
    for start, end, begins, ends in _lasting(record, job.key if job else ""):
        # Include events that began before the window and are still ongoing.
        if start < last and end > first:
            events += [(start, begins), *([(end, ends)] if ends and end < last else [])]
    for message in record.messages:
        is_judged = message.at in {violation.since, violation.at}
        if first <= message.at <= last and (is_judged or _is_relevant(message, job)):
            events.append((message.at, f"{message.receiver} got: {words(message.title)}"))
    for notice in record.notices if job else ():
        if first <= notice.at <= last and notice.job == violation.name and notice.alert != JOB_DOWN:
            events.append(
                (notice.at, f"the pager got: {notice.alert} {'fires' if notice.is_firing else 'is resolved'}")
            )
    return sorted(events)


def _is_relevant(message: Message, job: Job | None) -> bool:
    """Leave out warnings about jobs, and pages about other jobs."""
    if alert := topic_of(serves_alert(message)):
        if alert != JOB_DOWN:
            return not alert.startswith(("NomadJob", "NomadDeployment"))
        return job is not None and is_about(message, job.key)
    if not names(message.title, JOB_DOWN):
        return not any(prefix in message.title for prefix in (": NomadJob", ": NomadDeployment"))
    return job is not None and names(words(f"{message.title} {message.text}"), job.name, job.namespace)


def _lasting(record: Record, job: str) -> Iterator[tuple[float, float, str, str]]:
    """Return the start and end of every event with a duration, and a description of each."""
    keys = {each.key for each in record.jobs}
    for act in record.acts:
        if act.kind is not Kind.REGISTER and (act.target == job or act.target not in keys):
            what = " ".join(filter(None, (act.kind.value, act.target if act.target != job else "", act.group)))
            yield act.began, act.ended, what, f"end of: {what}" if act.undoing - act.made > 1 else ""
    for life in record.lives:
        if life.job == job:
            task = f"{life.group}.{life.task} {life.alloc[:8]}"
            fate = "crashes" if life.crashed else "ends" if life.succeeded or life.task == PRESTART else "is stopped"
            yield life.start, life.end, f"{task} starts on {life.client}", f"{task} {fate}"
    for mark in record.marks if job else ():
        yield mark.start, mark.end, f"Nomad: {mark.client} is not ready", f"Nomad: {mark.client} is ready"
    for each in record.listings:
        if not job and each.status != "ready":
            state = each.status if each.is_eligible else f"{each.status} and ineligible"
            yield each.start, each.end, f"Nomad: {each.client} is {state}", f"Nomad: {each.client} is no longer {state}"
    for start, end in Sight(record).leaderless:
        yield start, end, "writes fail", "writes succeed"


def _summary(record: Record, judgement: Judgement) -> Iterator[str]:
    agents = f"Nomad {record.nomad}" if record.nomad else "Outrider's agent"
    if record.stack:
        yield f"stack {record.stack}: the alerts of its rules may take {record.rules_slower:.0f} s longer than on the default settings"
    yield f"seed {record.seed}, {record.seconds / 60:.1f} minutes on {agents}: {len(record.jobs)} jobs, {len(record.acts)} steps"
    yield "delivery: serve --notify" if record.is_standalone else "delivery: Alertmanager"
    missing = [kind.value for kind in Kind if kind in MIXED - {act.kind for act in record.acts}]
    if missing:
        yield f"not made: {', '.join(missing)}"
    fates = Counter(judgement.fates)
    yield f"outages: {len(judgement.fates)}"
    yield from (f"  {fates[fate]:4}  {fate.value}" for fate in Fate)
    yield f"pages: {judgement.pages}, of which {judgement.resolved} resolved"
    if delays := judgement.seconds_to_page:
        yield f"seconds to page: median {median(delays):.0f}, max {max(delays):.0f}, of {len(delays)} pages"
    for alerts, times in judgement.cluster_pages.items():
        each = ", ".join("never" if seconds == math.inf else f"{seconds:.0f} s" for seconds in times)
        yield f"{alerts}: {len(times)} had to page" + (f" ({each})" if each else "")
    yield f"blind: {judgement.blind_seconds:.0f} of {record.seconds:.0f} s"
    yield from report_check.summary(record)
    if left := sorted({f"{each.name} {each.subject.name}".strip() for each in still_open(record)}):
        yield f"open at the end: {', '.join(left)}"
    kinds = Counter(violation.kind.value for violation in judgement.violations)
    counts = ", ".join(f"{count} {kind}" for kind, count in kinds.items())
    yield f"violations: {len(judgement.violations)}" + (f" ({counts})" if counts else "")
    if record.failure:
        yield f"The drill broke off {record.failure}"
    if judgement.is_too_blind(record):
        yield "This drill proves too little: it was blind for more than a third of its time. Run it with less load."
    if not judgement.has_proof:
        yield "This drill proves nothing: no outage had to page. Run it for longer."
