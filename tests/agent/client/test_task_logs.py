"""Rotation of the logs of tasks."""

import os
import random
import re

import pytest

from agent.client.drivers.log_writer import RotatedLog
from agent.client.task_logs import TaskLog, rotate_all


def test_a_log_that_has_grown_too_large_is_set_aside(tmp_path):
    """The content moves up file by file, the oldest goes, and who writes goes on at the beginning of the same file."""
    path = tmp_path / "main.stdout.0"
    log = TaskLog(path, file_bytes_max=3, files_max=3)
    with path.open("ab", buffering=0) as writer:
        for text in (b"one.", b"two.", b"six.", b"four"):
            writer.write(text)
            rotate_all([log])
        writer.write(b"5")

    contents = {file.name: file.read_bytes() for file in tmp_path.iterdir()}
    assert {"main.stdout.0": b"5", "main.stdout.1": b"four", "main.stdout.2": b"six."} == contents


def test_a_log_within_its_size_is_left_alone(tmp_path):
    """
    A file of exactly its size stays, one that is missing is no error, and a single file that grew is only emptied.
    """
    whole, alone = tmp_path / "main.stderr.0", tmp_path / "main.stdout.0"
    whole.write_bytes(b"abc")
    alone.write_bytes(b"abcd")

    rotate_all([TaskLog(whole, 3, 10), TaskLog(tmp_path / "gone.stdout.0", 3, 10), TaskLog(alone, 3, 1)])

    assert {whole: b"abc", alone: b"d"} == {file: file.read_bytes() for file in tmp_path.iterdir()}


def kept(folder):
    """Return the contents of the files, the oldest first."""
    return [file.read_bytes() for file in sorted(folder.iterdir(), key=lambda file: -int(file.suffix[1:]))]


def test_a_burst_of_a_task_without_a_writer_is_cut_to_the_limit(tmp_path):
    """The newest output stays, and a huge max_files costs no time."""
    path = tmp_path / "main.stdout.0"
    path.write_bytes(b"older")
    rotate_all([TaskLog(path, 3, 10**12)])
    path.write_bytes(b"0123456789")

    rotate_all([TaskLog(path, 2, 3)])

    assert [b"456789", b""] == kept(tmp_path)


def test_a_log_that_has_a_writer_is_not_copied(tmp_path):
    """A job's new, smaller limit must not empty the file while the writer appends to it."""
    path = tmp_path / "main.stdout.0"
    RotatedLog(str(path), 100, 2).write(b"0123456789")

    rotate_all([TaskLog(path, 2, 2)])

    assert [b"0123456789"] == kept(tmp_path)


@pytest.mark.parametrize("seed", range(20))
def test_the_files_hold_the_end_of_the_output_within_the_limits(tmp_path, seed):
    """After each write, the files are the newest output without a gap. Short lines are not split between files."""
    rng = random.Random(seed)
    files_max, longest = rng.randint(1, 4), rng.choice((20, 2000))
    output = b"".join(b"%d" % number + b"x" * rng.randrange(longest - 4) + b"\n" for number in range(20_000 // longest))
    log, at = RotatedLog(str(tmp_path / "t.stdout.0"), 640, files_max), 0
    while at < len(output):
        log.write(part := output[at : at + rng.choice((1, 7, 300, 3000))])
        at += len(part)
        *older, current = files = kept(tmp_path)

        assert output[:at].endswith(b"".join(files))
        assert len(files) == files_max or (len(files) < files_max and at == sum(map(len, files)))
        assert 0 < len(current) <= 640
        assert all(620 <= len(each) <= 640 and (longest > 20 or each.endswith(b"\n")) for each in older)


def test_a_writer_continues_the_files_of_an_earlier_run(tmp_path):
    """It appends to the current file, and its first rotation removes what is beyond its limits."""
    for number, text in enumerate((b"ab", b"far too large", b"old", b"older")):
        (tmp_path / f"t.stdout.{number}").write_bytes(text)

    RotatedLog(str(tmp_path / "t.stdout.0"), 4, 3).write(b"cdef")

    assert [b"abcd", b"ef"] == kept(tmp_path)


def test_a_removed_log_is_made_again(tmp_path):
    """An operator who frees space does not end the logging."""
    log = RotatedLog(str(tmp_path / "t.stdout.0"), 100, 2)
    log.write(b"one")
    (tmp_path / "t.stdout.0").unlink()

    log.write(b"two")

    assert [b"two"] == kept(tmp_path)


@pytest.mark.parametrize("link", [os.symlink, os.link])
def test_output_that_cannot_be_written_is_reported_in_the_log(tmp_path, link):
    """The writer follows no link in place of its file. It goes on, and later says how much it dropped."""
    (other := tmp_path / "other").touch()
    link(other, path := tmp_path / "t.stdout.0")
    log = RotatedLog(str(path), 1000, 2)
    log.write(b"12345")
    path.unlink()

    log.write(b"next\n")

    assert b"" == other.read_bytes()
    assert re.fullmatch(rb"\noutrider: 5 bytes of output were lost: .*\nnext\n", path.read_bytes())


def test_a_link_that_a_task_made_is_not_rotated(tmp_path):
    """The other logs are."""
    for name in ("other", "plain.0"):
        (tmp_path / name).write_text("x" * 99)
    (tmp_path / "soft.0").symlink_to(tmp_path / "other")
    (tmp_path / "hard.0").hardlink_to(tmp_path / "other")

    rotate_all(TaskLog(tmp_path / f"{name}.0", 10, 2) for name in ("soft", "hard", "plain"))

    assert [99, 0] == [(tmp_path / name).stat().st_size for name in ("other", "plain.0")]
