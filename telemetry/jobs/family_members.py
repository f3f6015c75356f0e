"""The one-off jobs that count as runs of a family. Pure, and not thread-safe."""

from collections import Counter
from collections.abc import Callable, Container, Iterable, Iterator, Mapping
from typing import NamedTuple

from msgspec.structs import replace

from telemetry.alerting.alerts import RETENTION_SECONDS
from telemetry.alerting.records import Ending
from telemetry.jobs.attempts import Run
from telemetry.jobs.failure_log import FailureLog
from telemetry.jobs.families import FamilySettings
from telemetry.jobs.family_memory import FamilyMemory
from telemetry.jobs.jobs import JobKey, JobState, settings_in
from telemetry.jobs.owner import Owner
from telemetry.jobs.runs import Runs, StoredFamily, StoredRuns
from telemetry.jobs.skipped import size_of
from telemetry.nomad.job_bodies import Job

_ONE_OFF_TYPES = frozenset({"batch", "sysbatch"})


class _Member(NamedTuple):
    family: JobKey
    runs: Runs
    modified: int
    size: int
    kind: str
    meta: Mapping[str, str]


class FamilyMembers:
    """A family stands among the *jobs*, as the parent of a parameterized job does. Its members do not."""

    def __init__(
        self, jobs: dict[JobKey, JobState], settings: FamilySettings, stored: Iterable[StoredRuns] = ()
    ) -> None:
        self.settings = settings
        self.sizes: Counter[str] = Counter()
        """How much the members count against the limit of each namespace."""
        self._jobs = jobs
        self._members: dict[JobKey, _Member] = {}
        self._memories = {
            runs.key: FamilyMemory(FailureLog(runs.log), dict(runs.family.created), runs.family.submitted_at)
            for runs in stored
            if runs.family
        }

    def with_memories(self, stored: Iterable[StoredRuns]) -> list[StoredRuns]:
        """Return the *stored* batch jobs, and what is remembered of each family."""
        by_key = {runs.key: runs for runs in stored}
        for key, memory in self._memories.items():
            runs = by_key.get(key) or StoredRuns(key, 0)
            family = StoredFamily(created=dict(memory.created), submitted_at=memory.submitted_at)
            if (known := self._jobs.get(key)) and known.is_family:
                family = replace(family, last_member=known.last_member, kind=known.kind, meta=known.meta)
            by_key[key] = replace(runs, log=memory.failures.stored(), family=runs.family or family)
        return list(by_key.values())

    def revive(self, stored: Iterable[StoredRuns], is_listed: Callable[[str], bool], now: float) -> list[JobKey]:
        """Watch the *stored* families of which Nomad has no job left. They may still have failed runs to report."""
        revived = []
        for saved in stored:
            key, family = saved.key, saved.family
            if family and family.last_member and is_listed(key[0]) and key in self._memories and key not in self._jobs:
                runs = Runs(name=key[1], is_family=True, log=self._memories[key].failures)
                runs.restore(saved, now)
                if not _is_spent(runs, now):
                    known = self._jobs[key] = JobState(saved.index, Owner(), family.kind, runs=runs, meta=family.meta)
                    known.last_member = family.last_member
                    known.choose(key, self.settings.defaults)
                    revived.append(key)
        return revived

    def place(self, job: Job) -> JobKey | None:
        """Remember a version of *job*, and return its family. An ID that is submitted again is a job of its own."""
        family_key = self._family_by_name(job)
        if family_key is None:
            return None
        self._memories.setdefault(family_key, FamilyMemory()).note(job)
        return None if self._has_left((job.Namespace, job.ID), family_key[1], settings_in(job)) else family_key

    def set_apart(self, job: Job, runs: Runs, earlier: Run | None) -> None:
        """Tell the *runs* of a job that is in no family about the family that it has left, if any."""
        memory = self._memories.get(family_key) if (family_key := self._family_by_name(job)) else None
        if memory is not None and memory.was_resubmitted(job.ID):
            runs.family_log = memory.failures
            if earlier is not None:
                runs.take_over(earlier)

    def ending_of(self, family: JobKey, last_member: str, meta: Mapping[str, str]) -> Ending | None:
        """Return why no further job of a *family* is to be expected. None for a job that is no family."""
        if not last_member:
            return None
        member = family[0], last_member
        if self._has_left(member, family[1], meta) or not self.settings.family_of(member, "batch", meta):
            return Ending.REPLACED
        known = self._jobs.get(family)
        memory = self._memories.get(family)
        if known is None or known.runs is None or memory is None:
            return None
        # A pipeline purges its jobs one by one, and goes on.
        is_purged = len(memory.created) == 1 and known.runs.withdrawn.get(last_member) is Ending.PURGED
        return Ending.PURGED if is_purged else None

    def _has_left(self, key: JobKey, family: str, meta: Mapping[str, str]) -> bool:
        memory = self._memories.get((key[0], family))
        return memory is not None and memory.was_resubmitted(key[1]) and not self.settings.is_stated(key, meta)

    def _family_by_name(self, job: Job) -> JobKey | None:
        """A real job with the family's name keeps that name."""
        if job.Type not in _ONE_OFF_TYPES or job.Periodic or job.ParameterizedJob:
            return None
        name = self.settings.family_of((job.Namespace, job.ID), job.Type, settings_in(job))
        known = self._jobs.get((job.Namespace, name))
        return (job.Namespace, name) if name and name != job.ID and (known is None or known.is_family) else None

    def runs_of(self, key: JobKey) -> Runs | None:
        """Return the runs of the family that a job has joined."""
        member = self._members.get(key)
        family = self._jobs.get(member.family) if member else None
        return member.runs if member and family and family.runs is member.runs else None

    def modified(self, key: JobKey) -> int | None:
        """Return the Raft index of a member's version."""
        return self._members[key].modified if self.runs_of(key) else None

    def enrol(self, job: Job, family_key: JobKey, saved: StoredRuns | None, now: float) -> None:
        """Apply a version of *job*. *saved* is what an earlier process has stored of its family."""
        key = job.Namespace, job.ID
        if key in self._members and self._members[key].family != family_key:
            self.remove(key)
        family = self._jobs.get(family_key) or JobState(0, Owner(), job.Type)
        log = self._memories[family_key].failures
        runs = family.runs = family.runs or Runs(name=family_key[1], is_family=True, log=log)
        runs.enrol(job)
        self._release(key)
        self._members[key] = _Member(family_key, runs, job.JobModifyIndex, size_of(job), job.Type, settings_in(job))
        self.sizes[job.Namespace] += size_of(job)
        if job.JobModifyIndex >= family.modified:
            family.modified, family.last_member, family.meta = job.JobModifyIndex, job.ID, settings_in(job)
            family.note_problems(job)
        family.choose(family_key, self.settings.defaults)
        if saved is not None:
            runs.restore(saved, now)
        self._jobs[family_key] = family

    def remove(self, key: JobKey) -> Run | None:
        """Take a job out of its family, if it has one. Return its run there."""
        member = self._release(key)
        return member.runs.drop(key[1]) if member else None

    def misplaced(self) -> Iterator[JobKey]:
        """Yield the jobs that new settings put into another family, or into none."""
        for key, member in self._members.items():
            if self.settings.family_of(key, member.kind, member.meta) != member.family[1]:
                yield key
        for key, known in self._jobs.items():
            is_one_off = known.runs is not None and known.may_vanish and not known.is_family
            family = self.settings.family_of(key, known.kind, known.meta) if is_one_off else ""
            if family and not self._has_left(key, family, known.meta):
                yield key

    def keep_only(self, listed: Container[JobKey], is_listed: Callable[[str], bool], now: float) -> list[JobKey]:
        """Forget the members that Nomad no longer has. Return the families of which nothing is worth keeping."""
        for key in [key for key in self._members if is_listed(key[0]) and key not in listed]:
            self._release(key)
        self._memories = {
            key: memory for key, memory in self._memories.items() if key in self._jobs or not memory.has_expired(now)
        }
        in_use = {member.family for member in self._members.values()}
        idle = ((key, job.runs) for key, job in self._jobs.items() if job.is_family and key not in in_use)
        return [key for key, runs in idle if runs and is_listed(key[0]) and _is_spent(runs, now)]

    def _release(self, key: JobKey) -> _Member | None:
        if member := self._members.pop(key, None):
            self.sizes[key[0]] -= member.size
        return member


def _is_spent(runs: Runs, now: float) -> bool:
    """A family that had a single job goes with it, as any one-off job does."""
    return not runs.open and (len(runs.recent) <= 1 or now - runs.ended_at > RETENTION_SECONDS)
