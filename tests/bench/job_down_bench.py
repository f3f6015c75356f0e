"""What the rule NomadJobDown costs Prometheus while 2,500 jobs are down: CPU seconds for one evaluation.

The rule reads every sample of the last day, so the cost grows with the length of the outage. The samples are written in
advance. `expression` is the named step and the query, and `rule` includes the texts of every alert. The first figure
is for a healthy region.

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
from urllib.parse import urlencode

from alert_rules.choices.settings import SHIPPED
from alert_rules.rule_set import NOMAD_FILE, rule_files, rule_set
from telemetry.alerting.alerts import WITH_PROMETHEUS
from telemetry.alerting.records import AlertRecord
from telemetry.relay.series import labels_of
from tests.bench.figures import figure, progress, sized
from tests.harness.monitoring import run_prometheus
from tests.places import PLACE
from tests.tools import find

JOBS, PROMISED_SECONDS, EVALUATIONS = sized(2_500, 5), 0.5, sized(4, 1)
INTERVAL_MS = sized(5_000, 200)
_ALERT = 'cluster="demo",region="global",alert="NomadJobDown"'
_TEXT = labels_of(
    AlertRecord("NomadJobDown", ("default", "job", "g"), 1, 1, cause="Task t failed: exit code 1.", argument="t"), PLACE
)[-1]
_RECORD = f'namespace="default",task_group="g",together="yes",text="{_TEXT}"'
_STEP = "outrider:open_jobs"


def write_outage(folder: Path, minutes: int) -> None:
    """Store what one process exported during an outage of so many *minutes*."""
    records = (f'outrider_alert{{{_ALERT},{_RECORD},exported_job="job-{number}"}}' for number in range(JOBS))
    labels = f'{_ALERT.replace("alert=", "alertname=")},{_RECORD},severity="critical"'
    steps = (f'{_STEP}{{{labels},exported_job="job-{number}"}}' for number in range(JOBS))
    write_samples(folder, minutes, (f"outrider_alert_judged_seconds{{{_ALERT}}}", *records, *steps))


def write_samples(folder: Path, minutes: int, names) -> None:
    """Store a sample for every 5 s of the last *minutes*."""
    now = int(time.time())
    with (folder / "samples").open("w") as file:
        for series in names:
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


def measure(prometheus: str, folder: Path, rules: list) -> float:
    """Return the CPU seconds of one evaluation. The rule comes with a reload, so that no state of alerts is restored."""
    (folder / "rule.yml").write_text(
        json.dumps({"groups": [{"name": "g", "interval": f"{INTERVAL_MS}ms", "rules": rules}]})
    )
    (folder / "bench.yml").write_text("{}")
    with run_prometheus(prometheus, folder / "bench.yml", folder / "data") as server:
        (folder / "bench.yml").write_text("rule_files: [rule.yml]")
        server.process.send_signal(signal.SIGHUP)
        before, after = (cpu_seconds_after(server.port, count) for count in (1, 1 + EVALUATIONS))
    return (after - before) / EVALUATIONS


def healthy_samples() -> int:
    """Return the samples that all rules on records read in one evaluation, in a region that was healthy for a day."""
    rules = [each["expr"] for group in rule_files(SHIPPED)[NOMAD_FILE]["groups"] for each in group["rules"]]
    judged = [f"outrider_alert_judged_seconds{{{_ALERT.replace('NomadJobDown', name)}}}" for name in WITH_PROMETHEUS]
    with tempfile.TemporaryDirectory() as name:
        folder, now, total = Path(name), time.time(), 0
        write_samples(folder, sized(1_440, 2), judged)
        (folder / "bench.yml").write_text("{}")
        with run_prometheus(find("prometheus")[-1].path, folder / "bench.yml", folder / "data") as server:
            for expr in (each for each in rules if re.search("outrider_alert|outrider:open_", each)):
                answer = server.get("/api/v1/query?" + urlencode({"query": expr, "time": now, "stats": "all"}))
                total += json.loads(answer)["data"]["stats"]["samples"]["totalQueryableSamples"]
    return total


def main() -> None:
    """Print the figures for each Prometheus that is found."""
    rule = rule_set(SHIPPED).alert("NomadJobDown").document(SHIPPED.links, SHIPPED.dialect)
    [step] = [each.document(SHIPPED.dialect) for each in rule_set(SHIPPED).recording if each.record.name == _STEP]
    print(figure("job_down.healthy_day.samples_read", healthy_samples(), "samples", 100_000), flush=True)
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
                    print(
                        figure(title, measure(prometheus.path, folder, [step, each]), "s", PROMISED_SECONDS), flush=True
                    )


if __name__ == "__main__":
    main()
