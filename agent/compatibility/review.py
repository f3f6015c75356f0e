"""Checks a request against the compatibility tables, so that no part of it is silently ignored. Pure."""

import json
from collections.abc import Mapping
from typing import Any

from agent.compatibility.body_fields import TYPES
from agent.compatibility.routes import EVERYWHERE
from agent.compatibility.statuses import SILENT, Names, Status

FINDINGS_MAX, _NAME_MAX, _DEPTH_MAX = 20, 60, 8

_UNSET = ("default", "global", "file-system")
"""What Nomad's clients and servers fill in where a user sets nothing."""


class Review:
    """The findings about one request."""

    def __init__(self) -> None:
        self.refusals: list[str] = []
        self.warnings: list[str] = []
        self.is_respelt = False
        """Whether `body` has changed the spelling of a field."""

    def query(self, route: Names, parameters: Mapping[str, str]) -> None:
        """Check the query parameters of a request for *route*."""
        for name, value in parameters.items():
            status, _ = route.by_name.get(name) or EVERYWHERE.by_name.get(name) or (None, "")
            if status is None or value not in {"", "false"}:
                self._note(status, "query parameter", "", name)

    def body(self, kind: str, value: Any, path: str = "") -> None:
        """Check *value*, which should be of the type *kind* or a list of it. A wrong type is left to the decoder.

        Go ignores the case of a field's name, so such a name is corrected in *value*.
        """
        names = TYPES[kind]
        for each in value if isinstance(value, list) else (value,):
            if isinstance(each, dict):
                for key in each.keys() - names.plain:
                    if each[key] is not None:
                        self._field(names, each, key, path)

    def _field(self, names: Names, holder: dict[str, Any], key: str, path: str) -> None:
        value = holder[key]
        if key not in names.by_name:
            spelt = names.spellings.get(key.lower())
            if spelt is not None and holder.get(spelt) is None:
                holder[spelt], key, self.is_respelt = holder.pop(key), spelt, True
        status, kind = names.by_name.get(key, (None, ""))
        if kind.endswith("{}"):
            self.body(kind[:-2], list(value.values()) if isinstance(value, dict) else None, f"{path}{key}.")
        elif kind:
            self.body(kind, value, f"{path}{key}.")
        elif _is_set(value, _DEPTH_MAX):
            self._note(status, "field", path, key)

    def _note(self, status: Status | None, noun: str, path: str, name: str) -> None:
        found = self.refusals if status is Status.REFUSED else self.warnings
        if status in SILENT or len(found) >= FINDINGS_MAX:
            return
        subject = f"the {noun} {json.dumps(path + name[:_NAME_MAX])}"
        match status:
            case Status.REFUSED:
                text = f"{subject} is not supported by this version of Outrider; leave it out"
            case Status.WARNED:
                text = f"{subject} has no effect in this version of Outrider"
            case _:
                text = f"{subject} is unknown and has no effect; check its spelling"
        if text not in found:
            found.append(text)


def _is_set(value: Any, depth: int) -> bool:
    if isinstance(value, dict) and depth:
        return any(_is_set(each, depth - 1) for each in value.values())
    return bool(value) and value not in _UNSET
