"""Commands about jobs. Source: Nomad, Job.Register, Job.Deregister and the state store's upsertJobImpl."""

import msgspec

from agent.model.base import JobKey
from agent.model.command import DeregisterJob, MarkJobStable, RegisterJob, Result
from agent.model.evaluation import Evaluation
from agent.model.job import Job, JobStatus
from agent.model.records import Deployment, DeploymentStatus, JobSource, Launch, scoped
from agent.state.draft import Draft


def register(draft: Draft, command: RegisterJob) -> Result:
    """Insert a job, or a new version of it if its specification differs; either way insert the evaluation."""
    old = draft.jobs.get(command.job.key)
    conflict = _conflict(old, command) if command.enforce_index else ""
    if conflict:
        return Result(index=draft.index, error=conflict, status=500)
    job = command.job
    if old is not None and not spec_changed(old, job):
        _keep_source(draft, old.key, command.source)
        _put_eval(draft, command.eval, old.job_modify_index)
        return Result(index=draft.index)
    _cancel_deployment(draft, old, "Cancelled due to newer version of job")
    parent = draft.jobs.get((job.namespace, job.parent_id))
    if old is None and parent is not None and parent.periodic is not None:
        draft.put(Launch(namespace=parent.namespace, id=parent.id, at=draft.at))
    draft.put_job(
        msgspec.structs.replace(
            job,
            version=old.version + 1 if old else 0,
            status=old.status if old else JobStatus.PENDING,
            stable=False,
            submit_time=job.submit_time or draft.at,
            create_index=old.create_index if old else draft.index,
            modify_index=draft.index,
            job_modify_index=draft.index,
        ),
        new_version=True,
    )
    _keep_source(draft, job.key, command.source)
    _put_eval(draft, command.eval, draft.index)
    return Result(index=draft.index)


def deregister(draft: Draft, command: DeregisterJob) -> Result:
    """Stop a job, which creates a new version, or remove it. An unknown job is not an error, as in Nomad."""
    key = (command.namespace, command.job_id)
    old = draft.jobs.get(key)
    if command.if_dead and (old is None or old.status != JobStatus.DEAD or draft.open_evals.get(key)):
        # The job was run again after the leader checked it.
        return Result(index=draft.index)
    _cancel_deployment(draft, old, "Cancelled because job is stopped")
    if old is not None and command.purge:
        for record in (*draft.state.owned(Deployment, scoped(*key)), Launch(namespace=old.namespace, id=old.id)):
            draft.remove(record)
        draft.remove_job(key)
        _keep_source(draft, key, None)
    elif old is not None and not old.stop:
        stopped = msgspec.structs.replace(
            old,
            stop=True,
            stable=False,
            version=old.version + 1,
            modify_index=draft.index,
            job_modify_index=draft.index,
        )
        draft.put_job(stopped, new_version=True)
        _keep_source(draft, key, draft.state.source_of(*key, old.version))
    _put_eval(draft, command.eval, draft.index)
    return Result(index=draft.index)


def mark_stable(draft: Draft, command: MarkJobStable) -> Result:
    """Mark a kept version of a job as stable or unstable."""
    if draft.state.job_version(command.namespace, command.job_id, command.version) is None:
        return Result(index=draft.index, error=f'job "{command.job_id}" has no version {command.version}', status=404)
    draft.set_stable((command.namespace, command.job_id), command.version, stable=command.stable)
    return Result(index=draft.index)


def _keep_source(draft: Draft, key: JobKey, source: JobSource | None) -> None:
    """Give the newest version of a job *source* if it has none, and remove the sources of versions that are gone."""
    versions = [job.version for job in draft.versions.get(key, ())]
    for each in draft.state.owned(JobSource, scoped(*key)):
        if each.version not in versions:
            draft.remove(each)
    if source is not None and draft.state.source_of(*key, versions[0]) is None:
        draft.put(msgspec.structs.replace(source, namespace=key[0], job_id=key[1], version=versions[0]))


def _cancel_deployment(draft: Draft, job: Job | None, description: str) -> None:
    known = draft.state.deployment_of(job) if job is not None else None
    found = draft.get(Deployment, known.id) if known is not None else None
    if found is not None and found.active:
        cancelled = DeploymentStatus.CANCELLED
        draft.put(
            msgspec.structs.replace(found, status=cancelled, status_description=description, modify_time=draft.at)
        )


def spec_changed(old: Job, new: Job) -> bool:
    """Return whether the specifications of *new* and *old* differ. Ignore fields that the servers manage."""
    return old != msgspec.structs.replace(
        new,
        status=old.status,
        status_description=old.status_description,
        stable=old.stable,
        version=old.version,
        submit_time=old.submit_time,
        create_index=old.create_index,
        modify_index=old.modify_index,
        job_modify_index=old.job_modify_index,
        nomad_token_id=old.nomad_token_id,
        version_tag=old.version_tag,
    )


def _conflict(old: Job | None, command: RegisterJob) -> str:
    """Return Nomad's error message if the job's modify index does not match the requested one, else ""."""
    wanted = command.job_modify_index
    if old is None:
        return f"Enforcing job modify index {wanted}: job does not exist" if wanted else ""
    if wanted == 0:
        return "Enforcing job modify index 0: job already exists"
    if wanted != old.job_modify_index:
        found = old.job_modify_index
        return f"Enforcing job modify index {wanted}: job exists with conflicting job modify index: {found}"
    return ""


def _put_eval(draft: Draft, evaluation: Evaluation | None, job_modify_index: int) -> None:
    if evaluation is not None:
        draft.put_eval(msgspec.structs.replace(evaluation, job_modify_index=job_modify_index))
