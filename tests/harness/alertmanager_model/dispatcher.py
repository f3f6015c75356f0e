"""Groups, their flushes and their retries. Source: dispatch/dispatch.go, and the RetryStage in notify/."""

import math
from dataclasses import dataclass
from functools import cache
from typing import NamedTuple

from telemetry.scrape.duration import parse_duration
from tests.harness.alertmanager_model.alerts import notification_order
from tests.harness.alertmanager_model.routes import group_labels, routes_of
from tests.harness.alertmanager_model.ticker import Ticker, last_tick

TIMEOUT_SECONDS_MIN = 10.0
"""A flush is retried for `group_interval`, and at least this long."""
FIRST_PAUSE_SECONDS = 0.5
PAUSE_FACTOR = 1.5
"""Each real pause between retries is random, from 0.5 to 1.5 times the pause of the model."""


class Timing(NamedTuple):
    """Durations that Alertmanager's configuration does not set."""

    sweep_seconds: float = 30.0
    """How often empty groups are dropped, in a version that keeps them."""
    pause_seconds_max: float = 60.0
    """The longest pause between two retries."""


class Flush(NamedTuple):
    """A notification about the group with this *key*. *firing* and *resolved* have the alerts as they were held.

    *posted_at* maps `frozenset(alert.labels.items())` to the time of the post whose annotations this notification shows.
    """

    at: float
    receiver: str
    key: str
    firing: list
    resolved: list
    group_labels: dict
    posted_at: dict


@dataclass
class Delivery:
    """The alerts of one flush. They stay as they are through all retries. *ended* includes the muted ones."""

    firing: list
    resolved: list
    ended: list
    tries_at: float
    times_out_at: float
    pause_seconds: float = FIRST_PAUSE_SECONDS


class Group:
    """It flushes at *timer_at*, but not before *free_at*, and not while it has a *delivery*."""

    def __init__(self, key, options, labels, now, free_at):
        self.key = key
        self.labels = labels
        self.receiver = options["receiver"]
        self.wait_seconds = parse_duration(options["group_wait"])
        self.interval_seconds = parse_duration(options["group_interval"])
        self.repeat_seconds = parse_duration(options["repeat_interval"])
        self.timer_at = now + self.wait_seconds
        self.free_at = free_at
        self.has_flushed = False
        self.delivery = None
        self.alerts = {}

    @property
    def due_at(self):
        if self.delivery:
            return min(self.delivery.tries_at, self.delivery.times_out_at)
        return max(self.timer_at, self.free_at)

    def is_old(self, held, now):
        return held.starts_at + self.wait_seconds < now


