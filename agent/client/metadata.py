"""A job's metadata as labels on the metrics of its tasks.

Source: Nomad, task_runner.go (initLabels) and structs.go (CombinedTaskMeta).
"""

import re
from collections.abc import Collection

from agent.model.job import Job, Task
from telemetry.catalogue.client import ALLOC_LABELS

_NOT_IN_A_LABEL = re.compile(r"^[0-9]|[^a-zA-Z0-9_]")
_TAKEN = frozenset({*ALLOC_LABELS, "host", "quantile"})


def metadata_labels(job: Job, group: str, task: str, allowed: Collection[str]) -> tuple[str, ...]:
    """Return the metadata of *task* as alternating names and values, sorted.

    Only *allowed* keys are included; empty allows all. Characters that are invalid in a label become underscores, as in
    Nomad. A name is skipped if the series already has it, if it starts with two underscores (reserved by Prometheus),
    or if it collides with an earlier name. Nomad would let a job's metadata overwrite the real labels.
    """
    found: dict[str, str] = {}
    for key, value in sorted(combined_metadata(job, group, _task(job, group, task)).items()):
        if allowed and key not in allowed:
            continue
        name = _NOT_IN_A_LABEL.sub("_", key)
        if name and name not in _TAKEN and not name.startswith("__"):
            found.setdefault(name, value)
    return tuple(part for pair in sorted(found.items()) for part in pair)


def combined_metadata(job: Job | None, group: str, task: Task | None) -> dict[str, str]:
    """Return a task's metadata. Task values override group values, which override job values."""
    of_group = job.group(group) if job else None
    merged: dict[str, str] = {}
    for meta in (job.meta if job else None, of_group.meta if of_group else None, task.meta if task else None):
        merged |= meta or {}
    return merged


def _task(job: Job, group: str, name: str) -> Task | None:
    of_group = job.group(group)
    return next((task for task in of_group.tasks if task.name == name), None) if of_group else None
