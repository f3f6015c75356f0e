"""The differences that docs/agent/ lists, and how each shows in a sequence. Each text is part of differences.md or jobs.md."""

import json
import re

from agent.model.leniency import NOMAD_REFUSES

STEPS = {
    "A stopped job cannot be scaled": lambda step, job, _: (
        step.kind == "scale" and job["Stop"] and step.arguments["count"] is not None
    ),
    "A sysbatch group runs once on each node, whatever its count": lambda step, job, _: (
        step.kind == "scale" and job["Type"] == "sysbatch" and (step.arguments["count"] or 0) > 1
    ),
    "Scaling to the current count makes no new version": lambda step, _, state: (
        step.kind == "scale" and state.get(f"job0/groups/{step.arguments['group']}/0") == step.arguments["count"]
    ),
    "A scaling request without a count changes nothing, also for a system job": lambda step, job, _: (
        step.kind == "scale" and step.arguments["count"] is None and job["Type"] == "system"
    ),
    "`?no_shutdown_delay`": lambda step, *_: "no_shutdown_delay=true" in step.arguments.get("query", ""),
    "Stopping a stopped job makes no new version": lambda step, job, _: (
        step.kind == "stop" and job["Stop"] and not step.arguments["purge"]
    ),
    "An unknown signal is refused": lambda step, *_: step.kind == "signal" and step.arguments["name"] == "SIGNONE",
    "System jobs have no deployment": lambda step, job, _: step.kind == "promote" and job["Type"] == "system",
    "`alloc stop` replaces a batch, sysbatch or system allocation at once": lambda step, job, _: (
        step.kind == "stop_allocation" and job["Type"] != "service"
    ),
}
"""Steps that are left out."""

KEYS = {
    "`fs/cat` and `fs/readat` answer 404 for a missing file": lambda key, _: re.match(
        r"(cat|readat)/@\?path=absent", key
    ),
    "A log that is read from its end with offset 0 has only new output": lambda key, _: re.fullmatch(
        r"logs/.*&offset=0&origin=end", key
    ),
    "For an allocation without checks, the API answers `{}`": lambda key, state: (
        state.get(key) == "0 null\n" and key.startswith("checks ")
    ),
    "`resources.secrets` is part of the task's memory": lambda key, state: (
        key.endswith("/NOMAD_MEMORY_LIMIT")
        and state.get(key) in {str(memory + more) for memory in (16, 32) for more in (2, 4)}
    ),
    "A blocked evaluation has no `ClassEligibility` and no `NodeID`": lambda key, _: (
        key in {"Evaluation.ClassEligibility", "Evaluation.NodeID"}
    ),
    "In an event, a job's `Payload` is as in the API": lambda key, _: key == "Job.Payload",
    "A task's folders and files belong to its user, and the shared folders belong to the agent's user": lambda key, _: (
        key.startswith("owner of ")
    ),
    "Only the task's user and root can open `secrets/`": lambda key, _: re.fullmatch(
        r"(mode of|another user \w+ in) secrets", key
    ),
    "The task's directory, `alloc/` and `alloc/logs` have the sticky bit": lambda key, _: re.fullmatch(
        r"(mode of|another user renames in) (\.|\.\./alloc|\.\./alloc/logs)", key
    ),
    "Allocations have no `NetworkStatus` and no `SigningKeyID`": lambda key, _: (
        key in {"Allocation.NetworkStatus", "Allocation.SigningKeyID"}
    ),
    "Tasks get no `NOMAD_CPU_CORES`, `NOMAD_PARENT_CGROUP`": lambda key, _: re.search(
        r"/env/NOMAD_(CPU_CORES|PARENT_CGROUP)$", key
    ),
    "A meta key with a dot or a reference gives one more variable": lambda key, _: re.search(
        r"/env/NOMAD_META_(a_b|A_B|R1|__META.RACK_)$", key
    ),
    "A stopped task has its own exit code": lambda key, state: key.endswith("/exit") and state.get(key) == -1,
    "A dispatched job begins at version 0": lambda key, _: re.search(
        r"^job[1-9]/(job/Version|.*/dispatch.*/version)$", key
    ),
    "A service job whose counts are all 0 stays `running`": lambda key, state: (
        key == "job0/job/Status" and not any(_counts(state))
    ),
    "Allocations placed after a deployment has ended do not count towards it": lambda key, state: (
        (found := re.fullmatch(r"(job0/deployments/\d+)/2/.", key))
        and state.get(f"{found[1]}/1") == "successful"
        and _has_too_many_healthy(state.get(key))
    ),
    "A background process of a `raw_exec` task also ends when the task restarts": lambda key, state: (
        key.endswith("/workers") and state.get(key, 0) > 1
    ),
}
"""Parts of the state that are not compared."""

