"""Turns a drawn job into the JSON that Nomad registers. Every task is a shell that reports to the witness."""

from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from typing import Any

from compose.lab.local.settings import LOOPBACK
from tests.drill.randomized.record import (
    CHECK_SECONDS,
    CLIENTS,
    PRESTART,
    REGISTRY,
    SIDECAR,
    VARIABLE,
    ZONES,
    Group,
    Job,
    JobType,
)

LIVE_TAG = "live"
"""Users find a service with `canary_tags` by this tag."""
_SECOND = 1_000_000_000
_SCRIPT = """exec 3<>/dev/tcp/{host}/{port} || exit 9
echo "$DRILL_TASK $NOMAD_ALLOC_ID $NOMAD_ALLOC_INDEX $DRILL_CLIENT $DRILL_RELEASE $DRILL_RUN" >&3
read -r code <&3 || exit 9
exit $code"""
"""The script uses only builtins, so a running task costs no CPU, and its connection closes however it dies."""
_NEEDS: dict[str, dict[str, Any]] = {
    "": {},
    "vault": {"Vault": {}},
    "docker": {"Driver": "docker", "Config": {"image": f"{REGISTRY}/app:1"}},
}
_ANY_CONSUL = {"LTarget": "${attr.consul.version}", "Operand": "semver", "RTarget": ">= 1.7.0"}
"""Replaces Nomad's own constraint, which excludes the Consul that conda-forge has."""
_TEMPLATE = {
    "EmbeddedTmpl": f'{{{{ with nomadVar "{VARIABLE}" }}}}{{{{ .value }}}}{{{{ end }}}}',
    "DestPath": "local/value",
}


@dataclass(frozen=True, slots=True)
class Release:
    """The changes that operations have made to a job. A new `number` replaces every allocation.

    The main tasks of a bad release crash. `slow_seconds` adds a prestart task of that duration.
    """

    number: int = 0
    is_bad: bool = False
    is_preview: bool = False
    """Whether a canary without the service's tags waits for its promotion."""
    slow_seconds: float = 0.0
    alerts_off: bool = False
    severity: str = ""
    removed: str = ""
    needs: str = ""
    """A key of `_NEEDS`."""
    counts: dict[str, int] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Ports:
    """Where the witness listens."""

    tasks: int
    http: int


def body(job: Job, number: int, release: Release, ports: Ports) -> dict[str, Any]:
    """Return the request that registers *job*. Its tasks and checks identify the job by *number*."""
    meta = {
        "outrider_team": job.team,
        "outrider_alerts": "off" if release.alerts_off else "",
        "outrider_severity": release.severity,
    }
    pinned = [{"LTarget": "${node.unique.name}", "Operand": "=", "RTarget": job.client}]
    no_spares = [{"LTarget": "${node.unique.name}", "Operand": "regexp", "RTarget": f"^({'|'.join(CLIENTS)})$"}]
    groups = [_group(job, number, group, release, ports) for group in job.groups if group.name != release.removed]
    return {
        "Job": {
            "ID": job.name,
            "Name": job.name,
            "Namespace": job.namespace,
            **_schedule(job),
            "Datacenters": list(ZONES),
            "Meta": {name: value for name, value in meta.items() if value},
            "Constraints": pinned if job.client else no_spares,
            "TaskGroups": groups,
        }
    }


def _schedule(job: Job) -> dict[str, Any]:
    if not job.is_periodic:
        return {"Type": job.type.value}
    yesterday = datetime.now(UTC) - timedelta(days=1)
    # The drill forces the runs of a nightly job, so its schedule must not be due during any drill.
    cron = "* * * * *" if job.type is JobType.MINUTELY else f"0 3 {min(yesterday.day, 28)} * *"
    return {"Type": "batch", "Periodic": {"Enabled": True, "SpecType": "cron", "Spec": cron}}


