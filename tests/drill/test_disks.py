import random
import subprocess
import sys
from types import SimpleNamespace

import pytest

from compose.lab.local.cluster import LocalError
from telemetry.apis.nomad_api import ApiError
from tests.drill.actions import SlowDisk
from tests.drill.disks import Disks
from tests.drill.fault import LEADER
from tests.drill.local_stage import LocalStage
from tests.harness.waiting import wait_until


class NoDisks(LocalStage):
    """A stage without processes, whose jobs are registered by *register*."""

    servers = ("server-1",)

    def __init__(self, register):
        self.jobs = SimpleNamespace(register=register)
        self.slowed = []
        self.rng = random.Random(1)

    def wait(self, seconds):
        pass

    def leader(self):
        return "server-1"

    def slow_disk(self, name, milliseconds):
        self.slowed.append((name, milliseconds))


def written(*failures):
    """Return how many jobs a slow disk of three seconds tried to write, the first failing as told, and what was slowed."""
    left, tries = list(failures), []

    def register(body):
        tries.append(body)
        if left:
            raise left.pop(0)

    stage = NoDisks(register)
    SlowDisk(LEADER, 160, 3.0).inject(stage)
    return len(tries), stage.slowed


def test_a_write_that_a_slow_leader_refused_is_tried_again():
    """A refused write does not end the fault, because a slow disk is expected to slow the leader."""
    assert (3, [("server-1", 160)]) == written(ApiError(500, "the leadership was lost"))


def test_a_cluster_that_does_not_run_ends_the_fault():
    """Any other error is no consequence of a slow disk."""
    with pytest.raises(LocalError):
        written(LocalError("server-1 does not run"))


WRITER = """
import os, pathlib, sys, time
for line in sys.stdin:
    began = time.monotonic()
    try:
        with pathlib.Path(sys.argv[1]).open("ab", buffering=0) as file:
            file.write(b"entry")
            os.fdatasync(file.fileno())
    except OSError as error:
        print(os.strerror(error.errno), flush=True)
    else:
        print("late" if time.monotonic() - began >= 0.3 else "written", flush=True)
"""


@pytest.mark.slow  # `make test` must not need a C compiler.
def test_a_disk_is_slowed_filled_and_repaired_under_a_process(tmp_path):
    """One process that writes all the time, beside one whose disk nobody touches."""
    disks = Disks(tmp_path / "disks")
    disks.prepare()
    launchers = disks.launchers(["one", "two"])
    with writer(tmp_path / "1", launchers["one"]) as one, writer(tmp_path / "2", launchers["two"]) as two:
        written = until_quick(one)
        disks.slow("one", 300)
        assert "late" == ask(one)
        disks.fill("one")
        assert "No space left on device" == ask(one)
        until_quick(two)
        disks.mend()
        written += until_quick(one)

    assert b"entry" * (written + 1) == (tmp_path / "1").read_bytes()


def writer(path, launcher):
    """Start a process that writes to *path* whenever it is asked."""
    command = [*launcher, sys.executable, "-c", WRITER, str(path)]
    return subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, bufsize=1)


def until_quick(process):
    """Return the number of writes until one is quick. A busy disk delays some, and a slowed disk delays all."""
    answers = []
    wait_until(lambda: answers.append(ask(process)) or answers[-1] != "late", 30, "a quick write")
    assert "written" == answers[-1]
    return len(answers)


def ask(process):
    """Return how a write went."""
    process.stdin.write("write\n")
    return process.stdout.readline().strip()
