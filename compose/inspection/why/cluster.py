"""Explains the cluster: from the firing alerts, and from what Nomad itself shows."""

import math
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from itertools import pairwise

from alert_rules.alerts import BY_NAME
from compose.alertmanager_api.firing import AlertSources, Firing
from compose.inspection.servers.survey import Survey, survey
from compose.inspection.why.answer import Answer, moment
from compose.inspection.why.gather import CannotExplain, Gatherer, cannot_read
from compose.inspection.why.job import explain, why_about
from compose.inspection.why.open_alerts import RECENT_SECONDS, OpenAlert, OpenAlerts
from compose.inspection.why.suspects import suspects_in
from telemetry.alerting.alerts import JOB_DOWN, OUTAGE
from telemetry.alerting.shared_causes import CAUSE_SECONDS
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
from telemetry.shared.demo import WHERE
from telemetry.shared.durations import short_duration
from telemetry.shared.terminal import printable

JOBS_MAX = 4
"""The maximum number of jobs to explain."""
LINES_MAX = 8
NAMES_MAX = 5
CHANGES_MAX = 3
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


@dataclass(frozen=True, slots=True, kw_only=True)
class _RegionEvidence:
    """What was read about a region. None stands for a source that was not read."""

    leader: str | None
    """The leader's address; "" if there is none."""
    servers: Survey
    gossip: Gossip | None
    nodes: list[Node] | None
    stubs: list[JobStub] | None
    firing: list[Firing] | None
    """The alerts of Alertmanager or Prometheus."""
    served: OpenAlerts | None

    @property
    def has_alerts(self) -> bool:
        """Whether a source has answered with its alerts."""
        has_served = self.served is not None and (self.served.is_complete or bool(self.served.alerts))
        return self.firing is not None or has_served

    @property
    def is_whole(self) -> bool:
        """Whether enough was read to say that the region has no problem."""
        has_lists = None not in (self.gossip, self.nodes, self.stubs)
        lacks_alerts = self.served is not None and not self.served.is_complete and self.firing is None
        return self.leader is not None and (self.has_alerts or has_lists) and not lacks_alerts


def explain_cluster(
    reader: Gatherer, sources: AlertSources, place: Place, flags: Sequence[str] = ()
) -> tuple[Answer, Place]:
    """Return the answer about the region, and *place* with the region that `serve` reports if Nomad has reported none.

    *flags* are added to the `outrider why` command that the answer suggests. Raises CannotExplain if neither Nomad nor
    the alerts can be read.
    """
    notes: list[str] = []
    evidence = _read_region(reader, sources, place.region, notes)
    if not place.region and evidence.served is not None:
        place = replace(place, region=evidence.served.region)
    alerts = _worst_first(_merged(evidence.firing or [], evidence.served))

    suspects = _jobs_in_trouble(alerts, evidence)
    chosen = suspects[:JOBS_MAX] if evidence.leader is not None else []
    jobs = _explain_jobs(reader, chosen, place, flags, notes)
    unexplained = suspects[len(chosen) :]

    problems = _problems(evidence, alerts, jobs, place, flags)
    is_whole = evidence.is_whole and not unexplained
    answer = _answer(problems, place.region, reader.now(), is_whole=is_whole, has_alerts=evidence.has_alerts)

    notes += _notes_on_gaps(evidence, sources, unexplained)
    if len(suspects) > 1 and not evidence.has_alerts and not reader.has_history:
        notes.append("To see whether one job broke the others, add --history with the URL of `outrider serve`.")
    job_changes = answer.changed or _submitted(evidence.stubs or [], reader.now())
    answer = replace(
        answer,
        changed=(*_leader_changes(evidence.served, reader.now()), *job_changes),
        server_logs=_server_logs(evidence.served),
        notes=tuple(dict.fromkeys((*answer.notes, *notes))),
    )
    return answer, place


def _read_region(reader: Gatherer, sources: AlertSources, region: str, notes: list[str]) -> _RegionEvidence:
    """Ask all sources at once, and add their failures to *notes*. Raises CannotExplain if none answers."""
    leader = _read_leader(reader.nomad, notes)
    addresses = {reader.nomad.api.address: ""} if leader is not None else {}
    with ThreadPoolExecutor(JOBS_MAX, thread_name_prefix="why") as threads:
        firing = threads.submit(
            sources.read, region, reader.now(), lambda text: notes.append(f"Cannot read the alerts: {text}")
        )
        served = threads.submit(reader.open_alerts, region)
        servers = threads.submit(survey, reader.nomad.api, addresses)
        gossip, nodes, stubs = _lists(reader.nomad, threads, notes) if leader is not None else (None, None, None)
    evidence = _RegionEvidence(
        leader=leader,
        servers=servers.result(),
        gossip=gossip,
        nodes=nodes,
        stubs=stubs,
        firing=firing.result(),
        served=served.result(),
    )
    if evidence.served is not None:
        notes += evidence.served.notes
    if leader is None and not evidence.has_alerts:
        raise CannotExplain("\n".join(("cannot query Nomad, and cannot read the alerts", *notes)))
    return evidence


