"""Follows docs/start/try.md as a reader does: runs each command in a shell, and waits for what the page promises."""

import re
import subprocess
from dataclasses import dataclass
from pathlib import Path

import requests

from tests.harness.waiting import wait_until

PAGE = Path(__file__).parents[2] / "docs/start/try.md"
CONTAINERS = "# In containers"
LOCAL = "# As local processes"
WAIT_SECONDS = 90
_CHANGES_THE_SHELL = (". ", "cd ", "export ", "alias ", "unalias ")
_ONLY_READS = ("outrider why", "outrider ok-to-stop", "outrider report")
_CULPRIT = "Variable demo/db in namespace default was changed"
_QUORUM_LOST = "FIRING +CRITICAL +NomadQuorumLost"


@dataclass(frozen=True)
class Outcome:
    """A command's possible exit codes, and patterns for its output and for a notification that follows."""

    output: str = ""
    codes: tuple[int, ...] = (0,)
    notification: str = ""


OUTCOMES = {
    "make up-local": Outcome(r"var put -address=\S+ -force demo/db cache=huge"),
    "outrider up": Outcome(r"var put -address=\S+ -force demo/db cache=huge"),
    "docker compose up --detach --wait": Outcome(),
    "outrider why shop": Outcome("Working allocations: 1 of 1", codes=(0, 1)),
    "outrider ok-to-stop server-3": Outcome("Yes: 2 of 3 voters"),
    "outrider ok-to-stop client-1 client-2": Outcome("No: .*default/billing .*default/db .*default/shop ", codes=(1,)),
    "outrider var put -force demo/db cache=huge": Outcome(
        notification="UTC  CRITICAL: billing, db and shop are down\n    Variable demo/db was changed"
    ),
    "outrider why billing": Outcome("depends on default/db", codes=(1,)),
    "outrider why db": Outcome(f"{_CULPRIT}.*FATAL: the setting cache", codes=(1,)),
    "outrider var put -force demo/db cache=64": Outcome(),
    "outrider report --since 1h": Outcome(rf"{_CULPRIT}.*\n  default/db +- +[\d.]+% +[1-9]"),
    "docker compose kill server-2 server-3": Outcome(notification=_QUORUM_LOST),
    "kill -9 $(outrider ps | awk '/^server-[23]/ {print $2}')": Outcome(notification=_QUORUM_LOST),
    "docker compose up --detach": Outcome(),
    "docker compose down": Outcome(),
    "outrider down": Outcome("stopped .*server-2, server-3"),
}


def commands_of(way):
    """Return the commands for a reader who chose *way*, in order."""
    other_way = LOCAL if way == CONTAINERS else CONTAINERS
    blocks = re.findall(r"```sh\n(.*?)```", PAGE.read_text("utf-8"), re.DOTALL)
    lines = [line for block in blocks if not block.startswith(other_way) for line in block.splitlines()]
    return [line.partition("#")[0].strip() for line in lines if line != way]


class Shell:
    """A reader's shell in *folder*. The demo's first server and its receiver have the given ports."""

    def __init__(self, folder, environment, *, server_port, receiver_port):
        self._folder = folder
        self._environment = environment
        self._server_port = server_port
        self._receiver = f"http://127.0.0.1:{receiver_port}/"
        self._set_up = ["shopt -s expand_aliases"]
        self.first_outputs = {}

    def follow(self, way):
        for command in commands_of(way):
            if command.startswith(_CHANGES_THE_SHELL):
                self._set_up.append(command.replace(":4646", f":{self._server_port}"))
                assert self._gives("true", Outcome()), command
            else:
                self._expect(command, OUTCOMES[command])

    def _expect(self, command, outcome):
        earlier = self._notifications(outcome.notification) if outcome.notification else 0
        seconds = WAIT_SECONDS if command.startswith(_ONLY_READS) else 0
        wait_until(lambda: self._gives(command, outcome), seconds, f"{command}: {outcome}")
        if outcome.notification:
            wait_until(lambda: self._notifications(outcome.notification) > earlier, WAIT_SECONDS, outcome.notification)

    def _notifications(self, pattern):
        return len(re.findall(pattern, requests.get(self._receiver, timeout=10).text, re.DOTALL))

    def _gives(self, command, outcome):
        # The test's demo has other ports, and `up` needs the options of its start again.
        script = "\n".join([*self._set_up, command.replace("outrider up", "outrider up $ARGS")])
        done = subprocess.run(
            ["bash", "-ec", script],
            cwd=self._folder,
            env=self._environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            check=False,
        )
        print(f"$ {command}\n{done.stdout}{done.stderr}")
        self.first_outputs.setdefault(command, done.stdout)
        return done.returncode in outcome.codes and re.search(outcome.output, done.stdout, re.DOTALL)
