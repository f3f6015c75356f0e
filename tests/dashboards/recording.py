"""What Prometheus stored during `scene.py`, as far as the dashboards read it, and a Prometheus that serves it again."""

import gzip
import json
from contextlib import contextmanager
from pathlib import Path

from alert_rules.queries.promql import resolve
from dashboards.panel import substituted
from dashboards.render import DASHBOARDS
from telemetry.apis.prometheus_api import Prometheus
from tests.bench.dashboards_bench import prometheus_on

FILE = Path(__file__).with_name("recording.json.gz")
STEP_SECONDS = 10
CLUSTER, WITHOUT_EXPORTER = "production", "without-exporter"
"""The cluster as it was recorded, and a copy without the exporter's series or the series recorded from them."""


def names():
    """Return the names of all series that panels, annotations and variables read."""
    queries = [series.expr for board in DASHBOARDS for panel in board.panels for series in panel.series]
    queries += [note.expr for board in DASHBOARDS for note in board.notes]
    queries += [choice.series for board in DASHBOARDS for choice in board.choices]
    return sorted({name for query in queries for name in resolve(substituted(query)).metrics})


def write(prometheus, start, moments):
    """Record from *start* to the last of *moments*, which are Unix seconds by name."""
    steps = range(int(start), int(max(moments.values())) + 1, STEP_SECONDS)
    series = []
    for name in names():
        for result in prometheus.query_range(name, steps[0], steps[-1], STEP_SECONDS):
            values = dict(result.points)
            series.append([result.labels, [f"{values[at]:.10g}" if at in values else None for at in steps]])
    last_steps = {name: max(at for at in steps if at <= moment) for name, moment in moments.items()}
    recording = {"start": steps[0], "moments": last_steps, "series": series}
    FILE.write_bytes(gzip.compress(json.dumps(recording).encode(), mtime=0))


@contextmanager
def replayed(prometheus, promtool, folder):
    """Yield a client of a Prometheus that has the recording, its start, and its moments."""
    recording = json.loads(gzip.decompress(FILE.read_bytes()))
    (folder / "samples").write_text("".join([*_samples(recording), "# EOF\n"]), "utf-8")
    made = promtool.run("tsdb", "create-blocks-from", "openmetrics", str(folder / "samples"), str(folder / "blocks"))
    assert 0 == made.returncode, made.stderr
    # A recording has no staleness markers: a series ends where its samples do.
    with prometheus_on(prometheus, folder / "blocks", folder, f"--query.lookback-delta={STEP_SECONDS - 1}s") as (
        port,
        _,
    ):
        yield Prometheus(f"http://127.0.0.1:{port}", timeout_seconds=60), recording["start"], recording["moments"]


def _samples(recording):
    for labels, values in recording["series"]:
        name = labels.pop("__name__")
        is_copied = "cluster" in labels and labels.get("role") != "exporter" and name != "outrider:job_missing"
        for each in (labels, *[labels | {"cluster": WITHOUT_EXPORTER}] * is_copied):
            text = ",".join(f"{label}={json.dumps(value, ensure_ascii=False)}" for label, value in each.items())
            for number, value in enumerate(values):
                if value is not None:
                    yield f"{name}{{{text}}} {value} {recording['start'] + number * STEP_SECONDS}\n"