def _read_leader(nomad: Reader, notes: list[str]) -> str | None:
    try:
        return nomad.leader()
    except ApiFailure as error:
        notes.append(
            f"Cannot read Nomad: {error}. Check that Nomad runs there, or name a running agent with --address URL."
        )
        return None


def _merged(firing: list[Firing], served: OpenAlerts | None) -> list[Firing]:
    """Return Outrider's alerts from both sources. Only *firing* knows which are inhibited."""
    records = served.alerts if served else []
    merged = [_with_record(alert, served) for alert in firing if alert.name.startswith(_OURS)]
    known = {(alert.name, alert.job) for alert in merged}
    for alert in records:
        if (alert.name, alert.job) in known:
            continue
        merged.append(
            Firing(
                name=alert.name,
                summary=f"{alert.effect}.",
                since=alert.since,
                is_critical=alert.is_critical,
                job=alert.job,
                about=alert.about,
                incident=alert.incident,
                cause=alert.cause,
            )
        )
    return _with_present_incidents(merged, records)


def _with_present_incidents(alerts: Sequence[Firing], records: Sequence[OpenAlert]) -> list[Firing]:
    """Take each incident's title and first alert from `serve`. An alert's labels keep the title of the first message."""
    titles = dict(record.incident for record in records if record.incident)
    retitled = []
    for alert in alerts:
        number, title = alert.incident or ("", "")
        retitled.append(replace(alert, incident=(number, titles.get(number, title))) if alert.incident else alert)
    first_records = {record.incident: record for record in reversed(records) if record.incident}
    leads = {(record.name, record.job) for record in first_records.values()}
    return sorted(retitled, key=lambda alert: (alert.name, alert.job) not in leads)


def _with_record(alert: Firing, served: OpenAlerts | None) -> Firing:
    """Add what only `serve` knows: the cause, and when the trouble began. An alert fires only after its `for`."""
    namesakes = _records_of(alert, served)
    own = [record for record in namesakes if record.about == alert.about]
    # The two sources can name a zone or an agent differently.
    starts = [record.since for record in own or namesakes]
    if alert.since:
        starts.append(alert.since)
    return replace(alert, cause=own[-1].cause if own else "", since=min(starts, default=0.0))


def _jobs_in_trouble(alerts: Sequence[Firing], evidence: _RegionEvidence) -> list[_Key]:
    """Return the jobs that have an alert, and then those that Nomad's list shows in trouble."""
    alerted = (alert.job for alert in alerts if alert.job and not _is_flapping_and_up(alert, evidence.served))
    return list(dict.fromkeys((*alerted, *suspects_in(evidence.stubs or []))))


def _explain_jobs(
    reader: Gatherer, keys: Sequence[_Key], place: Place, flags: Sequence[str], notes: list[str]
) -> dict[_Key, Answer | None]:
    with ThreadPoolExecutor(JOBS_MAX, thread_name_prefix="why") as threads:
        answers = threads.map(lambda key: _job(reader, key, place, flags, notes), keys)
        return dict(zip(keys, answers, strict=True))


def _problems(
    evidence: _RegionEvidence,
    alerts: Sequence[Firing],
    jobs: dict[_Key, Answer | None],
    place: Place,
    flags: Sequence[str],
) -> list[Problem]:
    """Return all problems, the worst first. A page whose job works again is the last."""
    active = []
    recovered: dict[_Key, Problem] = {}
    for alert in alerts:
        if alert.job and (text := _recovery(alert, evidence.served, jobs.get(alert.job))):
            step = why_about(place, flags, alert.job)
            recovered[alert.job] = Problem(kind="open alert", text=text, next=(step,), since=alert.since)
        else:
            active.append(alert)
    of_servers = _of_servers(evidence.leader, evidence.servers.quorum(), place, flags)
    seen = [*of_servers, *_of_clients(evidence.nodes or [], place)]
    return [*_ranked(active, seen, jobs, place, flags), *recovered.values()]


