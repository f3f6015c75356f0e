"""What the rules and the dashboards cost Prometheus. The targets are those of `rules_bench`."""

import shutil
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from pathlib import Path

from dashboards.render import DASHBOARDS
from tests.bench.dashboards_bench import Asking, Question, prometheus_on, questions
from tests.bench.features import costs
from tests.bench.features.costs import Cost, Row, row_of
from tests.bench.figures import progress, sized
from tests.bench.rules_bench import INTERVAL_SECONDS, SERVERS, Targets, is_warm, write_scrapes
from tests.harness.monitoring import run_prometheus
from tests.harness.waiting import wait_until
from tests.tools import find

MEASURED_SECONDS = sized(60.0, 0.1)
"""The slowest group of rules runs once in this time."""


def monitoring_rows(built: dict[str, Path], clients: int) -> dict[str, Row]:
    """*built* has the output of `outrider build` by commit. This code has the commit "", and comes first."""
    prometheus, targets, baseline = find("prometheus")[-1], Targets(), list(built)[-1]
    targets.start()
    read = (file for folder in built.values() for part in ("rules", "dashboards") for file in (folder / part).iterdir())
    targets.serve(clients, "".join(file.read_text() for file in read))
    progress(f"timing the rules for {clients} clients")
    with ExitStack() as stack, ThreadPoolExecutor() as threads:
        servers = []
        for folder in built.values():
            write_scrapes(folder, targets, clients)
            servers.append(stack.enter_context(run_prometheus(prometheus.path, folder / "bench.yml", folder / "data")))
        for server in servers:
            wait_until(partial(is_warm, server.port), 300, "a target is up, and every group was evaluated")
        ours, *theirs = threads.map(_interval_cost, [server.process.pid for server in servers])
    rows, end = {"rules and scrapes, each 5 s": Row(ours, baseline, *theirs)}, time.time()

    instances = (*(f"server-{each}" for each in range(SERVERS)), *(f"client-{each}" for each in range(clients)))
    options = {"instance": instances, "role": ("server", "client", "exporter")}
    # Without targets and rules, Prometheus spends its time only on the queries.
    with ExitStack() as stack:
        idle = {
            commit: stack.enter_context(prometheus_on(prometheus, folder / "data", folder))
            for commit, folder in built.items()
        }
        for dashboard in sized(DASHBOARDS, DASHBOARDS[:1]):
            progress(f"timing the dashboard {dashboard.view.name}")
            ours, *theirs = (
                partial(_queries_cost, pid, Asking(port, end), questions(dashboard, end, commit, options))
                for commit, (port, pid) in idle.items()
            )
            rows[f"dashboard {dashboard.view.name}"] = row_of(ours, baseline, *theirs)
    for folder in built.values():
        shutil.rmtree(folder)
    return rows


def _interval_cost(pid: int) -> Cost:
    cost = costs.of_process(pid, partial(time.sleep, MEASURED_SECONDS))
    return cost._replace(cpu_seconds=cost.cpu_seconds * INTERVAL_SECONDS / MEASURED_SECONDS)


def _queries_cost(pid: int, asking: Asking, asked: list[Question]) -> Cost:
    def ask() -> None:
        answers = [asking.ask(question) for question in asked]
        assert any(answer.series for answer in answers), "the dashboard shows nothing"

    return costs.of_process(pid, ask)
