"""The files of an allocation that the API may read, and those that it may not."""

import os
import random

import pytest

from agent.client.alloc_dir import AllocDir
from agent.client.alloc_files import AllocFiles
from agent.client.drivers.log_writer import RotatedLog
from agent.errors import RequestRefused
from telemetry.metrics.recorder import NullRecorder
from telemetry.metrics.registry import Registry
from telemetry.shared.clock import ManualClock, SystemClock
from telemetry.shared.scraped import read_exposition


@pytest.fixture
def directory(tmp_path):
    found = AllocDir(tmp_path / "alloc-id")
    found.build_shared()
    found.build("web", "")
    return found


def files_of(directory, recorder=None):
    return AllocFiles(directory, recorder or NullRecorder(), SystemClock())


def refusal(call, *args):
    with pytest.raises(RequestRefused) as refused:
        call(*args)
    return refused.value.status, str(refused.value)


def test_a_directory_is_listed_and_a_file_is_read_in_parts(directory):
    """Paths begin at the allocation's directory; a file is read in parts."""
    (directory.local("web") / "x").write_bytes(b"0123456789")
    files = files_of(directory)

    assert [("alloc", True), ("web", True)] == [(found["Name"], found["IsDir"]) for found in files.list("/")]
    assert ("x", 10, "-rw-r--r--") == tuple(files.stat("web/local/x")[key] for key in ("Name", "Size", "FileMode"))
    assert b"345" == files.read("/web/local/x", 3, 3)
    assert b"" == files.read("/web/local/x", 10)


def test_odd_names_are_shown_and_too_many_entries_are_refused(directory, monkeypatch):
    """A name that is not UTF-8 is shown, and too many entries are refused."""
    (directory.local("web") / os.fsdecode(b"a\xff")).touch()
    monkeypatch.setattr("agent.client.alloc_files.ENTRIES_MAX", 2)

    assert ["a\ufffd"] == [found["Name"] for found in files_of(directory).list("web/local")]
    assert "more than 2 entries" in refusal(files_of(directory).list, "web")[1]


def test_only_a_listing_records_its_duration(directory):
    """Each listing is observed once, even a refused one. Other reads are not observed."""
    clock = ManualClock(10.0)
    registry = Registry(clock)
    files = AllocFiles(directory, registry, clock)

    files.list("/")
    files.stat("/web")
    refusal(files.list, "/nothing")

    shown = read_exposition(registry.exposition().decode())
    assert 2 == shown.value("nomad_client_file_system_list_count")


@pytest.mark.parametrize(
    "path", ["..", "/../other", "web/local/link", "web/local/link/passwd", "../none", "web/local/link/none"]
)
def test_no_path_leaves_the_allocation_directory(directory, path):
    """Neither a path nor a link that a task made leads out of the allocation, or shows what exists there."""
    (directory.root.parent / "other").write_text("secret")
    (directory.local("web") / "link").symlink_to("/etc")
    files = files_of(directory)

    for call in (files.list, files.stat, lambda each: files.read(each, 0)):
        assert refusal(call, path) == (400, "Path escapes the alloc directory")


def test_secrets_pipes_and_missing_logs_are_refused(directory):
    """Secrets are refused, also through a link. A pipe would block the reader. An unknown task or log is an error."""
    secrets = directory.secrets("web")
    (secrets / "token").write_text("5ec7e7")
    (directory.local("web") / "link").symlink_to(secrets / "token")
    os.mkfifo(directory.local("web") / "pipe")
    files = files_of(directory)

    assert 403 == refusal(files.list, "web/secrets")[0]
    assert 403 == refusal(files.read, "web/secrets/token", 0)[0]
    assert 403 == refusal(files.read, "web/local/link", 0)[0]
    assert (400, "web/local/pipe is no file") == refusal(files.read, "web/local/pipe", 0)
    assert [404, 404, 400] == [
        refusal(files.logs, *asked)[0] for asked in (("nope", "stdout"), ("../web", "stdout"), ("web", "stdin"))
    ]


def test_logs_continue_across_rotated_files(directory):
    """The output is read from the oldest file that is kept to the newest, and through a rotation, without a loss."""
    log = RotatedLog(str(directory.log("web", "stdout")), 9, 3)
    output = files_of(directory).logs("web", "stdout")
    log.write(b"the first" + b"two ")
    output.begin(0, from_end=False)
    seen = [output.read(), output.read(), output.read()]

    log.write(b"more " + b"3")

    assert [b"the first", b"two ", b""] == seen
    assert [b"more ", b"3", b""] == [output.read(), output.read(), output.read()]


def test_a_log_that_was_emptied_is_read_from_its_beginning(directory):
    path = directory.log("web", "stdout")
    path.with_suffix(".1").write_bytes(b"older")
    path.write_bytes(b"current")
    output = files_of(directory).logs("web", "stdout")
    output.begin(0, from_end=True)

    path.write_bytes(b"new")

    assert b"new" == output.read()


@pytest.mark.parametrize(
    ("offset", "from_end", "wanted"),
    [
        (0, False, b"onetwo"),
        (4, False, b"wo"),
        (9, False, b""),
        (4, True, b"etwo"),
        (99, True, b"onetwo"),
        (0, True, b""),
    ],
)
def test_offsets_count_over_all_files(directory, offset, from_end, wanted):
    """An offset counts from the beginning of what is kept, or from its end."""
    RotatedLog(str(directory.log("web", "stderr")), 3, 3).write(b"onetwo")
    output = files_of(directory).logs("web", "stderr")

    output.begin(offset, from_end=from_end)

    assert wanted == output.read() + output.read()


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(10))
def test_a_follower_misses_nothing_that_is_kept(directory, monkeypatch, seed):
    """Writes and rotations happen between any two steps of the reader, which gets every byte once and in order."""
    rng, files = random.Random(seed), files_of(directory)
    log, output = RotatedLog(str(directory.log("web", "stdout")), 50, 5), files.logs("web", "stdout")
    written, seen, hold = bytearray(), bytearray(), files.hold

    def hold_after_a_write(path):
        if len(written) < min(3000, len(seen) + 120) and rng.random() < 0.5:
            written.extend(data := rng.randbytes(rng.randint(1, 60)))
            log.write(data)
        return hold(path)

    monkeypatch.setattr(files, "hold", hold_after_a_write)
    output.begin(0, from_end=False)
    for _ in range(400):
        seen += output.read()

    assert len(written) >= 3000
    assert written == seen


def test_a_follower_that_was_overtaken_continues_with_the_oldest_file(directory):
    """It finishes the file that it has open, and skips only what the limit removed."""
    log = RotatedLog(str(directory.log("web", "stdout")), 2, 2)
    output = files_of(directory).logs("web", "stdout")
    log.write(b"a")
    first = output.read()

    log.write(b"bcdefghi")

    assert [b"a", b"b", b"gh", b"i", b""] == [first, *(output.read() for _ in range(4))]
