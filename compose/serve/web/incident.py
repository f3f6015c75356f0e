"""What one visitor sees of one incident: what is down now, and apart from that, what was known when it fired."""

import json
import math
import re
from collections.abc import Iterator, Mapping, Sequence
from functools import cached_property
from urllib.parse import quote

from msgspec.structs import replace

from alert_rules.alerts import BY_NAME as SPECS
from alert_rules.texts.views import dashboard_address
from compose.inspection.why.answer import Answer
from compose.inspection.why.cluster import outage_commands
from compose.serve.evidence.recorded import BEFORE_SECONDS, RecordedIncident
from compose.serve.evidence.snapshots import JobSnapshot
from compose.serve.queries.changes import changes_around
from compose.serve.queries.history import HIDDEN_CAUSE
from compose.serve.web.jobs import Past
from compose.serve.web.summaries import Summary
from compose.serve.web.timeline import TimelineEntry, ending_words, timeline_of
from compose.serve.web.views import RegionView
from telemetry.alerting.alerts import BY_NAME, JOB_DOWN
from telemetry.alerting.causes import CauseKind
from telemetry.alerting.records import AlertRecord, IncidentDetails, Subject
from telemetry.changes.change import Change, ChangeKind
from telemetry.jobs.intervals import Interval
from telemetry.nomad.diagnosis import Kind
from telemetry.shared.commands import SUBCOMMAND, Place, command

_MATCHED = ("namespace", "exported_job", "instance", "datacenter", "server", "client", "plugin")
_MORE_CHANGES = re.compile(r"\A(  and \d+ more); `nomad job history -p` lists them all\Z")


