"""The files of 0.1.0 open. `released_files.json` holds their bytes, as commit 28eb2f2 wrote them."""

import json
from pathlib import Path

import pytest

from agent.consensus.snapshot_store import Snapshot, decode_snapshot, encode_snapshot
from agent.consensus.wal import FileLog
from agent.consensus.wal_format import read_segment_header, segment_header
from telemetry.shared.clock import ManualClock

RELEASED = json.loads(Path(__file__).with_name("released_files.json").read_text())
CLUSTER = "11111111-2222-4333-8444-555555555555"


def version_of(content):
    return int.from_bytes(content[8:12])


@pytest.mark.parametrize(("version", "held"), [(1, ()), (2, (b"servers",)), (3, (b"servers", CLUSTER))])
def test_every_version_of_a_snapshot_is_read_and_one_is_written(version, held):
    """Nothing is lost when it is written again."""
    blob, snapshot = bytes.fromhex(RELEASED["snapshots"][version - 1]), Snapshot(42, 7, b"state", *held)
    again = encode_snapshot(snapshot)

    assert (version, snapshot) == (version_of(blob), decode_snapshot(blob))
    assert (3, snapshot) == (version_of(again), decode_snapshot(again))


def test_a_log_with_both_versions_of_segments_opens_and_grows(tmp_path):
    """Entries, truncation, term, vote and cluster are all there."""
    for name, content in RELEASED["log"].items():
        (tmp_path / name).write_bytes(bytes.fromhex(content))
    log = FileLog(tmp_path, ManualClock())
    log.append(b"\0c", 4, 2)
    log.close()

    again = FileLog(tmp_path, ManualClock())
    again.close()

    assert [1, 2] == [version_of(path.read_bytes()) for path in sorted(tmp_path.glob("*.wal"))]
    assert [(b"\0a", 2, 1), (b"\0b", 3, 2), (b"\0c", 4, 2)] == again.entries[1:]
    assert (2, "id-2", CLUSTER) == (again.term, again.voted_for, again.cluster_id)


@pytest.mark.parametrize("cluster", ["", CLUSTER])
def test_one_version_of_a_segment_is_written(cluster):
    """Also before the cluster has an id."""
    header = segment_header(7, cluster)

    assert (2, cluster) == (version_of(header), read_segment_header(header).cluster_id)
