"""What one visitor sees of one region."""

import math
from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from functools import cached_property
from urllib.parse import urlencode

from alert_rules.queries.alert_labels import judges_of, subject_of
from compose.inspection.consul import last_read_of
from compose.inspection.why.answer import Answer
from compose.inspection.why.gather import CannotExplain, Gatherer
from compose.inspection.why.job import explain
from compose.serve.answering.answers import Answers, IncidentState
from compose.serve.answering.links import FIRED_SECONDS
from compose.serve.evidence.exchanges import StoredExchange
from compose.serve.evidence.recorded import RecordedIncident
from compose.serve.evidence.server_logs import log_opening_of
from compose.serve.evidence.tallies import RecordId, record_id
from compose.serve.incidents.describing import Describer
from compose.serve.messages.fields import trouble_of
from compose.serve.queries.callers import is_dark
from compose.serve.queries.history import KeptHistory
from compose.serve.running.plan import Key
from compose.serve.running.service import WatchedRegions
from compose.serve.web.rows import OutageRow, rows_of, rows_since
from compose.serve.web.summaries import Summary, SummaryWriter, in_the_past, partial_title, recovering_title
from compose.serve.web.via import with_via
from compose.serve.web.visitors import Rights
from telemetry.alerting.alerts import BY_NAME, JOB_DOWN, JOB_OUTAGES
from telemetry.alerting.records import AlertRecord, Ending, Subject
from telemetry.alerting.thresholds import INFO
from telemetry.cluster.quorum_texts import LastSeen, need, state
from telemetry.explaining.evidence import JobEvidence
from telemetry.jobs.policies.page import GroupState
from telemetry.nomad.answers import Answer as ServerAnswer
from telemetry.nomad.bodies import ListedClient
from telemetry.watching.present import Present

_URGENCY = {"critical": 0, "warning": 1}
HIDDEN_LOGS = "The servers' log lines are hidden, because your token does not have `agent:read`."


