"""Saves failures, availability and runs. It uses separate threads, so that alerts never wait for the disk."""

import logging
import sqlite3
import threading
import uuid
import zlib
from collections import deque
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import contextmanager
from datetime import UTC, datetime
from enum import Enum
from itertools import islice
from typing import NamedTuple

import msgspec

from telemetry.apis.nomad_api import ApiFailure
from telemetry.catalogue import workload
from telemetry.catalogue.metric import Metric
from telemetry.changes.change import Change, FoundChange, Marks
from telemetry.history import change_tables, days, long_periods, queries, tables, targets
from telemetry.history.availability import FailedRuns, JobAvailability, JobPeriod, JobRuns, Outage
from telemetry.history.buffer import HistoryBuffer, HistoryWrite
from telemetry.history.records import History, Log, merged
from telemetry.history.store import Damaged, HistoryStore, StoreError
from telemetry.jobs.budget import NO_BUDGETS, Budget, Budgets
from telemetry.jobs.evaluated import EvaluatedJobs
from telemetry.jobs.intervals import Interval
from telemetry.jobs.jobs import line_of
from telemetry.jobs.offers import Offer
from telemetry.metrics import exposition
from telemetry.nomad.diagnosis import faults_of
from telemetry.nomad.job_bodies import Allocation, Evaluation
from telemetry.nomad.reader import stderr_of
from telemetry.nomad.refusals import is_refusal
from telemetry.shared.clock import Clock
from telemetry.shared.months import CalendarMonth, midnight
from telemetry.watching.state.settings import ExporterSettings

log = logging.getLogger(__name__)

PAUSE_SECONDS = 0.5
TIDY_SECONDS = 60.0
"""How often to open the file even without new failures, to expire old records and detect damage."""
WAITING_MAX = 20_000
"""Maximum records buffered while writes fail or lag. This fits every allocation of a large cluster, about 15 MB."""
ROUNDS_MAX = 1_000
"""How many rounds of the list of changes are buffered while writes fail."""
BATCH = 500
CHANGES_SECONDS = 3.0
"""How often availability and runs are written. After a crash, the time since the last write is unknown."""
CHANGES_MAX = 200_000
PRUNE_SECONDS = 600.0
BUDGETS_SECONDS = 10.0
BUDGETS_PAUSE = 20
"""After reading the budgets for t seconds, pause for at least 20t. Thousands of jobs can have a target."""
LOGS_WAITING_MAX = 200
SLOW_SECONDS = 30.0
REPAIR_SECONDS = 30.0
"""The least time between two attempts to repair the file, because each one reads the whole backup."""
BACKUP_SECONDS = 3_600.0
"""How much a damaged file can lose. Each backup writes the whole file, up to 100 MB."""
DAMAGE_REPORTED_SECONDS = 3_600.0


class HistoryProblem(Enum):
    """Why the history is incomplete. The value is the label `reason`."""

    UNWRITABLE = "unwritable"
    SLOW = "slow"
    DAMAGED = "damaged"
    LOGS_DENIED = "logs denied"

    @property
    def text(self) -> str:
        """A sentence for the operator."""
        match self:
            case HistoryProblem.UNWRITABLE:
                return (
                    "`outrider serve` cannot write the history file or its backup. The log of `serve` has the reason."
                )
            case HistoryProblem.SLOW:
                return "The disk of `outrider serve` is too slow for the history, so recent failures may be missing."
            case HistoryProblem.DAMAGED:
                return (
                    "The history file was damaged, so some records may be missing. `outrider serve` restored the last"
                    " backup if it had one, and kept the damaged file in its state directory."
                )
            case HistoryProblem.LOGS_DENIED:
                return "The token of `outrider serve` may not read logs. Apply generated/policy.hcl again."


class _Packed(NamedTuple):
    """A queued record. Each read of the lists queues every failed allocation, and a decoded one takes 5 kB."""

    kind: type[Allocation | Evaluation]
    body: bytes

    @classmethod
    def of(cls, item: Allocation | Evaluation) -> _Packed:
        return cls(type(item), zlib.compress(msgspec.json.encode(item), level=1))

    def unpacked(self) -> Allocation | Evaluation:
        return msgspec.json.decode(zlib.decompress(self.body), type=self.kind)


