"""Healing: a server whose last record was damaged must not vote until a leader has replicated the entry again.

It may have acknowledged that entry. With its vote, a majority could elect a leader that never had it. So it only
follows, and acknowledges what it really holds. It is healed as soon as one of these is true:

- A leader or a snapshot vouches for its log up to the last index that can be lost. A leader that was elected without
  this server has everything that was committed, so it sends the lost entry or proves that it was not committed.
- One record was lost, and a leader replaces an entry before it. The lost one would have been replaced too.
- A leader vouches for an entry of a later term than any that can be lost. That would have replaced them too.

An acknowledgement from before the damage still counts. The leader that counts it has the entry, and it cannot be lost
while that leader or another server of its majority lives. If none does, nobody is elected.

Source: Alagappan et al., "Protocol-Aware Recovery for Consensus-Based Storage", FAST 2018.
"""

import logging
import math

from agent.consensus.raft_log import REMEDY, RaftLog
from agent.errors import ConfigError
from telemetry.shared.clock import Clock

_FIRST_REMINDER_SECONDS = 5.0
"""A group that starts together has a leader by then."""

_REMIND_SECONDS = 60.0
"""The interval between log messages that say that this server is still waiting."""

_LED = "and waiting for the leader's log to grow past the damaged entries: the next writes repair this log"
_UNLED = (
    "and there is no leader: start the other servers. A leader needs a majority of servers that run and are not "
    "recovering. If too few are left, stop all servers, back up their data directories, and list the servers in "
    "raft/peers.json on each. That discards the damaged entries"
)


class Healing:
    """Tracks the recovery of a damaged *log*. Belongs to the Raft thread."""

    def __init__(self, log: RaftLog, clock: Clock, logger: logging.Logger) -> None:
        self._log, self._clock, self._logger = log, clock, logger
        self._held = False
        self._replaced_at = math.inf
        self._remind_at = clock.monotonic() + _FIRST_REMINDER_SECONDS
        self._warn(
            "recovering: the end of the log was damaged, and this server neither votes nor stands for election until a "
            "leader has replicated it"
        )

    def vouched(self, index: int, term: int) -> None:
        """Note that a leader or a snapshot confirms the log up to *index*, which has *term*."""
        damage = self._log.damage
        if damage is not None and (index >= min(damage.lost_index, self._replaced_at) or term > damage.term):
            self._held = True

    def replaced(self, index: int) -> None:
        """Note that a leader replaced the entries from *index* on.

        This proves nothing if several records were lost, because one of them may have replaced those entries too.
        """
        if self._log.damage is not None and self._log.damage.single:
            self._replaced_at = min(self._replaced_at, index)

    def settle(self) -> None:
        """End the recovery, durably, if the log is whole again."""
        if self._held:
            self._log.heal()
            self._held = False
            template = "raft: healed: the lost entries are restored, and this server votes again last_index=%d"
            self._logger.warning(template, self._log.last_index)

    def accept_loss(self) -> None:
        """End the recovery because an operator accepts the loss of the entries."""
        self._warn("healed: recovery with peers.json discarded the damaged entries")
        self._log.heal()

    def remind(self, *, led: bool) -> None:
        """Log now and then what this server waits for."""
        if self._log.damage is not None and self._clock.monotonic() >= self._remind_at:
            self._remind_at = self._clock.monotonic() + _REMIND_SECONDS
            self._warn(f"recovering, {_LED if led else _UNLED}")

    def _warn(self, what: str) -> None:
        if (damage := self._log.damage) is not None:
            template = "raft: %s file=%s offset=%d lost_index=%d last_index=%d"
            self._logger.warning(template, what, damage.file, damage.offset, damage.lost_index, self._log.last_index)

    def require_snapshot(self, *, there: bool) -> None:
        """Raise ConfigError if the whole log was lost and there is no snapshot to start from."""
        damage = self._log.damage
        if damage is not None and damage.kept_index == 0 and not there:
            raise ConfigError(
                f"{damage.file}: offset {damage.offset}: the only record of the Raft log was damaged, and there is no "
                f"snapshot; {REMEDY}"
            )

    def require_peers(self) -> None:
        """Raise ConfigError when this server is recovering; called where no other server votes."""
        damage = self._log.damage
        if damage is not None:
            raise ConfigError(
                f"{damage.file}: offset {damage.offset}: the last record of the Raft log was damaged, entry "
                f"{damage.lost_index} may be lost, and there is no other voter to heal it from; restore the data "
                "directory, or discard the entry: put a peers.json that lists only this server beside the file"
            )
