"""Rotation of the logs of tasks."""

import os
import random
import re

import pytest

from agent.client.drivers.log_writer import RotatedLog


def kept(folder):
    """Return the contents of the files, the oldest first."""
    return [file.read_bytes() for file in sorted(folder.iterdir(), key=lambda file: -int(file.suffix[1:]))]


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


def test_a_removed_log_is_created_again(tmp_path):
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
