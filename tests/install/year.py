"""A year of routine work on a real Nomad: during and after each step a job breaks, and must page in time.

`make year` runs it with `outrider deploy` and with an existing Prometheus. The year begins with the upgrade from the last
release and ends with the removal; the seed orders the steps between.
"""

import argparse
import json
import os
import random
import signal
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path

import requests

from compose.install.builder.document import Document
from compose.lab.drill import jobs
from compose.lab.local.receiver import read_records
from telemetry.shared.nomad_version import is_older
from tests import tools
from tests.harness.monitoring import run_alertmanager, run_prometheus
from tests.install.existing import ALERTMANAGER, PROMETHEUS
from tests.install.premises import HOOK, HOSTS, Premises
from tests.integration.test_check import OF_THE_MACHINE

STEPS = ("threshold", "rotate", "add_client", "replace_server", "drain", "kill", "quorum")
PROMISES = {"NomadJobDown": 60, "NomadQuorumLost": 27}
COPY_DOWN = {"OutriderPrometheusDown", "OutriderAlertmanagerDown", "OutriderExporterDown"}
TRUE_WARNINGS = {
    "upgrade": {*COPY_DOWN, "OutriderJobsUnwatched"},  # The new rules see the old `serve`.
    "replace_server": {"NomadQuorumAtRisk"},
    "drain": COPY_DOWN,
    "kill": {*COPY_DOWN, "NomadClientDown"},
}
"""The warnings that may fire in each step."""


class Year:
    """The steps that both installations share, and the judge."""

    def __init__(self, site):
        self.site, self.faults, self.repairs, self.wrong = site, {}, {}, []
        self.began = [(0.0, "install")]

    def live(self, steps):
        names = [f"{when}-{step}" for step in steps for when in ("during", "after")]
        for name in names:
            script = f"while [ ! -e {self.site.folder}/{name} ]; do sleep 1; done; exit 1"
            body = jobs.with_job(jobs.job(name, command=("/bin/sh", "-c", script)), Datacenters=["*"])
            self.site.put("/v1/jobs", jobs.with_task(body, LogConfig={"Disabled": True}))
        self.install()
        self.site.until(lambda: {each["Status"] for each in self.site.get("/v1/deployments")} == {"successful"}, "jobs")
        time.sleep(20)  # A job pages only if it has served.
        for step in steps:
            print(f"=== {step} at {time.strftime('%T')}", flush=True)
            self.began.append((time.time(), step))
            self.break_job(f"during-{step}")
            getattr(self, step)()
            self.break_job(f"after-{step}")
            self.repair_job(f"during-{step}")
            self.expect_findings(set())
            self.repair_job(f"after-{step}")
        self.site.until(lambda: all(self.times(key, "resolved") for key in self.faults), "all pages are resolved")
        before = len(self.notified())
        self.remove()
        time.sleep(40)  # longer than Alertmanager's default group_wait
        self.wrong += [f"{key} after the removal" for _, key, _ in self.notified()[before:] if key[0] == "Watchdog"]

    def break_job(self, name):
        (self.site.folder / name).touch()
        self.faults["NomadJobDown", name] = time.time()

    def repair_job(self, name):
        self.site.until(lambda: self.times(("NomadJobDown", name), "firing"), f"{name} pages")
        (self.site.folder / name).unlink()
        self.repairs["NomadJobDown", name] = time.time()

    def notified(self):
        return [
            (record.received_at, (alert.labels["alertname"], alert.labels.get("exported_job", "")), alert)
            for record in read_records(self.site.record)
            for alert in record.notification.alerts
        ]

    def times(self, key, status):
        return [at for at, its, alert in self.notified() if (its, alert.status) == (key, status)]

    def expect_findings(self, wanted):
        """`check` must put one of *wanted* first, or find nothing. A change gets a few scrapes to show."""
        for _ in range(3):
            said = json.loads(self.site.run("check --json", must_succeed=False).stdout)["findings"]
            found = [each for each in said if each["check"] not in OF_THE_MACHINE]
            if {each["check"] for each in found[:1]} == wanted:
                return
            time.sleep(10)
        self.wrong.append(
            f"check: expected {wanted or 'nothing'}, got {[(each['place'], each['seen']) for each in found]}"
        )
        print(self.wrong[-1], flush=True)

    def judge(self):
        for key, began in self.faults.items():
            fired, ended = self.times(key, "firing"), self.times(key, "resolved")
            seconds = min(fired, default=float("inf")) - began
            print(*key, f"paged after {seconds:.0f} s; {len(fired)} firing, {len(ended)} resolved")
            if not 0 < seconds <= PROMISES[key[0]]:
                self.wrong.append(f"{key} paged after {seconds:.0f} s")
            if not ended or min(ended) < max([self.repairs.get(key, float("inf")), *fired]):
                self.wrong.append(f"{key} was not resolved, or too early")
        for at, key, alert in self.notified():
            if key not in self.faults and alert.status == "firing":
                step = max(each for each in self.began if each[0] <= at)[1]
                print(f"{key[0]} during {step}")
                if alert.labels["severity"] != "warning" or key[0] not in TRUE_WARNINGS.get(step, ()):
                    self.wrong.append(f"false alert {key} during {step}: {alert.annotations}")
        print(*self.wrong, sep="\n", flush=True)

    def edit(self, *path, value):
        document = Document(self.site.file.read_text())
        document.put(*path, value=value)
        self.site.file.write_text(document.edited())

    def threshold(self):
        self.edit("rules", value={"NomadCommitSlow": {"limit": "900ms"}, "NomadClientDown": {"for": "2m"}})
        self.apply()

    def rotate(self):
        self.site.renew("cli", "cli")
        self.site.renew("w1", "client")
        self.site.table.signal("w1", signal.SIGHUP)
        time.sleep(3)
        # Nomad loses its HTTP port if it forks a task during the reload.
        if "failed to start HTTP listener" in (self.site.folder / "logs/w1.log").read_text():
            self.site.table.signal("w1", signal.SIGKILL)
            self.site.table.restart("w1")
        self.rotate_secrets()

    def add_client(self):
        self.site.start("w2")
        self.site.until(lambda: self.site.node("w2").get("Status") == "ready", "w2 is ready")
        time.sleep(20)  # for the discovery

    def replace_server(self):
        site = self.site

        def voters():
            return {
                each["Node"][:2] for each in site.get("/v1/operator/raft/configuration")["Servers"] if each["Voter"]
            }

        site.start("s4")
        site.until(lambda: "s4" in voters(), "s4 votes")
        site.table.stop(["s1"])
        site.until(lambda: site.put("/v1/agent/force-leave?node=s1.global", {}) and "s1" not in voters(), "s1 has left")
        site.until(lambda: 'server="s4"' in self.exported(), "serve watches s4 without being told")
        self.configure()
        self.apply()

    def quorum(self):
        site, key = self.site, ("NomadQuorumLost", "")
        # Without a leader, Nomad learns of no failure. So the job's page is open when the quorum is lost.
        site.until(lambda: self.times(("NomadJobDown", "during-quorum"), "firing"), "the job pages")
        self.faults[key] = time.time()
        for name in ("s2", "s3"):
            site.table.signal(name, signal.SIGKILL)
        site.until(lambda: self.times(key, "firing"), "the quorum pages")
        self.repairs[key] = time.time()
        for name in ("s2", "s3"):
            site.table.restart(name)
        site.until(lambda: self.times(key, "resolved"), "the quorum is back")


