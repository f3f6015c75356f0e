"""Records the schema of each stored format in `schemas/`: `make schemas`. A released number keeps its schema."""

import sqlite3
import sys
from collections.abc import Iterator
from contextlib import closing
from enum import Enum
from pathlib import Path

from msgspec import inspect

from compose.install.standalone.roster import Roster
from compose.serve.access.last_verified import _StoredAccess
from compose.serve.alertmanager.discovery import _StoredLists
from compose.serve.alertmanager.stored import _PostedIncidents
from compose.serve.evidence.recorded import _StoredIncidents
from compose.serve.notify.stored import StoredNotifications
from compose.serve.running.renames import _RegionsFile
from compose.serve.storage.state import _StoredAgents
from telemetry.alerting.alerts import BY_NAME
from telemetry.alerting.causes import CauseKind
from telemetry.history import store, tables
from telemetry.history.availability import AvailabilityState, IntervalKind, Outcome
from telemetry.history.records import Log
from telemetry.nomad.job_bodies import Allocation, Evaluation
from telemetry.shared.formats import Format
from telemetry.watching.state.saved_state import SavedState

FOLDER = Path(__file__).with_name("schemas")
RELEASED_BY = "67a2f9de"
RELEASED = {
    Format.ACLS: 1,
    Format.AGENTS: 1,
    Format.CHECKS: 2,
    Format.HISTORY: 1,
    Format.INCIDENTS: 1,
    Format.NOTIFICATIONS: 2,
    Format.OUTBOX: 2,
    Format.REGIONS: 1,
    Format.SERVERS: 1,
}
"""The numbers that the release `RELEASED_BY` writes."""

_TYPES: dict[Format, dict[str, object]] = {
    Format.ACLS: {"": _StoredAccess},
    Format.AGENTS: {"": _StoredAgents},
    Format.ALERTMANAGERS: {"": _StoredLists},
    Format.CHECKS: {"": SavedState},
    Format.HISTORY: {
        "allocation": Allocation,
        "evaluation": Evaluation,
        "log": Log,
        "jobs.state": AvailabilityState,
        "runs.result": Outcome,
        "stretches.kind": IntervalKind,
    },
    Format.INCIDENTS: {"": _StoredIncidents},
    Format.NOTIFICATIONS: {"": StoredNotifications},
    Format.OUTBOX: {"": _PostedIncidents},
    Format.REGIONS: {"": _RegionsFile},
    Format.SERVERS: {"": Roster},
}
_WITH_RECORDS = {Format.CHECKS, Format.INCIDENTS, Format.NOTIFICATIONS, Format.OUTBOX}
"""A record has the names of its alert and its cause as strings."""


def schema_of(form: Format) -> list[str]:
    """Return one line for each field and each value of an enum. No line has a name from the code."""
    lines = {line for name, kind in _TYPES[form].items() for line in _lines(inspect.type_info(kind), name, ())}
    if form in _WITH_RECORDS:
        lines |= {f"alert = {name}" for name in BY_NAME}
        lines |= {f"cause = {kind.name}" for kind in CauseKind}
    if form is Format.HISTORY:
        lines |= set(_columns())
    return sorted(lines)


def _lines(kind: inspect.Type, place: str, parents: tuple[type, ...]) -> Iterator[str]:
    match kind:
        case inspect.StructType() | inspect.DataclassType() | inspect.NamedTupleType() | inspect.TypedDictType():
            yield from _fields(kind, place, parents)
        case inspect.Metadata():
            yield from _lines(kind.type, place, parents)
        case inspect.UnionType():
            for option in kind.types:
                yield from _lines(option, place, parents)
        case inspect.TupleType():
            for index, item in enumerate(kind.item_types):
                yield from _lines(item, f"{place}[{index}]", parents)
        case inspect.CollectionType():
            yield from _lines(kind.item_type, f"{place}[]", parents)
        case inspect.DictType():
            yield from _lines(kind.key_type, f"{place}{{key}}", parents)
            yield from _lines(kind.value_type, f"{place}{{}}", parents)
        case inspect.EnumType():
            members: list[Enum] = list(kind.cls)
            yield from (f"{place} = {member.value}" for member in members)
        case inspect.LiteralType():
            yield from (f"{place} = {value}" for value in kind.values)
        case _:
            yield f"{place}: {type(kind).__name__.removesuffix('Type').lower()}"


def _fields(
    kind: inspect.StructType | inspect.DataclassType | inspect.NamedTupleType | inspect.TypedDictType,
    place: str,
    parents: tuple[type, ...],
) -> Iterator[str]:
    if kind.cls in parents or not kind.fields:
        yield f"{place}: object"
        return
    is_array = isinstance(kind, inspect.NamedTupleType) or getattr(kind, "array_like", False)
    for index, field in enumerate(kind.fields):
        name = f"[{index}]" if is_array else f".{field.encode_name}"
        yield from _lines(field.type, place + name, (*parents, kind.cls))


def _columns() -> list[str]:
    query = (
        "SELECT format('table %s.%s: %s', tables.name, columns.name, columns.type)"
        " FROM sqlite_schema AS tables, pragma_table_info(tables.name) AS columns WHERE tables.type = 'table'"
    )
    with closing(sqlite3.connect(":memory:")) as database:
        database.executescript(store.SCHEMA + tables.SCHEMA)
        return [line for (line,) in database.execute(query)]


def file_of(form: Format) -> Path:
    """Return the file with the schema of the format's present number."""
    return FOLDER / f"{form.stem}.{form.number}.txt"


def is_released(form: Format) -> bool:
    """Return whether a release writes the format's present number."""
    return form.number <= RELEASED.get(form, 0)


def difference(form: Format) -> str:
    """Return how the format differs from its recorded schema, and what to do; or ""."""
    recorded = set(file_of(form).read_text().splitlines()) if file_of(form).exists() else set()
    present = set(schema_of(form))
    changes = [f"+ {line}" for line in sorted(present - recorded)]
    changes += [f"- {line}" for line in sorted(recorded - present)]
    if not changes:
        return ""
    if is_released(form):
        step = f"Raise the number of Format.{form.name} in telemetry/shared/formats.py, and run `make schemas`."
    else:
        step = "No release has this number yet, so run `make schemas`."
    return "\n".join([f"Format {form.number} of `{form.stem}` has changed. {step}", *changes])


def record() -> None:
    """Write the schemas of the unreleased numbers. Exit with an error if a released one has changed."""
    for form in Format:
        if not is_released(form):
            for earlier in FOLDER.glob(f"{form.stem}.*.txt"):
                earlier.unlink()
            file_of(form).write_text("".join(f"{line}\n" for line in schema_of(form)))
    if refused := [text for text in map(difference, Format) if text]:
        sys.exit("\n".join(refused))


if __name__ == "__main__":
    record()
