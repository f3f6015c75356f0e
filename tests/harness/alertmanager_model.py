"""An Alertmanager on a simulated clock, which follows the routes and inhibit rules that Outrider generates.

Source: dispatch/dispatch.go, inhibit/inhibit.go, silence/silence.go, nflog/nflog.go and the DedupStage in notify/notify.go.
The real one sends a new group at once if its first alert is older than `group_wait`, and at times before it has read the
other alerts of that request. This one always loses that race in a shared incident, and lets all other groups wait.
"""

import math
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from functools import cache
from itertools import count
from types import SimpleNamespace
from typing import NamedTuple

from alert_rules.alertmanager.configuration import alertmanager_config
from alert_rules.choices.settings import NOBODY
from compose.alertmanager.api import AlertmanagerError, AlertmanagerRefused, AlertStatus, ListedAlert, Silence
from compose.alertmanager.conditions import conditions_in
from telemetry.scrape.duration import parse_duration

COLLECTION_SECONDS = 900.0
_INHERITED = ("receiver", "group_by", "group_wait", "group_interval", "repeat_interval")


class Flush(NamedTuple):
    """A notification about the group with this *key*. *firing* and *resolved* have the alerts as they were posted."""

    at: float
    receiver: str
    key: str
    firing: list
    resolved: list
    group_labels: dict


class _Logged(NamedTuple):
    firing: set
    resolved: set
    at: float
    expires_at: float


@dataclass
class _Group:
    options: dict
    labels: dict
    due_at: float
    alerts: dict = field(default_factory=dict)


