"""The differences between two versions of a job, in the shape of Nomad's plan.

Fields are compared as text. Lists are compared as sets, except groups and tasks, which have names. Unchanged parts are
left out, except groups and tasks; Nomad may show them with the type "None".

Source: Nomad, `POST /v1/job/:id/plan`; scheduler/annotate.go for what each change leads to.
"""

from collections import Counter
from collections.abc import Iterable, Mapping
from enum import StrEnum
from functools import partial
from typing import Any

import msgspec

from agent.model.job import Job, Task
from agent.scheduler.updates import fixed_part
from telemetry.shared.compiled import compiled

Body = dict[str, Any]


class Change(StrEnum):
    """The kinds of difference, in Nomad's words."""

    NONE = "None"
    ADDED = "Added"
    DELETED = "Deleted"
    EDITED = "Edited"


FORCES_CREATE, FORCES_DESTROY = "forces create", "forces destroy"
FORCES_REPLACEMENT, FORCES_IN_PLACE = "forces create/destroy update", "forces in-place update"

_UPDATES = {
    "Ignore": "ignore", "Place": "create", "Migrate": "migrate", "Stop": "destroy", "Canary": "canary",
    "InPlaceUpdate": "in-place update", "DestructiveUpdate": "create/destroy update",
}  # fmt: skip
"""The names in a diff for the counts of a plan's annotations."""

_KEPT_BY_SERVERS = frozenset({
    "ID", "Status", "StatusDescription", "Version", "Stable", "CreateIndex", "ModifyIndex", "JobModifyIndex", "SubmitTime",
    "NomadTokenID", "VersionTag", "Update", "TaskGroups",
})  # fmt: skip
"""Fields that are not part of the specification, and groups, which are compared separately."""

_BY_KEY = frozenset({"Meta", "Env"})
"""Maps whose members are shown as fields of their owner, as in `Env[HOME]`."""

_PATH_MAX = 200
"""Each field repeats its path, so a value with a longer path is shown as a single field."""


def job_diff(old: Job | None, new: Job, updates: Mapping[str, Mapping[str, int]]) -> Body:
    """Return the differences between *old* and *new*; *updates* has the counts of the plan's annotations by group."""
    before: Body = msgspec.to_builtins(old) if old is not None else {}
    after: Body = msgspec.to_builtins(new)
    fields, objects = _parts(before, after, _KEPT_BY_SERVERS)
    groups = [
        _group(before_group, after_group, updates)
        for before_group, after_group in _pairs(before.get("TaskGroups"), after.get("TaskGroups"))
    ]
    changed = bool(fields or objects or any(group["Type"] != Change.NONE for group in groups))
    kind = Change.ADDED if old is None else Change.EDITED if changed else Change.NONE
    return {
        "Type": kind,
        "ID": new.id,
        "Fields": fields or None,
        "Objects": objects or None,
        "TaskGroups": groups or None,
    }


def _group(old: Body, new: Body, updates: Mapping[str, Mapping[str, int]]) -> Body:
    fields, objects = _parts(old, new, frozenset({"Name", "Tasks"}))
    kind = _kind(old, new)
    tasks = [_task(before, after, kind) for before, after in _pairs(old.get("Tasks"), new.get("Tasks"))]
    if kind is Change.NONE and (fields or objects or any(task["Type"] != Change.NONE for task in tasks)):
        kind = Change.EDITED
    for field in fields:
        if field["Name"] == "Count":
            grows = int(field["New"] or 0) > int(field["Old"] or 0)
            field["Annotations"] = [FORCES_CREATE if grows else FORCES_DESTROY]
    name = (new or old)["Name"]
    counts = {_UPDATES[key]: count for key, count in updates.get(name, {}).items() if count and key in _UPDATES}
    return {
        "Type": kind, "Name": name, "Fields": fields or None, "Objects": objects or None, "Tasks": tasks or None,
        "Updates": counts or None,
    }  # fmt: skip


def _task(old: Body, new: Body, group: Change) -> Body:
    fields, objects = _parts(old, new, frozenset({"Name"}))
    kind = _kind(old, new)
    if kind is Change.NONE and (fields or objects):
        kind = Change.EDITED
    annotation = None
    if group in {Change.ADDED, Change.DELETED}:
        annotation = FORCES_CREATE if group is Change.ADDED else FORCES_DESTROY
    elif kind is not Change.NONE:
        live = kind is Change.EDITED and _fixed(old) == _fixed(new)
        annotation = FORCES_IN_PLACE if live else FORCES_REPLACEMENT
    return {
        "Type": kind, "Name": (new or old)["Name"], "Fields": fields or None, "Objects": objects or None,
        "Annotations": [annotation] if annotation else None,
    }  # fmt: skip


