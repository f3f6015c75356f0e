"""A driver for tests and load: its tasks run nothing, and last and end as configured.

The tasks live in the agent and end with it. Source: Nomad, drivers/mock.
"""

import asyncio
import itertools
from collections.abc import Sequence

from agent.client.drivers.base import (
    Driver,
    DriverError,
    ExitResult,
    TaskHandle,
    TaskSpec,
    TaskUsage,
    config_of,
    status_of,
)
from agent.config.units import parse_duration
from agent.model.driver_configs import MockConfig
from agent.model.node import DriverInfo

NAME = "mock_driver"


class MockDriver(Driver):
    """A `Driver` without processes."""

    name = NAME

    def __init__(self) -> None:
        self._pids = itertools.count(1)
        self._running: dict[int, tuple[MockConfig, asyncio.Future[ExitResult]]] = {}

    def fingerprint(self, now_text: str) -> DriverInfo:
        """Report a healthy driver."""
        return status_of(NAME, now_text)

    async def start(self, spec: TaskSpec) -> TaskHandle:
        """Start a task that runs nothing; raises DriverError if configured to."""
        config = config_of(MockConfig, spec)
        try:
            block = parse_duration(config.start_block_for)
            run_for = parse_duration(config.run_for) if config.run_for else None
        except ValueError as error:
            raise DriverError(f"config of task {spec.name!r}: {error}", recoverable=False) from error
        if block:
            await asyncio.sleep(block)
        if config.start_error:
            raise DriverError(config.start_error, recoverable=config.start_error_recoverable)
        loop = asyncio.get_running_loop()
        pid = next(self._pids)
        ended: asyncio.Future[ExitResult] = loop.create_future()
        self._running[pid] = (config, ended)
        if run_for is not None:
            loop.call_later(run_for, _end, ended, ExitResult(config.exit_code, config.exit_signal))
        return TaskHandle(driver=NAME, task_id=spec.task_id, pid=pid)

    async def wait(self, handle: TaskHandle) -> ExitResult:
        """Return how the task ended; the result is unknown if an earlier agent started it."""
        running = self._running.get(handle.pid)
        if running is None:
            return ExitResult(known=False)
        result = await running[1]
        self._running.pop(handle.pid, None)
        return result

    def signal(self, handle: TaskHandle, number: int) -> None:
        """End the task by signal *number*, after its `kill_after`."""
        running = self._running.get(handle.pid)
        if running is not None:
            config, ended = running
            delay = parse_duration(config.kill_after)
            asyncio.get_running_loop().call_later(delay, _end, ended, ExitResult(128 + number, number))

    def find(self, handle: TaskHandle) -> TaskHandle | None:
        """Return *handle* if the task runs in this agent."""
        return handle if handle.pid in self._running else None

    def usages(self, handles: Sequence[TaskHandle]) -> dict[str, TaskUsage]:
        """Return no resource use for the running tasks."""
        return {handle.task_id: TaskUsage() for handle in handles if handle.pid in self._running}


def _end(ended: asyncio.Future[ExitResult], result: ExitResult) -> None:
    if not ended.done():
        ended.set_result(result)
