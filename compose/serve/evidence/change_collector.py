"""Keeps the list of changes of a region current. It has its own thread, so that no alert or scrape waits for it."""

import logging
import math
import threading
from collections.abc import Callable, Mapping
from urllib.parse import quote

import msgspec

from compose.serve.evidence.recorded import BEFORE_SECONDS
from telemetry.apis.nomad_api import ApiFailure
from telemetry.catalogue import workload as series
from telemetry.changes.change import Change, ChangeKind, Subject, job_topic
from telemetry.changes.comparing import Comparison, Eviction, ListedVariable
from telemetry.changes.versions import RawVersions, Scaling, Versions, is_run
from telemetry.history.job_history import JobHistory
from telemetry.history.store import StoreError
from telemetry.jobs.jobs import JobKey, JobState, text_of
from telemetry.metrics.registry import Sampled
from telemetry.nomad.bodies import Gossip, ListedClient
from telemetry.nomad.job_bodies import NANOSECONDS, Allocation, Evaluation
from telemetry.nomad.reader import Reader
from telemetry.nomad.refusals import is_refusal
from telemetry.shared.clock import Clock
from telemetry.watching.exporter import RegionExporter
from telemetry.watching.polling.variables import lists_everything
from telemetry.watching.state.settings import ExporterSettings

log = logging.getLogger("outrider.serve")

ROUND_SECONDS = 5.0
JOBS_PER_SECOND = 1_000
"""A large region is compared less often while nothing changes, because each round looks at every job."""
LISTS_SECONDS = 30.0
"""How often the variables and the servers are listed."""
READS_MAX = 20
"""How many jobs are read in one round."""
AGAIN_SECONDS = (30.0, 120.0, 600.0)
"""When a new version is read again. CI tags it after its deployment, and a tag changes no index that `serve` follows."""
EVICTIONS_MAX = 20_000
EXPLAINED_SECONDS = 300.0
"""How long a migration waits for the list of clients to show its drain."""
EXPORTED_SECONDS = 300.0
"""How long the series of a new version is exported. That covers the longest interval of a scrape."""
_DEPLOYED = frozenset({ChangeKind.VERSION, ChangeKind.REVERT})
_OF_A_RUN = " run"
"""The end of the mark of a job that Nomad collects after its run."""
_GONE, _AGAIN = 0, -1
"""In place of a job's index: the job reader has dropped the job, or the job is read again for its tag."""


class _KnownJob(msgspec.Struct, frozen=True, gc=False):
    """What the job reader knows about a job."""

    key: JobKey
    modified: int
    submitted_at: float
    promoted: str
    """The ID of its deployment, if that was promoted."""
    is_run: bool


def _known_job(key: JobKey, job: JobState) -> list[_KnownJob]:
    if job.is_family:
        return []
    promoted = ""
    if job.progress is not None:
        deployment = job.progress.deployment
        for group in (deployment.TaskGroups or {}).values():
            if group.Promoted:
                promoted = deployment.ID
    runs_once = job.runs is not None and job.runs.may_vanish
    return [_KnownJob(key, job.modified, job.submitted / NANOSECONDS, promoted, runs_once)]


def _index_in(mark: str) -> int:
    return int(mark.removesuffix(_OF_A_RUN))


