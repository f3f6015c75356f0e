"""What really happened, as measured from outside.

Clocks and Nomad's own delays blur each outage, so it is given twice. A *certain* outage counts every doubtful moment as
working, and must be reported. A *possible* one counts it as down, and may be.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from tests.drill.judge.allowances import Terms
from tests.drill.judge.spans import Spans

JOB_DOWN = "NomadJobDown"


class Subject(NamedTuple):
    """What a message can call down. *topic* is an alert, or stands for several alerts about the same fault."""

    topic: str
    name: str = ""
    """A job as `namespace/name`, or a client."""
    group: str = ""
    """Empty if a message names only the job."""

    def __str__(self) -> str:
        name = f"{self.name} (group {self.group})" if self.group else self.name
        return name if self.topic == JOB_DOWN else f"{self.topic} {name}".strip()


@dataclass(frozen=True, slots=True)
class Outage:
    """An outage lasts until its subject works steadily again or is no longer wanted.

    `stopped` is when the service stopped. `start` is when the grace period, if any, ended. `down` has the periods in
    which nothing served.
    """

    stopped: float
    start: float
    end: float
    down: Spans
    unreported: Spans = field(default_factory=Spans)
    """Limit 3: when its client could not report, so that a crash loop may have looked like a recovery."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Obstacles:
    """When the numbered limits of docs/reference/alerts.md apply to a subject, and when a person had silenced it."""

    blind: Spans = field(default_factory=Spans)
    """Limit 1: Outrider could not see the subject. This includes the time that it needs afterwards."""
    undelivered: Spans = field(default_factory=Spans)
    """Limit 1: no message could pass. This includes the pause before the next attempt."""
    held: Spans = field(default_factory=Spans)
    """Limit 1: Alertmanager's own receiver failed, so an end that arrives afterwards can be out of date."""
    dropping: Spans = field(default_factory=Spans)
    """Limits 1 and 12: an outage that ends in this time need not be reported."""
    losing_ends: Spans = field(default_factory=Spans)
    """Limits 2, 8 and 12: an end that is due in this time may never arrive."""
    silenced: Spans = field(default_factory=Spans)
    """A person's silence covered exactly this subject's outage."""


@dataclass(frozen=True, slots=True, kw_only=True)
class SubjectTruth:
    """The history of one subject. Each sequence of outages is sorted."""

    subject: Subject
    terms: Terms
    certain: Sequence[Outage] = ()
    possible: Sequence[Outage] = ()
    unresolvable: Sequence[Outage] | None = None
    """The outages during which nothing may call the subject over, if these differ from the certain ones."""
    recorded: Spans = field(default_factory=Spans)
    """When task events show that the subject was down. Such time must be reported even if Outrider was blind."""
    released: Spans = field(default_factory=Spans)
    """When a person may have stopped the subject, or turned its alerts off."""
    obstacles: Obstacles = field(default_factory=Obstacles)


@dataclass(frozen=True, slots=True, kw_only=True)
class Truth:
    """A whole run, which was watched until `end`."""

    subjects: Sequence[SubjectTruth]
    end: float
    restarts: Spans = field(default_factory=Spans)
    """When a `serve` was stopped. Its start restarts the health that a flapping alert waits for."""
    repeating: Spans = field(default_factory=Spans)
    """Limits 7, 9 and 12: when a sender could not know what had been sent."""
    doubted: Spans = field(default_factory=Spans)
    """Limit 1: when Alertmanager was about to stop. `serve` cannot know whether it has sent an end, and repeats that."""
    unconfirmed: Spans = field(default_factory=Spans)
    """When a service took messages without confirming them, so that they are sent again."""
