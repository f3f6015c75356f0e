"""Limits the counters in gossip messages, so that a member can always refute a message about itself.

Incarnations and Lamport times only grow, and a member refutes a message with the next number. A message with the
highest possible number could never be refuted, so one forged packet could remove a live member forever. Counters are
therefore accepted only up to a limit that grows by one every second: a message at the limit can be refuted a second
later.

A fixed limit would not work, because once somebody has used it there is no room for answers. A limit relative to
earlier news would differ between members, which would then never agree. Real counters never come near the limit:
incarnations start at the current time in seconds and grow by one, Lamport times start at one.
"""

import msgspec

from agent.gossip.members import Liveness
from agent.gossip.wire import Alive, Dead, JoinIntent, LeaveIntent, Left, MemberState, PacketMessage, Suspect

AHEAD = 2**32
"""The distance from the clock, 136 years, so that a member whose clock is wrong by decades is accepted."""

ANSWER_ROOM = 60
"""A margin above the limit. Within it, a member accepts any message about itself, but only alive messages and join
intents about others. So if clocks differ by less than a minute, each member receives what it must refute, and all
accept the refutation."""


class Horizon:
    """The limit for the member *name*, which started at *now* with *incarnation*, its clock in seconds."""

    def __init__(self, name: str, incarnation: int, now: float) -> None:
        self._name = name
        self._began = incarnation - now

    def admits(self, news: PacketMessage, now: float) -> bool:
        """Return whether *news* can be refuted; news without a counter always can."""
        match news:
            case Alive():
                return news.incarnation <= self.latest(now, room=True)
            case Suspect() | Dead() | Left():
                return news.incarnation <= self.latest(now, room=news.name == self._name)
            case JoinIntent():
                return news.time <= self.latest(now, room=True)
            case LeaveIntent():
                return news.time <= self.latest(now, room=news.name == self._name)
            case _:
                return True

    def trim(self, state: MemberState, now: float) -> MemberState | None:
        """Return *state*, dropping an intent that exceeds the limit; None if its incarnation exceeds the limit."""
        is_own = state.name == self._name
        if state.incarnation > self.latest(now, room=is_own or state.state == Liveness.ALIVE):
            return None
        if state.intent_time > self.latest(now, room=is_own or not state.leaving):
            return msgspec.structs.replace(state, intent_time=0, leaving=False)
        return state

    def latest(self, now: float, *, room: bool) -> int:
        """Return the greatest accepted counter, with or without the *room* for answers."""
        return int(self._began + now) + AHEAD + (ANSWER_ROOM if room else 0)