def _group(job: Job, number: int, group: Group, release: Release, ports: Ports) -> dict[str, Any]:
    reads = {"EmbeddedTmpl": f'{{{{ range nomadService "{job.needs}" }}}}{{{{ end }}}}.', "DestPath": "local/upstream"}
    templates = [_TEMPLATE] * job.reads_variable + [reads] * bool(job.needs)
    if job.reads_consul:
        templates.append({"EmbeddedTmpl": '{{ keyOrDefault "drill" "none" }}', "DestPath": "local/key"})
    offered = [{"Name": job.offers, "Provider": "nomad", "Address": LOOPBACK}] * bool(job.offers)

    def task(name: str, lifecycle: dict[str, Any] | None = None) -> dict[str, Any]:
        return {
            "Name": name,
            "Driver": "raw_exec",
            "Config": {"command": "/bin/bash", "args": ["-c", _SCRIPT.format(host=LOOPBACK, port=ports.tasks)]},
            "Env": {
                "DRILL_TASK": f"{number} {group.name} {name} {int(release.is_bad)} {release.slow_seconds:.1f}",
                "DRILL_CLIENT": "${node.unique.name}",
                "DRILL_RELEASE": str(release.number),
                "DRILL_RUN": "${NOMAD_JOB_ID}" if job.is_periodic else "-",
            },
            "Lifecycle": lifecycle,
            "KillSignal": "SIGTERM",
            # Disabling logs saves one process per task.
            "LogConfig": {"Disabled": True, "MaxFiles": 1, "MaxFileSizeMB": 1},
            "Resources": {"CPU": 10, "MemoryMB": 32},
            "Templates": templates or None,
            **_NEEDS[release.needs],
        }

    tasks = [task(name) for name in group.tasks]
    if group.has_sidecar:
        tasks.append(task(SIDECAR, {"Hook": "prestart", "Sidecar": True}))
    if group.has_prestart or release.slow_seconds:
        tasks.append(task(PRESTART, {"Hook": "prestart", "Sidecar": False}))
    return {
        "Name": group.name,
        "Count": release.counts.get(group.name, group.count),
        "Tasks": tasks,
        "Services": [_service(job, name, f"{number}/{group.name}", ports) for name in group.services] + offered,
        "Constraints": [_ANY_CONSUL] if job.uses_consul or job.reads_consul else None,
        "EphemeralDisk": {"SizeMB": 10},
        **_policies(job, group, release),
    }


def _service(job: Job, name: str, place: str, ports: Ports) -> dict[str, Any]:
    check = {
        "Name": f"{name}-ready",
        "Type": "http",
        "Path": f"/check/{place}/{name}/${{NOMAD_ALLOC_ID}}",
        "Interval": round(CHECK_SECONDS * _SECOND),
        "Timeout": 4 * _SECOND,
    }
    return {
        "Name": name,
        "Provider": "consul" if job.uses_consul else "nomad",
        "Address": LOOPBACK,
        "PortLabel": str(ports.http),
        "Checks": [check],
        **({"Tags": [LIVE_TAG], "CanaryTags": ["preview"]} if job.has_canary_tags else {}),
    }


def _policies(job: Job, group: Group, release: Release) -> dict[str, Any]:
    health = {
        # Each allocation of a primary and replica pair fails one check.
        "HealthCheck": "checks" if len(group.services) == 1 else "task_states",
        "MinHealthyTime": 10 * _SECOND,
        "HealthyDeadline": job.healthy_deadline * _SECOND,
    }
    update = {
        **health,
        "MaxParallel": job.max_parallel,
        "ProgressDeadline": 2 * job.healthy_deadline * _SECOND,
        "Canary": int(job.canary or release.is_preview),
        "AutoPromote": job.canary,
        "AutoRevert": job.auto_revert,
    }
    restart = {
        "Attempts": job.restart_attempts,
        "Delay": job.restart_delay * _SECOND,
        "Interval": 60 * _SECOND,
        "Mode": job.restart_mode,
    }
    reschedule: dict[str, Any] = {"Attempts": 0, "Unlimited": False}
    if job.reschedule_delay is not None:
        reschedule = {"Unlimited": True, "Delay": job.reschedule_delay * _SECOND, "DelayFunction": "constant"}
    if job.type is JobType.SYSTEM:
        return {"RestartPolicy": restart}
    if job.is_periodic:
        return {"RestartPolicy": restart, "ReschedulePolicy": reschedule}
    return {
        "Update": update,
        "Migrate": {**health, "MaxParallel": 1},
        "RestartPolicy": restart,
        "ReschedulePolicy": reschedule,
    }


def with_disconnect(request: dict[str, Any], *, has_block: bool) -> dict[str, Any]:
    """Return *request* with allocations that outlive their client's connection. Nomad 1.8 has a block for that."""
    hour = 3_600 * _SECOND
    policy = {"Disconnect": {"LostAfter": hour}} if has_block else {"MaxClientDisconnect": hour}
    return {"Job": {**request["Job"], "TaskGroups": [group | policy for group in request["Job"]["TaskGroups"]]}}
