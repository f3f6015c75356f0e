"""Unpacks recorded archives and earlier commits."""

import subprocess
import sys
import tarfile
from pathlib import Path

LAST_RELEASE = "67a2f9de"


def unpack(archive: Path, folder: Path) -> None:
    """Unpack the tar file *archive* into *folder*, and nowhere else."""
    with tarfile.open(archive) as packed:
        packed.extractall(folder, filter="data")


def check_out(commit: str, folder: Path) -> None:
    """Unpack *commit* of this repository into *folder*; exits if the clone does not have the commit."""
    packed = subprocess.run(["git", "archive", commit], cwd=Path(__file__).parents[1], capture_output=True, check=False)
    if packed.returncode:
        sys.exit(f"this clone has no commit {commit}; try `git fetch --unshallow`: {packed.stderr.decode().strip()}")
    folder.mkdir(exist_ok=True)
    subprocess.run(["tar", "x", "-C", str(folder)], input=packed.stdout, check=True)
