"""The changelog's upgrade steps, while a job's page and a warning on metrics are open: `make install-upgrade`.

The last release is merged into an operator's Prometheus and Alertmanager, and watches a real Nomad with ACLs and TLS.
Each receiver must get one "firing" before the upgrade, and one "resolved" with the same group key after the repair.
The exception is the team's page at the catch-all, which no longer gets it. `build --apply` must name that page.
"""

import os
import re
import sys
import tempfile
import time
from collections import defaultdict
from pathlib import Path
from typing import NamedTuple

import psutil
import requests

from compose.lab.local.receiver import read_records
from tests.drill import jobs
from tests.harness.versions import versions_line
from tests.install.premises import HOOK_SECONDS, Premises
from tests.install.year import Existing

PAGE = "NomadJobDown"
WARNING = "NomadFileDescriptorsLow"
EXPECTED = {(PAGE, "ops"), (PAGE, "shop"), (WARNING, "ops")}
"""Each alert with its receivers. The operator has a route for the job's team."""
MOVED = (PAGE, "ops")
QUIET_SECONDS = 160
"""Longer than two `group_interval`s of a warning, and than Prometheus takes to resend an alert twice."""


class Group(NamedTuple):
    alert: str
    receiver: str
    key: str


class Installation(Existing):
    def configure(self):
        super().configure()
        # With this threshold, the server is far from running out of descriptors.
        self.edit("rules", value={WARNING: {"share": 0.1}})

    def apply(self):
        done = self.site.run(f"build --apply {self.merges}")
        self.named = re.findall(
            r"This open page leaves its group at (\w+).*by hand\. (\w+):", done.stdout + done.stderr
        )


def statuses(site):
    """Return the statuses that each group of the two alerts has notified."""
    found = defaultdict(list)
    for record in read_records(site.record):
        notification = record.notification
        for alert in notification.alerts:
            name = alert.labels["alertname"]
            if name in {PAGE, WARNING}:
                found[Group(name, notification.receiver, notification.group_key)].append(alert.status)
    return dict(found)


def notified(site, status):
    return {(group.alert, group.receiver) for group, sent in statuses(site).items() if status in sent}


def firing_since():
    """Return the start of both alerts in Prometheus. A rule that lost its state has a later start."""
    alerts = requests.get("http://127.0.0.1:9090/api/v1/alerts", timeout=30).json()["data"]["alerts"]
    starts = {each["labels"]["alertname"]: each["activeAt"] for each in alerts if each["state"] == "firing"}
    return starts.get(PAGE), starts.get(WARNING)


def run_job(site, name, meta):
    script = f"while [ ! -e {site.folder}/{name} ]; do sleep 1; done; exit 1"
    body = jobs.with_job(jobs.job(name, command=("/bin/sh", "-c", script)), Datacenters=["*"], Meta=meta)
    site.put("/v1/jobs", jobs.with_task(body, LogConfig={"Disabled": True}))


def prove(installation):
    site = installation.site
    site.open("w1")
    run_job(site, "shop", {"outrider_team": "shop"})
    installation.install()
    print(versions_line("127.0.0.1:9090", "127.0.0.1:9093"))
    server = psutil.Process(site.table.get("s1").pid)
    soft_limit, hard_limit = server.rlimit(psutil.RLIMIT_NOFILE)
    server.rlimit(psutil.RLIMIT_NOFILE, (4 * server.num_fds(), hard_limit))
    installation.break_job("shop")
    site.until(lambda: notified(site, "firing") == EXPECTED, "the page and the warning")
    groups = list(statuses(site))
    starts = firing_since()
    time.sleep(2 * HOOK_SECONDS)  # Alertmanager must repeat a request that a reload interrupts.

    installation.upgrade()
    assert [MOVED] == [(alert, receiver) for receiver, alert in installation.named]
    time.sleep(QUIET_SECONDS)
    assert {group: ["firing"] for group in groups} == statuses(site), statuses(site)
    assert starts == firing_since(), (starts, firing_since())

    server.rlimit(psutil.RLIMIT_NOFILE, (soft_limit, hard_limit))
    installation.repair_job("shop")
    site.until(lambda: notified(site, "resolved") == EXPECTED - {MOVED}, "both alerts resolve")
    wanted = {group: ["firing"] if group[:2] == MOVED else ["firing", "resolved"] for group in groups}
    assert wanted == statuses(site), statuses(site)
    print(f'ok: {len(groups)} groups got one "firing"; one was named as moved, and the others got one "resolved"')


def main(nomad):
    if os.getppid() != 1:
        sys.exit("run it with `make install-upgrade`, whose namespaces end every process and mount")
    # Short, because the path of the Task API's socket may have 108 bytes.
    folder = Path(tempfile.mkdtemp(prefix="u", dir="/tmp"))
    folder.chmod(0o755)
    print(f"the logs stay in {folder}", flush=True)
    prove(Installation(Premises(folder, nomad)))


if __name__ == "__main__":
    main(Path(sys.argv[1]).resolve())