class IncidentView:
    """The page that the link *query* opens. *incident* is None if the visitor can see no record of it."""

    def __init__(self, view: RegionView, query: Mapping[str, str]) -> None:
        self._view, self._query = view, query
        self.spec = SPECS[query["alert"]]
        self.incident = view.find(query)
        self._records = self.incident.records if self.incident else []
        self._down = {subject[:2] for subject in view.region_state.alert_store.open(JOB_DOWN)}

    @cached_property
    def summary(self) -> Summary | None:
        """What is down now, or what happened if the incident has ended."""
        return self._view.summary(self.incident) if self.incident else None

    @property
    def _open_lead(self) -> AlertRecord | None:
        return self.summary.lead if self.summary and not self.summary.lead.ended_at else None

    @property
    def cause(self) -> str:
        """The cause of the lead. If the record has none, the stored evidence may, unless the cause has changed since."""
        if self.summary is None:
            return ""
        lead, evidence = self.summary.lead, self.evidence
        is_as_stored = lead in self._records
        has_evidence = is_as_stored and evidence is not None and evidence.job == lead.job and not evidence.is_over
        return self._view.cause(lead) or (evidence.cause if evidence and has_evidence else "")

    @property
    def namesakes(self) -> list[RecordedIncident]:
        """The earlier incidents that the link fits too, because it has no time."""
        return self._view.named(self._query)[1:] if self.incident else []

    @cached_property
    def related(self) -> list[RecordedIncident]:
        """The other incidents of the same outage."""
        if self.incident is None:
            return []
        rows = ((row.main, *row.others) for row in self._view.rows_since(self.incident.ended_at or math.inf))
        row = next((row for row in rows if any(each is self.incident for each in row)), ())
        return [each for each in row if each is not self.incident]

    @cached_property
    def jobs(self) -> list[AlertRecord]:
        """One record for each job: the lead, then those that are still in trouble, and then those that are over."""
        found: dict[Subject, AlertRecord] = {}
        for each in sorted(self._records, key=lambda each: (self._is_over(each), each.alert != JOB_DOWN.name)):
            if each.job:
                found.setdefault(each.job, each)
        first = self._open_lead.job if self._open_lead else ()
        return sorted(found.values(), key=lambda each: each.job != (first or each.culprit) or self._has_left(each))

    def _is_over(self, record: AlertRecord) -> bool:
        return bool(record.ended_at) or self._view.works_again([record])

    def _has_left(self, record: AlertRecord) -> bool:
        """Return whether *record* is over while the incident goes on."""
        return self._open_lead is not None and self._is_over(record)

    @cached_property
    def unalerted(self) -> list[Subject]:
        """The affected jobs without an alert."""
        alerted = {each.job for each in self._records}
        return [job for job in self._details.jobs if job not in alerted and self._view.rights.reads_jobs(job[0])]

    @cached_property
    def last_jobs(self) -> list[Subject]:
        """The jobs that the region had when it became unreachable."""
        jobs = {job for record in self._records if record.details for job in record.details.last_jobs or ()}
        return [job for job in sorted(jobs) if self._view.rights.reads_jobs(job[0])]

    @property
    def _details(self) -> IncidentDetails:
        shared = self.incident.first.shared_incident if self.incident else None
        return shared.details if shared and shared.details else IncidentDetails()

    @cached_property
    def job(self) -> Subject:
        """The job whose evidence is shown. Only a link with `at` chooses it: a notification's link names any job."""
        query = self._query
        linked = (query.get("namespace") or "default", query["exported_job"]) if query.get("exported_job") else ()
        culprit = self.incident.first.culprit if self.incident else ()
        if "at" in query:
            preferred: list[Subject] = [linked]
        elif self._open_lead:
            preferred = [self._open_lead.job]
        else:
            preferred = [culprit, linked]
        jobs = (*preferred, *(each.job for each in self.jobs))
        return next((each for each in jobs if each and self._view.rights.reads_jobs(each[0])), ())

    @cached_property
    def explained_job(self) -> Subject:
        """The job of the error and of the next commands. That is `job`, unless it works and another one does not."""
        has_left = any(each.job == self.job and self._has_left(each) for each in self.jobs)
        return self._open_lead.job if self._open_lead and has_left else self.job

    @cached_property
    def evidence(self) -> JobSnapshot | None:
        """What was known about `job` when it fired. A large incident has that for only some jobs, so any one will do."""
        view = self._view
        stored = view.watched.incident_history.evidence(self._records) if view.plan.history.enabled else []
        found = min(stored, key=lambda each: (bool(each.problem), each.job != self.job), default=None)
        if found is None:
            return None
        found = _directed(found, view.place)
        if not (view.rights.reads_cause_of(self._records[0]) and view.rights.reads_cause(found.details)):
            found = replace(found, cause=HIDDEN_CAUSE)
        if not found.stderr:
            return found
        if not view.plan.history.logs:
            return replace(found, stderr=())
        note = view.rights.why_no_logs(found.job[0])
        return replace(found, stderr=(), notes=(*found.notes, note)) if note else found

    @cached_property
    def server_logs(self) -> tuple[str, ...]:
        """The repeated errors about the incident's servers and clients."""
        return self._view.server_logs(self._records)

    @cached_property
    def why(self) -> Answer | None:
        """The present state of `job`."""
        return self._view.why(self.job)[0] if self.job else None

    @cached_property
    def _explanation(self) -> Answer | None:
        if self.explained_job == self.job:
            return self.why
        return self._view.why(self.explained_job)[0] if self.explained_job else None

    @property
    def relapse(self) -> AlertRecord | None:
        """A new page about a job of the ended incident."""
        ended = {record.job for record in self._records if record.ended_at}
        pages = self._view.region_state.alert_store.open(JOB_DOWN).values()
        return next((page for page in pages if page.job in ended), None)

    @property
    def _leading_jobs(self) -> tuple[Subject, ...]:
        """The job that caused the incident, and the one that the page explains."""
        return (self.incident.first.culprit, self.job) if self.incident else ()

    @property
    def stderr(self) -> tuple[str, ...]:
        """The last words of the failed task, as far as the visitor may read them."""
        stored = self.evidence if self.evidence and self.evidence.job == self.explained_job else None
        answers = (self._present_failure, stored)
        return next((answer.stderr for answer in answers if answer and answer.stderr), ())

    @property
    def check_output(self) -> str:
        """What a failing check reports now. No message has that, because it can hold a secret."""
        failure = self._present_failure
        return failure.cause if failure and failure.kind == Kind.CHECK.value else ""

    @property
    def _present_failure(self) -> Answer | None:
        is_about_a_job = self._open_lead is not None and bool(self._open_lead.job)
        answer = self._explanation if is_about_a_job else None
        return answer if answer and not answer.is_over else None

    @property
    def commands(self) -> Sequence[str]:
        """The next commands."""
        if (quorum := self._view.status.quorum).is_leaderless:
            return outage_commands(quorum, self._view.place)
        is_about_a_job = self.summary is None or bool(self.summary.lead.job)
        answer = self._explanation if is_about_a_job else None
        return (answer.next if answer else ()) or (command(self._view.place, "outrider why"),)

    def state(self, record: AlertRecord) -> str:
        """Return the current state of the job of *record*. It may be down again in another incident."""
        if record.ended_at:
            return "is down again" if record.job in self._down else ending_words(record)
        if self._is_over(record):
            return "works again (flapping)"
        return "is recovering" if self._view.is_recovering([record]) else BY_NAME[record.alert].phrase

    def own_cause(self, record: AlertRecord) -> str:
        """Return why the job of *record* is down, if the jobs of the incident have no common cause."""
        has_own = self.summary is not None and bool(self.summary.message.example) and not self._is_over(record)
        return self._view.cause(record) if has_own else ""

    @cached_property
    def _changes(self) -> list[Change]:
        """The changes from just before the incident until its end, the newest first."""
        if self.incident is None:
            return []
        first, view = self.incident.first, self._view
        named = {first.culprit, *self.unalerted, *(each.job for each in self.jobs)}
        jobs = {(job[0], job[1]) for job in named if job and view.rights.reads_jobs(job[0])}
        period = Interval(first.opened_at - BEFORE_SECONDS, self.incident.ended_at or math.inf)
        found = Past(view).read(lambda _: changes_around(view.watched, jobs, period, view.rights.reads_changes)) or []
        found += (each for each in view.watched.incident_history.before(first.opened_at) if each.job in jobs)
        return sorted([*found, *self._blamed_variable(found)], key=lambda each: -each.at)

    def _blamed_variable(self, known: Sequence[Change]) -> Iterator[Change]:
        """Yield the change of the variable that caused the incident, unless the history has it."""
        details, shared = self._details, self.incident.first.shared_incident if self.incident else None
        if not (shared and details.kind == CauseKind.VARIABLE.name and self._view.rights.reads_jobs(details.namespace)):
            return
        kind = ChangeKind.VARIABLE
        if all((each.kind, each.namespace, each.name) != (kind, details.namespace, details.name) for each in known):
            yield Change(
                at=shared.since, kind=kind, namespace=details.namespace, name=details.name, text="It was changed"
            )

    @cached_property
    def changes_before(self) -> list[Change]:
        """The changes just before the incident. Those of the jobs that it has only affected come last."""
        opened_at = self.incident.first.opened_at if self.incident else 0.0
        affected = {*self.unalerted, *(each.job for each in self.jobs)} - set(self._leading_jobs)
        return sorted((each for each in self._changes if each.at <= opened_at), key=lambda each: each.job in affected)

    @property
    def changes_during(self) -> list[Change]:
        """The changes after the incident opened."""
        return [each for each in self._changes if self.incident and each.at > self.incident.first.opened_at]

    @property
    def time_line(self) -> list[TimelineEntry]:
        """The starts and ends of the alerts, the messages, and the answers."""
        view = self._view
        exchanges = view.exchanges(self.incident) if self.incident else []
        return timeline_of(self._records, exchanges, is_standalone=view.plan.standalone is not None)

    @property
    def actions(self) -> dict[str, str]:
        """The addresses of the runbook, the dashboard and a new silence."""
        view, query = self._view, self._query
        first = self._open_lead or (self.incident.first if self.incident else None)
        shared = self.incident.first.shared_incident if self.incident else None
        settings = view.plan.settings
        links, dialect, alert = settings.rules.links, settings.rules.dialect, first.alert if first else query["alert"]
        place = {"cluster": view.cluster, "region": view.region}
        labels = view.labels(first) if first else place | {name: query[name] for name in _MATCHED if query.get(name)}
        silenced = place | {"incident": shared.incident} if shared else labels | {"alertname": alert}
        matchers = [
            f"{dialect.label(name)}={json.dumps(value, ensure_ascii=False)}"
            for name, value in silenced.items()
            if dialect.label(name)
        ]
        if shared and not view.rights.is_management():
            # The incident can have jobs that the visitor does not see, also later. Its other alerts have no namespace.
            seen = {each[0] for each in (*self.unalerted, *(record.job for record in self.jobs))}
            matchers.append(f'namespace=~"{"|".join([*sorted(seen), *[""] * view.rights.reads_agents])}"')
        alertmanager = links.alertmanager_url or view.alertmanagers[0]
        new_silence = f"{alertmanager}/#/silences/new?filter={quote('{' + ','.join(matchers) + '}', safe='')}"
        owners = first.owner[2] if first and not shared else ""
        subject = dict(zip(first.definition.subject, first.subject, strict=True)) if first else {}
        group = {"task_group": subject["task_group"]} if "task_group" in subject else {}
        return {
            "Runbook": owners
            if owners.startswith(("http://", "https://"))
            else view.page_link(f"runbooks/{alert}.md", labels | group),
            "Dashboard": dashboard_address(SPECS[alert].dashboard, links.dashboard_url, labels),
            "Silence": new_silence if links.has_alertmanager_page else "",
        }


def _directed(snapshot: JobSnapshot, place: Place) -> JobSnapshot:
    """Return *snapshot* with its commands directed at *place*. Release 0.4.0 stored them without a place."""
    commands = []
    for line in snapshot.next:
        # Only the beginning is a command. The name of a job can look like a command, or like an option.
        start = SUBCOMMAND.match(line)
        if start is None or line.startswith(" -address ", start.end()):
            commands.append(line)
        else:
            commands.append(command(place, start[0]) + line[start.end() :])
    changed = tuple(_MORE_CHANGES.sub(r"\1", line) for line in snapshot.changed)
    return replace(snapshot, next=tuple(commands), changed=changed)
