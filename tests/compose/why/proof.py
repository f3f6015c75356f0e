"""Does `outrider why` name the right cause? Makes the random drill's failures on a live cluster with ACLs, and asks.

The jobs and their faults are those that `python -m tests.drill --random SEED` draws. A second generator swaps some faults for
kinds that the drill lacks, so the drill's own draws stay as they are. The truth is what was done, and what the tasks
told the drill's witness. Nothing is imported from `why`: the command's text is read as a person reads it.

Run as root: `python -m tests.compose.why.proof SEED [--nomad PROGRAM]`. One seed takes about six minutes.
"""

import argparse
import os
import random
import re
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections import Counter
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, replace
from pathlib import Path

import msgspec

from compose.lab.local.settings import default_agent_command
from compose.tools import TOOLS_FOLDER
from telemetry.shared.clock import SystemClock
from tests.drill.host import chroot_files
from tests.drill.nomad import version_of
from tests.drill.pause import Pause
from tests.drill.randomized import jobspec
from tests.drill.randomized.plan import draw
from tests.drill.randomized.record import CLIENTS, PRESTART, SIDECAR, Kind, Step
from tests.drill.randomized.run import abilities_of
from tests.drill.randomized.stage import EXPORTER, Stage, StageSettings
from tests.drill.randomized.steps import Steps
from tests.drill.randomized.witness import Witness

AIM = 19 / 20
PORTS = 24_600
HELD = 1e6
"""As the duration of a step: it lasts until the proof has asked."""
SETTLE_SECONDS, FAULT_SECONDS = 40.0, 55.0
OOM, NO_ROOM, CONSTRAINT, VARIABLE, ARTIFACT = ADDED = (
    "out of memory", "no room", "constraint", "missing variable", "failed artifact"
)  # fmt: skip
CRASHES = {Kind.CRASH_ONCE, Kind.CRASH, Kind.CRASH_BESIDE_SIDECAR, Kind.SIDECAR_CRASH}
FAILURES = {*CRASHES, Kind.PRESTART_HANGS, Kind.CHECK_FAILS, Kind.BAD_DEPLOY, Kind.REVERT}
READER = 'node {\n policy = "read"\n}\nnamespace "*" {\n capabilities = ["read-job", "read-logs"]\n}'


@dataclass(frozen=True)
class Truth:
    """What was done to a job. The line with the cause must begin with *title* and contain *detail*."""

    job: str
    done: str
    title: str
    detail: str


class OneServer(Stage):
    """The drill's cluster with one server, and with the exec driver for tasks that have a memory limit."""

    def _local_settings(self):
        return replace(super()._local_settings(), servers=1, chroot_files=chroot_files())


def broken(group, added, address):
    """Change the JSON of a *group* so that it fails in the way of *added*."""
    task = group["Tasks"][0]
    if added == OOM:
        task |= {"Driver": "exec", "Config": {"command": "/bin/tail", "args": ["/dev/zero"]}}
    elif added == NO_ROOM:
        task["Resources"] = {"CPU": 10, "MemoryMB": 4_000_000}
    elif added == CONSTRAINT:
        group["Constraints"] = [{"LTarget": "${meta.rack}", "Operand": "=", "RTarget": "r9"}]
    elif added == VARIABLE:
        text = '{{ with nomadVar "nomad/jobs" }}{{ .password }}{{ end }}'
        task["Templates"] = [{"EmbeddedTmpl": text, "DestPath": "local/settings"}]
    elif added == ARTIFACT:
        task["Artifacts"] = [{"GetterSource": f"{address}/v1/no-such-file"}]


