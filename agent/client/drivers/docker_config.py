"""Converts a task's `config` to a container for Docker's Engine API. Source: Nomad's reference of the docker driver."""

import ipaddress
import os
import re
from collections import ChainMap
from pathlib import Path
from typing import Any

import msgspec

from agent.client.drivers.base import DriverError, TaskSpec
from agent.config.schema import DockerSettings
from agent.model.driver_configs import Block, DockerConfig, Mount

_CPU_PERIOD = 100_000


def flat(block: Block) -> dict[str, str]:
    """Return the keys and values of a block, as texts."""
    pairs = ChainMap(*block).items() if isinstance(block, list) else block.items()
    return {key: value if isinstance(value, str) else msgspec.json.encode(value).decode() for key, value in pairs}


def name_of(task_id: str) -> str:
    """Return the name of a task's container, which is the same for every run."""
    alloc_id, task, _ = task_id.split("/")
    return re.sub(r"^[^a-zA-Z0-9]|[^a-zA-Z0-9_.-]", lambda sign: sign[0].encode().hex(), f"{task}-{alloc_id}")


def sandbox_of(alloc_id: str) -> str:
    """Return the name of the container that holds an allocation's network namespace."""
    return f"nomad_init_{alloc_id}"


def hostname_of(alloc_id: str) -> str:
    """Return the host name that the containers in an allocation's network share."""
    return alloc_id[:8]


def container(spec: TaskSpec, config: DockerConfig, settings: DockerSettings) -> dict[str, Any]:
    """Return the body that creates the container; raises DriverError for what this client does not allow."""
    alloc_id = spec.task_id.partition("/")[0]
    if config.privileged and not settings.allow_privileged:
        raise _refusal('privileged containers need allow_privileged in plugin "docker"')
    if spec.network and config.network_mode:
        raise _refusal("network_mode cannot be set in a group that has its own network")
    ports = {} if spec.network or config.network_mode == "host" else _ports(spec, config)
    quota = int(_CPU_PERIOD * (os.cpu_count() or 1) * spec.cpu_share) if config.cpu_hard_limit else 0
    host = {
        "Mounts": _mounts(spec, config, settings), "PortBindings": ports,
        "Memory": spec.memory_mb << 20, "MemorySwap": spec.memory_mb << 20, "CpuShares": max(2, spec.cpu_mhz),
        "CpuQuota": quota and max(1000, quota), "PidsLimit": config.pids_limit, "ShmSize": config.shm_size,
        "NetworkMode": f"container:{sandbox_of(alloc_id)}" if spec.network else config.network_mode,
        "Dns": config.dns_servers, "DnsSearch": config.dns_search_domains,
        "ExtraHosts": [] if spec.network else config.extra_hosts,
        "Privileged": config.privileged, "ReadonlyRootfs": config.readonly_rootfs, "Init": config.init,
        "CapDrop": ["ALL"], "CapAdd": _capabilities(config, settings), "Sysctls": flat(config.sysctl),
        "OomScoreAdj": config.oom_score_adj,
        "LogConfig": {"Type": "json-file", "Config": {"max-file": "2", "max-size": "2m"}},
    }  # fmt: skip
    return {
        "Image": config.image, "Entrypoint": config.entrypoint, "User": spec.user, "WorkingDir": config.work_dir,
        "Cmd": [*filter(None, [config.command]), *map(str, config.args)] or None, "Hostname": config.hostname,
        "Env": [f"{name}={value}" for name, value in spec.env.items()], "ExposedPorts": {port: {} for port in ports},
        "Labels": flat(config.labels) | {"com.hashicorp.nomad.alloc_id": alloc_id}, "HostConfig": host,
    }  # fmt: skip


