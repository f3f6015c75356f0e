"""The delivery of one region to Alertmanager: its threads, its file, and what it reports about itself."""

import logging
import math
import socket
from collections.abc import Iterable, Iterator, Sequence
from functools import partial

from compose.alertmanager_api.addresses import listed_urls
from compose.alertmanager_api.api import AlertmanagerError, Alertmanagers
from compose.alertmanager_api.grouping import Fingerprint
from compose.serve.access.logins import in_this_process
from compose.serve.alertmanager.answers import AlertmanagerAnswers
from compose.serve.alertmanager.overruling import overruled
from compose.serve.alertmanager.posting import Posting
from compose.serve.alertmanager.sender import AlertmanagerSender
from compose.serve.alertmanager.statuses import Statuses
from compose.serve.alertmanager.stored import StoredDelivery, decoded_with_links, encoded
from compose.serve.alertmanager.wanted import own_group
from compose.serve.incidents.feed import IncidentFeed
from compose.serve.incidents.table import IncidentTable
from compose.serve.messages.writer import Messages
from compose.serve.sending.threads import repeat_in_thread
from compose.serve.storage.state import RegionFiles
from compose.settings.file import Settings
from telemetry.alerting.alerts import STANDALONE
from telemetry.catalogue.verdicts import ALERT_FIRING, ALERT_OVERRULED, DELIVERY_FAILING
from telemetry.jobs.jobs import text_of
from telemetry.metrics.registry import Sampled
from telemetry.shared.clock import Clock
from telemetry.shared.formats import Format
from telemetry.shared.state_files import StateFile
from telemetry.shared.whole_files import NotWritten
from telemetry.watching.exporter import RegionExporter

log = logging.getLogger("outrider.serve")

CUT_OFF_SECONDS = 10.0
"""After this long without any Alertmanager, `serve` reports no evaluation, and Prometheus' fall-backs take over."""
GONE_SECONDS = 60.0
"""An Alertmanager that Prometheus has dropped counts as gone after this long without an answer."""
SAVE_SECONDS = 1.0
MEMBERS_SAVED_PER_SECOND = 500
"""A large outage is saved less often. Alertmanager has what a crash loses."""


