"""Asks one agent, and Prometheus where one is named, for the facts of a region; waits for nothing that a missing leader holds up.

A real Nomad holds every question to a leader for five seconds while there is none, autopilot's even with `?stale`. So
first a server is asked for the leader that it knows itself, which is answered at once, and autopilot only if it has one.
"""

from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import replace
from http import HTTPStatus
from typing import Any

from alert_rules.matchers import quoted
from compose.api_access import token_remedy
from compose.top.facts import (
    Alert,
    Bodies,
    Facts,
    count_of,
    expected_of,
    leads_since,
    needed_of,
    nodes_of,
    servers_of,
)
from telemetry.apis.nomad_api import ApiError, ApiFailure, ApiSettings, ApiUnreachable, NomadApi, with_overrides
from telemetry.apis.prometheus_api import Prometheus, PrometheusFailure, Result
from telemetry.scrape.lookup import escape_regex
from telemetry.shared.clock import Clock

TIMEOUT_SECONDS = 3.0
"""Deadline of one answer of an agent."""

SINCE_SECONDS, SINCE_STEP_SECONDS = 86_400.0, 60.0
"""How far back Prometheus is asked for the leader, and at which step."""

SETTLED_SECONDS = 60.0
"""How long Prometheus needs to monitor a region before it surely knows the leader."""

_UNHEALTHY = 429
_BLOCKED, _PENDING = "blocked", "pending"


class NobodyAnswered(Exception):
    """None of the agents answered; the message names each and its reason."""


def look(
    api: ApiSettings, addresses: Sequence[str], prometheus: Prometheus | None, cluster: str, clock: Clock
) -> Facts:
    """Return the facts of the region that the first answering agent of *addresses* is in. Raises NobodyAnswered.

    *cluster*, "" for any, chooses among several that one Prometheus watches.
    """
    failures: list[str] = []
    for address in addresses:
        settings = with_overrides(api, {"address": address})
        try:
            with NomadApi(settings) as session:
                leader, note = _leader(session)
        except ApiFailure as error:
            failures.append(f"{address}: {_reason(error)}")
            continue
        facts = _facts(settings, leader, clock.wall())
        facts = replace(facts, notes=(*((note,) if note else ()), *facts.notes))
        return facts if prometheus is None else _with_prometheus(facts, prometheus, cluster)
    raise NobodyAnswered(f"no agent answered: {'; '.join(failures)}; pass other agents with --address")


def _reason(error: ApiFailure) -> str:
    """Return why an agent did not answer, without request and address."""
    text = str(error)
    if not isinstance(error, ApiUnreachable):
        return text
    reason = text.partition('": ')[2] or text
    return reason.partition(": connect: ")[2] or reason


def _leader(session: NomadApi) -> tuple[str, str]:
    """Return the leader's RPC address, "" for none, and a note. Raises ApiFailure where no agent answers.

    A client that reaches no server answers with an error: then there is none that it could be told of.
    """
    try:
        return str(session.get("/v1/status/leader", stale=True).value or ""), ""
    except ApiError as error:
        if error.status < 500:
            raise
        return "", f"cannot read the leader: {error}"


def _facts(settings: ApiSettings, leader: str, at: float) -> Facts:
    bodies = Bodies()

    def ask(path: str, params: Mapping[str, str] | None = None, *, stale: bool = True) -> Any:
        # A session of its own for each question: they are asked at once, and sessions are not shared between threads.
        with NomadApi(settings) as session:
            return session.get(path, params, stale=stale, accept=(_UNHEALTHY,)).value

    everywhere = {"namespace": "*"}
    with ThreadPoolExecutor(max_workers=6, thread_name_prefix="top") as threads:
        members = threads.submit(ask, "/v1/agent/members", stale=False)
        raft = threads.submit(ask, "/v1/operator/raft/configuration")
        nodes = threads.submit(ask, "/v1/nodes")
        states = [
            threads.submit(ask, "/v1/evaluations", everywhere | {"status": each}) for each in (_PENDING, _BLOCKED)
        ]
        # Only a leader answers; without one the request hangs.
        autopilot = threads.submit(ask, "/v1/operator/autopilot/health", stale=False) if leader else None
        bodies.members = _answer_or_note("members", members, bodies)
        if _is_denied(raft):
            # Only a management token may read the configuration. Anybody may read its addresses.
            bodies.peers = _answer_or_note("voters", threads.submit(ask, "/v1/status/peers"), bodies)
        else:
            bodies.raft = _answer_or_note("voters", raft, bodies)
        bodies.nodes = _answer_or_note("nodes", nodes, bodies)
        found = [_answer_or_note("evaluations", each, bodies) for each in states]
        bodies.evaluations = None if None in found else [each for part in found for each in part or ()]
        bodies.autopilot = _answer_or_note("autopilot health", autopilot, bodies) if autopilot is not None else None
        if any(_is_denied(each) for each in (members, nodes, *states, autopilot) if each is not None):
            bodies.notes.append(
                token_remedy(settings, "a token (in NOMAD_TOKEN) that has the policy from generated/policy.hcl")
            )
    region = settings.region or str((bodies.members or {}).get("ServerRegion") or "global")
    servers = servers_of(bodies, region, leader)
    return Facts(
        region=region,
        asked=settings.address,
        at=at,
        leader=next((server.name for server in servers if server.is_leader), leader),
        servers=servers,
        needed=needed_of(bodies),
        expected=expected_of(bodies, region),
        tolerance=(bodies.autopilot or {}).get("FailureTolerance"),
        nodes=nodes_of(bodies),
        waiting=count_of(bodies, _PENDING),
        blocked=count_of(bodies, _BLOCKED),
        notes=tuple(bodies.notes),
    )


