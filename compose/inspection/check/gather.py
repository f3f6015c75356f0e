"""Collects facts from agents and Prometheus over HTTP, without evaluating them."""

from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import cache
from typing import Any

import msgspec
from msgspec import to_builtins

from alert_rules.choices.backend import Kind
from alert_rules.choices.settings import WATCHDOG
from compose.alertmanager_api.addresses import alertmanagers_of
from compose.alertmanager_api.api import AlertmanagerError, Alertmanagers
from compose.alertmanager_api.notified import read_routing
from compose.alertmanager_api.relabelling import rules_in
from compose.alertmanager_api.sending import ask_sending
from compose.api_access import named
from compose.inspection.check.arriving import kind_of, listed_targets, targets_of
from compose.inspection.check.counters import GIVEN_UP, SENDS, failing_senders, last_requests, seconds_since_given_up
from compose.inspection.check.exporters import VIEW_QUERY
from compose.inspection.check.facts import (
    AgentFacts,
    AlertmanagerFacts,
    LoadedRule,
    PrometheusFacts,
    RegionFacts,
    ScrapeTarget,
)
from compose.inspection.check.needed import SeriesQueries
from compose.inspection.servers.survey import survey
from compose.settings.yaml_loader import YamlError, load_values
from telemetry.apis.certificate import Validity
from telemetry.apis.nomad_api import ApiFailure, ApiSettings, NomadApi, with_overrides
from telemetry.apis.prometheus_api import Credentials, Prometheus, PrometheusFailure, Result
from telemetry.catalogue.metric import Role
from telemetry.catalogue.workload import SETTING_REFUSED
from telemetry.nomad.reader import Reader
from telemetry.nomad.refusals import is_refusal, token_remedy
from telemetry.shared.clock import Clock, SystemClock
from telemetry.shared.scraped import NotAnExposition, read_exposition
from telemetry.watching.polling.credentials import of_certificate

_AT_ONCE_MAX = 16
_REQUESTS = "alertmanager_notification_requests"
_STEP_SECONDS = 5.0
_RECENT_SECONDS = 900.0
_GIVEN_UP_SECONDS = 3_600.0
_LOOKS_BACK = ((_RECENT_SECONDS, _STEP_SECONDS), (86_400.0, 60.0))
"""The range and step, in seconds, of each query for failed notifications."""


def ask_agent(
    address: str, api: ApiSettings, clock: Clock | None = None, place: str = "", group: str = ""
) -> AgentFacts:
    """Query the agent at the URL *address*. Errors are recorded in the facts, never raised."""
    clock = clock or SystemClock()
    found: dict[str, Any] = {"place": place or address, "address": address, "group": group}
    with NomadApi(with_overrides(api, {"address": address}), clock=clock) as session:
        found["asked_at"] = clock.wall()
        before = clock.monotonic()
        try:
            answer = session.get("/v1/agent/self")
        except ApiFailure as error:
            found["self_error"] = _describe_error(error, api, "agent:read")
        else:
            found |= {"body": answer.value or {}, "served_at": answer.served_at}
        found["took_seconds"] = clock.monotonic() - before
        try:
            found["scrape"] = read_exposition(session.get_text("/v1/metrics", {"format": "prometheus"}))
        except (ApiFailure, NotAnExposition) as error:
            found["scrape_error"] = str(error)
    facts = AgentFacts(**found)
    return facts if place or not facts.body else AgentFacts(**{**found, "place": f"{facts.name} ({address})"})


@dataclass(frozen=True, slots=True)
class Wanted:
    """An agent to query: its URL, its name in findings, and its region in the settings.

    *server_name* is the name that its certificate must have. If it is empty, the address is used.
    """

    address: str
    place: str = ""
    group: str = ""
    server_name: str = ""


def ask_agents(wanted: Sequence[Wanted], api: ApiSettings, clock: Clock | None = None) -> tuple[AgentFacts, ...]:
    """Return the facts of agents that share the credentials of *api*, in the given order."""
    return ask_each({agent: named(api, agent.server_name) for agent in wanted}, clock)


def ask_each(wanted: Mapping[Wanted, ApiSettings], clock: Clock | None = None) -> tuple[AgentFacts, ...]:
    """Return each agent's facts, in the given order. Requests are concurrent, because a hung agent costs seconds."""

    def ask(agent: Wanted) -> AgentFacts:
        return ask_agent(agent.address, wanted[agent], clock, agent.place, agent.group)

    with ThreadPoolExecutor(max_workers=_AT_ONCE_MAX, thread_name_prefix="check") as threads:
        return tuple(threads.map(ask, wanted))


def with_disks(agent: AgentFacts, api: ApiSettings) -> AgentFacts:
    """Add the disks of a Nomad server. It shows them only with ACLs or `enable_debug`."""
    if Role.SERVER in agent.roles and not agent.is_outrider:
        with suppress(ApiFailure), NomadApi(with_overrides(api, {"address": agent.address})) as session:
            return replace(agent, disks=(session.get("/v1/agent/host").value or {}).get("Disk") or {})
    return agent