ENDS = {
    "A changed `name` of a job applies at once to the metrics of its tasks": lambda steps, _, nomad, ours: (
        any("job.Name =" in step.note for step in steps[1:])
        and all(key.startswith("client_allocs_restart") for key in unlisted(nomad, ours))
    ),
    "A new version of a service job replaces its failed allocations": lambda _, state, nomad, ours: (
        state.get("job0/job/Type") == "service"
        and "failed" in state.values()
        and (_placed(ours) > _placed(nomad) or _awaits_promotion(nomad) or nomad.get("job0/job/Status") == "dead")
        and state["job0/job/Version"] < nomad.get("job0/job/Version", 0)
    ),
    "A lower count removes the allocations with the highest numbers, also failed ones": lambda _, state, nomad, ours: (
        "failed" in state.values()
        and any(now < then for now, then in zip(_counts(nomad), _counts(state), strict=False))
        and _running(nomad) < _running(ours) <= sum(_counts(ours))
    ),
    "A deployment keeps a healthy old allocation until the broken ones are replaced": lambda _, __, nomad, ours: (
        ours.get("job0/job/Type") == "service"
        and "failed" in ours.values()
        and not _awaits_promotion(ours)
        and _outdated(ours) > _outdated(nomad)
    ),
    "A sysbatch job that was stopped or scaled to 0 repeats the killed work": lambda _, state, nomad, ours: (
        state.get("job0/job/Type") == "sysbatch"
        and _placed(ours) > _placed(nomad)
        and (state["job0/job/Stop"] or 0 in _counts(state))
    ),
    "Registering an unchanged job makes no new version": lambda steps, state, nomad, ours: (
        re.search("Preserve|'Scaling': {", str(steps[-1].arguments))
        and nomad.get("job0/job/Version") != ours.get("job0/job/Version") == state.get("job0/job/Version")
    ),
    "An evicted allocation is placed again even while canaries wait": lambda _, state, nomad, __: (
        "evict" in nomad.values() and _awaits_promotion(state)
    ),
    "A changed `kill_signal` applies at once": lambda steps, _, nomad, ours: (
        any("KillSignal" in step.note for step in steps[1:])
        and all(_without_kills(nomad.get(key)) == _without_kills(ours.get(key)) for key in unlisted(nomad, ours))
    ),
    "A changed `restart` block applies at once": lambda steps, _, nomad, ours: (
        any("RestartPolicy" in step.note for step in steps[1:])
        and steps[-1].kind == "signal"
        and any(key.endswith("/state/2") and key in nomad and key in ours for key in unlisted(nomad, ours))
    ),
    "A poststop task with `leader = true` also runs when its allocation is stopped": lambda steps, _, nomad, ours: (
        any(task.get("Leader") and (task.get("Lifecycle") or {}).get("Hook") == "poststop" for task in _tasks(steps))
        and all("/tasks/u/" in key and not nomad.get(key) for key in unlisted(nomad, ours))
    ),
    "With a new `distinct_hosts`, one allocation on each node is updated in place": lambda steps, state, *_: (
        steps[-1].kind in {"run", "revert"} and "distinct_hosts" in str(steps) and _running(state) > 1
    ),
}
"""Differences after which a sequence cannot go on. Each gets the steps, Nomad's state before the last, and both states after it."""

ONE_DEPLOYMENT = "A version gets only one deployment"
PURGED = "The allocations of a purged job stay until garbage collection"
PROMOTES = "A deployment without canaries cannot be promoted"
LENIENT = "Some jobs that Nomad refuses are accepted"
SCALES = "A group can be scaled during a deployment"
SIGNALS = "A signal to all tasks skips those that do not run"
TEXTS = (*STEPS, *KEYS, *ENDS, ONE_DEPLOYMENT, PURGED, PROMOTES, LENIENT, SCALES, SIGNALS)


def _tasks(steps):
    jobs = (step.arguments["job"] for step in steps if step.kind == "run")
    return [task for job in jobs for group in job["TaskGroups"] for task in group["Tasks"]]


def _counts(state):
    return [count for key, count in state.items() if re.fullmatch(r"job0/groups/./0", key)]


def _placed(state):
    return sum(key.endswith("/status") for key in state)


def _outdated(state):
    """Return how many running allocations have an older version than the job."""
    versions = (value for key, value in state.items() if re.fullmatch(r"job0/allocations/.*/version", key))
    return sum(each not in {"", state["job0/job/Version"]} for each in versions)


def _awaits_promotion(state):
    return any(re.fullmatch(r"\[\d+, 1, \d+, False\]", str(each)) for each in state.values())


def _has_too_many_healthy(progress):
    found = re.match(r"\[(\d+), \d+, (\d+),", str(progress))
    return found and int(found[2]) > int(found[1])


def _without_kills(value):
    return re.sub(r"\| (INT|TERM|QUIT|USR2)", "| killed", str(value))


def _running(state):
    return sum(key.endswith("/status") and value == "running" for key, value in state.items())


def before(step, state):
    """Return the listed difference for which *step* is left out in Nomad's *state*, or ""."""
    job = {key.removeprefix("job0/job/"): value for key, value in state.items() if key.startswith("job0/job/")}
    return next((text for text, applies in STEPS.items() if job and applies(step, job, state)), "")


def refused_by_nomad(step, text, ours):
    """Return the listed reason why this agent would accept *step*, which Nomad refused with *text*; or ""."""
    if step.kind == "run":
        status, answer = ours.ask("PUT", "/v1/validate/job", {"Job": step.arguments["job"]})
        return LENIENT if status == 200 and NOMAD_REFUSES in json.loads(answer)["Warnings"] else ""
    return SCALES if "active deployment" in text else ""


def unlisted(nomad, ours):
    """Return the keys in which two states differ."""
    keys = (key for key in nomad.keys() | ours.keys() if nomad.get(key) != ours.get(key))
    return sorted(key for key in keys if not any(applies(key, nomad) for applies in KEYS.values()))
