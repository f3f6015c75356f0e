"""One table of what each feature costs: the commands, the web pages, `/metrics`, a reload, the rules and the dashboards.

docs/reference/measurements.md has the table and the method. SEED draws another cluster and history.
Run: `python -m tests.bench.features_bench [JOBS JOBS]`.
"""

import html
import multiprocessing
import os
import re
import sys
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import NamedTuple

from tests.bench.features import costs, nomad
from tests.bench.features.costs import Row, row_of
from tests.bench.features.installation import Installation
from tests.bench.features.monitoring import monitoring_rows
from tests.bench.features.nomad import DOWN_JOB, HEALTHY_JOB
from tests.bench.figures import AGAINST, figure, progress, sized
from tests.bench.servers import real_nomad
from tests.unpacking import LAST_RELEASE

JOBS = sized((500, 5_000), (40,))
JOBS_OF_A_SCRAPED_CLIENT = 10
SEED = int(os.environ.get("SEED") or 1)
RELEASE = sized(AGAINST or LAST_RELEASE, "")
NOMAD = "`nomad job status`"
MERGE = "--merge-prometheus prometheus.yml --merge-alertmanager alertmanager.yml"
GRAFANA = "--grafana {grafana} --token-file grafana.token --datasource Nomad"


class Feature(NamedTuple):
    """*given* has the words of a command, or the path of a request. The output must contain *expected*."""

    name: str
    given: str
    expected: str
    baseline: str = RELEASE


COMMANDS = (
    Feature("`why JOB`", f"why {DOWN_JOB}", "has been down", NOMAD),
    Feature("`why`", "why", DOWN_JOB, NOMAD),
    Feature("`ok-to-stop SERVER`", "ok-to-stop s1", "the quorum needs 1", NOMAD),
    Feature("`ok-to-stop CLIENT`", "ok-to-stop c7", "Asked cluster", NOMAD),
    Feature("`top`", "top", "s1", NOMAD),
    Feature("`report`", "report", "Report for", NOMAD),
    Feature("`report` of 400 days as CSV", "report --since 399d --format csv", HEALTHY_JOB, NOMAD),
    Feature("`silence --job`", f"silence --job {HEALTHY_JOB} --for 1h --comment test", "Silenced", NOMAD),
    Feature("`silence list`", "silence list", HEALTHY_JOB, NOMAD),
    Feature("`runbook`", "runbook NomadJobDown", "# NomadJobDown", NOMAD),
    Feature("`recovery-plan`", "recovery-plan", "No plan", NOMAD),
    Feature("`metrics search`", "metrics search raft", "nomad_raft"),
    Feature("`alert list`", "alert list", "NomadJobDown"),
    Feature("`alert test`", "alert test --no-wait", "sent OutriderTest"),
    Feature("`check`", "check", "checked"),
    Feature("`build`", "build -f listed.yaml -o listed", "next:"),
    Feature("`build` with a merge", f"build -f listed.yaml -o merge {MERGE}", "merge/merged"),
    Feature("`configure`", "configure -f {new}", "outrider build"),
    Feature("`deploy --dry-run`", "deploy -f {new} --dry-run --webhook {nomad}", "This is a dry run"),
    Feature("`discovery write`", "discovery write -f discovered.yaml -o {new} --once", "wrote"),
    Feature("`dashboards build`", "dashboards build -o {new}", "new/dashboards"),
    Feature("`dashboards import`", f"dashboards import {GRAFANA}", "0 changed"),
)
REQUESTS = (
    Feature("`/`", "/", DOWN_JOB),
    Feature("`/jobs`", "/jobs", "worst first"),
    Feature("`/jobs` with a search", f"/jobs?q={HEALTHY_JOB}", f"{HEALTHY_JOB}</b>"),
    Feature("`/job`", f"/job?namespace=default&job={HEALTHY_JOB}", "Down for"),
    Feature("`/agents`", "/agents", "s1", ""),
    Feature("`/week`", "/week", "</html>", ""),
    Feature("`/runbooks/ALERT.md`", "/runbooks/NomadJobDown.md", "First look"),
    Feature("`/report`", "/report?since=7d", HEALTHY_JOB),
    Feature("`/report` of 400 days", "/report?since=399d", HEALTHY_JOB, ""),
    Feature("`/metrics`", "/metrics", "outrider_job_running{"),
)


