"""The JSON bodies that differ from the model: what Nomad leaves out, adds, or hides. Pure.

Source: bodies recorded from Nomad 2.0.5.
"""

from collections.abc import Mapping
from typing import Any

import msgspec

from agent.model.alloc import Allocation, AllocStub
from agent.model.blocks import Network
from agent.model.evaluation import Evaluation
from agent.model.groups import network_of
from agent.model.job import Job
from agent.model.node import Node
from agent.model.stored import stored
from agent.rpc import methods as m
from agent.shared.times import rfc3339_nanoseconds

EVALUATION_ALWAYS = frozenset({
    "CreateIndex", "CreateTime", "ID", "JobID", "ModifyIndex", "ModifyTime", "Namespace", "Priority", "SnapshotIndex",
    "Status", "TriggeredBy", "Type",
})  # fmt: skip
"""The evaluation fields that are shown even when zero. Other zero fields are omitted."""

ALLOCATION_OPTIONAL = frozenset({
    "DeploymentID", "DeploymentStatus", "DesiredDescription", "DesiredTransition", "FollowupEvalID", "NextAllocation",
    "PreemptedAllocations", "PreemptedByAllocation", "PreviousAllocation", "RescheduleTracker",
})  # fmt: skip
"""The allocation fields that are omitted when zero."""

_EVENT_ZEROS: dict[str, Any] = {
    "DiskLimit": 0, "DownloadError": "", "DriverMessage": "", "FailedSibling": "", "GenericSource": "",
    "KillError": "", "KillReason": "", "SetupError": "", "TaskSignal": "", "TaskSignalReason": "",
    "ValidationError": "", "VaultError": "",
}  # fmt: skip
"""Deprecated fields of a task event that Nomad still sends, and that older readers expect."""


def evaluation_body(evaluation: Evaluation) -> dict[str, Any]:
    """Return *evaluation* without its optional fields that are zero."""
    body: dict[str, Any] = msgspec.to_builtins(evaluation)
    if evaluation.wait_until:
        body["WaitUntil"] = rfc3339_nanoseconds(evaluation.wait_until)
    return {key: value for key, value in body.items() if value or key in EVALUATION_ALWAYS}


def allocation_body(alloc: Allocation) -> dict[str, Any]:
    """Return the whole of *alloc*, with the resources in Nomad's newer shape beside the older one."""
    body: dict[str, Any] = msgspec.to_builtins(alloc)
    if not any(value is not None for value in body["DesiredTransition"].values()):
        body["DesiredTransition"] = None
    body = {key: value for key, value in body.items() if value or key not in ALLOCATION_OPTIONAL}
    body["AllocatedResources"] = allocated_resources(alloc)
    del body["Ports"], body["Services"]
    body["TaskStates"] = _task_states(body["TaskStates"])
    return body


def alloc_stub_body(stub: AllocStub) -> dict[str, Any]:
    """Return *stub* as a list shows it."""
    body: dict[str, Any] = msgspec.to_builtins(stub)
    body["TaskStates"] = _task_states(body["TaskStates"])
    return body


def node_body(node: Node) -> Node:
    """Return *node* without its secret."""
    return msgspec.structs.replace(node, secret_id="")


def eligibility_body(response: m.NodeEligibilityUpdateResponse) -> dict[str, Any]:
    """Return the answer to a change of eligibility; Nomad never fills NodeModifyIndex in."""
    return {
        "NodeModifyIndex": 0, "EvalIDs": response.eval_ids or None, "EvalCreateIndex": response.eval_create_index,
        "Index": response.index,
    }  # fmt: skip


def drain_body(response: m.NodeDrainUpdateResponse) -> dict[str, Any]:
    """Return the answer to a change of a drain."""
    return {
        "NodeModifyIndex": response.node_modify_index, "EvalIDs": response.eval_ids or None,
        "EvalCreateIndex": response.eval_create_index, "Index": response.index,
    }  # fmt: skip


