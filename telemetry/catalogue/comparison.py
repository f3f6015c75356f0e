"""Checks that every scraped sample is in the catalogue, and that every required metric is scraped.

The functions are pure: they take a scrape and the agent's state, and return findings.
"""

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from enum import Enum

from telemetry.catalogue import raft
from telemetry.catalogue.cardinality import Per, per
from telemetry.catalogue.catalogue import CATALOGUE, Catalogue, Entry
from telemetry.catalogue.metric import Kind, Metric, Presence, Role
from telemetry.shared.finding import Finding, Weight
from telemetry.shared.nomad_version import is_older
from telemetry.shared.scraped import Sample, Scrape

CHECK = "catalogue"

GIVEN_LABELS = frozenset({"host", "quantile", "le"})
"""Labels that the format or the setting `disable_hostname = false` adds to a series of any metric."""

CALLER = "identity"
"""The label that identifies the caller when Nomad has ACLs enabled."""

SETTLED_SECONDS = {Presence.ALWAYS: 15.0, Presence.LEADER_ONLY: 60.0, Presence.FOLLOWER_ONLY: 15.0}
"""How long an agent must be in its state before a metric is required.

Nomad refreshes some gauges every 10 s, and the leader runs some tasks once a minute.
"""

_PEER_IN_NAME = re.compile(r"(.+)_[0-9a-f]{8}(?:_[0-9a-f]{4}){3}_[0-9a-f]{12}(_sum|_count)?\Z")


class Problem(Enum):
    """A kind of mismatch between a scrape and the catalogue. The value is printed next to its count."""

    UNKNOWN = "unknown"
    KIND = "wrong kind"
    LABELS = "other labels"
    MISSING = "missing"


@dataclass(frozen=True, slots=True, kw_only=True)
class AgentState:
    """The state of the scraped agent.

    *seconds* is its uptime and *leads_seconds* its time as leader. *servers* counts the servers in its region.
    *is_outrider* distinguishes our agent from Nomad. *version* is the Nomad version, or "" if unknown.
    """

    place: str
    roles: Role
    is_leader: bool = False
    seconds: float = 0.0
    leads_seconds: float = float("inf")
    servers: int = 3
    is_outrider: bool = True
    version: str = ""


@dataclass(frozen=True, slots=True)
class Difference:
    """One mismatch: its kind and its finding."""

    problem: Problem
    finding: Finding


def compare(scrape: Scrape, state: AgentState, catalogue: Catalogue = CATALOGUE) -> list[Difference]:
    """Return each difference between *scrape* and *catalogue* once, with missing metrics last."""
    found: dict[tuple[Problem, str], Difference] = {}
    for sample in scrape.samples:
        for difference in _of_sample(sample, scrape, state, catalogue):
            found.setdefault((difference.problem, difference.finding.metric), difference)
    seen = seen_names(scrape, catalogue)
    for metric in required(state, catalogue):
        for name in sorted(set(metric.names) - seen):
            found[Problem.MISSING, name] = _missing(name, metric, state)
    return list(found.values())


def required(state: AgentState, catalogue: Catalogue = CATALOGUE) -> Iterator[Metric]:
    """Yield the metrics that the agent must show in this state, as `present` says."""
    return (metric for metric in catalogue if is_required(metric, state))


def is_required(metric: Metric, state: AgentState) -> bool:
    """Return whether the agent must show *metric* in this state."""
    if not state.roles & metric.exporter or not is_made_by(metric, state):
        return False
    seconds = min(state.seconds, state.leads_seconds) if metric.present is Presence.LEADER_ONLY else state.seconds
    if seconds < SETTLED_SECONDS.get(metric.present, float("inf")):
        return False
    # A single server neither sends nor receives Raft heartbeats.
    if state.servers < 2 and (per(metric) is Per.PEER or metric is raft.LEADER_LAST_CONTACT):
        return False
    match metric.present:
        case Presence.LEADER_ONLY:
            return Role.SERVER in state.roles and state.is_leader
        case Presence.FOLLOWER_ONLY:
            return Role.SERVER in state.roles and not state.is_leader and state.servers > 1
        case _:
            return metric.present is Presence.ALWAYS


def seen_names(scrape: Scrape, catalogue: Catalogue = CATALOGUE) -> frozenset[str]:
    """Return the catalogue names found in *scrape*, expanded and without suffixes."""
    found = set()
    for name in scrape.names:
        entry, _ = find_scraped(name, catalogue)
        if entry is not None:
            found.add(entry.metric.name.format(entry.expansion))
    return frozenset(found)


