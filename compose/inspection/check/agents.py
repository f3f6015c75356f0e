"""Checks that each agent responds and exports the metrics that rules and panels need."""

from collections.abc import Iterator, Sequence

from compose.inspection.check.check import Check, Seen, counted, some
from compose.inspection.check.facts import AgentFacts, Facts
from compose.inspection.check.targets import target_of
from telemetry.catalogue import CATALOGUE, Metric, Presence, Role
from telemetry.catalogue.comparison import required, seen_names
from telemetry.metrics.filters import Filters
from telemetry.nomad.bodies import go_seconds
from telemetry.shared.finding import Weight
from telemetry.shared.nomad_version import is_older, ordered
from telemetry.stanza import PROMETHEUS_EXPIRY_SECONDS

_CLOCK_SECONDS_MAX = 2.0
"""The Date header has a resolution of one second, and the request takes a fraction of a second."""

_METRICS_OFF = "415"

_SIGNS_OF_TLS = ("tls: ", "client certificate", "HTTPS server", ": EOF", "connection reset")
"""Parts of errors about an untrusted certificate, or about plain HTTP sent to a TLS port."""
_REACH_BY_TLS = (
    "If the agent uses TLS, set `scheme`, `ca_file`, `cert_file`, `key_file` and `server_name` under `scrape` in"
    " outrider.yaml. If you pass `--address`, use an https URL and add `--ca-cert`, `--client-cert`, `--client-key`"
    " and `--tls-server-name`."
)


def _subjects(facts: Facts) -> Sequence[AgentFacts]:
    return facts.agents


def _configured(facts: Facts) -> Sequence[AgentFacts]:
    return [agent for agent in facts.agents if agent.telemetry]


def _scraped(facts: Facts) -> Sequence[AgentFacts]:
    return [agent for agent in facts.agents if agent.scrape is not None and agent.body]


def _timed(facts: Facts) -> Sequence[AgentFacts]:
    return [agent for agent in facts.agents if agent.clock_seconds is not None]


def _answers(agent: AgentFacts, _: Facts) -> Iterator[Seen]:
    if not agent.answered:
        reason = agent.self_error or agent.scrape_error
        yield Seen(
            Weight.ERROR,
            agent.place,
            f"the agent does not answer: {reason}",
            remedy=_REACH_BY_TLS if any(sign in reason for sign in _SIGNS_OF_TLS) else "",
        )
    elif agent.self_error:
        yield Seen(
            Weight.WARNING,
            agent.place,
            f"/v1/agent/self was refused: {agent.self_error}",
            why="Outrider needs /v1/agent/self to check the agent's settings and role.",
            remedy="Put a valid token in NOMAD_TOKEN or in the token file (`serve.token_file` in outrider.yaml).",
        )


def _prometheus_metrics(agent: AgentFacts, _: Facts) -> Iterator[Seen]:
    if agent.scrape is not None or not agent.answered:
        return
    field = "telemetry.prometheus_metrics"
    if agent.telemetry.get("PrometheusMetrics") is False or _METRICS_OFF in agent.scrape_error:
        yield Seen(Weight.ERROR, f"{agent.place}, {field}", "`prometheus_metrics` is false")
    else:
        yield Seen(
            Weight.ERROR,
            f"{agent.place}, /v1/metrics",
            f"the agent cannot be scraped: {agent.scrape_error}",
            remedy="Make /v1/metrics?format=prometheus reachable from Prometheus.",
        )


def _collection_interval(agent: AgentFacts, facts: Facts) -> Iterator[Seen]:
    seconds, scraped = go_seconds(agent.telemetry.get("CollectionInterval")), _scrape_seconds(agent, facts)
    if seconds is None or seconds <= scraped:
        return
    place = f"{agent.place}, telemetry.collection_interval"
    if seconds >= PROMETHEUS_EXPIRY_SECONDS:
        seen = (
            f"`collection_interval` is {seconds:g} s, but the agent drops a series "
            f"{PROMETHEUS_EXPIRY_SECONDS:g} s after its last update"
        )
        yield Seen(Weight.ERROR, place, seen, why="Gauges disappear between updates, so alerts flap.")
    else:
        yield Seen(
            Weight.WARNING,
            place,
            f"`collection_interval` is {seconds:g} s, which is longer than the scrape interval of {scraped:g} s",
        )