def ask_region(name: str, address: str, api: ApiSettings, others: Sequence[str] = ()) -> RegionFacts:
    """Query the agent at *address* about its region *name*. A failed read leaves its field empty and adds an error.

    *others* are the URLs of the region's servers, as far as they are known.
    """
    reader = Reader(replace(api, address=address))
    leader = reader.optional("leader", "", "/v1/status/leader", str) or ""
    gossip, nodes, health = reader.agents(with_health=bool(leader))
    errors = (f"{each.path} of {address}: {_describe_error(each.error, api, each.right)}" for each in reader.unread)
    return RegionFacts(
        name=name,
        members=tuple(to_builtins(gossip.servers() if gossip else ())),
        autopilot=to_builtins(health or {}),
        nodes=tuple(to_builtins(nodes or ())),
        leader=leader,
        errors=tuple(sorted(errors)),
        quorum=survey(api, dict.fromkeys((address, *others), "")).quorum(health),
    )


def _describe_error(error: ApiFailure, api: ApiSettings, rule: str) -> str:
    """Describe *error*. If permission was denied, name the policy *rule* that the token needs."""
    return f"{error}; {token_remedy(api, f'a token with {rule}')}" if is_refusal(error) else str(error)


def ask_prometheus(
    url: str,
    clock: Clock | None = None,
    series: SeriesQueries | None = None,
    credentials: Credentials | None = None,
    ruler: str = "",
) -> PrometheusFacts:
    """Query the Prometheus at *url*. Errors are recorded in the facts, never raised.

    *series* has the queries for the rules' input series. *ruler* is the URL that lists the rules, if *url* does not.
    """
    try:
        client = Prometheus(url, credentials=credentials)
    except ValueError as error:
        return PrometheusFacts(url=url, error=str(error))
    clock = clock or SystemClock()
    try:
        clock_seconds = _clock_seconds(client, clock)
        now = clock.wall() + clock_seconds
        listed = listed_targets(client)
        ended = _ended_before_start(client, now) if listed else lambda _: False
        return PrometheusFacts(
            url=client.shown,
            kind=kind_of(client),
            targets=targets_of(client, [ScrapeTarget.from_body(body) for body in listed or ()], now),
            lists_targets=listed is not None,
            sending=ask_sending(client),
            head_series=_head_series(client),
            clock_seconds=clock_seconds,
            **_rules(Prometheus(ruler, credentials=credentials) if ruler else client),
            **_relabelling(client.read),
            **_exporter_views(client, now, ended),
            **_undelivered(client, now),
            **(_series(client, series, now, ended) if series else {}),
        )
    except PrometheusFailure as error:
        return PrometheusFacts(url=client.shown, error=str(error))
    except (ValueError, LookupError, TypeError, AttributeError) as error:
        return PrometheusFacts(url=client.shown, error=f"the response is not from the Prometheus API: {error!r}")


def _clock_seconds(client: Prometheus, clock: Clock) -> float:
    """Return the offset of *client*'s clock from ours.

    A server time between our request and its response counts as no offset, so latency does not look like skew.
    """
    before = clock.wall()
    data = client.read("query", {"query": "time()"})
    # VictoriaMetrics answers with a vector. Its value is 30 s old, and its timestamp is cut to a second.
    moment = float(data["result"][0]["value"][0]) + 0.5 if data["resultType"] == "vector" else float(data["result"][1])
    return moment - min(max(moment, before), clock.wall())


def _head_series(client: Prometheus) -> int | None:
    """Return how many series Prometheus holds in memory; None for other back ends."""
    try:
        return int(client.read("status/tsdb")["headStats"]["numSeries"])
    except PrometheusFailure, KeyError:
        return None


def _rules(ruler: Prometheus) -> dict[str, Any]:
    """Return the loaded rules and the number of Alertmanagers, or why the rules are unknown."""
    try:
        groups = ruler.read("rules")["groups"] or ()
    except PrometheusFailure as error:
        return {"rules_error": str(error)}
    urls = alertmanagers_of(ruler)
    # Without vmalert behind it, VictoriaMetrics lists neither rules nor notifiers.
    is_unasked = not groups and kind_of(ruler) is Kind.VICTORIAMETRICS
    return {
        "rules": tuple(LoadedRule.from_body(rule, group) for group in groups for rule in group["rules"]),
        "alertmanagers": None if urls is None or is_unasked else len(urls),
    }


def _series(client: Prometheus, queries: SeriesQueries, now: float, ended: Callable[[Result], bool]) -> dict[str, Any]:
    """Return the series that the rules receive; empty if the queries fail."""
    try:
        received, strays = (client.query(query, now) for query in (queries.received, queries.strays))
    except PrometheusFailure:
        return {}
    return {
        "job_problems": _job_problems(client, now, ended),
        "received": {each.labels["__name__"]: int(each.last) for each in received},
        "strays": {each.labels["__name__"]: each.labels for each in strays},
    }


