"""Checks cascades and a working day by what the operators received. It knows each cause from the drill's own steps."""

import re
from collections.abc import Iterator
from itertools import combinations, pairwise
from typing import NamedTuple

from tests.drill.judge.allowances import RESOLVED_WITHIN, UPDATE
from tests.drill.judge.spans import Spans
from tests.drill.judge.truth import JOB_DOWN
from tests.drill.randomized.message_texts import incident_of, is_about, is_end, serves_alert, words
from tests.drill.randomized.pager_alerts import webhooks_of
from tests.drill.randomized.record import (
    CLIENTS,
    OPERATORS,
    OWNERS,
    REGISTRY,
    TEAM,
    VARIABLE,
    ZONES,
    Act,
    Cascade,
    Kind,
    Message,
    Notice,
    Record,
    Story,
)
from tests.drill.randomized.truth import promised

SHARE = 19 / 20
"""The share of cascades that must open exactly one incident that names the cause."""
_DOWN = 45.0
"""A job counts as down if it runs nowhere for this long."""
_SLACK = 10.0
_EARLY_UPDATES = 2
"""The first joins and the first further job do not wait for five minutes."""
_BEFORE_STEPS = {Kind.REGISTER, Kind.OLD_BROKEN_JOB, Kind.OLD_DEAD_CLIENT, Kind.CLIENT_TERMINATED}
_DURATION = re.compile(r"[Ll]asted|down for")
_IN_NOMADS_WORDS = {
    Cascade.REGISTRY: re.escape(REGISTRY),
    Cascade.VAULT: r"(?i)vault",
    Cascade.PREEMPTION: r"preempted|higher priority took its place",
    Cascade.CONSUL: r"(?i)consul|kv\.block",
    Cascade.NO_ROOM: r"memory exhausted|MB of memory free",
    Cascade.VARIABLE: f"Variable {re.escape(VARIABLE)} was changed",
}
"""How a message of `serve` shows these causes, because it quotes Nomad and leaves out the job's own namespace."""
_CAUSES = [each for each in Cascade if each is not Cascade.WAVE]


class Result(NamedTuple):
    """The lines of the report, and whether the promises were kept."""

    lines: list[str]
    is_kept: bool


def check_story(record: Record) -> Result:
    """Return the result. A drill that was aborted or performed no steps does not pass."""
    lines, is_kept = (_cascades if record.story is Story.CASCADES else _working_day)(record)
    head = f"seed {record.seed}, {record.story.value}, {record.seconds / 60:.1f} minutes on Nomad {record.nomad}"
    return Result(
        [head, *lines, *([f"The drill broke off {record.failure}"] if record.failure else [])],
        is_kept and not record.failure,
    )


def _opened(record: Record, start: float, end: float) -> list[Notice]:
    """Return the first notice of each incident that a pager opened in that time."""
    found, was_firing = [], dict[str, bool]()
    for notices in webhooks_of(record.notices):
        at, key = notices[0].at, notices[0].key
        firing = [each for each in notices if each.is_firing]
        found += firing[:1] if start <= at < end and not was_firing.get(key) else []
        was_firing[key] = bool(firing)
    return found


def _outages(record: Record, job: str) -> list[tuple[float, float]]:
    lives = Spans((each.start, each.end) for each in record.lives if each.job == job and each.end - each.start > _SLACK)
    return [(start, end) for start, end in Spans([(0.0, record.seconds)]) - lives if start and end - start >= _DOWN]


def _working_day(record: Record) -> Result:
    """No step of a working day takes a service down, so every new incident is noise."""
    acts = [each for each in record.acts if each.kind not in _BEFORE_STEPS]
    first = min((each.began for each in acts), default=record.seconds)
    noise = [
        f"noise at {each.at:.0f} s: {each.alert} {each.job or each.text}"
        for each in _opened(record, first, record.seconds)
    ]
    old = [each.alert for each in _opened(record, 0.0, first)]
    made = f"{len(acts)} steps: {', '.join(sorted({each.kind.value for each in acts}))}"
    return Result(
        [*noise, made, f"old breakage: {', '.join(old)}", f"new incidents: {len(noise)}"],
        bool(acts and old and not noise),
    )


