"""Finds the expectations in a job's `meta` that Outrider cannot watch. Their owner would trust its silence. Pure."""

from collections.abc import Iterator, Mapping
from difflib import get_close_matches

from telemetry.jobs.expectations import KEYS, min_serving_in
from telemetry.jobs.owner import PREFIX, SETTINGS, problem_of
from telemetry.nomad.group_bodies import StatedExpectations
from telemetry.nomad.job_bodies import Job

_SERVICES = ("service", "system")
_OF_SERVICES = ("min_serving", "target")
_SIMILARITY = 0.8
"""From this ratio on, an unknown key counts as a misspelled expectation."""
_KEY_LETTERS_MAX = 60


def unusable_expectations(job: Job, meta: Mapping[str, str]) -> list[str]:
    """Return a sentence about each, with its remedy. *meta* has the job's keys for Outrider."""
    found = [
        f"{key:.{_KEY_LETTERS_MAX}} {problem}." for key, value in meta.items() if (problem := _of_key(job, key, value))
    ]
    return [*found, *_of_groups(job)]


def _of_key(job: Job, key: str, value: str) -> str:
    name = key.removeprefix(PREFIX)
    if name in KEYS:
        return _problem(job, name, value)
    meant = get_close_matches(name[:_KEY_LETTERS_MAX].lower(), SETTINGS, n=1, cutoff=_SIMILARITY)
    return f"is unknown: write {PREFIX}{meant[0]}" if meant and meant[0] in KEYS else ""


def _of_groups(job: Job) -> Iterator[str]:
    for spec in job.TaskGroups or ():
        value = spec.Meta.outrider_min_serving if spec.Meta else None
        if value is not None and (problem := _problem(job, "min_serving", value)):
            yield f"{PREFIX}min_serving of group {spec.Name:.100} {problem}."
        yield from _misplaced(spec.Meta, f"group {spec.Name:.100}", allowed="min_serving")
        for task in spec.Tasks or ():
            yield from _misplaced(task.Meta, f"task {task.Name:.100}")


def _misplaced(meta: StatedExpectations | None, place: str, allowed: str = "") -> Iterator[str]:
    for name in KEYS if meta else ():
        if name != allowed and getattr(meta, PREFIX + name) is not None:
            yield f"{PREFIX}{name} has no effect in {place}: move it to the job's meta."


def _problem(job: Job, name: str, value: str) -> str:
    if invalid := problem_of(name, value):
        return invalid
    if (name in _OF_SERVICES) != (job.Type in _SERVICES):
        return f"does not apply to a {job.Type} job: remove it"
    if name == "each" and job.ParameterizedJob is None:
        return "needs a parameterized job: remove it"
    if name == "each" and job.ParameterizedJob and value.strip() not in job.ParameterizedJob.keys:
        return f"is {value.strip()!r}, which no dispatch can set: write a key that meta_required or meta_optional lists"
    if name == "min_serving" and job.Type == "system" and min_serving_in(value.strip()).percent:
        return "is a share, but a system job has no count: write a number"
    return ""
