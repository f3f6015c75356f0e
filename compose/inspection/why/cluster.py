"""Explains the cluster: from the firing alerts, and from what Nomad itself shows."""

import math
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from itertools import pairwise

from alert_rules.alerts import BY_NAME
from alert_rules.model.spec import OUTAGE
from compose.alertmanager.firing import AlertSources, Firing
from compose.inspection.servers.survey import survey
from compose.inspection.why.answer import Answer, moment
from compose.inspection.why.gather import CannotExplain, Gatherer, cannot_read
from compose.inspection.why.job import explain, why_about
from compose.inspection.why.open_alerts import OpenAlerts
from telemetry.alerting.incidents import CAUSE_SECONDS
from telemetry.apis.nomad_api import ApiFailure
from telemetry.cluster.quorum import GONE, Quorum
from telemetry.cluster.quorum_texts import LastSeen, outage, state
from telemetry.nomad.bodies import Gossip, Node, node_counts
from telemetry.nomad.diagnosis import Kind
from telemetry.nomad.job_bodies import NANOSECONDS, JobStub
from telemetry.nomad.reader import Reader
from telemetry.nomad.refusals import RESTARTED, is_refusal
from telemetry.nomad.source import ANY_NAMESPACE
from telemetry.shared.commands import Place, command
from telemetry.shared.terminal import printable

JOBS_MAX = 4
"""The maximum number of jobs to explain."""
LINES_MAX = 8
NAMES_MAX = 5
RECENT_SECONDS = 3_600.0
OLDER_SECONDS = 300.0
"""An alert that began this long before the newest incident of its severity is not considered its cause."""
LIST_SECONDS = 45.0
"""An overloaded server has needed more than 10 s to list 5,000 jobs."""