def _cascades(record: Record) -> Result:
    acts = [each for each in record.acts if each.kind is Kind.CASCADE]
    lines, faults, right = [], list[str](), 0
    for act, end in zip(acts, [*(each.began for each in acts[1:]), record.seconds], strict=False):
        case = _Case(record, act, end)
        right += case.is_right
        lines.append(case.line)
        faults += (f"{act.part} at {act.began:.0f} s: {each}" for each in case.faults())
    summary = f"{right} of {len(acts)} cascades opened one incident that names the cause; violations: {len(faults)}"
    return Result([*lines, *faults, summary], bool(acts) and right >= SHARE * len(acts) and not faults)


class _Case:
    """The notifications from the start of one cascade to the start of the next."""

    def __init__(self, record: Record, act: Act, end: float) -> None:
        self._record, self._act, self._end, self._cascade = record, act, end, Cascade[act.part]
        self._unrelated = {
            each.target for each in record.acts if each.kind is Kind.CRASH and act.began - 1 <= each.began < end
        }
        self._opened = [
            each for each in _opened(record, act.began, end) if each.job not in self._unrelated or each.is_shared
        ]
        threads: dict[object, list[Message]] = {}
        for each in (each for each in record.messages if each.receiver == OPERATORS):
            threads.setdefault(incident_of(each) or each, []).append(each)
        self._threads = [each for each in threads.values() if act.began <= each[0].at < end and not is_end(each[0])]
        self._first = next((each[0] for each in self._threads if not self._is_unrelated(each[0])), None)

    @property
    def is_right(self) -> bool:
        if self._first is None or len(self._opened) != 1:
            return False
        culprits = [self._cascade.value.format(self._act.target)]
        if self._cascade is Cascade.CLIENTS:
            # The first title can come before Nomad has marked the second client.
            culprits += map(Cascade.LOST_PROVIDER.value.format, self._act.target.split(" and "))
        if not serves_alert(self._first):
            return any(each in words(self._first.title) for each in culprits)
        shown = words(self._first.text) if self._cascade is Cascade.WAVE else _on_a_lock_screen(self._first)
        if self._cascade in _IN_NOMADS_WORDS and re.search(_IN_NOMADS_WORDS[self._cascade], shown):
            return True
        if self._cascade is Cascade.CLIENTS:
            culprits.append(f"clients: {self._act.target.replace(' and ', ', ')}.")  # Before they have been probed.
        if self._cascade is Cascade.DEPENDENCY:
            culprits = [f": {self._act.target.removeprefix('default/')} is down, and"]
        return any(form in shown for each in culprits for form in _with_short_form(each))

    @property
    def line(self) -> str:
        first = (
            f"after {self._first.at - self._act.began:.0f} s, {_on_a_lock_screen(self._first)}"
            if self._first
            else "nothing"
        )
        more = "".join(f"; also {each.alert} {each.job}" for each in self._opened[1:])
        return f"{'right' if self.is_right else 'WRONG'}  {self._act.part} at {self._act.began:.0f} s: {first}{more}"

    def faults(self) -> Iterator[str]:
        for thread in self._threads:
            yield from self._wrong_causes(thread[0])
            if self._is_too_frequent(thread):
                yield f"two messages within five minutes: {thread[0].title}"
            resolved_by = self._resolved_by(thread)
            is_due = incident_of(thread[0]) and resolved_by < self._record.seconds
            if is_due and thread[-1].at > resolved_by:
                yield f'the "resolved" was due by {resolved_by:.0f} s: {thread[0].title}'
            if is_due and (sum(map(is_end, thread)) != 1 or not _DURATION.search(thread[-1].text)):
                yield f'not one "resolved" with the duration: {thread[0].title}'
        messages = [message for thread in self._threads for message in thread]
        for job in self._record.jobs:
            starts = [start for start, _ in _outages(self._record, job.key) if self._act.began <= start < self._end]
            is_named_as_cause = job.key == self._act.target and self.is_right
            if starts and not is_named_as_cause and not any(is_about(message, job.key) for message in messages):
                yield f"{job.key} was down, and no message names it"
            if starts and job.team == TEAM and self._is_kept_from_owners(job.key):
                yield f"the owners of {job.key} got no page"
        within = promised(JOB_DOWN) + _SLACK
        if self._first is None or self._first.at > self._act.made + within:
            yield "the first message is late or missing"

    def _is_too_frequent(self, thread: list[Message]) -> bool:
        early = [later for earlier, later in pairwise(thread) if later.at - earlier.at < UPDATE - _SLACK]
        return sum(not is_end(message) for message in early) > _EARLY_UPDATES

    def _resolved_by(self, thread: list[Message]) -> float:
        """Return when the incident must have ended. A job that the next cascade breaks keeps it open."""
        causes = [(self._act.began, max(self._act.ended, thread[0].at))]
        for job in self._record.jobs:
            if any(is_about(message, job.key) for message in thread):
                causes += _outages(self._record, job.key)
        explained = Spans(causes).moved(0, RESOLVED_WITHIN)
        return next(end for _, end in explained if end > thread[0].at)

    def _is_kept_from_owners(self, job: str) -> bool:
        keys = {each.key for each in self._opened}
        theirs = (
            each for each in self._record.messages if each.receiver == OWNERS and self._act.began <= each.at < self._end
        )
        has_fired = any(each.job == job and each.key in keys for each in self._record.notices)
        return has_fired and not any(is_about(each, job, in_title=True) for each in theirs)

    def _is_unrelated(self, message: Message) -> bool:
        return any(is_about(message, job, in_title=True) for job in self._unrelated)

    def _wrong_causes(self, message: Message) -> Iterator[str]:
        text, true = words(f"{message.title} {message.text}"), self._cascade.value.format(self._act.target)
        if incident_of(message) and any(is_about(message, job) for job in self._unrelated):
            yield f"an unrelated job is in the incident: {message.title}"
        # Nomad has lost the clients of a dead zone, and those that are cut off.
        allowed = _with_short_form(true)
        if self._cascade is Cascade.ZONE:
            lost = [client for client, zone in zip(CLIENTS, ZONES, strict=True) if zone == self._act.target]
            allowed.update(map(Cascade.LOST_PROVIDER.value.format, lost))
        # Nomad marks clients as lost one by one.
        if self._cascade in {Cascade.CLIENTS, Cascade.CUT}:
            lost = self._act.target.split(" and ")
            allowed.update(map(Cascade.LOST_PROVIDER.value.format, lost))
            allowed.update(Cascade.CLIENTS.value.format(" and ".join(each)) for each in combinations(lost, 2))
        named = {found for each in _CAUSES for found in re.findall(_pattern(each), text)}
        for wrong in named - (set() if self._is_unrelated(message) else allowed):
            yield f'wrong cause "{wrong}": {message.title}'


def _on_a_lock_screen(message: Message) -> str:
    """Return the title, and the first line of a message of `serve`."""
    first_line = words(message.text).splitlines()[:1] if serves_alert(message) else []
    return " / ".join([words(message.title), *first_line])


def _with_short_form(cause: str) -> set[str]:
    """A message of `serve` leaves out the namespace that a cause shares with the affected job."""
    return {cause, re.sub(r"^Job [\w-]+/", "Job ", cause)}


def _pattern(cascade: Cascade) -> str:
    return re.escape(cascade.value).replace(r"\{\}", r"\S+(?: and \S+)?").replace("nomad/jobs", r"\S+")
