"""Reads the stderr of failed tasks, for the jobs whose messages may quote it. No alert waits for it.

It also marks where the logs of their running tasks end, to tell later which lines are recent.
"""

import logging
import math
from collections import deque
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from telemetry.alerting.evidence import Stderr, TaskLog
from telemetry.apis.nomad_api import ApiFailure, NomadApi
from telemetry.jobs.failed_tasks import FailedTask, LiveTask, failed_tasks, live_tasks
from telemetry.nomad.log_marks import MARK_SECONDS_MAX, LogMark, mark_of, recent_from
from telemetry.nomad.reader import stderr_of
from telemetry.nomad.refusals import is_refusal
from telemetry.nomad.stderr_lines import TAIL_BYTES, is_cut, stderr_line
from telemetry.watching.polling.cause_readers import Asking
from telemetry.watching.polling.probes import answering_server
from telemetry.watching.polling.readers import Reading
from telemetry.watching.state.settings import ExporterSettings

log = logging.getLogger(__name__)

ROUND_SECONDS = 1.0
READS_MAX = 10
"""In one round. A page comes 30 s after the failure, so up to 300 jobs that fail together get their line."""
AGAIN_SECONDS = 10.0
"""The least time between two reads of one log."""
MARK_SECONDS = 20.0
"""The least time between two marks."""
_FIRST_MARK_SECONDS = 10.0
"""At this age of its allocation. A task needs a usable mark by the time that its log is no longer young."""
MARKS_MAX = 5
"""In one round. About 500 tasks then always have a mark that is recent enough."""
_MARKS_KEPT = 4
_REFUSED_SECONDS = 600.0
DENIED = Stderr(problem="Outrider's token lacks read-logs, so it cannot quote the stderr.")
UNREADABLE = Stderr(problem="Its stderr cannot be read.")


class _Read(NamedTuple):
    failed_at: float
    read_at: float
    stderr: Stderr


@dataclass(slots=True)
class _Marks:
    """The last marks of one log, and when it was last asked for."""

    asked_at: float = -math.inf
    last: deque[LogMark] = field(default_factory=lambda: deque(maxlen=_MARKS_KEPT))


class StderrReader(Asking):
    """Sends no request unless outrider.yaml sets `quote_stderr`."""

    def __init__(self, settings: ExporterSettings, reading: Reading) -> None:
        super().__init__(settings, reading)
        self._read: dict[TaskLog, _Read] = {}
        self._marks: dict[TaskLog, _Marks] = {}
        self._unmarked: deque[LiveTask] = deque()
        self._listed_at = -math.inf
        self._refused_at: dict[str, float] = {}
        """When a read in each namespace was last refused."""

    def step(self) -> float:
        """Read the logs that have a new failure. Those that were never read come first, and of these the newest."""
        workload = self._reading.region_state.workload
        is_on = any(default.quotes_stderr for default in self._settings.job_defaults)
        tasks = workload.of_jobs(failed_tasks, only_restless=True) if workload and is_on else []
        self._read = {task.log: self._read[task.log] for task in tasks if task.log in self._read}
        self._publish()
        now = self._reading.clock.monotonic()
        due = [task for task in tasks if self._is_due(task, now)]
        for task in sorted(due, key=lambda task: (task.log in self._read, -task.at))[:READS_MAX]:
            self._read[task.log] = _Read(task.at, now, self._stderr(task))
            self._publish()
        if workload and is_on and not self._unmarked and now - self._listed_at >= AGAIN_SECONDS:
            self._listed_at = now
            self._plan_marks(workload.of_jobs(live_tasks))
        self._mark(MARKS_MAX - len(due))
        return ROUND_SECONDS

    def _is_due(self, task: FailedTask, now: float) -> bool:
        read = self._read.get(task.log)
        if read is None:
            return True
        # The client may not have written the last lines yet, when it reports the failure.
        is_young = self._reading.clock.wall() - task.at < 2 * AGAIN_SECONDS
        wait = ROUND_SECONDS if is_young and not read.stderr.line else AGAIN_SECONDS
        return now - read.read_at >= wait and (read.failed_at < task.at or (is_young and not read.stderr.line))

    def _publish(self) -> None:
        self._reading.region_state.evidence.stderr = {task_log: read.stderr for task_log, read in self._read.items()}

    def _plan_marks(self, tasks: Sequence[LiveTask]) -> None:
        """Queue the logs that are due for a mark, and forget the marks that are too old."""
        now = self._reading.clock.wall()
        self._marks = {log: marks for log, marks in self._marks.items() if now - marks.asked_at <= 2 * MARK_SECONDS_MAX}
        self._refused_at = {name: at for name, at in self._refused_at.items() if now - at < _REFUSED_SECONDS}
        for task in tasks:
            marks = self._marks.get(task.log)
            if now >= (marks.asked_at + MARK_SECONDS if marks else task.created_at + _FIRST_MARK_SECONDS):
                self._unmarked.append(task)

    def _mark(self, count: int) -> None:
        for _ in range(min(count, len(self._unmarked))):
            task = self._unmarked.popleft()
            if task.job[0] not in self._refused_at and self._tail(task) is UNREADABLE:
                return  # Each further read could take as long to fail, and the next failure must not wait.

    def _stderr(self, task: FailedTask) -> Stderr:
        marks = list(self._marks[task.log].last) if task.log in self._marks else []
        earlier = self._read[task.log].stderr if task.log in self._read else Stderr()
        tail = self._tail(task)
        if isinstance(tail, Stderr):
            return earlier if tail is UNREADABLE and earlier.line else tail
        if earlier.line and is_cut(tail) and marks and marks[-1].has(tail):
            return earlier  # A long trace that is written again leaves the end of the log as it was.
        start = recent_from(tail, marks, began_at=task.log_began_at, exited_at=task.at)
        names = {task.job[1], task.log.task, *(task.spec.names if task.spec else ())}
        return Stderr(stderr_line(tail, names, start))

    def _tail(self, task: FailedTask | LiveTask) -> str | Stderr:
        """Return the end of the log, and mark it. Or return why it cannot be read."""
        now = self._reading.clock.wall()
        marks = self._marks.setdefault(task.log, _Marks())
        marks.asked_at = now
        tail = self._requested_tail(task)
        if tail is DENIED:
            self._refused_at[task.job[0]] = now
        if isinstance(tail, str) and (not marks.last or now - marks.last[-1].at >= AGAIN_SECONDS):
            marks.last.append(mark_of(tail, now))
        return tail

    def _requested_tail(self, task: FailedTask | LiveTask) -> str | Stderr:
        forwarding = self._reading.forwarding
        server = answering_server(self._settings, self._reading)
        if server is None or forwarding.is_full(server.name) or forwarding.is_frozen(server.name, task.node):
            return UNREADABLE
        try:
            with (
                forwarding.turn(server.name),
                forwarding.counting(server.name, task.node),
                NomadApi(self._settings.api_of(server, self._settings.timeout_seconds)) as api,
            ):
                return stderr_of(api, task.job[0], task.log.allocation, task.log.task, TAIL_BYTES)
        except ApiFailure as error:
            if type(error) not in self._failed and isinstance(task, FailedTask):
                log.warning("cannot read a task's stderr, so its message lacks the error error=%r", str(error))
                self._failed.add(type(error))
            return DENIED if is_refusal(error) else UNREADABLE
