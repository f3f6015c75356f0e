"""Performs each kind of step on a live cluster, and records when the step took effect.

Each kind is a context manager: it makes the change, yields while the change lasts, and undoes it.
"""

import signal
import threading
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager, nullcontext
from dataclasses import replace
from itertools import cycle
from typing import Any
from urllib.parse import quote

import msgspec

from compose.lab.local.settings import LocalRole
from telemetry.apis.nomad_api import ApiError, ApiFailure
from tests.drill.pause import Pause
from tests.drill.randomized.jobspec import Release
from tests.drill.randomized.plan import LATE_NAMESPACE
from tests.drill.randomized.record import CLIENTS, PRESTART, WITH_LEADER, Act, Job, JobType, Kind, Step
from tests.drill.randomized.scenes import Claim, claims
from tests.drill.randomized.stage import EXPORTER, Stage
from tests.drill.randomized.witness import Witness

NEVER = 1e9
"""The timestamp of an event that has not happened yet."""
_REPAIR_SECONDS = 25.0
"""If a job has not recovered this long after a fault, the drill redeploys it, as a person would."""
_ALLOCATION_SECONDS = 10.0
"""The retry limit for a request about one allocation, whose client may be unreachable for minutes."""
_MASS = 13
_RESULTS = {Kind.RUNS_FAIL: (False,), Kind.RUNS_ALTERNATE: (False, True), Kind.RUN_KILLED: (None,)}

Change = Callable[[Step], AbstractContextManager[object]]


