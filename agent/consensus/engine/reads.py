"""Linearizable reads: one round of appends confirms the leadership for all reads that wait. No disk is involved.

Each append carries the number of the newest round, and each reply carries it back. When a majority has answered a
round, no other leader was elected before that round's reads arrived. The reads are answered once the commits up to then
are applied.

A process never repeats a number, only one process leads in a term, and the engine counts only replies of its own term.
So no reply to another process's round can be taken for ours. Source: Raft dissertation (Ongaro), section 6.4.
"""

from collections import deque
from collections.abc import Collection
from dataclasses import dataclass

from agent.consensus.engine_parts import Finish
from agent.errors import OutriderError
from agent.shared.quorum import majority_index


@dataclass(frozen=True, slots=True)
class _Round:
    number: int
    index: int
    reads: list[Finish]


class ReadRounds:
    """One server's pending reads. Only `ask` and `waiting` may be used outside the Raft thread."""

    number = 0  # the newest round's number

    def __init__(self) -> None:
        self._asked: deque[Finish] = deque()
        self._out: deque[_Round] = deque()
        self._confirmed: deque[_Round] = deque()
        self._answered: dict[str, int] = {}

    @property
    def waiting(self) -> int:
        """Reads that are not in a round yet; thread-safe."""
        return len(self._asked)

    @property
    def is_due(self) -> bool:
        """Whether reads are waiting and no earlier round is still in flight."""
        return bool(self._asked) and not self._out

    def ask(self, finish: Finish) -> bool:
        """Queue a read; thread-safe. Return True if the queue was empty, so the caller must wake the Raft thread."""
        first = not self._asked
        self._asked.append(finish)
        return first

    def begin(self, commit_index: int) -> int:
        """Start a round for all waiting reads and return their count. Call this before sending the round's appends."""
        reads = [self._asked.popleft() for _ in range(len(self._asked))]
        if reads:
            self.number += 1
            self._out.append(_Round(self.number, commit_index, reads))
        return len(reads)

    def acknowledge(self, node: str, number: int) -> None:
        """Note that *node* answered, in this leader's term, a message that carried *number*."""
        self._answered[node] = max(number, self._answered.get(node, 0))

    def settle(self, others: Collection[str], applied_index: int) -> None:
        """Finish the reads whose round a majority has acknowledged. *others* are the other voters.

        A read whose index is above *applied_index* waits until that index is applied.
        """
        if self._out:
            answered = majority_index([self.number, *(self._answered.get(node, 0) for node in others)])
            while self._out and self._out[0].number <= answered:
                self._confirmed.append(self._out.popleft())
        while self._confirmed and self._confirmed[0].index <= applied_index:
            for finish in self._confirmed.popleft().reads:
                finish(b"")

    def fail(self, error: OutriderError) -> None:
        """Fail all pending reads with *error*, because this server is not the leader."""
        rounds = [*self._confirmed, *self._out]
        self._confirmed.clear()
        self._out.clear()
        asked = [self._asked.popleft() for _ in range(len(self._asked))]
        for finish in (*(finish for each in rounds for finish in each.reads), *asked):
            finish(error)
