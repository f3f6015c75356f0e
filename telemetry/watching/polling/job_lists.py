"""Reads the job, allocation and deployment lists from one server, and checks which namespaces the token may read."""

import logging
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial
from itertools import takewhile
from typing import Any, NamedTuple
from urllib.parse import quote

from telemetry.apis.nomad_api import ApiError, ApiFailure, NomadApi
from telemetry.jobs.deployments import versions_as_intended
from telemetry.jobs.jobs import JobKey
from telemetry.jobs.skipped import past_limit
from telemetry.jobs.visibility import STALE_SECONDS
from telemetry.jobs.workload import Workload
from telemetry.nomad.job_bodies import (
    Allocation,
    Deployment,
    Evaluation,
    Job,
    JobStub,
    Namespace,
    decode_job,
    decode_list,
    decode_versions,
    telling_evaluations,
)
from telemetry.nomad.source import index_only
from telemetry.watching.state.journal import DENIED, is_denied
from telemetry.watching.state.settings import Observer

log = logging.getLogger(__name__)

PAGE_ITEMS = 500
LANES, BATCH_JOBS = 3, 100
"""Each job takes one request. More than one batch is read over several connections, so that the waits overlap."""
CATCH_UP_SECONDS = 2.0
EXPLAINED_MAX = 200
"""Maximum number of unplaced jobs whose evaluations are read in one pass."""
_ALL: dict[str, str | int] = {"namespace": "*"}
_LISTS = ("/v1/jobs", "/v1/allocations", "/v1/deployments")


class NoLeader(ApiFailure):
    """The server responds, but its state is stale."""


class _QueuedJob(NamedTuple):
    """The Raft indexes of a job that waits for a client."""

    summary_index: int
    job_index: int


