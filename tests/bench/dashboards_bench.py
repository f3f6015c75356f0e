"""What opening a dashboard over 6 h costs Prometheus, for 1,000 clients with 5,000 jobs and 20,000 allocations.

Measured are Cluster overview, Jobs and Job. The history holds the families that the dashboard reads and `up`, agents' and recording rules', with a fail-over, clients
that fall silent and alerts in it (`history.py`). promtool makes blocks of it, a real Prometheus serves them, and
every query of every panel and mark is asked one after the other, with Grafana's step on a page of 1,920 pixels. What is
told is the time that Prometheus itself counts for a query. The baseline of a query is one plain selector over the same
range, `up` of all targets; that of their sum is what is promised. A query without an answer fails the run.
With AGAINST=COMMIT, each query alternates with that commit's query, which is then the baseline. A different result is named.
Run: `python -m tests.bench.dashboards_bench [CLIENTS]`; prints `name value unit [baseline ratio]` lines.
"""

import re
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import requests

from alert_rules.choices.settings import ExpectedRegion, RuleSettings
from dashboards.cluster_overview import CLUSTER_OVERVIEW
from dashboards.job import JOB
from dashboards.jobs import JOBS
from dashboards.panel import Dashboard
from dashboards.preview.asking import specials
from dashboards.preview.model import GRID_WIDTH, read_board
from dashboards.preview.times import Range, steps
from dashboards.preview.variables import Chosen, in_query
from dashboards.render import render
from tests.bench.features.costs import cpu_seconds
from tests.bench.figures import AGAINST, figure, progress, sized, spread
from tests.bench.history import (
    CLIENTS,
    CLUSTER,
    NAMESPACE,
    PLAIN,
    RANGE_SECONDS,
    REGION,
    SCRAPE_SECONDS,
    SERVERS,
    write_history,
)
from tests.bench.history import JOB as ASKED_JOB
from tests.harness.monitoring import run_prometheus
from tests.tools import ROOT, Program, find

PAGE_PIXELS = 1_920
PROMISED_MS = {CLUSTER_OVERVIEW: 300.0, JOBS: 1_000.0, JOB: 1_000.0}
ROUNDS = sized(7, 1)
ANSWER_SECONDS = 60.0


@dataclass(frozen=True)
class Question:
    """One query as Grafana sends it; *step_seconds* is None for one that asks for the end of the range alone."""

    name: str
    expr: str
    step_seconds: float | None


@dataclass(frozen=True)
class Answer:
    """What Prometheus counted for a query, in milliseconds and samples, and the series of its result."""

    milliseconds: float
    samples: int
    series: frozenset[str]


def questions(
    dashboard: Dashboard, end: float, commit: str = "", options: Mapping[str, tuple[str, ...]] = frozendict()
) -> list[Question]:
    """Return what Grafana asks for *dashboard* over the 6 h before Unix seconds *end*, marks on the time lines too.

    *options* has the values of further variables, in which "All" is selected.
    """
    settings = RuleSettings(cluster=CLUSTER, regions=(ExpectedRegion(name=REGION, expected_servers=SERVERS),))
    show = ["git", "show", f"{commit}:compose/generated/dashboards/{dashboard.uid}.json"]
    text = subprocess.check_output(show, cwd=ROOT, text=True) if commit else render(dashboard, settings)
    board = read_board(dashboard.uid, text)
    shown = Range(end - RANGE_SECONDS, end, "now-6h", "now")
    values = {"cluster": CLUSTER, "region": REGION, "namespace": NAMESPACE, "job": ASKED_JOB, "alias": ""}
    chosen = {
        each.name: Chosen(each, (values[each.name],), (values[each.name],))
        for each in board.variables
        if each.name in values
    }
    for variable in board.variables:
        if variable.name in options:
            chosen[variable.name] = Chosen(variable, options[variable.name], (), is_all=True)
    found = []
    for panel in board.panels:
        reckoned = steps(shown, panel.width, SCRAPE_SECONDS, PAGE_PIXELS)
        for target in panel.targets:
            expr = in_query(target.expr, chosen, specials(shown, reckoned))
            is_instant = target.is_instant or target.is_table
            name = f"{_word(panel.title)}.{target.ref}"
            found.append(Question(name, expr, None if is_instant else reckoned.interval_seconds))
    reckoned = steps(shown, GRID_WIDTH, SCRAPE_SECONDS, PAGE_PIXELS)
    for note in board.annotations:
        expr = in_query(note.expr, chosen, specials(shown, reckoned))
        found.append(Question(f"marks.{_word(note.name)}", expr, reckoned.interval_seconds))
    return found


def _word(title: str) -> str:
    return re.sub(r"\W+", "_", title.lower()).strip("_")


