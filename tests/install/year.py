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
from compose.lab.local.receiver import read_records
from telemetry.shared.nomad_version import is_older
from tests import tools
from tests.drill import jobs
from tests.harness.monitoring import run_alertmanager, run_prometheus
from tests.install.deployed import processes
from tests.install.engine import IMAGES
from tests.install.existing import ALERTMANAGER, PROMETHEUS
from tests.install.premises import HOOK, HOSTS, Premises, in_chroot
from tests.integration.test_check import OF_THE_MACHINE

STEPS = ("threshold", "rotate", "add_client", "replace_server", "drain", "kill", "quorum", "move")
PROMISES = {"NomadJobDown": 60, "NomadQuorumLost": 27}
COPY_DOWN = "OutriderCopyDown"
PROGRAM_DOWN = {"OutriderPrometheusDown", "OutriderAlertmanagerDown", "OutriderExporterDown"}
TRUE_WARNINGS = {
    "upgrade": {COPY_DOWN, *PROGRAM_DOWN, "OutriderJobsUnwatched"},  # The new rules see the old `serve`.
    "replace_server": {"NomadQuorumAtRisk"},
    "drain": {COPY_DOWN},
    "move": {COPY_DOWN},
    "kill": {COPY_DOWN, "NomadClientDown"},
}
"""The warnings that may fire in each step."""


class Year:
    """The steps that both installations share, and the judge."""

    def __init__(self, site):
        self.site, self.faults, self.repairs, self.wrong = site, {}, {}, []
        self.began = [(0.0, "install")]

    def live(self, steps):
        names = [f"{when}-{step}" for step in steps for when in ("during", "after")]
        for name in (*names, "alone"):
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
        """`check` must find *wanted*, or nothing if that is empty. A change gets a few scrapes to show."""
        for _ in range(3):
            said = json.loads(self.site.run("check --json", must_succeed=False).stdout)["findings"]
            found = [each for each in said if each["check"] not in OF_THE_MACHINE]
            if wanted <= {each["check"] for each in found} and bool(found) == bool(wanted):
                return found
            time.sleep(10)
        self.wrong.append(
            f"check: expected {wanted or 'nothing'}, got {[(each['place'], each['seen']) for each in found]}"
        )
        print(self.wrong[-1], flush=True)
        return found

    def judge(self):
        for key, began in self.faults.items():
            fired, ended = self.times(key, "firing"), self.times(key, "resolved")
            seconds = min(fired, default=float("inf")) - began
            print(*key, f"paged after {seconds:.0f} s; {len(fired)} firing, {len(ended)} resolved")
            if not 0 < seconds <= PROMISES[key[0]]:
                self.wrong.append(f"{key} paged after {seconds:.0f} s")
            # Alertmanager must repeat a request that a stop or a reload has interrupted.
            answered = [at for at in fired if all(abs(at - each) > 0.5 for each in self.site.interrupted)]
            # The copy of the last release has no peer, so it and the first new copy can both page.
            if len(answered) > 1 and key[1] != "during-upgrade":
                self.wrong.append(f"{key} paged {len(fired)} times")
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
        programs = {
            name: {"image": image} if self.site.driver == "docker" else {"program": in_chroot(name)}
            for name, image in IMAGES.items()
        }
        self.edit("deploy", value=programs | {"copies": 1, "login": False})
        self.site.run(f"deploy -y --no-grafana {self.site.release_option} --webhook {HOOK}")

    def configure(self):
        self.site.run("configure")

    def upgrade(self):
        site, files = self.site, self.site.renew("ports", "client")
        site.release = "new"
        for name, path in {"cert_file": files.certificate, "key_file": files.key, "ca_file": files.ca}.items():
            self.edit("deploy", name, value=str(path))
        self.edit("deploy", "size", value="small")
        site.run(f"deploy -y --copies 2 --login {site.release_option}")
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
        site, began = self.site, time.time()
        path = self.stop_copy("c1")
        self.break_job("alone")
        self.repair_job("alone")
        for alert in (each for at, key, each in self.notified() if at > began and key[1] == "alone"):
            assert HOSTS["c1"] not in alert.annotations["incident_url"]
            assert requests.get(alert.annotations["runbook_url"], verify=site.operator["NOMAD_CACERT"], timeout=30).ok
        assert "was not read" not in site.run("why -f outrider.yaml alone", must_succeed=False).stdout
        site.run("report -f outrider.yaml")
        site.put(path, {"DrainSpec": None, "MarkEligible": True})
        self.returns()
        self.warned("resolved", began)

    def move(self):
        site, began = self.site, time.time()
        site.start("c3")
        path = self.stop_copy("c2")
        site.run("deploy -y --second-client c3")
        site.put(path, {"DrainSpec": None, "MarkEligible": True})
        self.warned("resolved", began)

    def stop_copy(self, client):
        """Drain *client*, wait for the warning, and return the path that ends the drain."""
        path, began = f"/v1/node/{self.site.node(client)['ID']}/drain", time.time()
        self.site.put(path, {"DrainSpec": {"Deadline": 60 * 10**9}})
        self.site.until(lambda: len(self.copies()) == 1, "one copy has stopped")
        self.warned("firing", began)
        found = self.expect_findings({"monitoring-job"})
        if [each["weight"] for each in found] != ["warning"]:
            self.wrong.append(f"check: expected one warning about {client}, got {found}")
        return path

    def warned(self, status, since):
        self.site.until(lambda: max(self.times((COPY_DOWN, ""), status), default=0) > since, f"{COPY_DOWN} is {status}")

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
        for allocation, tasks in self.copies().items():
            used = {task: sum(each.memory_info().rss for each in processes(allocation, task)) >> 20 for task in tasks}
            print(f"resident MB: {used}; restarts: {tasks}")
        said = self.site.run("deploy --destroy -y").stdout
        assert ([], False) == ([*self.site.folder.glob("*/host_volumes/*/secrets/*")], "may still have" in said)
        self.site.run("deploy --destroy --delete-data -y")
        lists = ("/v1/jobs", "/v1/vars", "/v1/acl/policies", "/v1/acl/tokens", "/v1/volumes?type=host")
        self.site.until(lambda: "outrider" not in str([self.site.get(path) for path in lists]), "nothing is left")


