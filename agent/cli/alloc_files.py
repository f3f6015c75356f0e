"""`outrider alloc logs` and `outrider alloc fs`: what tasks print, and the files they work with."""

import base64
import json
import sys
import threading
from collections.abc import Iterator, Mapping
from typing import Any, BinaryIO

import click

from agent.cli.formats import short, stamp
from agent.cli.job_status import allocs_table, find_job
from agent.cli.session import World, even_prefix, exit_on_error, job_path, one_of, uses_api
from agent.cli.tables import columns
from telemetry.apis.nomad_api import ApiFailure, NomadApi
from telemetry.cli.dashes import DashedCommand
from telemetry.shared.terminal import fail, printable, say_lines

TAIL_LINES = 10
LINE_BYTES = 120
"""Assumed line length when tailing a log. Surplus lines are dropped."""


@click.command(cls=DashedCommand)
@click.argument("wanted", metavar="ALLOCATION")
@click.argument("task_name", metavar="[TASK]", required=False)
@click.option("--stdout", "stdout", is_flag=True, help="Show stdout; the default, but with -f both are.")
@click.option("--stderr", "stderr", is_flag=True, help="Show stderr.")
@click.option("-f", "follow", is_flag=True, help="Also show new output as it is written.")
@click.option("--tail", is_flag=True, help=f"Start with the last {TAIL_LINES} lines.")
@click.option("-n", "lines", type=click.IntRange(0), metavar="N", help="Start with about the last N lines.")
@click.option("-c", "count", type=click.IntRange(0), metavar="N", help="Start with the last N bytes.")
@click.option("--task", "task_option", metavar="TASK", help="The task, as after the allocation.")
@click.option("--job", "of_job", is_flag=True, help="ALLOCATION is a job. Uses one of its allocations.")
@uses_api
def logs(
    api: NomadApi, world: World, *, wanted: str, task_name: str | None, task_option: str | None, stdout: bool,
    stderr: bool, follow: bool, tail: bool, lines: int | None, count: int | None, of_job: bool,
) -> None:  # fmt: skip
    """Show the output of a task. TASK is optional if the allocation has only one."""
    alloc = alloc_of_job(api, wanted) if of_job else find_alloc(api, world, wanted)
    lines = TAIL_LINES if tail and lines is None and count is None else lines
    params: dict[str, Any] = {"task": task_of(alloc, task_option or task_name)}
    if count is not None or lines is not None:
        params |= {"origin": "end", "offset": count if count is not None else (lines or 0) * LINE_BYTES}
    streams = [name for name, on in (("stdout", stdout or not stderr), ("stderr", stderr)) if on]
    path = f"/v1/client/fs/logs/{alloc['ID']}"
    if not follow:
        for name in streams:
            with exit_on_error("Error reading logs"):
                data = b"".join(_data(api.follow(path, {**params, "type": name})))
            if lines is not None and count is None:
                data = b"".join(data.splitlines(keepends=True)[-lines:] if lines else [])
            _write(name, data)
        return
    if not stdout and not stderr:
        streams = ["stdout", "stderr"]
    _follow(api, path, params, streams)


def _follow(api: NomadApi, path: str, params: Mapping[str, Any], streams: list[str]) -> None:
    """Print the streams until all have ended or the operator interrupts."""
    failures: list[str] = []

    def show(name: str) -> None:
        try:
            with NomadApi(api.settings) as own:
                for data in _data(own.follow(path, {**params, "type": name, "follow": "true"})):
                    _write(name, data)
        except ApiFailure as error:
            failures.append(str(error))

    threads = [threading.Thread(target=show, args=(name,), name=f"logs: {name}", daemon=True) for name in streams]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    if failures:
        fail(f"Error reading logs: {failures[0]}")


@click.command(cls=DashedCommand)
@click.argument("wanted", metavar="ALLOCATION")
@click.argument("path", default="/")
@click.option("--stat", "stat_only", is_flag=True, help="Show a file's size and dates, not its contents.")
@uses_api
def fs(api: NomadApi, world: World, *, wanted: str, path: str, stat_only: bool) -> None:
    """List a directory of an allocation, or show a file."""
    alloc = find_alloc(api, world, wanted)
    params = {"path": path}
    with exit_on_error("Error reading files"):
        found = api.get(f"/v1/client/fs/stat/{alloc['ID']}", params).value
        if found["IsDir"] and not stat_only:
            found = api.get(f"/v1/client/fs/ls/{alloc['ID']}", params).value
        elif not stat_only:
            for part in api.follow(f"/v1/client/fs/cat/{alloc['ID']}", params):
                _write("stdout", part)
            return
    rows = [
        (each["FileMode"], each["Size"], stamp(each["ModTime"]), each["Name"] + ("/" if each["IsDir"] else ""))
        for each in (found if isinstance(found, list) else [found])
    ]
    say_lines(columns([("Mode", "Size", "Modified Time", "Name"), *rows]))


def find_alloc(api: NomadApi, world: World, wanted: str) -> Mapping[str, Any]:
    """Return the one allocation whose id is *wanted* or begins with it; exits unless exactly one matches."""
    with exit_on_error("Error querying allocation"):
        stubs = api.get("/v1/allocations", {"prefix": even_prefix(wanted)}).value
    return one_of(stubs, wanted, "allocation", lambda: allocs_table(stubs, world.now()))


def alloc_of_job(api: NomadApi, wanted: str) -> Mapping[str, Any]:
    """Return the newest allocation of a job, preferring a running one."""
    job = find_job(api, wanted)
    with exit_on_error("Error querying allocations"):
        allocs = api.get(f"{job_path(job['ID'])}/allocations", {"namespace": job["Namespace"]}).value
    if not allocs:
        fail(f'No allocations for job "{printable(job["ID"])}" found')
    found: Mapping[str, Any] = max(allocs, key=lambda each: (each["ClientStatus"] == "running", each["CreateIndex"]))
    return found


def task_of(alloc: Mapping[str, Any], wanted: str | None) -> str:
    """Return the task to show: *wanted*, or the only one."""
    names: list[str] = sorted(alloc.get("TaskStates") or {})
    if wanted:
        return wanted
    if not names:
        fail(f'Allocation "{short(alloc["ID"])}" has not started any task yet')
    if len(names) > 1:
        listed = "\n".join(f"  * {printable(name)}" for name in names)
        fail(f'Allocation "{short(alloc["ID"])}" has several tasks; name one of them:\n{listed}')
    return names[0]


def _data(parts: Iterator[bytes]) -> Iterator[bytes]:
    """Yield the payloads of the frames in *parts*. Frames have no separator."""
    decoder, text = json.JSONDecoder(), ""
    for part in parts:
        text += part.decode("ascii", "replace")
        while text:
            try:
                frame, end = decoder.raw_decode(text)
            except ValueError:
                break  # the rest of the frame is still to come
            text = text[end:]
            if frame.get("Data"):
                yield base64.b64decode(frame["Data"])


def _write(stream: str, data: bytes) -> None:
    """Copy a task's output unchanged to the matching stream, stdout or stderr."""
    out: BinaryIO = sys.stderr.buffer if stream == "stderr" else sys.stdout.buffer
    out.write(data)
    out.flush()