def _ended_before_start(client: Prometheus, now: float) -> Callable[[Result], bool]:
    """Return a predicate: is a series missing from its target's last scrape? A restart writes no stale markers."""

    def key(series: Result) -> frozenset[tuple[str, str]]:
        return frozenset(pair for pair in series.labels.items() if pair[0] != "__name__")

    @cache
    def ended(name: str) -> set[frozenset[tuple[str, str]]]:
        target = "(job, instance, cluster, region)"
        query = f"timestamp({name}) < on {target} group_left () min by {target} (timestamp(up))"
        return {key(each) for each in client.query(query, now) if "__name__" not in each.labels}

    return lambda series: "__name__" in series.labels and key(series) in ended(series.labels["__name__"])


def _undelivered(client: Prometheus, now: float) -> dict[str, Any]:
    """Return the failed deliveries to Alertmanager and to its receivers, or why they are unknown."""
    query = f'{{__name__=~"{_REQUESTS}(_failed)?_total"}}'
    try:
        ranges = [client.query_range(query, now - seconds, now, step) for seconds, step in _LOOKS_BACK]
        given_up = client.query_range(GIVEN_UP, now - _GIVEN_UP_SECONDS, now, _STEP_SECONDS)
        sends = client.query_range(SENDS, now - _RECENT_SECONDS, now, _STEP_SECONDS)
    except PrometheusFailure as error:
        return {"undelivered_error": str(error)}
    last = last_requests(ranges[1]) | last_requests(ranges[0])
    return {
        "undelivered": {kind: now - at for kind, (at, has_failed) in last.items() if has_failed},
        "given_up": seconds_since_given_up(given_up, now),
        "failing_senders": tuple(failing_senders(sends, now)),
    }


def _exporter_views(client: Prometheus, now: float, ended: Callable[[Result], bool]) -> dict[str, Any]:
    try:
        return {"exporter_views": tuple(each for each in client.query(VIEW_QUERY, now) if not ended(each))}
    except PrometheusFailure as error:
        return {"exporter_views_error": str(error)}


def _job_problems(client: Prometheus, now: float, ended: Callable[[Result], bool]) -> tuple[tuple[str, str, str], ...]:
    """Return the distinct problems that exporters report in the `meta` settings of jobs."""
    names = ("namespace", "exported_job", "problem")
    found = {
        tuple(each.labels.get(name, "") for name in names)
        for each in client.query(SETTING_REFUSED.name, now)
        if not ended(each)
    }
    return tuple(sorted((namespace, job, problem) for namespace, job, problem in found if problem))


def _relabelling(ask: Callable[..., Any]) -> dict[str, Any]:
    """Return each scrape job's metric_relabel_configs, or the error; empty if the back end does not expose them."""
    try:
        jobs = load_values(ask("status/config")["yaml"])["scrape_configs"] or ()
        return {"relabelling": {job["job_name"]: rules_in(job.get("metric_relabel_configs")) for job in jobs}}
    except (YamlError, msgspec.ValidationError) as error:
        return {"relabelling_error": f"the configuration cannot be read: {error}"}
    except PrometheusFailure, KeyError, TypeError:
        return {}


def ask_alertmanager(url: str, credentials: Credentials | None = None) -> AlertmanagerFacts:
    """Read the loaded configuration of the Alertmanager at *url*. Errors are recorded in the facts, never raised."""
    try:
        status = Alertmanagers([url], credentials).status()
        facts = AlertmanagerFacts(url=url, routing=read_routing(status), config=status["config"]["original"])
    except YamlError as error:
        return AlertmanagerFacts(url=url, error=f"the configuration cannot be read: {error}")
    except (AlertmanagerError, ValueError) as error:
        return AlertmanagerFacts(url=url, error=str(error))
    with suppress(AlertmanagerError, ValueError, LookupError, TypeError):
        api = Alertmanagers([url], credentials)
        facts = replace(facts, validity_seconds=api.validity_seconds(WATCHDOG))
        alerts = tuple((each["labels"], _is_ours(each.get("annotations") or {})) for each in api.alerts())
        return replace(facts, silences=tuple(api.silences()), alerts=alerts)
    return replace(facts, silences=None)


def _is_ours(annotations: dict[str, str]) -> bool:
    """Every rule of ours names one of our dashboards, and the test alert names our command."""
    return any("outrider" in text for text in annotations.values())


def validities(*paths: str) -> dict[str, Validity]:
    """Return the validity of each certificate. Skip unreadable files, which may be on Prometheus's machine."""
    return {path: found for path in filter(None, paths) if (found := of_certificate(path, SystemClock().wall()))}
