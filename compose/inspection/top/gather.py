"""Collects the facts about a region from one agent, and from Prometheus if it is configured."""

from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from functools import partial
from typing import Any

from alert_rules.choices.settings import RuleSettings
from alert_rules.queries.dialect import INSTANCE
from alert_rules.queries.matchers import quoted
from compose.alertmanager_api.firing import AlertSources
from compose.inspection.servers.survey import survey
from compose.inspection.top.facts import (
    Alert,
    Bodies,
    Facts,
    count_of,
    expected_of,
    leads_since,
    nodes_of,
    servers_of,
    with_answers,
)
from telemetry.apis.nomad_api import ApiFailure, ApiSettings
from telemetry.apis.prometheus_api import Prometheus, PrometheusFailure
from telemetry.nomad.bodies import Gossip, RaftConfiguration
from telemetry.nomad.reader import Reader
from telemetry.nomad.refusals import RESTARTED, is_refusal, reason_of, token_remedy
from telemetry.scrape.lookup import escape_regex
from telemetry.shared.clock import Clock

TIMEOUT_SECONDS = 3.0
"""Timeout for one request to an agent."""

SINCE_SECONDS, SINCE_STEP_SECONDS = 86_400.0, 60.0
"""The range and step of the Prometheus query for the leader's history."""

SETTLED_SECONDS = 60.0
"""How long Prometheus needs to monitor a region before it surely knows the leader."""

_BLOCKED, _PENDING = "blocked", "pending"


class NobodyAnswered(Exception):
    """None of the agents answered; the message names each and its reason."""


def look(
    api: ApiSettings,
    addresses: Sequence[str],
    prometheus: Prometheus | None,
    cluster: str,
    clock: Clock,
    rules: RuleSettings | None = None,
) -> Facts:
    """Return the facts about the region of the first agent in *addresses* that responds. Raises NobodyAnswered.

    *cluster* selects a cluster if Prometheus monitors several; "" means any.
    """
    reader = Reader(*(replace(api, address=address) for address in addresses))
    try:
        leader = reader.leader()
    except ApiFailure:
        reasons = "; ".join(f"{address}: {reason_of(error)}" for address, error in reader.passed_over.items())
        raise NobodyAnswered(
            f"no agent answered: {reasons}; check that Nomad runs there, or name a running agent with --address URL"
        ) from None
    facts = _facts(reader, addresses, leader, clock.wall())
    return facts if prometheus is None else _with_prometheus(facts, AlertSources((), [prometheus], cluster, rules))


def _facts(reader: Reader, addresses: Sequence[str], leader: str, at: float) -> Facts:
    evaluations = partial(reader.optional, "evaluations", "read-job", "/v1/evaluations", list[dict[str, Any]])
    with ThreadPoolExecutor(thread_name_prefix="top") as threads:
        asked = threads.map(evaluations, ({"namespace": "*", "status": each} for each in (_PENDING, _BLOCKED)))
        surveyed = threads.submit(survey, reader.api, dict.fromkeys(addresses, ""))
        agents = threads.submit(reader.agents, with_health=bool(leader))
        try:
            raft, peers = reader.get("/v1/operator/raft/configuration", RaftConfiguration), None
        except ApiFailure:
            # The Raft configuration needs a management token. Fall back to the peer addresses, which need no token.
            raft, peers = None, reader.optional("voters", "", "/v1/status/peers", list[str])
    (gossip, nodes, health), (pending, blocked) = agents.result(), asked
    notes = sorted({f"{each.what}: {each.error}" for each in reader.unread})
    if any(is_refusal(each.error) for each in reader.unread):
        notes.append(token_remedy(reader.api, "a token (in NOMAD_TOKEN) that has the policy from generated/policy.hcl"))
        notes += [RESTARTED] * (not leader)
    waiting = None if pending is None or blocked is None else pending + blocked
    bodies = Bodies(gossip, raft, health, nodes, waiting, notes, peers)
    region = reader.api.region or (gossip or Gossip()).ServerRegion or "global"
    quorum = surveyed.result().quorum(health)
    servers = with_answers(servers_of(bodies, region, leader), quorum)
    return Facts(
        region=region,
        asked=reader.api.address,
        at=at,
        leader=next((server.name for server in servers if server.is_leader), leader),
        servers=servers,
        needed=quorum.needed if quorum.servers else None,
        expected=expected_of(bodies, region),
        tolerance=quorum.tolerated,
        nodes=nodes_of(bodies),
        waiting=count_of(bodies, _PENDING),
        blocked=count_of(bodies, _BLOCKED),
        notes=tuple(bodies.notes),
    )


def _with_prometheus(facts: Facts, sources: AlertSources) -> Facts:
    """Return *facts* with what only Prometheus knows: firing alerts, expected servers, and the time of the last election."""
    notes, [prometheus] = list(facts.notes), sources.prometheuses
    place = sources.place(facts.region)
    where = ", ".join(f'{label}=~"{quoted("|".join(map(escape_regex, values)))}"' for label, values in place.items())
    if (firing := sources.read(facts.region, facts.at, notes.append)) is not None:
        worst_first = sorted(("critical" if each.is_critical else "warning", each.name, each.about) for each in firing)
        alerts = tuple(Alert(name=name, severity=severity, about=about) for severity, name, about in worst_first)
        facts = replace(facts, alerts=alerts)
        try:
            if expected := prometheus.query(f"max(outrider:servers_expected{{{where}}})", facts.at):
                facts = replace(facts, expected=round(expected[0].last))
            since, is_sure = _since(facts, where, prometheus, sources.dialect.label(INSTANCE))
            facts = replace(facts, leader_since=since, is_since_sure=is_sure)
        except PrometheusFailure as error:
            notes.append(str(error))
    return replace(facts, has_prometheus=True, notes=tuple(notes))


def _since(facts: Facts, where: str, prometheus: Prometheus, instance: str) -> tuple[float | None, bool]:
    """Return the leader's election time to the second (None if unknown), and whether that time is certain."""
    # Operators name targets freely, while Nomad names a server NAME.REGION.
    names = {facts.leader, facts.leader.removesuffix(f".{facts.region}")}

    def unbroken_since(start: float, until: float, step: float) -> float | None:
        for each in prometheus.query_range(f"outrider:leader{{{where}}} == 1", start, until, step):
            if until - each.points[-1][0] < 2 * step and each.labels.get(instance, "").partition(":")[0] in names:
                return leads_since(each.points, step)
        return None

    start = facts.at - SINCE_SECONDS
    began = unbroken_since(start, facts.at, SINCE_STEP_SECONDS)
    if began is None:
        return None, True
    if began - start < SINCE_STEP_SECONDS:
        return began, False
    # The election happened during the step before the first sample, so search that step.
    since = unbroken_since(began - SINCE_STEP_SECONDS, began, 1.0) or began
    # If Prometheus started after the election, `since` is the start of Prometheus and not the election time.
    watched = f"present_over_time(outrider:servers_expected{{{where}}}[1m])"
    return since, bool(prometheus.query(watched, since - SETTLED_SECONDS))
