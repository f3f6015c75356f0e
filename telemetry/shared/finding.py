"""The result of a failed check: the problem, its location, its impact and the fix."""

from dataclasses import asdict, dataclass
from enum import Enum


class Weight(Enum):
    """How bad a finding is."""

    ERROR = "error"
    """Something does not work: rules that can never fire, panels that stay empty, a quorum that is gone."""
    WARNING = "warning"
    """Something works for now but is at risk, or works badly."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Finding:
    """One problem that a check found.

    *check* names the check. *place* is an agent and a field, or a file and a line. *metric* is the affected series, or
    "". Raises ValueError if a required text is empty.
    """

    check: str
    weight: Weight
    place: str
    seen: str
    why: str
    remedy: str
    metric: str = ""

    def __post_init__(self) -> None:
        for name in ("check", "place", "seen", "why", "remedy"):
            if not getattr(self, name):
                raise ValueError(f"a finding of {self.check!r} without {name}")

    def as_json(self) -> dict[str, str]:
        """Return the finding as a JSON-compatible dictionary."""
        return {**asdict(self), "weight": self.weight.value}
