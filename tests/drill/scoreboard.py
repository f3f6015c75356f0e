"""The scoreboard's data: the runs, their settings and their results. Pure.

docs/contributing/drill.md describes each field.

The whole scoreboard is saved as JSON. Every other format is rendered from the same data.
"""

import math
from collections.abc import Iterable, Sequence

import msgspec

from tests.drill.fault import Later
from tests.drill.grading import Grade, Judgement, worst

FORMAT = 1
"""Incremented when a field changes its meaning or is removed."""
_AND = " and "


class Versions(msgspec.Struct, frozen=True, kw_only=True):
    """The versions of the programs in a drill."""

    outrider: str
    python: str
    prometheus: str
    alertmanager: str


class Intervals(msgspec.Struct, frozen=True, kw_only=True):
    """The intervals of Prometheus and Alertmanager, in seconds. Rules and `for` durations are always the defaults."""

    scrape: float
    evaluation: float
    group_wait: float
    group_interval: float


class Run(msgspec.Struct, frozen=True, kw_only=True):
    """One fault on one cluster. *began* is in Unix seconds, and other times are relative to it."""

    fault: str
    what: str
    servers: int
    clients: int
    number: int
    """The repetition number, starting at 1."""
    began: float
    healed_at: float
    quiet_at: float | None
    judgement: Judgement
    note: str = ""
    nomad: str = ""
    """The version of the real Nomad that ran as every agent; empty for the agent of this suite."""
    stack: str = ""
    """The stack that is judged; empty for the cluster's own Prometheus."""

    @property
    def verdict(self) -> Grade:
        """The verdict on this run."""
        return self.judgement.verdict

    @property
    def agents(self) -> str:
        """A label for the kind of agent and the monitoring stack."""
        return agents_of(self.nomad, self.stack)

    @property
    def received_after(self) -> float | None:
        """Seconds until the first notification that was expected."""
        traces = (line.trace for line in self.judgement.lines if line.expected and line.trace is not None)
        return min((trace.received_at[0] for trace in traces if trace.received_at), default=None)


class Waiting(msgspec.Struct, frozen=True, kw_only=True):
    """A fault that cannot be injected yet, and the feature that it needs."""

    fault: str
    needs: str


class Scoreboard(msgspec.Struct, frozen=True, kw_only=True):
    """Everything about one drill."""

    format: int
    began: float
    took_seconds: float
    via: str
    seed: int
    lanes: int
    processors: int
    versions: Versions
    intervals: Intervals
    verdict: Grade
    runs: tuple[Run, ...]
    waiting: tuple[Waiting, ...]
    drills: int = 1
    """The number of drills merged into this scoreboard. Later drills may have rerun some faults."""


class Spread(msgspec.Struct, frozen=True, kw_only=True):
    """The distribution of notification latency over repeated runs, for one expectation, fault and cluster size."""

    nomad: str = ""
    fault: str
    servers: int
    alert: str
    runs: int
    received: int
    minimum: float
    median: float
    p95: float
    maximum: float
    within_seconds: float
    stack: str = ""


def agents_of(nomad: str, stack: str) -> str:
    """Return a label that names the Nomad version or Outrider's agent, and the stack if any."""
    return (f"Nomad {nomad}" if nomad else "Outrider") + (f", stack {stack}" if stack else "")


def waiting(later: Iterable[Later]) -> tuple[Waiting, ...]:
    """Return the scoreboard entries for faults that cannot be injected yet."""
    return tuple(Waiting(fault=each.name, needs=each.needs) for each in later)