def command_rows(ours: Installation, theirs: Installation | None) -> Iterator[tuple[str, Row]]:
    status = [str(Path(real_nomad()).absolute()), "job", "status", HEALTHY_JOB]
    for name, given, expected, baseline in sized(COMMANDS, COMMANDS[:2]):
        progress(f"timing {name} with {ours.jobs} jobs")
        if baseline == NOMAD:
            other = partial(costs.of_command, status, ours.folder, ours.environment, "Allocations")
        else:
            other = theirs and partial(theirs.command_cost, given, expected)
        yield name, row_of(partial(ours.command_cost, given, expected), baseline, other)


def request_rows(ours: Installation, theirs: Installation | None) -> Iterator[tuple[str, Row]]:
    link = html.unescape(re.search(rf'href="(incident\?[^"]*{DOWN_JOB}[^"]*)"', ours.get("/"))[1])
    for name, path, expected, baseline in (Feature("`/incident`", f"/{link}", DOWN_JOB, ""), *REQUESTS):
        progress(f"timing {name} with {ours.jobs} jobs")
        other = partial(theirs.request_cost, path, expected) if baseline else None
        yield name, row_of(partial(ours.request_cost, path, expected), baseline, other)
    progress("timing a reload")
    yield "a reload", row_of(ours.reload_cost, RELEASE, theirs and theirs.reload_cost)


def rows_of(jobs: int, folder: Path) -> dict[str, Row]:
    """Return the cost of each feature for a cluster with so many *jobs*."""
    with ExitStack() as stack:
        progress(f"starting Nomad's mock and `serve` with {jobs} jobs")
        context = multiprocessing.get_context("spawn")
        addresses = context.Queue()
        mock = context.Process(target=nomad.serve, args=(jobs, SEED, addresses), daemon=True)
        mock.start()
        stack.callback(mock.kill)
        address = addresses.get(timeout=300)
        commits = dict.fromkeys(("", RELEASE))
        sides = [Installation(folder / f"of-{commit}", commit, address, jobs) for commit in commits]
        for side in sides:
            side.write_past(SEED)
            stack.enter_context(side.running())
        for side in sides:
            side.wait_for("/metrics", "outrider_job_running{")
        sides[0].wait_for("/metrics", 'outrider_alert_firing{alertname="NomadJobDown"')
        time.sleep(sized(30, 0))  # `serve` writes all jobs to the history after its first read.
        ours, theirs = sides[0], sides[1] if RELEASE else None
        rows = dict(command_rows(ours, theirs)) | dict(request_rows(ours, theirs))
        for side in sides:
            side.command_cost("build", "next:")
    built = {side.commit: side.folder / "generated" for side in sides}
    return rows | monitoring_rows(built, jobs // JOBS_OF_A_SCRAPED_CLIENT)


def table(small: dict[str, Row], large: dict[str, Row]) -> Iterator[str]:
    """Yield the lines of the table in Markdown."""
    yield "| feature | CPU in ms | growth | memory in MB | growth | ratio of CPU | baseline |"
    yield "|---" * 7 + "|"
    for name, of_large in large.items():
        rows = small[name], of_large
        first, last = (row.ours for row in rows)
        cells = (
            name,
            f"{1_000 * first.cpu_seconds:,.0f} to {1_000 * last.cpu_seconds:,.0f}",
            f"{last.cpu_seconds / first.cpu_seconds:.1f}" if first.cpu_seconds else "",
            f"{first.megabytes:,.0f} to {last.megabytes:,.0f}",
            f"{last.megabytes / first.megabytes:.1f}",
            " to ".join(f"{row.ours.cpu_seconds / row.theirs.cpu_seconds:.2f}" for row in rows if row.theirs),
            rows[0].baseline,
        )
        yield f"| {' | '.join(cells)} |"


def main() -> None:
    """Print the figures of each size, and the table."""
    counts = [int(jobs) for jobs in sys.argv[1:] or JOBS]
    # Both sizes run at once, so that the load of the machine does not distort the growth.
    with tempfile.TemporaryDirectory(prefix="features-") as folder, ThreadPoolExecutor() as threads:
        sizes = list(threads.map(rows_of, counts, (Path(folder, str(jobs)) for jobs in counts)))
    for jobs, rows in zip(counts, sizes, strict=True):
        for name, row in rows.items():
            word = re.sub(r"[^\w/]+", "_", name).strip("_")
            print(figure(f"features.{jobs}.{word}", row.ours.cpu_seconds, "s", row.theirs and row.theirs.cpu_seconds))
    print("\n".join(table(sizes[0], sizes[-1])))


if __name__ == "__main__":
    main()
