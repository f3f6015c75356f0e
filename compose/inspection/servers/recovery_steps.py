"""The text of a recovery plan. Pure.

No step deletes anything. Another cluster can have machines of the same names, so each command first checks its machine.
"""

import json
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import NamedTuple

from telemetry.alerting.records import listed
from telemetry.shared.commands import Place, command, shell_word
from telemetry.shared.nomad_version import is_older

FILE = "peers.json"
UNKNOWN_DATA_DIR = "DATA_DIR"
UNKNOWN_FOLDER = f"{UNKNOWN_DATA_DIR}/server"


@dataclass(frozen=True, slots=True, kw_only=True)
class Machine:
    """A server's machine. *address* is its Raft address. *raft_id* and *version* are empty if unknown."""

    name: str
    raft_id: str
    address: str
    folder: str = UNKNOWN_FOLDER
    is_folder_shared: bool = False
    """Whether *folder* also holds the agent's `data_dir`, with the volumes of its client."""
    version: str = ""
    is_nomad: bool = True

    @property
    def label(self) -> str:
        """Its name and address."""
        return label_of(self.name, self.address)

    @property
    def state_folder(self) -> str:
        """The folder that has the server's state, and nothing of a client."""
        return f"{self.folder}/raft" if self.is_folder_shared else self.folder

    def systemctl(self, verb: str) -> list[str]:
        """Return the command that starts or stops its agent."""
        return ["systemctl", verb, "nomad" if self.is_nomad else "outrider-agent"]

    def run(self, *commands: Sequence[str], id_folder: str = "") -> str:
        """Return a line that runs *commands* only on this machine. *id_folder* has `node-id`, if that has moved."""
        if self.raft_id:
            check = _line(["grep", "-Fx", self.raft_id, f"{id_folder or self.folder}/node-id"])
        else:
            host = self.address.rpartition(":")[0].strip("[]")
            check = "ip -o address | " + _line(["grep", "-Fo", f" {host}/"])
        return f"   on {self.label}: " + " && ".join([check, *map(_line, commands)])

    def back_up(self, stamp: str) -> str:
        """Return a line that copies the server's state."""
        return self.run(["cp", "-a", self.state_folder, f"{self.state_folder}.{stamp}"])

    def list_key_files(self) -> str:
        """Return a line that lists the keys of Nomad's variables."""
        return self.run(["find", f"{self.folder}/keystore", "-name", "*.nks.json"])

    def install_peers(self) -> str:
        """Return a line that puts `peers.json` into the Raft folder."""
        return self.run(["install", "-m", "644", FILE, f"{self.folder}/raft/{FILE}"])

    def retire(self, stamp: str) -> str:
        """Return a line that stops the agent and moves the server's state aside."""
        return self.run(self.systemctl("stop"), ["mv", self.state_folder, f"{self.state_folder}.{stamp}"])

    def start_empty(self, stamp: str) -> str:
        """Return a line that starts the agent after `retire`."""
        id_folder = self.folder if self.is_folder_shared else f"{self.folder}.{stamp}"
        return self.run(self.systemctl("start"), id_folder=id_folder)


