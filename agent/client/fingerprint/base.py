"""What fingerprinters share: access to the host's files, and the type of a result."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

from agent.model.node import NodeCpu, NodeDisk, NodeMemory, NodeNetwork

FILE_BYTES_MAX = 1 << 20


@dataclass(frozen=True, slots=True)
class HostFiles:
    """The host's files below *root*; tests pass a directory of their own."""

    root: Path = Path("/")

    def text(self, path: str) -> str:
        """Return the text of *path* (absolute, as on the host), or "" if it cannot be read."""
        try:
            with (self.root / path.lstrip("/")).open(encoding="utf-8", errors="replace") as file:
                return file.read(FILE_BYTES_MAX)
        except OSError:
            return ""

    def exists(self, path: str) -> bool:
        """Return whether *path* exists."""
        return (self.root / path.lstrip("/")).exists()


@dataclass(frozen=True, slots=True, kw_only=True)
class Finding:
    """The result of one fingerprinter: attributes under Nomad's names, and resources if it knows them."""

    attributes: Mapping[str, str] = field(default_factory=dict)
    cpu: NodeCpu | None = None
    memory: NodeMemory | None = None
    disk: NodeDisk | None = None
    networks: tuple[NodeNetwork, ...] = ()


def whole(text: str, default: int = 0) -> int:
    """Return *text* as an integer, or *default* if it does not parse."""
    text = text.strip()
    return int(text) if text.removeprefix("-").isdigit() else default
