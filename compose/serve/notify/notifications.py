"""A notification, and the file that stores what was sent and what is waiting. Times are Unix seconds."""

from enum import Enum

import msgspec
from msgspec.structs import replace

from compose.serve.notify.silences import LocalSilence
from compose.serve.outbox.entries import OutboxEntry, packed_entries, unpacked_entries


class NotificationState(Enum):
    """The first word of a title."""

    CRITICAL = "CRITICAL"
    WARNING = "WARNING"
    RESOLVED = "RESOLVED"
    EXPIRED = "EXPIRED"

    @property
    def is_firing(self) -> bool:
        """Whether the problem goes on."""
        return self in {NotificationState.CRITICAL, NotificationState.WARNING}


class NotifiedAlert(msgspec.Struct, frozen=True, kw_only=True):
    """One alert of a notification, for a program that reads JSON."""

    status: str
    labels: dict[str, str]
    cause: str


class Notification(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A message in plain text, before it is fitted to a service."""

    keys: tuple[str, ...]
    """A pager has one incident for each key. A message updates the last one, and an end closes all."""
    at: float
    state: NotificationState
    subject: str
    lines: tuple[str, ...]
    link: str = ""
    is_loud: bool = False
    is_outdated: bool = False
    """Whether the problem ended before the message could be sent."""
    alerts: tuple[NotifiedAlert, ...] = ()
    word: str = ""
    """Takes the place of the state in the title of an end without a recovery."""
    alert: str = ""
    """The name of the first alert. It is the last line, for filters."""
    cluster: str = ""
    """Set when it is sent."""

    @property
    def incident(self) -> str:
        """The key that all messages of one incident share."""
        return self.keys[0]

    @property
    def title(self) -> str:
        """The state and the subject."""
        return f"{self.word or self.state.value}: {self.subject}"


class Unsent(msgspec.Struct, kw_only=True, omit_defaults=True):
    """A notification, and the IDs of the services that have yet to accept it."""

    notification: Notification
    services: list[str]
    unconfirmed: dict[str, int] = {}
    """How many copies may have arrived at each service."""


class NotifiedIncident(msgspec.Struct, kw_only=True, omit_defaults=True):
    """An incident from its first message until its link expires."""

    told: Notification
    """The last message while it was open, without its list of alerts."""
    end: Notification | None = None
    faults: tuple[tuple[str, ...], ...] = ()
    """The `fault_of` each alert that it has had."""
    opened_at: float
    reminded_at: float
    """When the wait for its next repeat began."""
    repeats: int = 0
    acknowledged_at: float = 0.0
    acknowledged_by: str = ""
    run: str = ""
    """The last failed run that was reported."""
    runs: int = 0
    run_causes: tuple[str, ...] = ()


class StoredNotifications(msgspec.Struct, kw_only=True, tag_field="version", tag=1):
    """One file has all parts, so that a crash cannot leave an alert marked as notified without its message."""

    entries: list[OutboxEntry] = []
    open_groups: dict[str, Notification] = {}
    """The last notification of each group that has not resolved."""
    unsent: list[Unsent] = []
    services: list[str] = []
    incidents: dict[str, NotifiedIncident] = {}
    silences: list[LocalSilence] = []
    link_secret: bytes = b""


def encoded(stored: StoredNotifications) -> bytes:
    """Return the content of the file."""
    return msgspec.json.encode(replace(stored, entries=packed_entries(stored.entries)))


def decoded(content: bytes) -> StoredNotifications:
    """Return what *content* has. Raises msgspec.MsgspecError."""
    stored = msgspec.json.decode(content, type=StoredNotifications)
    return replace(stored, entries=unpacked_entries(stored.entries))
