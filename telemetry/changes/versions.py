"""Turns the versions of a job into changes. They name the changed settings, and never a value."""

import math
import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple

import msgspec

from telemetry.changes.change import Change, ChangeKind, FoundChange, Origin, job_topic
from telemetry.changes.changed_settings import changed_settings
from telemetry.jobs.jobs import SERVICE_TYPES
from telemetry.jobs.offers import offers_of
from telemetry.nomad.job_bodies import NANOSECONDS, Job
from telemetry.nomad.masking import masked

COMMIT_KEYS = ("git_commit", "git_sha", "commit")
AUTHOR_KEYS = ("git_author", "deployed_by", "author")
LETTERS_MAX = 120
PARTS_MAX = 5

_ORIGIN_FIELDS = frozenset(f"Meta[{key}]" for key in (*COMMIT_KEYS, *AUTHOR_KEYS))
_IN_TAG = re.compile(r"\b(commit|author)=(.*?)(?=,?\s+\w+=|\Z)")
_SET_BY_NOMAD = frozenset(
    {"Version", "SubmitTime", "ModifyIndex", "JobModifyIndex", "Stable", "Status", "VersionTag", "NomadTokenID"}
)
_INPUT_OF_A_RUN = frozenset({"the meta", "the env", "the args"})
_DEFAULT_MESSAGE = "submitted using the Nomad CLI"
"""`nomad job scale` gives this reason for every scaling."""
_OTHER_SETTINGS = "other settings"


class _Tag(msgspec.Struct, frozen=True, gc=False):
    Name: str = ""
    Description: str = ""


class _TaggedJob(Job, frozen=True):
    VersionTag: _Tag | None = None


class RawVersions(msgspec.Struct, frozen=True):
    """The body of /v1/job/ID/versions with diffs, newest first. Finding a revert needs every field."""

    Versions: list[dict[str, Any]] | None = None
    Diffs: list[dict[str, Any]] | None = None


class _ScalingEvent(msgspec.Struct, frozen=True):
    Time: int = 0
    CreateIndex: int = 0
    Count: int | None = None
    Message: str = ""


class _GroupScaling(msgspec.Struct, frozen=True):
    Events: list[_ScalingEvent] | None = None


class Scaling(msgspec.Struct, frozen=True):
    """The body of /v1/job/ID/scale."""

    TaskGroups: dict[str, _GroupScaling] | None = None


class _Described(NamedTuple):
    kind: ChangeKind
    text: str


class Versions:
    """The versions that Nomad has of one job. Raises msgspec.ValidationError."""

    def __init__(self, body: RawVersions) -> None:
        raw = body.Versions or []
        self.jobs = msgspec.convert(raw, list[_TaggedJob])
        self._specs = {each.get("Version", 0): _spec_of(each) for each in raw}
        self._diffs = {job.Version: diff for job, diff in zip(self.jobs, body.Diffs or (), strict=False)}
        self._by_number = {job.Version: job for job in self.jobs}

    @property
    def has_other_counts(self) -> bool:
        """Whether a version has changed a count, so that a scaling event may explain it."""
        return any(_new_counts(job, before) for job in self.jobs if (before := self._before(job)))

    def changes(self, scaling: Scaling, known_index: int, now: float) -> Iterator[FoundChange]:
        """Yield a change for each version. One that Nomad does not date gets *now*, if it follows *known_index*."""
        for job in self.jobs:
            before = self._before(job)
            described = self._described(job, before)
            event = self._event_of(job, before, scaling)
            is_dated = before is None or job.SubmitTime > before.SubmitTime
            at = (event.Time if event else job.SubmitTime if is_dated else 0) / NANOSECONDS
            is_known = job.JobModifyIndex <= known_index
            if described is None or (is_known and not at) or (is_known and before is None and job.Version):
                continue
            change = Change(
                at=at or now,
                kind=described.kind,
                namespace=job.Namespace,
                name=job.ID,
                text=described.text,
                version=job.Version,
                origin=_origin(job, before, described.kind, event.Message if event else ""),
            )
            key = job.Namespace, job.ID
            specs = [*(job.TaskGroups or ()), *((before and before.TaskGroups) or ())]
            topics = {job_topic(*key), *(offer for spec in specs for offer in offers_of(key, spec))}
            yield FoundChange(change, f"{job.CreateIndex} {job.JobModifyIndex}", frozenset(topics))

    def _before(self, job: Job) -> _TaggedJob | None:
        """Nomad keeps a tagged version after it has dropped the later ones, so the list can have gaps."""
        return self._by_number.get(job.Version - 1)

    def _described(self, job: Job, before: Job | None) -> _Described | None:
        """Return None for a routine run, and for a version that is like the one before."""
        version = f"Version {job.Version}"
        if before is None:
            return None if is_run(job) else _Described(ChangeKind.VERSION, f"{version} was submitted")
        settings = _changed_settings(self._diffs.get(job.Version, {}), job, before)
        if is_run(job) and _INPUT_OF_A_RUN.issuperset(settings):
            return None
        if job.SubmitTime < before.SubmitTime:
            return _Described(ChangeKind.REVERT, f"Nomad reverted it to {self._restored(job) or 'an earlier version'}")
        if job.Stop:
            return None if before.Stop else _Described(ChangeKind.STOP, f"{version} stopped it")
        if settings and (restored := self._restored(job)):
            return _Described(ChangeKind.REVERT, f"{version} went back to {restored}")
        parts = [*settings, *_counts_in_words(job, before)]
        if before.Stop:
            changed = f", and changed {_joined(parts)}" if parts else ""
            return _Described(ChangeKind.VERSION, f"{version} started it again{changed}")
        if parts:
            return _Described(
                ChangeKind.VERSION if settings else ChangeKind.COUNT, f"{version} changed {_joined(parts)}"
            )
        has_new_origin = _stated_origin(job) != _stated_origin(before)
        return _Described(ChangeKind.VERSION, f"{version} was submitted") if has_new_origin else None

    def _restored(self, job: Job) -> str:
        """Return the newest earlier version with the same settings, in words; "" if Nomad has none."""
        spec = self._specs[job.Version]
        same = (number for number, other in self._specs.items() if number < job.Version - 1 and other == spec)
        return next((f"version {number}" for number in same), "")

    def _event_of(self, job: Job, before: Job | None, scaling: Scaling) -> _ScalingEvent | None:
        """Nomad writes a scaling event just after the version that it has caused."""
        later = self._by_number.get(job.Version + 1)
        last_index = later.JobModifyIndex if later else math.inf
        for group, (_, count) in (_new_counts(job, before) if before else {}).items():
            events = (scaling.TaskGroups or {}).get(group, _GroupScaling()).Events or ()
            own = [
                each for each in events if each.Count == count and job.JobModifyIndex < each.CreateIndex < last_index
            ]
            if own:
                return min(own, key=lambda each: each.CreateIndex)
        return None


