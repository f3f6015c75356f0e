"""What one visitor may see and change of the silences and acknowledgements of one region."""

import math
from collections.abc import Collection, Iterator
from difflib import get_close_matches
from functools import cached_property
from http import HTTPStatus

from msgspec.structs import replace

from compose.alertmanager_api.job_patterns import family_note, matches_note
from compose.alertmanager_api.maintenance import STRANDED, MaintenanceError, risk_of, still_come
from compose.inspection.silence_requests import ListedSilence
from compose.serve.answering.answers import Answers, IncidentState
from compose.serve.answering.silences import LocalSilence, SilenceKind, new_silence
from compose.serve.queries.callers import CallerRefused
from compose.serve.web.views import RegionView
from telemetry.alerting.alerts import BY_NAME, OUTAGE
from telemetry.alerting.records import Subject
from telemetry.jobs.families import pattern_of
from telemetry.shared.agent_names import AgentNames, matching
from telemetry.shared.commands import shell_word

LONGEST_SECONDS = 365 * 86_400.0
_TEXT_LETTERS_MAX = 200
_NAME_LETTERS_MAX = 500
_NEEDS_RIGHTS = (
    "this needs a Nomad token that may change {}, or the password of `outrider serve`. On the machine of `serve`, its"
    " user can run `outrider silence` without either"
)