class _Step(NamedTuple):
    text: str
    commands: Sequence[str] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class Plan:
    """*strangers* run, but are not in the Raft configuration. *warnings* come before the steps."""

    place: Place
    survivors: Sequence[Machine]
    lost: Sequence[Machine]
    strangers: Sequence[Machine]
    expected: int
    warnings: Sequence[str]

    @property
    def peers(self) -> str:
        """The content of `peers.json`."""
        entries = [
            {"id": machine.raft_id, "address": machine.address, "non_voter": False} for machine in self.survivors
        ]
        return json.dumps(entries, indent=2) + "\n"

    def lines(self, now: float, write_error: str = "") -> Iterator[str]:
        """Yield the text. *write_error* says why `peers.json` is not in the current folder."""
        yield from self._introduction(write_error)
        stamp = f"{datetime.fromtimestamp(now, UTC):%Y%m%d-%H%M%S}"
        saving = [self._saving()] if write_error else []
        steps = [*saving, *self._preparation(stamp), *self._recovery(), *self._afterwards(stamp)]
        for number, step in enumerate(steps, 1):
            yield ""
            yield f"{number}. {step.text}"
            yield from step.commands

    def _introduction(self, write_error: str) -> Iterator[str]:
        yield "Recent writes can be lost: only what the surviving servers have in their logs is kept."
        if self.lost:
            yield "The lost hosts must never run Nomad with their old data, or they can form a second cluster. Keep them off:"
            yield from (f"   {machine.label}" for machine in self.lost)
        yield from self.warnings
        versions = listed({_program(machine) for machine in self.survivors})
        where = f"cannot be written here ({write_error})" if write_error else "is in the current folder"
        yield ""
        yield f"Recovery of {self.place} ({versions}). {FILE} {where}. No server was changed."
        yield "Log in to each machine by its address, and run its commands in a root shell. Each command first prints the"
        yield "server's ID or address. If it does not, it has changed nothing: check the machine and the folder."
        if any(machine.folder == UNKNOWN_FOLDER for machine in (*self.survivors, *self.strangers, *self.lost)):
            yield "Replace DATA_DIR with `data_dir` from the server's configuration."

    def _saving(self) -> _Step:
        return _Step(f"Save this text as {FILE}.", [f"   {line}" for line in self.peers.splitlines()])

    def _preparation(self, stamp: str) -> Iterator[_Step]:
        survivors = self.survivors
        yield _Step(
            f"Check that each command prints an ID. If you gave a wrong ID, move {FILE} aside and make a new plan.",
            [machine.run() for machine in survivors],
        )
        if self.strangers:
            yield _Step(
                "Stop the servers that Raft does not list, and move their state aside. Move only this folder: the rest"
                " of `data_dir` can hold volumes.",
                [machine.retire(stamp) for machine in self.strangers],
            )
        yield _Step("Stop every surviving server.", [machine.run(machine.systemctl("stop")) for machine in survivors])
        yield _Step("Back up their data.", [machine.back_up(stamp) for machine in survivors])
        if keyed := [machine for machine in survivors if _may_have_key_files(machine)]:
            yield _Step(
                "Nomad 1.4 to 1.8 needs its key files to decrypt variables. If no server has any, restore them from a backup.",
                [machine.list_key_files() for machine in keyed],
            )

    def _recovery(self) -> Iterator[_Step]:
        survivors = self.survivors
        text = f"Copy {FILE} to every surviving server, and put it into the Raft folder."
        if survivors[0].is_nomad:
            text += " Keep peers.info there, or Nomad ignores peers.json."
        yield _Step(text, [machine.install_peers() for machine in survivors])
        yield _Step(
            "Start them. Each one reads and deletes the file.",
            [machine.run(machine.systemctl("start")) for machine in survivors],
        )
        top = command(self.place, "outrider top")
        yield _Step("Check that the region has a leader. That takes a few seconds.", [f"   {top}"])

    def _afterwards(self, stamp: str) -> Iterator[_Step]:
        if self.strangers:
            yield _Step(
                "Start the servers that Raft did not list. They join as new servers.",
                [machine.start_empty(stamp) for machine in self.strangers],
            )
        if self.lost:
            yield _Step(
                "If a lost host comes back, move its server state aside before it can reach another server. Move only"
                " this folder. The agent can then start as a new server.",
                [machine.retire(stamp) for machine in self.lost],
            )
        if len(self.survivors) + len(self.strangers) < self.expected:
            yield _Step(f"Start new servers, until the region has {self.expected} again.")
        settings = "`servers` on every client, `retry_join` on every server, and outrider.yaml"
        yield _Step(f"If addresses have changed, correct {settings}. Then run `outrider build --apply`.")


def label_of(name: str, address: str) -> str:
    """Return a server's name and address. A server without a known name has its address as its name."""
    if name == address:
        return address
    return f"{name} ({address})"


def _line(words: Sequence[str]) -> str:
    return " ".join(map(shell_word, words))


def _program(machine: Machine) -> str:
    name = "Nomad" if machine.is_nomad else "Outrider"
    return f"{name} {machine.version}".strip()


def _may_have_key_files(machine: Machine) -> bool:
    if not machine.is_nomad:
        return False
    if not machine.version:
        return True
    return is_older(machine.version, "1.9") and not is_older(machine.version, "1.4")
