"""Finds series that agents export but rules do not receive, because of metric relabelling or mismatched labels."""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping

from alert_rules.queries.dialect import CLUSTER, INSTANCE, REGION
from alert_rules.reach import Reach
from alert_rules.rule_set import rule_set
from compose.alertmanager_api.relabelling import name_after
from compose.inspection.check.check import Check, Seen, some
from compose.inspection.check.facts import AgentFacts, Facts, PrometheusFacts, ScrapeTarget
from compose.inspection.check.needed import series_of_agents
from compose.inspection.check.silent import has_exporter
from compose.inspection.check.targets import agents_among, roles_of, target_of, with_settings
from telemetry.catalogue import CATALOGUE, Presence, Role
from telemetry.catalogue.comparison import required
from telemetry.shared.finding import Weight

_SETTLED_SECONDS = 60.0
"""After this time, Prometheus has scraped an agent several times, even if discovery was slow."""


def lost_series(prometheus: PrometheusFacts, facts: Facts) -> frozenset[str]:
    """Return the names of the series that rules need, agents export, and the rules do not receive."""
    relabelled = {name for names in _relabelled(prometheus, facts).values() for name in names}
    return frozenset(relabelled | _missing(prometheus, facts).keys())


def _relabelled(prometheus: PrometheusFacts, facts: Facts) -> dict[str, dict[str, str]]:
    """Return the needed series that metric_relabel_configs drop or rename, as {scrape job: {old name: new name}}."""
    if facts.settings is None:
        return {}
    roles: dict[str, Role] = {}
    for target in agents_among(prometheus, facts.clusters, facts.dialect):
        roles[target.pool] = roles.get(target.pool, Role(0)) | roles_of(target, facts.dialect)
    has_own = any(agent.is_outrider for agent in facts.agents)
    found: dict[str, dict[str, str]] = {}
    for pool, configs in prometheus.relabelling.items():
        for name in sorted(series_of_agents(facts.settings)) if configs else ():
            after = name_after(name, configs)
            entry = CATALOGUE.find(name)
            is_exported = entry is not None and bool(entry.metric.exporter & roles.get(pool, Role(0)))
            if after != name and is_exported and (has_own or not name.startswith("outrider_")):
                found.setdefault(pool, {})[name] = after
    return found


def _missing(prometheus: PrometheusFacts, facts: Facts) -> dict[str, list[ScrapeTarget]]:
    """Return the needed series that reach the rules from too few targets, each with the targets that export it."""
    if prometheus.received is None or facts.settings is None:
        return {}
    exporting: dict[str, list[ScrapeTarget]] = {}
    names = series_of_agents(facts.settings)
    for agent in facts.agents:
        target = target_of(agent, prometheus, facts)
        if target is not None and target.health == "up" and _is_watched(target, facts):
            for name in names & _surely_exported(agent):
                exporting.setdefault(name, []).append(target)
    return {name: each for name, each in sorted(exporting.items()) if prometheus.received.get(name, 0) < len(each)}


def _is_watched(target: ScrapeTarget, facts: Facts) -> bool:
    """Return whether *target* is labelled with one of our clusters. Another check reports a missing label."""
    label = facts.dialect.label(CLUSTER)
    return not label or target.labels.get(label) in facts.clusters


def _surely_exported(agent: AgentFacts) -> frozenset[str]:
    """Return the series that *agent* has exported long enough to be in Prometheus, except event-driven series."""
    state = agent.state()
    if agent.scrape is None or state.seconds < _SETTLED_SECONDS:
        return frozenset()
    lasting = {metric.name for metric in required(state)}
    found = ((name, CATALOGUE.find(name)) for name in agent.scrape.names)
    return frozenset(
        name
        for name, entry in found
        if entry is not None and (entry.metric.name in lasting or entry.metric.present is Presence.WHEN_CONFIGURED)
    )


