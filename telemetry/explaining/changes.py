"""The difference between two versions of a job, as lines. Pure.

Nomad computes the difference, and gives it only to a token that may read both versions.
"""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from telemetry.nomad.masking import masked_setting
from telemetry.nomad.quoting import GAP

_VALUE_LETTERS_MAX = 50
_OF_CONTENT = ("Env[", "EmbeddedTmpl")
_OF_PLACEMENT = frozenset(
    {"Resources", "EphemeralDisk", "Network", "Volume", "Constraint", "Datacenters", "NodePool", "Driver"}
)


@dataclass(frozen=True, slots=True)
class ChangedField:
    """One field that differs. *group* is empty for a field of the job itself."""

    group: str
    path: tuple[str, ...]
    old: str
    new: str

    def __str__(self) -> str:
        if self.old == self.new:
            value = "a hidden value has changed"
        elif self.old and self.new:
            value = " => ".join(_differing(self.old, self.new))
        else:
            value = f'removed "{self.old}"' if self.old else f'added "{self.new}"'
        return f"{' > '.join(self.path)}: {value}"

    def can_break(self, group: str) -> bool:
        """Return whether the change can make tasks of *group* fail. Scaling cannot."""
        return self.group in {"", group} and self.path[1:] != ("Count",)

    @property
    def can_take_room(self) -> bool:
        """Whether an allocation needs more after the change, or fits fewer clients."""
        if len(self.path) == 1:
            return bool(self.new)  # A whole task or group.
        is_amount = self.path[1] in {"Resources", "EphemeralDisk"} and self.old.isdecimal() and self.new.isdecimal()
        return int(self.new) > int(self.old) if is_amount else self.path[1] in _OF_PLACEMENT


def changes_of(diff: Mapping[str, Any], *, hides_content: bool = False) -> list[ChangedField]:
    """Return the changed fields in the *diff* of a job, those of tasks first.

    Values that look like secrets are always masked. *hides_content* masks all of environments and templates.
    """
    mask = _without_content if hides_content else masked_setting
    found = []
    for group in diff.get("TaskGroups") or ():
        name, path = group["Name"], (f'group "{group["Name"]}"',)
        if group["Type"] in {"Added", "Deleted"}:
            found.append(_whole(name, path, group))
            continue
        for task in group.get("Tasks") or ():
            place = (f'task "{group["Name"]}/{task["Name"]}"',)
            is_whole = task["Type"] in {"Added", "Deleted"}
            found += [_whole(name, place, task)] if is_whole else _fields(name, place, task, mask)
        found += _fields(name, path, group, mask)
    return [*found, *_fields("", ("job",), diff, mask)]


def _whole(group: str, path: tuple[str, ...], diff: Mapping[str, Any]) -> ChangedField:
    return (
        ChangedField(group, path, "", diff["Name"])
        if diff["Type"] == "Added"
        else ChangedField(group, path, diff["Name"], "")
    )


def _fields(
    group: str, path: tuple[str, ...], diff: Mapping[str, Any], mask: Callable[[str, str], str]
) -> Iterator[ChangedField]:
    fields = [each for each in diff.get("Fields") or () if each["Old"] != each["New"]]
    if diff["Type"] == "Edited":
        for each in fields:
            name = each["Name"]
            yield ChangedField(group, (*path, name), mask(name, each["Old"]), mask(name, each["New"]))
    elif fields:
        # A whole block is one line, without the fields that are not set.
        old, new = (
            ", ".join(
                f"{each['Name']}: {mask(each['Name'], each[side])}"
                for each in fields
                if each[side] not in {"", "false", "0"}
            )
            for side in ("Old", "New")
        )
        yield ChangedField(group, path, old, new)
    for block in diff.get("Objects") or ():
        yield from _fields(group, (*path, block["Name"]), block, mask)


def _without_content(name: str, value: str) -> str:
    return GAP if value and name.startswith(_OF_CONTENT) else masked_setting(name, value)


def _differing(old: str, new: str) -> tuple[str, str]:
    """Return both values in quotes. For long values, such as templates, return the part where they first differ."""
    start = 0
    if max(len(old), len(new)) > _VALUE_LETTERS_MAX:
        same = next((at for at, (one, other) in enumerate(zip(old, new, strict=False)) if one != other), None)
        start = max((min(len(old), len(new)) if same is None else same) - _VALUE_LETTERS_MAX // 3, 0)
    end = start + _VALUE_LETTERS_MAX
    first, second = (f'"{"..." * bool(start)}{text[start:end]}{"..." * (len(text) > end)}"' for text in (old, new))
    return first, second
