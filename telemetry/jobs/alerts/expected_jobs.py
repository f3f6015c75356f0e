"""The expectations of a region's batch jobs: when each begins, and what ends it. Pure, and not thread-safe."""

from collections.abc import Iterable
from fnmatch import fnmatchcase

from msgspec.structs import replace

from telemetry.alerting.records import Ending
from telemetry.jobs.alerts.endings import Register
from telemetry.jobs.expected_runs import Expectation
from telemetry.jobs.family_members import FamilyMembers
from telemetry.jobs.jobs import JobKey
from telemetry.jobs.outcomes import Outcomes, StoredExpectation
from telemetry.jobs.owner import Default, Owner, owner_of
from telemetry.jobs.runs import StoredRuns

_USUAL_NAMESPACE = "default"


class Expectations:
    """Only a job with one of the two keys has an entry."""

    def __init__(self, stored: Iterable[StoredRuns], families: FamilyMembers) -> None:
        self.by_job = {runs.key: Expectation(runs.expected) for runs in stored if runs.expected}
        self.endings: dict[JobKey, Ending] = {}
        """Why an expectation has ended. The evaluator removes the entries that no record needs."""
        self._families = families
        self._stopped_at: dict[JobKey, float] = {}
        """The jobs that a person has stopped or purged after the last list."""
        self._listed_at = 0.0

    def added_to(self, stored: list[StoredRuns]) -> list[StoredRuns]:
        """Return the *stored* batch jobs with the present expectations."""
        by_key = {runs.key: replace(runs, expected=None) if runs.expected else runs for runs in stored}
        for key, expectation in self.by_job.items():
            runs = by_key.get(key) or StoredRuns(key, 0)
            by_key[key] = replace(runs, expected=expectation.stored())
        return list(by_key.values())

    def follow(self, changing: Iterable[JobKey], register: Register, now: float) -> None:
        """End, begin and update the expectations. Every batch job is among the *changing* jobs."""
        named = [default for default in register.defaults if default.expects_a_success]
        for key in list(self.by_job):
            if ending := self._ending_of(key, named, register, now):
                del self.by_job[key]
                self._stopped_at.pop(key, None)
                self.endings[key] = ending
        self._listed_at = register.listed_at

        for key in changing:
            job = register.jobs[key]
            if job.runs is not None and key not in self.by_job and _expects(job.owner):
                self._begin_unless_over(key, register, now)
        for key, expectation in self.by_job.items():
            if register.is_seen(key):
                expectation.follow(register.jobs.get(key), self._owner_of(key, register), now)
        for key in filter(None, map(self._awaited_job, named)):
            self._await(key, register, now)

    def _begin_unless_over(self, key: JobKey, register: Register, now: float) -> None:
        job = register.jobs[key]
        if not self._families.ending_of(key, job.last_member, job.meta):
            self.by_job[key] = _new_expectation(now)

    def _await(self, key: JobKey, register: Register, now: float) -> None:
        """Expect a job that only the settings name."""
        if key in self.by_job or key in register.jobs or not register.is_seen(key):
            return
        owner = owner_of(*key, {}, register.defaults)
        if owner.alerts:
            self.by_job[key] = _new_expectation(now)
            self.by_job[key].follow(None, owner, now)

    def _awaited_job(self, named: Default) -> JobKey | None:
        """Return the job that stands for a *named* one, unless that has been seen in one of its namespaces."""
        namesakes = (key for key in self.by_job if key[1] == named.job and named.holds_for(*key))
        if any(self.by_job[key].index for key in namesakes):
            return None
        namespace = _USUAL_NAMESPACE if fnmatchcase(_USUAL_NAMESPACE, named.namespace) else named.namespace
        return namespace, named.job

    def _owner_of(self, key: JobKey, register: Register) -> Owner:
        if job := register.jobs.get(key):
            return job.owner
        expectation = self.by_job[key]
        return owner_of(key[0], expectation.last_member or key[1], expectation.meta, register.defaults)

    def _ending_of(self, key: JobKey, named: list[Default], register: Register, now: float) -> Ending | None:
        naming = [default for default in named if default.job == key[1] and default.holds_for(*key)]
        if self._was_purged(key, register, now) and not naming:
            return Ending.PURGED
        if not register.is_seen(key):
            return None
        job = register.jobs.get(key)
        owner = self._owner_of(key, register)
        if not _expects(owner):
            return Ending.TURNED_OFF
        if job is None:
            return self._ending_of_absent(key, owner, naming, now)
        if job.runs is None:
            return Ending.TURNED_OFF
        return self._families.ending_of(key, job.last_member, job.meta)

    def _ending_of_absent(self, key: JobKey, owner: Owner, naming: list[Default], now: float) -> Ending | None:
        expectation = self.by_job[key]
        if not owner.succeeds_within_seconds or not (naming or expectation.index):
            return Ending.TURNED_OFF
        if naming:
            is_elsewhere = not expectation.index and key not in map(self._awaited_job, naming)
            return Ending.REPLACED if is_elsewhere else None
        if expectation.is_abandoned(expectation.whole, now):
            return Ending.EXPIRED
        return self._families.ending_of(key, expectation.last_member, expectation.meta)

    def _was_purged(self, key: JobKey, register: Register, now: float) -> bool:
        """The purge of a stopped job sends the same event as a stop. Only the next list tells them apart."""
        ending = register.ends.get(key)
        if ending is Ending.STOPPED:
            self._stopped_at[key] = now
        elif key in self._stopped_at and register.listed_at > self._stopped_at[key]:
            del self._stopped_at[key]
            if key not in register.jobs and key not in register.stopped() and register.is_seen(key):
                return True
        is_shown_by_new_list = self._listed_at < register.purged_at.get(key, 0.0) <= register.listed_at
        return ending is Ending.PURGED or is_shown_by_new_list


def _expects(owner: Owner) -> bool:
    return owner.alerts and bool(owner.succeeds_within_seconds or owner.each)


def _new_expectation(now: float) -> Expectation:
    return Expectation(StoredExpectation(whole=Outcomes(since=now)))
