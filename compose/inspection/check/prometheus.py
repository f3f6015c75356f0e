"""Checks that Prometheus responds, scrapes often enough, and has loaded the rules."""

from collections.abc import Iterator, Sequence

from alert_rules.choices.backend import Kind
from alert_rules.choices.settings import RuleSettings
from alert_rules.model.budget import WINDOW_SCRAPES
from alert_rules.model.groups import Group
from alert_rules.rule_set import rule_set
from compose.inspection.check.check import Check, Seen
from compose.inspection.check.facts import AgentFacts, Facts, PrometheusFacts
from compose.inspection.check.needed import written_rules
from compose.inspection.check.targets import agents_among, answering, with_settings
from telemetry.scrape.duration import format_duration
from telemetry.shared.finding import Weight
from telemetry.stanza import PROMETHEUS_EXPIRY_SECONDS

SCRAPES_OF_AN_EVENT = 2
"""The scrapes needed to distinguish an event from a gap.

A counter appears at its first event and expires 60 s later.
"""
AGENT_SAMPLES_MAX = 25_000
"""Samples per agent, about 2.5 MB per scrape. A real Nomad leader serves that in 0.1 s; 8 MB made `up` flap."""
HEAD_SERIES_MAX = 2_000_000
"""The number of series that fit in a Prometheus with about 8 GB of memory, at about 4 kB each."""
_LOAD = "Then run `outrider build` and load the new rules."
_CLOCK_SECONDS_MAX = 1.0
_SIGNS_OF_RULES = ("outrider:servers_expected", "Watchdog")
"""Rules that every build contains."""
_RULERS: dict[Kind | None, tuple[str, str]] = {
    Kind.VICTORIAMETRICS: (
        "vmalert",
        (
            "Start vmalert with `-rule=generated/rules/nomad.yml`. If vmalert has already loaded that file,"
            " `outrider check` cannot reach vmalert. To make vmalert reachable, set `backend.ruler` in outrider.yaml"
            " to the address of vmalert, or start VictoriaMetrics with `-vmalert.proxyURL`."
        ),
    ),
    Kind.MIMIR: ("Mimir's ruler", "Run `mimirtool rules load generated/rules/nomad.yml` for your Mimir tenant."),
}
"""The name of the program that evaluates the rules, and how to load them."""


def _subjects(facts: Facts) -> Sequence[PrometheusFacts]:
    return facts.prometheus


def _answers(prometheus: PrometheusFacts, _: Facts) -> Iterator[Seen]:
    if prometheus.error:
        yield Seen(Weight.ERROR, prometheus.url, prometheus.error)


def _backend(prometheus: PrometheusFacts, facts: Facts) -> Iterator[Seen]:
    built, found = facts.backend, prometheus.kind
    # Grafana-managed alerting can query any of the other back ends.
    if found is not None and found is not Kind.PROMETHEUS and built.kind not in {found, Kind.GRAFANA}:
        seen = f"the back end is {found.title}, but the rules were built for {built.kind.title}"
        yield Seen(Weight.ERROR, prometheus.url, seen, remedy=f"Set `backend: {found.value}` in outrider.yaml. {_LOAD}")
    elif prometheus.lists_targets and not built.remote_write:
        agents = agents_among(prometheus, facts.clusters, facts.dialect)
        if agents and not any(target.url for target in agents):
            yield Seen(
                Weight.WARNING,
                prometheus.url,
                "the agents' metrics arrive by remote write, but the rules assume that this Prometheus scrapes the agents"
                " itself",
                why="If a host fails and its scraper stops too, the alert for that host may fire late or not at all.",
                remedy=f"Set `backend: {{remote_write: true}}` in outrider.yaml. {_LOAD}",
            )


def _token_file(path: str, facts: Facts) -> Iterator[Seen]:
    if facts.token_files[path]:
        yield Seen(Weight.ERROR, path, facts.token_files[path])


def _intervals(prometheus: PrometheusFacts, facts: Facts) -> Iterator[Seen]:
    """Yield the scrape intervals that do not fit the rules, once for each job."""
    targets = agents_among(prometheus, facts.clusters, facts.dialect)
    for pool, seconds in dict.fromkeys((target.pool, target.interval_seconds) for target in targets):
        yield from _interval(seconds, f"{prometheus.url}, scrape_interval of {pool}", facts)


