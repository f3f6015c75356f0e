"""An error that points at a client's disk or memory is measured. The figures are those of Nomad 1.11.3."""

import json
from pathlib import Path

import msgspec
import pytest

from telemetry.alerting.evidence import ClusterEvidence, Measurement
from telemetry.nomad.host_stats import HostStats
from tests.telemetry.watching.test_quotes import broken, crash, event, record_of
from tests.telemetry.watching.workload_life import START

NO_INODES = json.loads(Path(__file__).with_name("misses.json").read_text())["/v1/client/stats"]
NO_SPACE = [event("Setup Failure", "mkdir /a: no space left on device", FailsTask=True)]
KILLED = crash(ExitCode=137, Signal=9)


def stats(memory=None, **own):
    body = NO_INODES | {"AllocDirStats": NO_INODES["AllocDirStats"] | own, "Memory": memory or NO_INODES["Memory"]}
    return msgspec.convert(body, HostStats)


def brief(events, measured, at=103):
    hosts = {"": Measurement(START + at, measured)} if measured else {}
    return record_of(broken(*events, evidence=ClusterEvidence(hosts=hosts, names={"": "c1"}))).brief


def test_a_client_without_inodes_is_not_told_to_free_space():
    found = brief(NO_SPACE, stats())

    assert found.cause.startswith("Client c1 has run out of inodes.")
    assert found.step.startswith("Find the folders with the most files on c1")
    assert "the disk of the allocations is 0 % full, and uses 100 % of its inodes." in found.evidence


def test_a_full_disk_is_quoted():
    found = brief(NO_SPACE, stats(Available=0, UsedPercent=100.0, InodesUsedPercent=3.0))

    assert found.cause.startswith("The disk of client c1 is full.")
    assert "the disk of the allocations is 100 % full, and uses 3 % of its inodes." in found.evidence


def test_a_disk_with_room_is_not_called_full():
    found = brief(NO_SPACE, stats(InodesUsedPercent=3.0))

    assert ("is full" not in found.cause, "no space left on device" in found.cause) == (True, True)
    assert "the fullest disk, /dev/vda at /, is 16 % full" in found.evidence


@pytest.mark.parametrize(
    ("measured", "at"), [(None, 0), (HostStats(), 103), (stats(InodesUsedPercent=3.0), 90), (stats(), -100)]
)
def test_without_a_fresh_measurement_there_is_no_figure(measured, at):
    found = brief(NO_SPACE, measured, at)

    assert found.cause.startswith("The disk of client c1 is full.")
    assert ("inodes" in found.step, "%" in found.evidence) == (True, False)


@pytest.mark.parametrize(("available", "step"), [(80, "Free memory on c1"), (2_000, "Look for a memory kill")])
def test_a_kill_quotes_the_memory_of_the_client(available, step):
    found = brief(KILLED, stats({"Total": 4_000 * 2**20, "Available": available * 2**20}, InodesUsedPercent=3.0))

    assert f"Last measured on c1: {available} of 4000 MB of memory are available." in found.evidence
    assert found.step.startswith(step)
