"""Files are written whole, a set of them completely or not at all, and secrets stay as closed as their source."""

import errno
import itertools
import os
import resource
import signal
import stat
import struct

import pytest

from telemetry.shared.whole_files import File, NotWritten, Way, write_files

OLD = {"grows": b"old", "shrinks": b"old and long", "replaced": b"old"}
NEW = {"grows": b"new and long", "shrinks": b"new", "replaced": b"new!", "deep/er/fresh": b"new", "created": b"new"}
WAYS = {"replaced": Way.REPLACE, "created": Way.CREATE}
as_root = pytest.mark.skipif(os.geteuid() != 0, reason="only root can give a file away")


@pytest.fixture(autouse=True)
def _usual_umask():
    before = os.umask(0o022)
    yield
    os.umask(before)


def put(path, content=b"old", mode=0o644):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(content)
    path.chmod(mode)
    return path


def mode_of(path):
    return stat.S_IMODE(path.stat().st_mode)


def state(folder):
    """Return everything below *folder*, with the inode and content of each file."""
    return {path: path.is_file() and (path.stat().st_ino, path.read_bytes()) for path in folder.rglob("*")}


def old_set(folder):
    """Write the old files, and return the new ones."""
    for name, content in OLD.items():
        put(folder / name, content)
    return [File(folder / name, content, WAYS.get(name, Way.REWRITE)) for name, content in NEW.items()]


def before_each_step(monkeypatch, act):
    """Call *act* before each system call that changes a name or makes content durable."""

    def observed(name, real):
        def call(*args, **options):
            if name != "fsync" or stat.S_ISREG(os.fstat(args[0]).st_mode):
                act()
            return real(*args, **options)

        return call

    for name in ("fsync", "replace", "link", "mkdir", "chmod"):
        monkeypatch.setattr(os, name, observed(name, getattr(os, name)))


def refuse(code):
    def call(*_, **__):
        raise OSError(code, os.strerror(code))

    return call


@pytest.mark.parametrize("has_links", [True, False])
def test_a_failure_at_any_step_leaves_the_old_set(tmp_path, has_links):
    """The same inodes with the same content, and no draft or new folder; the error is one sentence."""
    for failing in itertools.count():
        folder = tmp_path / str(failing)
        files = [file for file in old_set(folder) if has_links or file.way is not Way.REPLACE]
        before, steps = state(folder), itertools.count()
        with pytest.MonkeyPatch.context() as patch:
            if not has_links:
                patch.setattr(os, "link", refuse(errno.EPERM))
            before_each_step(patch, lambda: next(steps) == failing and refuse(errno.ENOSPC)())  # noqa: B023
            try:
                write_files(files)
                break
            except NotWritten as error:
                said = str(error)
        assert before == state(folder), failing
        assert said.endswith(" cannot be written: No space left on device; no file was changed; free some space")

    assert failing > 8
    assert [file.content for file in files] == [file.path.read_bytes() for file in files]
    assert [] == list(folder.rglob(".*"))


def test_a_replaced_file_is_whole_at_every_step(tmp_path, monkeypatch):
    """So a reader, or a crash, finds the old state or the new."""
    files = old_set(tmp_path)
    seen = set()
    before_each_step(monkeypatch, lambda: seen.add((tmp_path / "replaced").read_bytes()))

    write_files(files)

    assert ({OLD["replaced"]}, NEW["replaced"]) == (seen, (tmp_path / "replaced").read_bytes())


def test_a_file_that_cannot_grow_keeps_its_content_and_so_do_the_others(tmp_path):
    """The limit on the size of files stops a write halfway, as a full disk does."""
    files = [File(put(tmp_path / "shrinks", b"old and long"), "new"), File(put(tmp_path / "grows"), "new" * 10_000)]
    before, limits = state(tmp_path), resource.getrlimit(resource.RLIMIT_FSIZE)

    resource.setrlimit(resource.RLIMIT_FSIZE, (1_000, limits[1]))
    try:
        with pytest.raises(NotWritten, match="no file was changed; free some space"):
            write_files(files)
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, limits)

    assert before == state(tmp_path)


def test_a_stop_signal_waits_for_the_whole_set(tmp_path, monkeypatch):
    """Ctrl-C between two renames takes effect after the last."""
    files, rename = old_set(tmp_path), os.replace
    monkeypatch.setattr(os, "replace", lambda *paths: (signal.raise_signal(signal.SIGINT), rename(*paths)))

    # A shell starts its background jobs with SIGINT ignored.
    before = signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        with pytest.raises(KeyboardInterrupt):
            write_files(files)
    finally:
        signal.signal(signal.SIGINT, before)

    assert NEW == {name: (tmp_path / name).read_bytes() for name in NEW}


def test_a_file_keeps_its_inode_mode_and_links(tmp_path):
    """A container that mounts the single file holds its inode, as the open file does here."""
    real = put(tmp_path / "etc" / "real", mode=0o640)
    (link := tmp_path / "link").symlink_to("etc/real")

    with real.open("rb") as mounted:
        assert [link] == write_files([File(link, "new")])
        assert (b"new", os.fstat(mounted.fileno()).st_ino) == (mounted.read(), real.stat().st_ino)
    assert (True, 0o640) == (link.is_symlink(), mode_of(real))


