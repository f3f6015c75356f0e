"""Metric filtering by `prefix_filter` and `filter_default` in the telemetry block.

The longest matching prefix decides, and a blocking rule wins a tie. If no prefix matches, `filter_default` decides.
Labels are ignored. A prefix is matched against both Nomad's dotted key (`nomad.nomad.job.`) and the exported name
(`nomad_nomad_job_`). Converting dots to underscores would make the first also match `nomad.nomad.job_summary`.

`filter_default` applies only to Nomad's series. Alerts depend on `outrider_*` series, so only an explicit rule drops
them. The registry checks each metric once, so filtering adds no cost to recording.

Source: go-metrics metrics.go (allowMetric, UpdateFilterAndLabels).
"""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Self

from telemetry.catalogue.metric import Metric

_NOMAD = "nomad_"


@dataclass(frozen=True, slots=True)
class Filters:
    """Rules over the names of metrics; without any, every metric is allowed."""

    allowed: frozenset[str] = frozenset()
    blocked: frozenset[str] = frozenset()
    default: bool = True

    @classmethod
    def from_rules(cls, prefix_filter: Iterable[str] = (), *, filter_default: bool = True) -> Self:
        """Return the filters for entries such as `+nomad.raft` and `-nomad.nomad.broker`.

        Raises ValueError if an entry has no sign or an empty prefix.
        """
        rules = tuple(prefix_filter)
        for rule in rules:
            if len(rule) < 2 or rule[0] not in "+-":
                raise ValueError(
                    f'telemetry.prefix_filter has the entry "{rule}": start it with + to publish the matching metrics, '
                    "or with - to drop them"
                )
        return cls(
            allowed=frozenset(rule[1:] for rule in rules if rule[0] == "+"),
            blocked=frozenset(rule[1:] for rule in rules if rule[0] == "-"),
            default=filter_default,
        )

    def allows(self, metric: Metric, expansion: str = "") -> bool:
        """Return whether the series of *metric*, expanded with *expansion*, are wanted."""
        name = metric.name.format(expansion)
        longest = self._longest(name, metric.dotted.format(expansion))
        if longest is None:
            return self.default or not name.startswith(_NOMAD)
        return longest not in self.blocked

    def _longest(self, name: str, dotted: str) -> str | None:
        # A blocking rule wins a tie in length, even against an allowing rule in the other spelling.
        return max(
            (p for p in self.allowed | self.blocked if name.startswith(p) or dotted.startswith(p)),
            key=lambda prefix: (len(prefix), prefix in self.blocked, prefix),
            default=None,
        )


ALLOW_ALL = Filters()
