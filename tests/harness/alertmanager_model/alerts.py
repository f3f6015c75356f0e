"""The alerts that Alertmanager holds. Source: provider/mem/mem.go, and Merge and Less in types/types.go."""

from functools import cmp_to_key
from typing import NamedTuple

from msgspec.structs import replace

from compose.alertmanager_api.api import PostedAlert


class HeldAlert(NamedTuple):
    """Each post makes a new one. *identity* has the items of the labels, and the times are in seconds."""

    alert: PostedAlert
    identity: frozenset
    starts_at: float
    ends_at: float
    posted_at: float

    def fires(self, now):
        return now < self.ends_at


class AlertStore:
    """A resolved alert stays until `collect`, so a later post can merge with it, and a reload dispatches it again."""

    def __init__(self):
        self._alerts = {}

    def __iter__(self):
        return iter(list(self._alerts.values()))

    def put(self, alert, now):
        """Store *alert*, and return it as it is held."""
        if not all(alert.labels.values()):
            alert = replace(alert, labels={name: value for name, value in alert.labels.items() if value})
        identity = frozenset(alert.labels.items())
        if identity in self._alerts:
            alert = merged(self._alerts[identity].alert, alert, now)
        held = HeldAlert(alert, identity, alert.starts_at.timestamp(), alert.ends_at.timestamp(), now)
        self._alerts[identity] = held
        return held

    def collect(self, now):
        self._alerts = {identity: held for identity, held in self._alerts.items() if held.fires(now)}


def merged(old, new, now):
    """Return *new*, with the earlier start and the later end if it starts or ends within *old*.

    An end always applies to an alert that fires.
    """
    starts_within = old.starts_at < new.starts_at < old.ends_at
    ends_within = old.starts_at < new.ends_at < old.ends_at
    if not (starts_within or ends_within):
        return new
    is_resolved_by_new = new.ends_at.timestamp() <= now < old.ends_at.timestamp()
    ends_at = new.ends_at if is_resolved_by_new else max(old.ends_at, new.ends_at)
    return replace(new, starts_at=min(old.starts_at, new.starts_at), ends_at=ends_at)


def _compare(first, second):
    names = sorted(first.keys() | second.keys())
    first_rank = _rank(first, names)
    second_rank = _rank(second, names)
    return (first_rank > second_rank) - (first_rank < second_rank)


def _rank(labels, names):
    targets = [(name not in labels, labels.get(name, "")) for name in ("job", "instance")]
    return targets, len(labels), [labels.get(name, "") for name in names]


notification_order = cmp_to_key(_compare)
"""The sort key for the labels of the alerts in a notification."""
