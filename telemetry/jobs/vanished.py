"""Groups that had served, and periodic jobs, that disappeared because Nomad lost data or reverted their job. Pure."""

from collections.abc import Callable, Container, Iterable, Iterator, Mapping
from dataclasses import replace

import msgspec

from telemetry.alerting.alerts import JOB_DOWN, RETENTION_SECONDS
from telemetry.alerting.causes import Cause, CauseKind
from telemetry.alerting.records import AlertEvidence, AlertRecord, Brief
from telemetry.alerting.results import Finding
from telemetry.jobs.groups import Group, GroupKey
from telemetry.jobs.jobs import JobKey
from telemetry.jobs.losses import Losses
from telemetry.jobs.owner import Default, Owner, owner_of
from telemetry.jobs.policies.durations import DOWN_AFTER_SECONDS
from telemetry.jobs.policies.page import GroupState, GroupStatus
from telemetry.jobs.runs import StoredRuns
from telemetry.jobs.stored_groups import StoredGroup
from telemetry.nomad.job_bodies import JobStub

_GONE = "The job is gone from Nomad, which has no record of a purge."
_EXPLANATION = "The servers have probably lost their data, or got an older snapshot."
_REVERTED = "Nomad automatically reverted the job to a version that does not run this group."
_AFTER_REVERT = "Submit a version that works. If the group is not needed, any new version ends the alert."


class VanishedGroup(msgspec.Struct, frozen=True, omit_defaults=True):
    """The saved state of a vanished group. *owner* has team, severity and runbook."""

    key: GroupKey
    since: float
    owner: tuple[str, str, str]
    restored_index: int = 0
    """The job version that a restore or a revert has brought back, and that does not run the group. 0 if the job is gone."""
    is_opted_in: bool = False
    """Whether its `meta` turned its alerts on, which outrider.yaml then cannot turn off."""
    is_reverted: bool = False


class VanishedGroups:
    """The groups that Nomad has lost, until a person submits or stops their job. Not thread-safe."""

    def __init__(self, stored: Iterable[VanishedGroup]) -> None:
        self._groups = {group.key: group for group in stored}
        self._rolled_back: dict[GroupKey, VanishedGroup] = {}
        """The groups of jobs that are back at an earlier version, which has not been read yet."""

    def __iter__(self) -> Iterator[VanishedGroup]:
        return iter(self._groups.values())

    def note(self, group: StoredGroup, owner: Owner, losses: Losses, stub: JobStub | None, now: float) -> None:
        """Add *group* if it has served and is among the *losses*. *stub* is its job as Nomad lists it now."""
        if not owner.has_alert(JOB_DOWN) or group.status.state is GroupState.STARTING:
            return
        job = group.key[:2]
        if stub is not None and job in losses.older:
            groups = self._groups if stub.Stop else self._rolled_back
            groups[group.key] = VanishedGroup(group.key, now, owner.labels, stub.JobModifyIndex, owner.is_opted_in)
        elif job in losses.lost and (stub is None or group.status.state.is_overdue):
            self._groups.setdefault(group.key, VanishedGroup(group.key, now, owner.labels, 0, owner.is_opted_in))

    def add(self, groups: Iterable[VanishedGroup]) -> None:
        """Add the *groups* that an automatic revert has ended."""
        self._groups.update((group.key, group) for group in groups)

    def hand_over(self, key: GroupKey, group: Group) -> None:
        """Note that Nomad wants *group*. The page of a vanished group stays open until it serves."""
        self._rolled_back.pop(key, None)
        if vanished := self._groups.pop(key, None):
            group.status = GroupStatus(GroupState.DOWN, vanished.since, vanished.since + DOWN_AFTER_SECONDS)

    def confirm_rolled_back(self) -> None:
        """Note that all jobs have been read. A group that its restored version does not run has vanished."""
        self._groups |= self._rolled_back
        self._rolled_back = {}

    def follow(self, listed: Mapping[JobKey, JobStub], is_read: Callable[[JobStub], bool], now: float) -> None:
        """Drop the groups that have expired, or whose job a person has changed after the loss."""
        for group in list(self):
            stub = listed.get(group.key[:2])
            if stub is None:
                is_changed = bool(group.restored_index)
            else:
                is_changed = stub.JobModifyIndex != group.restored_index and (stub.Stop or is_read(stub))
            if is_changed or group.since <= now - RETENTION_SECONDS:
                del self._groups[group.key]

    def turn_off(self, defaults: tuple[Default, ...]) -> set[JobKey]:
        """Drop the groups whose alerts *defaults* turn off, and return their jobs."""
        jobs = {group.key[:2] for group in self if not group.is_opted_in}
        off = {job for job in jobs if not owner_of(*job, {}, defaults).has_alert(JOB_DOWN)}
        self._groups = {key: group for key, group in self._groups.items() if key[:2] not in off}
        return off

    def forget(self, job: JobKey) -> None:
        """Drop the groups of a job that a person has stopped or purged."""
        self._groups = {key: group for key, group in self._groups.items() if key[:2] != job}


def collected_while_down(pages: Iterable[AlertRecord], jobs: Container[JobKey], now: float) -> Iterator[VanishedGroup]:
    """Nomad collects a job that a revert has stopped. Its groups are down for as long as their *pages* are open."""
    for page in pages:
        namespace, job, group = page.subject
        if page.evidence.may_vanish and (namespace, job) not in jobs:
            yield VanishedGroup((namespace, job, group), now, page.owner)


def vanished_findings(groups: Iterable[VanishedGroup], now: float) -> Iterator[Finding]:
    """Yield the findings of NomadJobDown."""
    for group in groups:
        finding = _finding(group.key, group.owner, group.since, now)
        if group.is_reverted:
            brief = Brief(cause=_REVERTED, step=_AFTER_REVERT, since=group.since)
            finding = replace(finding, text=f"{_REVERTED} {_AFTER_REVERT}", cause=None, brief=brief)
        yield finding


def vanished_schedules(jobs: Iterable[StoredRuns], now: float) -> Iterator[Finding]:
    """Yield the findings of NomadPeriodicJobMissed."""
    return (_finding(each.key, each.owner, each.vanished_at, now) for each in jobs if each.owner and each.vanished_at)


def _finding(subject: tuple[str, ...], owner: tuple[str, str, str], since: float, now: float) -> Finding:
    """Return a finding that expires if nobody submits the job again within a day."""
    cause = Cause(CauseKind.DATA, since=since)
    return Finding(
        subject,
        f"{_GONE} {_EXPLANATION} {cause.step}",
        owner=owner,
        cause=cause,
        age_seconds=now - since,
        extra_for_seconds=DOWN_AFTER_SECONDS,
        evidence=AlertEvidence(at=since, expires_at=since + RETENTION_SECONDS, may_vanish=True),
        has_logs=False,
        brief=Brief(cause=_GONE, step=cause.step, evidence=_EXPLANATION, since=since),
    )
