"""Runs one fault on one stage: inject, wait for what must arrive, see that nothing else does, heal, wait for quiet."""

import math
import random
from collections.abc import Callable, Sequence
from dataclasses import replace
from datetime import datetime
from functools import partial
from pathlib import Path
from typing import Protocol

from alert_rules.choices.settings import RuleSettings, Times
from alert_rules.model import budget
from alert_rules.rule_set import rule_set
from compose.lab.local.cluster import LocalError
from telemetry.apis.nomad_api import ApiFailure
from telemetry.shared.clock import Clock
from tests.drill.fault import Fault, Setup, SideEffect, Stage, Unable
from tests.drill.grading import Arrival, Expected, Grade, Judgement, Observed, judge, limited, promised
from tests.drill.observe import Observer
from tests.drill.scoreboard import Run
from tests.drill.stacks.running import RunningStack

_OVERTIME = 1.25
_OVERTIME_SECONDS = 20.0
"""Extra wait after the promised time, so that a late notification is graded late instead of missing."""
_DECIDE_SECONDS_MAX = 120.0
"""How long to wait for pending alerts to fire after all expected notifications have arrived."""
_CALM_SECONDS = 15.0
"""A slow stack counts as settled after no change for this long plus one evaluation interval."""
_PHASE_SECONDS_MAX = 60.0
"""A whole interval of the slowest stack."""
_FORGOTTEN_SECONDS = 75.0
"""Time until the servers' metrics no longer show a fault: counters expire after 60 s, and gossip must converge."""
_QUIET_SECONDS_MAX = 105.0
"""How long a stage may take to be quiet before a fault."""
_PREPARATIONS_MAX = 4
"""Attempts to get a quiet stage, each with a new Prometheus.

The old Prometheus would remember a startup event, such as a lease lost on a busy machine, for ten minutes.
"""


class Watched(Stage, Protocol):
    """A stage with its life cycle and its monitoring."""

    observer: Observer
    setup: Setup
    directory: Path
    stacks: Sequence[RunningStack] = ()
    """If set, these stacks replace the stage's own Prometheus."""

    @property
    def prometheus_url(self) -> str:
        """The URL of Prometheus."""

    @property
    def alertmanager_url(self) -> str:
        """The URL of Alertmanager."""

    def rule_settings(self) -> RuleSettings:
        """Return the settings that the stage's rules were generated from. The stage must be open."""

    def until(self, condition: Callable[[], bool], seconds: float) -> bool:
        """Wait up to *seconds* for *condition*, and return whether it was met."""

    def open(self) -> None:
        """Start everything and wait until it is healthy and monitored; raises Unable, LocalError or ToolError."""

    def close(self) -> None:
        """Stop everything; idempotent."""

    def wait_well(self) -> None:
        """Wait until the stage is healthy and monitored again; raises LocalError on a timeout."""

    def renew_watchers(self) -> None:
        """Restart Prometheus and Alertmanager without any data."""

    def restore(self) -> None:
        """Undo any remaining effects of a fault."""


class Unquiet(Exception):
    """Alerts fire although nothing was done to the cluster; the message names the place to look."""


class _View:
    """What one stack promises and shows. *name* is empty for the stage's own Prometheus."""

    def __init__(self, name: str, settings: RuleSettings, observer: Observer) -> None:
        self.name = name
        self.observer = observer
        self.times = times = settings.times
        self.has_serve = settings.has_serve
        self._settings = settings
        self._rules = rule_set(settings)
        self.settled_seconds = budget.promised_seconds(budget.SCRAPE, 0.0, times)
        """The longest time for a scrape, an evaluation and a notification, for a rule without `for`."""
        self._calm_seconds = min(self.settled_seconds, times.evaluation_interval_seconds + _CALM_SECONDS)

    def expected(self, arrivals: Sequence[Arrival]) -> tuple[Expected, ...]:
        region = self._settings.regions[0].name
        return tuple(promised(each, self._rules, self.times, region, self._settings) for each in arrivals)

    def has_received(self, expected: tuple[Expected, ...]) -> bool:
        received = {trace.alert for trace in self.observer.traces() if trace.received_at}
        return all(received.intersection(one.alerts) for one in expected if one.alerts)

    def has_fired(self, expected: Expected) -> bool:
        return any(
            trace.rule_fired_at is not None for trace in self.observer.traces() if trace.alert in expected.alerts
        )

    def is_decided(self) -> bool:
        """Return whether all pending alerts have fired or cleared, and Alertmanager has had time to notify."""
        return self.observer.decided_seconds() >= self._calm_seconds

    def is_quiet(self) -> bool:
        """Return whether no alert is pending or firing, and every "resolved" has arrived."""
        return self.observer.quiet_seconds() >= self._calm_seconds and not self.observer.unresolved()