class JobLists:
    """One server's lists. Every method raises ApiFailure."""

    def __init__(self, api: NomadApi, is_over: Callable[[], bool], observer: Observer | None = None) -> None:
        self._observer = observer
        self._api = api
        self._is_over = is_over
        self._explained: dict[JobKey, int] = {}
        self._nonempty_namespaces: dict[str, set[str]] = {}
        """The namespaces that had items in each list."""

    def close(self) -> None:
        """Close the connection."""
        self._api.close()

    def namespaces(self) -> frozenset[str]:
        """Return the namespaces in which the token has any capability. Raises NoLeader if the server has no leader."""
        answer = self._api.get("/v1/namespaces", stale=True, decode=partial(decode_list, Namespace))
        if answer.known_leader is False or answer.last_contact_seconds > STALE_SECONDS:
            raise NoLeader("the server has no leader")
        return frozenset(each.Name for each in answer.value)

    def allows(self, namespace: str) -> bool:
        """Return whether the token may read the jobs of *namespace*, which need not exist."""
        try:
            self._api.get("/v1/allocations", {"namespace": namespace, "per_page": 1}, stale=True)
        except ApiError as error:
            if not is_denied(error):
                raise
            return False
        return True

    def indexes(self) -> tuple[int, ...]:
        """Return the index of each list."""
        return tuple(map(self._index, _LISTS))

    def _index(self, path: str, *, stale: bool = True) -> int:
        """Return the index of the list at *path*, or 0 if the index header is missing.

        Nomad sends 0 for a list that has never had an item. Return 1 in that case.
        """
        answer = self._api.get(path, _ALL | index_only(path), stale=stale)
        return answer.index or int("X-Nomad-Index" in answer.headers)

    def catch_up(self) -> None:
        """Wait until the server has caught up with the leader. Raises NoLeader on timeout.

        A restarted server knows the leader at once, but serves old data until it has replayed its log.
        """
        for path in _LISTS:
            params = _ALL | index_only(path)
            wanted = self._api.get(path, params).index
            answer = self._api.get(path, params, stale=True, index=max(wanted - 1, 0), wait_seconds=CATCH_UP_SECONDS)
            if answer.index < wanted:
                raise NoLeader("the server has not caught up with its leader")

    def read_into(
        self, workload: Workload, namespaces: Collection[str], now: float, meanwhile: Callable[[], None] | None = None
    ) -> set[str | JobKey]:
        """Update *workload* from the lists of *namespaces*, and return the keys of the items that changed.

        *meanwhile* is called between the pages of the longest lists, and may apply events.
        """
        stubs = self._stubs(workload, namespaces, now)
        queued = _queued_in(stubs)
        jobs = self._jobs(workload, workload.changed(stubs, now), now)
        allocations = self._pages("/v1/allocations", Allocation, meanwhile)
        deployments = self._pages("/v1/deployments", Deployment, meanwhile)
        news = workload.load(jobs, _handed_over(stubs), allocations, deployments, now, namespaces)
        for key in workload.without_versions(now):
            with self._alone(workload, key, now):
                if workload.versions(key, self._of_job(key, "/versions", decode_versions) or []):
                    workload.take(self._of_job(key, "/allocations", partial(decode_list, Allocation)) or [], now)
        self._explain(workload, queued, now)
        return news

    def _stubs(self, workload: Workload, namespaces: Collection[str], now: float) -> list[JobStub]:
        """Read the list of jobs, record it in *workload*, and return its part in *namespaces*."""
        listed = list(self._pages("/v1/jobs", JobStub))
        if (index := self._index("/v1/jobs")) < workload.index <= self._index("/v1/jobs", stale=False):
            raise NoLeader("the server has not caught up with its leader")
        workload.indexed(index, listed, now, partial(self._has_trace, namespaces))
        return [stub for stub in listed if stub.Namespace in namespaces]

    def _has_trace(self, namespaces: Collection[str], key: JobKey, indexes: range) -> bool | None:
        """Nomad keeps the evaluations of a purged job until its next garbage collection."""
        if key[0] not in namespaces and not self.allows(key[0]):
            return None
        try:
            evaluations = self._of_job(key, "/evaluations", partial(decode_list, Evaluation)) or []
        except ApiFailure as error:
            # One failing request must not hide all other jobs.
            self._check_is_wanted()
            self.namespaces()
            log.warning("cannot tell whether a job was purged namespace=%s job=%.100r error=%.300r", *key, str(error))
            return False if self.allows(key[0]) else None
        return any(evaluation.CreateIndex in indexes for evaluation in evaluations)

    def read_job_into(self, workload: Workload, key: JobKey, now: float) -> bool:
        """Update one job and its allocations. Return False if that takes the lists.

        Only the lists show the runs of a batch job, and tell a purge from a loss of data.
        """
        if "/" in key[1]:  # Nomad mistakes the end of such an ID for an API path.
            versions = self._of_job(key, "/versions", decode_versions) or []
            job = max(versions, key=lambda each: each.JobModifyIndex, default=None)
        else:
            job = self._of_job(key, "", decode_job)
        if job is None or job.Type not in {"service", "system"}:
            return False
        allocations = self._of_job(key, "/allocations", partial(decode_list, Allocation))
        if allocations is None:
            return False
        workload.refresh(job, allocations, now)
        return True

    @contextmanager
    def _alone(self, workload: Workload, key: JobKey, now: float) -> Iterator[None]:
        """Skip a job whose read fails although the server answers other reads."""
        try:
            yield
        except ApiFailure as error:
            self._check_is_wanted()
            self.namespaces()
            if is_denied(error) and not self.allows(key[0]):
                raise
            log.warning("cannot read a job namespace=%s job=%.100r error=%.300r", *key, str(error))
            workload.unreadable(key, now)

    def _explain(self, workload: Workload, queued: Mapping[JobKey, _QueuedJob], now: float) -> None:
        """Read why queued jobs cannot be placed."""
        self._explained = {
            key: index for key, index in self._explained.items() if key in queued and queued[key].summary_index == index
        }
        for key in [key for key in queued if key not in self._explained][:EXPLAINED_MAX]:
            evaluations: list[Evaluation] = []
            with self._alone(workload, key, now):
                evaluations = self._of_job(key, "/evaluations", partial(decode_list, Evaluation)) or []
            for each in evaluations:
                self._show(each)
            workload.take(telling_evaluations(evaluations, queued[key].job_index), now)
            self._explained[key] = queued[key].summary_index

    def _jobs(self, workload: Workload, stubs: list[JobStub], now: float) -> Iterator[Job]:
        """Yield the jobs in order. Those read before a failure are yielded too, so the next attempt skips them."""
        failures: list[ApiFailure] = []

        def read(start: int) -> list[Job]:
            jobs: list[Job] = []
            batch = takewhile(lambda _: not failures, stubs[start : start + BATCH_JOBS])
            try:
                jobs.extend(self._one_by_one(workload, batch, now))
            except ApiFailure as error:
                failures.append(error)
            return jobs

        if len(stubs) <= BATCH_JOBS:
            yield from self._one_by_one(workload, stubs, now)
            return
        with ThreadPoolExecutor(LANES, thread_name_prefix="jobs") as pool:
            for jobs in pool.map(read, range(0, len(stubs), BATCH_JOBS)):
                yield from jobs
        if failures:
            raise failures[0]

    def _one_by_one(self, workload: Workload, stubs: Iterable[JobStub], now: float) -> Iterator[Job]:
        for stub in stubs:
            key, found = (stub.Namespace, stub.ID), []
            with self._alone(workload, key, now):
                # Nomad mistakes the end of a job ID such as "a/summary" for an API path.
                if stub.Stop or "/" in stub.ID:
                    found = versions_as_intended(self._of_job(key, "/versions", decode_versions) or [])[-1:]
                elif (job := self._of_job(key, "", decode_job)) is not None:
                    found = [job]
                elif self._index("/v1/jobs") == workload.index:
                    raise ApiFailure("Nomad lists the job, but does not find it")
            yield from found

    def _of_job(self, key: JobKey, part: str, decode: Callable[[bytes], Any]) -> Any:
        """Return a job or its sub-resource, or None if it is gone. Retry once, because a failure skips the job."""
        self._check_is_wanted()
        path = f"/v1/job/{quote(key[1], safe='')}{part}"
        find = partial(self._api.find, path, {"namespace": key[0]}, stale=True, decode=decode)
        try:
            return find()
        except ApiFailure:
            self.namespaces()
            return find()

    def _pages[T](self, path: str, kind: type[T], meanwhile: Callable[[], None] | None = None) -> Iterator[T]:
        """Yield a whole list. Raise if the token lost access to a namespace, whose items would look deleted."""
        nonempty = set()
        params = {**_ALL, "stale": ""}
        for number, item in enumerate(
            self._api.pages(path, params, per_page=PAGE_ITEMS, decode=partial(decode_list, kind)), 1
        ):
            if meanwhile and not number % PAGE_ITEMS:
                meanwhile()
            self._check_is_wanted()
            nonempty.add(item.Namespace)
            self._show(item)
            yield item
        self._check_is_wanted()
        before, self._nonempty_namespaces[path] = self._nonempty_namespaces.get(path, set()), nonempty
        if not all(self.allows(namespace) for namespace in before - nonempty):
            raise ApiError(DENIED, "the token has lost access to a namespace")

    def _show(self, item: object) -> None:
        if self._observer is not None and isinstance(item, Allocation | Evaluation):
            self._observer(item)

    def _check_is_wanted(self) -> None:
        if self._is_over():
            raise ApiFailure("another reader has taken over")


def _queued_in(stubs: Iterable[JobStub]) -> dict[JobKey, _QueuedJob]:
    """Return the jobs with a group that Nomad has not placed."""
    return {
        (stub.Namespace, stub.ID): _QueuedJob(stub.JobSummary.ModifyIndex, stub.JobModifyIndex)
        for stub in stubs
        if not stub.Stop
        and stub.JobSummary is not None
        and any(
            group.Queued or (stub.Type == "system" and not group.Running)
            for group in (stub.JobSummary.Summary or {}).values()
        )
        and not past_limit(stub)
    }


def _handed_over(stubs: list[JobStub]) -> Iterator[JobStub]:
    """Yield the *stubs*, and then empty the list, so that their reader can free them."""
    yield from stubs
    stubs.clear()
