"""What an evaluator of jobs looks at, and the type of the evaluators of warnings. Pure."""

from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from msgspec.structs import replace

from telemetry.alerting.causes import Cause, CauseKind, sentence
from telemetry.alerting.definition import AlertDefinition
from telemetry.alerting.evidence import BadVersion, ClusterEvidence, Variable
from telemetry.alerting.records import NO_EVIDENCE, AlertEvidence, AlertRecord, Ending, Subject
from telemetry.alerting.results import Finding
from telemetry.alerting.thresholds import Thresholds
from telemetry.jobs.alerts.briefs import brief_of, never_worked
from telemetry.jobs.alerts.causes import shared_cause_of
from telemetry.jobs.alerts.hosts import HostFigures, figures_of
from telemetry.jobs.budget import NO_BUDGETS, Budgets
from telemetry.jobs.expected_runs import Expectation
from telemetry.jobs.groups import Group, GroupKey
from telemetry.jobs.jobs import JobKey, JobState
from telemetry.jobs.policies.failures import Failures
from telemetry.jobs.policies.shortfall import pending_seconds
from telemetry.jobs.statements import Sentence, Statement, failure_statement, in_full
from telemetry.jobs.timeline.model import ObservedAllocation, Timeline
from telemetry.jobs.wording import miss_of, task_failure, unplaced
from telemetry.nomad.capacity import PlacementSurvey
from telemetry.nomad.diagnosis import ABOUT_IMAGE, PREEMPTED, missing_variable
from telemetry.nomad.task_errors import NO_ERROR
from telemetry.shared.terminal import cut


@dataclass(frozen=True, slots=True)
class Moment:
    """What all jobs share in one evaluation."""

    now: float
    thresholds: Thresholds
    evidence: ClusterEvidence
    reports_clients: bool = False
    """Whether an alert about lost clients is open."""
    schedules: bool = True
    """False while an alert explains why Nomad places nothing."""
    upstream: Mapping[GroupKey, Cause] = field(default_factory=dict)
    """The causes that only a look at other jobs shows: dependencies, and shared symptoms."""
    last_ended: Callable[[AlertDefinition, Subject], AlertRecord | None] = lambda _alert, _subject: None
    is_over: Callable[[Cause, Group], bool] = lambda _cause, _group: False
    """Whether the cause of a group's failure has passed. Updates then omit it, but a first message names it."""
    job_of: Callable[[str, str], str] = lambda _namespace, _allocation: ""
    """Returns the job of an allocation if it is in that namespace, or else ""."""
    expectations: Mapping[JobKey, Expectation] = field(default_factory=dict)
    budgets: Budgets = NO_BUDGETS
    restless: Collection[JobKey] = ()
    """The jobs that are not calm."""


class GroupCause(NamedTuple):
    """What broke a group, in sentences. *cause* is set if other jobs can share it, and *version* if that is to blame."""

    text: str = ""
    cause: Cause | None = None
    version: BadVersion | None = None