class Proof:
    """One cluster, and the answers about it."""

    def __init__(self, seed, nomad, folder):
        self.version = version_of(nomad) if nomad else ""
        self.plan = draw(seed, 1_800.0, abilities_of(self.version))
        self.jobs = {job.key: job for job in self.plan.jobs}
        self.rng = random.Random(f"why {seed}")
        self.settings = StageSettings(directory=folder, ports=PORTS, tools=TOOLS_FOLDER.absolute(), nomad=nomad)
        self.pause = Pause(SystemClock())
        self.stage = OneServer(self.settings, self.pause, SystemClock())
        self.address = next(iter(self.stage.servers.values())).address
        self.witness = Witness(self.plan.jobs, self.settings.witness_ports, time.monotonic)
        self.steps = Steps(self.plan.jobs, self.stage, self.witness, self.request, time.monotonic, self.hold)
        self.added = {}
        self.healed = threading.Event()
        self.token = ""
        self.scores = []

    def request(self, job, release):
        body = jobspec.body(job, self.plan.jobs.index(job), release, self.settings.witness_ports)
        broken(body["Job"]["TaskGroups"][0], self.added.get(job.key), self.address)
        return jobspec.with_disconnect(body, has_block=True) if job.disconnects else body

    def hold(self, seconds):
        """Stand in for the drill's pause. The proof repairs all jobs at once, so a step does not wait to do that."""
        if seconds == HELD:
            self.healed.wait()

    @contextmanager
    def during(self, steps):
        self.healed.clear()
        held = (msgspec.structs.replace(step, seconds=HELD) for step in steps)
        threads = [threading.Thread(target=self.steps.perform, args=(step,), daemon=True) for step in held]
        for thread in threads:
            thread.start()
        try:
            yield
        finally:
            self.healed.set()
            for thread in threads:
                thread.join(120)

    def settle(self, kind):
        """Register or deploy every job, and wait until the tasks have run for a while."""
        began = time.monotonic()
        for key in self.jobs:
            self.steps.perform(Step(at=0, kind=kind, target=key))
        self.pause.until(lambda: not self.unsettled(began), 240)
        self.pause(SETTLE_SECONDS)
        for key in self.unsettled(began):
            print(f"left out, because it does not run before the fault: {key}")
        return [key for key in self.jobs if key not in self.unsettled(began)]

    def unsettled(self, since):
        young = {life.alloc for life in self.witness.lives() if life.start >= since}
        return [
            key
            for key, job in self.jobs.items()
            if any(
                len(young.intersection(self.witness.allocations(key, each.name))) < each.count for each in job.groups
            )
        ]

    def faults_of_jobs(self, keys):
        """Give each job one of its drawn failures, or one of the added kinds."""
        added = [each for each in ADDED if self.version or each != OOM]
        self.added = dict(zip(self.rng.sample(keys, len(added)), added, strict=True))
        steps = {key: Step(at=0, kind=Kind.DEPLOY, target=key) for key in self.added}
        for key in keys:
            drawn = [step for step in self.plan.steps if step.target == key and step.kind in FAILURES]
            # Every job can crash, and few have checks or sidecars. Rare kinds are preferred, so that all are tried.
            made = Counter(step.kind for step in steps.values())
            steps.setdefault(key, min(self.rng.sample(drawn, len(drawn)), key=lambda step: made[step.kind]))
        began = time.monotonic()
        with self.during(step for step in steps.values() if step.kind is not Kind.CRASH_ONCE):
            for step in steps.values():
                if step.kind is Kind.CRASH_ONCE:
                    self.witness.crash((step.target, step.group, step.part))
            self.pause(FAULT_SECONDS)
            self.ask_twice(lambda: [self.truth(step, began) for step in steps.values()])
            self.added = {}

    def truth(self, step, began):
        key = step.target
        if key in self.added:
            title, detail = {
                OOM: ("Out of memory", '"app"'),
                NO_ROOM: ("No room", "memory"),
                CONSTRAINT: ("No matching client", "${meta.rack} = r9"),
                VARIABLE: ("Missing variable", '"nomad/jobs"'),
                ARTIFACT: ("Failed download", "no-such-file"),
            }[self.added[key]]
            return Truth(key, self.added[key], title, detail)
        if step.kind in {Kind.BAD_DEPLOY, Kind.REVERT}:
            return Truth(key, Kind.BAD_DEPLOY.value, "New version", "code 3")
        if step.kind is Kind.CHECK_FAILS:
            return Truth(key, step.kind.value, "Failing check", f'"{step.part}"')
        hangs = any(life.job == key and life.task == PRESTART and life.start > began for life in self.witness.lives())
        if step.kind is Kind.PRESTART_HANGS and hangs:
            return Truth(key, step.kind.value, "Unfinished prestart task", f'"{PRESTART}"')
        # Without a replacement, the drill's hanging prestart task ends with the crash that was to bring one.
        done = step.kind if step.kind in CRASHES else Kind.CRASH
        return Truth(key, done.value, "Task failure", f'"{step.part}" exited with code 3')

    def faults_of_clients(self, keys):
        """Kill or pause one client, and drain another. A drain is a failure only for the jobs that need that client."""
        lost, drained = self.rng.sample(CLIENTS, 2)
        kind = self.rng.choice((Kind.CLIENT_KILLED, Kind.CLIENT_PAUSED))
        running = {
            alloc
            for key in keys
            for each in self.jobs[key].groups
            for alloc in self.witness.allocations(key, each.name)
        }
        lives = [
            life for life in self.witness.lives() if life.alloc in running and life.task not in {PRESTART, SIDECAR}
        ]
        truths = [
            Truth(key, kind.value, "Lost client", f'"{lost}"')
            for key in sorted({each.job for each in lives if each.client == lost})
        ]
        truths += [
            Truth(key, Kind.DRAIN.value, "Drained client", f'"{drained}"')
            for key in keys
            if self.jobs[key].client == drained
        ]
        with self.during([Step(at=0, kind=kind, target=lost)]):

            def is_lost():
                nodes = self.stage.ask(lambda api: api.get("/v1/nodes"))
                return any(node["Name"] == lost and node["Status"] != "ready" for node in nodes)

            assert self.pause.until(is_lost, 120), f"Nomad does not notice the loss of {lost}"
            with self.steps._drain(Step(at=0, kind=Kind.DRAIN, target=drained)):
                self.pause(FAULT_SECONDS + 15)
                print(self.why().stdout)
                self.ask_twice(lambda: truths)

    def ask_twice(self, truths):
        """Ask about every failure; then again after a garbage collection and a restart of `outrider serve`."""
        for truth in truths():
            self.score("live", truth)
        self.stage.ask(lambda api: api.put("/v1/system/gc", {}))
        self.stage.send(EXPORTER, signal.SIGKILL)
        self.stage.restart(EXPORTER)
        for truth in truths():
            self.score("after gc", truth)

    def why(self, *words):
        environment = {"NOMAD_ADDR": self.address, "NOMAD_TOKEN": self.token, "PATH": os.environ["PATH"]}
        command = [*default_agent_command(), "why", "--history", f"http://127.0.0.1:{PORTS + 7}", *words]
        return subprocess.run(command, env=environment, capture_output=True, text=True, check=False, timeout=120)

    def score(self, phase, truth):
        job = self.jobs[truth.job]
        done = self.why("--namespace", job.namespace, "--", job.name)
        line = "".join(re.findall(r"^(?:Cause|Earlier) +(.*)", done.stdout, re.MULTILINE))
        is_right = line.startswith(truth.title) and truth.detail in line
        self.scores.append((phase, truth.done, is_right))
        print(f"{'right' if is_right else 'WRONG'}  {phase:<8}  {truth.done:<32} {truth.job}: {line[:150]}", flush=True)
        if not is_right or os.environ.get("VERBOSE"):
            print(f"expected {truth}, in {job}\n{done.stdout}{done.stderr}", flush=True)

    def run(self):
        with ExitStack() as stack:
            self.witness.start()
            stack.callback(self.witness.stop)
            stack.callback(self.stage.close)
            self.stage.open()
            for name in ("prometheus", "alertmanager", "receiver"):
                self.stage.send(name, signal.SIGTERM)
            self.stage.ask(lambda api: api.put("/v1/acl/policy/reader", {"Name": "reader", "Rules": READER}))
            body = {"Type": "client", "Policies": ["reader"]}
            self.token = self.stage.ask(lambda api: api.put("/v1/acl/token", body))["SecretID"]
            self.faults_of_jobs(self.settle(Kind.REGISTER))
            # The failures of the first round stay in the history, and must not be blamed in the second.
            self.faults_of_clients(self.settle(Kind.DEPLOY))
        return self.scores


def main():
    """Print every answer and the score. The exit code is 1 below 19 of 20, before or after the garbage collection."""
    parser = argparse.ArgumentParser()
    parser.add_argument("seeds", type=int, nargs="+")
    parser.add_argument("--nomad", type=Path, help="a real Nomad; default: Outrider's agent")
    options, scores = parser.parse_args(), []
    for seed in options.seeds:
        with tempfile.TemporaryDirectory(prefix="why-") as folder, suppress(KeyboardInterrupt):
            Path(folder).chmod(0o755)
            scores += Proof(seed, options.nomad and options.nomad.absolute(), Path(folder)).run()
    asked, right = Counter(each[:2] for each in scores), Counter(each[:2] for each in scores if each[2])
    for phase, done in sorted(asked):
        print(f"{phase:<8}  {done:<32} {right[phase, done]} of {asked[phase, done]}")
    totals = {phase: [each[2] for each in scores if each[0] == phase] for phase in ("live", "after gc")}
    for phase, results in totals.items():
        print(f"{phase}: {sum(results)} of {len(results)} right")
    return int(not all(results and sum(results) >= AIM * len(results) for results in totals.values()))


if __name__ == "__main__":
    sys.exit(main())
