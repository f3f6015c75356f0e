"""A task's environment, and its configuration with `${...}` filled in.

Source: Nomad, client/taskenv; interpolation reference.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from agent.client.metadata import combined_metadata
from agent.model.alloc import Allocation
from agent.model.groups import ports_seen_by
from agent.model.job import Task
from agent.model.node import Node
from telemetry.shared.address import join_host_port

REFERENCES_MAX, FILLED_MAX = 10_000, 8 * 1024 * 1024
"""Limits for one interpolation, which runs on the event loop: the number of references, and the characters they add."""

_REFERENCE = re.compile(r"\$\{\s*+([^}\s]*+)(\s*+\})?")
"""Also matches a reference that is not closed: to try again at each `${` inside it would take quadratic time."""
_INDEXED = re.compile(r"""\A(env|attr|meta)\[["']?([^"'\]]+)["']?\]\Z""")
_NOT_IN_A_NAME = re.compile(r"[^A-Za-z0-9_]")
_NOT_IN_NOMADS_NAME = re.compile(r"[^A-Za-z0-9_.]")
_ESCAPED = re.compile(r"\$(\$\{)|%(%\{)")

INHERITED = ("PATH", "HOME", "USER", "LOGNAME", "SHELL", "LANG", "LC_ALL", "TZ", "TMPDIR")
"""The variables that a task inherits from the agent. Nomad passes all except known secrets; this list also keeps back
secrets that nobody thought of."""


@dataclass(frozen=True, slots=True)
class TaskPaths:
    """The directories of a task, as the task sees them."""

    alloc: str
    local: str
    secrets: str


def task_env(
    alloc: Allocation,
    task: Task,
    node: Node,
    region: str,
    paths: TaskPaths,
    inherited: Mapping[str, str],
    from_templates: Mapping[str, str] | None = None,
    *,
    bridge_address: str = "",
) -> dict[str, str]:
    """Return the full environment of *task*. Templates override its `env` block, which overrides Nomad's variables."""
    job = alloc.job
    resources = alloc.task_resources.get(task.name) or task.resources
    env = {name: inherited[name] for name in INHERITED if name in inherited}
    env |= {
        "NOMAD_ALLOC_DIR": paths.alloc,
        "NOMAD_TASK_DIR": paths.local,
        "NOMAD_SECRETS_DIR": paths.secrets,
        "NOMAD_ALLOC_ID": alloc.id,
        "NOMAD_SHORT_ALLOC_ID": alloc.id[:8],
        "NOMAD_ALLOC_NAME": alloc.name,
        "NOMAD_ALLOC_INDEX": _index(alloc.name),
        "NOMAD_GROUP_NAME": alloc.task_group,
        "NOMAD_TASK_NAME": task.name,
        "NOMAD_JOB_ID": alloc.job_id,
        "NOMAD_JOB_NAME": job.name if job else alloc.job_id,
        "NOMAD_NAMESPACE": alloc.namespace,
        "NOMAD_DC": node.datacenter,
        "NOMAD_REGION": region,
    }
    if job is not None and job.started_by:
        env["NOMAD_JOB_PARENT_ID"] = job.started_by
    if resources is not None:
        env["NOMAD_CPU_LIMIT"] = str(resources.cpu)
        env["NOMAD_MEMORY_LIMIT"] = str(resources.memory_mb)
    for port in ports_seen_by(task.name, job.group(alloc.task_group) if job else None, alloc.ports):
        address = join_host_port(port.host_ip, port.value)
        values = {
            "IP": port.host_ip, "HOST_IP": port.host_ip,
            "ADDR": address, "HOST_ADDR": address, "HOST_PORT": port.value,
            "PORT": port.to or port.value, "ALLOC_PORT": port.to or port.value,
        }  # fmt: skip
        if bridge_address:
            inside = join_host_port(bridge_address, port.to or port.value)
            values |= {"ALLOC_IP": bridge_address, "ALLOC_ADDR": inside, "ALLOC_INTERFACE": "eth0"}
        env |= {f"NOMAD_{name}_{label}": str(value) for label in _names(port.label) for name, value in values.items()}
    optional = job.parameterized_job.meta_optional if job and job.dispatched and job.parameterized_job else None
    meta = dict.fromkeys(optional or (), "") | combined_metadata(job, alloc.task_group, task)
    env |= _meta_env(Words(env | _meta_env(meta), node, region).fill_all(meta))
    known = Words({**env, **(from_templates or {})}, node, region)
    return env | {name: known.fill_all(value) for name, value in (task.env or {}).items()} | dict(from_templates or {})


