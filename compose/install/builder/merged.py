"""An operator's configuration file with our parts in it."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from pathlib import Path

from compose.install.builder.records import Record, with_records
from compose.settings.topology import read_text
from compose.settings.yaml_lists import as_saved, with_comments

FOLDER = "merged"
BACKUP = ".before-outrider"
PROMETHEUS, ALERTMANAGER = "Prometheus", "Alertmanager"


@dataclass(frozen=True, slots=True, kw_only=True)
class Merged:
    """The replacement for *theirs*, the configuration file of *program*."""

    program: str
    theirs: Path
    text: str
    beside: Mapping[str, str]
    """The files that *text* names, by their paths relative to it."""
    sign: str
    """A marker string that appears in a configuration only after our parts are merged in."""
    password_file: str = ""
    """Where *text* expects the scrape password, relative to it. Only `--apply` writes that file."""
    had_password: bool = False
    """Whether *theirs* has the password of `serve` itself, as 0.7.0 wrote it."""
    notes: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()
    dangers: tuple[str, ...] = ()
    """Problems that would cause false pages. If there are any, the file is written for review but not applied."""
    original: bytes | None = None
    """The content of *theirs* from which *text* was made."""
    records: tuple[Record, ...] = ()
    """The clusters that *text* watches."""
    former_prefixes: tuple[str, ...] = ()
    """The installations with other names that *text* replaces."""

    @property
    def name(self) -> str:
        """Where *text* is written, relative to the output folder."""
        return f"{FOLDER}/{self.program.lower()}.yml"

    @property
    def backup(self) -> Path:
        """The path of the backup of *theirs* from before the first merge."""
        return self.theirs.with_name(self.theirs.name + BACKUP)

    @property
    def files(self) -> dict[str, str]:
        """Everything to write, by name relative to the output folder."""
        return {self.name: self.text} | {f"{FOLDER}/{name}": text for name, text in self.beside.items()}


def faithful(theirs: Path, merge: Callable[[], Merged]) -> Merged:
    """Return the *merge* of *theirs* with our records, and all its comments and line ends. Raises SettingsError."""
    before, original = read_text(theirs), theirs.read_bytes()
    merged = merge()
    text = with_comments(before, merged.text)
    moved = f"{theirs}: some comments moved to the end of the file, because the merge had to rewrite their lines"
    notes = (*merged.notes, *[moved] * (text != merged.text))
    replaced = [*merged.former_prefixes, *(record.prefix for record in merged.records)]
    text = with_records(text, replaced, merged.records)
    return replace(merged, text=as_saved(original, text), original=original, notes=notes)
