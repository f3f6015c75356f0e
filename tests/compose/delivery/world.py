"""Real alert stores, incidents and senders on a simulated clock, and the model of Alertmanager."""

import math
from collections import defaultdict
from datetime import UTC, datetime
from typing import NamedTuple
from unittest.mock import patch

import msgspec

from alert_rules.queries.dialect import INHIBITOR
from compose.alertmanager_api.api import AlertmanagerRefused, Matcher, PostedAlert
from compose.serve.alertmanager import stored
from compose.serve.alertmanager.answers import AlertmanagerAnswers
from compose.serve.alertmanager.posting import Posting
from compose.serve.alertmanager.sender import AlertmanagerSender
from compose.serve.alertmanager.statuses import Statuses
from compose.serve.alertmanager.wanted import own_group
from compose.serve.answering.listing import SilenceReader
from compose.serve.incidents.feed import IncidentFeed
from compose.serve.incidents.table import IncidentTable
from compose.serve.messages.writer import Messages
from compose.settings.file import parse_settings
from telemetry.alerting.alerts import JOB_DOWN
from telemetry.alerting.causes import Cause, CauseKind
from telemetry.alerting.records import Brief, Ending
from telemetry.alerting.results import Clear, Finding
from telemetry.alerting.thresholds import Thresholds
from telemetry.watching.polling import peers
from telemetry.watching.polling.readers import Reading
from telemetry.watching.region_state import RegionState
from telemetry.watching.state.journal import Journal
from telemetry.watching.state.saved_state import SavedState, decoded
from telemetry.watching.state.settings import ExporterSettings
from tests.compose.delivery.jobs import Groups, MadeUpWorkload
from tests.harness.alertmanager_model import Alertmanager, Flush, notification_order

SETTINGS = """\
cluster: demo
serve: {address: "127.0.0.1:4650"}
servers: [{name: s1, address: "127.0.0.1:4646"}]
receivers:
  - {name: operators, webhook: {url: "http://127.0.0.1:9095/"}}
  - {name: shop, teams: [shop], webhook: {url: "http://127.0.0.1:9096/"}}
"""
RULES = parse_settings(SETTINGS).rules
START = 1_800_000_000.0
LOST = Cause(CauseKind.CLIENTS, "c1", START)
PAGE_SECONDS = 6
"""One tick of `serve`, and `group_wait`."""
TURN = 42
"""One tick of `serve`, and the `group_interval` of a shared incident."""


class Notification(NamedTuple):
    """*firing* and *resolved* have the name of each alert's job, or else of the alert."""

    at: float
    receiver: str
    group: str
    firing: list
    resolved: list
    flush: Flush

    @property
    def data(self):
        return template_data(self.flush)


def name_of(labels):
    return labels.get("exported_job", labels["alertname"])


def from_prometheus(world, name, **labels):
    start, end = (datetime.fromtimestamp(world.now + seconds, UTC) for seconds in (0, 240))
    labels |= {"alertname": name, "cluster": "demo", "region": "global", "severity": "critical"}
    return PostedAlert(labels=labels, annotations={}, starts_at=start, ends_at=end)


def template_data(flush):
    """Return what Alertmanager gives to its templates."""
    alerts = [
        msgspec.to_builtins(alert) | {"status": status}
        for status, alerts in (("firing", flush.firing), ("resolved", flush.resolved))
        for alert in alerts
    ]
    alerts.sort(key=lambda alert: notification_order(alert["labels"]))
    return {
        "status": "firing" if flush.firing else "resolved",
        "alerts": [alert | {"fingerprint": str(number)} for number, alert in enumerate(alerts)],
        "commonLabels": dict(set.intersection(*(set(alert["labels"].items()) for alert in alerts))),
        "groupLabels": flush.group_labels,
    }


class RecordedAlertmanager:
    """The model behind a proxy that can refuse requests. It records the requests and the notifications."""

    def __init__(self, clock, rules=RULES):
        self._clock = clock
        self.model = Alertmanager(rules, clock, self._record)
        self.is_receiver_down = False
        self.allows_expiry = True
        self.allows_reads = True
        self.status_reads = 0
        self.notifications, self.posts = [], []

    @property
    def served_at(self):
        return self.model.served_at

    def restart(self):
        self.model.start()

    def silence(self, job, seconds=math.inf):
        self.model.silence([Matcher("exported_job", job)], seconds)

    def firing(self):
        """Return the firing alerts, without the inhibitors of `serve`."""
        return [alert for alert in self.model.firing() if alert.labels["alertname"] != INHIBITOR]

    def process(self):
        self._admit(is_read=True)
        self.status_reads += 1
        return self.model.process()

    def alerts_named(self, names):
        self._admit(is_read=True)
        return self.model.alerts_named(names)

    def silences(self):
        self._admit(is_read=True)
        return self.model.silences()

    def has_silence(self, silence_id):
        return self.allows_reads and self.model.has_silence(silence_id)

    def add_silence(self, silence):
        return self.model.add_silence(silence)

    def end_silence(self, silence_id):
        if not self.allows_expiry:
            raise AlertmanagerRefused("405")
        self.model.end_silence(silence_id)

    def post_alerts(self, alerts):
        self._admit(is_read=False)
        if len(msgspec.json.encode(alerts)) > 1_000_000:
            raise AlertmanagerRefused("413")
        self.model.post_alerts(alerts)
        self.posts += [(name_of(alert.labels), alert.ends_at.timestamp() > self._clock.wall()) for alert in alerts]

    def _admit(self, *, is_read):
        if is_read and not self.allows_reads:
            raise AlertmanagerRefused("403")

    def _record(self, flush):
        if self.is_receiver_down:
            return False
        notification = Notification(
            at=flush.at - START,
            receiver=flush.receiver,
            group=flush.key,
            firing=sorted(name_of(alert.labels) for alert in flush.firing),
            resolved=sorted(name_of(alert.labels) for alert in flush.resolved),
            flush=flush,
        )
        self.notifications.append(notification)
        return True