def _ports(spec: TaskSpec, config: DockerConfig) -> dict[str, list[dict[str, str]]]:
    known = {port.label: port for port in spec.ports}
    found: dict[str, list[dict[str, str]]] = {}
    for label in config.ports:
        if (port := known.get(label)) is None:
            raise _refusal(f'Port "{label}" not found, check network block')
        for protocol in ("tcp", "udp"):
            found.setdefault(f"{port.to or port.value}/{protocol}", []).append(
                {"HostIp": port.host_ip, "HostPort": str(port.value)}
            )
    return found


def _mounts(spec: TaskSpec, config: DockerConfig, settings: DockerSettings) -> list[dict[str, Any]]:
    asked = [*config.mount, *config.mounts]
    for text in config.volumes:
        source, target, mode = [*text.split(":"), "", ""][:3]
        if not target:
            raise _refusal(f'the volume "{text}" is not SOURCE:TARGET[:ro]')
        asked.append(Mount(target, "bind", source, "ro" in mode.split(",")))
    own = [
        (spec.shared_dir, "/alloc", False),
        *((spec.task_dir / name, f"/{name}", False) for name in ("local", "secrets")),
    ]
    mounts = [
        Mount(f"/{target.lstrip('/')}", "bind", str(source), readonly)
        for source, target, readonly in (*own, *spec.mounts)
    ]
    # A task can replace `data` with a link, so that name is not resolved.
    roots = (spec.task_dir.resolve(), spec.shared_dir.resolve() / "data")
    for each in asked:
        path = (spec.task_dir / each.source).resolve()
        is_own = each.type == "bind" and any(map(path.is_relative_to, roots)) and path != roots[0]
        if each.type != "tmpfs" and not is_own and not settings.volumes_enabled:
            raise _refusal(
                f'volumes are not enabled; cannot mount "{each.source}": set volumes {{ enabled = true }} in plugin "docker"'
            )
        mounts.append(msgspec.structs.replace(each, source=str(_made(path))) if each.type == "bind" else each)
    # The agent writes the logs by their names, and a container may be root.
    mounts.append(Mount("/alloc/logs", "bind", str(spec.shared_dir / "logs"), readonly=True))
    if spec.network and config.extra_hosts:
        mounts.append(Mount("/etc/hosts", "bind", str(_hosts_file(spec, config.extra_hosts)), readonly=True))
    return [
        {"Type": each.type, "Source": each.source, "Target": each.target, "ReadOnly": each.readonly} for each in mounts
    ]


def _hosts_file(spec: TaskSpec, extra_hosts: list[str]) -> Path:
    """Write the container's /etc/hosts. The engine refuses ExtraHosts for a container that joins another's network."""
    lines = ["127.0.0.1 localhost", "::1 localhost ip6-localhost ip6-loopback"]
    if spec.address:
        lines.append(f"{spec.address} {hostname_of(spec.task_id.partition('/')[0])}")
    for entry in extra_hosts:
        name, _, address = entry.partition(":")
        try:
            lines.append(f"{ipaddress.ip_address(address.strip('[]'))} {' '.join(name.split())}")
        except ValueError:
            raise _refusal(f'extra_hosts has "{entry}"; write NAME:IP_ADDRESS') from None
    # Outside the task's directory, where the task could replace the file with a link.
    path = spec.task_dir.with_name(f".{spec.name}.hosts")
    path.write_text("\n".join(lines) + "\n")
    path.chmod(0o644)
    return path


def _made(path: Path) -> Path:
    if not path.exists():
        path.mkdir(parents=True)
    return path


def _capabilities(config: DockerConfig, settings: DockerSettings) -> list[str]:
    usual, allowed, added, dropped = (
        {name.upper().removeprefix("CAP_") for name in names}
        for names in (DockerSettings().allow_caps, settings.allow_caps, config.cap_add, config.cap_drop)
    )
    if "ALL" not in allowed:
        if added - allowed:
            raise _refusal(
                f'cap_add has {", ".join(sorted(added - allowed))}, which allow_caps in plugin "docker" lacks'
            )
        usual &= allowed
    return sorted(added if "ALL" in dropped else added | (usual - dropped))


def _refusal(text: str) -> DriverError:
    return DriverError(text, recoverable=False)
