"""How long every alert is held and kept: generated. An alert's condition is a series of its own here."""

import math
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cache, cached_property

from alert_rules.model.rule_types import AlertRule
from alert_rules.notifications import WATCHDOG
from tests.alert_rules.asking import Question, Sample
from tests.alert_rules.case import Place
from tests.alert_rules.mutation_graph import Document, RuleGraph, name_of
from tests.alert_rules.timeline import settings
from tests.alert_rules.trial import documents_of, rules_of

STEP = 5.0


@dataclass(frozen=True)
class Stand:
    """One place, what happens in it, and which of an alert's subjects fire at which time."""

    alert: str
    name: str
    place: Place
    series: Mapping[str, str]
    firing: Mapping[float, frozenset[str]] = field(default_factory=dict)


class _Apart(RuleGraph):
    """Rules of which each is tried alone: what it reads of others is given, in its own places."""

    def ancestors(self, names: Iterable[str]) -> frozenset[str]:
        """Return *names*."""
        return frozenset(names)

    def descendants(self, name: str) -> frozenset[str]:
        """Return *name*, nothing when no rule here writes it."""
        return self._names & {name}


@dataclass(frozen=True)
class YieldTrial:
    """Stands of many alerts in one Prometheus."""

    name: str
    step: float
    stands: tuple[Stand, ...]

    @cached_property
    def subjects(self) -> frozenset[str]:
        """The alerts."""
        return frozenset(stand.alert for stand in self.stands)

    @property
    def values(self) -> frozenset[str]:
        """All: whatever a wrong rule writes is held against what it should."""
        return self.subjects

    @cached_property
    def series(self) -> dict[str, str]:
        """The series of all stands."""
        found: dict[str, str] = {}
        for stand in self.stands:
            found |= stand.series
        return found

    @cached_property
    def until(self) -> float:
        """The last time that is asked about."""
        return max(moment for stand in self.stands for moment in stand.firing)

    @cached_property
    def graph(self) -> RuleGraph:
        """The shipped rules of the alerts, each with a series for its condition."""
        documents = [_with_condition(document) for document in documents_of(settings())]
        return _Apart(documents, frozenset(name_of(document) for document in documents) - self.subjects)

    def questions(self, names: Mapping[str, str], wrong: Document | None = None) -> list[Question]:
        """Return what to ask, of rules that go by other *names*."""
        return [
            Question(f'ALERTS{{alertname="{names.get(alert, alert)}",alertstate="firing"}}', moment)
            for alert, moment in self._asked(names)
        ]

    def failure(self, answers: Sequence[Sequence[Sample]], names: Mapping[str, str]) -> str | None:
        """Say what is wrong with the *answers*, None when each alert fires where and when it should."""
        return next(
            (f"{stand.alert} {stand.name}: {problem}" for stand, problem in self.problems(answers, names)), None
        )

    def problems(
        self, answers: Sequence[Sequence[Sample]], names: Mapping[str, str] | None = None
    ) -> Iterator[tuple[Stand, str]]:
        """Yield each stand at which an alert fires when it should not, or does not when it should."""
        for (alert, moment), samples in zip(self._asked(names or {}), answers, strict=True):
            for stand in self._of[alert]:
                wanted = stand.firing.get(moment)
                found = sorted(
                    sample.labels.get("instance", "") for sample in samples if stand.place.holds(sample.labels)
                )
                if wanted is not None and found != sorted(wanted):
                    yield stand, f"at {moment:g} s fires of {found}, not of {sorted(wanted)}"

    def _asked(self, names: Mapping[str, str]) -> Iterator[tuple[str, float]]:
        for alert in sorted(self.subjects & names.keys() or self.subjects):
            for moment in sorted({moment for stand in self._of[alert] for moment in stand.firing}):
                yield alert, moment

    @cached_property
    def _of(self) -> dict[str, list[Stand]]:
        found: dict[str, list[Stand]] = {}
        for stand in self.stands:
            found.setdefault(stand.alert, []).append(stand)
        return found


@cache
def held_trial() -> YieldTrial:
    """Return the trial of how long each alert is held before it fires, and kept after its condition ended."""
    rules = [rule for rule in rules_of(settings()).alerting_rules if rule.alert != WATCHDOG]
    stands = tuple(_held(rule) for rule in rules)
    return YieldTrial("alerts are held and kept, to the evaluation", STEP, stands)


def condition_of(alert: str) -> str:
    """Return the name of the series that stands for the condition of *alert*."""
    return f"condition_{alert}"


def _with_condition(document: Document) -> Document:
    return document | {"expr": condition_of(name_of(document))} if "alert" in document else document


def _held(rule: AlertRule) -> Stand:
    """Return the stand at which what an evaluation more or less would change is seen."""
    hold = math.ceil(rule.for_seconds / STEP)
    kept = rule.fallback_keep_seconds if rule.is_judged else rule.keep_firing_seconds
    fires = 2 + hold
    gone = fires + 4 + math.ceil(kept / STEP)
    steps = {fires - 1: "", fires: "i", gone - 1: "i", gone: ""}
    series = {
        f'{condition_of(rule.alert)}{{cluster="{rule.alert}",instance="i",region="held"}}': f"_x2 1x{hold + 3} stale"
    }
    firing = {step * STEP: frozenset(found) for step, found in steps.items()}
    return Stand(rule.alert, "held and kept", Place(rule.alert, "held"), series, firing)