def _recovery(alert: Firing, served: OpenAlerts | None, answer: Answer | None) -> str:
    """Return what to say instead of "down" if the job of a page works again; otherwise "". `serve` knows best."""
    if _is_flapping_and_up(alert, served):
        return f"{alert.about:.200} works again. It has been flapping, so {alert.name} ends only after steady health."
    if alert.name == JOB_DOWN.name and not _records_of(alert, served) and answer is not None and answer.is_well:
        return f"{answer.state} {alert.name} still fires."
    return ""


def _is_flapping_and_up(alert: Firing, served: OpenAlerts | None) -> bool:
    records = _records_of(alert, served)
    return bool(records) and all(record.works_again for record in records)


def _records_of(alert: Firing, served: OpenAlerts | None) -> list[OpenAlert]:
    """Return the records of `serve` that have the name and the job of *alert*."""
    records = served.alerts if served else []
    return [record for record in records if (record.name, record.job) == (alert.name, alert.job)]


def _notes_on_gaps(evidence: _RegionEvidence, sources: AlertSources, unexplained: Sequence[_Key]) -> Iterator[str]:
    if evidence.leader == "" and any(is_refusal(reply.error) for reply in evidence.servers.replies if reply.error):
        yield RESTARTED
    if unexplained:
        yield f"Other jobs that may be in trouble: {_some(['/'.join(key) for key in unexplained])}."
    if not evidence.has_alerts:
        has_source = sources.alertmanagers or sources.prometheuses
        yield _NOT_WATCHED if has_source else f"{_NOT_WATCHED} {_WHERE_ALERTS_ARE}"


def _leader_changes(served: OpenAlerts | None, now: float) -> Iterator[str]:
    changes = served.leader_changes if served else ()
    for change in changes[:CHANGES_MAX]:
        what = (
            "was elected again" if change.leader == change.previous else f"took over from {change.previous} as leader"
        )
        gap = (
            f", after {short_duration(change.leaderless_seconds)} without a leader" if change.leaderless_seconds else ""
        )
        yield f"Server {change.leader} {what} at {moment(change.at, now)}{gap}."
    if len(changes) > CHANGES_MAX:
        yield f"The leader changed {len(changes)} times within the last hour."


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
    # The alerts are listed from the quorum down to the jobs, and each level can be the cause of those below.
    # One name needs no order, and loading that list takes a tenth of the command's time.
    has_several_names = len({alert.name for alert in alerts}) > 1
    order = {name: place for place, name in enumerate(BY_NAME)} if has_several_names else {}

    def rank(alert: Firing) -> tuple[float, ...]:
        start, is_page = starts[alert.incident or alert], (alert.incident or alert) in pages
        newest = newest_page if is_page else newest_warning
        is_older = alert.name not in OUTAGE and newest - start > OLDER_SECONDS
        age = -start if alert.job or alert.incident or is_older else -math.inf
        return alert.is_inhibited, not is_page, is_older, age, order.get(alert.name, len(order))

    return sorted(alerts, key=rank)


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
        if moved := _moved(quorum):
            text += f" Servers with a new address: {_some(moved)}."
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
    if place.demo:
        return (f"{place.demo.start}    # {WHERE}",)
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
    older = [each for each in others if 0 < each.since < first.since - CAUSE_SECONDS]
    also = [each for each in others if each not in older]
    began_at = min([first.since, *(each.since for each in also if each.since)])
    since = f"has been in trouble since {moment(began_at, now)}" if began_at else "is in trouble"
    details = first.answer or Answer(state="", is_well=False)
    text = f"{name} {since}." if first.answer is None else f"{name} {since}. {details.state}"
    return replace(
        details,
        state=text,
        kind=first.kind,
        cause=first.text,
        also=_lines(also),
        older=_lines(older),
        next=first.next,
        since=began_at,
    )


def _lines(problems: list[Problem]) -> tuple[str, ...]:
    more = [f"and {len(problems) - LINES_MAX} more"] if len(problems) > LINES_MAX else []
    return (*(f"{each.kind}: {each.text}" for each in problems[:LINES_MAX]), *more)


def _submitted(stubs: Sequence[JobStub], now: float) -> Iterator[str]:
    recent = [each for each in stubs if not each.ParentID and now - each.SubmitTime / NANOSECONDS < RECENT_SECONDS]
    for each in sorted(recent, key=lambda stub: -stub.SubmitTime)[:CHANGES_MAX]:
        verb = "stopped" if each.Stop else "submitted"
        yield f"Job {each.Namespace}/{each.ID} was {verb} at {moment(each.SubmitTime / NANOSECONDS, now)}."


def _some(names: Sequence[str]) -> str:
    more = len(names) - NAMES_MAX
    return ", ".join(names[:NAMES_MAX]) + (f" and {more} more" if more > 0 else "")