class Steps:
    """Performs steps, each in the thread that calls `perform`. Operations on one job wait for each other."""

    def __init__(
        self,
        jobs: Sequence[Job],
        stage: Stage,
        witness: Witness,
        request: Callable[[Job, Release], dict[str, Any]],
        now: Callable[[], float],
        pause: Pause,
    ) -> None:
        self._jobs = {job.key: job for job in jobs}
        self._stage = stage
        self._witness = witness
        self._request = request
        self._now = now
        self._pause = pause
        self._releases = dict.fromkeys(self._jobs, Release())
        self._numbers = iter(range(1, int(NEVER)))
        self._operating = {key: threading.Lock() for key in self._jobs}
        self._claims = {claim: threading.Lock() for claim in Claim}
        self._acts: dict[object, Act] = {}
        self._operations: dict[Kind, Change] = {
            Kind.REGISTER: self._register,
            Kind.DEPLOY: self._deploy,
            Kind.SLOW_DEPLOY: self._deploy,
            Kind.BAD_DEPLOY: self._deploy,
            Kind.REVERT: self._revert,
            Kind.SCALE: self._scale,
            Kind.ZERO: self._scale,
            Kind.REMOVE_GROUP: lambda step: self.changed(step.target, removed=step.group),
            Kind.ALERTS_OFF: lambda step: self.changed(step.target, alerts_off=True),
            Kind.SEVERITY: lambda step: self.changed(step.target, severity=step.part),
            Kind.RESTART: self._end_allocation,
            Kind.ALLOC_STOP: self._end_allocation,
            Kind.STOP: self.stopped,
            Kind.PURGE: self.stopped,
            Kind.CANARY_WAITS: self._preview,
            Kind.RUN_FORCED: self._force_run,
        }
        self._of_tasks: dict[Kind, Change] = {
            Kind.CRASH_ONCE: self._crash,
            Kind.OLD_BROKEN_JOB: self._crash,
            Kind.CRASH: self._crash,
            Kind.CRASH_BESIDE_SIDECAR: self._crash,
            Kind.SIDECAR_CRASH: self._crash,
            Kind.PRESTART_HANGS: self._hang,
            Kind.DEAD_ON_CLIENT: self._crash_on_client,
            **dict.fromkeys(_RESULTS, self._end_runs),
            Kind.CHECK_FAILS: lambda step: witness.broken((step.target, step.group, step.part)),
        }
        self._of_cluster: dict[Kind, Change] = {
            Kind.MASS_CRASH: self._mass_crash,
            Kind.DRAIN: self._drain,
            Kind.GC: lambda _: nullcontext(stage.ask(lambda api: api.put("/v1/system/gc", {}))),
            Kind.CLIENT_KILLED: self._kill_client,
            Kind.CLIENT_PAUSED: lambda step: self._frozen([step.target]),
            Kind.PROMETHEUS_FROZEN: lambda _: self._frozen([LocalRole.PROMETHEUS.value]),
            Kind.QUORUM_FROZEN: self._freeze_majority,
            Kind.LEADER_KILLED: self._kill_servers,
            Kind.SERVER_KILLED: lambda step: self._without(step.target, signal.SIGKILL),
            Kind.QUORUM_LOST: self._kill_servers,
            Kind.TOKEN_REVOKED: self._revoke,
            Kind.TOKEN_STRIPPED: self._strip,
            Kind.EXPORTER_KILLED: lambda _: self._without(EXPORTER, signal.SIGKILL),
            Kind.EXPORTER_RESTARTED: lambda _: self._without(EXPORTER, signal.SIGTERM),
            Kind.EXPORTER_RELOADED: self._reload,
            Kind.PROMETHEUS_RESTARTED: lambda _: self._without(LocalRole.PROMETHEUS.value, signal.SIGTERM),
            Kind.ALERTMANAGER_RESTARTED: lambda _: self._without(LocalRole.ALERTMANAGER.value, signal.SIGTERM),
        }

    def acts(self) -> tuple[Act, ...]:
        """Return the steps performed so far, in start order."""
        return tuple(dict(self._acts).values())

    def perform(self, step: Step) -> None:
        """Perform a step, wait, and undo it. Raises ApiFailure, LocalError or Stopped."""
        if step.kind in self._operations:
            with self._operating[step.target]:
                self._recorded(step, self._operations[step.kind])
        elif step.kind in self._of_tasks:
            self._recorded(step, self._of_tasks[step.kind])
            self._repair([step.target])
        else:
            # The plan keeps such steps apart, but a step can take longer than planned.
            with ExitStack() as stack:
                for claim in claims(step.kind):
                    stack.enter_context(self._claims[claim])
                self._recorded(step, self._of_cluster[step.kind])
            if step.kind is Kind.MASS_CRASH:
                self._repair([key for key, job in self._jobs.items() if not job.is_spared])

    def repair_all(self, failed: Collection[str]) -> None:
        """Repair each job that is not whole or whose deployment has *failed*, as an operator does before leaving."""
        for key, job in self._jobs.items():
            if job.type is JobType.NIGHTLY or key in failed or not self._is_back(job, whole=True):
                self._mend(job)

    @property
    def job_keys(self) -> frozenset[str]:
        """The jobs that `redeploy` can repair."""
        return frozenset(self._jobs)

    def redeploy(self, keys: Collection[str]) -> None:
        """Repair these jobs."""
        for key in keys:
            self._mend(self._jobs[key])

    def add(self, changes: Mapping[Kind, Change]) -> None:
        """Add kinds of steps on the cluster."""
        self._of_cluster |= changes

    def part(self, kind: Kind, target: str = "") -> AbstractContextManager[None]:
        """Perform and record a sub-step on the cluster, and undo it when the context ends."""
        return self._during(Step(at=self._now(), kind=kind, target=target), self._of_cluster[kind])

    def _recorded(self, step: Step, change: Change) -> None:
        with self._during(step, change):
            self._pause(step.seconds)

    @contextmanager
    def _during(self, step: Step, change: Change) -> Iterator[None]:
        key = object()

        def note(field: str) -> None:
            self._acts[key] = msgspec.structs.replace(self._acts[key], **{field: self._now()})

        self._acts[key] = Act(
            kind=step.kind, target=step.target, group=step.group, part=step.part,
            began=self._now(), made=NEVER, undoing=NEVER, ended=NEVER,
        )  # fmt: skip
        try:
            with change(step):
                note("made")
                yield
                note("undoing")
        except ApiFailure:
            note("ended")
            raise
        note("ended")

    def _repair(self, keys: list[str]) -> None:
        """Deploy the jobs that do not come back by themselves, as after a failed deployment or without rescheduling."""
        self._pause(_REPAIR_SECONDS)
        for job in (self._jobs[key] for key in keys):
            if not self._is_back(job, whole=job.type is JobType.SYSTEM) and not self._operating[job.key].locked():
                self._mend(job)

    def _is_back(self, job: Job, *, whole: bool) -> bool:
        """Return whether each group runs at all, or with all its allocations. A nightly job never comes back by itself."""
        if job.is_periodic:
            return job.type is JobType.MINUTELY
        counts = {group.name: len(CLIENTS) if job.type is JobType.SYSTEM else group.count for group in job.groups}
        return all(
            len(self._witness.allocations(job.key, name)) >= (count if whole else 1) for name, count in counts.items()
        )

    def _mend(self, job: Job) -> None:
        self.perform(Step(at=self._now(), kind=Kind.RUN_FORCED if job.is_periodic else Kind.DEPLOY, target=job.key))

    # Operations on jobs.

    def _submit(self, key: str, release: Release) -> None:
        self._releases[key] = release
        job = self._jobs[key]
        self._stage.ask(lambda api: api.put("/v1/jobs", self._request(job, release), {"namespace": job.namespace}))

    def _at_job(self, key: str, suffix: str = "") -> tuple[str, dict[str, str]]:
        job = self._jobs[key]
        return f"/v1/job/{quote(job.name, safe='')}{suffix}", {"namespace": job.namespace}

    @contextmanager
    def _register(self, step: Step) -> Iterator[None]:
        if self._jobs[step.target].namespace == LATE_NAMESPACE:
            self._stage.create_namespace(LATE_NAMESPACE)
        self._submit(step.target, Release())
        yield

    @contextmanager
    def changed(self, key: str, **fields: Any) -> Iterator[None]:
        """Run another release of a job until the context ends."""
        before = self._releases[key]
        self._submit(key, replace(before, **fields))
        yield
        self._submit(key, before)

    @contextmanager
    def _deploy(self, step: Step) -> Iterator[None]:
        is_bad = step.kind is Kind.BAD_DEPLOY
        slow = step.seconds if step.kind is Kind.SLOW_DEPLOY else 0.0
        self._submit(step.target, Release(next(self._numbers), is_bad=is_bad, slow_seconds=slow))
        yield
        if is_bad:
            self._submit(step.target, Release(next(self._numbers)))

    @contextmanager
    def _revert(self, step: Step) -> Iterator[None]:
        """Deploy a bad release, and later revert to the version before it."""
        path, params = self._at_job(step.target)
        before = self._releases[step.target]
        body = {
            "JobID": self._jobs[step.target].name,
            "JobVersion": self._stage.ask(lambda api: api.get(path, params))["Version"],
        }
        self._submit(step.target, Release(next(self._numbers), is_bad=True))
        yield
        self._stage.ask(lambda api: api.put(f"{path}/revert", body, params))
        self._releases[step.target] = before

    @contextmanager
    def _preview(self, step: Step) -> Iterator[None]:
        """Start a canary that gets no traffic, and promote it later. If Nomad refuses, deploy without a canary."""
        path, params = self._at_job(step.target, "/deployment")
        with self._witness.previewing(step.target, int(step.part)):
            self._submit(step.target, Release(int(step.part), is_preview=True))
            yield
            try:
                deployment = (self._stage.ask(lambda api: api.get(path, params)) or {}).get("ID", "collected")
                body = {"DeploymentID": deployment, "All": True}
                self._stage.ask(lambda api: api.put(f"/v1/deployment/promote/{deployment}", body, params))
            except ApiError:
                self._submit(step.target, Release(next(self._numbers)))

    @contextmanager
    def _force_run(self, step: Step) -> Iterator[None]:
        path, params = self._at_job(step.target, "/periodic/force")
        self._stage.ask(lambda api: api.put(path, {}, params))
        yield

    def _scale(self, step: Step) -> AbstractContextManager[None]:
        # Nomad's endpoint for scaling refuses while a deployment runs.
        return self.changed(step.target, counts={step.group: 0 if step.kind is Kind.ZERO else 3})

    @contextmanager
    def _end_allocation(self, step: Step) -> Iterator[None]:
        path = "/v1/client/allocation/{}/restart" if step.kind is Kind.RESTART else "/v1/allocation/{}/stop"
        params = {"namespace": self._jobs[step.target].namespace}
        if allocs := self._witness.allocations(step.target, step.group):
            self._stage.ask(lambda api: api.put(path.format(allocs[0]), {}, params), _ALLOCATION_SECONDS)
        yield

    @contextmanager
    def stopped(self, step: Step) -> Iterator[None]:
        """Stop or purge a job until the context ends."""
        path, params = self._at_job(step.target)
        self._stage.ask(lambda api: api.delete(path, params | {"purge": str(step.kind is Kind.PURGE).lower()}))
        yield
        self._submit(step.target, self._releases[step.target])

    # Faults of tasks.

    @contextmanager
    def _crash(self, step: Step) -> Iterator[None]:
        part = step.target, step.group, step.part
        with self._witness.broken(part, step.runs):
            self._witness.crash(part)
            yield

    @contextmanager
    def _crash_on_client(self, step: Step) -> Iterator[None]:
        part = step.target, step.group, self._jobs[step.target].groups[0].tasks[0]
        with self._witness.broken(part, step.runs, step.part):
            self._witness.crash(part, step.part)
            yield

    @contextmanager
    def _end_runs(self, step: Step) -> Iterator[None]:
        job = self._jobs[step.target]
        with self._witness.ending_runs((job.key, step.group, step.part), cycle(_RESULTS[step.kind])):
            if job.type is JobType.NIGHTLY:
                self.perform(Step(at=self._now(), kind=Kind.RUN_FORCED, target=job.key))
            yield

    @contextmanager
    def _hang(self, step: Step) -> Iterator[None]:
        """Stop or crash an allocation, and make the prestart task of its replacement hang."""
        with self._witness.broken((step.target, step.group, PRESTART)):
            if self._jobs[step.target].restart_mode == "fail":
                with self._crash(step):
                    yield
            else:
                self._recorded(msgspec.structs.replace(step, kind=Kind.ALLOC_STOP, seconds=0), self._end_allocation)
                yield

    @contextmanager
    def _mass_crash(self, step: Step) -> Iterator[None]:
        firsts = [(key, job.groups[0]) for key, job in self._jobs.items() if not job.is_spared]
        running = [(key, group) for key, group in firsts if self._witness.allocations(key, group.name)]
        with ExitStack() as stack:
            for key, group in running[:_MASS]:
                one = msgspec.structs.replace(step, target=key, group=group.name, part=group.tasks[0])
                stack.enter_context(self._crash(one))
            yield

    # Clients, servers and the monitoring.

    @contextmanager
    def _drain(self, step: Step) -> Iterator[None]:
        path = self._stage.drain(step.target)
        yield
        self._stage.ask(lambda api: api.put(path, {"DrainSpec": None, "MarkEligible": True}))

    @contextmanager
    def _kill_client(self, step: Step) -> Iterator[None]:
        self._stage.kill_with_tasks(step.target)
        yield
        self._stage.restart(step.target)

    @contextmanager
    def _frozen(self, names: Sequence[str]) -> Iterator[None]:
        for name in names:
            self._stage.send(name, signal.SIGSTOP)
        yield
        for name in names:
            self._stage.send(name, signal.SIGCONT)

    def _freeze_majority(self, step: Step) -> AbstractContextManager[None]:
        leader = self._stage.leader()
        followers = [name for name in self._stage.servers if name != leader]
        return self._frozen([leader, followers[0]] if step.part == WITH_LEADER else followers)

    @contextmanager
    def _kill_servers(self, step: Step) -> Iterator[None]:
        leader = self._stage.leader()
        names = sorted(self._stage.servers, key=lambda name: name != leader)
        with ExitStack() as stack:
            for name in names[: 1 if step.kind is Kind.LEADER_KILLED else 2]:
                stack.enter_context(self.part(Kind.SERVER_KILLED, name))
            yield

    @contextmanager
    def _without(self, name: str, number: signal.Signals) -> Iterator[None]:
        self._stage.send(name, number)
        yield
        self._stage.restart(name)

    @contextmanager
    def _reload(self, _: Step) -> Iterator[None]:
        self._stage.send(EXPORTER, signal.SIGHUP)
        yield

    @contextmanager
    def _revoke(self, _step: Step) -> Iterator[None]:
        self._stage.revoke_token()
        yield
        self._stage.issue_token()
        self._stage.send(EXPORTER, signal.SIGHUP)

    @contextmanager
    def _strip(self, _step: Step) -> Iterator[None]:
        self._stage.set_policy(reads_jobs=False)
        yield
        self._stage.set_policy(reads_jobs=True)