class Asking:
    """Asks the Prometheus on *port* of loopback about the 6 h before *end*."""

    def __init__(self, port: int, end: float) -> None:
        self._url = f"http://127.0.0.1:{port}/api/v1"
        self._end = end
        self._session = requests.Session()
        self._session.trust_env = False

    def ask(self, question: Question) -> Answer:
        """Return what one question cost. Raises RuntimeError with what Prometheus says to a bad one."""
        path, times = "query", {"time": self._end}
        if question.step_seconds is not None:
            step = question.step_seconds
            # Grafana's ranges begin and end on whole steps.
            start, end = (at // step * step for at in (self._end - RANGE_SECONDS, self._end))
            path, times = "query_range", {"start": start, "end": end, "step": step}
        sent = {"query": question.expr, "stats": "all", **times}
        body = self._session.post(f"{self._url}/{path}", data=sent, timeout=ANSWER_SECONDS).json()
        if body["status"] != "success":
            raise RuntimeError(f"{question.name}: {question.expr}: {body['error']}")
        stats = body["data"]["stats"]
        return Answer(
            stats["timings"]["execTotalTime"] * 1_000,
            stats["samples"]["totalQueryableSamples"],
            frozenset(map(str, body["data"]["result"])),
        )


@contextmanager
def prometheus_on(prometheus: Program, blocks: Path, folder: Path, *flags: str) -> Iterator[tuple[int, int]]:
    """Serve a copy of *blocks*; give its port and the process' id."""
    data = folder / f"data-{prometheus.version}"
    shutil.copytree(blocks, data)
    (folder / "empty.yml").write_text("global: {scrape_interval: 15s}\n")
    # Blocks stay as they are: compaction would run beside the queries.
    kept = [
        f"--storage.tsdb.{each}" for each in ("retention.time=10y", "min-block-duration=2h", "max-block-duration=2h")
    ]
    with run_prometheus(prometheus.path, folder / "empty.yml", data, flags=[*kept, *flags]) as server:
        yield server.port, server.process.pid


def measure(
    prometheus: Program, blocks: Path, folder: Path, asked: Sequence[Question], end: float, dashboard: Dashboard
) -> list[str]:
    """Print the figures of one Prometheus, and return the names of the questions that it had no answer to."""
    shown = Range(end - RANGE_SECONDS, end, "now-6h", "now")
    plain = Question("plain", PLAIN, steps(shown, GRID_WIDTH // 3, SCRAPE_SECONDS, PAGE_PIXELS).interval_seconds)
    with prometheus_on(prometheus, blocks, folder) as (port, pid):
        asking = Asking(port, end)
        first = {question.name: asking.ask(question) for question in (plain, *asked)}
        baseline = statistics.median(asking.ask(plain).milliseconds for _ in range(ROUNDS))
        before = cpu_seconds(pid)
        rounds = [[asking.ask(question).milliseconds for question in asked] for _ in range(ROUNDS)]
        cpu = (cpu_seconds(pid) - before) * 1_000 / ROUNDS
    start = f"{dashboard.uid}.{prometheus.version}"
    print(figure(f"{start}.plain_selector", baseline, "ms"))
    for place, question in enumerate(asked):
        times = [each[place] for each in rounds]
        print(figure(f"{start}.{question.name}", statistics.median(times), "ms", baseline))
    print(figure(f"{start}.queries", len(asked), "count"))
    print(figure(f"{start}.samples_read", sum(first[question.name].samples for question in asked), "count"))
    # Writing answers as JSON and collecting garbage are in it.
    print(figure(f"{start}.cpu", cpu, "ms"))
    print("\n".join(spread(f"{start}.sum", [sum(each) for each in rounds], "ms", PROMISED_MS[dashboard])))
    return [question.name for question in asked if not first[question.name].series]


def compare(
    prometheus: Program, blocks: Path, folder: Path, asked: Sequence[Question], end: float, dashboard: Dashboard
) -> list[str]:
    """Like `measure`, with the queries of the commit `AGAINST` as the baseline."""
    sides = [{each.name: each for each in side} for side in (asked, questions(dashboard, end, AGAINST))]
    start, sums, silent = f"{dashboard.uid}.{prometheus.version}", [0.0, 0.0], []
    with prometheus_on(prometheus, blocks, folder) as (port, _):
        asking, absent = Asking(port, end), Answer(0, 0, frozenset())
        for name in sides[0] | sides[1]:
            turns = [[asking.ask(side[name]) if name in side else absent for side in sides] for _ in range(ROUNDS)]
            ours, theirs = (statistics.median(each.milliseconds for each in side) for side in zip(*turns, strict=True))
            sums = [sums[0] + ours, sums[1] + theirs]
            print(figure(f"{start}.{name}", ours, "ms", theirs))
            if turns[0][0].series != turns[0][1].series:
                print(f"{name} has a different result in {AGAINST}")
            if name in sides[0] and not turns[0][0].series:
                silent.append(name)
    print(figure(f"{start}.sum", sums[0], "ms", sums[1]))
    return silent


def _panels_without_answer(asked: Sequence[Question], empty: Sequence[str]) -> set[str]:
    """The queries of a panel can exclude each other, so one answer is enough."""
    answered = {each.name.partition(".")[0] for each in asked if each.name not in empty}
    return {name.partition(".")[0] for name in empty} - answered


def main() -> int:
    """Print the figures for every Prometheus that is found."""
    clients = int(sys.argv[1]) if len(sys.argv) > 1 else sized(CLIENTS, 12)
    promtools, prometheuses = find("promtool"), find("prometheus")
    if not promtools or not prometheuses:
        print("neither promtool nor prometheus is found: `make tools` brings them", file=sys.stderr)
        return 1
    silent, run = set(), compare if AGAINST else measure
    for dashboard in PROMISED_MS:
        with tempfile.TemporaryDirectory() as name:
            folder = Path(name)
            progress(f"writing the history of {clients} clients for {dashboard.uid}")
            end = write_history(dashboard, clients, time.time(), promtools[0], folder / "blocks")
            asked = questions(dashboard, end)
            for each in sized(prometheuses, prometheuses[-1:]):
                progress(f"sending the {len(asked)} queries of {dashboard.uid} to {each}")
                empty = run(each, folder / "blocks", folder, asked, end, dashboard)
                silent |= {f"{each}: {panel}" for panel in _panels_without_answer(asked, empty)}
    for each in sorted(silent):
        print(f"no answer: {each}", file=sys.stderr)
    return int(bool(silent))


if __name__ == "__main__":
    sys.exit(main())