class ChangeCollector:
    """Finds the changes of one region, and passes them to its history."""

    def __init__(self, exporter: RegionExporter, job_history: JobHistory, clock: Clock) -> None:
        self._exporter, self._history, self._clock = exporter, job_history, clock
        self._settings: ExporterSettings | None = None
        self._comparison: Comparison | None = None
        self._lists_at = -math.inf
        self._again: dict[JobKey, list[float]] = {}
        self._tried_at: dict[JobKey, float] = {}
        self._marked_jobs: list[_KnownJob] | None = None
        """The jobs of the last round, if the marks agree with them. Comparing the same jobs again would find nothing."""
        self._marked_clients: Mapping[tuple[str, ...], ListedClient] | None = None
        self._lock = threading.Lock()
        self._evictions: dict[str, Eviction] = {}
        self._deployed: dict[tuple[str, str, str], float] = {}
        """When each recent version was submitted, by the labels of its series."""
        self._gaps: dict[str, str] = {}
        self._stop = threading.Event()
        threading.Thread(target=self._run, name="changes", daemon=True).start()

    def follow(self, settings: ExporterSettings | None) -> None:
        """Read from the servers of *settings*. None turns the list off."""
        self._settings = settings

    def stop(self) -> None:
        """Stop after the current request."""
        self._stop.set()

    def offer(self, item: Allocation | Evaluation) -> None:
        """Note *item* if Nomad has preempted or migrated it. The job reader calls this for every item that it reads."""
        if self._settings and isinstance(item, Allocation) and (eviction := Eviction.of(item)):
            with self._lock:
                if len(self._evictions) < EVICTIONS_MAX:
                    self._evictions.setdefault(item.ID, eviction)

    @property
    def gaps(self) -> list[str]:
        """What the list lacks at present, in sentences."""
        return list(self._gaps.values()) if self._settings else []

    @property
    def pause_seconds(self) -> float:
        """The time until the next round."""
        return max(ROUND_SECONDS, len(self._marked_jobs or ()) / JOBS_PER_SECOND)

    def metrics(self) -> bytes:
        """Return the series of the recent versions in Prometheus' text format."""
        return text_of(Sampled(series.DEPLOYED_AT, at, labels) for labels, at in self._deployed.items()).encode()

    def _run(self) -> None:
        while not self._stop.wait(self.pause_seconds):
            try:
                self.step()
            except StoreError:
                pass  # The history reports that, and the next round tries again.
            except Exception:
                log.exception("task failed task=changes")

    def step(self) -> None:
        """Compare everything that is due."""
        settings, region_state, now = self._settings, self._exporter.region_state, self._history.now()
        self._deployed = {labels: at for labels, at in self._deployed.items() if now - at < EXPORTED_SECONDS}
        if (
            settings is None
            or region_state.workload is None
            or region_state.visibility.stale_reason(self._clock.wall())
        ):
            return
        comparison = self._comparison = self._comparison or Comparison(self._history.marks())
        nomad = self._exporter.leader_first(settings).reader()
        self._compare_jobs(comparison, nomad, region_state.workload.of_jobs(_known_job), now)
        self._compare_clients(comparison, now)
        if self._clock.monotonic() - self._lists_at >= LISTS_SECONDS:
            self._lists_at = self._clock.monotonic()
            self._attempt("variables", lambda: _compare_variables(comparison, nomad, now))
            self._attempt("servers", lambda: _compare_servers(comparison, nomad, now))
        self._history.keep_changes(*comparison.take())

    def _attempt(self, what: str, read: Callable[[], None]) -> None:
        try:
            read()
        except (ApiFailure, msgspec.ValidationError) as error:
            if what not in self._gaps:
                log.warning("the list of changes is incomplete lacks=%r error=%r", what, str(error))
            is_refused = isinstance(error, ApiFailure) and is_refusal(error)
            reason = "Nomad refuses its token" if is_refused else "Its log has the reason"
            self._gaps = self._gaps | {what: f"`serve` cannot read the changes of {what}. {reason}."}
        else:
            self._gaps = {other: gap for other, gap in self._gaps.items() if other != what}

    def _compare_jobs(self, comparison: Comparison, nomad: Reader, jobs: list[_KnownJob], now: float) -> None:
        watched = self._exporter.region_state.visibility.watched
        again = {key: _AGAIN for key, times in self._again.items() if times[0] <= now}
        changed = {} if jobs == self._marked_jobs else _changed_jobs(comparison, jobs, now)
        due = {key: index for key, index in (again | changed).items() if key[0] in watched}
        self._marked_jobs = None if changed or again else jobs
        # A job that cannot be read must not keep the others waiting.
        self._tried_at = {key: at for key, at in self._tried_at.items() if key in due}
        for key in sorted(due, key=lambda key: (self._tried_at.get(key, 0.0), -due[key]))[:READS_MAX]:
            if not self._stop.is_set():
                self._tried_at[key] = now
                self._attempt("jobs", lambda: self._read_job(comparison, nomad, key, due[key], now))  # noqa: B023
        comparison.promotions({job.key: job.promoted for job in jobs if job.promoted}, now)
        comparison.compared(ChangeKind.VERSION, now)

    def _read_job(self, comparison: Comparison, nomad: Reader, key: JobKey, index: int, now: float) -> None:
        """Record the versions of a job. *index* is that of the version which the job reader has."""
        subject, path, namespace = Subject(ChangeKind.VERSION, *key), f"/v1/job/{quote(key[1], safe='')}", key[0]
        mark = comparison.marks.get(subject, "")
        body = nomad.find(f"{path}/versions", RawVersions, {"namespace": namespace, "diffs": "true"})
        versions = Versions(body or RawVersions())
        newest = next(iter(versions.jobs), None)
        if (newest.JobModifyIndex if newest else 0) < index:
            return  # This server is behind, or the job has just been purged.
        self._plan_next_read(key, newest.SubmitTime / NANOSECONDS if newest else 0.0, now)
        if index == _GONE:
            comparison.mark(subject, "")
            comparison.mark(Subject(ChangeKind.PROMOTION, *key), "")
        if newest is None:
            if index == _GONE and not mark.endswith(_OF_A_RUN):
                purge = Change(at=now, kind=ChangeKind.STOP, namespace=namespace, name=key[1], text="It was purged")
                comparison.add_undated(purge, ChangeKind.VERSION, job_topic(*key))
            return
        scaling = nomad.find(f"{path}/scale", Scaling, {"namespace": namespace}) if versions.has_other_counts else None
        known_index = _index_in(mark) if mark else newest.JobModifyIndex - 1
        found = list(versions.changes(scaling or Scaling(), known_index, now))
        comparison.add(found)
        recent = (each.change for each in found if now - each.change.at < EXPORTED_SECONDS)
        self._deployed = {
            (*key, str(each.version)): each.at for each in recent if each.kind in _DEPLOYED
        } | self._deployed
        if index > _GONE:
            comparison.mark(subject, f"{index}{_OF_A_RUN if is_run(newest) else ''}")

    def _plan_next_read(self, key: JobKey, submitted_at: float, now: float) -> None:
        self._again[key] = [submitted_at + seconds for seconds in AGAIN_SECONDS if submitted_at + seconds > now]
        if not self._again[key]:
            del self._again[key]

    def _compare_clients(self, comparison: Comparison, now: float) -> None:
        listed = self._exporter.region_state.clients(self._clock.monotonic())
        if listed is not None:
            if listed == self._marked_clients:
                comparison.compared(ChangeKind.CLIENT, now)
            else:
                comparison.clients(listed.values(), now)
            self._marked_clients = listed
        with self._lock:
            evictions, self._evictions = self._evictions, {}
        clients = {client.node_id: client for client in listed.values()} if listed and evictions else {}
        unexplained = {
            allocation: eviction
            for allocation, eviction in evictions.items()
            if not comparison.evicted(eviction, clients.get(eviction.node_id)) and now - eviction.at < EXPLAINED_SECONDS
        }
        with self._lock:
            self._evictions |= unexplained


