"""Real alert stores, outboxes and senders on a simulated clock, and a model of Alertmanager's groups."""

from collections import defaultdict
from types import SimpleNamespace
from typing import NamedTuple

import msgspec

from compose.alertmanager.api import AlertmanagerError, AlertmanagerRefused, AlertStatus, ListedAlert
from compose.serve.alertmanager.sender import Sender
from compose.serve.alertmanager.statuses import Statuses
from compose.serve.outbox import entries
from compose.serve.outbox.entries import fingerprint_of
from compose.serve.outbox.feed import OutboxFeed
from compose.serve.outbox.messages import Messages
from compose.serve.outbox.outbox import Outbox
from compose.settings.file import parse_settings
from telemetry.alerting.alerts import JOB_DOWN
from telemetry.alerting.records import Brief, Ending
from telemetry.alerting.results import Clear, Finding
from telemetry.alerting.thresholds import Thresholds
from telemetry.exporting.state.region_state import RegionState
from telemetry.exporting.state.saved_state import SavedState
from telemetry.exporting.state.settings import ExporterSettings
from telemetry.jobs.workload import Workload

SETTINGS = """\
cluster: demo
delivery: direct
serve: {address: "127.0.0.1:4650"}
servers: [{name: s1, address: "127.0.0.1:4646"}]
receivers:
  - {name: operators, webhook: {url: "http://127.0.0.1:9095/"}}
  - {name: shop, teams: [shop], webhook: {url: "http://127.0.0.1:9096/"}}
"""
START = 1_800_000_000.0
GROUP_WAIT, GROUP_INTERVAL = 2, 13


class Notification(NamedTuple):
    """*firing* and *resolved* have the name of each alert's job, or else of the alert."""

    at: float
    receiver: str
    group: tuple
    firing: list
    resolved: list
    data: dict
    """What Alertmanager gives to its templates."""


def name_of(labels):
    return labels.get("exported_job", labels["alertname"])


def evaluated_workload(now):
    """The worlds make up their findings, so it has no jobs."""
    workload = Workload()
    workload.evaluate(now)
    return workload


class Alertmanager:
    """Groups as Outrider's routes do. Its log of notifications survives a restart, and its alerts do not."""

    def __init__(self, world):
        self.world = world
        self.is_up = self.allows_reads = True
        self.silenced = set()
        self.served_at = None
        self.status_reads = 0
        self.notifications, self.posts = [], []
        self._log = {}
        self.restart()

    def restart(self):
        self.started = str(self.world.now)
        self.alerts, self._groups, self._due = {}, defaultdict(dict), {}

    def process(self):
        self._admit(is_read=True)
        self.status_reads += 1
        return SimpleNamespace(started_at=self.started, config=SimpleNamespace(original=""))

    def alerts_named(self, _):
        self._admit(is_read=True)
        return [
            ListedAlert(
                labels=dict(alert.labels),
                annotations=alert.annotations,
                starts_at=alert.starts_at,
                status=AlertStatus(silenced_by=["1"] if self._is_muted(alert) else None),
            )
            for alert in self.firing()
        ]

    def post_alerts(self, alerts):
        self._admit(is_read=False)
        if len(msgspec.json.encode(alerts)) > 1_000_000:
            raise AlertmanagerRefused("413")
        self.posts += [(name_of(alert.labels), self._fires(alert)) for alert in alerts]
        for alert in alerts:
            assert alert.starts_at <= alert.ends_at
            self.alerts[fingerprint_of(alert.labels)] = alert
            for group in self._groups_of(alert.labels):
                self._groups[group][fingerprint_of(alert.labels)] = alert
                self._due.setdefault(group, self.world.now + GROUP_WAIT)

    def firing(self):
        return [alert for alert in self.alerts.values() if self._fires(alert)]

    def tick(self):
        for group in [group for group, at in self._due.items() if at <= self.world.now and self.is_up]:
            members = self._groups[group]
            shown = {key for key, alert in members.items() if not self._is_muted(alert)}
            firing = {key for key in shown if self._fires(members[key])}
            had_firing, had_resolved = self._log.get(group, (set(), set()))
            if shown and (firing - had_firing or (shown - firing - had_resolved if firing else had_firing)):
                self._log[group] = firing, shown - firing
                names = (sorted(name_of(dict(key)) for key in keys) for keys in self._log[group])
                self.notifications.append(
                    Notification(
                        self.world.now - START, group[0], group, *names, self._data(members[key] for key in shown)
                    )
                )
            self._groups[group] = {key: alert for key, alert in members.items() if self._fires(alert)}
            self._due[group] += GROUP_INTERVAL
            if not self._groups[group]:
                del self._due[group]

    def _data(self, alerts):
        listed = [
            msgspec.to_builtins(alert) | {"status": "firing" if self._fires(alert) else "resolved"}
            for alert in sorted(alerts, key=lambda alert: sorted(alert.labels.items()))
        ]
        for number, alert in enumerate(listed):
            alert["fingerprint"] = str(number)
        common = dict(set.intersection(*(set(alert["labels"].items()) for alert in listed)))
        grouped_by = ("about", "incident") if "together" in common else ("alertname", "exported_job", "incident")
        return {
            "status": "firing" if any(alert["status"] == "firing" for alert in listed) else "resolved",
            "alerts": listed,
            "commonLabels": common,
            "groupLabels": {name: common[name] for name in grouped_by if name in common},
        }

    def _groups_of(self, labels):
        own = labels["alertname"], labels.get("exported_job"), labels.get("incident")
        if labels.get("audience") != "team":
            yield ("operators", labels["incident"]) if "together" in labels else ("operators", *own)
        if labels.get("team") == "shop" and labels.get("audience") != "operators":
            yield "shop", *own

    def _fires(self, alert):
        return alert.ends_at.timestamp() > self.world.now

    def _is_muted(self, alert):
        if "decided_by" in alert.labels:
            return any("decided_by" not in other.labels for other in self.firing())
        return name_of(alert.labels) in self.silenced

    def _admit(self, *, is_read):
        if not self.is_up:
            raise AlertmanagerError("down")
        if is_read and not self.allows_reads:
            raise AlertmanagerRefused("403")


