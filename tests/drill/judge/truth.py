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
JOB_WAS_DOWN = "NomadJobWasDown"
CLIENT = "client"
WARNING = "a warning about"
"""The topics of a client that is away, and of any warning about a job."""


def topic_of(alert: str) -> str:
    """Return the topic of *alert*. A notice about a past outage is judged against the same outages as a page."""
    return JOB_DOWN if alert == JOB_WAS_DOWN else alert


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


class Loss(NamedTuple):
    """From *start* to *end*, every copy of the state was lost that had the messages after *since*."""

    since: float
    start: float
    end: float


class Mishap(NamedTuple):
    """A crash or a partition, with the time to recover from it. Or an unanswered request about the key *incident*."""

    start: float
    end: float
    incident: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Obstacles:
    """All that can delay or excuse a message about one subject. Each includes the time that Outrider needs afterwards."""

    blind: Spans = field(default_factory=Spans)
    """Outrider could not see the subject. Deadlines wait, and this time does not count towards an outage's length."""
    undelivered: Spans = field(default_factory=Spans)
    """No message could pass. Deadlines wait, and an outage that is over by then is reported late."""
    muted: Spans = field(default_factory=Spans)
    """No page was kept for later. Its deadline waits, and an outage that is over by then need not be reported."""
    silenced: Spans = field(default_factory=Spans)
    """The muted time of a person's own silence in Alertmanager. Ends wait too, and the end of others may close the key."""
    losses: Sequence[Loss] = ()
    """An incident that no state knows any more needs no end."""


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
    joined: Spans = field(default_factory=Spans)
    """When it belonged to a shared incident that had paged. Only this shows a join that no update has named."""
    obstacles: Obstacles = field(default_factory=Obstacles)


@dataclass(frozen=True, slots=True, kw_only=True)
class Truth:
    """A whole run, which was watched until `end`."""

    subjects: Sequence[SubjectTruth]
    end: float
    restarts: Spans = field(default_factory=Spans)
    """When a `serve` was stopped. Its start restarts the health that a flapping alert waits for."""
    mishaps: Sequence[Mishap] = ()
    """Each allows one more copy of a message, for each incident."""
    has_paced_updates: bool = False
    """Whether an update must report each recovery in time. Only `serve --notify` promises that."""
    has_calm_end: bool = False
    """Whether the monitoring has worked, and no silence has applied, for so long that no message is on its way."""
