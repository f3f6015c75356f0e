"""An operator's configuration file with our parts in it."""

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

FOLDER = "merged"
PROMETHEUS, ALERTMANAGER = "Prometheus", "Alertmanager"


@dataclass(frozen=True, slots=True, kw_only=True)
class Merged:
    """What replaces *theirs*, the configuration of *program*."""

    program: str
    theirs: Path
    text: str
    beside: Mapping[str, str]
    """The files that *text* names, by their paths relative to it."""
    sign: str
    """A word that only a configuration with our parts contains."""
    notes: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()
    dangers: tuple[str, ...] = ()
    """What would cause false pages. Such a file is written for review, but not applied."""

    @property
    def name(self) -> str:
        """Where *text* is written, relative to the output folder."""
        return f"{FOLDER}/{self.program.lower()}.yml"

    @property
    def files(self) -> dict[str, str]:
        """Everything to write, by name relative to the output folder."""
        return {self.name: self.text} | {f"{FOLDER}/{name}": text for name, text in self.beside.items()}
