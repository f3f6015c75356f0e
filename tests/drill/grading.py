"""Compares a fault's expected and observed notifications. Pure. Times are seconds since the fault began."""

from collections.abc import Container, Iterable
from dataclasses import dataclass, replace
from enum import Enum

import msgspec

from alert_rules.choices.settings import SHIPPED, RuleSettings, Times
from alert_rules.rule_set import RuleSet, deadline_seconds
from tests.drill.promises import PROMISES


class Grade(Enum):
    """The outcome of a fault or of one notification. The value is shown on the scoreboard."""

    OK = "ok"
    LIMIT = "limit"
    """The notifications were wrong in the way that a known limit predicts; the note names the limit."""
    LATE = "late"
    """The notification arrived later than promised."""
    UNRESOLVED = "unresolved"
    """The notification arrived, but no "resolved" followed after the fault was healed."""
    UNEXPECTED = "unexpected"
    """The notification was not expected, arrived too often, or was resolved while the fault lasted."""
    MISSING = "missing"
    """The notification did not arrive, or a required rule did not fire."""
    SKIPPED = "skipped"
    """The fault could not be tried here; the note says why."""


_WORST_LAST = (Grade.OK, Grade.LIMIT, Grade.SKIPPED, Grade.LATE, Grade.UNRESOLVED, Grade.UNEXPECTED, Grade.MISSING)


def worst(verdicts: Iterable[Grade]) -> Grade:
    """Return the worst of *verdicts*, ok when there are none."""
    return max(verdicts, key=_WORST_LAST.index, default=Grade.OK)


@dataclass(frozen=True, slots=True, kw_only=True)
class Arrival:
    """A notification that a fault must cause, for any one of *alerts* in a region.

    *needs_seconds* is how long the fault takes to meet the alert's condition, such as a client's heartbeat TTL.
    *at_most* limits the notifications with new alerts. It exceeds 1 if several subjects may be detected in separate
    evaluations. An empty *region* means the first region. *ends_by_itself* allows a "resolved" before the fault is healed.
    *needs_rule* demands that the alert's rule fires in Prometheus, even if `serve` sends the notification.
    If a real Nomad takes a varying time to meet the condition, *logged* is what its servers then log. The time of the last such
    line replaces *needs_seconds*.
    """

    alerts: tuple[str, ...]
    needs_seconds: float = 0.0
    at_most: int = 1
    region: str = ""
    ends_by_itself: bool = False
    needs_rule: bool = False
    logged: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Expected:
    """An `Arrival` with its deadline, *within_seconds*.

    *alerts* exist in this build, and *absent* do not. If *alerts* is empty, nothing is expected.
    """

    alerts: tuple[str, ...]
    absent: tuple[str, ...]
    region: str
    within_seconds: float
    at_most: int
    ends_by_itself: bool = False
    needs_rule: bool = False


class Trace(msgspec.Struct, frozen=True, kw_only=True):
    """The timeline of one alert in one region during a fault. A time is None if it was not observed.

    `pending_at` and `firing_at` are when Prometheus first reported each state. `received_at` has the times of the
    notifications with new alerts. `resolved_at` is when the receiver had got "resolved" for all of them.
    """

    alert: str
    region: str
    severity: str = ""
    pending_at: float | None = None
    firing_at: float | None = None
    rule_fired_at: float | None = None
    """When a rule fired. `firing_at` also counts the alerts that `serve` sends itself."""
    received_at: tuple[float, ...] = ()
    resolved_at: float | None = None

    def is_resolved_before(self, seconds: float) -> bool:
        """Return whether "resolved" arrived before *seconds*."""
        return self.resolved_at is not None and self.resolved_at < seconds


class Observed(msgspec.Struct, frozen=True, kw_only=True):
    """Everything that was seen of one fault; `quiet_at` is None when alerts still fired at the end of the wait."""

    traces: tuple[Trace, ...]
    healed_at: float
    quiet_at: float | None

    @classmethod
    def nothing(cls) -> Observed:
        """Return an empty observation."""
        return cls(traces=(), healed_at=0.0, quiet_at=None)


class Line(msgspec.Struct, frozen=True, kw_only=True):
    """One expectation and its outcome, or one unexpected notification."""

    expected: tuple[str, ...]
    region: str
    within_seconds: float | None
    trace: Trace | None
    verdict: Grade
    absent: tuple[str, ...] = ()