def test_a_replaced_file_stays_whole_for_a_reader_that_has_it_open(tmp_path):
    """It keeps its mode too."""
    path = put(tmp_path / "targets", mode=0o640)

    with path.open("rb") as reader:
        write_files([File(path, "new", Way.REPLACE)])
        assert (b"old", b"new", 0o640) == (reader.read(), path.read_bytes(), mode_of(path))


def test_a_file_in_a_closed_folder_is_written_in_place(tmp_path, monkeypatch):
    """As in a read-only container with one writable file."""
    path = put(tmp_path / "file")
    monkeypatch.setattr(os, "open", refuse(errno.EROFS))

    write_files([File(path, "new")])

    assert b"new" == path.read_bytes()


def test_an_unchanged_file_is_not_touched(tmp_path):
    """Its time stays, so nothing that watches it reloads."""
    os.utime(path := put(tmp_path / "file"), (1, 1))

    assert ([], 1) == (write_files([File(path, "old")]), path.stat().st_mtime)


def test_a_pipe_is_written_to_and_not_replaced(tmp_path):
    """The same holds for a device such as /dev/null."""
    os.mkfifo(pipe := tmp_path / "pipe")

    with os.fdopen(os.open(pipe, os.O_RDONLY | os.O_NONBLOCK), "rb") as reader:
        write_files([File(pipe, "new")])
        assert (b"new", True) == (reader.read(), pipe.is_fifo())


@pytest.mark.parametrize("has_links", [True, False])
def test_create_overwrites_nothing(tmp_path, monkeypatch, has_links):
    """Neither a file nor a dangling link, and the other file of the pair is not left behind."""
    put(tmp_path / "file")
    (tmp_path / "link").symlink_to("nowhere")
    before = state(tmp_path)
    if not has_links:
        monkeypatch.setattr(os, "link", refuse(errno.EPERM))

    for name in ("file", "link"):
        with pytest.raises(NotWritten, match="File exists"):
            write_files([File(tmp_path / "key", "new", Way.CREATE), File(tmp_path / name, "new", Way.CREATE)])

    assert before == state(tmp_path)


@pytest.mark.parametrize(
    ("source", "old", "expected"),
    [
        (0o600, None, 0o600),
        (0o400, None, 0o600),
        (0o640, None, 0o640),
        (0o666, None, 0o644),
        (0o600, 0o644, 0o600),
        (0o644, 0o600, 0o600),
        (0o644, 0o664, 0o664),
    ],
)
def test_secrets_are_at_no_step_more_readable_than_their_source(tmp_path, monkeypatch, source, old, expected):
    """Drafts included; a file that is more closed than its source stays so."""
    origin, copy = put(tmp_path / "source", mode=source), tmp_path / "copy"
    if old is not None:
        put(copy, mode=old)
    modes = set()
    before_each_step(
        monkeypatch,
        lambda: modes.update(mode_of(each) for each in tmp_path.iterdir() if each.read_bytes() == b"secret"),
    )

    write_files([File(copy, "secret", secrets_of=origin)])

    assert ({expected}, expected) == (modes, mode_of(copy))


def test_an_unchanged_copy_of_secrets_is_closed_too(tmp_path):
    """Its content is current, but its mode is wider than that of its source."""
    source, copy = put(tmp_path / "source", mode=0o600), put(tmp_path / "copy")

    write_files([File(copy, "old", secrets_of=source)])

    assert 0o600 == mode_of(copy)


def test_a_closed_folder_counts_for_a_copy_outside_it(tmp_path):
    """A source with mode 0644 in a folder with 0750 is for its group alone."""
    source = put(tmp_path / "etc" / "source")
    source.parent.chmod(0o750)
    copies = [tmp_path / "outside", source.with_name("inside")]

    write_files([File(copy, "secret", secrets_of=source) for copy in copies])

    assert [0o640, 0o644] == [mode_of(copy) for copy in copies]


def test_the_mask_of_an_acl_opens_nothing_to_the_group(tmp_path):
    """A source that one more user may read shows mode 0640, although its group may not."""
    source, anybody = put(tmp_path / "source", mode=0o600), 0xFFFFFFFF
    entries = [(0x01, 6, anybody), (0x02, 4, os.geteuid()), (0x04, 0, anybody), (0x10, 4, anybody), (0x20, 0, anybody)]
    acl = struct.pack("<I", 2) + b"".join(struct.pack("<HHI", *entry) for entry in entries)
    try:
        os.setxattr(source, "system.posix_acl_access", acl)
    except OSError:
        pytest.skip("this file system has no ACLs")

    write_files([File(tmp_path / "copy", "secret", secrets_of=source)])

    assert (0o640, 0o600) == (mode_of(source), mode_of(tmp_path / "copy"))


@as_root
def test_owners_are_kept_and_another_group_gets_no_secrets(tmp_path):
    """A new copy belongs to the owner of its source, who can then read it."""
    source, rewritten, replaced = (put(tmp_path / name, mode=0o640) for name in ("source", "rewritten", "replaced"))
    for number, path in enumerate((source, rewritten, replaced), start=1001):
        os.chown(path, number, number)
    files = [File(path, "new", secrets_of=source) for path in (tmp_path / "fresh", rewritten)]
    files.append(File(replaced, "new", Way.REPLACE))

    write_files(files)

    found = [(file.path.stat().st_uid, file.path.stat().st_gid, mode_of(file.path)) for file in files]
    assert [(1001, 1001, 0o640), (1002, 1002, 0o600), (1003, 1003, 0o640)] == found