def _received(prometheus: PrometheusFacts, facts: Facts) -> Iterator[Seen]:
    relabelled = _relabelled(prometheus, facts)
    for pool, names in relabelled.items():
        renamed = [f"{name} to {after}" for name, after in names.items() if after]
        dropped = [name for name, after in names.items() if not after]
        actions = [f"drop {some(dropped)}"] * bool(dropped) + [f"rename {some(renamed)}"] * bool(renamed)
        yield _seen(
            f"{prometheus.url}, metric_relabel_configs of job {pool}",
            f"the alert rules are missing metrics, because your relabelling steps {' and '.join(actions)}",
            names,
            facts,
            "Change `metric_relabel_configs` so that it does not drop or rename the listed metrics. Look at the"
            " `drop`, `keep` and `replace` actions.",
        )
    explained = {name for names in relabelled.values() for name in names}
    missing = {name: targets for name, targets in _missing(prometheus, facts).items() if name not in explained}
    strays = [name for name in missing if name in prometheus.strays]
    if strays:
        yield _seen(
            f"{prometheus.url}, job {_pools(missing[name] for name in strays)}",
            f"the alert rules ignore {some(strays)}, because the labels of the series match no scrape target. The"
            f" series are labelled {_labels(prometheus.strays[strays[0]], prometheus, facts)}",
            strays,
            facts,
            "Remove `honor_labels: true` from the scrape job. Also remove any `metric_relabel_configs` that "
            "change the `cluster`, `region` or `instance` label.",
        )
    gone = [name for name in missing if name not in prometheus.strays]
    if gone:
        received = prometheus.received or {}
        has, should = received.get(gone[0], 0), len(missing[gone[0]])
        yield _seen(
            f"{prometheus.url}, job {_pools(missing[name] for name in gone)}",
            f"the alert rules receive {gone[0]} from {has} of the {should} agents that export it"
            + (f"; these metrics are also incomplete: {some(gone[1:])}" if gone[1:] else ""),
            [name for name in gone if not received.get(name)],
            facts,
            "Check `metric_relabel_configs`, `params` and `metrics_path` in the scrape job. One of these settings may"
            " drop or change the series.",
        )


def _seen(place: str, seen: str, lost: Iterable[str], facts: Facts, remedy: str) -> Seen:
    """Return a finding about missing series.

    *lost* names the series that are missing entirely. The finding is an error if an alert cannot fire without them.
    """
    silent = _silenced(frozenset(lost), facts)
    why = (
        f"Without these series, {some(silent)} cannot fire."
        if silent
        else "Alert rules may give wrong results while series are missing."
    )
    return Seen(Weight.ERROR if silent else Weight.WARNING, place, seen, why=why, remedy=remedy)


def _silenced(names: frozenset[str], facts: Facts) -> list[str]:
    """Return the alerts that lose the ability to fire if the series *names* are missing."""
    if facts.settings is None:
        return []
    rules = rule_set(facts.settings)
    has_own = any(agent.is_outrider for agent in facts.agents) or any(
        has_exporter(each, facts) for each in facts.regions
    )
    absent = "" if has_own else "outrider_"
    before = Reach(rules, lambda name, _: name if absent and name.startswith(absent) else "")
    after = Reach(rules, lambda name, role: name if name in names else before.lacks(name, role))
    return [alert.alert for alert in rules.alerts if before.can_fire(alert)[0] and not after.can_fire(alert)[0]]


def _pools(targets: Iterable[Iterable[ScrapeTarget]]) -> str:
    return some([pool for pool, _ in Counter(target.pool for each in targets for target in each).most_common()])


def _labels(stray: Mapping[str, str], prometheus: PrometheusFacts, facts: Facts) -> str:
    """Describe the labels of the series *stray* that match no target."""
    targets = agents_among(prometheus, facts.clusters, facts.dialect)
    labels = facts.dialect.grouping((CLUSTER, REGION, INSTANCE))
    wrong = [each for each in labels if stray.get(each, "") not in {target.labels.get(each, "") for target in targets}]
    return " and ".join(f'{each}="{stray.get(each, "")}"' for each in wrong or labels)


RECEIVED_CHECKS = (
    Check(
        name="series",
        what="Prometheus must store the series that the alert rules need, from every agent. Each series must have"
        " the labels of its scrape target.",
        why="The alert rules match each series to its scrape target by the labels `cluster`, `region` and `instance`.",
        remedy="Remove `honor_labels` from the scrape job. Also make sure that `metric_relabel_configs` does not"
        " drop or change any series that the alert rules need.",
        subjects=with_settings,
        look=_received,
    ),
)
