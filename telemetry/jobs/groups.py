"""One task group of a service or system job: its allocations, availability, failures and ongoing changes. Pure.

Times are Unix seconds. Most come from the clocks of Nomad's agents, which must agree within seconds.
"""

from collections import Counter
from collections.abc import Collection, Container, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, field, replace

import msgspec

from telemetry.jobs.barriers import barrier_of, failed_clients
from telemetry.jobs.members import LOOP_SECONDS, RECOVERED_SECONDS, Barrier, Loop, Member, Standing
from telemetry.jobs.outages import REPLACED_SECONDS, GroupState, History, Verdict, advance, may_page
from telemetry.jobs.owner import DOWN_AFTER_SECONDS
from telemetry.jobs.service_checks import YOUNG_SECONDS, Checks, Passes
from telemetry.jobs.spans import OPEN, union, without
from telemetry.jobs.streaks import Streak, streaks_of
from telemetry.jobs.uptime import recovered_since, wanted_since
from telemetry.judging.causes import Signs
from telemetry.nomad.job_bodies import (
    NANOSECONDS,
    Allocation,
    Deployment,
    DeploymentGroup,
    Evaluation,
    Job,
    Registration,
    Role,
    Strategy,
    TaskGroup,
)

FIRST_PROGRESS_SECONDS = 600.0
"""Nomad's default `progress_deadline`, used for a deployment that has not placed anything yet."""
OOM_SECONDS = 3_600.0
REMEMBERED_MAX = 200
"""Maximum garbage-collected allocations that an unhealthy group remembers."""

UNREGISTERED = Barrier.CATALOG.value
CATALOG = "/catalog"
"""Stands for Nomad's catalog among the services that a record rests on. No service has a slash in its name."""
NO_SIGNS = Signs()
_NO_CLIENT = "no ready and eligible client matches its datacenters, node pool and constraints"

GroupKey = tuple[str, str, str]
"""Namespace, job and group."""


@dataclass(frozen=True, slots=True)
class Change:
    """An ongoing deployment, drain or replacement, and its deadline."""

    kind: str
    deadline: float


class StoredGroup(msgspec.Struct, frozen=True, omit_defaults=True):
    """A group's saved state. Nomad garbage-collects old allocations and keeps no history of checks."""

    key: GroupKey
    index: int
    """The Raft index of the job's version at the time of the verdict."""
    verdict: Verdict
    passed: tuple[str, ...] = ()
    failing: tuple[tuple[str, str, float], ...] = ()
    """Each entry has an allocation, its failing service, and the time the failure began."""
    unusable: tuple[tuple[str, str, str], ...] = ()
    floor: int = 0
    """Stored because Nomad keeps only six job versions: it can forget a stop but keep an older failed allocation."""
    failed: tuple[Deployment, float] | None = None
    """The job's failed deployment, and when it failed."""
    failed_on: tuple[str, ...] = ()
    reported_at: float = 0.0


