"""A probe is a short batch job that reports what its task sees. With it come reads of a running allocation."""

import base64
import contextlib
import itertools
import json
import re
import subprocess
import time

from tests.agent.sequences import templates
from tests.agent.sequences.events import stream
from tests.harness.agents import ROOT
from tests.harness.waiting import wait_until

LINES = 12
_ARGUMENTS = ["a", 8080, -1, 1.5, 2.0, 1e21, 0.00001, True, ""]
_ARTIFACTS = [f"app.{kind}{part}" for kind in ("tar.gz", "zip") for part in ("", "//bin", "//bin/", "//b*")]
_LOGS = ["-stdout", "-stderr", "-stdout -verbose", "-stdout -tail -n 2", "-stderr -tail -c 3", "-stdout -task t"]
_COMMANDS = [
    *(f"logs {flags} {target}" for flags in _LOGS for target in ("@", "-job -group g fixed")),
    *(f"fs {flags} @ t/local/n" for flags in ("", "-H", "-verbose", "-tail -n 1", "-tail -c 4")),
    "fs -job -group g fixed t/local/n", "fs -stat @ absent", "fs @ t/secrets/x", "status -t {{.ClientStatus}} @", "checks -json @",
    *(f"exec {flags} cat local/n" for flags in ("@", "-i=false -t=false @", "-task t -e none @", "-job -group g fixed", "-task x @")),
]  # fmt: skip
_READS = [
    *(f"{what}&follow=false&offset={offset}&origin={origin}" for offset in (0, 3) for origin in ("start", "end")
      for what in ("logs/@?task=t&type=stdout", "logs/@?task=t&type=stderr", "stream/@?path=t/local/n")),
    *(f"{what}/@?path=absent" for what in ("ls", "stat", "cat", "stream")), "readat/@?path=absent&offset=1&limit=2",
    "readat/@?path=t/local/n&offset=2&limit=3",
]  # fmt: skip


def drawn(rng):
    """Return the arguments of `Prober.run`."""
    return {
        "user": rng.choice(["", "", "nobody", "daemon"]), "arguments": rng.sample(_ARGUMENTS, 2),
        "artifact": rng.choice(_ARTIFACTS) if rng.random() < 0.15 else "", "read": rng.choice(_READS),
        "command": rng.choice(_COMMANDS) if rng.random() < 0.4 else "", "lines": [templates.line(rng) for _ in range(LINES)],
    }  # fmt: skip


def _job(name, arguments, **fields):
    task = {"Name": "t", "Driver": "raw_exec", "Config": {"command": "/bin/sh", "args": arguments}, **fields}
    once = {"RestartPolicy": {"Attempts": 0}, "ReschedulePolicy": {"Attempts": 0}}
    return {"Job": {"ID": name, "Type": "batch", "TaskGroups": [{"Name": "g", "Tasks": [task], **once}]}}


class Prober:
    """Runs probes on one agent. *nomad* is the program whose commands it uses."""

    def __init__(self, agent, nomad, folder):
        self._agent, self._nomad, self._script = agent, nomad, str(folder / "probe.sh")
        services = [each | {"Provider": "nomad"} for each in templates.SERVICES]
        fixed = _job("fixed", ["-c", "seq 5 | tee local/n; seq 3 >&2; exec sleep 36000"])
        fixed["Job"]["TaskGroups"][0]["Services"] = services
        agent.put("/v1/var/nomad/jobs", {"Items": templates.ITEMS}).raise_for_status()
        agent.put("/v1/jobs", fixed).raise_for_status()
        self._fixed = self._allocation("fixed", "running")["ID"]
        wait_until(lambda: agent.get("/v1/service/fixed-db").json(), 60, "the services")

    def run(self, name, user="", arguments=(), artifact="", lines=(), read="", command=""):
        """Return the findings by subject."""
        files = [{"DestPath": f"local/{at}", "EmbeddedTmpl": templates.whole(each), "ChangeMode": "noop"} for at, each in enumerate(lines)]  # fmt: skip
        files.append({"DestPath": "local/new/file", "EmbeddedTmpl": "text"})
        got = [{"GetterSource": f"${{meta.files}}/{artifact}", "RelativeDest": "local/got"}] if artifact else None
        job = _job(name, [self._script, *arguments], User=user, Templates=files, Artifacts=got)
        self._agent.put("/v1/jobs", job, 120).raise_for_status()
        ended = self._allocation(name, "complete", "failed")
        events = ended["TaskStates"]["t"]["Events"]
        if any(each["Type"] == "Terminated" for each in events):
            found = dict(each.partition(":")[::2] for each in self._file(ended, "t/local/found").splitlines())
            found |= {each: self._file(ended, f"t/local/{at}") for at, each in enumerate(lines)}
        else:
            found = {
                "failure": str([each["DisplayMessage"] for each in events[2:]]).replace("[redacted]", "") + ended["ID"]
            }
        self._agent.ask(ROOT, "DELETE", f"/v1/job/{name}?purge=true")
        # Nomad keeps the events of 100 writes. When it is busy, it may drop them before the stream opens.
        found["replay"] = any(self._is_replayed() for _ in range(3))
        return (
            found | ({read: self._read(read)} if read else {}) | ({command: self._command(command)} if command else {})
        )

    def _allocation(self, name, *statuses):
        def found():
            listed = self._agent.get(f"/v1/job/{name}/allocations", 120).json()
            return next((each for each in listed if each["ClientStatus"] in statuses), None) or time.sleep(0.4)

        return wait_until(found, 400, f"{name} is {statuses}")[1]

    def _file(self, allocation, path):
        return self._agent.get(f"/v1/client/fs/cat/{allocation['ID']}?path={path}", 120).content.decode(
            errors="replace"
        )

    def _is_replayed(self):
        """Return whether a new stream begins with an earlier event. Heartbeats may come first."""
        index = int(self._agent.get("/v1/evaluations?per_page=1", 120).headers["X-Nomad-Index"])
        with contextlib.closing(stream(self._agent, "index=0")) as lines:
            return next((events[0]["Index"] <= index for events in itertools.islice(lines, 4) if events), False)

    def _read(self, path):
        answer = self._agent.get(f"/v1/client/fs/{path.replace('@', self._fixed)}", 120)
        frames = [json.loads(each) for each in re.findall(r'\{[^{}]*"Data"[^{}]*\}', answer.text)]
        shown = [(each["File"], each.get("Offset"), base64.b64decode(each["Data"])) for each in frames]
        return str(shown or answer.text.replace("{}", "").strip()) if answer.ok else answer.status_code

    def _command(self, text):
        words = [self._nomad, "alloc", *text.replace("@", self._fixed).split()]
        env = {"NOMAD_ADDR": self._agent.url(""), "NOMAD_TOKEN": ROOT}
        done = subprocess.run(words, env=env, input="", capture_output=True, text=True, timeout=120, check=False)
        return f"{done.returncode} {done.stdout}"
