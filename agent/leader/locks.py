"""Releases variable locks that are not renewed. A new leader restarts each lock's TTL."""

import asyncio

import msgspec

from agent.config.units import parse_duration
from agent.errors import OutriderError
from agent.leader.surroundings import Surroundings
from agent.model.command import PutRecord
from agent.model.kinds import pack
from agent.model.records import Variable
from agent.state.store import Changes

PACE_SECONDS = 1.0


class Locks:
    """When each lock was last renewed. Belongs to one event loop."""

    def __init__(self, around: Surroundings) -> None:
        self._around = around
        self._renewed: dict[str, tuple[str, float]] = {}

    def on_changes(self, changes: Changes) -> None:
        """Start the TTL of new locks."""
        for record in changes.records:
            if isinstance(record, Variable):
                self._age(record)

    def renew(self, variable: Variable) -> bool:
        """Extend the lock of *variable*; return False if it has expired."""
        if variable.lock is None or self._age(variable) > parse_duration(variable.lock.ttl):
            return False
        self._renewed[variable.key] = variable.lock.id, self._around.clock.monotonic()
        return True

    def counts(self) -> tuple[int, int]:
        """Return how many locks are held, and how many have expired and wait for their delay."""
        state = self._around.state()
        locked = [each for key in self._renewed if (each := state.get(Variable, key)) and each.lock]
        held = sum(self._age(each) <= parse_duration(each.lock.ttl) for each in locked if each.lock)
        return held, len(locked) - held

    async def run(self) -> None:
        """Release expired locks after their delay, until cancelled."""
        self._renewed = {}
        for variable in self._around.state().all(Variable):
            self._age(variable)
        while True:
            await asyncio.sleep(PACE_SECONDS)
            for key in list(self._renewed):
                await self._check(key)

    async def _check(self, key: str) -> None:
        around = self._around
        variable = around.state().get(Variable, key)
        if variable is None or variable.lock is None:
            del self._renewed[key]
        elif self._age(variable) > parse_duration(variable.lock.ttl) + parse_duration(variable.lock.lock_delay):
            record = pack(msgspec.structs.replace(variable, lock=None))
            try:
                await around.propose(PutRecord(around.new_id(), around.now_ns(), record, variable.modify_index))
            except OutriderError as error:
                around.logger.warning("lock not released: path=%s reason=%s", variable.path, error)

    def _age(self, variable: Variable) -> float:
        now = self._around.clock.monotonic()
        if variable.lock is None:
            return 0.0
        if self._renewed.get(variable.key, ("",))[0] != variable.lock.id:
            self._renewed[variable.key] = variable.lock.id, now
        return now - self._renewed[variable.key][1]
