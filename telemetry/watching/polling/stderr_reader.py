"""Reads the stderr of failed tasks, for the jobs whose messages may quote it. No alert waits for it."""

import logging
from typing import NamedTuple

from telemetry.alerting.evidence import Stderr, TaskLog
from telemetry.apis.nomad_api import ApiFailure, NomadApi
from telemetry.jobs.failed_tasks import FailedTask
from telemetry.nomad.reader import stderr_of
from telemetry.nomad.refusals import is_refusal
from telemetry.nomad.stderr_lines import TAIL_BYTES, stderr_line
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
DENIED = Stderr(problem="Outrider's token lacks read-logs, so it cannot quote the stderr.")
UNREADABLE = Stderr(problem="Its stderr cannot be read.")


class _Read(NamedTuple):
    failed_at: float
    read_at: float
    stderr: Stderr


class StderrReader(Asking):
    """Sends no request unless outrider.yaml sets `quote_stderr`."""

    def __init__(self, settings: ExporterSettings, reading: Reading) -> None:
        super().__init__(settings, reading)
        self._read: dict[TaskLog, _Read] = {}

    def step(self) -> float:
        """Read the logs that have a new failure. Those that were never read come first, and of these the newest."""
        region_state = self._reading.region_state
        is_on = any(default.quotes_stderr for default in self._settings.job_defaults)
        tasks = region_state.workload.failed_tasks() if region_state.workload and is_on else []
        self._read = {task.log: self._read[task.log] for task in tasks if task.log in self._read}
        self._publish()
        now = self._reading.clock.monotonic()
        due = (task for task in tasks if self._is_due(task, now))
        for task in sorted(due, key=lambda task: (task.log in self._read, -task.at))[:READS_MAX]:
            stderr = self._stderr(task)
            earlier = self._read.get(task.log)
            if stderr is UNREADABLE and earlier and earlier.stderr.line:
                stderr = earlier.stderr
            self._read[task.log] = _Read(task.at, now, stderr)
            self._publish()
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

    def _stderr(self, task: FailedTask) -> Stderr:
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
                tail = stderr_of(api, task.job[0], task.log.allocation, task.log.task, TAIL_BYTES)
        except ApiFailure as error:
            if type(error) not in self._failed:
                log.warning("cannot read a task's stderr, so its message lacks the error error=%r", str(error))
            self._failed.add(type(error))
            return DENIED if is_refusal(error) else UNREADABLE
        names = {task.job[1], task.log.task, *(task.spec.names if task.spec else ())}
        return Stderr(stderr_line(tail, names))