class Existing(Year):
    """The operator's Prometheus and Alertmanager run on no client, so the step `kill` hits `serve`."""

    clients, steps = ("w1",), tuple(each for each in STEPS if each not in {"drain", "move"})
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
    parser.add_argument("--driver", choices=["docker", "exec"], default="docker")
    given = parser.parse_args()
    driver = given.driver if given.kind == "deploy" else "exec"
    if driver == "exec" and is_older(tools.find("alertmanager")[-1].version, "0.30"):
        sys.exit(f"cannot run: it needs Alertmanager 0.30 or newer; name its folder in ${tools.FOLDERS_VARIABLE}")
    if os.getppid() != 1:
        sys.exit("run it with `make year`, whose namespaces end every process and mount")
    kind = Deployed if given.kind == "deploy" else Existing
    steps = random.Random(given.seed).sample(kind.steps, len(kind.steps)) if given.steps is None else given.steps
    # Short, because the path of the Task API's socket may have 108 bytes.
    folder = Path(tempfile.mkdtemp(prefix="y", dir="/tmp"))
    folder.chmod(0o755)
    print(f"the logs stay in {folder}; steps: {steps}", flush=True)
    year = kind(Premises(folder, given.nomad.resolve(), driver))
    try:
        year.site.open(*kind.clients)
        year.live(["upgrade", *steps])
    finally:
        year.judge()
    sys.exit(bool(year.wrong))


if __name__ == "__main__":
    main()
