"""What one visitor sees of one region."""

import json
from collections.abc import Mapping, Sequence
from functools import cached_property
from urllib.parse import quote, urlencode

from alert_rules.alerts import BY_NAME as SPECS
from alert_rules.queries.series import judges_of, subject_of
from alert_rules.texts.views import dashboard_address
from compose.inspection.why.answer import Answer
from compose.inspection.why.cluster import outage_commands
from compose.inspection.why.gather import CannotExplain, Gatherer
from compose.inspection.why.job import explain
from compose.serve.chronicle import Incident, Submission
from compose.serve.history import KeptHistory
from compose.serve.plan import Key
from compose.serve.service import Service
from compose.serve.web.visitors import Rights
from telemetry.judging.alerts import BY_NAME, JOB_DOWN
from telemetry.judging.causes import counted
from telemetry.judging.quorum_texts import Seen, need, state
from telemetry.judging.records import Ending, Record
from telemetry.shared.address import watcher

CHANGES_MAX = 8
_MATCHED = ("namespace", "exported_job", "instance", "datacenter", "server", "client", "plugin")


class RegionView:
    """A region's data for the templates. It queries Nomad only for values that a template uses."""

    def __init__(self, service: Service, key: Key, token: str, now: float) -> None:
        self.cluster, self.region = key
        self.is_signed_in = bool(token)
        self._service, self._watched, self._now = service, service.regions[key], now
        self.board = self._watched.exporter.board
        self.status = self._watched.exporter.status()
        self.problems = self._watched.problems()
        own = self._watched.exporter.leader_first(service.plan.regions[key].exporter)
        self.rights = Rights(own, token, allows_anonymous=service.plan.history.anonymous)
        self._all = self._watched.chronicle.incidents(self.board.ledger.records())
        self._down = {subject[:2] for subject in self.board.ledger.open(JOB_DOWN)}
        self._sizes = {each.first.incident: len(each.records) for each in self._all if each.first.shared}

    @property
    def shows_servers(self) -> bool:
        """Whether to show the servers to this visitor.

        Without a leader, every visitor sees them, because Nomad may be unable to verify tokens. Nomad itself tells any
        caller that it has no leader.
        """
        return self.status.quorum.tolerated is None or self.rights.reads_agents

    @cached_property
    def incidents(self) -> list[Incident]:
        """The incidents, each with the records that the visitor may see."""
        is_on = self.board.ledger.thresholds.is_enabled
        shown = (
            [one for one in each.records if is_on(BY_NAME[one.alert]) and self.rights.reads(one)] for each in self._all
        )
        return [Incident(records) for records in shown if records]

    def find(self, query: Mapping[str, str]) -> Incident | None:
        """Return the newest incident that a link names."""

        def is_named(record: Record) -> bool:
            if record.incident != query.get("incident", ""):
                return False
            own = self._labels(record) | {"alert": record.alert, "at": f"{record.opened_at:.0f}"}
            return bool(record.shared) or all(query.get(name, value) == value for name, value in own.items())

        found = next((each for each in self.incidents if any(map(is_named, each.records))), None)
        # Fallback alerts have no incident number. Their link must not show an earlier, resolved outage.
        is_stale = found and found.ended_at and "at" not in query and not found.first.incident
        return None if found and is_stale and not self.board.ledger.is_judged(BY_NAME[found.first.alert]) else found

    def title(self, incident: Incident) -> str:
        """Return the title. A shared incident's title describes all its alerts, so it requires access to all of them."""
        first = incident.first
        if first.shared and len(incident.records) < self._sizes[first.incident]:
            return f"{counted(len(incident.records), 'alert')} of a larger incident"
        if SPECS[first.alert].title and first.argument:
            return first.argument
        return first.about.removesuffix(".") or " ".join((first.alert, *first.subject[:1]))

    def servers(self) -> list[tuple[str, str]]:
        """Return the name and the state of each server."""
        servers, seen = self.status.quorum.servers, self.status.seen
        return [(name, state(each, seen.get(name, Seen()))) for name, each in servers.items()]

    @property
    def need(self) -> str:
        """Which servers must come back now; empty with a leader."""
        return need(self.status.quorum) if self.status.quorum.is_leaderless else ""

    def commands(self, incident: Incident | None, why: Answer | None) -> Sequence[str]:
        """Return the next commands."""
        if self.status.quorum.is_leaderless:
            return outage_commands(self.status.quorum)
        return (why.next if why and not (incident and not incident.first.job) else ()) or ("outrider why",)

    def tone(self, incident: Incident) -> str:
        """Return "resolved", "expired", "critical" or "warning"."""
        is_page = self.board.ledger.thresholds.is_page
        pages = [is_page(BY_NAME[each.alert], each.owner[1]) for each in incident.records if not each.ended_at]
        ended = "expired" if any(each.ending is Ending.EXPIRED for each in incident.records) else "resolved"
        return "critical" if any(pages) else "warning" if pages else ended

    def state(self, record: Record) -> str:
        """Return the current state of the job of *record*. It may be down again in another incident."""
        if record.ended_at:
            return "is down again" if record.job in self._down else _end_of(record)
        return BY_NAME[record.alert].phrase

    def unalerted(self, incident: Incident) -> list[tuple[str, int, int]]:
        """Return the affected jobs without an alert, each with its running and its wanted allocations."""
        shared, workload, alerted = incident.first.shared, self.board.workload, {each.job for each in incident.records}
        keys = (
            [each.partition("/")[::2] for each in shared.jobs.removesuffix(" and more").split(", ")] if shared else []
        )
        shown = (key for key in keys if key[1] and key not in alerted and self.rights.reads_jobs(key[0]))
        return [("/".join(key), *workload.serving(key)) for key in shown] if workload else []

    def link(self, record: Record) -> str:
        """Return the relative URL of the incident page for *record*. That page explains the record's job."""
        more = {"alert": record.alert, "incident": record.incident, "at": f"{record.opened_at:.0f}"}
        return f"incident?{urlencode(self._labels(record) | more)}"

    def changes(self, incident: Incident) -> list[Submission]:
        """Return the jobs that were submitted just before *incident*."""
        before = self._watched.chronicle.before(incident.first.opened_at)
        return [each for each in before if self.rights.reads_jobs(each[1][0])][:CHANGES_MAX]

    @staticmethod
    def time_line(incident: Incident) -> list[tuple[float, str, Record]]:
        """Return each start and end of an alert."""
        events = (
            (at, word, each)
            for each in incident.records
            for at, word in ((each.opened_at, "fired"), (each.ended_at, _end_of(each)))
        )
        return sorted((each for each in events if each[0]), key=lambda each: each[0])

    def why(self, incident: Incident | None, query: Mapping[str, str]) -> Answer | None:
        """Return the `outrider why` answer for the job that *query* names, or else for the incident's first job."""
        jobs = (
            [each.job for each in sorted(incident.records, key=lambda each: each.ended_at) if each.job]
            if incident
            else []
        )
        linked = (query.get("namespace") or "default", query["exported_job"]) if query.get("exported_job") else ()
        job = next((each for each in (linked, *jobs) if each and self.rights.reads_jobs(each[0])), ())
        if not job:
            return None
        history = KeptHistory(url="", cluster=self.cluster, service=self._service, region=self.region)
        reader = Gatherer(self.rights.nomad, history, lambda: self._now)
        try:
            return explain(reader.evidence(*job), reader.stderr)
        except CannotExplain as error:
            return Answer(state=f"Outrider cannot explain {'/'.join(job)}: {error}", is_well=False)

    def actions(self, incident: Incident | None, query: Mapping[str, str]) -> dict[str, str]:
        """Return the addresses of the runbook, the dashboard and a new silence."""
        settings, first = self._service.plan.settings, incident.first if incident else None
        links, dialect, alert = settings.rules.links, settings.rules.dialect, first.alert if first else query["alert"]
        place = {"cluster": self.cluster, "region": self.region}
        labels = self._labels(first) if first else place | {name: query[name] for name in _MATCHED if query.get(name)}
        silenced = place | {"incident": first.incident} if first and first.shared else labels | {"alertname": alert}
        matchers = (
            f"{dialect.label(name)}={json.dumps(value, ensure_ascii=False)}"
            for name, value in silenced.items()
            if dialect.label(name)
        )
        alertmanager = links.alertmanager_url or watcher(settings.description.alertmanagers[0]).url
        owners = first.owner[2] if first and not first.shared else ""
        return {
            "Runbook": owners
            if owners.startswith(("http://", "https://"))
            else f"runbooks/{alert}.md?{urlencode(labels)}",
            "Dashboard": dashboard_address(SPECS[alert].dashboard, links.dashboard_url, labels),
            "Silence": f"{alertmanager}/#/silences/new?filter={quote('{' + ','.join(matchers) + '}', safe='')}",
        }

    def _labels(self, record: Record) -> dict[str, str]:
        alert = BY_NAME[record.alert]
        named = zip(subject_of(alert)[len(judges_of(alert)) :], record.subject, strict=True)
        return {"cluster": self.cluster, "region": self.region} | {
            name: value for name, value in named if name != "task_group"
        }


def _end_of(record: Record) -> str:
    """Return how a record ended, in words."""
    if record.ending is Ending.EXPIRED:
        return "expired without a recovery"
    return (
        "resolved" if record.ending in {None, Ending.RECOVERED} else f"ended ({record.ending and record.ending.value})"
    )
