"""`outrider status` and `outrider job status`: the job list, or one job in detail."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

import click

from agent.cli.formats import NANOSECONDS, ago, boolean, job_status, job_type, short, stamp, unix_seconds, wall_time
from agent.cli.placements import placement_reasons
from agent.cli.session import World, exit_on_error, job_path, show_json, uses_api
from agent.cli.tables import NONE, columns, key_values
from telemetry.apis.nomad_api import ApiError, NomadApi
from telemetry.cli.dashes import DashedCommand
from telemetry.shared.terminal import fail, printable, say_lines

Json = Mapping[str, Any]

SUMMARY_COLUMNS = ("Queued", "Starting", "Running", "Failed", "Complete", "Lost", "Unknown")


@click.command(cls=DashedCommand)
@click.argument("job_id", metavar="[JOB]", required=False)
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
@click.option("--short", "brief", is_flag=True, help="Do not show allocations and failures.")
@uses_api
def status(api: NomadApi, world: World, *, job_id: str | None, as_json: bool, brief: bool) -> None:
    """List all jobs, or show one. The beginning of its id is enough."""
    if job_id is None:
        with exit_on_error("Error querying jobs"):
            jobs = api.get("/v1/jobs").value
        if as_json:
            show_json(jobs)
            return
        say_lines(jobs_table(jobs) if jobs else "No running jobs")
        return
    found = find_job(api, job_id)
    with exit_on_error("Error querying job"):
        params = {"namespace": found["Namespace"]}
        job = api.get(job_path(found["ID"]), params).value
    if as_json:
        show_json(job)
        return
    with exit_on_error("Error querying job"):
        _show_job(api, world, job, brief=brief)


def find_job(api: NomadApi, wanted: str) -> Json:
    """Return the one job whose id is *wanted* or begins with it; exits with code 1 unless exactly one matches."""
    with exit_on_error("Error querying job prefix"):
        jobs = api.get("/v1/jobs", {"prefix": wanted}).value
    exact = [job for job in jobs if job["ID"] == wanted]
    if len(exact) == 1 or len(jobs) == 1:
        found: Json = (exact or jobs)[0]
        return found
    if jobs:
        fail(f"Prefix matched multiple jobs\n\n{jobs_table(jobs)}")
    return fail(f'No job(s) with prefix or ID "{wanted}" found')


def jobs_table(jobs: Iterable[Json]) -> str:
    """Return the list of jobs, in the order given; the namespace is shown when there are several."""
    found = list(jobs)
    several = len({job.get("Namespace") for job in found}) > 1
    rows = [
        (
            job["ID"], *((job["Namespace"],) if several else ()), job_type(job), job["Priority"], job_status(job),
            wall_time(job["SubmitTime"]),
        )
        for job in found
    ]  # fmt: skip
    return columns([("ID", *(("Namespace",) if several else ()), "Type", "Priority", "Status", "Submit Date"), *rows])


def _show_job(api: NomadApi, world: World, job: Json, *, brief: bool) -> None:
    path, params = job_path(job["ID"]), {"namespace": job["Namespace"]}
    say_lines(key_values(_basics(job)))
    summary = api.get(f"{path}/summary", params).value
    say_lines(_summary(job, summary))
    if brief:
        return
    allocs = api.get(f"{path}/allocations", params).value
    evals = api.get(f"{path}/evaluations", params).value
    deployment = _latest_deployment(api, path, params)
    sections = (
        _placement_failures(evals),
        _rescheduling(allocs, evals, world.now()),
        _deployment(deployment) if deployment else "",
        "\nAllocations\n" + (allocs_table(allocs, world.now()) if allocs else "No allocations placed"),
    )
    for section in sections:
        if section:
            say_lines(section)


def _basics(job: Json) -> list[tuple[str, object]]:
    return [
        ("ID", job["ID"]),
        ("Name", job["Name"]),
        ("Submit Date", wall_time(job["SubmitTime"])),
        ("Type", job["Type"]),
        ("Priority", job["Priority"]),
        ("Datacenters", ",".join(job["Datacenters"] or ())),
        ("Namespace", job["Namespace"]),
        ("Node Pool", job.get("NodePool", "")),
        ("Status", job_status(job)),
        ("Periodic", boolean(job.get("Periodic"))),
        ("Parameterized", boolean(job.get("ParameterizedJob"))),
    ]


def _summary(job: Json, summary: Json) -> str:
    """Return the child counts of a parent job, or else the allocation counts by group."""
    if job.get("Periodic") or (job.get("ParameterizedJob") and not job.get("Dispatched")):
        children = summary.get("Children") or {}
        counts = [children.get(name, 0) for name in ("Pending", "Running", "Dead")]
        return "\nChildren Job Summary\n" + columns([("Pending", "Running", "Dead"), counts])
    rows = [
        (group, *(counts.get(name, 0) for name in SUMMARY_COLUMNS))
        for group, counts in sorted(summary["Summary"].items())
    ]
    return "\nSummary\n" + columns([("Task Group", *SUMMARY_COLUMNS), *rows])


def _latest_deployment(api: NomadApi, path: str, params: Mapping[str, str]) -> Json | None:
    """Return the newest deployment; None if there is none or the agent does not support deployments."""
    try:
        found: Json | None = api.get(f"{path}/deployment", params).value
    except ApiError as error:
        if error.status == 404:
            return None
        raise
    return found


def _placement_failures(evals: Sequence[Json]) -> str:
    """Return the placement failures of the newest failed evaluation, while an evaluation is still blocked."""
    failed = [found for found in evals if found.get("FailedTGAllocs")]
    if not failed or not any(found["Status"] == "blocked" for found in evals):
        return ""
    latest = max(failed, key=lambda found: int(found["CreateIndex"]))
    lines = ["\nPlacement Failure"]
    for group, metric in sorted(latest["FailedTGAllocs"].items()):
        lines += [f'Task Group "{printable(group)}":', *placement_reasons(metric)]
    return "\n".join(lines)


def _rescheduling(allocs: Sequence[Json], evals: Sequence[Json], now: float) -> str:
    """Return the upcoming reschedule times of failed allocations, by group."""
    newest: dict[str, Json] = {}
    for alloc in allocs:
        other = newest.get(alloc["TaskGroup"])
        if other is None or alloc["ModifyTime"] > other["ModifyTime"]:
            newest[alloc["TaskGroup"]] = alloc
    waits = {found["ID"]: unix_seconds(found.get("WaitUntil")) for found in evals}
    rows: list[tuple[str, ...]] = []
    for group, alloc in sorted(newest.items()):
        follow_up = alloc.get("FollowupEvalID") or ""
        until = waits.get(follow_up)
        if until is not None and until > now:
            rows.append((group, short(follow_up), ago(round(until * NANOSECONDS), now)))
    if not rows:
        return ""
    return "\nFuture Rescheduling Attempts\n" + columns([("Task Group", "Eval ID", "Eval Time"), *rows])


def _deployment(deployment: Json) -> str:
    head = key_values(
        [
            ("ID", short(deployment["ID"])),
            ("Status", deployment["Status"]),
            ("Description", deployment["StatusDescription"]),
        ]
    )
    return f"\nLatest Deployment\n{head}{deployed_table(deployment)}"


def deployed_table(deployment: Json) -> str:
    """Return the progress of each group; the columns about reverts and canaries only if a group has them."""
    groups = sorted(deployment["TaskGroups"].items())
    reverts, canaries = (any(group[key] for _, group in groups) for key in ("AutoRevert", "DesiredCanaries"))
    fields = {
        "Auto Revert": reverts and "AutoRevert", "Promoted": canaries and "Promoted", "Desired": "DesiredTotal",
        "Canaries": canaries and "DesiredCanaries", "Placed": "PlacedAllocs", "Healthy": "HealthyAllocs",
        "Unhealthy": "UnhealthyAllocs",
    }  # fmt: skip
    shown = {title: key for title, key in fields.items() if key}
    rows = [
        (name, *(str(group[key]).lower() for key in shown.values()), stamp(group.get("RequireProgressBy")))
        for name, group in groups
    ]
    return "\n\nDeployed\n" + columns([("Task Group", *shown, "Progress Deadline"), *rows])


def allocs_table(allocs: Iterable[Json], now: float) -> str:
    """Return the list of allocations, newest first; *now* is Unix seconds."""
    rows = [
        (
            short(alloc["ID"]), short(alloc["NodeID"]) or NONE, alloc["TaskGroup"], _version(alloc),
            alloc["DesiredStatus"], alloc["ClientStatus"], ago(alloc["CreateTime"], now), ago(alloc["ModifyTime"], now),
        )
        for alloc in sorted(allocs, key=lambda alloc: int(alloc["CreateIndex"]), reverse=True)
    ]  # fmt: skip
    header = ("ID", "Node ID", "Task Group", "Version", "Desired", "Status", "Created", "Modified")
    return columns([header, *rows])


def _version(alloc: Json) -> int:
    """Return an allocation's job version: a top-level field in lists, otherwise part of the embedded job."""
    version: int = alloc["JobVersion"] if "JobVersion" in alloc else (alloc.get("Job") or {}).get("Version", 0)
    return version
