"""The settings `rule_files` and `dashboard_files`. Only the commands that install these files read them."""

import base64
import zlib
from collections.abc import Mapping
from dataclasses import dataclass, replace
from pathlib import Path

from compose.settings.yaml_reader import Section, SettingsError
from telemetry.shared.saved_text import NoText, read_saved

RULE_FILES, DASHBOARD_FILES = "rule_files", "dashboard_files"
PACKED = "packed_files"
"""Maps each path to its content. It stands only in the settings inside a Nomad job, which cannot read the files."""
BYTES_MAX = 1024 * 1024


@dataclass(frozen=True, slots=True)
class OwnFile:
    """A file of the operator. *name* is as in outrider.yaml, and *place* is the line that has it."""

    name: str
    path: Path
    place: str
    packed: str = ""

    def text(self) -> str:
        """Return the content. Raises SettingsError."""
        if self.packed:
            return zlib.decompress(base64.b64decode(self.packed)).decode()
        try:
            return read_saved(self.path, BYTES_MAX)
        except OSError as error:
            raise SettingsError(
                f"{self.place} has {self.name!r}, but {self.path} cannot be read: {error.strerror}; write the path of"
                " one file, absolute or relative to outrider.yaml"
            ) from None
        except NoText as error:
            raise SettingsError(f"{self.path}: the file {error}") from None


@dataclass(frozen=True, slots=True)
class OwnFiles:
    """The operator's rule files and dashboards."""

    rules: tuple[OwnFile, ...] = ()
    dashboards: tuple[OwnFile, ...] = ()

    def with_content(self, texts: Mapping[Path, str]) -> OwnFiles:
        """Return the files as they are once the *texts* have been written."""
        contents = {path.resolve(): _packed(text) for path, text in texts.items()}

        def updated(file: OwnFile) -> OwnFile:
            return replace(file, packed=contents.get(file.path.resolve(), file.packed))

        return OwnFiles(tuple(map(updated, self.rules)), tuple(map(updated, self.dashboards)))

    def packed(self) -> dict[str, str]:
        """Return the value of `PACKED`. Raises SettingsError."""
        return {file.name: _packed(file.text()) for file in (*self.rules, *self.dashboards)}


def _packed(text: str) -> str:
    return base64.b64encode(zlib.compress(text.encode())).decode()


def read_own_files(top: Section) -> OwnFiles:
    """Return the files that the settings name. Raises SettingsError."""
    contents = top.fields(PACKED)
    files = OwnFiles(_named(top, RULE_FILES, contents), _named(top, DASHBOARD_FILES, contents))
    contents.finish()
    return files


def _named(top: Section, key: str, contents: Section) -> tuple[OwnFile, ...]:
    names = top.texts(key, ())
    if names:
        top.refuse_none_or_repeated(key, names, "file")
    return tuple(
        OwnFile(name, top.path_of(name), top.place_of(key), contents.optional_text(name) or "") for name in names
    )