@dataclass(slots=True)
class Group:
    """One task group. Pass in every allocation, deployment and check, call `look`, then read the results.

    *at_maximum_since* is when its autoscaler reached its maximum. *unplaced* is why the last placement failed.
    """

    kind: str
    wanted: int
    queued: int = 0
    _: KW_ONLY
    unplaced: str = ""
    down_after_seconds: float = DOWN_AFTER_SECONDS
    at_maximum_since: float | None = None
    deployment: DeploymentGroup | None = None
    deployed_at: float = 0.0
    spec: TaskGroup = field(default_factory=lambda: TaskGroup(""))
    roles: dict[str, Role] = field(default_factory=dict)
    """Task roles from all job versions seen, because allocations of an earlier version may still run."""
    members: dict[str, Member] = field(default_factory=dict)
    checks: Checks = field(default_factory=Checks)
    floor: int = 0
    """The Raft index at which the group was last created, stopped or scaled to zero. Earlier allocations do not count."""
    was_stable: bool | None = None
    """Whether a version after *floor* deployed successfully. None until any missed versions have been read."""
    unplaced_at: float = OPEN
    verdict: Verdict = field(default_factory=lambda: Verdict(GroupState.STARTING))
    may_page: bool = False
    while_paged: History | None = None
    streaks: dict[str, Streak] = field(default_factory=dict)
    ooms: list[float] = field(default_factory=list)
    loop: Loop | None = None
    is_stopped_by_revert: bool = False
    is_elastic: bool = False
    """Whether its node pool may be empty. A system job may then run nowhere."""
    is_promoted: bool = False
    """Whether the newest deployment has promoted its canaries."""
    failed_on: frozenset[str] = frozenset()
    """The clients on which a system job has failed. Nomad does not run it there again, and collects the allocation."""
    reported_at: float = 0.0
    """The last out-of-memory kill or failed deployment that an alert has reported."""
    followed_at: float = 0.0
    """When the record opened that `follow` was last called for."""
    _proof_from: float = 0.0
    _catalog_read_at: float = 0.0
    _unusable: dict[tuple[str, str], str] = field(default_factory=dict)
    """Why a running allocation gets no traffic, keyed by allocation and reporting source."""
    _unregistered: Mapping[str, tuple[float, float]] | None = None
    """The first and the last read in which the catalog lacked each allocation."""
    _rechecked_at: float = 0.0
    """Allocations marked healthy up to this time were not tested against the group's current checks."""
    _index: int = 0
    _judged_index: int = 0
    """The Raft index of the job's version at the last verdict; `_index` is that of the current version.

    A job stop resolves the page only if it comes after this index.
    """

    @property
    def is_system(self) -> bool:
        """Whether the group belongs to a system job."""
        return self.kind == "system"

    @property
    def asked(self) -> int:
        """The desired number of allocations. For a system job, count those that Nomad has placed or queued."""
        paused = sum(each.is_paused for each in self.members.values())
        if not self.is_system:
            return max(0, self.wanted - paused)
        return max(self._system_slots(), bool(self.wanted) and not self.is_elastic) - paused

    @property
    def blocked(self) -> tuple[int, str] | None:
        """How many allocations cannot be placed, and why. Nomad queues none for a system job that matches no client."""
        if self.is_system and self.asked and not self._system_slots():
            return 1, self.unplaced or _NO_CLIENT
        return (self.queued, self.unplaced) if self.queued and self.unplaced else None

    @property
    def unusable(self) -> dict[str, str]:
        """The running allocations that get no traffic, each with the reason."""
        return {
            name: why for (name, _), why in self._unusable.items() if name in self.members and self.members[name].runs
        }

    @property
    def dead_sidecars(self) -> Counter[str]:
        """The number of running allocations in which each sidecar is down."""
        return Counter(task for each in self.members.values() if each.runs for task in each.dead_sidecars)

    @property
    def never_passed(self) -> dict[str, int]:
        """The services that fail on every allocation and were never seen to pass, each with its allocations."""
        return {
            name: count for name, count in self.checks.failing(self.members).items() if name not in self.checks.passed
        }

    @property
    def broken_services(self) -> set[str]:
        """The services that have passed and now fail on an allocation, and `CATALOG` if it lacks an allocation."""
        failing = self.checks.failing(self.members).keys() & self.checks.passed
        return failing | (
            {CATALOG} if any(each.barrier is Barrier.CATALOG for each in self.members.values()) else set()
        )

    @property
    def shortfall(self) -> int:
        """How many of the wanted allocations do not serve or are unusable, whatever the reason."""
        return self.asked - self.serving + sum(self.members[name].serves for name in self.unusable)

    def is_renewed(self, now: float) -> bool:
        """Return whether the current job version has replaced every allocation, and they all serve steadily."""
        wanted = (each for each in self.members.values() if each.is_wanted)
        return self.shortfall <= 0 and all(
            each.created_index > self._index and now - each.standing.started_at >= RECOVERED_SECONDS for each in wanted
        )

    def proves(self, services: Collection[str]) -> bool:
        """Return whether the group has been seen to serve each of *services*, which may include `CATALOG`."""
        is_listed = CATALOG not in services or not self.spec.registrations or bool(self._catalog_read_at)
        return is_listed and self.checks.prove([each for each in services if each != CATALOG], self.members)

    def _system_slots(self) -> int:
        # Nomad does not replace a system job's failed allocation, so it counts until it is garbage-collected.
        placed = (each for each in self.members.values() if each.desired == "run" and not each.is_collected)
        slots = {each.standing.slot for each in placed if each.is_wanted or each.client_status == "failed"}
        return len(slots | self.failed_on) + self.queued

    @property
    def running(self) -> int:
        """The number of allocations whose main tasks run."""
        return sum(each.runs for each in self.members.values())

    @property
    def serving(self) -> int:
        """The number of running allocations that users can reach."""
        return sum(each.serves for each in self.members.values())

    @property
    def pending(self) -> int:
        """The number of allocations that are placed but not serving."""
        return len(self._pending())

    @property
    def unknown(self) -> int:
        """The number of allocations on disconnected clients."""
        return sum(each.is_unknown for each in self.members.values())

    @property
    def is_calm(self) -> bool:
        """Whether the group is healthy and stable, so that only its counts need exporting."""
        if (
            self.streaks
            or self.ooms
            or self.loop
            or self.unusable
            or self.deployment
            or self.at_maximum_since is not None
        ):
            return False
        return (
            (self.verdict.state is GroupState.SERVING or not self.asked)
            and not self.verdict.state.is_paged
            and not self.blocked
            and self.serving >= self.asked
            and not any(
                each.is_wanted and (each.dead_sidecars or not (each.serves or each.is_paused))
                for each in self.members.values()
            )
            and not self.checks.is_in_trouble(self.members)
        )

    @property
    def is_tried(self) -> bool:
        """Whether the group is serving again after an outage, but too briefly to count as recovered."""
        return self.verdict.state in {GroupState.INTERRUPTED, GroupState.RECOVERING} and self.serving > 0

    @property
    def lost_client(self) -> bool:
        """Whether an allocation is missing because it was lost with its client."""
        return bool(self.lost_on)

    @property
    def lost_on(self) -> set[str]:
        """The clients with which the missing allocations were lost."""
        served = {each.standing.slot for each in self.members.values() if each.serves}
        ended = sorted((each for each in self.counted() if not each.is_wanted), key=lambda each: each.since)
        last = {each.standing.slot: each for each in ended if each.standing.slot not in served}
        unreached = (each for each in self.members.values() if each.runs and each.barrier is Barrier.CLIENT)
        return {each.node for each in (*unreached, *last.values()) if each.is_lost}

    def counted(self) -> list[Member]:
        """Return the allocations that are still wanted or were created at or after `floor`."""
        return [each for each in self.members.values() if each.is_wanted or each.created_index >= self.floor]

    def specify(self, spec: TaskGroup, index: int) -> None:
        """Apply the group's specification from the job version at Raft *index*."""
        if not spec.Count or not self.wanted:
            self.begin(index)
        if _health_tests(spec) - _health_tests(self.spec):
            healthy = (each.healthy_at for each in self.members.values() if each.was_healthy)
            self._rechecked_at = max(healthy, default=0.0)
        if (spec.checked_services, spec.registrations) != (self.spec.checked_services, self.spec.registrations):
            self._unusable = {}
        if index != self._index:
            self.failed_on = frozenset()  # Nomad tries every client again, unless the new version excludes it.
        self.spec, self.wanted, self._index = spec, spec.Count, index
        self.roles = {name: role for name, role in self.roles.items() if name not in spec.main_tasks} | spec.roles
        self.checks.specify(spec.checked_services)

    def begin(self, index: int) -> None:
        """Reset the group, because it was absent, stopped or at count zero at Raft *index*. An open page resolves."""
        if index > self.floor:
            self.floor, self.was_stable, self.unplaced_at, self.verdict = (
                index,
                False,
                OPEN,
                Verdict(GroupState.STARTING),
            )
            self.checks = Checks(self.checks.services)

    def stored(self, key: GroupKey) -> StoredGroup:
        """Return the state to keep across a restart."""
        spans = sorted((*place, since) for place, since in self.checks.failing_since(self.members).items())
        passed, unusable = sorted(self.checks.passed), ((*place, why) for place, why in self._unusable.items())
        checks, more = ((*passed,), (*spans,), (*unusable,)), (None, (*sorted(self.failed_on),), self.reported_at)
        return StoredGroup(key, self._judged_index, self.verdict, *checks, self.floor, *more)

    def restore(self, stored: StoredGroup) -> None:
        """Restore the saved state, unless the job has been recreated."""
        if stored.index >= self.floor:
            self.verdict, self._judged_index, self.checks.passed = stored.verdict, stored.index, set(stored.passed)
            self.checks.failing_before = {each[:2]: each[2] for each in stored.failing}
            self._unusable = {each[:2]: each[2] for each in stored.unusable}
            self.floor, self.reported_at = max(self.floor, stored.floor), stored.reported_at
            self.failed_on = frozenset(stored.failed_on if stored.index == self._index else ())
            if stored.verdict.state.is_paged:
                since = stored.verdict.since
                self._unregistered = {each[0]: (since, OPEN) for each in stored.unusable if each[1] == "catalog"}

    def follow(self, opened_at: float, services: Collection[str], now: float) -> None:
        """Take over a page that a peer or an earlier process has opened. The group must then recover to end it."""
        self.followed_at, verdict = opened_at, self.verdict
        self.checks.passed.update(each for each in services if each != CATALOG)
        if not verdict.state.is_paged and verdict.recovered_at <= opened_at - RECOVERED_SECONDS:
            self.verdict = Verdict(GroupState.DOWN, opened_at - self.down_after_seconds, opened_at)
            self._proof_from = now

    def versions(self, versions: Sequence[Job]) -> None:
        """Apply the job's version history, oldest first."""
        floor, was_stable, is_copied = 0, False, False
        for job in versions:
            spec = next((each for each in job.TaskGroups or () if each.Name == self.spec.Name), None)
            if spec is not None:
                self.roles = {
                    name: role for name, role in spec.roles.items() if name not in self.spec.main_tasks
                } | self.roles
            if spec is None or job.Stop or not spec.Count:
                # Scaling copies the `Stable` flag, even when scaling up from zero.
                floor, was_stable, is_copied = job.JobModifyIndex, False, job.Stable
            else:
                is_copied = is_copied and job.Stable
                was_stable = was_stable or (job.Stable and not is_copied)
        if floor > self._judged_index:
            self.begin(floor)
        self.floor, self.was_stable = max(self.floor, floor), was_stable

    def allocation(self, allocation: Allocation, now: float) -> None:
        """Apply an allocation update, unless a newer one is known."""
        member = self.members.get(allocation.ID)
        if member is None:
            slot = allocation.NodeID if self.is_system else allocation.Name
            created_at = allocation.CreateTime / NANOSECONDS or now
            member = self.members[allocation.ID] = Member(Standing(slot, "", created_at, 0.0, 0, has_started=False))
        if allocation.ModifyIndex >= member.standing.modified:
            member.take(allocation, self.roles)

    def evaluation(self, evaluation: Evaluation) -> None:
        """Record the evaluation's queued count and placement failure."""
        name = self.spec.Name
        queued, failure = evaluation.QueuedAllocations or {}, (evaluation.FailedTGAllocs or {}).get(name)
        if name not in queued and not (self.is_system and failure):
            return
        self.queued = queued.get(name, 0)
        self.unplaced = "" if failure is None else failure.reason or "no client fits"
        if failure is not None and not self.members and evaluation.CreateTime:
            self.unplaced_at = min(self.unplaced_at, evaluation.CreateTime / NANOSECONDS)

    def needs_versions(self, now: float) -> bool:
        """Return whether only the earlier versions of the job can tell if the group has served."""
        steady = (each.serves and now - each.standing.started_at >= RECOVERED_SECONDS for each in self.members.values())
        return bool(self.wanted) and self.was_stable is None and sum(steady) < self.asked

    def checked(self, provider: str, results: Mapping[str, Passes | None], now: float) -> bool:
        """Record check results by allocation (None means unknown), and return whether anything changed."""
        checks, is_news = self.checks, False
        if not checks.uses(provider):
            return False
        for name, passes in results.items():
            if (member := self.members.get(name)) and member.serves:
                is_news |= checks.take((name, provider), member, passes, now, self._start_seconds(member))
        if self.spec.is_judged_by_checks and any(each and False in each.values() for each in results.values()):
            healthy = [
                name
                for name, each in self.members.items()
                if self._rechecked_at < each.healthy_at < OPEN and each.created_index >= self.floor
            ]
            is_news |= checks.vouch(healthy, self.members, now)
        for name, passes in results.items():
            if name in self.members and passes and None not in passes.values():
                failed = (each for each in checks.passed if passes.get(each) is False and self.must_pass(name, each))
                service = min(failed, default="")
                is_news |= self._note((name, provider), service and f"The checks of service {service:.200} fail.")
        return is_news

    def _start_seconds(self, member: Member) -> float:
        """Return up to which age a first result that fails means that *member* is still starting."""
        if self.verdict.state is GroupState.SERVING and self.verdict.served_from >= member.standing.started_at:
            return 0.0
        is_deployed = self.deployment and self.spec.is_judged_by_checks and member.created_index > self._index
        return max(YOUNG_SECONDS, _deadline(self.spec.Update) if is_deployed else 0.0)

    def must_pass(self, allocation: str, service: str) -> bool:
        """Return whether Nomad requires *service* to pass on *allocation*.

        If it does, the check cannot be failing by design, as on a replica: the group could not have been deployed.
        """
        is_judged = self.spec.is_judged_by_checks and self.checks.decides_health(service)
        return is_judged and (self.spec.is_deployed or self.members[allocation].was_healthy)

    def in_consul(self, results: Mapping[str, Passes], clients: set[str], now: float) -> bool:
        """Record a complete answer of Consul, and return whether anything changed.

        *clients* collects the clients whose services this Consul has listed. Others may belong to another datacenter.
        """
        if not self.checks.uses("consul"):
            return False
        required = {each.Name for each in self.spec.main_services if each.Checks and each.provider == "consul"}
        found: dict[str, Passes | None] = {}
        for name, member in self.members.items():
            found[name] = passes = results.get(name)
            if passes:
                clients.add(member.node)
            if member.serves and member.node in clients:
                found[name] = self.checks.with_absent(name, member, passes or {}, required, now)
        return self.checked("consul", found, now)

    def registered(self, catalog: Sequence[Registration], now: float, *, is_deployed: bool = True) -> bool:
        """Record the job's entries in Nomad's catalog, and return whether anything changed.

        Unless the job *is_deployed*, an earlier version with fewer services may still run, so no new gap is noted.
        """
        counts, wanted, is_news = Counter(each.AllocID for each in catalog), self.spec.registrations, False
        before, absent = self._unregistered or {}, {}
        for name, each in self.members.items():
            is_due = each.runs and now - each.standing.started_at >= RECOVERED_SECONDS
            if is_due and counts[name] < wanted and (is_deployed or (name, "catalog") in self._unusable):
                absent[name] = before.get(name, (now,))[0], now
            is_news |= self._note((name, "catalog"), UNREGISTERED * (name in absent))
        self._unregistered = absent or None
        self._catalog_read_at = now * any(each.runs and counts[name] >= wanted for name, each in self.members.items())
        return is_news

    def _note(self, place: tuple[str, str], why: str) -> bool:
        before = self._unusable.pop(place, "")
        if why:
            self._unusable[place] = why
        return why != before

    def look(self, now: float, signs: Signs = NO_SIGNS) -> None:
        """Judge the group as it is at *now*."""
        members = self.counted()
        for name, member in self.members.items():
            if member.barrier or member.is_canary or self._unregistered or signs.unreachable:
                member.bar(*self._barrier(name, signs), now)
            if member.node in signs.gone and not self.spec.may_disconnect:
                member.lose_if_stopping(signs.gone[member.node] or now)
        if self.is_system:
            self.failed_on = failed_clients(self.failed_on, members, self._index, signs.expected)
        for member in members:
            member.is_stopped_by_revert |= self.is_stopped_by_revert and member.desired == "stop"
            if member.replacement in self.members:
                member.replaced_at(self.members[member.replacement].standing.created_at)
        if any(each.is_paused for each in members):
            self.checks.keep_only({name: each for name, each in self.members.items() if not each.is_paused})
        if self._is_emptied_on_purpose(members):
            self.begin(max(each.created_index for each in members) + 1)
        elif self.wanted:
            self._judge(members, signs.silent, now)
        loops = (each.loop for each in members if each.is_wanted and each.loop)
        self.loop = min(
            (each for each in loops if each.first_at < each.last_at and now - each.last_at <= LOOP_SECONDS),
            key=lambda each: each.first_at,
            default=None,
        )
        self._judged_index = self._index
        self.streaks = streaks_of(members, self.verdict.recovered_at, now) if self.wanted else {}
        self.ooms = [
            at
            for each in members
            for failure in each.failures
            if failure.is_out_of_memory and now - (at := failure.at / NANOSECONDS) < OOM_SECONDS
        ]
        if any(each.is_collected for each in self.members.values()):
            self._forget_collected()

    def change(self, now: float) -> Change | None:
        """Return the ongoing change, if it is within its deadline."""
        if self.deployment is not None:
            deadline = self.deployment.deadline or self.deployed_at + FIRST_PROGRESS_SECONDS
            if deadline > now:
                return Change("deployment", deadline)
        deadline = max((each.standing.created_at for each in self._starting()), default=0.0) + REPLACED_SECONDS
        if deadline <= now:
            return None
        drained = {each.standing.slot for each in self.members.values() if each.is_migrated}
        return Change(
            "drain" if any(each.standing.slot in drained for each in self._pending()) else "replacement", deadline
        )

    def down_seconds(self, now: float) -> float | None:
        """Return the duration of the current outage. None if there is none, or the state is REPLACING or UNKNOWN."""
        state = self.verdict.state
        return now - self.verdict.since if state.is_paged or state is GroupState.INTERRUPTED else None

    def missing(self, now: float) -> int:
        """Return how many allocations are known to be missing or unusable, or 0 during a deployment.

        A drain or replacement excuses only the allocations that are starting, so it hides no other loss.
        """
        change = self.change(now)
        if change is not None and change.kind == "deployment":
            return 0
        starting = len(self._starting()) if change else 0
        return max(0, self.shortfall - self.unknown - starting)

    def unstarted(self) -> list[Member]:
        """Return the allocations whose main tasks never started."""
        return [each for each in self._starting() if not each.standing.has_started]

    def pending_seconds(self, now: float) -> float:
        """Return the age of the oldest allocation whose main tasks never started, or 0."""
        return max((now - each.standing.created_at for each in self.unstarted()), default=0.0)

    def worst_streak(self) -> Streak | None:
        """Return the longest streak of failures."""
        return max(self.streaks.values(), key=lambda streak: (streak.failed, streak.last), default=None)

    def _barrier(self, name: str, signs: Signs) -> tuple[Barrier | None, float]:
        reads = (self._unregistered or {}).get(name) if (name, "catalog") in self._unusable else None
        return barrier_of(self.members[name], self.spec, reads, signs, is_promoted=self.is_promoted)

    def _pending(self) -> list[Member]:
        return [each for each in self.members.values() if each.is_wanted and each.standing.status == "pending"]

    def _starting(self) -> list[Member]:
        """Return the pending allocations, except those in a slot that has been failing."""
        return [each for each in self._pending() if each.standing.slot not in self.streaks]

    def _is_emptied_on_purpose(self, members: list[Member]) -> bool:
        """Return whether a drain, `alloc stop` or an autoscaler removed the last allocation of a system job."""
        if not self.is_system or not members or self.verdict.state.is_paged or self._system_slots():
            return False
        last = max(members, key=lambda each: each.spans[-1].end if each.spans else 0.0)
        return self.is_elastic or last.is_migrated

    def _judge(self, members: list[Member], silent: Container[str], now: float) -> None:
        if self.verdict.state.may_fail and self.checks.are_awaited(self.members):
            return  # A replacement that counted as serving would lose its grace, and page at the first result.
        served = union(span for each in members for span in each.served)
        # Nomad needs up to 30 s to notice a dead client, and shows its tasks as running meanwhile.
        answering = [each for each in members if each.node not in silent]
        if dark := self.checks.dark(self.members):
            served = without(served, union(span for spans in dark.values() for span in spans))
        if self.verdict.state.is_paged or any(spans[-1].end == OPEN for spans in dark.values()):
            now = min(now, self.checks.known_until(self.members))  # Old results neither open a page nor end one.
        was_healthy = any(each.forgotten_until and each.healthy_at < each.failed_at for each in members)
        # `Stable` proves nothing for a system job: Nomad sets it even if the job matches no client.
        was_deployed = bool(self.was_stable) and not self.is_system
        signs = (each.first_sign_at for each in members)
        unknown_since = min((each.since for each in members if each.is_unknown), default=OPEN)
        if unknown_since != OPEN and self.checks.lacked_since(self.members) + self.down_after_seconds <= now:
            unknown_since = OPEN
        history = History(
            now=now,
            served=served,
            members=members,
            was_healthy=was_healthy or (was_deployed and not any(each.was_healthy for each in members)),
            began_at=min(now, min(signs, default=self.unplaced_at)),
            down_after_seconds=self.down_after_seconds,
            unknown_since=unknown_since,
            broken_at=self.checks.broken_at,
            wanted_since=max(wanted_since(answering, now), self.checks.proven_from, self._proof_from),
            recovered_since=-OPEN if self.checks.services else recovered_since(members),
            update_deadline_seconds=_deadline(self.spec.Update),
            migrate_deadline_seconds=_deadline(self.spec.Migrate),
        )
        self.verdict = advance(replace(self.verdict, since=self.verdict.since or history.began_at), history)
        self.may_page = may_page(self.verdict, history)
        self.while_paged = history if self.verdict.state.is_paged else None

    def _forget_collected(self) -> None:
        """Forget garbage-collected allocations, unless they show how a current problem began."""
        collected = sorted(
            (name for name, each in self.members.items() if each.is_collected),
            key=lambda name: self.members[name].standing.created_at,
        )
        is_well = self.verdict.state is GroupState.SERVING or not self.wanted
        if not is_well or self.streaks or self.ooms:
            half = REMEMBERED_MAX // 2
            collected = collected[half:-half]
        for name in collected:
            del self.members[name]
        self.checks.keep_only(self.members)
        self._unusable = {place: why for place, why in self._unusable.items() if place[0] in self.members}


def _health_tests(spec: TaskGroup) -> set[str]:
    """Return the services that must pass before Nomad calls an allocation healthy."""
    return {each.Name for each in spec.checked_services if each.decides_health and spec.is_judged_by_checks}


def _deadline(strategy: Strategy | None) -> float:
    return (strategy.HealthyDeadline / NANOSECONDS if strategy is not None else 0.0) or REPLACED_SECONDS