class Dispatcher:
    """It lives until the next reload, and flushes nothing before *starts_at*.

    *is_muted* takes a held alert, and *notify* a `Flush`.
    """

    def __init__(self, config, version, timing, *, log, is_muted, notify, now, starts_at):
        self._route = config["route"]
        self._silent_receivers = {entry["name"] for entry in config["receivers"] if entry.keys() == {"name"}}
        self._version = version
        self._log = log
        self._is_muted = is_muted
        self._notify = notify
        self._starts_at = starts_at
        self._places_of = cache(self._match_routes)
        self._sweeps = Ticker(timing.sweep_seconds if version.keeps_empty_groups else math.inf, now)
        self._pause_seconds_max = timing.pause_seconds_max
        self._groups = {}
        self.flush_count = 0
        self.due_at = self._sweeps.due_at

    def add(self, held, now, *, flushes_alone):
        """Put an alert into its groups. With *flushes_alone*, a group that it makes due flushes before this returns."""
        for key, options, labels in self._places_of(held.identity):
            is_new = key not in self._groups
            if is_new:
                self._groups[key] = Group(key, options, labels, now, self._starts_at)
            group = self._groups[key]
            group.alerts[held.identity] = held
            if group.has_flushed:
                continue
            if (is_new or self._version.any_old_alert_ends_the_wait) and group.is_old(held, now):
                group.timer_at = min(group.timer_at, now)
            if flushes_alone and group.timer_at == now:
                self._run(group, now)
            self.due_at = min(self.due_at, group.due_at)

    def step(self, now):
        if now < self.due_at:
            return
        if self._sweeps.take(now):
            self._groups = {key: group for key, group in self._groups.items() if group.alerts}
        for group in list(self._groups.values()):
            self._run(group, now)
        self.due_at = min([self._sweeps.due_at, *(group.due_at for group in self._groups.values())])

    def _match_routes(self, identity):
        labels = dict(identity)
        places = []
        for path, options in routes_of(self._route, labels):
            shared = group_labels(options, labels)
            places.append((repr((options["receiver"], path, shared)), options, shared))
        return places

    def _run(self, group, now):
        if now < group.due_at:
            return
        if group.delivery and group.delivery.times_out_at <= now:
            group.free_at = group.delivery.times_out_at
            group.delivery = None
        if group.delivery:
            self._deliver(group, now)
        if not group.delivery and group.due_at <= now and group.key in self._groups:
            self._flush(group, now)

    def _flush(self, group, now):
        # The timer keeps its phase when a step comes late, and the flushes that the clock has skipped count as one.
        begins_at = last_tick(group.due_at, group.interval_seconds, now)
        planned_at = group.timer_at if begins_at == group.due_at else begins_at
        group.timer_at = begins_at + group.interval_seconds
        group.has_flushed = True
        self.flush_count += 1
        delivery = self._frozen(group, now, begins_at + max(group.interval_seconds, TIMEOUT_SECONDS_MIN))
        repeats_before = (planned_at if self._version.repeats_by_timer else now) - group.repeat_seconds
        if self._must_notify(group, delivery, repeats_before):
            group.delivery = delivery
            self._deliver(group, now)
        else:
            self._remove(group, delivery.ended)

    def _frozen(self, group, now, times_out_at):
        shown = [held for held in group.alerts.values() if not self._is_muted(held)]
        return Delivery(
            firing=[held for held in shown if held.fires(now)],
            resolved=[held for held in shown if not held.fires(now)],
            ended=[held for held in group.alerts.values() if not held.fires(now)],
            tries_at=now,
            times_out_at=times_out_at,
        )

    def _must_notify(self, group, delivery, repeats_before):
        if group.receiver in self._silent_receivers or not (delivery.firing or delivery.resolved):
            return False
        firing = _identities(delivery.firing)
        resolved = _identities(delivery.resolved)
        return self._log.has_news(group.key, firing, resolved, repeats_before)

    def _deliver(self, group, now):
        delivery = group.delivery
        if not self._notify(_flush_of(group, delivery, now)):
            pause_seconds = min(delivery.pause_seconds, self._pause_seconds_max)
            delivery.tries_at = now + pause_seconds
            delivery.pause_seconds = pause_seconds * PAUSE_FACTOR
            return
        firing = _identities(delivery.firing)
        resolved = _identities(delivery.resolved)
        self._log.record(group.key, firing, resolved, now, group.repeat_seconds)
        group.delivery = None
        group.free_at = now
        self._remove(group, delivery.ended)

    def _remove(self, group, ended):
        """Remove the *ended* alerts of a flush that has succeeded, except those that were posted again since it began."""
        for held in ended:
            if group.alerts.get(held.identity) is held:
                del group.alerts[held.identity]
        if not group.alerts and not self._version.keeps_empty_groups:
            del self._groups[group.key]


def _identities(alerts):
    return {held.identity for held in alerts}


def _flush_of(group, delivery, now):
    return Flush(
        at=now,
        receiver=group.receiver,
        key=group.key,
        firing=_in_order(delivery.firing),
        resolved=_in_order(delivery.resolved),
        group_labels=group.labels,
        posted_at={held.identity: held.posted_at for held in (*delivery.firing, *delivery.resolved)},
    )


def _in_order(alerts):
    return sorted((held.alert for held in alerts), key=lambda alert: notification_order(alert.labels))
