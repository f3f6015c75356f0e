"""What the rule NomadJobDown costs Prometheus while 2,500 jobs are down: CPU seconds for one evaluation.

The rule reads every sample of the last day, so the cost grows with the length of the outage. The samples are written in
advance. `expression` is the query alone, and `rule` includes the texts of every alert.

Run: `python -m tests.bench.job_down_bench [MINUTES...]`.
"""

import json
import re
import signal
import sys
import tempfile
import time
import urllib.request
from pathlib import Path

from alert_rules.choices.settings import SHIPPED
from alert_rules.rule_set import rule_set
from tests.bench.figures import figure, progress, sized
from tests.harness.monitoring import run_prometheus
from tests.tools import find

JOBS, PROMISED_SECONDS, EVALUATIONS = sized(2_500, 5), 0.5, sized(4, 1)
INTERVAL_MS = sized(5_000, 200)
_ALERT = 'cluster="demo",region="global",alert="NomadJobDown"'
_RECORD = 'namespace="default",task_group="g",together="yes",argument="t",cause="Task t failed: exit code 1."'


def write_outage(folder: Path, minutes: int) -> None:
    """Store what one process exported during an outage of so many *minutes*."""
    records = (f'outrider_alert{{{_ALERT},{_RECORD},exported_job="job-{number}"}}' for number in range(JOBS))
    now = int(time.time())
    with (folder / "samples").open("w") as file:
        for series in (f"outrider_alert_judged_seconds{{{_ALERT}}}", *records):
            file.writelines(f"{series} {at} {at}\n" for at in range(now - 60 * minutes, now, 5))
        file.write("# EOF\n")
    made = find("promtool")[-1].run("tsdb", "create-blocks-from", "openmetrics", f"{folder}/samples", f"{folder}/data")
    assert not made.returncode, made.stderr


def cpu_seconds_after(port: int, evaluations: int) -> float:
    """Wait for the end of so many *evaluations*, and return the CPU time of Prometheus."""

    def read(name: str) -> float:
        with urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics", timeout=60) as answer:
            return float(re.findall(rf"^{name} (\S+)", answer.read().decode(), re.MULTILINE)[0])

    while read("prometheus_rule_group_duration_seconds_count") < evaluations:
        time.sleep(INTERVAL_MS / 5_000)
    return read("process_cpu_seconds_total")


def measure(prometheus: str, folder: Path, rule: dict) -> float:
    """Return the CPU seconds of one evaluation. The rule comes with a reload, so that no state of alerts is restored."""
    (folder / "rule.yml").write_text(
        json.dumps({"groups": [{"name": "g", "interval": f"{INTERVAL_MS}ms", "rules": [rule]}]})
    )
    (folder / "bench.yml").write_text("{}")
    with run_prometheus(prometheus, folder / "bench.yml", folder / "data") as server:
        (folder / "bench.yml").write_text("rule_files: [rule.yml]")
        server.process.send_signal(signal.SIGHUP)
        before, after = (cpu_seconds_after(server.port, count) for count in (1, 1 + EVALUATIONS))
    return (after - before) / EVALUATIONS


def main() -> None:
    """Print the figures for each Prometheus that is found."""
    rule = rule_set(SHIPPED).alert("NomadJobDown").document(SHIPPED.links, SHIPPED.dialect)
    for minutes in map(int, sys.argv[1:] or sized((10, 60), (2,))):
        with tempfile.TemporaryDirectory() as name:
            folder = Path(name)
            progress(f"writing an outage of {JOBS} jobs and {minutes} minutes")
            write_outage(folder, minutes)
            for prometheus in find("prometheus"):
                for what, each in (
                    ("expression", {"record": "down", "expr": f"count({rule['expr']})"}),
                    ("rule", rule),
                ):
                    title = f"job_down.{prometheus.version}.{minutes}_minutes.{what}"
                    progress(f"evaluating the {what} on {prometheus}")
                    print(figure(title, measure(prometheus.path, folder, each), "s", PROMISED_SECONDS), flush=True)


if __name__ == "__main__":
    main()
