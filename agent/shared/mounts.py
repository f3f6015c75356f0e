"""Mounts directories in memory, and removes directories that tasks have written to. Everything blocks."""

import ctypes
import errno
import functools
import os
import re
import socket
import struct
import subprocess
from pathlib import Path

_NO_SUID, _NO_DEVICES = 2, 4
_DETACH, _NO_FOLLOW = 2, 8
_FILES_PER_MB = 256
_TABLE = Path("/proc/self/mountinfo")
_ESCAPE = re.compile(rb"\\([0-7]{3})")
_LIBC = ctypes.CDLL(None, use_errno=True)


def mount_tmpfs(directory: int, size_mb: int) -> None:
    """Mount a tmpfs on the open *directory*; raises OSError."""
    target = f"/proc/self/fd/{directory}".encode()
    options = f"size={size_mb}m,nr_inodes={size_mb * _FILES_PER_MB},mode=700"
    # noswap needs Linux 6.4.
    for each in (f"{options},noswap", options):
        if _LIBC.mount(b"tmpfs", target, b"tmpfs", ctypes.c_ulong(_NO_SUID | _NO_DEVICES), each.encode()) == 0:
            return
    raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def unmount(*paths: Path) -> None:
    """Detach the mounts at *paths*, even if they are in use; raises OSError."""
    for path in paths:
        code = _LIBC.umount2(os.fsencode(path), _DETACH | _NO_FOLLOW) and ctypes.get_errno()
        if code not in {0, errno.EINVAL, errno.ENOENT}:
            raise OSError(code, f"cannot unmount {path}: {os.strerror(code)}")


def unmount_below(folder: Path) -> None:
    """Detach every mount below *folder*, the deepest first; raises OSError."""
    prefix = f"{folder.resolve()}/"
    unmount(*sorted((Path(point) for point, _ in _table() if point.startswith(prefix)), reverse=True))


def remove_tree(folder: Path) -> None:
    """Remove *folder* without following a link or entering a mount; raises OSError."""
    unmount_below(folder)
    # shutil.rmtree fails at a depth of 1,000, and a task chooses the depth.
    done = subprocess.run(["rm", "-rf", "--", folder], stderr=subprocess.DEVNULL, check=False)
    if done.returncode:
        raise OSError(f"{folder} cannot be removed completely; check the permissions of its files")


@functools.cache
def is_sandboxed(folder: Path) -> bool:
    """Return whether mounts below *folder* are hidden from the host, as under systemd's PrivateTmp or ProtectSystem."""
    path = folder.resolve()
    above = [(point, tags) for point, tags in reversed(_table()) if path.is_relative_to(point)]
    return bool(above) and b"master:" in max(above, key=lambda each: len(each[0]))[1]


def shares_mounts(socket_path: str) -> bool:
    """Return whether the process that listens on a Unix socket has this process's mounts."""
    try:
        with socket.socket(socket.AF_UNIX) as peer:
            peer.settimeout(1.0)
            peer.connect(socket_path)
            pid, _, _ = struct.unpack("3i", peer.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12))
        return Path(f"/proc/{pid}/ns/mnt").samefile("/proc/self/ns/mnt")
    except OSError:
        return False


def _table() -> list[tuple[str, bytes]]:
    """Return each mount point with its propagation tags."""
    lines = _TABLE.read_bytes().split(b"\n")[:-1] if _TABLE.exists() else []
    fields = (line.partition(b" - ")[0].split(b" ") for line in lines)
    return [
        (os.fsdecode(_ESCAPE.sub(lambda found: bytes([int(found[1], 8)]), each[4])), b" ".join(each[6:]))
        for each in fields
    ]