class Deployed(Year):
    """One copy of the last release becomes two copies with a login and TLS."""

    clients, steps = ("c1", "c2", "w1"), STEPS

    def install(self):
        self.configure()
        self.edit(
            "deploy", value={name: {"program": f"/opt/{name}/bin/{name}"} for name in ("prometheus", "alertmanager")}
        )
        self.site.run(f"deploy -y --no-grafana --program {self.site.program} --webhook {HOOK}")

    def configure(self):
        self.site.run("configure")

    def upgrade(self):
        site, files = self.site, self.site.renew("ports", "client")
        site.release = "new"
        for name, path in {"cert_file": files.certificate, "key_file": files.key, "ca_file": files.ca}.items():
            self.edit("deploy", name, value=str(path))
        site.run(f"deploy -y --copies 2 --login --program {site.program}")
        for url in ("http://{}:4650/metrics", "https://{}:9090/api/v1/rules", "https://{}:9093/api/v2/silences"):
            assert 401 == requests.get(url.format(HOSTS["c1"]), verify=files.ca, timeout=30).status_code

    def copies(self):
        """Return the restarts of each running allocation's tasks."""
        running = (each for each in self.site.get("/v1/job/outrider/allocations") if each["ClientStatus"] == "running")
        return {each["ID"]: {name: task["Restarts"] for name, task in each["TaskStates"].items()} for each in running}

    def apply(self, options=""):
        before = self.copies()
        assert "~ reload" in self.site.run(f"deploy -y {options}").stdout
        assert before == self.copies()

    def exported(self):
        login = "outrider", (self.site.folder / "outrider-password").read_text().strip()
        return requests.get(f"http://{HOSTS['c1']}:4650/metrics", auth=login, timeout=30).text

    def rotate_secrets(self):
        self.site.renew("ports", "client")
        (self.site.folder / "outrider-password").write_text(os.urandom(12).hex())
        self.apply(f"--webhook {HOOK}?rotated")

    def drain(self):
        path = f"/v1/node/{self.site.node('c1')['ID']}/drain"
        self.site.put(path, {"DrainSpec": {"Deadline": 60 * 10**9}})
        began = time.time()
        self.site.until(lambda: len(self.copies()) == 1, "one copy has stopped")
        self.expect_findings({"monitoring-job"})
        self.site.until(
            lambda: max(self.times(("OutriderPrometheusDown", ""), "firing"), default=0) > began,
            "the other copy reports it",
        )
        self.site.put(path, {"DrainSpec": None, "MarkEligible": True})
        self.returns()

    def kill(self):
        self.site.table.signal("c1", signal.SIGKILL)
        self.site.until(lambda: self.site.node("c1")["Status"] == "down", "c1 is down")
        self.expect_findings({"monitoring-job"})
        assert requests.get(f"http://{HOSTS['c1']}:4650/healthz", timeout=30).ok, "serve sees without its agent"
        self.site.table.restart("c1")
        self.returns()

    def returns(self):
        self.site.until(lambda: len(self.copies()) == 2, "the copy returns by itself")
        assert "Nothing to change" in self.site.run("deploy").stdout

    def remove(self):
        self.site.run("deploy --destroy --delete-data -y")
        lists = ("/v1/jobs", "/v1/vars", "/v1/acl/policies", "/v1/acl/tokens", "/v1/volumes?type=host")
        self.site.until(lambda: "outrider" not in str([self.site.get(path) for path in lists]), "nothing is left")


