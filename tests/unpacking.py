"""Archives are unpacked into a folder and nowhere else; Python before 3.11.4 has no filter that sees to it."""

import subprocess
import sys
import tarfile
from pathlib import Path

LAST_RELEASE = "67a2f9de"


def unpack(archive: Path, folder: Path) -> None:
    """Unpack the tar file *archive* into *folder*; raises ValueError for a member that would land outside."""
    with tarfile.open(archive) as packed:
        for member in packed.getmembers():
            if not (member.isfile() or member.isdir()) or not (folder / member.name).resolve().is_relative_to(
                folder.resolve()
            ):
                raise ValueError(f"{archive}: {member.name!r} is no file or folder below it")
        packed.extractall(folder)  # noqa: S202 - looked at above


def check_out(commit: str, folder: Path) -> None:
    """Unpack *commit* of this repository into *folder*; exits if the clone does not have the commit."""
    packed = subprocess.run(["git", "archive", commit], cwd=Path(__file__).parents[1], capture_output=True, check=False)
    if packed.returncode:
        sys.exit(f"this clone has no commit {commit}; try `git fetch --unshallow`: {packed.stderr.decode().strip()}")
    folder.mkdir(exist_ok=True)
    subprocess.run(["tar", "x", "-C", str(folder)], input=packed.stdout, check=True)
