"""What the servers add to a job that uses Vault: an identity for each such task, and a constraint for its group."""

from msgspec.structs import replace

from agent.config.schema import VaultSettings
from agent.errors import RequestRefused
from agent.model import blocks
from agent.model.groups import signed_identities
from agent.model.job import SECOND_NS, Job, Task, TaskGroup
from agent.model.stored import stored


def with_vault(job: Job, settings: VaultSettings) -> Job:
    """Return *job* with the Vault identities and constraints; raises RequestRefused if its tasks could never log in."""
    if all(task.vault is None for group in job.task_groups for task in group.tasks):
        return job
    if not settings.enabled:
        raise RequestRefused(
            f'job "{job.id}" has a vault block, but Vault is not enabled; set vault {{ enabled = true }} on the servers '
            "and the clients"
        )
    return replace(job, task_groups=[_group(group, settings) for group in job.task_groups])


def _group(group: TaskGroup, settings: VaultSettings) -> TaskGroup:
    if all(task.vault is None for task in group.tasks):
        return group
    given = group.constraints or []
    constraints = given if blocks.NEEDS_VAULT in given else [*given, blocks.NEEDS_VAULT]
    return replace(group, constraints=constraints, tasks=[_task(task, settings) for task in group.tasks])


def _task(task: Task, settings: VaultSettings) -> Task:
    if task.vault is None or any(each.name == blocks.VAULT_IDENTITY for each in signed_identities(task)):
        return task
    if (usual := settings.default_identity) is None:
        raise RequestRefused(
            f'task "{task.name}" has a vault block, but no identity for Vault; add the identity "{blocks.VAULT_IDENTITY}" '
            "to the task, or default_identity to the vault block of the servers"
        )
    identity = {
        "Name": blocks.VAULT_IDENTITY, "Audience": list(usual.aud), "TTL": round(usual.ttl_seconds * SECOND_NS),
        "Env": usual.env, "File": usual.file, "Filepath": usual.filepath,
    }  # fmt: skip
    return replace(task, identities=[*(stored(task)["identities"] or ()), identity])
