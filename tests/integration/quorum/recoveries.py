"""Loses a quorum for good, follows the printed plan word for word, and looks for the jobs and variables."""

import json
import re
import subprocess

from tests.integration.quorum.lab import until

_STEP = re.compile(r"   on (?:\S+ \()?(\S+:\d+)\)?: (.*)")
NAMES = ("first", "second")


def fill(lab):
    for name in NAMES:
        task = {"Name": "app", "Driver": "raw_exec", "Config": {"command": "true"}}
        job = {"ID": name, "Type": "batch", "Datacenters": ["dc1"], "TaskGroups": [{"Name": "main", "Tasks": [task]}]}
        lab.put("/v1/jobs", {"Job": job})
        until(lambda name=name: lab.put(f"/v1/var/{name}", {"Path": name, "Items": {"secret": name}}), 30, "variable")
    for each in lab.servers:
        # A follower of Nomad 1.4 to 1.8 fetches its key files some time after the start.
        until(lambda each=each: lab.api(each).get(f"/v1/var/{NAMES[-1]}", stale=True), 60, f"variable on {each}")


def follow(lab, text, folder):
    """Run each command of the plan. The lab stands in for systemd."""
    unit = "nomad" if lab.settings.nomad else "outrider-agent"
    for address, line in _STEP.findall(text):
        name = lab.server_at(address)
        for command in line.split(" && "):
            if command == f"systemctl stop {unit}":
                lab.cluster.end([name])
            elif command == f"systemctl start {unit}":
                lab.cluster.restart(name)
            else:
                assert "systemctl" not in command, "the plan names the wrong unit"
                filled = command.replace("DATA_DIR", str(lab.data(name)))
                done = subprocess.run(filled, shell=True, cwd=folder, capture_output=True, text=True, check=True)
                if "nks.json" in command and re.search(r"\(Nomad 1\.[4-8]\.", text):
                    assert "nks.json" in done.stdout, f"{name} has no key file"


def recover(lab, *, moves, restarts=False):
    """Lose the leader and enough others, or move every server. Return the plan. The survivors may restart first."""
    until(lab.is_whole, 90, "healthy cluster")
    fill(lab)
    folder = lab.settings.directory / "operator"
    folder.mkdir()

    def refuses(reason, *words):
        done = lab.outrider("recovery-plan", *words, cwd=folder)
        assert (1, True) == (done.returncode, reason in done.stderr), done.stdout + done.stderr

    refuses("has a leader", "--lost", lab.servers[0])
    leader = lab.cluster.leader()
    lost = [] if moves else sorted(lab.servers, key=lambda each: each != leader)[: len(lab.servers) // 2 + 1]
    for name in lost or lab.servers:
        lab.kill(name)
    if moves:
        lab.move(lab.servers, 5)
        for name in lab.servers:
            lab.heal(name)
    for name in lab.present * restarts:
        lab.restart(name)
    for name in lab.present:
        until(
            lambda name=name: lab.api(name).get("/v1/status/leader", stale=True).value == "", 30, "loss of the leader"
        )
    words = [word for name in lost for word in ("--lost", name)]
    if restarts:
        # A restarted server has forgotten the names of the others, and the refusal lists their addresses.
        listed = re.findall(r"127[\d.]+:\d+", lab.outrider("recovery-plan", "--lost", "unknown", cwd=folder).stderr)
        words = [word for each in set(listed) if lab.server_at(each) in lost for word in ("--lost", each)]
        words += [word for name in lab.present for word in ("--address", lab.connection(name).address)]
    elif lost:
        refuses(f"{lost[0]} refuses connections", *words[2:])
        refuses("is not lost", *words, "--lost", lab.present[0])
    else:
        words = [word for name in lab.servers for word in ("--address", lab.connection(name).address)]
    assert [] == list(folder.iterdir())
    done = lab.outrider("recovery-plan", *words, cwd=folder)
    if asked := re.findall(r"--survivor (\S+):(\d+)=ID", done.stderr):
        for host, port in asked:
            raft_id = (lab.data(lab.server_at(f"{host}:{port}")) / "server/node-id").read_text()
            words.append(f"--survivor={host}:{port}={raft_id}")
        done = lab.outrider("recovery-plan", *words, cwd=folder)
    assert (0, "") == (done.returncode, done.stderr), done.stderr
    assert len(lab.present) == len(json.loads((folder / "peers.json").read_text()))
    follow(lab, done.stdout, folder)
    assert lab.takes_writes(60), "no leader after the recovery"
    assert set(NAMES) == {each["ID"] for each in lab.get("/v1/jobs")}
    until(lambda: [*NAMES] == [lab.get(f"/v1/var/{each}")["Items"]["secret"] for each in NAMES], 30, "variables")
    for name in lost:
        lab.heal(name)
    until(lambda: all((lab.data(name) / "server/node-id").exists() for name in lost), 30, "new servers")
    until(lab.is_whole, 180, "whole cluster with new servers")
    return done.stdout
