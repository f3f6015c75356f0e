"""The upgrade from the last release with `--notify`, with two `serve` processes, and from the relay: `make install-upgrade-ways`.

One job pages before the upgrade, one in the middle of it, and one afterwards. Each must have an open page until its
repair, and none after it. A page that comes more than once is printed.
"""

import os
import re
import sys
import tempfile
import time
from collections import defaultdict
from contextlib import ExitStack
from pathlib import Path

from compose.lab.local.receiver import read_records
from tests.install.premises import HOOK_SECONDS, Premises
from tests.install.upgraded import PAGE, run_job
from tests.install.year import Existing
from tests.integration.notification_fakes import fakes

JOBS = ("before", "during", "after")
QUIET_SECONDS = 90
"""Longer than a restarted `serve` holds back an end, so that a false one would arrive."""


class Merged(Existing):
    def statuses(self):
        """Return the statuses that each group has notified, by the job and the group's key."""
        found = defaultdict(list)
        for record in read_records(self.site.record):
            for alert in record.notification.alerts:
                if alert.labels["alertname"] == PAGE:
                    found[alert.labels["exported_job"], record.notification.group_key].append(alert.status)
        return found


class Pair(Merged):
    """The processes are upgraded one after the other."""

    addresses = ("127.0.0.1:4650", "127.0.0.1:4652")

    def configure(self):
        super().configure()
        self.edit("serve", "address", value=list(self.addresses))

    def serve(self):
        for address in self.addresses:
            self.restart(address)

    def restart(self, address):
        site, name = self.site, f"serve-{address[-4:]}"
        site.table.stop([name])
        options = f"--file={site.file}", f"--state-dir={site.folder}/{name}", f"--listen={address}"
        site.table.start(name, [site.program, "serve", *options])

    def begin_upgrade(self):
        self.site.release = "new"
        self.restart(self.addresses[0])

    def finish_upgrade(self):
        self.restart(self.addresses[1])
        self.apply()


class Relay(Merged):
    """It follows "From the relay" in docs/operate/upgrade.md."""

    def configure(self):
        super().configure()
        if self.site.release == "old":
            self.edit("delivery", value="relay")

    def begin_upgrade(self):
        site = self.site
        site.release = "new"
        text, count = re.subn(r"(?m)^delivery: relay.*\n", "", site.file.read_text())
        assert count == 1, text
        site.file.write_text(text)
        site.run("configure")
        self.serve()

    def finish_upgrade(self):
        self.apply()


class Notify(Existing):
    def install(self):
        self.running = ExitStack()
        self.service = self.running.enter_context(fakes())
        self.serve()

    def serve(self):
        site = self.site
        site.table.stop(["serve"])
        options = f"--notify=json://127.0.0.1:{self.service.http_port}/", f"--state-dir={site.folder}/state"
        site.table.start("serve", [site.program, "serve", *options], site.operator)

    def statuses(self):
        found = defaultdict(list)
        for request in self.service.to("/"):
            if title := re.match(r"(CRITICAL|RESOLVED): (\w+) ", request.body["title"]):
                found[title[2], ""].append("firing" if title[1] == "CRITICAL" else "resolved")
        return found

    def begin_upgrade(self):
        self.site.release = "new"
        self.serve()

    def finish_upgrade(self):
        """The restart is the only step."""


WAYS = {"notify": Notify, "pair": Pair, "relay": Relay}


def open_jobs(installation):
    return {job for (job, _), sent in installation.statuses().items() if sent[-1] == "firing"}


def page(installation, job):
    installation.break_job(job)
    installation.site.until(lambda: job in open_jobs(installation), f"{job} pages")
    time.sleep(2 * HOOK_SECONDS)  # A request that a restart or a reload interrupts must be repeated.


def prove(installation):
    site = installation.site
    site.open("w1")
    for job in JOBS:
        run_job(site, job, {})
    installation.install()
    time.sleep(45)  # A job pages only if it has served.
    page(installation, "before")
    installation.begin_upgrade()
    page(installation, "during")
    installation.finish_upgrade()
    page(installation, "after")
    time.sleep(QUIET_SECONDS)
    assert not any("resolved" in sent for sent in installation.statuses().values()), installation.statuses()

    for job in JOBS:
        (site.folder / job).unlink()
    site.until(lambda: not open_jobs(installation), "every page has its end")
    pages = {
        job: sum(sent.count("firing") for (its, _), sent in installation.statuses().items() if its == job)
        for job in JOBS
    }
    print(
        f"ok: no page or end was lost; pages: {', '.join(f'{count} {job}' for job, count in pages.items())} the upgrade"
    )


def main(nomad, way):
    if os.getppid() != 1:
        sys.exit("run it with `make install-upgrade-ways`, whose namespaces end every process and mount")
    # Short, because the path of the Task API's socket may have 108 bytes.
    folder = Path(tempfile.mkdtemp(prefix="u", dir="/tmp"))
    folder.chmod(0o755)
    print(f"the logs stay in {folder}", flush=True)
    prove(WAYS[way](Premises(folder, Path(nomad).resolve())))


if __name__ == "__main__":
    main(*sys.argv[1:])