def find_scraped(name: str, catalogue: Catalogue = CATALOGUE) -> tuple[Entry | None, bool]:
    """Return the entry for a scraped name, and whether the name contains a peer ID.

    Nomad exports each Raft peer series twice: with the label `peer_id`, and with the ID in the name.
    """
    entry = catalogue.find(name)
    if entry is not None:
        return entry, False
    found = _PEER_IN_NAME.match(name)
    base = catalogue.find(found[1] + (found[2] or "")) if found else None
    return (base, True) if base is not None and "peer_id" in base.metric.labels else (None, False)


def unseen(states: Iterable[tuple[AgentState, Scrape]], catalogue: Catalogue = CATALOGUE) -> dict[str, Presence]:
    """Return the names that these agents can export but no scrape contains, each with its `Presence`."""
    pairs = list(states)
    seen = frozenset[str]().union(*(seen_names(scrape, catalogue) for _, scrape in pairs))
    makes = {(state.roles, state.is_outrider): state for state, _ in pairs}.values()
    return {
        name: metric.present
        for metric in catalogue
        for state in makes
        if state.roles & metric.exporter and is_made_by(metric, state)
        for name in (metric.exported_names if state.is_outrider else metric.names)
        if name not in seen
    }


def is_made_by(metric: Metric, state: AgentState) -> bool:
    """Return whether this kind and version of agent can export *metric*."""
    if state.is_outrider:
        return metric.exported
    return not metric.name.startswith("outrider_") and not is_older(state.version, metric.oldest_nomad)


def _of_sample(sample: Sample, scrape: Scrape, state: AgentState, catalogue: Catalogue) -> Iterator[Difference]:
    entry, names_peer = find_scraped(sample.name, catalogue)
    if entry is None:
        yield _difference(Problem.UNKNOWN, state, sample.name, "is not in the catalogue")
        return
    metric = entry.metric
    kind = _declared(sample.name, scrape)
    # The exposition format allows an undeclared type, so that is not a mismatch.
    if kind not in {None, metric.kind.value, Kind.UNTYPED.value}:
        seen = f"is a {kind}, but the catalogue says {metric.kind.value}"
        yield _difference(Problem.KIND, state, sample.name, seen, metric)
    own = set(sample.labels) - GIVEN_LABELS
    further = own - set(metric.labels)
    if metric.labelled_by_caller and not state.is_outrider:
        further -= {CALLER}
    if metric.labelled_by_job:
        further = set()
    # The exporter leaves out the empty labels of a job, such as `team`.
    may_be_short = metric.exporter is Role.EXPORTER and "job" in metric.labels
    is_short = sample.name.startswith("outrider_") and own != set(metric.labels) and not may_be_short
    if further or (is_short and not names_peer):
        seen = f"has the labels {_words(own)}, but the catalogue says {_words(metric.labels)}"
        yield _difference(Problem.LABELS, state, sample.name, seen, metric)


def _missing(name: str, metric: Metric, state: AgentState) -> Difference:
    what = {Presence.LEADER_ONLY: "a leader", Presence.FOLLOWER_ONLY: "a follower"}
    return _difference(
        Problem.MISSING, state, name, f"is missing, but {what.get(metric.present, 'this agent')} must export it", metric
    )


_SAID = {
    Problem.UNKNOWN: (
        "Rules and panels can only use metrics that are in the catalogue.",
        "Add it to telemetry/catalogue, or drop it with metric_relabel_configs in Prometheus.",
    ),
    Problem.KIND: (
        "A rule that was written for one metric type gives wrong results on another.",
        "Correct the kind of {} in telemetry/catalogue, and the rules that use it.",
    ),
    Problem.LABELS: (
        "Rules match and group by the labels in the catalogue.",
        "Correct the labels of {} in telemetry/catalogue, or drop the label in Prometheus.",
    ),
    Problem.MISSING: (
        "Alerts that use this metric never fire, and its panels stay empty.",
        "Check prefix_filter and filter_default in the agent's telemetry block. If they allow the metric, correct its `present` in telemetry/catalogue.",
    ),
}
"""The impact and the fix for each problem."""


def _difference(problem: Problem, state: AgentState, name: str, seen: str, metric: Metric | None = None) -> Difference:
    why, remedy = _SAID[problem]
    finding = Finding(
        check=CHECK,
        weight=Weight.WARNING if problem is Problem.UNKNOWN else Weight.ERROR,
        place=state.place,
        metric=name,
        seen=f"{name} {seen}",
        why=why,
        remedy=remedy.format(metric.name if metric else name),
    )
    return Difference(problem, finding)


def _declared(name: str, scrape: Scrape) -> str | None:
    if name in scrape.kinds:
        return scrape.kinds[name]
    return next(
        (
            scrape.kinds[base]
            for suffix in ("_sum", "_count", "_bucket")
            if (base := name.removesuffix(suffix)) in scrape.kinds
        ),
        None,
    )


def _words(labels: Iterable[str]) -> str:
    return ", ".join(sorted(labels)) or "none"
