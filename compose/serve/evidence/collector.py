"""Takes a snapshot of a job when its alert fires. It has its own thread, so that no alert or scrape waits for it."""

import logging
import threading
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass
from http import HTTPStatus

from msgspec.structs import replace

from compose.inspection.consul import last_read_of
from compose.inspection.why.gather import CannotExplain, Gatherer
from compose.inspection.why.history import HistorySource, noted
from compose.inspection.why.job import explain
from compose.serve.evidence.snapshots import LETTERS_MAX, JobSnapshot, Opening, opening_of, snapshot_of
from telemetry.alerting.alerts import JOB_DOWN
from telemetry.alerting.causes import Cause, sentence
from telemetry.alerting.records import AlertRecord, CauseDetails, Subject
from telemetry.apis.nomad_api import ApiError, ApiSettings, Params
from telemetry.history.job_history import JobHistory
from telemetry.history.records import History
from telemetry.history.store import StoreError
from telemetry.jobs.stored_groups import StoredGroup
from telemetry.nomad.reader import Reader
from telemetry.nomad.refusals import is_refusal
from telemetry.shared.clock import Clock
from telemetry.watching.exporter import RegionExporter
from telemetry.watching.state.settings import ExporterSettings

log = logging.getLogger("outrider.serve")

PAUSE_SECONDS = 1.0
"""The pause after each job. A job takes about eight requests to Nomad."""
DUE_SECONDS = 120.0
"""How long a record waits for its turn. This limits the snapshots when thousands of jobs fail separately."""
RETRY_SECONDS = 15.0
EACH_INCIDENT_MAX = 10
"""The jobs of a shared incident have one cause, so a few of them are enough."""


class Turns:
    """Decides which job is read next. Times are monotonic seconds. Pure."""

    def __init__(self, explained: Iterable[Opening] = ()) -> None:
        self._explained = set(explained)
        self._seen_at: dict[Opening, float] = {}
        self._tried_at: dict[Opening, float] = {}
        self._settled: list[AlertRecord] = []
        """The last records of which none needed a turn. Comparing is much faster than looking through them."""

    def next(self, records: list[AlertRecord], now: float) -> tuple[Subject, tuple[float, ...]] | None:
        """Return a job, and when those of its open *records* opened that have no snapshot."""
        if records == self._settled:
            return None
        of_jobs = [(opening_of(each), each) for each in records if each.job]
        self._seen_at = {key: self._seen_at.get(key, now) for key, each in of_jobs if not each.ended_at}
        self._tried_at = {key: at for key, at in self._tried_at.items() if now - at < RETRY_SECONDS}
        self._explained.intersection_update(key for key, _ in of_jobs)
        explained = {
            (each.incident, each.job) for key, each in of_jobs if each.shared_incident and key in self._explained
        }
        counts = Counter(incident for incident, _ in explained)
        due = [
            each
            for key, each in of_jobs
            if not each.ended_at and now - self._seen_at[key] <= DUE_SECONDS
            if key not in self._explained and key not in self._tried_at
            if not each.shared_incident or counts[each.incident] < EACH_INCIDENT_MAX or each.job == each.culprit
        ]
        self._settled = [] if due or self._tried_at else records
        if not due:
            return None

        def rank(each: AlertRecord) -> tuple[bool, bool, int, float]:
            return each.job != each.culprit, each.alert != JOB_DOWN.name, counts[each.incident], -each.opened_at

        job = min(due, key=rank).job
        opened = tuple(sorted({each.opened_at for each in due if each.job == job}))
        self._tried_at |= {(job, at): now for at in opened}
        return job, opened

    def done(self, snapshot: JobSnapshot) -> None:
        """Note a successful snapshot. Without this call, the job gets another turn."""
        self._explained.update(snapshot.openings)


