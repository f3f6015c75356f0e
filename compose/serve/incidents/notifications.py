"""A notification, and what its link shows. Times are Unix seconds."""

from enum import Enum

import msgspec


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

    @property
    def incident(self) -> str:
        """The key that all messages of one incident share."""
        return self.keys[0]

    @property
    def title(self) -> str:
        """The state and the subject."""
        return f"{self.word or self.state.value}: {self.subject}"


class NotifiedIncident(msgspec.Struct, kw_only=True, omit_defaults=True):
    """What the link of an incident shows, from its first message until the link expires."""

    told: Notification
    """The last message while it was open, without its list of alerts."""
    end: Notification | None = None
    faults: tuple[tuple[str, ...], ...] = ()
    """The `fault_of` each alert that it has had."""
    opened_at: float
    owed: list[tuple[str, Notification]] = []
    """Written messages for a service, about an incident whose members are lost: by a damaged file, or an upgrade."""
