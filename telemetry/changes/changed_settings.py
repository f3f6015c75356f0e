"""Names the settings that a job version changed, for a message that anybody may read. Pure.

Every name comes from the tables here. So neither a value nor a key that a user has chosen can pass.
"""

from collections import Counter
from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

from telemetry.alerting.evidence import ChangedSettings

_Path = tuple[str, ...]

_UNSET = frozenset({"", "0", "false"})
_WHOLE = frozenset({"Added", "Deleted"})
_DRIVER_OPTIONS = (
    "entrypoint",
    "work_dir",
    "auth",
    "network_mode",
    "ports",
    "volumes",
    "mount",
    "devices",
    "privileged",
    "cap_add",
    "cap_drop",
    "readonly_rootfs",
    "logging",
)
_ATTRIBUTES = {
    "${attr.plugins.cni.": "CNI plugins",
    "${attr.consul.": "Consul",
    "${attr.vault.": "Vault",
}
"""Nomad adds constraints on these attributes by itself, so the job file does not show them."""
_NAMES: Mapping[_Path, str] = {
    ("Driver",): "the driver",
    ("Config", "image"): "the image",
    ("Config", "command"): "the command",
    ("Config", "args"): "the args",
    ("User",): "the task's user",
    ("Artifact",): "an artifact",
    ("Service", "Check", "PortLabel"): "a check's port",
    ("Service", "Check", "Path"): "a check's path",
    ("Service", "Check", "CheckRestart"): "check_restart",
    ("Service", "Check"): "a check",
    ("Constraint", "CNI plugins"): "a constraint on CNI plugins",
    ("Network", "Mode"): "the network mode",
    ("Network", "Static Port"): "a static port",
    ("Network", "Dynamic Port"): "a dynamic port",
    ("Network",): "the network",
    **{("Config", option): f"the driver option {option}" for option in _DRIVER_OPTIONS},
    ("Config",): "the driver's config",
    ("Tasks",): "the list of tasks",
    ("Resources",): "the resources",
    ("EphemeralDisk",): "the ephemeral disk",
    ("Template",): "a template",
    ("Env",): "the env",
    ("Volume",): "a volume",
    ("VolumeMount",): "a volume mount",
    ("Vault",): "the vault block",
    ("Secret",): "a secret block",
    ("Identity",): "an identity",
    ("Service", "PortLabel"): "a service's port",
    ("Service",): "a service",
    ("Constraint", "Consul"): "a constraint on Consul",
    ("Constraint", "Vault"): "a constraint on Vault",
    ("Constraint",): "the constraints",
    ("Datacenters",): "the datacenters",
    ("NodePool",): "the node pool",
    ("Lifecycle",): "a task's lifecycle",
    ("RestartPolicy",): "the restart block",
    ("Update",): "the update block",
    ("Meta",): "the meta",
}
"""By the start of a path in Nomad's diff. The settings that most often break a job come first."""


class _Field(NamedTuple):
    """One field of a diff. *task* is empty for a field of the group or the job."""

    task: str
    path: _Path
    old: str
    new: str


def changed_settings(diff: Mapping[str, Any], group: str) -> ChangedSettings:
    """Return what the *diff* of a job changes for *group*. Scaling does not count."""
    # Nomad reports some edited blocks, such as a network, as one deleted and one added. Their equal fields cancel out.
    balance: Counter[tuple[str, _Path, str]] = Counter()
    for field in _fields_for(group, diff):
        balance[field.task, field.path, field.old] -= 1
        balance[field.task, field.path, field.new] += 1
    paths = {path for (_, path, value), count in balance.items() if count and value not in _UNSET}
    found = {_name_of(path) for path in paths - {("Count",)}}
    return ChangedSettings(names=tuple(name for name in _NAMES.values() if name in found), has_unnamed=None in found)


def _fields_for(group: str, diff: Mapping[str, Any]) -> Iterator[_Field]:
    yield from _fields("", (), diff)
    for group_diff in diff.get("TaskGroups") or ():
        if group_diff["Name"] != group or group_diff["Type"] in _WHOLE:
            continue
        yield from _fields("", (), group_diff)
        for task in group_diff.get("Tasks") or ():
            if task["Type"] in _WHOLE:
                yield _Field(task["Name"], ("Tasks",), old="", new=task["Type"])
            else:
                yield from _fields(task["Name"], (), task)


def _fields(task: str, path: _Path, block: Mapping[str, Any]) -> Iterator[_Field]:
    for field in block.get("Fields") or ():
        # "Env[PORT]" becomes "Env" and "PORT]". The key only tells two fields apart.
        yield _Field(task, (*path, *field["Name"].split("[", 1)), field["Old"], field["New"])
    for inner in block.get("Objects") or ():
        yield from _fields(task, (*path, inner["Name"], *_attribute_of(inner)), inner)


def _attribute_of(block: Mapping[str, Any]) -> _Path:
    """Return the name of what a constraint tests, if Nomad adds such constraints by itself."""
    targets = [field["New"] or field["Old"] for field in block.get("Fields") or () if field["Name"] == "LTarget"]
    return tuple(name for start, name in _ATTRIBUTES.items() for target in targets if target.startswith(start))


def _name_of(path: _Path) -> str | None:
    """Return the name of the innermost setting that contains *path*."""
    for length in range(len(path), 0, -1):
        if path[:length] in _NAMES:
            return _NAMES[path[:length]]
    return None