def _changed_jobs(comparison: Comparison, jobs: list[_KnownJob], now: float) -> dict[JobKey, int]:
    """Return the jobs to read, each with its index. One that is well older than the list only gets its mark."""
    began_at = comparison.began_at(ChangeKind.VERSION)
    gone = comparison.marked(ChangeKind.VERSION)
    changed = {}
    for job in jobs:
        subject = Subject(ChangeKind.VERSION, *job.key)
        gone.discard(subject)
        mark = comparison.marks.get(subject)
        # A version from just before the list began can explain its first incident.
        listed_from = began_at if job.is_run else min(began_at, now) - BEFORE_SECONDS
        if mark is None and job.submitted_at < listed_from:
            comparison.mark(subject, f"{job.modified}{_OF_A_RUN if job.is_run else ''}")
        elif mark is None or _index_in(mark) != job.modified:
            changed[job.key] = job.modified
    return changed | {(subject.namespace, subject.name): _GONE for subject in gone}


def _compare_variables(comparison: Comparison, nomad: Reader, now: float) -> None:
    """Nomad silently leaves out what the token may not list, so an absence alone proves no deletion."""
    missing = comparison.variables(nomad.find("/v1/vars", list[ListedVariable], {"namespace": "*"}) or ())
    is_proven = bool(missing) and lists_everything(nomad)
    for variable in missing:
        if is_proven:
            comparison.deleted(variable, now)
        comparison.mark(variable, "")
    comparison.compared(ChangeKind.VARIABLE, now)


def _compare_servers(comparison: Comparison, nomad: Reader, now: float) -> None:
    members = nomad.get("/v1/agent/members", Gossip).servers()
    comparison.servers({member.agent: member.tag("build") for member in members if member.Status == "alive"}, now)