def _scrape_seconds(agent: AgentFacts, facts: Facts) -> float:
    """Return the shortest scrape interval among the agent's targets, or else the interval in the settings."""
    targets = [target_of(agent, prometheus, facts) for prometheus in facts.prometheus]
    intervals = [target.interval_seconds for target in targets if target is not None and target.interval_seconds]
    return min(intervals, default=facts.longest_scrape_interval_seconds)


def _publish(agent: AgentFacts, facts: Facts) -> Iterator[Seen]:
    if Role.CLIENT not in agent.roles:
        return
    for key, field, prefixes in _PUBLISHED:
        lost = sorted(
            metric.name
            for metric in needed_metrics(facts)
            if metric.present is Presence.WHEN_CONFIGURED and metric.name.startswith(prefixes)
        )
        if agent.telemetry.get(key) is False and lost:
            yield Seen(
                Weight.WARNING,
                f"{agent.place}, telemetry.{field}",
                f"`{field}` is false, so the agent does not export {some(lost)}",
                remedy=f"Set `{field} = true` in the client's `telemetry` block.",
            )


_PUBLISHED = (
    ("PublishNodeMetrics", "publish_node_metrics", ("nomad_client_host_", "nomad_client_uptime")),
    ("PublishAllocationMetrics", "publish_allocation_metrics", ("nomad_client_allocs_",)),
)


def _hostname(agent: AgentFacts, _: Facts) -> Iterator[Seen]:
    if agent.telemetry.get("DisableHostname") is False:
        yield Seen(Weight.WARNING, f"{agent.place}, telemetry.disable_hostname", "`disable_hostname` is false")


def _filters(agent: AgentFacts, facts: Facts) -> Iterator[Seen]:
    rules = agent.telemetry.get("PrefixFilter") or ()
    default = agent.telemetry.get("FilterDefault")
    try:
        filters = Filters.from_rules(rules, filter_default=default is not False)
    except ValueError as error:
        yield Seen(Weight.ERROR, f"{agent.place}, telemetry.prefix_filter", str(error))
        return
    lost = sorted(
        name
        for metric in needed_metrics(facts)
        if metric.exporter & agent.roles
        for name, word in zip(metric.names, metric.expansions or ("",), strict=True)
        if not filters.allows(metric, word)
    )
    if lost:
        field = "prefix_filter" if rules else "filter_default"
        seen = f"`{field}` blocks required metrics: {some(lost)}"
        yield Seen(Weight.ERROR, f"{agent.place}, telemetry.{field}", seen)


def _needed(agent: AgentFacts, facts: Facts) -> Iterator[Seen]:
    assert agent.scrape is not None, "this check skips agents that cannot be scraped"
    needed = {metric.name for metric in needed_metrics(facts)}
    seen = seen_names(agent.scrape)
    for metric in required(agent.state()):
        if metric.present is Presence.FOLLOWER_ONLY and not agent.stat("nomad", "leader_addr"):
            continue  # Without a leader, nothing is replicated.
        for name in sorted(set(metric.names) - seen) if metric.name in needed else ():
            yield Seen(
                Weight.ERROR,
                agent.place,
                f"{name} is missing",
                metric=name,
            )


def needed_metrics(facts: Facts) -> list[Metric]:
    """Return the metrics of agents that rules and panels select."""
    found = {entry.metric.name: entry.metric for name in facts.needed if (entry := CATALOGUE.find(name)) is not None}
    return [metric for _, metric in sorted(found.items()) if metric.exporter & Role.AGENT]


def _room(agent: AgentFacts, _: Facts) -> Iterator[Seen]:
    left_out = agent.scrape.value("outrider_jobs_without_series") if agent.scrape is not None else None
    if left_out:
        yield Seen(Weight.WARNING, agent.place, f"the agent omits the metrics of {counted(int(left_out), 'job')}")


def _clock(agent: AgentFacts, _: Facts) -> Iterator[Seen]:
    seconds = agent.clock_seconds
    if seconds is not None and abs(seconds) > _CLOCK_SECONDS_MAX + agent.took_seconds:
        direction = "ahead of" if seconds > 0 else "behind"
        yield Seen(
            Weight.WARNING, agent.place, f"the agent's clock is {abs(seconds):.0f} s {direction} this machine's clock"
        )


def _answering_regions(facts: Facts) -> Sequence[str]:
    return sorted({agent.region for agent in facts.servers if agent.version})


