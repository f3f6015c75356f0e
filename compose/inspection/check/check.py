"""Defines a check: its subjects, its purpose, and the default remedy for its findings."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from compose.inspection.check.facts import Facts
from compose.inspection.check.remedies import in_a_job, self_managed
from telemetry.shared.commands import with_place
from telemetry.shared.finding import Finding, Weight


@dataclass(frozen=True, slots=True)
class Seen:
    """A problem that a check found in one subject. If empty, *why* and *remedy* default to the check's values."""

    weight: Weight
    place: str
    seen: str
    why: str = ""
    remedy: str = ""
    metric: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Check:
    """One check, a pure function over facts.

    *subjects* returns the items to check, and *look* yields the problems of one item. *what*, *why* and *remedy* are
    sentences for the reference page. Raises ValueError if the name is not one word or a sentence has no full stop.
    """

    name: str
    what: str
    why: str
    remedy: str
    subjects: Callable[[Facts], Sequence[Any]]
    look: Callable[[Any, Facts], Iterable[Seen]]
    alerts: tuple[str, ...] = ()
    """The alerts that report the same fault of the cluster. They may wait longer, or have a higher threshold."""

    def __post_init__(self) -> None:
        if not self.name.replace("-", "").isalpha() or not self.name.islower():
            raise ValueError(f"check {self.name!r}: the name must be lower-case words separated by hyphens")
        for text in (self.what, self.why, self.remedy):
            if not text.endswith("."):
                raise ValueError(f"check {self.name!r}: {text!r} is not a sentence")

    def findings(self, facts: Facts) -> Iterator[Finding]:
        """Yield the findings for every subject."""
        for subject in self.subjects(facts):
            for seen in self.look(subject, facts):
                remedy = seen.remedy or self.remedy
                remedy = in_a_job(remedy) if facts.job else self_managed(remedy)
                yield Finding(
                    check=self.name,
                    weight=seen.weight,
                    place=seen.place,
                    seen=seen.seen,
                    why=seen.why or self.why,
                    remedy=with_place(remedy, facts.place_of(subject)),
                    metric=seen.metric,
                )


def looked_at(checks: Iterable[Check], facts: Facts) -> tuple[list[Finding], int]:
    """Return all findings of *checks*, and how many subjects were looked at."""
    findings: list[Finding] = []
    things = 0
    for check in checks:
        findings += check.findings(facts)
        things += len(check.subjects(facts))
    return findings, things


def counted(number: int, noun: str) -> str:
    """Return *number* with *noun*, in the plural unless it is 1."""
    return f"{number} {noun}{'s' * (number != 1)}"


def some(names: Sequence[str], shown: int = 3) -> str:
    """Return the first few of *names*, and how many more there are."""
    more = f" and {len(names) - shown} more" if len(names) > shown else ""
    return ", ".join(names[:shown]) + more
