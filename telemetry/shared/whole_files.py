"""Writes a set of files: either all of them change, or none.

A new file and a state file are written as a draft and then renamed, so they are never half written. Configuration is
rewritten in place, because a bind mount of a single file follows the inode. Every step that needs space comes first, so a
full disk stops the set before any content is lost.
"""

import errno
import os
import signal
import stat
from collections.abc import Callable, Iterable
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from enum import Enum, auto
from pathlib import Path
from typing import BinaryIO

_STOP_SIGNALS = {signal.SIGINT, signal.SIGTERM, signal.SIGHUP}
_NO_LINK = {errno.EPERM, errno.EOPNOTSUPP, errno.ENOSYS}
"""The file system has no hard links."""
_NO_SPACE = {errno.ENOSPC, errno.EDQUOT, errno.EFBIG}


class Way(Enum):
    """What happens to a file that exists."""

    REWRITE = auto()
    """The file keeps its inode. Use this for configuration that a program reads when it starts or reloads."""
    REPLACE = auto()
    """The file gets a new inode. Use this for files that a program may be reading at any moment."""
    CREATE = auto()
    """An existing file is an error, and so is a missing folder."""


@dataclass(frozen=True, slots=True)
class File:
    """A file to write. *content* is its text, its bytes, or a function that writes them; text is saved as UTF-8."""

    path: Path
    content: str | bytes | Callable[[BinaryIO], object]
    way: Way = Way.REWRITE
    mode: int = 0o666
    """The mode of a new file, before the umask."""
    secrets_of: Path | None = None
    """The source of the secrets in this file. Group and others may read this file only if they may read the source."""


class NotWritten(OSError):
    """A file cannot be written; the text is one sentence with the file, the reason and the remedy."""

    def __str__(self) -> str:
        remedy = "free some space" if self.errno in _NO_SPACE else "check the path and its permissions"
        return f"{self.filename} cannot be written: {self.strerror}; no file was changed; {remedy}"


def write_files(files: Iterable[File]) -> list[Path]:
    """Write all *files* or none, and return the paths of those that changed. Raises NotWritten.

    Files with unchanged content are not touched. Symbolic links are followed.
    """
    with ExitStack() as cleanup, ExitStack() as undo:
        writes = [_Write(file, undo, cleanup) for file in files]
        _each(writes, _Write.prepare)
        created = [write for write in writes if write.way is Way.CREATE]
        rewritten = [write for write in writes if write.way is Way.REWRITE]
        replaced = [write for write in writes if write.way is Way.REPLACE]
        # A stop between these steps would leave the user's own configuration half written.
        cleanup.callback(
            signal.pthread_sigmask, signal.SIG_SETMASK, signal.pthread_sigmask(signal.SIG_BLOCK, _STOP_SIGNALS)
        )
        # A backup must be on the disk before its original changes.
        _each(created, _Write.create)
        _sync_folders(created)
        _each(rewritten, _Write.grow)
        _each(rewritten, _Write.overwrite)
        # These renames come last, because they cannot be undone.
        _each(replaced, _Write.replace)
        _sync_folders(replaced)
        undo.pop_all()
    return [write.file.path for write in writes if write.way is not None]


def is_missing(path: Path) -> bool:
    """Return whether no file can be found at *path*, for whatever reason."""
    return not os.path.exists(path)  # noqa: PTH110, `Path.exists` raises an error in a closed folder


def _each(writes: Iterable[_Write], step: Callable[[_Write], None]) -> None:
    for write in writes:
        try:
            step(write)
        except OSError as error:
            raise NotWritten(error.errno, error.strerror or str(error), str(write.file.path)) from error