def _fixed(task: Body) -> object:
    return fixed_part(msgspec.convert(task, compiled(Task))), task.get("Meta") or None


def _kind(old: object, new: object) -> Change:
    """Return whether a part was added or deleted. An empty part counts as absent."""
    if (old and new) or not (old or new):
        return Change.NONE
    return Change.ADDED if new else Change.DELETED


def _pairs(old: Iterable[Body] | None, new: Iterable[Body] | None) -> list[tuple[Body, Body]]:
    """Return the members of two lists by name, each with its counterpart, or with an empty one."""
    before = {item["Name"]: item for item in old or ()}
    after = {item["Name"]: item for item in new or ()}
    return [(before.get(name, {}), after.get(name, {})) for name in sorted({*before, *after})]


def _parts(old: Body, new: Body, without: frozenset[str] = frozenset()) -> tuple[list[Body], list[Body]]:
    """Return the fields and objects that differ, each sorted by name."""
    fields: list[Body] = []
    objects: list[Body] = []
    for name in sorted({*old, *new} - without):
        before, after = old.get(name), new.get(name)
        if before == after:
            continue
        if isinstance(before, list) or isinstance(after, list):
            objects += _set(name, before or [], after or [])
        elif not (isinstance(before, dict) or isinstance(after, dict)):
            fields += _field(name, before, after)
        elif name in _BY_KEY:
            fields += _flat(name, before or {}, after or {})
        else:
            objects += _object(name, before or {}, after or {})
    return fields, objects


def _object(name: str, old: Body, new: Body) -> list[Body]:
    # A driver's configuration has no known shape, so its lists are shown as fields too.
    fields, objects = (_config(old, new), []) if name == "Config" else _parts(old, new)
    if not fields and not objects:
        return []
    kind = _kind(old, new)
    return [_object_diff(kind if kind is not Change.NONE else Change.EDITED, name, fields, objects)]


def _set(name: str, old: list[Any], new: list[Any]) -> list[Body]:
    """Return the items that only one of two lists has: plain values as one object, others as an object each."""
    name = name[:_PATH_MAX]
    if all(isinstance(item, str | int | float) for item in (*old, *new)):
        before, after = Counter(map(_text, old)), Counter(map(_text, new))
        gone = [_field(name, text, None) for text in sorted((before - after).elements())]
        come = [_field(name, None, text) for text in sorted((after - before).elements())]
        fields = [field for found in (*gone, *come) for field in found]
        kind = _kind(old, new)
        return [_object_diff(kind if kind is not Change.NONE else Change.EDITED, name, fields, [])] if fields else []
    one = f"{name[:-3]}y" if name.endswith("ies") else name.removesuffix("s")
    return [
        *(_object_diff(Change.DELETED, one, *_parts(item, {})) for item in _without(old, new)),
        *(_object_diff(Change.ADDED, one, *_parts({}, item)) for item in _without(new, old)),
    ]


def _without(items: list[Any], others: list[Any]) -> list[Any]:
    encode = partial(msgspec.json.encode, order="sorted")
    known = set(map(encode, others))
    return [item for item in items if encode(item) not in known]


def _object_diff(kind: Change, name: str, fields: list[Body], objects: list[Body]) -> Body:
    return {"Type": kind, "Name": name, "Fields": fields or None, "Objects": objects or None}


def _config(old: Body, new: Body) -> list[Body]:
    before, after = dict(_leaves("", old)), dict(_leaves("", new))
    return [field for name in sorted({*before, *after}) for field in _field(name, before.get(name), after.get(name))]


def _leaves(path: str, value: Any) -> Iterable[tuple[str, Any]]:
    """Yield the plain values under *value* with their paths: `args[0]`, `mount[0].source`."""
    match value:
        case dict() if len(path) < _PATH_MAX:
            for key, member in value.items():
                yield from _leaves(f"{path}.{key}" if path else key, member)
        case list() if len(path) < _PATH_MAX:
            for at, member in enumerate(value):
                yield from _leaves(f"{path}[{at}]", member)
        case _:
            yield path, value


def _flat(name: str, old: Body, new: Body) -> list[Body]:
    return [field for key in sorted({*old, *new}) for field in _field(f"{name}[{key}]", old.get(key), new.get(key))]


def _field(name: str, old: Any, new: Any) -> list[Body]:
    """Return the change of one value; None if both have the same text."""
    before, after = _text(old), _text(new)
    if before == after:
        return []
    kind = Change.ADDED if not before else Change.DELETED if not after else Change.EDITED
    return [{"Type": kind, "Name": name, "Old": before, "New": after, "Annotations": None}]


def _text(value: Any) -> str:
    if value is None:
        return ""
    return str(value).lower() if isinstance(value, bool) else str(value)
