"""What was known about a job when its alert fired, as the incident history stores it. Pure."""

import dataclasses
import re
from collections import Counter
from collections.abc import Callable, Iterable

import msgspec
from msgspec.structs import replace

from compose.inspection.why.answer import Answer
from telemetry.alerting.records import AlertRecord, CauseDetails, Subject
from telemetry.explaining.evidence import JobEvidence

SNAPSHOTS_MAX = 1_000
EACH_JOB_MAX = 30
"""One flapping job must not evict the snapshots of the others."""
BYTES_MAX = 4 * 1024 * 1024
"""The incident history's file is written whole. A usual snapshot has 1.5 kB."""
LINES_MAX = 8
LETTERS_MAX = 600

_AGE = re.compile(r"(?<= UTC) \([\ddhms ]+ ago\)")
"""An age such as "(35s ago)" is wrong by the time that somebody reads it."""

Opening = tuple[Subject, float]
"""A job, and when a record about it opened."""


class JobSnapshot(msgspec.Struct, frozen=True, omit_defaults=True):
    """The answer of `outrider why` at the time *at*. The fields from *state* to *notes* are those of `Answer`."""

    job: Subject
    opened: tuple[float, ...]
    """When the records opened that it explains."""
    at: float
    state: str = ""
    cause: str = ""
    is_over: bool = False
    also: tuple[str, ...] = ()
    changed: tuple[str, ...] = ()
    events: tuple[str, ...] = ()
    stderr: tuple[str, ...] = ()
    next: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()
    allocations: tuple[str, ...] = ()
    problem: str = ""
    """Why the job could not be read. If it is set, there is no answer."""
    details: CauseDetails | None = msgspec.field(default=None, name="facts")
    """Decides who may read *cause*. None only in the files of release 0.4.0; the incident history fills it in."""

    @property
    def openings(self) -> list[Opening]:
        """Identifies the records that it explains."""
        return [(self.job, at) for at in self.opened]


def opening_of(record: AlertRecord) -> Opening:
    """Return the key of a record's snapshot."""
    return record.job, record.opened_at


def snapshot_of(
    explain: Callable[[JobEvidence], Answer],
    evidence: JobEvidence,
    opened: tuple[float, ...],
    namespaces: tuple[str, ...],
) -> JobSnapshot:
    """Return the answer about *evidence* in a bounded size. Its cause names jobs or variables of *namespaces*."""
    answer = explain(dataclasses.replace(evidence, hides_content=True))
    return JobSnapshot(
        job=(evidence.namespace, evidence.name),
        opened=opened,
        at=evidence.now,
        state=_line(answer.state),
        cause=_line(answer.cause),
        is_over=answer.is_over,
        also=_lines(answer.also),
        changed=_lines(answer.changed),
        events=_lines(answer.events),
        stderr=_lines(answer.stderr),
        # A truncated command would do something else.
        next=tuple(each for each in answer.next[:LINES_MAX] if len(each) <= LETTERS_MAX),
        notes=_lines(answer.notes),
        allocations=_lines(_allocations(evidence)),
        details=CauseDetails(namespaces=namespaces),
    )


def kept(snapshots: Iterable[JobSnapshot], records: Iterable[AlertRecord], *, keeps_logs: bool) -> list[JobSnapshot]:
    """Return the newest *snapshots* that explain one of *records* and fit the limits. Both lists are oldest first."""
    wanted, found, size = {opening_of(each) for each in records}, list[JobSnapshot](), 0
    counts: Counter[Subject] = Counter()
    for each in reversed(list(snapshots)):
        if wanted.isdisjoint(each.openings) or counts[each.job] >= EACH_JOB_MAX:
            continue
        wanted.difference_update(each.openings)
        counts[each.job] += 1
        size += len(msgspec.json.encode(each))
        if size > BYTES_MAX or len(found) >= SNAPSHOTS_MAX:
            break
        found.append(replace(each, stderr=()) if each.stderr and not keeps_logs else each)
    return found[::-1]


def _allocations(evidence: JobEvidence) -> list[str]:
    """Describe the allocations, those that do not run first."""
    lines = []
    for each in sorted(evidence.allocations, key=lambda each: (each.ClientStatus == "running", -each.CreateIndex)):
        version = evidence.version_of(each)
        of_version = f", version {version.Version}" if version and not evidence.run else ""
        lines.append(f'{each.ID[:8]} {each.ClientStatus} on "{each.NodeName}", group "{each.TaskGroup}"{of_version}')
    return lines


def _lines(lines: Iterable[str]) -> tuple[str, ...]:
    found = list(lines)
    more = [f"and {len(found) - LINES_MAX} more"] if len(found) > LINES_MAX else []
    return (*map(_line, found[:LINES_MAX]), *more)


def _line(text: str) -> str:
    return _AGE.sub("", text[:LETTERS_MAX]) + "..." * (len(text) > LETTERS_MAX)