@dataclass(frozen=True, slots=True)
class JobCase:
    """One job at one moment."""

    key: JobKey
    job: JobState
    moment: Moment

    @property
    def subject(self) -> Subject:
        """The subject of its records."""
        return self.key

    @property
    def index(self) -> int:
        """The Raft index that a later stop or purge must exceed."""
        return self.job.modified

    @property
    def name_in_titles(self) -> str:
        """The job's ID, with its namespace unless that is the default one."""
        return name_in_titles(self.key)

    @property
    def thresholds(self) -> Thresholds:
        """The thresholds of the alerts, with those that this job has for itself."""
        return self.moment.thresholds.with_rules(self.job.owner.rules)

    @property
    def reverted(self) -> str:
        """A sentence about an automatic revert, if there was one."""
        version = progress.reverted_to if (progress := self.job.unsettled) else ""
        return version and f"Nomad automatically reverted the job to version {version}."

    def cause(self) -> GroupCause:
        """Return what broke one of its groups. A cause that other jobs can share comes first."""
        return max((each.cause() for each in groups_of(self)), key=_rank, default=GroupCause())

    def found(
        self,
        *sentences: Sentence,
        step: str = "",
        since: float = 0.0,
        argument: str = "",
        evidence: AlertEvidence = NO_EVIDENCE,
        shares: bool = True,
        may_open: bool = True,
    ) -> Finding:
        """Return a finding. Its message begins with each `Statement` among *sentences*, or else with the first sentence.

        *step* says what to do, and *since* when the trouble began. *shares* is False for a fault that must not join
        the incident of a shared cause.
        """
        sentences = tuple(self._in_detail(each) if isinstance(each, Statement) else each for each in sentences)
        text, cause, version = self.cause() if shares else GroupCause()
        figures = self.host_figures(cause) if shares else HostFigures()
        sentences = (*sentences, figures.text)
        revert_to = version.good if version and not self.reverted else None
        brief = brief_of(sentences, cause, version, self.key[0], may_revert=revert_to is not None)
        return Finding(
            self.subject,
            " ".join(filter(None, (text, *map(in_full, sentences)))),
            argument or self.job.last_member,
            self.job.owner.labels,
            cause,
            may_open=may_open,
            evidence=replace(evidence, index=evidence.index or self.index, may_vanish=self.job.may_vanish),
            is_new_version=version is not None,
            names_cause=bool(text),
            revert_to=revert_to,
            is_of_family=self.job.is_family,
            has_logs=not shares or self.has_logs(),
            brief=replace(
                brief, step=step or figures.step or brief.step, since=since, is_only_group=len(self.job.groups) <= 1
            ),
        )

    def _in_detail(self, statement: Statement) -> Statement:
        if statement.full == PREEMPTED:
            return self.with_preemptor(statement, self._last_preemptor())
        return self.with_stderr(statement)

    def _last_preemptor(self) -> str:
        allocations = (each for group in self.job.groups.values() for each in group.observed.allocations.values())
        return _last_preemptor_of(allocations)

    def with_preemptor(self, statement: Statement, allocation: str) -> Statement:
        """Name the job of the *allocation* that took the room. Its readers may not see the jobs of other namespaces."""
        job = self.moment.job_of(self.key[0], allocation) if allocation else ""
        if not job:
            return statement
        text = f"Job {job:.100} took its room."
        return statement._replace(
            full=f"{statement.full} {text}", short=f"{text} {statement.short}", label=statement.label or statement.full
        )

    def with_stderr(self, statement: Statement) -> Statement:
        """Return *statement* with the error from the task's log, if the job's messages may quote it."""
        may_quote = self.job.owner.quotes_stderr
        return statement.with_stderr(
            self.moment.evidence.stderr.get(statement.log) if statement.log and may_quote else None
        )

    def host_figures(self, cause: Cause | None) -> HostFigures:
        """Return the figures of a client that a failure or its *cause* points at."""
        return max((each.host_figures(cause) for each in groups_of(self)), default=HostFigures())

    def has_logs(self) -> bool:
        """Return False if the task that is to blame never ran."""
        return all(each.has_logs() for each in groups_of(self))