def is_run(job: Job) -> bool:
    """Return whether each submission of *job* runs it once."""
    return job.Type not in SERVICE_TYPES and job.Periodic is None and job.ParameterizedJob is None


def quoted(text: str) -> str:
    """Return a user's *text* as it is stored: on one line, without credentials, and short."""
    return masked(" ".join(text.split()))[:LETTERS_MAX]


def _spec_of(version: Mapping[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in version.items() if name not in _SET_BY_NOMAD}


def _counts(job: Job) -> dict[str, int]:
    return {spec.Name: spec.Count for spec in job.TaskGroups or ()}


def _new_counts(job: Job, before: Job) -> dict[str, tuple[int, int]]:
    old = _counts(before)
    return {name: (old[name], count) for name, count in _counts(job).items() if old.get(name, count) != count}


def _counts_in_words(job: Job, before: Job) -> Iterator[str]:
    for name, (old, new) in _new_counts(job, before).items():
        group = f" of group {quoted(name)}" if len(_counts(job)) > 1 else ""
        yield f"the count{group} from {old} to {new}"


def _changed_settings(diff: Mapping[str, Any], job: Job, before: Job) -> list[str]:
    fields = [each for each in diff.get("Fields") or () if each["Name"] not in {"Stop", *_ORIGIN_FIELDS}]
    of_groups = [changed_settings({**diff, "Fields": fields}, group) for group in _counts(job)]
    names = list(dict.fromkeys(name for each in of_groups for name in each.names))
    if _counts(job).keys() != _counts(before).keys():
        names.append("the list of groups")
    if any(each.has_unnamed for each in of_groups):
        names.append(_OTHER_SETTINGS if names else "some settings")
    return names


def _joined(parts: Sequence[str]) -> str:
    *first, last = [*parts[: PARTS_MAX - 1], _OTHER_SETTINGS] if len(parts) > PARTS_MAX else parts
    return f"{', '.join(first)} and {last}" if first else last


def _stated_origin(job: Job) -> tuple[str, str]:
    meta = job.Meta or {}
    commit, author = (next((meta[key] for key in keys if meta.get(key)), "") for keys in (COMMIT_KEYS, AUTHOR_KEYS))
    return commit, author


def _origin(job: _TaggedJob, before: _TaggedJob | None, kind: ChangeKind, message: str) -> Origin:
    """A scaling, a stop, a revert or an edit by hand inherits the `meta`, whose author did not make that change."""
    commit, author = _stated_origin(job)
    if before is not None and (commit, author) == _stated_origin(before):
        commit = author = ""
    elif kind is ChangeKind.REVERT:
        author = ""
    is_inherited = before is not None and job.VersionTag == before.VersionTag  # Nomad's scaling copies the tag.
    tag = _Tag() if is_inherited or job.VersionTag is None else job.VersionTag
    in_tag = dict(_IN_TAG.findall(quoted(tag.Description)))
    return Origin(
        commit=quoted(in_tag.get("commit", commit)),
        author=quoted(in_tag.get("author", author)),
        tag=quoted(tag.Name),
        message="" if message == _DEFAULT_MESSAGE else quoted(message),
    )
