"""Keeps an alert on metrics firing while a worse fault hides its evidence.

Prometheus resolves an alert whose expression returns nothing, also if the agent has died of the fault. So the result of
the expression is recorded, and that rule repeats its last value while the state is unknown.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from telemetry.scrape.duration import format_duration

_GAP_SECONDS = 120.0
"""A firing alert outlasts a gap of this length in its recorded condition, as when Prometheus restarts."""
_STEPS = 8
"""At how many moments of its `for` a condition is looked up."""


@dataclass(frozen=True, slots=True)
class Unknown:
    """A state in which an empty result does not prove a recovery."""

    words: str
    """Completes the sentence "It keeps firing while"."""
    clause: str
    """The `and` and `unless` clauses that select the alerts in this state."""
    is_late: bool = False
    """Whether the clause can match only after the evidence has gone. `up` changes in the same scrape."""


def _down(selector: str) -> str:
    """A target counts as down for another minute, because a restarted agent needs time to export all series."""
    return f"min_over_time({selector}[1m]) == 0"


def _in_region(expr: str) -> str:
    return f"and on (cluster, region) ({expr})"


TARGET_DOWN = Unknown("its target is down", f"and on (cluster, region, instance) {_down('up')}")
ITS_SERVER_DOWN = Unknown("its server is down", "and on (cluster, region, instance) " + _down('up{role="server"}'))
ANY_SERVER_DOWN = Unknown("a server is down", _in_region(_down('up{role="server"}')), is_late=True)
ITS_SERVE_DOWN = Unknown("its `serve` is down", "and on (cluster, region, instance) " + _down('up{role="exporter"}'))
SERVE_DOWN = Unknown(
    "`serve` is down", _in_region('max by (cluster, region) (min_over_time(up{role="exporter"}[1m])) == 0')
)
NO_STEADY_LEADER = Unknown(
    "no server has led for a minute, for an hour at most",
    _in_region(
        "present_over_time(outrider:leader[1h])"
        " unless on (cluster, region) (outrider:leader and outrider:leader offset 1m)"
    ),
    is_late=True,
)


def in_words(states: Sequence[Unknown]) -> str:
    """Return the sentence about *states* for comments and the manual."""
    return f"It keeps firing while {', or while '.join(state.words for state in states)}."


def kept(series: str, states: Sequence[Unknown], *, for_seconds: float, late_seconds: float) -> str:
    """Return PromQL for the last value of *series*, for the firing alerts that are in one of *states*."""
    recent = f"({series} or last_over_time({series}[{format_duration(late_seconds)}]))"
    unknown = " or ".join(f"({recent if state.is_late else series} {state.clause})" for state in states)
    if not for_seconds:
        return unknown
    # An alert that is only pending must not fire without evidence.
    return f"({unknown}) and {_has_fired(series, for_seconds)}"


def _has_fired(series: str, for_seconds: float) -> str:
    """Return PromQL for the conditions that began *for_seconds* ago or earlier, and were true for half that long.

    The subquery measures time. A count of the samples would fall short in a Prometheus that skips evaluations.
    """
    began = f"present_over_time({series}[{format_duration(_GAP_SECONDS)}] offset {format_duration(for_seconds)})"
    step_seconds = max(for_seconds // _STEPS, 1.0)
    needed_steps = int(for_seconds / 2 / step_seconds)
    window = f"{format_duration(for_seconds + _GAP_SECONDS)}:{format_duration(step_seconds)}"
    return f"{began} and count_over_time({series}[{window}]) >= {needed_steps}"