class _Write:
    """The steps to write one file. Each registers its rollback in *undo* and its temporary files in *cleanup*."""

    def __init__(self, file: File, undo: ExitStack, cleanup: ExitStack) -> None:
        self.file = file
        self.way: Way | None = None
        """What `prepare` has found necessary: CREATE for any new file, and None if nothing is left to do."""
        self.path = file.path if file.way is Way.CREATE else Path(os.path.realpath(file.path))
        # No pattern such as *.yml matches this name.
        self._draft = self.path.parent / f".outrider-{os.urandom(8).hex()}.tmp"
        self._undo, self._cleanup = undo, cleanup
        self._content = file.content.encode() if isinstance(file.content, str) else file.content
        self._old = self._new = b""

    def prepare(self) -> None:
        """Choose the way, and write the draft if that way has one."""
        old = None
        if self.file.way is not Way.CREATE:
            self._make(self.path.parent)
            with suppress(FileNotFoundError):
                old = self.file.path.stat()
        if old is not None and not stat.S_ISREG(old.st_mode):
            # A device such as /dev/null must never be replaced.
            with self.file.path.open("wb") as device:
                self._fill(device)
            return
        if old is not None and self.file.secrets_of is not None:
            _narrow(self.path, self.path, old.st_mode, self.file.secrets_of)
        if old is not None and isinstance(self._content, bytes):
            self._old, self._new = self.path.read_bytes(), self._content
            if self._old == self._new:
                return
            if self.file.way is Way.REWRITE:
                self.way = Way.REWRITE
                return
        self.way = Way.CREATE if old is None else Way.REPLACE
        is_private = old is not None or self.file.secrets_of is not None
        self._cleanup.callback(_quietly, self._draft.unlink)
        descriptor = os.open(self._draft, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600 if is_private else self.file.mode)
        with os.fdopen(descriptor, "wb") as opened:
            self._set_access(descriptor, old)
            self._fill(opened)
            opened.flush()
            os.fsync(descriptor)

    def create(self) -> None:
        """Give the draft the path of a file that did not exist."""
        if self.file.way is Way.CREATE:
            # Unlike a rename, both of these fail if the name is taken.
            is_linked = _link(self._draft, self.path)
            if not is_linked:
                self.path.touch(0o600, exist_ok=False)
            self._on_failure(self.path.unlink)
            if not is_linked:
                self._draft.replace(self.path)
        else:
            self._draft.replace(self.path)
            self._on_failure(self.path.unlink)

    def grow(self) -> None:
        """Append the new content that goes past the old length. `write_text` would empty the file on a full disk."""
        with self.path.open("r+b") as opened:
            self._on_failure(lambda: os.truncate(self.path, len(self._old)))
            opened.seek(len(self._old))
            opened.write(self._new[len(self._old) :])

    def overwrite(self) -> None:
        """Give the file its new content in place."""
        self._on_failure(lambda: _overwrite(self.path, self._old))
        _overwrite(self.path, self._new)

    def replace(self) -> None:
        """Move the draft over the old file."""
        self._draft.replace(self.path)

    def _fill(self, opened: BinaryIO) -> None:
        if isinstance(self._content, bytes):
            opened.write(self._content)
        else:
            self._content(opened)

    def _set_access(self, draft: int, old: os.stat_result | None) -> None:
        """Give the empty *draft* the *old* file's owner and mode. For a new file, derive them from `secrets_of`."""
        source = self.file.secrets_of
        model = old or (source.stat() if source else None)
        if model is None:
            return
        # Only root may change the owner, but any member of a group may set that group. Avoid needless chown calls,
        # because the exporter's systemd unit forbids them.
        own = os.fstat(draft)
        is_same = (own.st_uid, own.st_gid) == (model.st_uid, model.st_gid)
        for owner in () if is_same else ((-1, model.st_gid), (model.st_uid, -1)):
            with suppress(OSError):
                os.fchown(draft, *owner)
        mode = old.st_mode if old else self.file.mode & ~_umask()
        # Some file systems have no modes.
        with suppress(PermissionError):
            if source is None:
                os.fchmod(draft, stat.S_IMODE(mode))
            else:
                _narrow(draft, self.path, mode, source)

    def _make(self, folder: Path) -> None:
        for each in reversed((folder, *folder.parents)):
            if not each.exists():
                each.mkdir(exist_ok=True)
                # On failure, remove the folder after its drafts have been removed.
                self._cleanup.push(_if_failed(each.rmdir))

    def _on_failure(self, revert: Callable[[], object]) -> None:
        self._undo.callback(_quietly, revert)


def _narrow(file: Path | int, place: Path, mode: int, source: Path) -> None:
    """Set *mode* on *file*, but deny group and others if they cannot read *source*. *place* is the file's final path."""
    ours, theirs, real = os.stat(file), source.stat(), Path(os.path.realpath(source))  # noqa: PTH116, also a descriptor
    group, others = bool(theirs.st_mode & stat.S_IRGRP), bool(theirs.st_mode & stat.S_IROTH)
    # A folder that is closed to others protects the source, but not a copy outside it.
    for folder in set(real.parents) - set(place.parents):
        found = folder.stat()
        if not found.st_mode & stat.S_IXOTH:
            others = False
            group = group and bool(found.st_mode & stat.S_IXGRP) and found.st_gid == theirs.st_gid
    if ours.st_gid != theirs.st_gid or _has_acl(file) or _has_acl(source):
        # The group bits then apply to different users for the two files.
        group = others = group and others
    wanted = mode & (stat.S_IRWXU | stat.S_IRWXG * group | stat.S_IRWXO * others)
    if wanted != stat.S_IMODE(ours.st_mode):
        os.chmod(file, wanted)  # noqa: PTH101, also a descriptor


def _has_acl(file: Path | int) -> bool:
    try:
        return "system.posix_acl_access" in os.listxattr(file)
    except OSError, AttributeError:  # only Linux has listxattr
        return False


def _umask() -> int:
    mask = os.umask(0o077)
    os.umask(mask)
    return mask


def _link(existing: Path, name: Path) -> bool:
    """Hard-link *existing* as *name*. Return False if a hard link is impossible."""
    try:
        name.hardlink_to(existing)
    except OSError as error:
        if error.errno not in _NO_LINK:
            raise
        return False
    return True


def _overwrite(path: Path, data: bytes) -> None:
    with path.open("r+b") as opened:
        opened.write(data)
        opened.truncate()
        os.fsync(opened.fileno())


def _sync_folders(writes: Iterable[_Write]) -> None:
    """Make the renames of *writes* survive a power loss, where the file system can."""
    for folder in {write.path.parent for write in writes}:
        with suppress(OSError), ExitStack() as stack:
            stack.callback(os.close, descriptor := os.open(folder, os.O_RDONLY))
            os.fsync(descriptor)


def _quietly(step: Callable[[], object]) -> None:
    """Run a cleanup *step*, ignoring OSError so that it cannot hide the original error."""
    with suppress(OSError):
        step()


def _if_failed(step: Callable[[], object]) -> Callable[..., None]:
    return lambda kind, *_: _quietly(step) if kind else None
