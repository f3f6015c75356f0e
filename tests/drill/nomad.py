"""Checks the real Nomad binary that a drill is given."""

import re
import subprocess
from pathlib import Path

from tests.drill.fault import NEVER, Unable

_ASK_SECONDS = 30.0
_VERSION = re.compile(r"^Nomad v(\S+)", re.MULTILINE)


def check_can(version: str, since: str, lacks: str) -> None:
    """Raise Unable if *version* is older than *since*, or if our agent (empty *version*) *lacks* a feature."""
    if lacks and not version:
        raise Unable(f"Outrider's agent has no {lacks}")
    if version and since == NEVER:
        raise Unable("a real Nomad has no metrics of it")
    if version and since and _numbers(version) < _numbers(since):
        raise Unable(f"a Nomad before {since} has no metrics of it")


def _numbers(version: str) -> list[int]:
    return [int(part) for part in re.findall(r"\d+", version)[:3]]


def version_of(program: Path) -> str:
    """Return the version that *program* reports; raises Unable if it is not Nomad."""
    try:
        asked = subprocess.run(
            [str(program), "version"], capture_output=True, text=True, check=False, timeout=_ASK_SECONDS
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        raise Unable(f"{program} cannot be run as Nomad: {error}") from error
    found = _VERSION.search(asked.stdout)
    if found is None:
        raise Unable(f"{program} is no Nomad: `{program.name} version` does not say its version")
    return found[1]
