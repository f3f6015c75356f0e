"""Follows what a person was told: which incident has called which subject down, from when until when."""

import math
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field, replace

from tests.drill.judge.notifications import Notification
from tests.drill.judge.truth import Subject


@dataclass(slots=True)
class Mention:
    """One incident calls one subject down, from its first message about it until the message that is its *end*."""

    subject: Subject
    notifications: list[Notification]
    """The messages that have called it down."""
    end: Notification | None = None

    @property
    def first(self) -> Notification:
        """The message that first called it down."""
        return self.notifications[0]

    @property
    def last(self) -> Notification:
        """The message that last called it down."""
        return self.notifications[-1]

    @property
    def closed(self) -> float:
        """When it was called over."""
        return self.end.at if self.end else math.inf


@dataclass(slots=True)
class Incident:
    """The messages of one incident, from its first message to its end."""

    notifications: list[Notification] = field(default_factory=list)
    mentions: list[Mention] = field(default_factory=list)

    @property
    def first(self) -> Notification:
        """The message that opened it."""
        return self.notifications[0]

    @property
    def closed(self) -> float:
        """When it ended."""
        return next((notification.at for notification in self.notifications if notification.is_end), math.inf)

    def open_mentions(self) -> dict[Subject, Mention]:
        """Return what it calls down."""
        return {mention.subject: mention for mention in self.mentions if mention.end is None}

    def add(self, notification: Notification) -> None:
        """Open and close the mentions that *notification* changes."""
        self.notifications.append(notification)
        mentions = self.open_mentions()
        for subject, mention in mentions.items():
            if subject in notification.down:
                mention.notifications.append(notification)
            elif notification.is_end or subject in notification.over:
                mention.end = notification
        self.mentions += [Mention(subject, [notification]) for subject in sorted(notification.down - mentions.keys())]


GroupsOf = Callable[[Subject, float], Sequence[Subject]]
"""Returns the groups that a job's name alone stands for, if it is called down at that time."""


def incidents_of(notifications: Iterable[Notification], groups_of: GroupsOf) -> list[Incident]:
    """Return the incidents, oldest first. In their messages, each job is replaced by its groups."""
    incidents: list[Incident] = []
    latest: dict[str, Incident] = {}
    for notification in sorted(notifications, key=lambda notification: notification.at):
        incident = latest.get(notification.incident)
        if incident is None or (incident.closed < math.inf and not notification.is_end):
            incident = latest[notification.incident] = Incident()
            incidents.append(incident)
        incident.add(_with_groups(notification, incident, groups_of))
    return incidents


def _with_groups(notification: Notification, incident: Incident, groups_of: GroupsOf) -> Notification:
    down = {group for subject in notification.down for group in groups_of(subject, notification.at)}
    over = set[Subject]()
    for subject in notification.over:
        known = [other for other in incident.open_mentions() if subject in {other, other._replace(group="")}]
        over.update(known or groups_of(subject, notification.at))
    causes = {group for subject in notification.causes for group in groups_of(subject, notification.written_at)}
    return replace(notification, down=frozenset(down), over=frozenset(over - down), causes=frozenset(causes))
