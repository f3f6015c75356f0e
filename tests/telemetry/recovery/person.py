"""The person at the end of the simulation, and the service that carries the messages to that person."""

from dataclasses import dataclass, field
from enum import Enum
from typing import NamedTuple

from alert_rules.queries.alert_labels import subject_of
from telemetry.alerting.alerts import BY_NAME

LATE = "This message is late."


class Alert(NamedTuple):
    """One alert of a message."""

    labels: frozenset[tuple[str, str]]
    is_firing: bool
    text: str
    annotations: frozenset[tuple[str, str]] = frozenset()

    def get(self, label):
        return dict(self.labels).get(label, "")

    @property
    def identity(self):
        """Its labels under the names of `outrider_alert_firing`, which the cases use."""
        labels = dict(self.labels)
        alert = BY_NAME[labels.pop("alertname")]
        for ours, sent in zip(alert.subject, subject_of(alert)[-len(alert.subject) :], strict=False):
            labels[ours] = labels.pop(sent, "")
        return frozenset(label for label in (*labels.items(), ("alert", alert.name)) if label[1])


@dataclass(frozen=True, kw_only=True)
class Message:
    """*key* is what a pager knows its incident by."""

    at: float
    key: str
    alerts: tuple[Alert, ...]
    is_past: bool = False
    """Whether it says that it is about an outage that is over."""
    text: str = ""
    link: str = ""
    written_at: float = 0.0
    """When `serve` or Prometheus wrote its oldest part."""
    is_silent: bool = False
    """Whether it asks the service not to ring."""

    @property
    def is_firing(self):
        return any(alert.is_firing for alert in self.alerts)


@dataclass
class Person:
    """Knows only the messages. *open* has the alerts of each incident that no message has called over."""

    received: list[Message] = field(default_factory=list)
    open: dict[str, dict[frozenset, Alert]] = field(default_factory=dict)

    def receive(self, message):
        self.received.append(message)
        alerts = self.open.setdefault(message.key, {})
        for alert in sorted(message.alerts, key=lambda alert: alert.is_firing):
            if alert.is_firing:
                alerts[alert.labels] = alert
            else:
                alerts.pop(alert.labels, None)
        if not message.is_firing:
            del self.open[message.key]

    def open_alerts(self):
        return [alert for alerts in self.open.values() for alert in alerts.values()]


class Mood(Enum):
    """What a service does with a request."""

    ACCEPTS = "accepts"
    IS_DOWN = "is down"
    REFUSES = "refuses"
    REFUSES_LINKS = "refuses links"
    REDIRECTS = "redirects"
    HANGS = "hangs"
    IS_SLOW = "delivers, and never answers"
    FAILS = "answers with status 500"
    POINTS_TO_RESULT = "delivers, and redirects"


@dataclass
class Service:
    """A chat or a pager. With *about*, its *mood* applies only to the messages that name this job."""

    mood: Mood = Mood.ACCEPTS
    about: str = ""

    def mood_for(self, alerts):
        is_meant = not self.about or any(alert.get("exported_job") == self.about for alert in alerts)
        return self.mood if is_meant else Mood.ACCEPTS
