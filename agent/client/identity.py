"""A client's id and secret, created once and kept in the state directory."""

import uuid
from dataclasses import dataclass
from pathlib import Path

from agent.errors import ConfigError
from agent.model.base import NodeID
from agent.shared.files import write_atomically


@dataclass(frozen=True, slots=True)
class Identity:
    """A node's public id, and its secret, which only the servers know."""

    node_id: NodeID
    secret_id: str


def load_or_make(state_dir: Path) -> Identity:
    """Return the identity in *state_dir*; create it if there is none.

    Raises ConfigError if the directory or its files cannot be used. Falling back to a new id would lose the old node
    and its work.
    """
    try:
        state_dir.mkdir(parents=True, exist_ok=True, mode=0o700)
        node_id = _read_or_make(state_dir / "client-id")
        secret_id = _read_or_make(state_dir / "secret-id")
    except OSError as error:
        raise ConfigError(
            f"client.state_dir: cannot use {state_dir}: {error.strerror}; make it writable for the agent's user"
        ) from error
    return Identity(NodeID(node_id), secret_id)


def _read_or_make(path: Path) -> str:
    try:
        text = path.read_text(encoding="ascii", errors="replace").strip()
    except FileNotFoundError:
        text = str(uuid.uuid4())
        write_atomically(path, text.encode(), durable=True)
        return text
    try:
        return str(uuid.UUID(text))
    except ValueError as error:
        raise ConfigError(
            f"{path}: {text[:40]!r} is no UUID; restore the file, or move it aside to join as a new node"
        ) from error
