"""Records the copies of the operator's dashboards in the output folder, so that a later build can delete them.

A name or a tag does not show who wrote a file. So only a file that a build created, and that is unchanged, is deleted.
"""

import hashlib
import os
from collections.abc import Mapping
from pathlib import Path

from dashboards.render import FOLDER

RECORD = ".dashboard-copies"
"""Lists the checksum and the name of each copy. It is outside FOLDER, which Grafana reads."""


class CopiedDashboard(str):
    """The text of a dashboard from `dashboard_files`."""

    __slots__ = ()


def record_of(files: Mapping[str, str], out: Path) -> str:
    """Return the content of RECORD for *files*. Call it before they are written below *out*."""
    recorded = _recorded(out)
    return "".join(
        f"{_line(name, text.encode())}\n"
        for name, text in files.items()
        # An existing file may be the operator's source.
        if isinstance(text, CopiedDashboard) and (name in recorded or not os.path.lexists(out / name))
    )


def obsolete_copies(files: Mapping[str, str], out: Path) -> list[Path]:
    """Return the copies below *out* that are not among *files*."""
    return [out / name for name in _recorded(out) if name not in files]


def _recorded(out: Path) -> list[str]:
    """Return the names of the copies that still have their recorded content."""
    try:
        lines = (out / RECORD).read_text(encoding="utf-8", errors="replace").splitlines()
    except OSError:
        return []
    readable = (path for path in (out / FOLDER).glob("*.json") if path.is_file() and os.access(path, os.R_OK))
    contents = {f"{FOLDER}/{path.name}": path.read_bytes() for path in readable if not path.is_symlink()}
    return sorted(name for name, content in contents.items() if _line(name, content) in lines)


def _line(name: str, content: bytes) -> str:
    return f"{hashlib.sha256(content).hexdigest()}  {name}"
