"""Writes the file with which Prometheus scrapes `serve`. No generated or merged file has a password itself."""

import os
import stat
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

from compose.install.builder.file_access import closed_to_prometheus, usual_umask
from compose.settings.file import Settings
from compose.settings.yaml_lists import as_written, items_at
from compose.settings.yaml_loader import load_nodes
from telemetry.apis.job_login import password_in, scrape_password
from telemetry.scrape.configuration import JOB_EXPORTERS
from telemetry.shared.whole_files import File, NotWritten, Way, write_files

MERGED_FILE = "scrape-password"
"""In our folder beside the operator's prometheus.yml. A container that sees our rules also sees this file."""
_HOW_TO_CONNECT = ("scheme", "tls_config", "basic_auth")


def scrape_password_of(settings: Settings) -> str:
    """Return the content of the file. Raises ValueError if the password of `serve` cannot be read."""
    assert settings.serve is not None
    return scrape_password(password_in(settings.serve.password_file))


def write_beside_password(settings: Settings) -> Iterator[str]:
    """Write the scrape password beside the password of `serve`, for the same readers. Yield any warning."""
    if settings.serve is None or not settings.serve.password_file:
        return
    path, source = Path(settings.description.scrape_password_file), Path(settings.serve.password_file)
    try:
        write_files([File(path, scrape_password_of(settings), Way.REPLACE, 0o640, secrets_of=source)])
    except (ValueError, NotWritten) as error:
        if not os.path.lexists(path):
            yield f"note: Prometheus needs {path} to scrape `outrider serve`. Run `outrider build` where it can write that file: {error}"
        return
    if not path.is_absolute():
        yield f"WARNING: Prometheus looks for {path} beside its prometheus.yml. Write an absolute path in serve.password_file"
    elif closed := closed_to_prometheus(path):
        yield f"WARNING: Prometheus needs {path} to scrape `outrider serve`, but {closed}. Let Prometheus's user read that file"


def write_for_prometheus(path: Path, password: str, theirs: Path, processes: Iterable[int]) -> bool:
    """Write the file for the user of the *processes*, or else for the owner of *theirs*. Raises NotWritten.

    An existing file keeps its owner and mode, because the operator may have corrected them. Return whether it has changed.
    """
    existed = os.path.lexists(path)
    with usual_umask():
        is_written = bool(write_files([File(path, password, Way.REPLACE, 0o600)]))
    if not existed:
        _hand_over(path, theirs, processes)
    return existed and is_written


def _hand_over(path: Path, theirs: Path, processes: Iterable[int]) -> None:
    model = next((Path(f"/proc/{pid}") for pid in processes), theirs).stat()
    if model.st_uid != os.geteuid():
        with suppress(PermissionError):  # Only root may.
            os.chown(path, model.st_uid, -1)
            return
    if model.st_gid != os.getegid():
        with suppress(PermissionError):  # The scrape fails then, and the error says what to do.
            os.chown(path, -1, model.st_gid)
            path.chmod(stat.S_IRUSR | stat.S_IWUSR | stat.S_IRGRP)


def serve_connections(text: str, prefixes: Sequence[str]) -> list[Mapping[str, Any]]:
    """Return how the scrape jobs of *prefixes* in *text*, a prometheus.yml, connect to `serve`."""
    jobs = map(as_written, items_at(load_nodes(text), "scrape_configs"))
    return [
        {key: job[key] for key in _HOW_TO_CONNECT if key in job}
        for job in jobs
        if job["job_name"].startswith(tuple(prefix + JOB_EXPORTERS for prefix in prefixes))
    ]