_Key = tuple[str, str]
_OF_CLIENTS = {each.value for each in (Kind.LOST_CLIENT, Kind.NO_ROOM, Kind.CONSTRAINT, Kind.START)}
_OURS = ("Nomad", "Outrider", "Prometheus", "Alertmanager")
_NOT_WATCHED = (
    "This answer is based only on Nomad's API, because Outrider did not read any alerts. Without alerts, Outrider"
    " cannot see failing health checks or slow servers."
)
_WHERE_ALERTS_ARE = (
    "To include alerts, add --history with the URL of `outrider serve`, --alertmanager URL or --prometheus URL."
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Problem:
    """Something that is wrong. *answer* has the details, if it is a job."""

    kind: str
    text: str
    next: tuple[str, ...]
    since: float = 0.0
    answer: Answer | None = None
    is_critical: bool = False
    """Whether a critical alert reports it."""

    @property
    def is_down(self) -> bool:
        """Whether it is a service that does not serve."""
        return self.answer is not None and self.answer.is_down


def explain_cluster(reader: Gatherer, sources: AlertSources, place: Place, flags: Sequence[str] = ()) -> Answer:
    """Return the answer about the region. Raises CannotExplain if neither Nomad nor the alerts can be read.

    *flags* are added to the `outrider why` command that the answer suggests.
    """
    notes: list[str] = []
    try:
        leader = reader.nomad.leader()
    except ApiFailure as error:
        leader = None
        notes.append(
            f"Cannot read Nomad: {error}. Check that Nomad runs there, or name a running agent with --address URL."
        )
    region = place.region
    with ThreadPoolExecutor(JOBS_MAX, thread_name_prefix="why") as threads:
        asked = threads.submit(
            sources.read, region, reader.now(), lambda text: notes.append(f"Cannot read the alerts: {text}")
        )
        asked_serve = threads.submit(reader.open_alerts, region)
        surveyed = threads.submit(
            survey, reader.nomad.api, {reader.nomad.api.address: ""} if leader is not None else {}
        )
        members, nodes, stubs = _lists(reader.nomad, threads, notes) if leader is not None else (None, None, None)
        served = asked_serve.result()
        notes += served.notes if served else ()
        alerts = _merged(asked.result(), served)
        if leader is None and alerts is None:
            raise CannotExplain("\n".join(("cannot query Nomad, and cannot read the alerts", *notes)))
        ordered = _worst_first([each for each in alerts or () if each.name.startswith(_OURS)])
        keys = list(dict.fromkeys((*(each.job for each in ordered if each.job), *_suspects(stubs or []))))
        chosen = keys[:JOBS_MAX] if leader is not None else []
        answers = threads.map(lambda key: _job(reader, key, place, flags, notes), chosen)
        jobs = dict(zip(chosen, answers, strict=True))
    if leader == "" and any(is_refusal(each.error) for each in surveyed.result().replies if each.error):
        notes.append(RESTARTED)
    seen = [*_of_servers(leader, surveyed.result().quorum(), place, flags), *_of_clients(nodes or [], place)]
    problems = _ranked(ordered, seen, jobs, place, flags)
    if len(keys) > len(chosen):
        notes.append(
            f"Other jobs that may be in trouble: {_some([f'{key[0]}/{key[1]}' for key in keys[len(chosen) :]])}."
        )
    if alerts is None and (sources.alertmanagers or sources.prometheuses):
        notes.append(_NOT_WATCHED)
    elif alerts is None:
        notes.append(f"{_NOT_WATCHED} {_WHERE_ALERTS_ARE}")
    if len(keys) > 1 and alerts is None and not reader.has_history:
        notes.append("To see whether one job broke the others, add --history with the URL of `outrider serve`.")
    is_whole = leader is not None and (alerts is not None or None not in (members, nodes, stubs))
    lacks_alerts = served is not None and not served.is_complete and asked.result() is None
    is_whole = is_whole and not lacks_alerts and len(keys) == len(chosen)
    answer = _answer(problems, region, reader.now(), is_whole=is_whole, has_alerts=alerts is not None)
    changed = answer.changed or tuple(_submitted(stubs or [], reader.now()))
    notes = list(dict.fromkeys((*answer.notes, *notes)))
    return replace(answer, changed=changed, server_logs=_server_logs(served), notes=tuple(notes))


def _merged(firing: list[Firing] | None, served: OpenAlerts | None) -> list[Firing] | None:
    """Return the alerts of both sources, or None if neither was read. Only *firing* knows which are inhibited."""
    if served is None or not (served.is_complete or served.alerts):
        return firing
    causes = {(alert.name, alert.about): alert.cause for alert in served.alerts}
    merged = [replace(alert, cause=causes.get((alert.name, alert.about), "")) for alert in firing or ()]
    known = {(alert.name, alert.job) for alert in merged}
    titles = dict(alert.incident for alert in merged if alert.incident)
    for alert in served.alerts:
        if (alert.name, alert.job) in known:
            continue
        incident = alert.incident
        if incident and incident[0] in titles:
            incident = incident[0], titles[incident[0]]
        merged.append(
            Firing(
                name=alert.name,
                summary=f"{alert.effect}.",
                since=alert.since,
                is_critical=alert.is_critical,
                job=alert.job,
                about=alert.about,
                incident=incident,
                cause=alert.cause,
            )
        )
    return merged


def _server_logs(served: OpenAlerts | None) -> tuple[str, ...]:
    lines = dict.fromkeys(line for alert in (served.alerts if served else ()) for line in alert.server_logs)
    return tuple(lines)[:LINES_MAX]


def _lists(
    nomad: Reader, threads: ThreadPoolExecutor, notes: list[str]
) -> tuple[Gossip | None, list[Node] | None, list[JobStub] | None]:
    nomad = nomad.within(LIST_SECONDS)
    agents = threads.submit(nomad.agents, with_health=False)
    stubs = nomad.optional("jobs", "list-jobs", "/v1/jobs", list[JobStub], {"namespace": "*"})
    if stubs is not None:
        # Nomad leaves out the namespaces that a token may not list, and does not say so.
        unused = {"namespace": ANY_NAMESPACE}
        nomad.optional("jobs of every namespace", "list-jobs in all of them", "/v1/jobs", list[JobStub], unused)
    gossip, nodes, _ = agents.result()
    words = {"members": "servers", "nodes": "clients"}
    notes += sorted(cannot_read(f"the {words.get(what, what)}", right, error) for what, _, right, error in nomad.unread)
    return gossip, nodes, stubs


def _worst_first(alerts: Sequence[Firing]) -> list[Firing]:
    """Sort pages before warnings, and then the newest incident first. A lost leader blocks all recovery, so it leads."""
    starts = {each.incident or each: each.since for each in sorted(alerts, key=lambda each: -each.since)}
    pages = {each.incident or each for each in alerts if each.is_critical}
    active = {alert.incident or alert for alert in alerts if not alert.is_inhibited}
    newest_page = max((starts[key] for key in active & pages), default=0.0)
    newest_warning = max((starts[key] for key in active - pages), default=0.0)

    def rank(alert: Firing) -> tuple[float, ...]:
        start, is_page = starts[alert.incident or alert], (alert.incident or alert) in pages
        newest = newest_page if is_page else newest_warning
        is_older = alert.name not in OUTAGE and newest - start > OLDER_SECONDS
        # The alerts are listed from the quorum down to the jobs, and each level can be the cause of those below.
        order = list(BY_NAME).index(alert.name) if alert.name in BY_NAME else len(BY_NAME)
        age = -start if alert.job or alert.incident or is_older else -math.inf
        return alert.is_inhibited, not is_page, is_older, age, order

    return sorted(alerts, key=rank)


def _suspects(stubs: Sequence[JobStub]) -> Iterator[_Key]:
    """Yield the jobs whose summary shows trouble. Services with nothing running come first, the last changed first."""
    found = []
    for stub in stubs:
        groups = ((stub.JobSummary and stub.JobSummary.Summary) or {}).values()
        is_batch = stub.Type.endswith("batch")
        if is_batch:
            is_down = any(each.Failed and not each.Running and not each.Complete for each in groups)
        else:
            is_down = any(
                (each.Failed or each.Lost or each.Starting or stub.Type == "system") and not each.Running
                for each in groups
            )
        if not stub.Stop and (is_down or any(each.Queued or each.Starting or each.Unknown for each in groups)):
            changed = -(stub.JobSummary.ModifyIndex if stub.JobSummary else 0), -stub.SubmitTime
            found.append(((not is_down, is_batch), changed, stub.Namespace, stub.ParentID or stub.ID))
    yield from (each[2:] for each in sorted(found))


def _job(reader: Gatherer, key: _Key, place: Place, flags: Sequence[str], notes: list[str]) -> Answer | None:
    try:
        answer = explain(reader.evidence(*key), place, reader.stderr, flags)
    except CannotExplain as error:
        notes.append(f"Cannot explain job {key[0]}/{key[1]}: {error}")
        return None
    this_command = why_about(place, flags)
    return replace(answer, next=tuple(step for step in answer.next if step != this_command))


def _of_servers(leader: str | None, quorum: Quorum, place: Place, flags: Sequence[str]) -> Iterator[Problem]:
    # A server that Raft has removed is missed only while the region is smaller than it should be.
    is_short = len(quorum.voters) < quorum.expected
    down = [each for each in quorum.servers.values() if each.answer in GONE and (is_short or not each.is_removed)]
    if leader == "":
        text = f"The servers have no leader, so Nomad cannot schedule work or accept changes. {outage(quorum, {})}"
        text += f" Servers with a new address: {_some(_moved(quorum))}." * bool(_moved(quorum))
        yield Problem(kind="no leader", text=text.strip(), next=outage_commands(quorum, place, _file_option(flags)))
    elif down:
        text = " ".join(f"Server {each.name} {state(each, LastSeen())}." for each in down[:NAMES_MAX])
        yield Problem(kind="lost server", text=text, next=(command(place, "nomad server members"),))


def _file_option(flags: Sequence[str]) -> tuple[str, ...]:
    return next((pair for pair in pairwise(flags) if pair[0] == "-f"), ())


def _moved(quorum: Quorum) -> list[str]:
    """Return the running servers that Raft lists at another address."""
    listed = {each.raft_id: each.address for each in quorum.peers}
    return [name for name, e in quorum.servers.items() if e.own and listed.get(e.raft_id, e.address) != e.address]


def outage_commands(quorum: Quorum, place: Place, flags: Sequence[str] = ()) -> tuple[str, ...]:
    """Return what to run in a region without a leader."""
    if _moved(quorum):
        return (command(place, "outrider recovery-plan", *flags),)
    if not quorum.is_lost:
        return (command(place, "outrider runbook", *flags, "NomadNoLeader"),)
    down = sorted(name for name in quorum.gone if quorum.may_vote(quorum.servers[name]))
    lost = (word for name in down for word in ("--lost", name))
    is_our_agent = any(server.raft_address for server in quorum.servers.values())
    unit = "outrider-agent" if is_our_agent else "nomad"
    start = printable(f"systemctl start {unit}    # on {', '.join(down)} of {place}")
    if not quorum.has_survivor:
        return (start,)
    return start, f"{command(place, 'outrider recovery-plan', *flags, *lost)}    # only if they cannot come back"


def _of_clients(nodes: Sequence[Node], place: Place) -> Iterator[Problem]:
    counts = node_counts(nodes)
    if lost := sorted(counts.down):
        text = f"Clients that have stopped sending heartbeats: {_some([name for name, _ in lost])}."
        yield Problem(kind=Kind.LOST_CLIENT.value, text=text, next=(command(place, "nomad node status", lost[0][1]),))
    if unhealthy := counts.unhealthy_drivers:
        text = f"Drivers that cannot run tasks: {_some([f'{driver} on {name}' for name, _, driver, _ in unhealthy])}."
        yield Problem(kind="unhealthy driver", text=text, next=(command(place, "nomad node status", unhealthy[0][1]),))


def _ranked(
    alerts: Sequence[Firing], seen: list[Problem], jobs: dict[_Key, Answer | None], place: Place, flags: Sequence[str]
) -> list[Problem]:
    """Return all problems, the worst first. Of equally bad ones, the most likely cause of the others is first."""
    problems = _Problems(
        {key: answer for key, answer in jobs.items() if answer and _is_unhealthy(answer)}, place, flags
    )
    firing = problems.of_alerts(alerts)
    others = sorted(likeliest_first(problems.without_alert(alerts)), key=lambda problem: not problem.is_down)
    if leaderless := next((problem for problem in seen if problem.kind == "no leader"), None):
        # The servers' own answers are newer than the alert's text.
        since = min((firing.pop(name).since for name in OUTAGE if name in firing), default=0.0)
        return [replace(leaderless, since=since), *firing.values(), *seen[1:], *others]
    if not firing and others and others[0].kind not in _OF_CLIENTS:
        # Rank this job above the lost clients. They did not cause its failure, and Nomad does not list when a client
        # was lost.
        return [others[0], *seen, *others[1:]]
    if not firing:
        return [*seen, *others]
    return sorted([*firing.values(), *seen, *others], key=_severity)


def _severity(problem: Problem) -> tuple[bool, bool]:
    """Rank pages first, and then the services that are down although they have not paged."""
    return not problem.is_critical, not problem.is_critical and not problem.is_down


def _is_unhealthy(answer: Answer) -> bool:
    return not answer.is_well and not answer.is_over and answer.kind != Kind.STOPPED.value


@dataclass(frozen=True, slots=True)
class _Problems:
    """Describes alerts and *unhealthy* jobs as problems, with commands that go to *place*."""

    unhealthy: dict[_Key, Answer]
    place: Place
    flags: Sequence[str]

    def of_alerts(self, alerts: Sequence[Firing]) -> dict[object, Problem]:
        """Return one problem for each shared incident, for each unhealthy job, and for each other alert name."""
        found: dict[object, Problem] = {}
        for alert in alerts:
            if alert.incident:
                if alert.incident not in found:
                    found[alert.incident] = self._of_incident(alert.incident[1], alert, alerts)
            elif alert.job in self.unhealthy:
                problem = replace(self._of_job(alert.job, alert.since), is_critical=alert.is_critical)
                found.setdefault(alert.job, problem)
            elif alert.name not in found:
                found[alert.name] = self._of_alert(alert, alerts)
        return found

    def without_alert(self, alerts: Sequence[Firing]) -> list[Problem]:
        """Return a problem for each unhealthy job that none of *alerts* is about."""
        alerted = {alert.job for alert in alerts}
        return [self._of_job(key, answer.since) for key, answer in self.unhealthy.items() if key not in alerted]

    def _of_incident(self, title: str, first: Firing, alerts: Sequence[Firing]) -> Problem:
        members = [alert for alert in alerts if alert.incident == first.incident]
        jobs = list(dict.fromkeys(alert.job for alert in members if alert.job))
        answer = next((self.unhealthy[job] for job in jobs if job in self.unhealthy), None)
        text = f"{title}. {first.cause}".strip()
        if jobs:
            text += f" Jobs: {_some(['/'.join(job) for job in jobs])}."
        steps = answer.next if answer and answer.next and first.job else self._runbook(first)
        since = min(alert.since for alert in members)
        is_critical = any(alert.is_critical for alert in members)
        return Problem(kind="incident", text=text, next=steps, since=since, answer=answer, is_critical=is_critical)

    def _of_job(self, key: _Key, since: float) -> Problem:
        answer = self.unhealthy[key]
        text = f"{key[0]}/{key[1]:.100}: {answer.cause}"
        steps = (*answer.next, why_about(self.place, self.flags, key))
        return Problem(kind=answer.kind, text=text, next=steps, since=since, answer=answer)

    def _of_alert(self, first: Firing, alerts: Sequence[Firing]) -> Problem:
        text = f"{first.summary} {first.cause}".strip()
        if more := sum(alert.name == first.name and alert.job not in self.unhealthy for alert in alerts) - 1:
            text += f" Number of other {first.name} alerts firing: {more}."
        return Problem(
            kind=first.name, text=text, next=self._runbook(first), since=first.since, is_critical=first.is_critical
        )

    def _runbook(self, alert: Firing) -> tuple[str, ...]:
        return (command(self.place, "outrider runbook", *_file_option(self.flags), alert.name),)


def likeliest_first(jobs: Sequence[Problem]) -> list[Problem]:
    """Return the newest failures first. Among jobs that failed together, the earliest may have broken the others."""
    newest = max((job.since for job in jobs), default=0.0)
    together = [job for job in jobs if newest - job.since <= CAUSE_SECONDS]
    together.sort(key=lambda job: (job.kind == Kind.OUTSIDE.value, job.since))
    older = [job for job in jobs if newest - job.since > CAUSE_SECONDS]
    return [*together, *sorted(older, key=lambda job: -job.since)]


def _answer(problems: list[Problem], region: str, now: float, *, is_whole: bool, has_alerts: bool) -> Answer:
    name = f'Region "{region}"' if region else "The region"
    if not problems and is_whole:
        verdict = "shows no problem" if has_alerts else "looks healthy in Nomad's API, but its alerts were not read"
        return Answer(state=f"{name} {verdict}.", is_well=True)
    if not problems:
        cause = "Outrider found no problem, but could not read all data. The notes list what is missing."
        return Answer(state=f"{name} is in an unknown state.", is_well=False, kind=Kind.UNKNOWN.value, cause=cause)
    first, *others = problems
    since = f"has been in trouble since {moment(first.since, now)}" if first.since else "is in trouble"
    older = [each for each in others if 0 < each.since < first.since - CAUSE_SECONDS]
    also = _lines([each for each in others if each not in older])
    details = first.answer or Answer(state="", is_well=False)
    text = f"{name} {since}." if first.answer is None else f"{name} {since}. {details.state}"
    return replace(
        details,
        state=text,
        kind=first.kind,
        cause=first.text,
        also=also,
        older=_lines(older),
        next=first.next,
        since=first.since,
    )


def _lines(problems: list[Problem]) -> tuple[str, ...]:
    more = [f"and {len(problems) - LINES_MAX} more"] if len(problems) > LINES_MAX else []
    return (*(f"{each.kind}: {each.text}" for each in problems[:LINES_MAX]), *more)


def _submitted(stubs: Sequence[JobStub], now: float) -> Iterator[str]:
    recent = [each for each in stubs if not each.ParentID and now - each.SubmitTime / NANOSECONDS < RECENT_SECONDS]
    for each in sorted(recent, key=lambda stub: -stub.SubmitTime)[:3]:
        verb = "stopped" if each.Stop else "submitted"
        yield f"Job {each.Namespace}/{each.ID} was {verb} at {moment(each.SubmitTime / NANOSECONDS, now)}."


def _some(names: Sequence[str]) -> str:
    more = len(names) - NAMES_MAX
    return ", ".join(names[:NAMES_MAX]) + (f" and {more} more" if more > 0 else "")