class RegionDelivery:
    """Sends the alerts of *exporter*. One thread calls `follow` and `stop`."""

    def __init__(
        self, exporter: RegionExporter, state: RegionFiles, settings: Settings, clock: Clock, statuses: Statuses
    ) -> None:
        self._statuses = statuses
        self._exporter = exporter
        self._state = state
        self._settings = settings
        self._host_clock = clock
        self._senders: dict[str, AlertmanagerSender] = {}
        self._file = StateFile(state.outbox_file, Format.OUTBOX)
        stored = self._file.read(decoded_with_links) or StoredDelivery([], {})
        table = IncidentTable(self._messages(), stored.incidents, own_group)
        self._feed = IncidentFeed(table=table, region_state=exporter.region_state, clock=exporter.clock)
        self._posting = Posting(self._feed, reaches_alertmanager=self._reaches_alertmanager, links=stored.links)
        self.answers = self._answers(listed_urls(settings))
        self._saved = encoded(table.incidents.values(), stored.links)
        self._is_unsaved = False
        self._is_stopped = False
        repeat_in_thread(state, self._save, lambda: not self._is_stopped)

    def follow(self, settings: Settings, urls: Sequence[str]) -> None:
        """Use *settings* from now on, and send to the Alertmanagers at *urls*."""
        self._settings = settings
        feed = self._feed
        messages = self._messages()
        with feed.lock:
            feed.table.messages = messages
            self._posting.links.are_signed = settings.serve is not None and bool(settings.serve.signed_links)
        self._send_to(self._with_leaving(urls))

    def follow_discovery(self, urls: Sequence[str]) -> None:
        """Send to the Alertmanagers at *urls* from now on."""
        wanted = self._with_leaving(urls)
        if set(wanted) != self._senders.keys():
            self._send_to(wanted)

    def _with_leaving(self, urls: Sequence[str]) -> list[str]:
        """Add those that Prometheus has dropped, but that still run and have our alerts. They would never get the ends."""
        if not self._settings.alertmanager_discovery:
            return list(urls)
        dropped = (
            url for url, each in self._senders.items() if url not in urls and each.failing_seconds < GONE_SECONDS
        )
        with self._feed.lock:
            return [*urls, *(url for url in dropped if self._posting.is_holder(url))]

    def _send_to(self, urls: list[str]) -> None:
        with self._feed.lock:
            self._posting.alertmanagers = urls
        self.answers = self._answers(urls)
        earlier = self._senders
        senders = {}
        for url in urls:
            api = client_of(self._settings, [url])
            senders[url] = earlier.get(url) or AlertmanagerSender(
                self._posting, url, api, self._statuses, self._host_clock
            )
            senders[url].api = api
        self._senders = senders
        for url in senders.keys() - earlier.keys():
            repeat_in_thread(self._state, partial(self._step, senders[url]), partial(self._has, senders[url]))

    def keep_apart_from(self, regions: Iterable[RegionDelivery]) -> None:
        """Take over no alert of the other *regions*. After a rename, theirs can still carry the name of this one."""
        others = [region for region in regions if region is not self]
        self._posting.others.is_of_other_region = lambda alert: any(region.has_alert(alert) for region in others)

    def has_alert(self, fingerprint: Fingerprint) -> bool:
        """Return whether this region has posted this alert. Thread-safe."""
        return fingerprint in self._posting.posts

    def stop(self, *, ends_alerts: bool = False) -> None:
        """Stop sending. The alerts keep firing, unless *ends_alerts*."""
        senders = self._senders
        self._senders = {}
        self._is_stopped = True
        if ends_alerts and self._feed.table.incidents:
            with self._feed.lock:
                self._posting.end_all()
            for sender in senders.values():
                try:
                    sender.post()
                except AlertmanagerError as error:
                    log.warning("the alerts of a removed region keep firing for a day error=%r", str(error))
        self._save()

    @property
    def feed(self) -> IncidentFeed:
        """The stored incidents. The web pages read them under its lock."""
        return self._feed

    @property
    def messages(self) -> Messages:
        """Writes the messages of the region."""
        return self._feed.table.messages

    @property
    def is_cut_off(self) -> bool:
        """Whether no Alertmanager gets the alerts."""
        senders = self._senders.values()
        return all(sender.failing_seconds >= CUT_OFF_SECONDS for sender in senders)

    def problems(self) -> list[str]:
        """Say why alerts cannot be sent, if they reach no Alertmanager."""
        if not self.is_cut_off:
            return []
        return [
            f"alerts are not sent: {each.problem or f'{url} does not answer'}" for url, each in self._senders.items()
        ]

    def metrics(self) -> bytes:
        """Return the series of the delivery in Prometheus' text format."""
        return text_of(self._samples()).encode()

    def _samples(self) -> Iterator[Sampled]:
        for url, sender in self._senders.items():
            yield Sampled(DELIVERY_FAILING, math.ceil(sender.failing_seconds), (url,))
        rules = self._feed.table.messages.rules
        alert_store = self._feed.region_state.alert_store
        reported = [record for record in alert_store.records() if not record.ended_at and record.alert in rules]
        evaluated = [] if self.is_cut_off else alert_store.evaluated(self._feed.clock.wall())
        for name, is_overruled in overruled(evaluated, {record.alert for record in reported}).items():
            yield Sampled(ALERT_OVERRULED, float(is_overruled), (name,))
        for record in reported:
            rule = rules[record.alert]
            team, severity, _ = record.owner
            labels = (
                record.alert,
                severity or rule.severity.value,
                *record.subjects,
                team or rule.labels.get("team", ""),
            )
            yield Sampled(ALERT_FIRING, 1.0, labels)

    def _messages(self) -> Messages:
        external = self._settings.external_alert_labels
        messages = Messages(self._settings.rules, self._state.cluster, self._state.region, external)
        # Prometheus sends these alerts, so `serve` must neither send them nor take them over.
        for alert in STANDALONE:
            messages.rules.pop(alert.name, None)
        return messages

    def _answers(self, urls: list[str]) -> AlertmanagerAnswers:
        settings = self._settings
        api = client_of(settings, urls)
        return AlertmanagerAnswers(self._posting, settings, api, self._statuses.silences, self._upkeep_problem)

    def _upkeep_problem(self) -> str:
        """One Alertmanager is enough, because they replicate silences."""
        problems = [sender.silencer.problem for sender in self._senders.values()]
        return problems[0] if problems and all(problems) else ""

    def _reaches_alertmanager(self) -> bool:
        return any(not sender.failing_seconds for sender in self._senders.values())

    def _has(self, sender: AlertmanagerSender) -> bool:
        return sender in self._senders.values()

    def _step(self, sender: AlertmanagerSender) -> float:
        posting = self._posting
        serve = self._settings.serve
        names = {target.address: target.name for target in serve.targets} if serve else {}
        own_address = next(iter(names)) if len(names) == 1 else self._feed.region_state.peers.own_address
        posting.instance = names.pop(own_address, "") or socket.gethostname()
        posting.other_instances = set(names.values())
        return sender.step()

    def _save(self) -> float:
        with self._feed.lock:
            content = encoded(self._feed.table.incidents.values(), self._posting.links.stored)
            size = self._feed.size
        try:
            if content != self._saved or (size and not self._file.is_current):
                self._file.write(content)
        except NotWritten as error:
            if not self._is_unsaved:
                log.warning("the sent alerts cannot be saved error=%r", str(error))
            self._is_unsaved = True
            self._exporter.count_unsaved_state()
        else:
            self._saved = content
            self._is_unsaved = False
        return max(SAVE_SECONDS, size / MEMBERS_SAVED_PER_SECOND)


def client_of(settings: Settings, urls: Sequence[str]) -> Alertmanagers:
    """Return a client for the Alertmanagers at *urls*, with the login of *settings*."""
    return Alertmanagers(urls, in_this_process(settings.alertmanager_login, settings).credentials())