class Existing(Year):
    """The operator's Prometheus and Alertmanager run on no client, so the step `kill` hits `serve`."""

    clients, steps = ("w1",), tuple(each for each in STEPS if each != "drain")
    merges = "--merge-prometheus prometheus.yml --merge-alertmanager alertmanager.yml"

    def install(self):
        folder, self.running, self.theirs = self.site.folder, ExitStack(), {}
        for name, text, run, port in (
            ("prometheus", PROMETHEUS, run_prometheus, 9090),
            ("alertmanager", ALERTMANAGER, run_alertmanager, 9093),
        ):
            file = folder / f"{name}.yml"
            self.theirs[file] = text.format(prometheus=9090, alertmanager=9093, receiver=9095)
            file.write_text(self.theirs[file])
            self.running.enter_context(run(tools.find(name)[-1].path, file, folder / name, port))
        time.sleep(65)  # `configure` needs the first scrape.
        self.configure()
        self.serve()
        self.apply()

    def configure(self):
        self.site.run(
            "configure --prometheus http://127.0.0.1:9090 --alertmanager http://127.0.0.1:9093 --create-token token"
        )

    def serve(self):
        self.site.table.stop(["serve"])
        self.site.table.start(
            "serve", [self.site.program, "serve", f"--file={self.site.file}", f"--state-dir={self.site.folder}/state"]
        )

    def apply(self):
        self.site.run(f"build --apply {self.merges}")

    def upgrade(self):
        self.site.release = "new"
        self.serve()
        self.apply()

    def exported(self):
        return requests.get("http://127.0.0.1:4650/metrics", timeout=30).text

    def rotate_secrets(self):
        [old] = (each for each in self.site.get("/v1/acl/tokens") if each["Type"] == "client")
        new = self.site.put("/v1/acl/token", {"Name": old["Name"], "Type": "client", "Policies": old["Policies"]})
        (self.site.folder / "token").write_text(new.value["SecretID"])
        self.site.ask(lambda api: api.delete(f"/v1/acl/token/{old['AccessorID']}"))

    def kill(self):
        self.site.table.signal("serve", signal.SIGKILL)
        self.serve()

    def remove(self):
        self.site.run(f"build --undo {self.merges}")
        assert self.theirs == {file: file.read_text() for file in self.theirs}


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("nomad", type=Path)
    parser.add_argument("kind", choices=["deploy", "existing"])
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--steps", nargs="*", choices=STEPS)
    given = parser.parse_args()
    if is_older(tools.find("alertmanager")[-1].version, "0.30"):
        sys.exit(f"cannot run: it needs Alertmanager 0.30 or newer; name its folder in ${tools.FOLDERS_VARIABLE}")
    if os.getppid() != 1:
        sys.exit("run it with `make year`, whose namespaces end every process and mount")
    kind = Deployed if given.kind == "deploy" else Existing
    steps = random.Random(given.seed).sample(kind.steps, len(kind.steps)) if given.steps is None else given.steps
    # Short, because the path of the Task API's socket may have 108 bytes.
    folder = Path(tempfile.mkdtemp(prefix="y", dir="/tmp"))
    folder.chmod(0o755)
    print(f"the logs stay in {folder}; steps: {steps}", flush=True)
    year = kind(Premises(folder, given.nomad.resolve()))
    try:
        year.site.open(*kind.clients)
        year.live(["upgrade", *steps])
    finally:
        year.judge()
    sys.exit(bool(year.wrong))


if __name__ == "__main__":
    main()
