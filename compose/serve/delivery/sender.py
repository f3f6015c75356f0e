"""Sends a region's alerts to one Alertmanager. Each has its own thread, so that a hung one delays no other."""

import logging
import math
import threading
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import NamedTuple

from alert_rules.queries.dialect import INHIBITOR
from compose.alertmanager.api import AlertmanagerError, AlertmanagerRefused, Alertmanagers, ListedAlert
from compose.serve.delivery.bodies import Writer
from compose.serve.delivery.entries import fingerprint_of
from compose.serve.delivery.inhibitors import Inhibitors
from compose.serve.delivery.mirror import Mirror, Post
from compose.serve.delivery.outbox import Outbox
from telemetry.exporting.state.board import Board
from telemetry.exporting.state.region_clock import SKEW_SECONDS
from telemetry.judging.records import Ending, Subject
from telemetry.shared.clock import Clock

log = logging.getLogger("outrider.serve")

STEP_SECONDS = 0.25
RETRY_SECONDS = 1.0
STATUS_SECONDS = 2.0
"""How soon a restart of the Alertmanager is noticed."""
COMPARE_SECONDS = 10.0
"""How often its alerts are read while nothing changes."""
ALERTS_PER_SECOND = 100
"""A large outage is read less often, by this many alerts for each second."""
ENTRIES_PER_SECOND = 2_500
"""Its steps are further apart too, up to `STATUS_SECONDS`."""
BATCH = 100
"""Alerts in one request. It stays below 1 MB, which is the default limit of nginx."""
JUDGED_SECONDS = 10.0
"""A process that has not judged the cluster for this long counts as hung, and lets its inhibitors expire."""


@dataclass(slots=True, kw_only=True)
class Source:
    """What the senders of a region share. *lock* guards the outbox."""

    outbox: Outbox
    board: Board
    clock: Clock
    """The clock of the records."""
    host_clock: Clock
    alertmanagers: Sequence[str] = ()
    lock: threading.Lock = field(default_factory=threading.Lock)

    def follow(self) -> None:
        """Give the outbox the present records, and the ledger those that only the outbox has."""
        now = self.clock.wall()
        ledger = self.board.ledger
        open_at_peers = self.board.peers.open_records(now)
        missing = self.outbox.follow(ledger.records(), open_at_peers, self._is_interrupted, now)
        self.outbox.settle(self.board.peers.notified())
        if self.outbox.other_instances:
            self.board.peers.own_notified = self.outbox.notified()
        ledger.take_over(missing, now)

    def _is_interrupted(self, group: Subject) -> bool:
        workload = self.board.workload
        return workload is not None and workload.is_interrupted(group)


class Refusal(NamedTuple):
    """An alert that Alertmanager, or a proxy before it, does not accept in any form."""

    post: Post
    error: AlertmanagerRefused


