"""Crash-safe file writes: write, fsync, rename, and fsync the directory."""

import contextlib
import errno
import os
from pathlib import Path


def replace_durably(path: Path, content: bytes) -> None:
    """Replace *path* with *content* atomically: a crash leaves either the complete old file or the complete new one.

    After an OSError for which `lacks_room` is true, the old file is intact.
    """
    temporary = path.with_name(path.name + ".tmp")
    write_durably(temporary, content)
    temporary.replace(path)
    sync_folder(path.parent)


def write_durably(path: Path, content: bytes) -> None:
    """Write a new file at *path*. Remove it after an OSError, so that it does not use a full disk's last space."""
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_CLOEXEC, 0o600)
    try:
        view = memoryview(content)
        while view:
            view = view[os.write(descriptor, view) :]
        os.fsync(descriptor)
    except OSError:
        with contextlib.suppress(OSError):
            path.unlink()
        raise
    finally:
        os.close(descriptor)


def sync_folder(folder: Path) -> None:
    """Make renames and new names in *folder* durable.

    An error that this raises never counts as a full disk: it is unknown which names would survive a crash.
    """
    descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        os.fsync(descriptor)
    except OSError as error:
        raise OSError(errno.EIO, f"the folder cannot be synced ({error})", str(folder)) from error
    finally:
        os.close(descriptor)


def sync_file(path: Path) -> None:
    """Make the content of the file at *path* durable."""
    descriptor = os.open(path, os.O_WRONLY | os.O_CLOEXEC)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)