class Alertmanager:
    """It stands in for the product's client too. *notify* takes a `Flush`, and returns whether the receiver accepted it.

    Its silences and its log of notifications survive a restart, and its alerts do not.
    *sections*, such as `inhibit_rules`, replace those that *rules* generate.
    """

    def __init__(self, rules, clock, notify, **sections):
        self._config = _generated(rules) | sections
        self._status = SimpleNamespace(original=str(self._config))
        self._clock, self._notify = clock, notify
        # Matching takes most of the time of a large outage.
        self._inhibit_rules_for = cache(self._match_inhibit_rules)
        self._log = {}
        self._silences = {}
        self._silence_ids = map(str, count(1))
        self.is_reachable = True
        self.served_at = None
        self.start()

    @property
    def is_running(self):
        return bool(self._started_at)

    def start(self):
        self._started_at = self._now().isoformat()
        self._collects_at = self._clock.wall()
        self._alerts, self._groups = {}, {}

    def stop(self):
        self.start()
        self._started_at = ""

    @property
    def due_at(self):
        """When the next group is due."""
        return min((group.due_at for group in self._groups.values()), default=math.inf)

    def firing(self):
        """Return the firing alerts as they were posted."""
        return [alert for alert in self._alerts.values() if self._fires(alert)]

    # The API.

    def process(self):
        self._answer()
        return SimpleNamespace(started_at=self._started_at, config=self._status)

    def alerts_named(self, _):
        self._answer()
        return [
            ListedAlert(
                labels=dict(alert.labels),
                annotations=alert.annotations,
                starts_at=alert.starts_at,
                status=AlertStatus(
                    inhibited_by=["1"] if self._is_inhibited(alert) else None,
                    silenced_by=self._silenced_by(alert) or None,
                ),
            )
            for alert in self.firing()
        ]

    def post_alerts(self, alerts):
        self._answer()
        for alert in alerts:
            assert alert.starts_at <= alert.ends_at
            self._alerts[frozenset(alert.labels.items())] = alert
        for alert in alerts:
            for path, options in routes_of(self._config["route"], alert.labels):
                self._dispatch(alert, path, options)

    def silence(self, matchers, seconds):
        """Add a silence as a person would, even while no API is reachable."""
        ends_at = datetime.fromtimestamp(self._clock.wall() + min(seconds, 1e9), UTC)
        return self._added(
            Silence(matchers=tuple(matchers), starts_at=self._now(), ends_at=ends_at, created_by="ada", comment="work")
        )

    def silences(self):
        self._answer()
        now = self._now()
        self._silences = {number: each for number, each in self._silences.items() if now < each.ends_at}
        return [
            replace(each, state="pending" if now < each.starts_at else "active") for each in self._silences.values()
        ]

    def add_silence(self, silence):
        self._answer()
        now = self._now()
        if silence.ends_at <= max(now, silence.starts_at):
            raise AlertmanagerRefused("400: the silence has ended")
        assert not silence.covers({}), "at least one matcher must not match the empty string"
        old = self._silences.pop(silence.id, None)
        if old and old.matchers == silence.matchers and now < old.ends_at:
            has_same_start = int(old.starts_at.timestamp()) == int(silence.starts_at.timestamp())
            if has_same_start if old.starts_at <= now else silence.starts_at >= now:
                self._silences[silence.id] = silence
                return silence.id
        return self._added(silence)

    def end_silence(self, silence_id):
        self._answer()
        self._silences.pop(silence_id, None)

    def _added(self, silence):
        number = next(self._silence_ids)
        self._silences[number] = replace(silence, id=number, starts_at=max(silence.starts_at, self._now()))
        return number

    def _now(self):
        return datetime.fromtimestamp(self._clock.wall(), UTC)

    def _answer(self):
        if not (self.is_running and self.is_reachable):
            raise AlertmanagerError("no Alertmanager answered")
        self.served_at = float(int(self._clock.wall()))

    # The dispatcher.

    def _dispatch(self, alert, path, options):
        now, wait = self._clock.wall(), parse_duration(options["group_wait"])
        shared = {name: alert.labels[name] for name in options["group_by"] if alert.labels.get(name)}
        key = repr((options["receiver"], path, shared))
        is_new = key not in self._groups
        group = self._groups.setdefault(key, _Group(options, shared, now + wait))
        group.alerts[frozenset(alert.labels.items())] = alert
        is_old = alert.starts_at.timestamp() + wait < now and self._fires(alert)
        if is_new and is_old and alert.labels.get("together") and self._flush(key, group):
            group.due_at = now + parse_duration(options["group_interval"])

    def step(self):
        now = self._clock.wall()
        self._alerts = {labels: alert for labels, alert in self._alerts.items() if self._fires(alert)}
        if now >= self._collects_at:
            self._collects_at += COLLECTION_SECONDS
            self._log = {key: entry for key, entry in self._log.items() if now < entry.expires_at}
        for key, group in list(self._groups.items()):
            if group.due_at <= now and self._flush(key, group):
                group.due_at = max(now, group.due_at + parse_duration(group.options["group_interval"]))
                group.alerts = {labels: alert for labels, alert in group.alerts.items() if self._fires(alert)}
                if not group.alerts:
                    del self._groups[key]

    def _flush(self, key, group):
        """Notify if the group has changed. Return False if the receiver has failed."""
        now = self._clock.wall()
        shown = {labels: alert for labels, alert in group.alerts.items() if not self._is_muted(alert)}
        firing = {labels for labels, alert in shown.items() if self._fires(alert)}
        resolved = shown.keys() - firing
        had_firing, had_resolved, at, _ = self._log.get(key, _Logged(set(), set(), now, now))
        repeat_seconds = parse_duration(group.options["repeat_interval"])
        is_repeat = now - at >= repeat_seconds
        has_news = firing - had_firing or resolved - had_resolved or is_repeat if firing else had_firing
        if not shown or not has_news or group.options["receiver"] == NOBODY:
            return True
        alerts = [alert for _, alert in sorted(shown.items(), key=lambda item: sorted(item[0]))]
        flush = Flush(
            at=now,
            receiver=group.options["receiver"],
            key=key,
            firing=[alert for alert in alerts if self._fires(alert)],
            resolved=[alert for alert in alerts if not self._fires(alert)],
            group_labels=group.labels,
        )
        is_accepted = self._notify(flush)
        if is_accepted:
            self._log[key] = _Logged(firing, resolved, now, now + 2 * repeat_seconds)
        return is_accepted

    def _fires(self, alert):
        return alert.ends_at.timestamp() > self._clock.wall()

    def _is_muted(self, alert):
        return self._silenced_by(alert) or self._is_inhibited(alert)

    def _silenced_by(self, alert):
        now = self._now()
        active = (each for each in self._silences.values() if each.starts_at <= now < each.ends_at)
        return [each.id for each in active if each.covers(alert.labels)]

    def _match_inhibit_rules(self, labels):
        return [rule for rule in self._config["inhibit_rules"] if _matches(rule["target_matchers"], dict(labels))]

    def _is_inhibited(self, alert):
        rules = self._inhibit_rules_for(frozenset(alert.labels.items()))
        return any(
            self._fires(source)
            and _matches(rule["source_matchers"], source.labels)
            and all(source.labels.get(name) == alert.labels.get(name) for name in rule["equal"])
            for rule in rules
            for source in self._alerts.values()
        )


def routes_of(route, labels, path=(), inherited=None):
    """Return the path and the options of each route at which an alert ends. A path has the matchers of each level."""
    matchers = route.get("matchers", ())
    if not _matches(matchers, labels):
        return []
    options = (inherited or {}) | {name: route[name] for name in _INHERITED if name in route}
    path = (*path, tuple(sorted(matchers)))
    found = []
    for child in route.get("routes", ()):
        below = routes_of(child, labels, path, options)
        found += below
        if below and not child.get("continue"):
            break
    return found or [(path, options)]


def _matches(matchers, labels):
    return all(each.holds(labels.get(each.name, "")) for matcher in matchers for each in _conditions(matcher))


@cache
def _generated(rules):
    return alertmanager_config(rules)


@cache
def _conditions(matcher):
    return list(conditions_in(matcher))