def job_stub_body(entry: m.JobWithSummary) -> dict[str, Any]:
    """Return a job as a list shows it."""
    job: Job = entry.job
    return {
        "ID": job.id, "ParentID": job.parent_id, "Name": job.name, "Namespace": job.namespace,
        "Datacenters": job.datacenters, "NodePool": job.node_pool, "Multiregion": job.multiregion, "Type": job.type,
        "Priority": job.priority, "Periodic": job.periodic is not None,
        "ParameterizedJob": job.parameterized_job is not None and not job.dispatched, "Stop": job.stop,
        "Status": job.status,
        "StatusDescription": job.status_description, "JobSummary": entry.summary, "CreateIndex": job.create_index,
        "ModifyIndex": job.modify_index, "JobModifyIndex": job.job_modify_index, "SubmitTime": job.submit_time,
    }  # fmt: skip


def register_body(response: m.JobRegisterResponse) -> dict[str, Any]:
    """Return the answer to a registration."""
    return {
        "EvalID": response.eval_id, "EvalCreateIndex": response.eval_create_index,
        "JobModifyIndex": response.job_modify_index, "Warnings": response.warnings, "Index": response.index,
        "LastContact": 0, "KnownLeader": False, "NextToken": "",
    }  # fmt: skip


def scale_body(job: Job, groups: Mapping[str, m.TaskGroupScale]) -> dict[str, Any]:
    """Return the desired and actual counts of a job's task groups, without scaling events."""
    return {
        "JobID": job.id, "Namespace": job.namespace, "JobCreateIndex": job.create_index,
        "JobModifyIndex": job.modify_index, "JobStopped": job.stop,
        "TaskGroups": {name: {**msgspec.to_builtins(group), "Events": None} for name, group in groups.items()},
    }  # fmt: skip


def validate_body(problem: str, warnings: str) -> dict[str, Any]:
    """Return the result of validating a job. Only the client checks the configuration of drivers."""
    return {
        "DriverConfigValidated": True, "ValidationErrors": [problem] if problem else None, "Error": problem,
        "Warnings": warnings,
    }  # fmt: skip


def meta(response: m.Response) -> dict[str, Any]:
    """Return the header values that some bodies repeat."""
    return {
        "Index": max(response.index, 1), "KnownLeader": response.known_leader,
        "LastContact": int(response.last_contact_seconds * 1e9), "NextToken": "",
    }  # fmt: skip


def deregister_body(response: m.JobRegisterResponse) -> dict[str, Any]:
    """Return the answer to a deregistration."""
    return {
        "EvalID": response.eval_id, "EvalCreateIndex": response.eval_create_index,
        "JobModifyIndex": response.job_modify_index, "VolumeEvalID": "", "VolumeEvalIndex": 0,
        "Index": response.index, "LastContact": 0, "KnownLeader": False, "NextToken": "",
    }  # fmt: skip


def _task_states(states: Mapping[str, dict[str, Any]] | None) -> dict[str, dict[str, Any]] | None:
    if states is None:
        return None
    return {
        task: {
            **{key: value for key, value in state.items() if key != "TaskHandle" or value is not None},
            "Events": [{**_EVENT_ZEROS, **event} for event in state["Events"]],
        }
        for task, state in states.items()
    }


def allocated_resources(alloc: Allocation) -> dict[str, Any]:
    """Return the resources of *alloc*, in Nomad's newer shape."""
    tasks, shared, ports = msgspec.to_builtins((alloc.task_resources, alloc.shared_resources or {}, list(alloc.ports)))
    group = alloc.job.group(alloc.task_group) if alloc.job else None
    network = network_of(group) if group else Network()
    lifecycles = {task.name: stored(task)["lifecycle"] for task in group.tasks} if group else dict.fromkeys(tasks)
    static = {port.label for port in network.reserved_ports or ()}
    networks = [
        {
            "Mode": network.mode,
            "IP": first["HostIP"],
            "ReservedPorts": [port for port in ports if port["Label"] in static] or None,
            "DynamicPorts": [port for port in ports if port["Label"] not in static] or None,
        }
        for first in ports[:1]
    ]
    return {
        "Shared": {"DiskMB": shared.get("DiskMB", 0), "Networks": networks or None, "Ports": ports or None},
        "TaskLifecycles": lifecycles,
        "Tasks": {
            name: {
                "Cpu": {"CpuShares": task["CPU"], "ReservedCores": None},
                "Memory": {"MemoryMB": task["MemoryMB"], "MemoryMaxMB": task["MemoryMaxMB"]},
                "Networks": task["Networks"],
                "Devices": task["Devices"],
            }
            for name, task in tasks.items()
        },
    }