class Sender:
    """Keeps the Alertmanager behind *api* up to date."""

    def __init__(self, source: Source, url: str, api: Alertmanagers) -> None:
        self.api = api
        self.problem = ""
        """Why the last exchange failed, or ""."""
        self._source = source
        self._mirror = Mirror(url)
        self._inhibitors = Inhibitors()
        self._knows_inhibitors = False
        """Whether the Alertmanager has a route for them. Otherwise they could notify somebody."""
        self._worked_at = source.clock.monotonic()
        self._compared_at = -math.inf

    @property
    def failing_seconds(self) -> float:
        """For how long no exchange has succeeded; 0 if all is well. A stuck thread counts as failing."""
        seconds = self._source.clock.monotonic() - self._worked_at
        has_worked = self._compared_at > -math.inf
        return 0.0 if has_worked and not self.problem and seconds <= COMPARE_SECONDS else seconds

    def step(self) -> float:
        """Send what is due, and return the seconds until the next step."""
        source = self._source
        with source.lock:
            source.follow()
            now = source.clock.wall()
            has_news = bool(source.outbox.due(now) or self._mirror.posts(source.outbox, now))
            size = len(source.outbox.entries)
        elapsed = source.clock.monotonic()
        is_stale = elapsed - self._compared_at >= max(COMPARE_SECONDS, size / ALERTS_PER_SECOND)
        try:
            if has_news or is_stale or self.problem:
                self._exchange()
            elif elapsed - self._worked_at >= STATUS_SECONDS:
                self._probe()
                self._worked_at = source.clock.monotonic()
        except AlertmanagerError as error:
            if not self.problem:
                log.warning("cannot send alerts error=%r", str(error))
            self.problem = str(error)
            return RETRY_SECONDS
        return min(max(STEP_SECONDS, size / ENTRIES_PER_SECOND), STATUS_SECONDS)

    def rest(self) -> None:
        """Note that there is nothing to send, because Prometheus relays the alerts."""
        self._compared_at = -math.inf
        self.problem = ""
        self._worked_at = self._source.clock.monotonic()

    def post(self) -> None:
        """Post what the Alertmanager lacks. Even an empty list shows whether it accepts alerts. Raises AlertmanagerError."""
        source = self._source
        with source.lock:
            posts = self._mirror.posts(source.outbox, source.clock.wall())
            left_behind = [alert for post in posts for alert in self._left_behind(post)]
        writer = self._writer()
        # An end must not reach a group that lacks its firing alerts.
        firing = [post for post in posts if post.entry.is_firing]
        ends = [post for post in posts if not post.entry.is_firing]
        if left_behind or not posts:
            self.api.post_alerts([writer.end_of_fallback(alert) for alert in left_behind])
        with suppress(AlertmanagerRefused):  # The alerts are then tried alone, and the inhibitors at the next probe.
            firing = self._post_inhibitors(writer, firing)
        refused = self._post_batches(firing, writer)
        hollow = {post.entry.incident for post, _ in refused} - {""}
        refused += self._post_batches([post for post in ends if post.entry.incident not in hollow], writer)
        with source.lock:
            for post, _ in refused:
                source.outbox.note_refusal(post.fingerprint, source.clock.wall())
        self._end_inhibitors(writer)
        if refused:
            raise refused[0].error

    def _writer(self) -> Writer:
        source = self._source
        now = host_time = source.host_clock.wall()
        if self.api.served_at is not None and abs(self.api.served_at - host_time) > SKEW_SECONDS:
            now = self.api.served_at
        return Writer(
            messages=source.outbox.messages,
            thresholds=source.board.ledger.thresholds,
            place=source.board.place(),
            instance=source.outbox.instance,
            now=now,
            host_time=host_time,
            record_time=source.clock.wall(),
        )

    def _post_inhibitors(self, writer: Writer, firing: list[Post]) -> list[Post]:
        """Post the due inhibitors with the first of the *firing* alerts, and return the others.

        In two requests, an inhibited alert could notify in between, or a peer could see a muted fall-back without the
        alert that continues it.
        """
        source = self._source
        now = source.clock.monotonic()
        is_hung = now - source.board.cluster_judged_at > JUDGED_SECONDS
        with source.lock:
            due = self._inhibitors.lacking(source.outbox, now)
        if not due or is_hung or not self._knows_inhibitors:
            return firing
        batch = firing[:BATCH]
        inhibitors = [writer.inhibitor(inhibitor, is_firing=True) for inhibitor in due]
        self.api.post_alerts([*inhibitors, *(writer.alert(post.entry, post.change) for post in batch)])
        self._inhibitors.posted(due, now)
        with source.lock:
            self._mirror.accepted(source.outbox, batch, source.clock.wall())
        return firing[BATCH:]

    def _end_inhibitors(self, writer: Writer) -> None:
        with self._source.lock:
            ended = self._inhibitors.ended(self._source.outbox)
        if ended and self._knows_inhibitors:
            self.api.post_alerts([writer.inhibitor(inhibitor, is_firing=False) for inhibitor in ended])
        self._inhibitors.forget(ended)

    def _post_batches(self, posts: list[Post], writer: Writer) -> list[Refusal]:
        """Return the refused *posts*. They do not hold back the others."""
        refused = []
        for first in range(0, len(posts), BATCH):
            refused += self._post_batch(posts[first : first + BATCH], writer)
        return refused

    def _post_batch(self, batch: list[Post], writer: Writer) -> list[Refusal]:
        """Halve a refused *batch* until the refused alerts are alone."""
        try:
            self.api.post_alerts([writer.alert(post.entry, post.change) for post in batch])
        except AlertmanagerRefused:
            self.api.post_alerts([])  # If this is refused too, no alert is to blame.
            if len(batch) > 1:
                half = len(batch) // 2
                return self._post_batch(batch[:half], writer) + self._post_batch(batch[half:], writer)
            try:
                self._post_any_form(batch[0], writer)
            except AlertmanagerRefused as error:
                return [Refusal(batch[0], error)]
        with self._source.lock:
            self._mirror.accepted(self._source.outbox, batch, self._source.clock.wall())
        return []

    def _post_any_form(self, post: Post, writer: Writer) -> None:
        """Try the full text once more, because a proxy may have failed only briefly. Raises AlertmanagerRefused."""
        try:
            self.api.post_alerts([writer.alert(post.entry, post.change)])
        except AlertmanagerRefused:
            self.api.post_alerts([writer.short_alert(post.entry)])
            log.warning("only the labels of an alert were accepted labels=%r", post.entry.labels)

    def _probe(self) -> None:
        """Notice a restart of the Alertmanager, and renew the inhibitors."""
        source = self._source
        if self._started_at() != self._mirror.started_at:
            self._exchange()
            return
        with source.lock:
            self._mirror.confirm(source.outbox, source.clock.wall())
        self._post_inhibitors(self._writer(), [])

    def _started_at(self) -> str:
        process = self.api.process()
        self._knows_inhibitors = INHIBITOR in process.config.original
        if process.started_at != self._mirror.started_at:
            self._inhibitors.forget_all()
        return process.started_at

    def _exchange(self) -> None:
        """Read before posting, because a peer or Prometheus may have just reported the same outage."""
        source = self._source
        if self.problem:
            # Otherwise a network that returns while the list times out would look like a slow list.
            with suppress(AlertmanagerRefused):
                self._started_at()
        refusal: AlertmanagerError | None = None
        try:
            self._compare()
        except AlertmanagerRefused as error:
            refusal = error  # A proxy may allow only posts, and a page must not depend on more.
        except AlertmanagerError as error:
            self._started_at()  # If this answers, only the list of alerts is too slow.
            refusal = error
        with source.lock:
            source.follow()
            source.outbox.release(source.clock.wall(), source.alertmanagers)
        self.post()
        with source.lock:
            self._mirror.confirm(source.outbox, source.clock.wall())
        if refusal is not None:
            raise refusal
        if self.problem:
            log.info("sending alerts again alertmanager=%s", self._mirror.url)
        self.problem = ""
        self._worked_at = self._compared_at = source.clock.monotonic()

    def _compare(self) -> None:
        source = self._source
        # In this order, the alerts that a restart in between has lost do not look as if a peer had ended them.
        listed = self.api.alerts_named("(Nomad|Outrider).*")
        started_at = self._started_at()
        with source.lock:
            now = source.clock.wall()
            source.follow()
            source.outbox.learn(listed, now)
            self._mirror.compare(source.outbox, started_at, {fingerprint_of(alert.labels) for alert in listed}, now)

    def _left_behind(self, post: Post) -> list[ListedAlert]:
        """Return the fall-backs that the end of *post* would let notify, although the outage is over."""
        outbox = self._source.outbox
        record = post.entry.record
        if post.entry.is_firing or record.ending is Ending.EXPIRED or outbox.is_down(post.entry):
            return []
        return [alert for alert in outbox.fallbacks_of(post.entry) if alert.is_muted]