class JobHistory:
    """The history of one region. The methods that read touch the disk in the caller's thread, and raise StoreError."""

    def __init__(self, store: HistoryStore, clock: Clock) -> None:
        self._store = store
        self._clock = clock
        self._lock = threading.Lock()
        self._settings: ExporterSettings | None = None
        self._keeps_logs = False
        self._waiting: dict[object, _Packed] = {}
        self._without_log: dict[str, Allocation] = {}
        self._found: deque[tuple[list[FoundChange], Marks]] = deque(maxlen=ROUNDS_MAX)
        self._reported_until: dict[HistoryProblem, float] = {}
        self._saving_since: float | None = None
        self._tidy_at = 0.0
        self._damage: Damaged | None = None
        """Damage found during a read, for the writer thread to handle."""
        self._repair_at = 0.0
        self._backup_at = 0.0
        self._buffer = HistoryBuffer()
        self._unwritten: HistoryWrite | None = None
        self._earlier: tables.Earlier | None = None
        self._mark = ""
        self._write_at = self._prune_at = 0.0
        self._budgets = NO_BUDGETS
        self._budgets_at = 0.0
        self._ahead_seconds = 0.0
        """How far the clock of the servers is ahead of this host's."""
        self._stop = threading.Event()
        self._threads = [
            threading.Thread(target=self._run, args=(step,), name=name, daemon=True)
            for name, step in (("history", self.save), ("history logs", self.save_logs))
        ]

    def follow(self, settings: ExporterSettings | None, *, keeps_logs: bool = False) -> None:
        """Keep failures from now on, and read logs from the servers of *settings*. None turns the history off."""
        with self._lock:
            self._settings, self._keeps_logs, self._tidy_at = settings, keeps_logs, 0.0
            self._reported_until.pop(HistoryProblem.LOGS_DENIED, None)
        for thread in self._threads:
            if thread.ident is None:
                thread.start()

    def stop(self) -> None:
        """Flush the queued records, unless the disk hangs, and stop the threads."""
        self._stop.set()
        if self._threads[0].is_alive():
            self._threads[0].join(2 * PAUSE_SECONDS)

    def offer(self, item: Allocation | Evaluation) -> None:
        """Queue *item* if it shows a failure. The job reader calls this for every item that it reads."""
        if self._settings is None or not (item.FailedTGAllocs if isinstance(item, Evaluation) else _has_failed(item)):
            return
        key = item.ID if isinstance(item, Allocation) else (item.Namespace, item.JobID, item.CreateIndex)
        with self._lock:
            old = self._waiting.get(key)
            if old is not None or len(self._waiting) < WAITING_MAX:
                earlier = old.unpacked() if old else None
                if isinstance(earlier, Allocation) and isinstance(item, Allocation):
                    item = merged(earlier, item)
                self._waiting[key] = _Packed.of(item)
                return
        self._report(HistoryProblem.SLOW, f"more than {WAITING_MAX} records wait for {self._store.path}", SLOW_SECONDS)

    def note(self, evaluated: EvaluatedJobs) -> None:
        """Record an evaluation of the jobs, in memory."""
        self._ahead_seconds = evaluated.now - self._clock.wall()
        try:
            self._buffer.note(evaluated)
        except Exception as error:
            # Alerts must not depend on the history.
            log.debug("task failed task=availability", exc_info=True)
            self._buffer.discard()
            self._report(HistoryProblem.UNWRITABLE, repr(error), 2 * TIDY_SECONDS)
        if self._buffer.waiting > CHANGES_MAX:
            self._buffer.discard()
            self._report(
                HistoryProblem.SLOW, f"more than {CHANGES_MAX} changes wait for {self._store.path}", SLOW_SECONDS
            )

    def keep_changes(self, found: list[FoundChange], marks: Marks) -> None:
        """Queue new entries of the list of changes."""
        if found or marks:
            self._found.append((found, marks))

    def marks(self) -> Marks:
        """Return the marks of the list of changes."""
        with self._reading() as database:
            return change_tables.marks(database)

    def changes_known_since(self) -> float:
        """Return from when the list of changes is complete; infinity if it has not begun."""
        with self._reading() as database:
            return change_tables.known_since(database, self.now())

    def changes(self, since: float, until: float, topics: Collection[Offer] | None = None) -> list[Change]:
        """Return the changes of a period, the newest first: all, or only those with one of *topics*."""
        with self._reading() as database:
            return change_tables.changes(database, since, until, topics)

    def now(self) -> float:
        """Return the time of the Nomad servers. Availability and runs are recorded in that time."""
        return self._clock.wall() + self._ahead_seconds

    def kept(self) -> Interval:
        """Return the period that `availability` knows. While jobs are seen, it ends at the last write."""
        with self._reading() as database:
            return queries.SeenTimes(database, self.now()).kept

    def availability(self, since: float, until: float, *, slices: int = 0) -> list[JobAvailability]:
        """Return each job that existed in the period, by namespace and ID. Time after the end of `kept` is left out."""
        with self._reading() as database:
            if slices:
                return queries.availability(database, self.now(), since, until, slices)
            return long_periods.availability(database, self.now(), Interval(since, until))

    def totals_from(self) -> float | None:
        """Return when the daily totals begin, if there are any."""
        with self._reading() as database:
            stored = days.stored_days(database)
        return midnight(stored.start) if stored else None

    def budgets(self, month: CalendarMonth, jobs: Collection[tuple[str, str]] | None = None) -> list[Budget]:
        """Return the budget in *month* of each job with a target, or only of these *jobs*."""
        with self._reading() as database:
            return targets.budgets(database, self.now(), month, jobs)

    def monthly_budgets(self, job: tuple[str, str], months: Iterable[CalendarMonth]) -> dict[CalendarMonth, Budget]:
        """Return the budget of *job* in each of *months* in which it had a target and existed."""
        with self._reading() as database:
            return targets.monthly_budgets(database, self.now(), job, months)

    def present_budgets(self) -> Budgets:
        """Return the budgets of this month as they were last read. It does not touch the disk."""
        return self._budgets if self._settings else Budgets(is_off=True)

    def periods(self, jobs: Iterable[tuple[str, str]], period: Interval, slices: int) -> list[JobPeriod]:
        """Return the *period* of each of *jobs* that the history has."""
        with self._reading() as database:
            return queries.periods(database, self.now(), jobs, period, slices)

    def outages(self, namespace: str, job: str, since: float, until: float) -> list[Outage]:
        """Return the outages of a job that reach into the period, the newest first."""
        with self._reading() as database:
            return queries.outages(database, self.now(), (namespace, job), since, until)

    def runs(self, namespace: str, job: str) -> JobRuns:
        """Return the last runs of a batch job, its last success and its next launch."""
        with self._reading() as database:
            return queries.runs(database, self.now(), (namespace, job))

    def failed_runs(self, since: float, until: float) -> list[FailedRuns]:
        """Return the jobs whose runs failed in the period, those with the most failures first."""
        with self._reading() as database:
            return queries.failed_runs(database, since, until)

    def failed_launches(self, since: float) -> dict[tuple[str, str], list[float]]:
        """Return when each failed run was launched, by namespace and job. Raises StoreError."""
        with self._reading() as database:
            return queries.failed_launches(database, since)

    @contextmanager
    def _reading(self) -> Iterator[sqlite3.Connection]:
        try:
            with self._store.past(only_reads=True) as database:
                yield database
        except StoreError as error:
            log.warning("the history cannot be read error=%r", str(error))
            self._damage = error if isinstance(error, Damaged) else self._damage
            raise

    def read(self, namespace: str, job: str) -> History:
        """Return a job's history, with log lines only if keeping logs is enabled. Raises StoreError."""
        try:
            history = self._store.read(namespace, job, self._clock.wall())
        except Damaged as error:
            self._damage = error
            raise
        if not self._keeps_logs:
            history.logs.clear()
        history.notes.extend(problem.text for problem in self.problems())
        return history

    def problems(self) -> list[HistoryProblem]:
        """Return why the history is incomplete now."""
        now, since = self._clock.monotonic(), self._saving_since
        if since is not None and now - since > SLOW_SECONDS:
            self._report(
                HistoryProblem.SLOW, f"a write to {self._store.path} has not ended after {now - since:.0f} s", 60.0
            )
        with self._lock:
            return [each for each in HistoryProblem if self._settings and self._reported_until.get(each, now) > now]

    def metrics(self) -> bytes:
        """Return the series about `problems` and the budgets in Prometheus' text format."""
        failing = {(problem.value,): 1.0 for problem in self.problems()}
        left = {job: round(budget.left_seconds) for job, budget in self._budgets.by_job.items()}
        return _series(workload.HISTORY_FAILING, failing) + _series(workload.BUDGET_LEFT, left)

    def save(self) -> None:
        """Write the queued records. They stay queued if the write fails."""
        self._saving_since = self._clock.monotonic()
        try:
            if self._damage is not None:
                if self._clock.monotonic() < self._repair_at:
                    return
                self._repair()
            if self._clock.monotonic() >= self._tidy_at:
                self._tidy()
            self._save_changes()
            while self._found:
                with self._store.past() as database:
                    change_tables.write(database, *self._found[0])
                self._found.popleft()
            self._read_budgets()
            while self._waiting:
                self._save_batch()
            if self._clock.monotonic() >= self._backup_at:
                self._back_up()
        except Damaged as error:
            self._damage = error
        except StoreError as error:
            self._report(HistoryProblem.UNWRITABLE, str(error), 2 * TIDY_SECONDS)
        finally:
            self._saving_since = None

    def _repair(self) -> None:
        self._repair_at = self._clock.monotonic() + REPAIR_SECONDS
        detail = str(self._damage)
        if self._store.path.exists():
            repaired = self._store.repair()
            if repaired.backed_up_at is None:
                log.warning("the history starts empty, because it has no usable backup damaged_file=%s", repaired.kept)
            else:
                taken = datetime.fromtimestamp(repaired.backed_up_at, UTC).isoformat(timespec="seconds")
                log.warning("restored the history from its backup taken=%s damaged_file=%s", taken, repaired.kept)
            detail += f"; the damaged file is kept as {repaired.kept}"
        self._report(HistoryProblem.DAMAGED, detail, DAMAGE_REPORTED_SECONDS)
        self._damage = None
        self._earlier = None
        # The waiting changes say that the jobs were seen since before the backup. That would count lost outages as up.
        self._buffer.discard()
        self._unwritten = None
        self._backup_at = 0.0

    def _back_up(self) -> None:
        if self._stop.is_set() or not self._store.path.exists():
            return
        self._backup_at = self._clock.monotonic() + TIDY_SECONDS  # The next attempt, if this one fails.
        try:
            self._store.back_up(is_cancelled=self._stop.is_set)
        except StoreError:
            if not self._stop.is_set():
                raise
        self._backup_at = self._clock.monotonic() + BACKUP_SECONDS

    def _tidy(self) -> None:
        self._tidy_at = self._clock.monotonic() + TIDY_SECONDS
        self._store.delete_leftovers()
        if self._settings is not None or self._store.path.exists():
            self._store.save((), self._clock.wall())
            if not self._keeps_logs:
                self._store.forget_logs()

    def _save_changes(self) -> None:
        now = self._clock.monotonic()
        if self._settings is None:
            self._buffer.discard()
            self._unwritten = None
            return
        if now < self._write_at and not self._stop.is_set():
            return
        self._write_at, self._unwritten = now + CHANGES_SECONDS, self._unwritten or self._buffer.take()
        if self._unwritten is None:
            return
        mark = uuid.uuid4().hex
        with self._store.past() as database:
            self._earlier = self._earlier or tables.Earlier(database, self.now())
            if not tables.write(database, self._unwritten, self._mark, mark, self._earlier):
                self._buffer.discard()  # The file was deleted or replaced.
            targets.write(database, self._unwritten)
        self._unwritten, self._mark = None, mark
        if now >= self._prune_at:
            self._prune_at = now + PRUNE_SECONDS
            with self._store.past() as database:
                days.roll_up(database, self.now())
                tables.prune(database, self.now())
                change_tables.prune(database, self.now())

    def _read_budgets(self) -> None:
        """Wait for the first write, which ends the outages that an earlier process has left open."""
        began = self._clock.monotonic()
        if self._settings is None:
            self._budgets = NO_BUDGETS
        elif self._mark and began >= self._budgets_at:
            with self._store.past(only_reads=True) as database:
                now = self.now()
                self._budgets = Budgets(
                    targets.budgets(database, now, CalendarMonth.of(now)), tables.last_seen_at(database)
                )
            pause_seconds = BUDGETS_PAUSE * (self._clock.monotonic() - began)
            self._budgets_at = began + max(BUDGETS_SECONDS, pause_seconds)

    def _save_batch(self) -> None:
        with self._lock:
            batch = dict(islice(self._waiting.items(), BATCH))
        failed = self._store.save(map(_Packed.unpacked, batch.values()), self._clock.wall())
        self._saving_since = self._clock.monotonic()
        with self._lock:
            for key, item in batch.items():
                if self._waiting[key] is item:
                    del self._waiting[key]
            room = LOGS_WAITING_MAX - len(self._without_log) if self._keeps_logs else 0
            self._without_log.update((each.ID, each) for each in failed[:room])

    def save_logs(self) -> None:
        """Read and save the end of stderr of the tasks that have failed."""
        while self._without_log and not self._stop.is_set():
            with self._lock:
                allocation = self._without_log.pop(next(iter(self._without_log)))
            task, settings = faults_of(allocation)[-1].task, self._settings
            if not task or settings is None or not self._keeps_logs:
                continue
            try:
                text = settings.reader().ask(lambda api: stderr_of(api, allocation.Namespace, allocation.ID, task))  # noqa: B023
                self._store.save_log(allocation, Log(allocation.ID, task, text))
            except ApiFailure as error:
                # Other errors are expected: the task never started, has no logs, or its client is gone.
                if is_refusal(error):
                    self._report(HistoryProblem.LOGS_DENIED, str(error), DAMAGE_REPORTED_SECONDS)
            except StoreError as error:
                self._report(HistoryProblem.UNWRITABLE, str(error), 2 * TIDY_SECONDS)

    def _report(self, problem: HistoryProblem, detail: str, seconds: float) -> None:
        """Report *problem* for *seconds*, and log it when it begins."""
        now = self._clock.monotonic()
        with self._lock:
            is_new = self._reported_until.get(problem, now) <= now
            self._reported_until[problem] = now + seconds
        if is_new:
            log.warning("the history is incomplete, alerts are not affected reason=%r error=%r", problem.value, detail)

    def _run(self, step: Callable[[], None]) -> None:
        is_last = False
        while not is_last:
            is_last = self._stop.wait(PAUSE_SECONDS)
            try:
                step()
            except Exception as error:
                log.debug("task failed task=history", exc_info=True)
                self._report(HistoryProblem.UNWRITABLE, repr(error), 2 * TIDY_SECONDS)


def _series[Labels: tuple[str, ...]](metric: Metric, values: Mapping[Labels, float]) -> bytes:
    lines = [line_of(metric, value, labels) for labels, value in values.items()]
    return "".join([exposition.header(metric, metric.name), *lines]).encode() if lines else b""


def _has_failed(allocation: Allocation) -> bool:
    """Return whether `faults_of` finds a fault. Skip the events of healthy allocations, which are the majority."""
    states = (allocation.TaskStates or {}).values()
    is_calm = allocation.ClientStatus == "running" and all(
        state.State == "running" and not state.Restarts for state in states
    )
    return not (is_calm and allocation.DesiredStatus == "run") and bool(faults_of(allocation))