class FaultRunner:
    """Runs faults on *stage*, one after the other. If *stacks* watch the stage, each of them gets a verdict."""

    def __init__(self, stage: Watched, clock: Clock, stacks: Sequence[RunningStack] = ()) -> None:
        self._stage = stage
        self._clock = clock
        self._has_stacks = bool(stacks)
        self._views = [_View(stack.name, stack.rules, stack.observer) for stack in stacks] or [
            _View("", stage.rule_settings(), stage.observer)
        ]
        self._restored_at = -math.inf

    def expected(self, fault: Fault) -> tuple[Expected, ...]:
        """Return the notifications that are promised for *fault*. With stacks, use the first stack."""
        return self._views[0].expected(fault.arrives[len(self._stage.servers)])

    def run(self, fault: Fault, number: int, rng: random.Random) -> Run:
        """Return the first of `runs`, which is the only one on a stage without stacks."""
        return self.runs(fault, number, rng)[0]

    def runs(self, fault: Fault, number: int, rng: random.Random) -> list[Run]:
        """Run *fault* at a random phase of the scrapes, using *rng*, and return a result for each stack.

        If the runs end quiet, the stage is back in its original state. Raises the same errors as `prepare`.
        """
        stage = self._stage
        stage.rng = rng
        expected = {view: view.expected(fault.arrives[len(stage.servers)]) for view in self._views}
        self.prepare()
        rounds = (view.times.scrape_interval_seconds + view.times.evaluation_interval_seconds for view in self._views)
        phase = rng.uniform(0.0, min(max(rounds), _PHASE_SECONDS_MAX))
        began = self._clock.wall() + phase
        # Start observing before the wait, so that nothing goes unjudged. Notifications from a stack's startup count
        # against its first fault.
        is_first = self._has_stacks and math.isinf(self._restored_at)
        for view in self._views:
            view.observer.begin(began, keeps_received=is_first)
        stage.wait(phase)
        logged = {each: self._times_logged(each) for each in fault.side_effects}
        try:
            fault.action.inject(stage)
            self._wait_arrived(expected, began)
            self._wait_for_duplicates(expected)
            if fault.limit:
                waiting = (view for view in self._views if not view.has_received(expected[view]))
                self._wait_arrived({view: view.expected(fault.limit.arrives) for view in waiting}, began)
            stage.wait(fault.lasts_seconds)
            stage.until(lambda: all(view.is_decided() for view in self._views), _DECIDE_SECONDS_MAX)
            healed = self._clock.wall()
            fault.action.heal(stage)
        except Unable as error:
            stage.restore()
            nothing = Observed.nothing()
            return [self._run(view, fault, number, began, nothing, _SKIPPED, str(error)) for view in self._views]
        except (LocalError, ApiFailure) as error:
            # Still judge the observations so far. The stage is not quiet, so it is not reused.
            healed, note, is_well = self._clock.wall(), str(error), False
        else:
            note, is_well = self._end(fault)
        side_effects = {each.alert for each in logged if self._times_logged(each) - logged[each] >= each.times}
        arrivals = [self._dated(each, began, healed) for each in fault.arrives[len(stage.servers)]]
        runs = []
        for view in self._views:
            quiet = self._clock.wall() - view.observer.quiet_seconds()
            observed = Observed(
                traces=view.observer.traces(),
                healed_at=round(healed - began, 3),
                quiet_at=round(max(quiet, healed) - began, 3) if is_well and view.is_quiet() else None,
            )
            judgement, remark = judge(view.expected(arrivals), observed, side_effects), note
            if (limit := fault.limit) and judgement.verdict is not Grade.OK:
                predicted = judge(view.expected(limit.arrives), observed, side_effects)
                if predicted.verdict is Grade.OK:
                    judgement = limited(judgement)
                    remark = f"limit {limit.number} of the promises: {limit.what}"
            runs.append(self._run(view, fault, number, began, observed, judgement, remark))
        return runs

    def _times_logged(self, effect: SideEffect) -> int:
        return len(self._lines_with(effect.logged))

    def _dated(self, arrival: Arrival, began: float, healed: float) -> Arrival:
        """Return *arrival* with the time that Nomad has needed in this run, if its log shows that."""
        lines = self._lines_with(arrival.logged) if arrival.logged else []
        times = (datetime.fromisoformat(line.split()[0]).timestamp() for line in lines)
        met_at = max((at for at in times if began <= at <= healed), default=None)
        return arrival if met_at is None else replace(arrival, needs_seconds=met_at - began)

    def _lines_with(self, words: str) -> list[str]:
        logs = self._stage.directory.glob("logs/server-*.log")
        return [line for log in logs for line in log.read_text("utf-8", "replace").splitlines() if words in line]

    def prepare(self) -> None:
        """Get a healthy cluster whose Prometheus and Alertmanager have no data from earlier faults.

        Rules remember events for ten minutes. A group that was notified in the last 15 minutes delays its next
        notification by its group interval. The servers' counters must expire too, because a new Prometheus would treat
        them as new events. Stacks keep their data, because a slow stack takes minutes to start. Raises Unquiet if
        alerts fire without a fault, and LocalError if the cluster is unhealthy.
        """
        if self._has_stacks:
            if self._wait_quiet(_QUIET_SECONDS_MAX * _PREPARATIONS_MAX):
                return
        else:
            self._stage.wait(max(0.0, self._restored_at + _FORGOTTEN_SECONDS - self._clock.monotonic()))
            for _ in range(_PREPARATIONS_MAX):
                self._stage.renew_watchers()
                self._stage.wait_well()
                if self._is_quiet():
                    return
        traces = (trace for view in self._views for trace in view.observer.traces())
        alerts = sorted({trace.alert for trace in traces if trace.resolved_at is None})
        raise Unquiet(f"{', '.join(alerts)} although nothing was done: see {self._stage.directory}")

    def _end(self, fault: Fault) -> tuple[str, bool]:
        """Bring the stage back to health and wait for quiet; return a note, and whether the stage is healthy."""
        try:
            self._stage.restore()
            self._restored_at = self._clock.monotonic()
            self._stage.wait_well()
        except LocalError as error:
            return str(error), False
        # Healing can trigger a notification even if the fault itself triggered none.
        self._stage.wait(max(view.settled_seconds for view in self._views))
        self._wait_quiet(fault.quiet_seconds)
        return fault.note, True

    def _run(
        self, view: _View, fault: Fault, number: int, began: float, observed: Observed, judgement: Judgement, note: str
    ) -> Run:
        return Run(
            fault=fault.name,
            what=fault.what,
            servers=len(self._stage.servers),
            clients=len(self._stage.clients),
            number=number,
            began=began,
            healed_at=observed.healed_at,
            quiet_at=observed.quiet_at,
            judgement=judgement,
            note=note,
            stack=view.name,
        )

    def _is_quiet(self) -> bool:
        """Wait until five healthy scrapes fill the rules' windows, and return whether that happened in time."""
        times = self._views[0].times
        full = 5 * times.scrape_interval_seconds + 2 * times.evaluation_interval_seconds
        # Before its first scrape a new Prometheus is quiet, too.
        self._stage.wait(full)
        return self._stage.until(lambda: self._stage.observer.quiet_seconds() >= full, _QUIET_SECONDS_MAX)

    def _wait_arrived(self, expected: dict[_View, tuple[Expected, ...]], began: float) -> None:
        """Wait until each stack has received everything, or its longest promised time plus overtime has passed."""
        for view, its in expected.items():
            promise = max((one.within_seconds for one in its if one.alerts), default=0.0)
            left = began + promise * _OVERTIME + _OVERTIME_SECONDS - self._clock.wall()
            self._stage.until(partial(view.has_received, its), left)

    def _wait_for_duplicates(self, expected: dict[_View, tuple[Expected, ...]]) -> None:
        """Wait until each required rule fires, and then until its alert would arrive if nothing inhibited it."""
        intervals = []
        for view, its in expected.items():
            for one in its:
                if one.needs_rule and view.has_serve:
                    self._stage.until(partial(view.has_fired, one), view.settled_seconds + _DECIDE_SECONDS_MAX)
                    intervals.append(view.times.group_interval_seconds)
        if intervals:
            self._stage.wait(max(intervals))

    def _wait_quiet(self, seconds: float) -> bool:
        return self._stage.until(lambda: all(view.is_quiet() for view in self._views), seconds)


def times_of(*, fast: bool) -> Times:
    """Return the default intervals, or one-second intervals if *fast*. Rules and `for` durations do not change."""
    if not fast:
        return Times()
    return Times(
        scrape_interval_seconds=1.0,
        evaluation_interval_seconds=1.0,
        group_wait_seconds=1.0,
        group_interval_seconds=2.0,
    )


_SKIPPED = Judgement(verdict=Grade.SKIPPED, lines=(), silent=())