class Serve:
    """One process. *others* are the names of its peers."""

    def __init__(self, world, name, others):
        self.world, self.name, self.others = world, name, others
        self.sees_no_fault = False
        self.start(keeps_state=False)

    def start(self, *, keeps_state=True, text=None, statuses=None, file=None, records=None):
        """Restart the process. *file* replaces its stored incidents, and *records* its stored records."""
        statuses = statuses or Statuses()
        world, settings = self.world, parse_settings(text or self.world.text)
        file = file or (self.saved() if keeps_state else None)
        exporter = ExporterSettings(
            servers=settings.description.regions[0].servers,
            saved_state=SavedState(records or (self.region_state.alert_store.records() if keeps_state else [])),
            thresholds=Thresholds({(JOB_DOWN.name, "steady"): 0}, frozenset({("shop", True)})),
            peers=tuple(self.others),
        )
        world.starts += 1  # Peers tell each other apart by their start times.
        self.region_state = RegionState(exporter, world.now, world.now + world.starts / 1_000)
        self.workload = MadeUpWorkload(self.region_state)
        messages = Messages(settings.rules, "demo", "global", settings.description.external_labels)
        incidents, links = stored.decoded_with_links(file) if file else ((), {})
        self.table = IncidentTable(messages, incidents, own_group)
        feed = IncidentFeed(table=self.table, region_state=self.region_state, clock=world)
        self.posting = Posting(
            feed, reaches_alertmanager=lambda: not all(each.failing_seconds for each in self.senders), links=links
        )
        self.posting.links.are_signed = bool(settings.serve.signed_links)
        reader = SilenceReader(world, start=lambda read: read())
        self.answers = AlertmanagerAnswers(
            self.posting, settings, world.alertmanagers[0], reader, lambda: self.senders[0].silencer.problem
        )
        urls = [str(number) for number, _ in enumerate(world.alertmanagers)]
        self.posting.instance, self.posting.other_instances, self.posting.alertmanagers = self.name, self.others, urls
        self.senders = [
            AlertmanagerSender(self.posting, url, api, statuses, world)
            for url, api in zip(urls, world.alertmanagers, strict=True)
        ]
        reading = Reading(self.region_state, Journal(), world)
        self._readers = [peers.PeerReader(f"http://{name}/state", reading) for name in self.others]
        self.is_running = self.can_see = True

    @property
    def decides(self):
        return self.is_running and self.region_state.peers.decides

    def saved(self):
        return stored.encoded(self.table.incidents.values(), self.posting.links.stored)

    def tick(self):
        self.read_peers()
        world, alert_store = self.world, self.region_state.alert_store
        alert_store.evaluate({}, world.now)
        self.region_state.cluster_evaluated_at = world.now
        if self.can_see:
            self.workload.see(world.groups.all_serving() if self.sees_no_fault else world.groups.by_job, world.now)
            for alert, found in world.findings.items():
                alert_store.evaluate(
                    {alert: [*world.clears(alert_store, alert), *(() if self.sees_no_fault else found.values())]},
                    world.now,
                )
        for sender in self.senders:
            sender.step()

    def read_peers(self):
        for reader in self._readers:
            with patch.object(peers, "_read", self._read):
                reader.step()

    def _read(self, url, *_, **query):
        [peer] = (each for each in self.world.serves if url == f"http://{each.name}/state")
        if self.world.is_split or not peer.is_running:
            raise ValueError("no answer")
        return decoded(peers.state_for_peer(peer.region_state, query))


class World:
    """It is also the clock."""

    def __init__(self, serves=1, alertmanagers=1, text=SETTINGS):
        self.text = text
        self.now = START
        self.is_split = False
        names = ["serve", "peer"][:serves]
        self.findings = defaultdict(dict)
        self.endings = {}
        self.groups = Groups()
        self.starts = 0
        self.alertmanagers = [RecordedAlertmanager(self, parse_settings(text).rules) for _ in range(alertmanagers)]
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

    def advance(self, seconds):
        """Move the clock, and let the groups follow the findings."""
        self.now += seconds
        self.groups.follow(self.findings.get(JOB_DOWN, {}).values(), self.now, self.endings)

    def wait(self, seconds):
        for _ in range(seconds):
            self.advance(1)
            for serve in self.serves:
                if serve.is_running:
                    serve.tick()
            for alertmanager in self.alertmanagers:
                alertmanager.model.step()
        return self

    def got(self, receiver="operators"):
        """Return each notification as "firing/resolved", such as "a b/c"."""
        own = (each for each in self.alertmanager.notifications if each.receiver == receiver)
        return [f"{' '.join(each.firing)}/{' '.join(each.resolved)}" for each in own]