class Serve:
    """One process."""

    def __init__(self, world, name, others):
        self.world, self.name, self.others = world, name, others
        self.sees_no_fault = False
        self.start(keeps_state=False)

    def start(self, *, keeps_state=True, text=SETTINGS, statuses=None):
        statuses = statuses or Statuses()
        world, settings = self.world, parse_settings(text)
        stored = entries.decoded(entries.encoded(self.outbox.entries.values())) if keeps_state else ()
        exporter = ExporterSettings(
            servers=settings.description.regions[0].servers,
            saved_state=SavedState(self.region_state.alert_store.records() if keeps_state else []),
            thresholds=Thresholds({(JOB_DOWN.name, "steady"): 0}, frozenset({("shop", True)}), end_wait_seconds=0),
        )
        self.region_state = RegionState(exporter, world.now, world.now)
        self.region_state.workload = evaluated_workload(world.now)
        self.outbox = Outbox(Messages(settings.rules, "demo", "global", settings.description.external_labels), stored)
        self.outbox.instance, self.outbox.other_instances = self.name, self.others
        urls = [str(number) for number, _ in enumerate(world.alertmanagers)]
        feed = OutboxFeed(
            outbox=self.outbox, region_state=self.region_state, clock=world, host_clock=world, alertmanagers=urls
        )
        self.senders = [Sender(feed, url, api, statuses) for url, api in zip(urls, world.alertmanagers, strict=True)]
        self.is_running = self.can_see = True

    def tick(self):
        world, alert_store = self.world, self.region_state.alert_store
        for number, peer in enumerate(world.serves):
            if peer is not self and peer.is_running and not world.is_split:
                self.region_state.peers.note(str(number), peer.region_state.alert_store.records(), world.now)
                alert_store.learn(peer.region_state.alert_store.records(), world.now)
        alert_store.evaluate({}, world.now)
        if self.can_see:
            for alert, found in world.findings.items():
                alert_store.evaluate(
                    {alert: [*world.clears(alert_store, alert), *(() if self.sees_no_fault else found.values())]},
                    world.now,
                )
        for sender in self.senders:
            sender.step()


class World:
    """It is also the clock."""

    def __init__(self, serves=1, alertmanagers=1):
        self.now = START
        self.is_split = False
        names = ["serve", "peer"][:serves]
        self.findings = defaultdict(dict)
        self.endings = {}
        self.alertmanagers = [Alertmanager(self) for _ in range(alertmanagers)]
        self.serves = [Serve(self, name, set(names) - {name}) for name in names]
        self.alertmanager, self.serve = self.alertmanagers[0], self.serves[0]

    def wall(self):
        return self.now

    monotonic = wall

    def down(self, *jobs, team="", **fields):
        fields.setdefault("brief", Brief(is_only_group=True))
        for job in jobs:
            self.findings[JOB_DOWN][job] = Finding(("default", job, "g"), "It failed.", owner=(team, "", ""), **fields)
        return self

    def up(self, *jobs):
        for job in jobs:
            self.findings[JOB_DOWN].pop(job, None)
        return self

    def end(self, job, ending):
        self.endings["default", job, "g"] = ending
        return self.up(job)

    def clears(self, alert_store, alert):
        return [Clear(subject, self.endings.get(subject, Ending.RECOVERED)) for subject in alert_store.open(alert)]

    def wait(self, seconds):
        for _ in range(seconds):
            self.now += 1
            for part in (*(serve for serve in self.serves if serve.is_running), *self.alertmanagers):
                part.tick()
        return self

    def got(self, receiver="operators"):
        """Return each notification as "firing/resolved", such as "a b/c"."""
        own = (each for each in self.alertmanager.notifications if each.receiver == receiver)
        return [f"{' '.join(each.firing)}/{' '.join(each.resolved)}" for each in own]
