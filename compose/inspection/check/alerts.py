"""Works out whether each alert can fire, and if not why, from its expression and the available series."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from alert_rules.choices.backend import Kind
from alert_rules.choices.settings import RuleSettings
from alert_rules.model.rule_types import AlertRule
from alert_rules.queries.dialect import CLIENT_ROLE, EXPORTER_ROLE, ONLY_CLIENT_ROLE
from alert_rules.reach import Reach
from alert_rules.rule_set import rule_set
from compose.inspection.check.check import some
from compose.inspection.check.exporters import exporters_of
from compose.inspection.check.facts import AgentFacts, Facts, PrometheusFacts
from compose.inspection.check.received import lost_series
from compose.inspection.check.silent import has_exporter, silent_alerts
from compose.inspection.check.targets import answering, selector_of, takes
from telemetry.catalogue import CATALOGUE, Metric, Presence, Role
from telemetry.catalogue.comparison import is_made_by, is_required
from telemetry.catalogue.conditions import TEST_JOB_DENIED, TEST_JOB_FAILED_STEP

_RULED_OUT = "it does not apply to your `expected_servers`, or to your thresholds under `rules`, in outrider.yaml"
_NOT_RECEIVED, _NOT_EXPORTED = "the rules do not receive ", "nothing exports "
_EXPORTER = "`serve` "


@dataclass(frozen=True, slots=True)
class Coverage:
    """Whether one alert can fire. *reasons* explain why it cannot, and *limits* list the cases that it misses."""

    alert: str
    reasons: tuple[str, ...] = ()
    limits: tuple[str, ...] = ()

    @property
    def text(self) -> str:
        """The coverage as a table row."""
        if self.reasons:
            return f"{self.alert:<32} cannot fire: {'; '.join(self.reasons)}"
        return f"{self.alert:<32} {'limited: ' + '; '.join(self.limits) if self.limits else 'works'}"


def verdicts(facts: Facts, settings: RuleSettings) -> Iterator[Coverage]:
    """Yield a Coverage for each alert of *settings*, with the reasons from every Prometheus and region."""
    asked = answering(facts)
    needs = {alert: f"needs {each.needs}" for each in silent_alerts(facts) for alert in each.alerts}
    rules = rule_set(settings)
    lacks = [
        _Lacks(prometheus, region, facts)
        for prometheus in asked
        for region in [each.name for each in facts.regions] or [""]
    ]
    reaches = [Reach(rules, each.reason) for each in lacks]
    strict = [Reach(rules, each.reason_or_limit) for each in lacks if each.has_gaps]
    for rule in rules.alerts:
        reasons: dict[str, None] = {}
        for prometheus in asked if rule.has_rule and facts.backend.kind is not Kind.GRAFANA else ():
            reasons |= dict.fromkeys(_of_rule(rule.alert, prometheus))
        for reach in reaches:
            can_fire, lacking = reach.can_fire(rule)
            if not can_fire:
                known = needs.get(rule.alert)
                reasons |= dict.fromkeys([known] if known else lacking or [_RULED_OUT])
        limits = () if reasons else _limits(rule, strict)
        yield Coverage(rule.alert, tuple(_together(reasons)) if asked else ("no Prometheus was checked",), limits)


def _limits(rule: AlertRule, strict: Iterable[Reach]) -> tuple[str, ...]:
    """Return the exporter gaps that can keep *rule* from firing."""
    reasons = (reason for reach in strict for reason in reach.can_fire(rule)[1])
    return tuple(dict.fromkeys(reason for reason in reasons if reason.startswith(_EXPORTER)))


def _together(reasons: Iterable[str]) -> Iterator[str]:
    """Yield *reasons*, merging the series that are missing for the same reason."""
    left = list(reasons)
    for words in (_NOT_RECEIVED, _NOT_EXPORTED):
        names = [reason.removeprefix(words) for reason in left if reason.startswith(words)]
        left = [reason for reason in left if not reason.startswith(words)]
        if names:
            yield words + some(names)
    yield from left


def _of_rule(alert: str, prometheus: PrometheusFacts) -> Iterator[str]:
    """Yield why the rule itself does not work in *prometheus*."""
    loaded = [rule for rule in prometheus.rules if rule.name == alert]
    if not loaded:
        yield f"the alerting rule is not loaded at {prometheus.url}"
    yield from (f"the rule cannot be evaluated: {rule.error}" for rule in loaded if rule.error)


class _Lacks:
    """Explains why the rules are missing a series, for one Prometheus and region."""

    def __init__(self, prometheus: PrometheusFacts, region: str, facts: Facts) -> None:
        self._prometheus = prometheus
        self._facts = facts
        self._agents = [agent for agent in facts.agents if not region or agent.region == region]
        self._lost = lost_series(prometheus, facts)
        self._has_exporter = any(has_exporter(each, facts) for each in facts.regions if each.name == region)
        self._gaps = [each.gaps() for each in exporters_of(prometheus, facts, region) if each.target.health == "up"]
        """The gaps of each running exporter in the region."""

    @property
    def has_gaps(self) -> bool:
        """Whether any exporter has a gap."""
        return any(self._gaps)

    def reason_or_limit(self, name: str, role: str) -> str:
        """Return the same as `reason`, but treat an incomplete series as missing."""
        entry = CATALOGUE.find(name)
        return self.reason(name, role) or (self._unseen(entry.metric, name, in_part=True) if entry else "")

    def reason(self, name: str, role: str) -> str:
        """Return why the series *name* is missing from targets with *role*; "" if it exists or may appear later."""
        if role and not any(takes(self._facts.dialect, role, target) for target in self._prometheus.targets):
            return self._no_target(role)
        entry = CATALOGUE.find(name)
        if entry is None or not entry.metric.exporter & (Role.AGENT | Role.EXPORTER):
            return ""
        if self._facts.is_test_job_off and entry.metric in (TEST_JOB_FAILED_STEP, TEST_JOB_DENIED):
            return "`serve.test_job` is not set in outrider.yaml"
        if name in self._lost:
            return f"{_NOT_RECEIVED}{name}"
        if unseen := self._unseen(entry.metric, name, in_part=False):
            return unseen
        return "" if self._is_exported(entry.metric, name) else f"{_NOT_EXPORTED}{name}"

    def _unseen(self, metric: Metric, name: str, *, in_part: bool) -> str:
        """Return why no exporter sees *metric*; "" if one does, or if an agent exports it too."""
        if not self._gaps or not metric.exporter & Role.EXPORTER or self._is_of_an_agent(metric, name):
            return ""
        if self._prometheus.exporter_views_error:
            return "Outrider could not query Prometheus for the status of `serve`"
        texts = [
            [gap.text for gap in gaps if metric in gap.metrics and (in_part or gap.is_total)] for gaps in self._gaps
        ]
        return _EXPORTER + ", and ".join(texts[0]) if all(texts) else ""

    def _no_target(self, role: str) -> str:
        if role == EXPORTER_ROLE:
            return "Prometheus does not scrape `outrider serve`"
        if role in {CLIENT_ROLE, ONLY_CLIENT_ROLE} and not self._facts.clients:
            return "there are no clients"
        return f"no target matches {selector_of(role, self._facts.dialect)}"

    def _is_exported(self, metric: Metric, name: str) -> bool:
        """Return whether an agent or exporter exports *metric*, or will after an event."""
        if self._has_exporter and metric.exporter & Role.EXPORTER:
            return True
        return self._is_of_an_agent(metric, name)

    def _is_of_an_agent(self, metric: Metric, name: str) -> bool:
        return any(_may_export(agent, metric, name) for agent in self._agents if agent.roles & metric.exporter)


def _may_export(agent: AgentFacts, metric: Metric, name: str) -> bool:
    """Return whether *agent* exports the series *name*, or may do so as leader or after an event."""
    state = agent.state()
    if not is_made_by(metric, state):
        return False
    is_lasting = metric.present is Presence.WHEN_CONFIGURED or is_required(metric, state)
    return agent.scrape is None or not is_lasting or name in agent.scrape.names
