"""A state that grows by commands, as the log would apply them."""

from agent.model.command import decode, encode
from agent.state import invariants
from agent.state.fsm import apply
from agent.state.store import State

AT = 1_795_375_511_742_934_321
"""2026-11-22T19:25:11.742934321Z."""


class Log:
    """Each command has an id of its own, and comes *step_ns* after the one before."""

    def __init__(self, at=AT, step_ns=0):
        self.state, self.at, self.step_ns = State(), at, step_ns

    def __call__(self, command_type, **fields):
        index = self.state.index + 1
        command = command_type(**{"request_id": f"request-{index}", "at": self.at, **fields})
        applied = apply(self.state, index, decode(encode(command)))
        self.state = applied.state
        invariants.check(self.state)
        self.at += self.step_ns
        return applied