def joined(earlier: Scoreboard, later: Scoreboard, *, adds: bool = False) -> Scoreboard:
    """Merge two scoreboards. Runs in *later* replace earlier runs with the same fault, agents and cluster size.

    With *adds*, earlier runs stay and the new runs continue their numbering. Raises ValueError, naming the difference,
    if the drills used different settings. The result lists the versions of both.
    """
    for field in ("via", "intervals"):
        if getattr(earlier, field) != getattr(later, field):
            raise ValueError(f"{field} of both differ: {getattr(earlier, field)} and {getattr(later, field)}")
    runs: dict[tuple[str, str, str, int], list[Run]] = {}
    for run in earlier.runs:
        runs.setdefault(_kind(run), []).append(run)
    again: dict[tuple[str, str, str, int], list[Run]] = {}
    for run in later.runs:
        again.setdefault(_kind(run), []).append(run)
    for kind, made in again.items():
        before = runs.get(kind, []) if adds else []
        last = max((run.number for run in before), default=0)
        runs[kind] = before + [msgspec.structs.replace(run, number=last + run.number) for run in made]
    whole = tuple(run for made in runs.values() for run in made)
    return msgspec.structs.replace(
        later,
        began=earlier.began,
        versions=_both(earlier.versions, later.versions),
        took_seconds=earlier.took_seconds + later.took_seconds,
        verdict=overall(whole),
        runs=whole,
        drills=earlier.drills + later.drills,
    )


def _both(earlier: Versions, later: Versions) -> Versions:
    """Return the versions of two drills, each named once."""
    ones, others = msgspec.structs.asdict(earlier), msgspec.structs.asdict(later)
    listed = {name: f"{ones[name]}{_AND}{others[name]}".split(_AND) for name in ones}
    return Versions(**{name: _AND.join(dict.fromkeys(versions)) for name, versions in listed.items()})


def _kind(run: Run) -> tuple[str, str, str, int]:
    """Return the key that repetitions of a run share."""
    return run.nomad, run.stack, run.fault, run.servers


def overall(runs: Iterable[Run]) -> Grade:
    """Return the worst verdict, ignoring skipped runs."""
    return worst(run.verdict for run in runs if run.verdict is not Grade.SKIPPED)


def spreads(runs: Sequence[Run]) -> tuple[Spread, ...]:
    """Return the spread of each expectation that was run more than once, in the order of the first runs."""
    found: dict[tuple[str, str, str, int, int], list[tuple[str, float | None, float]]] = {}
    for run in runs:
        for place, line in enumerate(run.judgement.lines):
            if not line.expected or line.within_seconds is None:
                continue
            received = line.trace.received_at[0] if line.trace is not None and line.trace.received_at else None
            alert = line.trace.alert if line.trace is not None else line.expected[0]
            found.setdefault((*_kind(run), place), []).append((alert, received, line.within_seconds))
    return tuple(_spread(key, tries) for key, tries in found.items() if len(tries) > 1)


def _spread(key: tuple[str, str, str, int, int], tries: list[tuple[str, float | None, float]]) -> Spread:
    seconds = sorted(second for _, second, _ in tries if second is not None) or [math.nan]
    return Spread(
        nomad=key[0],
        stack=key[1],
        fault=key[2],
        servers=key[3],
        alert=" or ".join(sorted({alert for alert, _, _ in tries})),
        runs=len(tries),
        received=sum(second is not None for _, second, _ in tries),
        minimum=seconds[0],
        median=quantile(seconds, 0.5),
        p95=quantile(seconds, 0.95),
        maximum=seconds[-1],
        within_seconds=tries[0][2],
    )


def quantile(ascending: Sequence[float], share: float) -> float:
    """Return the smallest value that *share* of the values do not exceed."""
    return ascending[max(0, math.ceil(share * len(ascending)) - 1)]


def to_json(board: Scoreboard) -> bytes:
    """Return the scoreboard as JSON, indented, ending in a newline."""
    return msgspec.json.format(msgspec.json.encode(board), indent=2) + b"\n"


def from_json(text: bytes) -> Scoreboard:
    """Return what `to_json` wrote; raises msgspec.MsgspecError for anything else."""
    return msgspec.json.decode(text, type=Scoreboard)