def _versions(region: str, facts: Facts) -> Iterator[Seen]:
    by_version: dict[str, list[str]] = {}
    for agent in facts.servers_of(region):
        if agent.version:
            by_version.setdefault(agent.version, []).append(agent.name)
    if len(by_version) > 1:
        listing = "; ".join(f"{version} on {', '.join(names)}" for version, names in sorted(by_version.items()))
        yield Seen(
            Weight.WARNING, f"region {region}", f"the region's servers run {len(by_version)} versions: {listing}"
        )
    oldest = min(by_version, key=ordered, default="")
    for agent in facts.clients:
        if agent.region == region and Role.SERVER not in agent.roles and is_older(oldest, agent.version):
            yield Seen(
                Weight.WARNING,
                agent.place,
                f"the client runs version {agent.version}, but at least one server runs an older version",
                why="Nomad does not support clients that are newer than their servers.",
                remedy="Upgrade the servers first.",
            )


AGENT_CHECKS = (
    Check(
        name="answers",
        what="Each configured agent must answer.",
        why="Prometheus cannot scrape an agent that does not answer.",
        remedy="Start the agent, or correct its address in outrider.yaml or in `--address`.",
        subjects=_subjects,
        look=_answers,
        alerts=("NomadServerDown", "NomadClientDown", "NomadMetricsMissing"),
    ),
    Check(
        name="prometheus-metrics",
        what="Each agent must answer scrapes. Scraping requires `prometheus_metrics = true`.",
        why="Every scrape of this agent fails, so Prometheus reports it as down.",
        remedy="Set `telemetry { prometheus_metrics = true }` in the agent's configuration, then restart the agent.",
        subjects=_subjects,
        look=_prometheus_metrics,
        alerts=("NomadMetricsMissing",),
    ),
    Check(
        name="collection-interval",
        what="An agent's `collection_interval` must not exceed its scrape interval.",
        why="Several scrapes in a row return the same old gauge values, so alerts fire later.",
        remedy='Set `telemetry { collection_interval = "1s" }`, which is the default.',
        subjects=_configured,
        look=_collection_interval,
    ),
    Check(
        name="publish-metrics",
        what="Clients should publish node metrics and allocation metrics.",
        why="Without node and allocation metrics, some alerts can never fire and some panels stay empty.",
        remedy="Set `publish_node_metrics` and `publish_allocation_metrics` to true.",
        subjects=_configured,
        look=_publish,
    ),
    Check(
        name="hostname",
        what="Each agent should have `disable_hostname` enabled.",
        why="Without `disable_hostname`, every series has the label `host`. If you"
        " rename a host, new series replace all of its old series.",
        remedy="Set `telemetry { disable_hostname = true }`.",
        subjects=_configured,
        look=_hostname,
    ),
    Check(
        name="filters",
        what="`prefix_filter` and `filter_default` must not block any metric that Outrider needs.",
        why="An alert cannot fire if its metrics are filtered out.",
        remedy="Remove the `prefix_filter` entry that blocks the required metrics, or allow them with a more"
        " specific entry.",
        subjects=_configured,
        look=_filters,
        alerts=("NomadMetricsMissing",),
    ),
    Check(
        name="needed-metrics",
        what="Each agent must export the metrics that Outrider's alerts and dashboards need. The required metrics"
        " depend on the agent's role and state.",
        why="If a metric is missing, the alerts that use it can never fire and the panels that use it stay empty.",
        remedy="Check the agent's `telemetry` block. `outrider check catalogue` lists every missing metric.",
        subjects=_scraped,
        look=_needed,
        alerts=("NomadMetricsMissing",),
    ),
    Check(
        name="jobs-with-series",
        what="The agent should export series for every job.",
        why="An agent keeps at most 100,000 series. An agent that reaches its series limit drops job metrics first.",
        remedy="Enable `disable_dispatched_job_summary_metrics` on the servers, or get the job metrics from"
        " `serve`. See docs/operate/size.md for its limits.",
        subjects=_scraped,
        look=_room,
    ),
    Check(
        name="clocks",
        what="Each agent's clock should be within 2 s of the clock of the machine that runs `outrider check`.",
        why="A wrong clock breaks certificate checks, token expiry and the times in alerts.",
        remedy="Sync the host's clock with NTP or chrony. If all agents are off by the same amount, check the"
        " clock of the machine that runs `outrider check`.",
        subjects=_timed,
        look=_clock,
    ),
    Check(
        name="versions",
        what="All servers of a region should run the same version. No client should run a newer version than the"
        " servers.",
        why="An older server may be unable to read data from a newer server.",
        remedy="Finish the upgrade in this order: the followers, then the leader, then the clients.",
        subjects=_answering_regions,
        look=_versions,
        alerts=("NomadVersionSkew",),
    ),
)