def _is_denied(answer: "Future[Any]") -> bool:
    error = answer.exception()
    return isinstance(error, ApiError) and error.status == HTTPStatus.FORBIDDEN


def _answer_or_note(what: str, answer: "Future[Any]", bodies: Bodies) -> Any:
    """Return the answer, or [] if it is empty; None with a note if it was refused."""
    try:
        value = answer.result()
    except ApiFailure as error:
        note = f"{what}: {error}"
        if note not in bodies.notes:
            bodies.notes.append(note)
        return None
    return value if value is not None else []


def _with_prometheus(facts: Facts, prometheus: Prometheus, cluster: str) -> Facts:
    """Return *facts* with what only Prometheus knows: firing alerts, expected servers, and the time of the last election."""
    notes = list(facts.notes)
    where = f'region="{quoted(facts.region)}"' + (f', cluster="{quoted(cluster)}"' if cluster else "")

    def ask(query: Callable[[], list[Result]]) -> list[Result] | None:
        try:
            return query()
        except PrometheusFailure as error:
            if str(error) not in notes:
                notes.append(str(error))
            return None

    about = f'region=~"|{quoted(escape_regex(facts.region))}"' + (
        f', cluster=~"|{quoted(escape_regex(cluster))}"' if cluster else ""
    )
    firing = ask(
        lambda: prometheus.query(f'ALERTS{{alertstate="firing", severity=~"critical|warning", {about}}}', facts.at)
    )
    expected = (
        ask(lambda: prometheus.query(f"max(outrider:servers_expected{{{where}}})", facts.at))
        if firing is not None
        else None
    )
    since, is_sure = _since(facts, where, prometheus, ask) if firing is not None else (None, True)
    return replace(
        facts,
        alerts=None if firing is None else tuple(sorted((_alert(each) for each in firing), key=_worst_first)),
        expected=round(expected[0].last) if expected else facts.expected,
        leader_since=since,
        is_since_sure=is_sure,
        has_prometheus=True,
        notes=tuple(notes),
    )


def _since(
    facts: Facts, where: str, prometheus: Prometheus, ask: Callable[[Callable[[], list[Result]]], list[Result] | None]
) -> tuple[float | None, bool]:
    """Return since when the leader leads, to the second, and whether that is sure; None if Prometheus does not know."""
    start = facts.at - SINCE_SECONDS
    leads = f"outrider:leader{{{where}}} == 1"
    led = ask(lambda: prometheus.query_range(leads, start, facts.at, SINCE_STEP_SECONDS))
    began = _run(led, facts, SINCE_STEP_SECONDS)
    if began is None:
        return None, True
    if began - start < SINCE_STEP_SECONDS:
        return began, False
    # Somewhere in the step before the first point that has it.
    close = ask(lambda: prometheus.query_range(leads, began - SINCE_STEP_SECONDS, began, 1.0))
    since = _run(close, facts, 1.0, until=began) or began
    # A Prometheus that was started after the election sees its leader from its own first minute on.
    watched = f"present_over_time(outrider:servers_expected{{{where}}}[1m])"
    return since, bool(ask(lambda: prometheus.query(watched, since - SETTLED_SECONDS)))


def _run(led: Sequence[Result] | None, facts: Facts, step_seconds: float, until: float | None = None) -> float | None:
    """Return since when the leader of *facts* is in *led* without a gap up to *until*, None when it is not there."""
    # Targets are named as their operator likes; a server of Nomad is called NAME.REGION.
    names = {facts.leader, facts.leader.removesuffix(f".{facts.region}")}
    for each in led or ():
        is_current = (facts.at if until is None else until) - each.points[-1][0] < 2 * step_seconds
        if is_current and each.labels.get("instance", "").partition(":")[0] in names:
            return leads_since(each.points, step_seconds)
    return None


def _alert(found: Result) -> Alert:
    labels = found.labels
    about = labels.get("instance") or labels.get("server") or labels.get("node") or labels.get("region", "")
    if job := labels.get("exported_job"):
        about = f"{labels['namespace']}/{job}" if labels.get("namespace") else job
    return Alert(name=labels.get("alertname", ""), severity=labels.get("severity", ""), about=about)


def _worst_first(alert: Alert) -> tuple[bool, str, str]:
    return (alert.severity != "critical", alert.name, alert.about)