class RegionView:
    """A region's data for the templates. It queries Nomad only for values that a template uses."""

    def __init__(
        self, service: WatchedRegions, key: Key, token: str, now: float, via: Mapping[str, str] | None = None
    ) -> None:
        """*via* is the query of the signed link from which the visitor has come."""
        self.cluster, self.region = key
        self.via = via or {}
        self.name = "/".join(key)
        self.is_signed_in = bool(token)
        self.plan, self.watched, self.now = service.plan, service.regions[key], now
        self.alertmanagers = service.alertmanagers.urls
        self.region_state = self.watched.exporter.region_state
        self.place = replace(self.region_state.place(), demo=self.plan.settings.demo)
        self.status = self.watched.exporter.status()
        self.problems = self.watched.problems()
        self.is_dark = is_dark(self.watched)
        self.rights = Rights(service, key, token, now)
        history = KeptHistory(url="", cluster=self.cluster, service=service, region=self.region)
        self._gatherer = Gatherer(self.rights.nomad, history, lambda: now, lambda: last_read_of(self.region_state))
        self._named: dict[Mapping[str, str], list[RecordedIncident]] = {}

    @property
    def shows_servers(self) -> bool:
        """Whether to show the servers to this visitor.

        Without a leader, every visitor sees them, because Nomad may be unable to verify tokens. Nomad itself tells any
        caller that it has no leader.
        """
        return self.status.quorum.tolerated is None or self.rights.reads_agents

    @property
    def verifies_tokens(self) -> bool:
        """Whether a visitor without a token could sign in now: Nomad has ACLs and a leader."""
        return self.status.quorum.tolerated is not None and self.rights.has_acls()

    @property
    def is_readable(self) -> bool:
        """Whether an empty list means that there is nothing. Otherwise the visitor must first sign in."""
        is_accepted = self.rights.reads_agents or self._has_valid_token
        if self.rights.is_unverified:
            return self.rights.is_management()
        return is_accepted and not self.rights.problem

    @property
    def _has_valid_token(self) -> bool:
        return self.is_signed_in and self.rights.has_token()

    @property
    def offers_sign_in(self) -> bool:
        """Whether the visitor has no token, and lacks rights."""
        return not self.is_signed_in and not (self.rights.reads_agents and self.rights.reads_jobs("default"))

    @cached_property
    def gap(self) -> str:
        """Why this visitor's page may lack the region's data; empty if Nomad accepts the visitor."""
        needs_token = self.offers_sign_in
        is_readable = self.is_readable
        if self.rights.problem:
            return self.rights.problem
        if self.rights.is_unverified:
            return self.rights.notice or "No server answers, so its state may be outdated."
        if needs_token:
            return "Sign in to see all its jobs and incidents."
        return "" if is_readable else "Nomad does not accept your token in this region."

    @property
    def home_link(self) -> str:
        """The relative URL of the region's incidents and servers."""
        return self.page_link("./")

    @cached_property
    def _all(self) -> list[RecordedIncident]:
        return self.watched.incident_history.incidents(self.watched.delivery.feed.records())

    @cached_property
    def _all_by_record(self) -> dict[RecordId, RecordedIncident]:
        return {record_id(record): incident for incident in self._all for record in incident.records}

    @cached_property
    def _summaries(self) -> SummaryWriter:
        present = Present(self.region_state, self.now)
        describer = Describer(self.watched.delivery.messages, present, self.place, instance="")
        return SummaryWriter(describer=describer, is_page=self.is_page, works_again=self.works_again)

    @cached_property
    def incidents(self) -> list[RecordedIncident]:
        """The incidents, each with the records that the visitor may see. The newest is first."""
        return self._visible(incident.records for incident in self._all)

    def incidents_of(self, job: Subject) -> list[RecordedIncident]:
        """Return the incidents that *job* was in, each with only the job's records. The newest is first."""
        return self._visible([record for record in each.records if record.job == job] for each in self._all)

    def _visible(self, incidents: Iterable[list[AlertRecord]]) -> list[RecordedIncident]:
        is_on = self.region_state.alert_store.thresholds.is_enabled
        shown = (
            [record for record in records if is_on(record.definition) and self.rights.reads(record)]
            for records in incidents
        )
        return [RecordedIncident(records) for records in shown if records]

    def pages_of(self, jobs: Collection[Subject]) -> list[AlertRecord]:
        """Return the records about outages of *jobs*, which the visitor may read. It does not ask Nomad."""
        records = self.watched.incident_history.records_of(jobs, self.watched.delivery.feed.records())
        return [record for record in records if record.definition in JOB_OUTAGES]

    @property
    def hides_open_alerts(self) -> bool:
        """Whether an alert is open that the visitor may not see."""
        is_on = self.region_state.alert_store.thresholds.is_enabled
        records = (record for incident in self._all for record in incident.records if not record.ended_at)
        return any(is_on(record.definition) and not self.rights.reads(record) for record in records)

    @cached_property
    def _rows(self) -> list[OutageRow]:
        """The outages, the newest first."""
        return rows_of(self.incidents)

    def rows_since(self, since: float) -> list[OutageRow]:
        """Return the outages that are open or have ended at *since* or later, the newest first."""
        return rows_since(self.incidents, since)

    @property
    def ended_rows(self) -> list[OutageRow]:
        """The outages that have ended, the newest first."""
        return [row for row in self._rows if row.main.ended_at]

    @cached_property
    def open_rows(self) -> list[OutageRow]:
        """The outages that have not ended, the most severe first."""
        found = (row for row in self._rows if not row.main.ended_at)
        return sorted(found, key=lambda row: _URGENCY.get(self.tone(row.whole), len(_URGENCY)))

    def named(self, query: Mapping[str, str]) -> list[RecordedIncident]:
        """Return the incidents that a link can mean, the newest first.

        Incident numbers repeat, so only a link with a time means one outage. `at` is when its record opened, and
        `fired` is when its alert began to fire.
        """
        link = frozendict(query)
        if link not in self._named:
            self._named[link] = self._search(query)
        return self._named[link]

    def _search(self, query: Mapping[str, str]) -> list[RecordedIncident]:
        def fits(values: Mapping[str, str]) -> bool:
            return all(query.get(name, value) == value for name, value in values.items())

        def is_named(record: AlertRecord) -> bool:
            if record.incident != query.get("incident", ""):
                return False
            if record.shared_incident:
                return True
            # The alert and the time rule out most records, and cost far less than the labels.
            return fits({"alert": record.alert, "at": f"{record.opened_at:.0f}"}) and fits(self.labels(record))

        found = [each for each in self.incidents if any(map(is_named, each.records))]
        if not (fired := query.get("fired", "")).isdecimal():
            return found

        def distance(incident: RecordedIncident) -> float:
            return max(incident.first.opened_at - float(fired), float(fired) - (incident.ended_at or math.inf), 0.0)

        return sorted((each for each in found if distance(each) <= FIRED_SECONDS), key=distance)[:1]

    def find(self, query: Mapping[str, str]) -> RecordedIncident | None:
        """Return the incident that a link names, or the newest if it fits several."""
        found = next(iter(self.named(query)), None)
        if found is None or not found.ended_at or found.first.incident or "at" in query:
            return found
        # Fallback alerts have no incident number. Their link must not show an earlier, resolved outage.
        fired = query.get("fired", "")
        is_its_own = fired.isdecimal() and float(fired) <= found.ended_at
        return found if is_its_own or self.region_state.alert_store.is_evaluated(BY_NAME[found.first.alert]) else None

    def summary(self, incident: RecordedIncident) -> Summary:
        """Return what is down in *incident*, or what happened if it has ended. Show its texts only after a check."""
        return self._summaries.of(incident)

    def restated(self, record: AlertRecord) -> AlertRecord:
        """Return *record* with its present cause, if it is open."""
        return self._summaries.restated(record)

    def title(self, incident: RecordedIncident) -> str:
        """Return the title. A shared incident's title requires access to every alert that it describes."""
        summary = self.summary(incident)
        if self.is_recovering(summary.records) and not self.works_again(summary.records):
            return recovering_title(summary.records)
        if not incident.first.shared_incident:
            return summary.message.effect
        whole = self._all_by_record[record_id(incident.first)]
        described = (record for record in whole.records if incident.ended_at or not record.ended_at)
        if all(map(self.rights.reads, described)) and self.rights.reads_cause_of(summary.lead):
            return summary.message.effect
        title = partial_title(summary.records)
        return in_the_past(title) if incident.ended_at else title

    def seconds(self, records: Collection[AlertRecord]) -> float:
        """Return how long the trouble of *records* has lasted."""
        return trouble_of(records, self.now).seconds

    def cause(self, record: AlertRecord) -> str:
        """Return the cause of *record*, or "" if the visitor may not see it. An open record gives its present cause."""
        record = self.restated(record)
        return self.rights.cause(record) and (record.evidence.cause or record.brief.cause or record.plain_cause)

    def step(self, summary: Summary) -> str:
        """Return what to do. That can name the cause, so it needs the same rights."""
        return summary.message.step if self.rights.cause(summary.lead) else ""

    def exchanges(self, incident: RecordedIncident) -> list[StoredExchange]:
        """Return the messages and answers of *incident*. They name no job, so every reader of a part sees them all."""
        whole = self._all_by_record[record_id(incident.first)]
        return self.watched.incident_history.exchanges(whole.records, self.watched.delivery.feed.sent.uncollected)

    def server_logs(self, records: Sequence[AlertRecord]) -> tuple[str, ...]:
        """Return what the servers logged after *records* had opened; nothing if that has not been read."""
        openings = set(map(log_opening_of, records))
        stored = self.watched.incident_history.server_logs if self.plan.history.enabled else []
        found = [logs for logs in stored if logs.opening in openings]
        if any(logs.errors for logs in found) and not self.rights.reads_server_logs:
            return (HIDDEN_LOGS,)
        telling = [logs for logs in found if logs.errors or logs.problems] or found
        return tuple(dict.fromkeys(line for logs in telling for line in logs.lines))

    @property
    def answers(self) -> Answers:
        """The acknowledgements and silences."""
        return self.watched.answers

    def notified(self, incident: RecordedIncident) -> IncidentState | None:
        """Return the state of an open *incident* that has been notified."""
        return next(filter(None, map(self.answers.of_record, incident.records)), None)

    def response(self, incident: RecordedIncident) -> str:
        """Return in a word how a person has answered an open *incident*."""
        records = [record for record in incident.records if not record.ended_at]
        if not records:
            return ""
        if all(record.owner[1] == INFO for record in records):
            return "nobody is notified"
        if all(map(self.answers.quiet_until, records)):
            return "silenced"
        state = self.notified(incident)
        if state is None:
            return "not sent"
        return "acknowledged" if state.acknowledgement else "not acknowledged"

    def works_again(self, records: Sequence[AlertRecord]) -> bool:
        """Return whether *records* are open only because their jobs flap and must stay healthy for a while."""
        workload = self.region_state.workload
        pages = [record for record in records if not record.ended_at]
        if workload is None or not pages:
            return False
        return all(
            each.alert == JOB_DOWN.name and each.is_flapping and not workload.is_down(each.job) for each in pages
        )

    def is_recovering(self, records: Sequence[AlertRecord]) -> bool:
        """Return whether *records* are open pages whose groups serve again."""
        workload = self.region_state.workload
        if workload is None or not records or self.region_state.visibility.stale_reason(self.now):
            return False

        def serves(record: AlertRecord) -> bool:
            group = workload.groups_of(record.job).get(record.subject[-1])
            return group is not None and group.status.state is GroupState.RECOVERING

        return all(each.alert == JOB_DOWN.name and not each.ended_at and serves(each) for each in records)

    def job_quiet_until(self, job: Subject) -> float:
        """Return until when all open alerts of *job* are silenced; 0 if one is not, or if it has none."""
        return min(map(self.answers.quiet_until, self.open_records(job)), default=0.0)

    def open_records(self, job: Subject) -> list[AlertRecord]:
        """Return the open alerts of *job*."""
        return [each for each in self.region_state.alert_store.records() if each.job == job and not each.ended_at]

    @cached_property
    def clients(self) -> Mapping[Subject, ListedClient] | None:
        """The clients by their name in alerts; None without a current list."""
        return self.region_state.clients(self.watched.exporter.clock.monotonic())

    @property
    def client_names(self) -> set[str]:
        """The names that the clients have in Nomad."""
        return {client.name for client in (self.clients or {}).values()}

    def client_states(self) -> list[tuple[str, str, bool]]:
        """Return the name and the state of each client, and whether it is well. Those in trouble come first."""
        troubles = defaultdict(list)
        for name, trouble in self.status.clients or ():
            troubles[name].append(trouble)
        states = []
        for (name, *_), client in (self.clients or {}).items():
            usual = f"is {client.status}{'' if client.is_eligible else ', and ineligible'}"
            is_well = client.takes_work and not troubles[name] and self.status.clients is not None
            states.append((name, ", and ".join(troubles[name]) or usual, is_well))
        return sorted(states, key=lambda each: (each[2], each[0]))

    def follows_leader(self, server: str) -> bool:
        """Return whether *server* answers, and knows of a leader."""
        return server in self.status.quorum.having(ServerAnswer.LEADER)

    def servers(self) -> list[tuple[str, str]]:
        """Return the name and the state of each server. A log index matters only for a recovery."""
        quorum, seen = self.status.quorum, self.status.seen
        return [
            (name, state(server, seen.get(name, LastSeen()), has_index=bool(quorum.is_leaderless)))
            for name, server in quorum.servers.items()
        ]

    @property
    def need(self) -> str:
        """Which servers must come back now; empty with a leader."""
        return need(self.status.quorum) if self.status.quorum.is_leaderless else ""

    def tone(self, incident: RecordedIncident) -> str:
        """Return the style "critical", "warning" or "resolved". Info, and an end without a recovery, is "expired"."""
        state = self.state(incident)
        return state if state in {"critical", "warning", "resolved"} else "expired"

    def state(self, incident: RecordedIncident) -> str:
        """Return the first word of the incident's latest title, in lower case."""
        open_records = [record for record in incident.records if not record.ended_at]
        if any(map(self.is_page, open_records)):
            return "critical"
        if open_records:
            severities = set(map(self.watched.delivery.messages.severity, open_records))
            return INFO if severities == {INFO} else "warning"
        last = {record.key: record for record in sorted(incident.records, key=lambda record: record.opened_at)}
        outcomes = (each for each in incident.records if each.ending is not Ending.REPLACED or last[each.key] is each)
        endings = (record.ending for record in outcomes if record.ending is not Ending.RECOVERED)
        return next(filter(None, endings), Ending.RECOVERED).word.lower()

    def is_page(self, record: AlertRecord) -> bool:
        """Return whether *record* is critical."""
        return self.region_state.alert_store.thresholds.is_page(record.definition, record.owner[1])

    def has_alerts_off(self, job: Subject) -> bool:
        """Return whether the job's `meta` or the settings turn its alerts off."""
        workload = self.region_state.workload
        return workload is not None and workload.has_alerts_off((job[0], job[1]))

    def why(self, job: Subject) -> tuple[Answer, JobEvidence | None]:
        """Return what `outrider why` says about *job* now, and what it read with the visitor's token."""
        if self.is_dark:
            return Answer(state="The job's present state is unknown, because no server answers.", is_well=False), None
        try:
            evidence = self._gatherer.evidence(*job)
        except CannotExplain as error:
            return Answer(state=f"Outrider cannot explain {'/'.join(job)}: {error}", is_well=False), None
        return explain(evidence, self.place, self._gatherer.stderr), evidence

    def link(self, record: AlertRecord) -> str:
        """Return the relative URL of the incident page for *record*. That page explains the record's job."""
        more = {"alert": record.alert, "incident": record.incident, "at": f"{record.opened_at:.0f}"}
        return self.page_link("incident", self.labels(record) | more)

    def job_link(self, job: Subject) -> str:
        """Return the relative URL of the page of *job*."""
        return self.page_link("job", {"namespace": job[0], "job": job[1]})

    def page_link(self, path: str, query: Mapping[str, str] | None = None) -> str:
        """Return the relative URL of a page about this region."""
        whole = {"cluster": self.cluster, "region": self.region, **(query or {})}
        return with_via(f"{path}?{urlencode(whole)}", self.via)

    def labels(self, record: AlertRecord) -> dict[str, str]:
        """Return the labels that identify the alert of *record* in Prometheus, without its task group."""
        alert = BY_NAME[record.alert]
        named = zip(subject_of(alert)[len(judges_of(alert)) :], record.subject, strict=True)
        return {"cluster": self.cluster, "region": self.region} | {
            name: value for name, value in named if name != "task_group"
        }