def _interval(seconds: float, place: str, facts: Facts) -> Iterator[Seen]:
    expected = facts.longest_scrape_interval_seconds
    duration = format_duration(seconds)
    has_verdicts = facts.settings is not None and facts.settings.needs_verdicts
    if seconds >= PROMETHEUS_EXPIRY_SECONDS / SCRAPES_OF_AN_EVENT and not has_verdicts:
        seen = (
            f"the scrape interval is {duration}, which is too long. Nomad stops exporting any counter that has not"
            f" increased for {PROMETHEUS_EXPIRY_SECONDS:g} s"
        )
        yield Seen(
            Weight.ERROR,
            place,
            seen,
            why="A counter can appear and expire between two scrapes. If Prometheus misses a counter, alerts that use"
            " the counter do not fire.",
        )
    elif seconds > expected:
        window = format_duration(facts.shortest_window_seconds)
        yield Seen(
            Weight.ERROR,
            place,
            f"the scrape interval is {duration}, but the rules were built for an interval of {format_duration(expected)}."
            f" The rules need at least {WINDOW_SCRAPES:g} scrapes within {window}",
        )
    elif 0 < seconds < expected and facts.settings is not None:
        yield Seen(
            Weight.WARNING,
            place,
            f"the scrape interval is {duration}, but outrider.yaml says {format_duration(expected)}",
            why="Alerts fire later than necessary, because the rules were built for a longer scrape interval than"
            " Prometheus uses.",
            remedy=f"Set `scrape_interval: {duration}` in outrider.yaml. Then run `outrider build` and reload Prometheus.",
        )


def _rules(prometheus: PrometheusFacts, facts: Facts) -> Iterator[Seen]:
    if facts.backend.kind is Kind.GRAFANA:
        return
    if prometheus.rules_error:
        seen = f"the list of rules cannot be read: {prometheus.rules_error}"
        remedy = (
            "Allow requests to /api/v1/rules. If a separate ruler, such as vmalert, evaluates your rules, set"
            " `backend.ruler` in outrider.yaml to the ruler's address."
        )
        yield Seen(Weight.ERROR, prometheus.url, seen, why="The rules were not checked.", remedy=remedy)
        return
    # Without the settings, we cannot know which alerts are disabled.
    wanted = facts.rules if facts.settings is not None else frozenset(_SIGNS_OF_RULES)
    lacking = sorted(wanted - {rule.name for rule in prometheus.rules})
    if lacking:
        ruler, remedy = _RULERS.get(prometheus.kind, ("Prometheus", ""))
        seen = f"{ruler} is missing {len(lacking)} of {len(wanted)} rules, including {lacking[0]}"
        yield Seen(Weight.ERROR, prometheus.url, seen, remedy=remedy)
    if facts.settings is not None:
        yield from _as_built(prometheus, facts.settings, lacking)
    for rule in prometheus.rules:
        if rule.error and rule.name in facts.rules:
            yield Seen(
                Weight.ERROR,
                f"{prometheus.url}, rule {rule.name}",
                f"the rule's last evaluation failed: {rule.error}",
                why="Alerts that depend on a failing rule cannot fire.",
                remedy="A rule usually fails because two targets have the same labels. Give each target a unique"
                " `instance` label.",
            )


def _as_built(prometheus: PrometheusFacts, settings: RuleSettings, lacking: Sequence[str]) -> Iterator[Seen]:
    """Report loaded rules whose expression or evaluation interval differs from *settings*."""
    written = written_rules(settings)
    loaded = {(rule.name, rule.expr): rule.interval_seconds for rule in prometheus.rules}
    old = sorted({name for name, _ in written - loaded.keys()} - set(lacking))
    if old:
        yield Seen(
            Weight.ERROR,
            prometheus.url,
            f"{len(old)} of {len(written)} rules in Prometheus are outdated, including {old[0]}",
            why="The loaded rules were built from other settings, or by another version of Outrider.",
            remedy="Run `outrider build --apply --merge-prometheus YOURS.yml`. Alternatively,"
            " load generated/rules/nomad.yml again.",
        )
    expected = settings.times.evaluation_interval_seconds
    fast = {rule.alert for rule in rule_set(settings).alerts if rule.group is not Group.USAGE}
    of_alerts = {loaded[rule] for rule in written & loaded.keys() if rule[0] in fast}
    for seconds in sorted(of_alerts - {expected}):
        yield Seen(
            Weight.ERROR if seconds > expected else Weight.WARNING,
            f"{prometheus.url}, interval of the rule group",
            f"the evaluation interval is {format_duration(seconds)}, but outrider.yaml says"
            f" {format_duration(expected)}",
            why="The evaluation interval affects how quickly alerts fire.",
            remedy="Load generated/rules/nomad.yml unchanged, or set `evaluation_interval` in outrider.yaml to"
            " the interval that Prometheus uses.",
        )


