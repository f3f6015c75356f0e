"""All that the judge needs of a story that has been played. It holds plain values, and nothing of the simulation."""

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from tests.drill.judge.spans import Spans, union
from tests.stories.events import Plan, Setup
from tests.telemetry.recovery.person import Message

OPERATORS = "operators"


@dataclass(frozen=True, kw_only=True)
class Record:
    """Its times are seconds of the story. `Cluster` explains the lists of changes."""

    plan: Plan
    end: float
    facts: Mapping[tuple, Spans]
    needs: Mapping[str, str]
    """Each measured job, and the job that it needs."""
    replaced: Sequence[tuple[str, float, float]]
    restarted: Sequence[tuple[str, float]]
    promoted: Sequence[tuple[str, float]]
    scaled_in: Sequence[tuple[str, float]]
    forgotten: frozenset[str]
    received: Mapping[str, Sequence[Message]]
    """The messages of each audience."""
    attempts: Sequence[Message]
    unanswered: Sequence[Message]
    errors: Mapping[str, float]
    """Each exception in a step of `serve`, and when it first came."""
    answers: Counter
    short_steps: int

    @property
    def has_alertmanager(self):
        return self.plan.setup is not Setup.NOTIFY

    @property
    def serves(self):
        return ("first", "second") if self.plan.setup is Setup.TWO_SERVES else ("first",)

    @property
    def whole(self):
        return Spans([(0.0, self.end)])

    def when(self, fact, name=None):
        """Return when *fact* was true of *name*, or of anything."""
        if name is not None:
            return self.facts.get((fact, name), Spans())
        return union(spans for (kind, _), spans in self.facts.items() if kind is fact)

    def when_any(self, facts, name=None):
        return union(self.when(fact, name) for fact in facts)

    def names(self, fact):
        return sorted(name for kind, name in self.facts if kind is fact)
