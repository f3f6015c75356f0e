"""`outrider job plan`: shows the effect of registering a job, in Nomad's format.

Source: Nomad, command/job_plan.go; recorded output of Nomad 2.0.5.
"""

import shlex
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

import click

from agent.cli.job_file import names_job_file, read_job
from agent.cli.placements import placement_reasons
from agent.cli.session import World, job_path, uses_api
from telemetry.apis.nomad_api import ApiFailure, NomadApi
from telemetry.cli.dashes import DashedCommand
from telemetry.shared.terminal import fail, say, say_lines

Json = Mapping[str, Any]

CHANGES, FAILURE = 1, 255
"""Exit codes: allocations would be created or destroyed; planning failed."""

_MARKS = {"Added": "+ ", "Deleted": "- ", "Edited": "+/- "}
_QUIET = frozenset({"Ignore", "InPlaceUpdate"})

_CHECKED = """\
Job Modify Index: {index}
To submit the job with version verification run:

outrider job run -check-index {index} {file}

When running the job with the check-index flag, the job will only be run if its
modify index is still that one. If it is not, somebody else has changed the job,
and this plan may not hold any more."""


@click.command(cls=DashedCommand)
@click.option("--diff", type=bool, default=True, help="Show what changes; -diff=false leaves it out.")
@click.option("--verbose", is_flag=True, help="Also show every field of added and removed parts.")
@names_job_file
@uses_api
def plan(api: NomadApi, _world: World, *, file: str, diff: bool, verbose: bool, **reading: Any) -> None:
    """Show what running the job in FILE would change. Nothing is changed.

    The exit code is 0 if no allocation would start or stop, 1 if one would, and 255 after an error.
    """
    spec = read_job(file, **reading, code=FAILURE)
    namespace = str(spec.get("Namespace") or api.settings.namespace or "default")
    try:
        found = api.put(f"{job_path(spec['ID'])}/plan", {"Job": spec, "Diff": diff}, {"namespace": namespace}).value
    except ApiFailure as error:
        fail(f"Error during plan: {error}", FAILURE)
    if diff and found.get("Diff"):
        say(*diff_lines(found["Diff"], verbose=verbose), "")
    say("Scheduler dry-run:")
    say(*_dry_run(found), "")
    if found.get("Warnings"):
        say_lines(f"Job Warnings:\n{found['Warnings']}\n")
    say_lines(_CHECKED.format(index=found["JobModifyIndex"], file=shlex.quote(file)))
    raise SystemExit(_exit_code(found))


def diff_lines(diff: Json, *, verbose: bool = False) -> Iterator[str]:
    """Yield the lines of a job diff. Added and deleted objects are expanded only with *verbose*."""
    groups = diff.get("TaskGroups") or ()
    width = _width([diff, *groups])
    yield f'{_mark(diff, width)}Job: "{diff["ID"]}"'
    if diff["Type"] == "Edited" or verbose:
        yield from _parts(diff, 0)
    for group in groups:
        updates = ", ".join(f"{count} {kind}" for kind, count in sorted((group.get("Updates") or {}).items()))
        yield f'{_mark(group, width)}Task Group: "{group["Name"]}"{f" ({updates})" if updates else ""}'
        tasks = group.get("Tasks") or ()
        if group["Type"] == "Edited" or verbose:
            yield from _parts(group, 2, _width(tasks))
        inner = _width([*tasks, *_all_parts(group)])
        for task in tasks:
            yield f'  {_mark(task, inner)}Task: "{task["Name"]}"{_annotations(task)}'
            if task["Type"] == "Edited" or (verbose and task["Type"] != "None"):
                yield from _parts(task, 4)


def _parts(thing: Json, indent: int, width: int = 0) -> Iterator[str]:
    """Yield the fields and objects of *thing*, with their marks and names in columns."""
    fields, objects = thing.get("Fields") or (), thing.get("Objects") or ()
    width = max(width, _width([*fields, *objects]))
    name_width = max((len(field["Name"]) for field in fields), default=0)
    margin = " " * indent
    for field in fields:
        name = f"{field['Name']}:".ljust(name_width + 1)
        yield f"{margin}{_mark(field, width)}{name} {_values(field)}{_annotations(field)}"
    for each in objects:
        yield f"{margin}{_mark(each, width)}{each['Name']} {{"
        yield from _parts(each, indent + 2 + width)
        yield f"{margin}{' ' * width}}}"


def _values(field: Json) -> str:
    match field["Type"]:
        case "Added":
            return f'"{field["New"]}"'
        case "Deleted":
            return f'"{field["Old"]}"'
        case _:
            return f'"{field["Old"]}" => "{field["New"]}"'


def _annotations(thing: Json) -> str:
    found: Sequence[str] = thing.get("Annotations") or ()
    return f" ({', '.join(found)})" if found else ""


def _all_parts(thing: Json) -> list[Json]:
    return [*(thing.get("Fields") or ()), *(thing.get("Objects") or ())]


def _width(things: Iterable[Json]) -> int:
    return max((len(_MARKS.get(thing["Type"], "")) for thing in things), default=0)


def _mark(thing: Json, width: int) -> str:
    return _MARKS.get(thing["Type"], "").ljust(width)


def _dry_run(found: Json) -> Iterator[str]:
    """Yield what the scheduler would do."""
    failed = found.get("FailedTGAllocs") or {}
    if not failed:
        yield "- All tasks successfully allocated."
        return
    yield "- WARNING: Failed to place all allocations."
    for group, metric in sorted(failed.items()):
        count = metric.get("CoalescedFailures", 0) + 1
        yield f'  Task Group "{group}" (failed to place {count} allocation{"s" if count > 1 else ""}):'
        yield from placement_reasons(metric, prefix="    ")


def _exit_code(found: Json) -> int:
    counts = ((found.get("Annotations") or {}).get("DesiredTGUpdates") or {}).values()
    moves = any(count and name not in _QUIET for group in counts for name, count in group.items())
    return CHANGES if moves else 0