@dataclass(frozen=True, slots=True)
class GroupCase(JobCase):
    """One task group at one moment."""

    name: str
    group: Group

    @property
    def subject(self) -> Subject:
        """The subject of its records."""
        return *self.key, self.name

    @property
    def index(self) -> int:
        """The Raft index that a later stop or scaling to zero must exceed."""
        return max(self.job.modified, self.group.floor)

    @property
    def timeline(self) -> Timeline:
        """The group's timeline."""
        return self.group.timeline

    @property
    def failures(self) -> Failures:
        """The failures that still count."""
        return self.group.failures

    @property
    def pending_seconds(self) -> float:
        """The age of the oldest allocation whose main tasks never started, or 0."""
        return pending_seconds(self.timeline, self.failures, self.moment.now)

    @property
    def failed_task(self) -> str:
        """The task of the group's longest streak of failures, or ""."""
        return streak.last.task if (streak := self.failures.worst_streak) else ""

    @property
    def failing_since(self) -> float:
        """When the first failure that still counts happened, or 0."""
        return min((streak.first_at for streak in self.failures.streaks.values()), default=0.0)

    def _last_preemptor(self) -> str:
        return _last_preemptor_of(self.group.observed.allocations.values())

    def failure(self, *, names_group: bool = False) -> Sentence:
        """Return the last failure, or "". *names_group* is for an alert about a job with several groups."""
        streak = self.failures.worst_streak
        if not streak:
            return ""
        last = streak.last
        intro = f"Last failure of task {last.task}"
        for allocation in self.timeline.allocations:
            if last in allocation.faults.failures:
                return task_failure(intro, last, allocation, self.timeline.spec, self.name if names_group else "")
        return failure_statement(intro, last.reason, NO_ERROR)

    def unplaced(self, *, names_group: bool = False) -> Sentence:
        """Return why a placement has failed, or ""."""
        intro = f"Nomad cannot place group {self.name}"
        return unplaced(intro, self.timeline, self.name if names_group else "", self.survey)

    @property
    def check_errors(self) -> Mapping[str, str]:
        """The last error of a check, by service."""
        return self.moment.evidence.check_errors.get((*self.key, self.name), {})

    def unreadable_variable(self) -> Sentence:
        """Say that a template waits for a variable that exists, or return "". Nomad reports a denied read as "Missing"."""
        variables = self.moment.evidence.required_variables
        for allocation in self.timeline.allocations:
            path = missing_variable(allocation.tasks.missing) if allocation.is_pending else ""
            waits_since = allocation.changed_at if allocation.tasks.have_started else allocation.created_at
            if variables.listed_at > waits_since and Variable(self.key[0], path) in variables.existing:
                text = f"Variable {path} exists, but the task cannot read it."
                return Statement(text, text, "Check the path, and that an ACL policy lets this job read it.")
        return ""

    def host_figures(self, cause: Cause | None) -> HostFigures:
        """Return the figures of a client that a failure or its *cause* points at."""
        is_failing = self.group.status.state.is_outage or self.failures.streaks
        return figures_of(self.timeline, cause, self.moment.evidence) if is_failing else HostFigures()

    @property
    def survey(self) -> PlacementSurvey | None:
        """What the group needs and what the clients have, if that has been read."""
        return self.moment.evidence.room.get(self.key, {}).get(self.name)

    @property
    def room(self) -> str:
        """What else is known about the clients, if the group finds none."""
        miss = miss_of(self.timeline, self.survey)
        return miss.evidence if miss else ""

    def has_logs(self) -> bool:
        """Return False if the task that is to blame never ran."""
        if streak := self.failures.worst_streak:
            return not streak.last.is_of_driver
        wanted = self.timeline.wanted
        return not wanted or any(each.client_status != "pending" or each.tasks.have_started for each in wanted)

    def cause(self) -> GroupCause:
        """Return what broke the group. Notifications, the web pages and `why` all show this."""
        evidence = self.moment.evidence
        cause = self.moment.upstream.get((*self.key, self.name)) or shared_cause_of(self.key, self.group, evidence)
        if cause and self.moment.is_over(cause, self.group):
            cause = None
        if cause and (cause.through or cause.kind is not CauseKind.JOB):
            return GroupCause(sentence(cause), cause)
        version = evidence.bad_versions.get(self.key, {}).get(self.name)
        version = version if version and version.modified == self.job.modified else None
        texts = []
        streak = self.failures.worst_streak
        counts = self.timeline.counts
        if streak and streak.last.reason.endswith(ABOUT_IMAGE) and counts.serving < counts.asked:
            texts.append(f"I{streak.last.reason[1:]}.")
        if version:
            texts.append(never_worked(version))
        return GroupCause(" ".join(texts), cause, version)


def name_in_titles(key: JobKey) -> str:
    """Return a job's ID, with its namespace unless that is the default one."""
    return f"{key[0]}/{cut(key[1], 100)}".removeprefix("default/")


def _last_preemptor_of(allocations: Iterable[ObservedAllocation]) -> str:
    preempted = (each for each in allocations if each.faults.preempted_by)
    last = max(preempted, key=lambda each: each.changed_at, default=None)
    return last.faults.preempted_by if last else ""


def _rank(cause: GroupCause) -> tuple[bool, bool]:
    return cause.cause is not None, bool(cause.text)


def groups_of(case: JobCase) -> list[GroupCase]:
    """Return the cases of a job's groups."""
    return [GroupCase(case.key, case.job, case.moment, name, group) for name, group in case.job.groups.items()]


@dataclass(frozen=True, slots=True)
class WarningEvaluator[Case: JobCase]:
    """How one alert is evaluated. If neither function has an answer, the subject is unknown."""

    alert: AlertDefinition
    bad: Callable[[Case, AlertRecord | None], Finding | None]
    """Takes the subject's open record too, if it has one."""
    good: Callable[[Case, AlertRecord], bool | Ending]
    """Returns True for a recovery. That needs evidence that the subject works, and not only the absence of a fault."""
    repaired: Callable[[Case, AlertRecord], bool] | None = None
    """For an evaluator whose *good* needs the whole group: whether the record's own fault is over."""
    jobs: Callable[[Mapping[JobKey, JobState], Moment], Iterable[JobKey]] | None = None
    """Chooses among all jobs those to evaluate, for a fault that a healthy job can have. It runs every second.

    Without it, only the jobs that are changing or unhealthy are evaluated.
    """