class Judgement(msgspec.Struct, frozen=True, kw_only=True):
    """A fault's verdict, its lines, and the alerts that fired without notifying, as inhibited alerts should."""

    verdict: Grade
    lines: tuple[Line, ...]
    silent: tuple[Trace, ...]


def promised(
    arrival: Arrival, rules: RuleSet, times: Times, first_region: str, settings: RuleSettings = SHIPPED
) -> Expected:
    """Return *arrival* with its deadline from the table of promises. *rules* are built from *settings*."""
    settings = replace(settings, times=times)
    known = {rule.alert: rule for rule in rules.alerts}
    present = tuple(alert for alert in arrival.alerts if alert in known)
    promise = max((deadline_seconds(known[alert], settings, PROMISES[alert]) for alert in present), default=0.0)
    return Expected(
        alerts=present,
        absent=tuple(alert for alert in arrival.alerts if alert not in known),
        region=arrival.region or first_region,
        within_seconds=promise + arrival.needs_seconds,
        at_most=arrival.at_most,
        ends_by_itself=arrival.ends_by_itself,
        needs_rule=arrival.needs_rule,
    )


def judge(expected: Iterable[Expected], observed: Observed, side_effects: Container[str] = ()) -> Judgement:
    """Return the verdict. It is ok if each expected notification arrived once and on time, and no others arrived.

    *side_effects* are further alerts that were true in this run. Each may arrive once.
    """
    left = {(trace.alert, trace.region): trace for trace in observed.traces}
    lines = []
    for one in expected:
        # Some alerts, such as those about Prometheus itself, have no region.
        keys = [(alert, region) for alert in one.alerts for region in (one.region, "")]
        found = [left[key] for key in keys if key in left]
        received = sorted((trace for trace in found if trace.received_at), key=lambda trace: trace.received_at)
        # Among alternative alerts, the first to arrive counts. Any other is unexpected.
        trace = received[0] if received else next(iter(found), None)
        if trace is not None:
            del left[trace.alert, trace.region]
        lines.append(_line(one, trace, observed.healed_at))
    lines += [_further_line(trace, side_effects) for trace in left.values() if trace.received_at]
    silent = tuple(trace for trace in left.values() if trace.firing_at is not None and not trace.received_at)
    whole = [line.verdict for line in lines]
    if observed.quiet_at is None:
        whole.append(Grade.UNRESOLVED)
    return Judgement(verdict=worst(whole), lines=tuple(lines), silent=silent)


def limited(judgement: Judgement) -> Judgement:
    """Return *judgement* with every failure graded as a known limit."""
    lines = tuple(
        line if line.verdict is Grade.OK else msgspec.structs.replace(line, verdict=Grade.LIMIT)
        for line in judgement.lines
    )
    return Judgement(verdict=worst(line.verdict for line in lines), lines=lines, silent=judgement.silent)


def _further_line(trace: Trace, side_effects: Container[str]) -> Line:
    verdict = Grade.UNEXPECTED
    if trace.alert in side_effects and len(trace.received_at) == 1:
        verdict = Grade.UNRESOLVED if trace.resolved_at is None else Grade.OK
    return Line(expected=(), region=trace.region, within_seconds=None, trace=trace, verdict=verdict)


def _line(one: Expected, trace: Trace | None, healed_at: float) -> Line:
    return Line(
        expected=one.alerts,
        region=one.region,
        within_seconds=one.within_seconds if one.alerts else None,
        trace=trace,
        verdict=_verdict(one, trace, healed_at),
        absent=one.absent,
    )


def _verdict(one: Expected, trace: Trace | None, healed_at: float) -> Grade:
    if not one.alerts:
        return Grade.OK
    if trace is None or not trace.received_at:
        return Grade.MISSING
    if one.needs_rule and trace.rule_fired_at is None:
        return Grade.MISSING
    if len(trace.received_at) > one.at_most or (trace.is_resolved_before(healed_at) and not one.ends_by_itself):
        return Grade.UNEXPECTED
    if trace.resolved_at is None:
        return Grade.UNRESOLVED
    if trace.received_at[0] > one.within_seconds:
        return Grade.LATE
    return Grade.OK
