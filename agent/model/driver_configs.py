"""The keys of a task's `config` for each driver: which work, which have no effect, and which fail the task.

Servers warn and clients start tasks by the same table. Source: the keys of the drivers of Nomad 1.11.3.
"""

import json
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from decimal import Decimal
from difflib import get_close_matches
from typing import Annotated, Any

import msgspec

from agent.model.job import Job
from telemetry.shared.compiled import compiled

Block = dict[str, Any] | list[dict[str, Any]]
"""HCL gives a list for `name { … }`, and an object for `name = { … }`."""

_TEXTS = (str, list[str], list[str] | None)

OOM_SCORE_MAX = 1000
"""The kernel's limit."""

_SHORT = msgspec.Meta(max_length=128)
"""Each pattern is compared with each variable, so their number and length are limited."""


class RawExecConfig(msgspec.Struct, frozen=True):
    """The block of a `raw_exec` task."""

    command: str
    args: list[str] = []
    work_dir: str = ""
    oom_score_adj: int = 0
    denied_envvars: Annotated[list[Annotated[str, _SHORT]], _SHORT] = []


class ExecConfig(msgspec.Struct, frozen=True):
    """The block of an `exec` task. A task has no capabilities, so `cap_drop` is always met."""

    command: str
    args: list[str] = []
    work_dir: str = "/"
    cap_drop: list[str] = []


class MockConfig(msgspec.Struct, frozen=True):
    """How a task behaves. Durations are written as in Nomad; with an empty `run_for` it runs until it is killed."""

    run_for: str | int = ""
    exit_code: int = 0
    exit_signal: int = 0
    start_error: str = ""
    start_error_recoverable: bool = False
    start_block_for: str | int = "0s"
    kill_after: str | int = "0s"


