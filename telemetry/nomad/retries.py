"""The `restart` and `reschedule` blocks of a group. Pure."""

import msgspec


class Restarting(msgspec.Struct, frozen=True, gc=False):
    """With the mode "delay", a client restarts a task for ever."""

    Mode: str = "fail"


class Rescheduling(msgspec.Struct, frozen=True, gc=False):
    """Whether Nomad replaces a failed allocation."""

    Attempts: int = 0
    Unlimited: bool = False