def _clock(prometheus: PrometheusFacts, _: Facts) -> Iterator[Seen]:
    seconds = prometheus.clock_seconds
    if seconds is not None and abs(seconds) > _CLOCK_SECONDS_MAX:
        direction = "ahead of" if seconds > 0 else "behind"
        yield Seen(
            Weight.WARNING,
            prometheus.url,
            f"Prometheus's clock is {abs(seconds):.1f} s {direction} this machine's clock",
        )


def _scraped(facts: Facts) -> Sequence[AgentFacts]:
    return [agent for agent in facts.agents if agent.scrape is not None]


def _samples(agent: AgentFacts, _: Facts) -> Iterator[Seen]:
    many = len(agent.scrape.samples) if agent.scrape is not None else 0
    if many > AGENT_SAMPLES_MAX:
        yield Seen(
            Weight.WARNING,
            agent.place,
            f"one scrape returns {many} samples (threshold: {AGENT_SAMPLES_MAX})",
        )


def _head(prometheus: PrometheusFacts, _: Facts) -> Iterator[Seen]:
    if prometheus.head_series is not None and prometheus.head_series > HEAD_SERIES_MAX:
        seen = f"Prometheus holds {prometheus.head_series} series (threshold: {HEAD_SERIES_MAX})"
        yield Seen(Weight.WARNING, prometheus.url, seen)


PROMETHEUS_CHECKS = (
    Check(
        name="prometheus",
        what="Each configured Prometheus must answer.",
        why="Without Prometheus, no alert on a metric fires.",
        remedy="Start Prometheus, or correct its address in outrider.yaml or in `--prometheus`.",
        subjects=_subjects,
        look=_answers,
    ),
    Check(
        name="backend",
        what="The `backend` setting must match your back end, such as Prometheus or VictoriaMetrics.",
        why="Rules that were built for another back end can send false pages or miss an outage.",
        remedy=f"Correct `backend` in outrider.yaml. {_LOAD}",
        subjects=with_settings,
        look=_backend,
    ),
    Check(
        name="token-files",
        what="A token file for Prometheus must contain only the token. This check skips files that cannot be read"
        " on this machine.",
        why="Prometheus sends the whole file as the token. Any extra content makes scrapes or service discovery fail.",
        remedy="Save only the token in the file, as UTF-8 without a byte order mark.",
        subjects=lambda facts: tuple(facts.token_files),
        look=_token_file,
    ),
    Check(
        name="scrape-intervals",
        what="The scrape interval in outrider.yaml must match the interval at which Prometheus scrapes the agents.",
        why="If a query's time range has too few samples, `rate()` returns a wrong result or no result.",
        remedy="Use the same `scrape_interval` in Prometheus and in outrider.yaml. If you change outrider.yaml, run `outrider build`.",
        subjects=answering,
        look=_intervals,
    ),
    Check(
        name="rules",
        what="The current rules must be loaded in Prometheus. Prometheus must evaluate the rules once every"
        " `evaluation_interval`, without errors.",
        why="An alert cannot fire if its rules are not loaded.",
        remedy="Run `outrider build --apply --merge-prometheus YOURS.yml`, or add generated/rules/nomad.yml to `rule_files` and reload Prometheus.",
        subjects=answering,
        look=_rules,
    ),
    Check(
        name="prometheus-clock",
        what="The clock of each Prometheus should be within 1 s of this machine's clock.",
        why="Alerts about expiring certificates and late heartbeats depend on Prometheus's clock.",
        remedy="Sync the clock of the Prometheus host with NTP or chrony.",
        subjects=answering,
        look=_clock,
    ),
    Check(
        name="samples",
        what="One scrape of an agent should return at most 25,000 samples.",
        why="Large scrapes are slow and can time out. The Nomad leader exports 37 samples for each job.",
        remedy="Purge dead jobs with `nomad system gc`. In Nomad's `telemetry` block, you can also set"
        " `disable_dispatched_job_summary_metrics`, or drop the `nomad.nomad.broker` metrics with `prefix_filter`."
        " If the cluster has ACLs and many clients, also set `disable_rpc_rate_metrics_labels`.",
        subjects=_scraped,
        look=_samples,
    ),
    Check(
        name="head-series",
        what="Prometheus should hold at most 2,000,000 series.",
        why="Every series uses memory. If Prometheus runs out of memory, no alert fires.",
        remedy="Find the largest targets with `topk(10, scrape_samples_scraped)`, and drop series that you do not need.",
        subjects=answering,
        look=_head,
    ),
)