class _OneNamespace(Reader):
    """Reads only what `read-job` in one namespace allows, because that is all that a visitor must have."""

    def __init__(self, settings: ExporterSettings, namespace: str) -> None:
        super().__init__(*(settings.api_of(server, settings.timeout_seconds) for server in settings.servers))
        self._namespace = namespace

    def get[T](self, path: str, kind: type[T], params: Params | None = None) -> T:
        """Return the body as `Reader.get` does. Whatever is outside the namespace is not found."""
        if (params or {}).get("namespace") not in {self._namespace, "*"}:
            raise ApiError(HTTPStatus.NOT_FOUND, "stored evidence covers only the job's namespace")
        return super().get(path, kind, {**(params or {}), "namespace": self._namespace})


@dataclass(frozen=True, slots=True, kw_only=True)
class _OwnHistory(HistorySource):
    job_history: JobHistory
    cause: Cause | None
    groups: list[StoredGroup]

    def read(self, nomad: ApiSettings, region: str, namespace: str, job: str) -> History:  # noqa: ARG002
        """Return the history of a job. If it cannot be read, it is empty and has a note."""
        try:
            history = self.job_history.read(namespace, job)
        except StoreError:
            history = noted("The job history was not read. The log of `outrider serve` has the reason.")
        return replace(history, culprit=sentence(self.cause), groups=self.groups)


class SnapshotCollector:
    """The snapshots of one region. Thread-safe."""

    def __init__(
        self, exporter: RegionExporter, job_history: JobHistory, stored: Iterable[JobSnapshot], clock: Clock
    ) -> None:
        self._exporter, self._clock = exporter, clock
        self._job_history = job_history
        self._turns = Turns(key for each in stored if not each.problem for key in each.openings)
        self._lock = threading.Lock()
        self._taken: list[JobSnapshot] = []
        self._settings: ExporterSettings | None = None
        self.keeps_logs = False
        self._stop = threading.Event()
        threading.Thread(target=self._run, name="evidence", daemon=True).start()

    def follow(self, settings: ExporterSettings | None, *, keeps_logs: bool) -> None:
        """Read from the servers of *settings*. None turns the snapshots off."""
        self._settings, self.keeps_logs = settings, keeps_logs and settings is not None

    def stop(self) -> None:
        """Stop after the current job."""
        self._stop.set()

    def hand_over(self) -> list[JobSnapshot]:
        """Return the snapshots that were taken since the last call."""
        with self._lock:
            taken, self._taken = self._taken, []
        return taken

    def _run(self) -> None:
        while not self._stop.wait(PAUSE_SECONDS):
            try:
                self._step()
            except Exception:
                log.exception("task failed task=evidence")

    def _step(self) -> None:
        settings, records = self._settings, self._exporter.region_state.alert_store.records()
        if settings is None or (turn := self._turns.next(records, self._clock.monotonic())) is None:
            return
        job, opened = turn
        workload = self._exporter.region_state.workload
        cause = workload.cause((job[0], job[1])) if workload else None
        groups = workload.stored_of((job[0], job[1])) if workload else []
        history = _OwnHistory(url="", job_history=self._job_history, cause=cause, groups=groups)
        nomad = _OneNamespace(self._exporter.leader_first(settings), job[0])
        reader = Gatherer(nomad, history, self._clock.wall, lambda: last_read_of(self._exporter.region_state))
        try:
            evidence = reader.evidence(*job)
        except CannotExplain as error:
            is_refused = isinstance(error.__cause__, ApiError) and is_refusal(error.__cause__)
            problem = "Nomad refused the token of `outrider serve`." if is_refused else str(error)[:LETTERS_MAX]
            snapshot = JobSnapshot(job, opened, self._clock.wall(), problem=problem, details=CauseDetails())
        else:
            place = self._exporter.region_state.place()
            stderr = reader.stderr if self.keeps_logs else None
            namespaces = cause.namespaces if cause else ()
            snapshot = snapshot_of(lambda found: explain(found, place, stderr), evidence, opened, namespaces)
            self._turns.done(snapshot)
        with self._lock:
            self._taken.append(snapshot)
