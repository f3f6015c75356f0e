"""A received message, reduced to what it claims."""

from dataclasses import dataclass

from tests.drill.judge.truth import Subject


@dataclass(frozen=True, slots=True, kw_only=True)
class Notification:
    """One message to one receiver. The messages with the same *incident* are updates of each other."""

    at: float
    incident: str
    title: str
    down: frozenset[Subject] = frozenset()
    over: frozenset[Subject] = frozenset()
    facts: frozenset[str] = frozenset()
    """Whatever else would be news: its severity, its cause, and the names that have no truth."""
    others: frozenset[Subject] = frozenset()
    """What else can keep the incident open, such as clients and jobs with a warning."""
    causes: frozenset[Subject] = frozenset()
    """The jobs and clients that it blames."""
    age: float = 0.0
    """How long before its arrival its sender wrote it."""
    is_silent: bool = False
    """Whether it asks the phone not to ring."""
    is_page: bool = False
    has_other_reason: bool = False
    """Whether it is about a fault that has no truth here, such as a zone. Its jobs then need not justify the page."""
    is_shared: bool = False
    is_end: bool = False
    """Whether it closes the incident, and so calls everything over that the incident has called down."""
    is_late: bool = False
    """Whether it says that it is not about the present: a page that is over, an earlier alert's end, or an expiry."""
    is_about_unseen: bool = False
    """Whether it reports afterwards that jobs were down while Outrider could not see them."""
    is_reminder: bool = False
    """Whether it says why it repeats the last message."""

    @property
    def written_at(self) -> float:
        """When its sender wrote it."""
        return self.at - self.age

    @property
    def called_over(self) -> frozenset[Subject]:
        """What it says to be working now."""
        if self.is_late:
            return frozenset() if self.is_end else self.down
        return self.over

    def names(self, subject: Subject) -> bool:
        """Return whether it calls *subject* down or over."""
        return subject in self.down or subject in self.over