class Mount(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A `mount` block."""

    target: str
    type: str = "volume"
    source: str = ""
    readonly: bool = False


class DockerConfig(msgspec.Struct, frozen=True):
    """The block of a `docker` task."""

    image: str
    command: str = ""
    args: list[str] = []
    entrypoint: list[str] | None = None
    work_dir: str = ""
    ports: list[str] = []
    volumes: list[str] = []
    mount: list[Mount] = []
    labels: Block = {}
    auth: Block = {}
    auth_soft_fail: bool = False
    force_pull: bool = False
    image_pull_timeout: str = "5m"
    network_mode: str = ""
    hostname: str = ""
    dns_servers: list[str] = []
    dns_search_domains: list[str] = []
    extra_hosts: list[str] = []
    privileged: bool = False
    readonly_rootfs: bool = False
    init: bool = False
    cap_add: list[str] = []
    cap_drop: list[str] = []
    shm_size: int = 0
    pids_limit: int = 0
    cpu_hard_limit: bool = False
    sysctl: Block = {}
    mounts: list[Mount] = []
    oom_score_adj: int = 0


@dataclass(frozen=True, slots=True)
class DriverKeys:
    """A driver's keys: the fields of `config` are supported, and the keys in `idle` have no effect.

    Any other key fails a task that is `isolated`, because the key may be a protection: `security_opt`, `runtime`, or a
    misspelt `readonly_rootfs`. Other tasks have no protection to lose, and run without the key.
    """

    config: type[msgspec.Struct]
    isolated: bool = False
    idle: tuple[str, ...] = ()


_IDLE_IN_DOCKER = (
    "advertise_ipv6_address", "cgroupns", "container_exists_attempts", "cpu_cfs_period", "cpuset_cpus", "devices",
    "dns_options", "group_add", "healthchecks", "interactive", "ipc_mode", "ipv4_address", "ipv6_address", "isolation",
    "logging", "mac_address", "memory_hard_limit", "network_aliases", "pid_mode", "port_map", "tty", "ulimit",
    "userns_mode", "uts_mode",
)  # fmt: skip

DRIVERS: Mapping[str, DriverKeys] = {
    "raw_exec": DriverKeys(RawExecConfig),
    "mock_driver": DriverKeys(MockConfig),
    "exec": DriverKeys(ExecConfig, isolated=True, idle=("cap_add", "ipc_mode", "pid_mode")),
    "docker": DriverKeys(DockerConfig, isolated=True, idle=_IDLE_IN_DOCKER),
}


def read_config[C: msgspec.Struct](kind: type[C], config: Mapping[str, Any]) -> C:
    """Return the keys of *config* that work; raises ValueError that names a key that fails the task."""
    keys = next((each for each in DRIVERS.values() if each.config is kind), DriverKeys(kind, isolated=True))
    working, _, unsafe = _sorted_out(keys, config)
    if unsafe:
        raise ValueError(f"{_unsupported(unsafe)}; the driver has {', '.join(sorted(kind.__struct_fields__))}")
    try:
        return msgspec.convert(working, compiled(kind), strict=False)
    except msgspec.ValidationError as error:
        raise ValueError(str(error)) from error


def warnings(job: Job) -> Iterator[str]:
    """Yield what the drivers will ignore or refuse in the tasks of *job*."""
    for group in job.task_groups:
        for task in group.tasks:
            if task.driver in DRIVERS:
                for text in _findings(DRIVERS[task.driver], task.config or {}):
                    yield f'group "{group.name}": task "{task.name}": {text}'


def _findings(keys: DriverKeys, config: Mapping[str, Any]) -> Iterator[str]:
    working, idle, unsafe = _sorted_out(keys, config)
    if others := [key for key in idle if key not in keys.config.__struct_fields__]:
        yield f"these keys in config have no effect: {_listed(others)}{_guess(keys, others)}"
    if len(others) < len(idle) and not _has_reference(config["oom_score_adj"]):
        yield f"oom_score_adj has no effect: set a whole number from 0 to {OOM_SCORE_MAX}"
    if unsafe:
        yield f"the task will fail: {_unsupported(unsafe)}"
    for key, value in working.items():
        try:
            msgspec.convert(value, keys.config.__annotations__[key], strict=False)
        except msgspec.ValidationError as error:
            if not _has_reference(value):
                yield f'the task will fail: correct "{key}" in config: {error}'


def _guess(keys: DriverKeys, idle: list[str]) -> str:
    """Return a question that names the likely spelling of the first few *idle* keys, or ""."""
    misspelt = (key[:40] for key in idle[:3] if key not in keys.idle)
    near = [name for key in misspelt for name in get_close_matches(key, keys.config.__struct_fields__, 1, 0.75)]
    return f"; did you mean {_listed(near)}?" if near else ""


def _sorted_out(keys: DriverKeys, config: Mapping[str, Any]) -> tuple[dict[str, Any], list[str], list[str]]:
    """Return the part of *config* that works, the keys without effect, and the keys that must not be ignored."""
    working: dict[str, Any] = {}
    idle: list[str] = []
    unsafe: list[str] = []
    for key, value in config.items():
        if key not in keys.config.__struct_fields__:
            (unsafe if keys.isolated and key not in keys.idle else idle).append(key)
        elif key == "oom_score_adj" and not _is_oom_score(value):
            idle.append(key)
        else:
            working[key] = _as_text(value) if keys.config.__annotations__[key] in _TEXTS else value
    return working, idle, unsafe


def _as_text(value: Any) -> Any:
    """Return numbers and booleans as text, also in a list, as HCL converts them."""
    match value:
        case list():
            return list(map(_as_text, value))
        case bool():
            return str(value).lower()
        case int() | float():
            return f"{Decimal(repr(value)):f}".removesuffix(".0")
        case _:
            return value


def _is_oom_score(value: Any) -> bool:
    # With a negative score, the kernel would kill other tasks for this task's memory.
    try:
        return 0 <= msgspec.convert(value, int, strict=False) <= OOM_SCORE_MAX
    except msgspec.ValidationError:
        return False


def _has_reference(value: Any) -> bool:
    """Return whether *value* has a `${...}`, which only the client can fill in."""
    return b"${" in msgspec.json.encode(value)


def _unsupported(keys: Iterable[str]) -> str:
    return f"remove {_listed(keys)} from config: not supported, and not safe to ignore"


def _listed(keys: Iterable[str]) -> str:
    return ", ".join(map(json.dumps, sorted(keys)))
