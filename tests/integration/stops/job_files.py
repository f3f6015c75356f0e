"""The jobs of a state as Nomad's JSON. Pure."""

import sys
from pathlib import Path

from tests.integration.stops.states import SPARE, Drain

SECOND = 10**9
LONGER_THAN_A_STATE = 900 * SECOND
WEB_TASK = Path(__file__).with_name("web_task.py")
CLIENT_NAME = "${node.unique.name}"
SHUTDOWN_DELAYS = {Drain.HELD: LONGER_THAN_A_STATE, Drain.AWAITED: 10 * SECOND, Drain.OF_SPARE: 12 * SECOND}


def volume_of(job):
    return f"{job.namespace}-{job.name}"


def allowed_clients(job):
    """Return the clients that may run the job. Only these have its host volume."""
    clients = set(job.homes)
    if job.can_move:
        clients.add(SPARE)
    if job.update and job.update.canary_on:
        clients.add(job.update.canary_on)
    return sorted(clients)


def first_version(job, folder):
    return _job(job, _group(job, folder, job.behaviour))


def second_version(job, folder):
    group = _group(job, folder, job.update.behaviour)
    group["Tasks"][0]["Env"] = {"VERSION": "2"}
    group["Update"]["MinHealthyTime"] = job.update.proving.value * SECOND
    if job.update.canary_on:
        group["Update"]["Canary"] = 1
        group["Constraints"].append(_on([job.update.canary_on]))
    return _job(job, group)


def _job(job, group):
    return {"ID": job.name, "Namespace": job.namespace, "Type": job.kind, "TaskGroups": [group]}


def _on(clients):
    return {"LTarget": CLIENT_NAME, "Operand": "set_contains_any", "RTarget": ",".join(clients)}


def _group(job, folder, behaviour):
    web = _task("web", sys.executable, "-IS", str(WEB_TASK), str(folder), CLIENT_NAME, behaviour.value)
    group = {
        "Name": "web",
        "Tasks": [web],
        "Constraints": [],
        "Networks": [{"DynamicPorts": [{"Label": "http"}]}],
        "EphemeralDisk": {"SizeMB": 20, "Sticky": job.migrates, "Migrate": job.migrates},
        "ShutdownDelay": SHUTDOWN_DELAYS.get(job.drain),
        # A crashed copy stays down, so the state does not change between the question and the stop.
        "RestartPolicy": {"Attempts": 1, "Delay": LONGER_THAN_A_STATE, "Mode": "delay"},
        "Update": {
            "MaxParallel": 1,
            "MinHealthyTime": SECOND,
            "HealthyDeadline": LONGER_THAN_A_STATE,
            "ProgressDeadline": 2 * LONGER_THAN_A_STATE,
        },
    }
    _add_placement(group, job)
    if job.checks:
        check = {"Name": "up", "Type": "http", "Path": "/", "Interval": SECOND, "Timeout": 3 * SECOND}
        group["Services"] = [{"Name": job.name, "Provider": job.checks, "PortLabel": "http", "Checks": [check]}]
    if job.checks == "consul":
        # This replaces Nomad's implicit constraint, which needs a newer Consul than the tests have.
        group["Constraints"].append({"LTarget": "${attr.consul.version}", "Operand": "semver", "RTarget": ">= 1.7.0"})
    if job.has_sidecar:
        sidecar = _task("sidecar", "/bin/sleep", "3600")
        sidecar["Lifecycle"] = {"Hook": "prestart", "Sidecar": True}
        group["Tasks"].append(sidecar)
    return group


def _add_placement(group, job):
    if job.has_volume:
        group["Volumes"] = {"data": {"Name": "data", "Type": "host", "Source": volume_of(job)}}
    else:
        group["Constraints"].append(_on(allowed_clients(job)))
    if job.kind == "system":
        return
    group["Count"] = len(job.homes)
    group["Migrate"] = {"MinHealthyTime": SECOND}
    if len(set(job.homes)) > 1:
        group["Constraints"].append({"Operand": "distinct_hosts", "RTarget": "true"})


def _task(name, command, *arguments):
    return {
        "Name": name,
        "Driver": "raw_exec",
        "Config": {"command": command, "args": arguments},
        "LogConfig": {"Disabled": True, "MaxFiles": 1, "MaxFileSizeMB": 1},
        "Resources": {"CPU": 20, "MemoryMB": 64},
    }