class Silencing:
    """A visitor *is_trusted* with everything if they have the password or the local key, or visit the demo."""

    def __init__(self, view: RegionView, answers: Answers, *, is_trusted: bool) -> None:
        self.view = view
        self.answers = answers
        self._is_trusted = is_trusted

    @property
    def person(self) -> str:
        """The name under which this visitor's changes are shown."""
        if self._is_trusted:
            return "the operator"
        rights = self.view.rights
        name = rights.token_name[:_TEXT_LETTERS_MAX] if self.view.is_signed_in and rights.has_token() else ""
        return name or "a Nomad token"

    @cached_property
    def active(self) -> list[LocalSilence]:
        """The silences that the visitor may see."""
        return [silence for silence in self.answers.silences() if self._is_trusted or self._reads(silence)]

    def of(self, subject: Subject) -> LocalSilence | None:
        """Return the longest silence of a job or an agent."""
        return next((silence for silence in reversed(self.active) if silence.is_about(subject)), None)

    def listed(self, silence: LocalSilence) -> ListedSilence:
        """Return *silence* in words."""
        subjects = {
            SilenceKind.JOB: f"{'jobs' if silence.is_pattern else 'job'} {'/'.join(silence.subject)}",
            SilenceKind.AGENT: "".join(silence.subject) + (", and the risk to the quorum" if silence.with_risk else ""),
            SilenceKind.REGION: f"the warnings of region {self.view.region}",
            SilenceKind.INCIDENT: f'the incident "{silence.comment}"',
            SilenceKind.OTHER: "".join(silence.subject),
        }
        return ListedSilence(
            id=silence.id,
            subject=subjects[silence.kind],
            ends_at=silence.ends_at,
            created_by=silence.created_by,
            comment="" if silence.kind is SilenceKind.INCIDENT else silence.comment,
        )

    def may_change(self, silence: LocalSilence) -> bool:
        """Return whether the visitor may add or end *silence*."""
        match silence.kind:
            case SilenceKind.JOB:
                return self.may_silence_job(silence.subject)
            case SilenceKind.AGENT:
                return self.may_silence_agent(silence.subject[0])
            case SilenceKind.INCIDENT:
                return self._may_answer(silence.faults)
            case SilenceKind.OTHER:
                return False  # It can cover the alerts of other programs.
        return self._is_trusted or self.view.rights.changes_servers

    def may_silence_job(self, job: Subject) -> bool:
        """Return whether the visitor may silence *job*."""
        return self._is_trusted or self.view.rights.changes_jobs(job[0])

    def may_silence_agent(self, name: str) -> bool:
        """Return whether the visitor may silence a server or client."""
        if self._is_trusted:
            return True
        return self.view.rights.changes_servers if self._is_server(name) else self.view.rights.changes_clients

    def may_answer(self, incident: IncidentState) -> bool:
        """Return whether the visitor may acknowledge *incident* without its link."""
        return self._may_answer([(record.alert, *record.subject) for record in incident.records])

    def silence_job(self, job: Subject, seconds: float, *, is_pattern: bool = False) -> tuple[LocalSilence, list[str]]:
        """Return a new silence of *job*, or of the jobs that match it, and notes for the person. Raises CallerRefused."""
        silence = self._new(SilenceKind.JOB, job, seconds, f"the jobs of namespace {job[0][:_TEXT_LETTERS_MAX]}")
        silence = replace(silence, is_pattern=is_pattern)
        workload = self.view.region_state.workload
        jobs = workload.submitted() if workload else {}
        if is_pattern:
            notes = [
                "Jobs that fail because one of them is down are silenced too, unless its client is lost or drained."
            ]
            # The right to submit jobs is not the right to read their names.
            if self._is_trusted or self.view.rights.reads_jobs(job[0]):
                notes.insert(0, matches_note([name for namespace, name in jobs if silence.is_about((namespace, name))]))
            return silence, notes
        notes = [
            "Jobs that fail because this job is down are silenced too, unless this job's client is lost or drained."
        ]
        if job not in jobs:  # The family stands for its members.
            unknown = "WARNING: Outrider knows no such job. Check its namespace and ID, or you will still be notified."
            has_family = (job[0], pattern_of(job[1])) in jobs
            notes[:0] = filter(None, ("" if has_family else unknown, family_note(job[0], job[1])))
        return silence, notes

    def silence_agent(self, word: str, seconds: float, *, with_risk: bool | None) -> tuple[LocalSilence, list[str]]:
        """Return a new silence of the agent that *word* means, and notes. Raises CallerRefused.

        If *with_risk* is None, it covers the risk to the quorum wherever losing this server is one.
        """
        rights = self.view.rights
        if not (self._is_trusted or rights.changes_servers or rights.changes_clients):
            raise CallerRefused(HTTPStatus.FORBIDDEN, _NEEDS_RIGHTS.format("servers or clients"))
        name = self._agent(word)
        is_server = self._is_server(name)
        silence = self._new(SilenceKind.AGENT, (name,), seconds, "servers" if is_server else "clients")
        region = self.view.plan.regions[self.view.cluster, self.view.region].region
        if with_risk is None:
            with_risk = is_server and region.expected_servers - 1 == region.quorum
        if with_risk and not is_server:
            text = f"{name} is a client, so it does not affect the quorum: leave --with-risk out"
            raise CallerRefused(HTTPStatus.BAD_REQUEST, text)
        try:
            risk = risk_of(region, name, with_risk=with_risk) if is_server else ""
        except MaintenanceError as error:
            raise CallerRefused(HTTPStatus.BAD_REQUEST, str(error)) from None
        stranded = STRANDED if name in self.view.client_names or not is_server else ""
        return replace(silence, with_risk=with_risk), list(filter(None, (risk, stranded, still_come(OUTAGE))))

    def silence_region(self, seconds: float) -> tuple[LocalSilence, list[str]]:
        """Return a new silence of the region's warnings, and notes. Raises CallerRefused."""
        return self._new(SilenceKind.REGION, (), seconds, "servers"), ["Critical alerts still arrive."]

    def add(self, silence: LocalSilence, comment: str = "", person: str = "") -> LocalSilence:
        """Add a silence that this visitor has made. Only a trusted one can name a *person*. Raises NotAnswered."""
        created_by = person[:_TEXT_LETTERS_MAX] if person and self._is_trusted else silence.created_by
        silence = replace(silence, comment=comment[:_TEXT_LETTERS_MAX], created_by=created_by)
        self.answers.add(silence)
        return silence

    def end(self, silence: LocalSilence) -> None:
        """End *silence*. Raises CallerRefused and NotAnswered."""
        if not self.may_change(silence):
            raise CallerRefused(HTTPStatus.FORBIDDEN, _NEEDS_RIGHTS.format("what is silenced"))
        self.answers.end(silence.id, self.person)

    def _new(self, kind: SilenceKind, subject: Subject, seconds: float, needed: str) -> LocalSilence:
        if not (math.isfinite(seconds) and 0 < seconds <= LONGEST_SECONDS):
            raise CallerRefused(HTTPStatus.BAD_REQUEST, "a silence must last between a second and a year")
        if not all(0 < len(part) <= _NAME_LETTERS_MAX for part in subject):
            raise CallerRefused(
                HTTPStatus.BAD_REQUEST, f"a name must have between 1 and {_NAME_LETTERS_MAX} characters"
            )
        silence = new_silence(kind, subject, self.answers.now(), seconds, self.person)
        if not self.may_change(silence):
            raise CallerRefused(HTTPStatus.FORBIDDEN, _NEEDS_RIGHTS.format(needed))
        return silence

    def _agent(self, word: str) -> str:
        agents = dict(self._agents())
        found = [word] if word in agents else matching(word, agents)
        if len(found) == 1:
            return found[0]
        if found:
            raise CallerRefused(HTTPStatus.BAD_REQUEST, f"{word!r} can mean {', '.join(found)}; give one name")
        word = word[:_TEXT_LETTERS_MAX]
        hint = "".join(f"Did you mean {near}? " for near in get_close_matches(word, agents, n=1))
        if self.view.clients is None:
            hint += "Nomad's list of clients cannot be read now. "
        text = f"there is no server or client {word!r}. {hint}If it is a job, write `--job {shell_word(word)}`"
        raise CallerRefused(HTTPStatus.NOT_FOUND, text)

    def _agents(self) -> Iterator[tuple[str, AgentNames]]:
        for subject, client in (self.view.clients or {}).items():
            yield subject[0], AgentNames((client.name, client.host), (client.node_id,))
        for name, server in self.view.status.quorum.servers.items():
            yield name, AgentNames((name, server.address))

    def _is_server(self, name: str) -> bool:
        return name in self.view.status.quorum.servers

    def _may_answer(self, faults: Collection[Subject]) -> bool:
        """Each of *faults* is an alert's name, followed by its subject."""
        return self._is_trusted or (bool(faults) and all(map(self._may_answer_fault, faults)))

    def _may_answer_fault(self, fault: Subject) -> bool:
        rights = self.view.rights
        alert = BY_NAME.get(fault[0])
        if alert is not None and "namespace" in alert.subject:
            return rights.changes_jobs(fault[1])
        is_of_client = alert is not None and (alert.role == "client" or "client" in alert.subject)
        return rights.changes_clients if is_of_client else rights.changes_servers

    def _reads(self, silence: LocalSilence) -> bool:
        rights = self.view.rights
        if silence.kind is SilenceKind.JOB:
            return rights.reads_jobs(silence.subject[0])
        can_name_any_job = silence.kind in {SilenceKind.INCIDENT, SilenceKind.OTHER}
        return rights.is_management() if can_name_any_job else rights.reads_agents