def _meta_env(meta: Mapping[str, str]) -> dict[str, str]:
    return {
        f"NOMAD_META_{spelt}": value
        for key, value in meta.items()
        for name in _names(key)
        for spelt in (name, name.upper())
    }


def _names(text: str) -> tuple[str, str]:
    """Return *text* as part of a variable's name: with its dots, as in Nomad, and without them, for shells."""
    return _NOT_IN_NOMADS_NAME.sub("_", text), _NOT_IN_A_NAME.sub("_", text)


@dataclass(slots=True)
class _Spent:
    references: int = 0
    characters: int = 0


class Words:
    """Fills in references: `${NOMAD_*}`, `${env["X"]}`, `${node.*}`, `${attr.*}`, `${meta.*}`.

    Raises ValueError past the limits, which count for each call of `fill`, and for all calls of `fill_all` together.
    """

    def __init__(self, env: Mapping[str, str], node: Node, region: str) -> None:
        self.env = env
        self.node = node
        self.region = region
        self._spent = _Spent()
        self._node_words = {
            "node.unique.id": node.id,
            "node.unique.name": node.name,
            "node.datacenter": node.datacenter,
            "node.class": node.node_class,
            "node.pool": node.node_pool,
            "node.region": region,
        }

    def fill(self, text: str) -> str:
        """Return *text* with all known references replaced; an unknown one stays as it is, as in Nomad."""
        return self._fill(text, _Spent())

    def _fill(self, text: str, spent: _Spent) -> str:
        def value(matched: re.Match[str]) -> str:
            found = self.lookup(matched[1], matched[0]) if matched[1] and matched[2] else matched[0]
            spent.references += 1
            spent.characters += len(found)
            if spent.references > REFERENCES_MAX or spent.characters > FILLED_MAX:
                raise ValueError(
                    f"a task may fill in {REFERENCES_MAX} references with {FILLED_MAX} characters, and "
                    f"{matched[0][:80]} is past that; move large values into a template"
                )
            return found

        return _REFERENCE.sub(value, text)

    def fill_all(self, value: Any, *, escapes: bool = False) -> Any:
        """Return *value* with references filled in everywhere, also in keys.

        With *escapes*, `$${` and `%%{` stand for `${` and `%{`, because Nomad reads a driver's configuration as HCL.
        """
        match value:
            case str() if escapes:
                parts = _ESCAPED.split(value)
                parts[::3] = [self._fill(part, self._spent) for part in parts[::3]]
                return "".join(filter(None, parts))
            case str():
                return self._fill(value, self._spent)
            case list() | tuple():
                return [self.fill_all(item, escapes=escapes) for item in value]
            case dict():
                return {self.fill_all(key): self.fill_all(item, escapes=escapes) for key, item in value.items()}
            case _:
                return value

    def lookup(self, name: str, default: str) -> str:
        """Return the value of a reference, or *default*."""
        if name.startswith(("node.attr", "node.meta")):
            name = name.removeprefix("node.")
        indexed = _INDEXED.match(name)
        root, _, rest = name.partition(".")
        if indexed:
            root, rest = indexed[1], indexed[2]
        match root:
            case "env":
                return self.env.get(rest, default)
            case "attr":
                return self.node.attributes.get(rest, default)
            case "meta":
                return self.node.meta.get(rest, default)
            case _:
                return self._node_words.get(name, self.env.get(name, default))


def _index(name: str) -> str:
    """Return the number in an allocation's name such as `web.app[3]`, or "" if it has none."""
    return name.rpartition("[")[2].rstrip("]") if name.endswith("]") else ""
