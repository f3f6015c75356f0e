"""Alertmanager's silences, as the web pages show them."""

import math
import threading
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from datetime import datetime
from typing import NamedTuple

from msgspec.structs import replace

from compose.alertmanager_api.api import AlertmanagerError, Alertmanagers, Silence
from compose.alertmanager_api.silence_words import Coverage, CoverageKind, coverage_of
from compose.serve.answering.silenced import SilencedAnswer, answer_in
from compose.serve.answering.silences import LocalSilence, SilenceKind
from compose.settings.file import Settings
from telemetry.alerting.records import Subject
from telemetry.shared.clock import Clock

FRESH_SECONDS = 3.0
WAIT_SECONDS = 2.0
"""A page does not wait longer for an Alertmanager that hangs."""
_KINDS = {
    CoverageKind.JOB: SilenceKind.JOB,
    CoverageKind.AGENT: SilenceKind.AGENT,
    CoverageKind.REGION: SilenceKind.REGION,
}
_MAIN_KINDS = {CoverageKind.CAUSED: CoverageKind.JOB, CoverageKind.RISK: CoverageKind.AGENT}
"""`outrider silence` and the buttons add these silences together with another one."""


class SilenceList(NamedTuple):
    """The last answer. *served_at* is Alertmanager's time then, and *asked_at* is monotonic."""

    silences: Sequence[Silence] = ()
    served_at: float | None = None
    asked_at: float = -math.inf
    problem: str = ""


def _in_thread(read: Callable[[], None]) -> None:
    threading.Thread(target=read, name="silences", daemon=True).start()


class SilenceReader:
    """Reads the silences for all regions, and only while somebody looks. Thread-safe."""

    def __init__(self, clock: Clock, start: Callable[[Callable[[], None]], None] = _in_thread) -> None:
        self._clock = clock
        self._start = start
        self._lock = threading.RLock()
        self._last = SilenceList()
        self._began_at = -math.inf
        self._is_idle = threading.Event()
        self._is_idle.set()

    def recent(self, api: Alertmanagers) -> SilenceList:
        """Return a list that is a few seconds old at most, or the last one with a problem."""
        with self._lock:
            now = self._clock.monotonic()
            if now - self._last.asked_at < FRESH_SECONDS:
                return self._last
            if self._is_idle.is_set():
                self._is_idle.clear()
                self._began_at = now
                self._start(lambda: self._read_and_wake(api))
            patience = max(0.0, self._began_at + WAIT_SECONDS - now)
        if self._is_idle.wait(patience):
            return self._last
        return self._last._replace(problem="Alertmanager does not answer")

    def fresh(self, api: Alertmanagers) -> SilenceList:
        """Ask now, and wait for the answer."""
        asked_at = self._clock.monotonic()
        try:
            found = SilenceList(api.silences(), api.served_at, asked_at)
        except AlertmanagerError as error:
            found = self._last._replace(served_at=None, asked_at=self._clock.monotonic(), problem=str(error))
        with self._lock:
            if found.asked_at >= self._last.asked_at:
                self._last = found
        return found

    def _read_and_wake(self, api: Alertmanagers) -> None:
        try:
            self.fresh(api)
        finally:
            self._is_idle.set()


class ShownSilence(NamedTuple):
    """One row of a page, and the silences in Alertmanager that it stands for."""

    shown: LocalSilence
    parts: list[Silence]


def shown_silences(silences: Iterable[Silence], settings: Settings, ahead_seconds: float) -> list[ShownSilence]:
    """Return the silences that apply now, sorted by their end. An acknowledgement is shown with its incident."""
    quiet = defaultdict[str, list[SilencedAnswer]](list)
    others = []
    for silence in silences:
        answer = answer_in(silence)
        if answer is None and silence.state == "active":
            others.append((silence, coverage_of(silence, settings)))
        elif answer is not None and answer.is_quiet:
            quiet[silence.comment].append(answer)
    rows = [*(_of_quiet(parts, ahead_seconds) for parts in quiet.values()), *_of_others(others, ahead_seconds)]
    return sorted(rows, key=lambda row: row.shown.ends_at)


def _of_quiet(answers: Sequence[SilencedAnswer], ahead_seconds: float) -> ShownSilence:
    parts = [answer.silence for answer in answers]
    labels = ({matcher.name: matcher.value for matcher in silence.matchers} for silence in parts)
    faults = {(each["alertname"], each.get("namespace", "")) for each in labels if "alertname" in each}
    shown = _local(parts[0], SilenceKind.INCIDENT, (), ahead_seconds)
    return ShownSilence(replace(shown, comment=answers[0].title, faults=tuple(sorted(faults))), parts)


def _of_others(covered: Sequence[tuple[Silence, Coverage]], ahead_seconds: float) -> Iterator[ShownSilence]:
    rows: dict[tuple[CoverageKind, Subject, datetime], ShownSilence] = {}
    for silence, coverage in covered:
        if coverage.kind in _KINDS:
            shown = _local(silence, _KINDS[coverage.kind], coverage.subject, ahead_seconds)
            row = rows.setdefault(
                (coverage.kind, coverage.subject, silence.ends_at),
                ShownSilence(replace(shown, is_pattern=coverage.is_pattern), []),
            )
            row.parts.append(silence)
    for silence, coverage in covered:
        if coverage.kind in _KINDS:
            continue
        main = _MAIN_KINDS.get(coverage.kind, CoverageKind.OTHER), coverage.subject, silence.ends_at
        if main in rows:
            shown = replace(rows[main].shown, with_risk=coverage.kind is CoverageKind.RISK)
            rows[main] = ShownSilence(shown, [*rows[main].parts, silence])
        else:
            yield ShownSilence(_local(silence, SilenceKind.OTHER, (coverage.words,), ahead_seconds), [silence])
    yield from rows.values()


def _local(silence: Silence, kind: SilenceKind, subject: Subject, ahead_seconds: float) -> LocalSilence:
    return LocalSilence(
        id=silence.id,
        kind=kind,
        subject=subject,
        starts_at=silence.starts_at.timestamp() - ahead_seconds,
        ends_at=silence.ends_at.timestamp() - ahead_seconds,
        created_by=silence.created_by,
        comment=silence.comment,
    )
