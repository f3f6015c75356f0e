"""Sends a region's alerts to one Alertmanager. Each has its own thread, so that a hung one delays no other."""

import logging
import math
from collections.abc import Sequence
from contextlib import suppress
from itertools import batched
from typing import NamedTuple

from compose.alertmanager_api.api import AlertmanagerError, AlertmanagerRefused, Alertmanagers, ListedAlert
from compose.serve.alertmanager.bodies import AlertWriter, Outgoing
from compose.serve.alertmanager.difference import lacking
from compose.serve.alertmanager.holdings import Holdings
from compose.serve.alertmanager.inhibitors import Inhibitors
from compose.serve.alertmanager.others import OWN_ALERTS
from compose.serve.alertmanager.owed_ends import Notes, OwedEnd, end_of_note, would_notify
from compose.serve.alertmanager.posting import Posting
from compose.serve.alertmanager.receipts import Receipts
from compose.serve.alertmanager.silencer import AnswerSilencer
from compose.serve.alertmanager.statuses import Status, Statuses
from compose.serve.incidents.feed import MEMBERS_PER_SECOND, STEP_SECONDS
from compose.serve.incidents.incident import Post
from telemetry.alerting.records import Ending
from telemetry.shared.clock import Clock
from telemetry.watching.state.region_clock import SKEW_SECONDS

log = logging.getLogger("outrider.serve")

RETRY_SECONDS = 1.0
STATUS_SECONDS = 2.0
"""How soon a restart of the Alertmanager is noticed."""
IDLE_STATUS_SECONDS = 5.0
"""The same for a region without alerts, which has nothing to send again."""
COMPARE_SECONDS = 10.0
"""How often its alerts are read while nothing changes."""
ALERTS_PER_SECOND = 100
"""A large outage is read less often, by this many alerts for each second."""
BATCH = 100
"""Alerts in one request. It stays below 1 MB, which is the default limit of nginx."""
EVALUATED_SECONDS = 10.0
"""A process that has not evaluated the cluster for this long counts as hung, and lets inhibitors and silences expire."""


class RefusedAlert(NamedTuple):
    """An alert that Alertmanager, or a proxy before it, does not accept in any form."""

    outgoing: Outgoing
    error: AlertmanagerRefused


class AlertmanagerSender:
    """Keeps the Alertmanager behind *api* up to date."""

    def __init__(self, posting: Posting, url: str, api: Alertmanagers, statuses: Statuses, host_clock: Clock) -> None:
        self.api = api
        self.problem = ""
        """Why the last exchange failed, or ""."""
        self.silencer = AnswerSilencer(posting)
        self._posting = posting
        self._feed = feed = posting.feed
        self._host_clock = host_clock
        self._holdings = Holdings(url, posting)
        self._inhibitors = Inhibitors()
        self._receipts = Receipts()
        self._notes = Notes()
        self._listed_notes: Sequence[OwedEnd] = ()
        self._knows_inhibitors = False
        self._grouping = posting.mutes.grouping
        self._listed: Sequence[ListedAlert] = ()
        self._statuses = statuses
        self._worked_at = feed.clock.monotonic()
        self._compared_at = -math.inf
        self._copied_changes = 0
        self._read_as_decider = False

    @property
    def failing_seconds(self) -> float:
        """For how long no exchange has succeeded; 0 if all is well. A stuck thread counts as failing."""
        seconds = self._feed.clock.monotonic() - self._worked_at
        has_worked = self._compared_at > -math.inf
        return 0.0 if has_worked and not self.problem and seconds <= COMPARE_SECONDS else seconds

    def step(self) -> float:
        """Send what is due, and return the seconds until the next step."""
        feed = self._feed
        with feed.lock:
            present = self._posting.follow()
            has_news = self._posting.note_news(present) or bool(lacking(self._posting, self._holdings, present))
            # Only a process that decides takes over the alerts that it finds.
            has_taken_over = feed.region_state.peers.decides and not self._read_as_decider
            size = feed.size
        elapsed = feed.clock.monotonic()
        # A follower learns the links of its peer's new alerts from Alertmanager.
        compare_seconds = COMPARE_SECONDS if self._copied_changes == self._posting.copied_changes else RETRY_SECONDS
        is_stale = elapsed - self._compared_at >= max(compare_seconds, size / ALERTS_PER_SECOND) or self.silencer.is_due
        status_seconds = STATUS_SECONDS if size else IDLE_STATUS_SECONDS
        try:
            if has_news or has_taken_over or is_stale or self.problem:
                self._exchange(has_news=has_news)
            elif elapsed - self._worked_at >= status_seconds:
                self._probe(status_seconds)
        except AlertmanagerError as error:
            if not self.problem:
                log.warning("cannot send alerts error=%r", str(error))
            self.problem = str(error)
            return RETRY_SECONDS
        return min(max(STEP_SECONDS, size / MEMBERS_PER_SECOND), STATUS_SECONDS)

    def post(self) -> None:
        """Post what the Alertmanager lacks. Even an empty list shows whether it accepts alerts. Raises AlertmanagerError."""
        feed = self._feed
        with feed.lock:
            posts = lacking(self._posting, self._holdings, self._posting.present())
            left_behind = [alert for each in posts for alert in self._left_behind(each)]
        writer = self._writer()
        firing = [each for each in posts if each.is_firing]
        if left_behind or not posts:
            self.api.post_alerts([writer.end_of_fallback(alert) for alert in left_behind])
        with suppress(AlertmanagerRefused):  # The alerts are then tried alone, and the inhibitors at the next probe.
            firing = self._post_inhibitors(writer, firing)
        refused = self._post_batches(firing, writer)
        # An end must not reach a group that lacks its firing alerts.
        hollow = {each.incident.key for each, _ in refused}
        ends = [each for each in posts if not each.is_firing and each.incident.key not in hollow]
        refused += self._post_batches(ends, writer)
        with feed.lock:
            for each, _ in refused:
                self._posting.note_refusal(each.post.fingerprint)
        self._end_inhibitors(writer)
        self._add_receipt([each.post for each in ends], writer)
        with suppress(AlertmanagerRefused):  # Only a process without state needs the notes.
            self._post_notes(writer)
        if refused:
            raise refused[0].error

    def _post_notes(self, writer: AlertWriter) -> None:
        """Keep one note for each owed end, and remove the others."""
        now = self._feed.clock.monotonic()
        with self._feed.lock:
            owed = [] if would_notify(self._grouping) else self._holdings.owed_ends()
            due = self._notes.lacking(owed, self._listed_notes, now)
            alerts = [writer.note(*self._posting.posts[post.fingerprint]) for post in due]
        wanted = {post.fingerprint for post in owed}
        alerts += (end_of_note(each.note) for each in self._listed_notes if each.post.fingerprint not in wanted)
        for batch in batched(alerts, BATCH, strict=False):
            self.api.post_alerts(list(batch))
        self._notes.posted(due, now)

    def _add_receipt(self, ends: Sequence[Post], writer: AlertWriter) -> None:
        """Without a receipt, a restart around an end repeats the page as a late one."""
        url = self._holdings.url
        ends = [post for post in ends if url not in post.receipts and not (post.is_unheard or post.end_notified_by)]
        now = self._feed.clock.wall()
        with self._feed.lock:
            pages = self._holdings.pages_without_receipt(now)
        times = [*map(self._holdings.notified_at, pages), *(post.may_end_at.get(url, 0.0) for post in ends)]
        if not times or self.silencer.is_pausing:
            return
        try:
            receipt = self._receipts.issue(self.api, max(times), now, writer.now)
        except AlertmanagerError as error:
            self.silencer.note_failure(error)
            return
        with self._feed.lock:
            for _, post in filter(None, (self._posting.posts.get(each.fingerprint) for each in (*ends, *pages))):
                post.receipts[url] = receipt

    @property
    def _is_hung(self) -> bool:
        return self._feed.clock.monotonic() - self._feed.region_state.cluster_evaluated_at > EVALUATED_SECONDS

    def _writer(self) -> AlertWriter:
        now = host_time = self._host_clock.wall()
        if self.api.served_at is not None and abs(self.api.served_at - host_time) > SKEW_SECONDS:
            now = self.api.served_at
        return AlertWriter(
            describer=self._posting.describer(),
            links=self._posting.links,
            thresholds=self._feed.region_state.alert_store.thresholds,
            now=now,
            host_time=host_time,
            served_at=min(now, self.api.served_at or now - SKEW_SECONDS),
            has_peer=bool(self._posting.other_instances),
        )

    def _post_inhibitors(self, writer: AlertWriter, firing: list[Outgoing]) -> list[Outgoing]:
        """Post the due inhibitors with the first of the *firing* alerts, and return the others.

        In two requests, an inhibited alert could notify in between, or a peer could see a muted fall-back without the
        alert that continues it.
        """
        feed = self._feed
        now = feed.clock.monotonic()
        with feed.lock:
            due = self._inhibitors.lacking(self._posting, now)
        if not due or self._is_hung or not self._knows_inhibitors:
            return firing
        batch = firing[:BATCH]
        inhibitors = [writer.inhibitor(inhibitor, is_firing=True) for inhibitor in due]
        self.api.post_alerts([*inhibitors, *(writer.alert(each) for each in batch)])
        self._inhibitors.posted(due, now)
        with feed.lock:
            self._holdings.accepted(batch, feed.clock.wall())
        return firing[BATCH:]

    def _end_inhibitors(self, writer: AlertWriter) -> None:
        with self._feed.lock:
            ended = self._inhibitors.ended(self._posting)
        if ended and self._knows_inhibitors:
            self.api.post_alerts([writer.inhibitor(inhibitor, is_firing=False) for inhibitor in ended])
        self._inhibitors.forget(ended)

    def _post_batches(self, posts: list[Outgoing], writer: AlertWriter) -> list[RefusedAlert]:
        """Return the refused *posts*. They do not hold back the others."""
        return [refused for batch in batched(posts, BATCH, strict=False) for refused in self._post_batch(batch, writer)]

    def _post_batch(self, batch: Sequence[Outgoing], writer: AlertWriter) -> list[RefusedAlert]:
        """Halve a refused *batch* until the refused alerts are alone."""
        try:
            self.api.post_alerts([writer.alert(each) for each in batch])
        except AlertmanagerRefused:
            self.api.post_alerts([])  # If this is refused too, no alert is to blame.
            if len(batch) > 1:
                half = len(batch) // 2
                return self._post_batch(batch[:half], writer) + self._post_batch(batch[half:], writer)
            try:
                self._post_any_form(batch[0], writer)
            except AlertmanagerRefused as error:
                return [RefusedAlert(batch[0], error)]
        with self._feed.lock:
            self._holdings.accepted(batch, self._feed.clock.wall())
        return []

    def _post_any_form(self, outgoing: Outgoing, writer: AlertWriter) -> None:
        """Try the full text once more, because a proxy may have failed only briefly. Raises AlertmanagerRefused."""
        try:
            self.api.post_alerts([writer.alert(outgoing)])
        except AlertmanagerRefused:
            self.api.post_alerts([writer.short_alert(outgoing)])
            log.warning("only the labels of an alert were accepted labels=%r", outgoing.post.labels)

    def _probe(self, max_age_seconds: float) -> None:
        """Notice a restart of the Alertmanager, and renew the inhibitors."""
        feed = self._feed
        began = feed.clock.monotonic()
        status = self._status(max_age_seconds)
        if status.started_at != self._holdings.started_at:
            self._exchange()
            return
        age = max(0.0, began - status.asked_at)
        self._post_inhibitors(self._writer(), [])
        self._worked_at = feed.clock.monotonic() - age

    def _status(self, max_age_seconds: float = 0.0) -> Status:
        now = self._feed.clock.monotonic()
        status = self._statuses.get(self._holdings.url, self.api, now, max_age_seconds=max_age_seconds)
        self._knows_inhibitors, self._grouping = status.knows_inhibitors, status.grouping
        self._holdings.lead = status.lead
        if status.started_at != self._holdings.started_at:
            self._inhibitors.forget_all()
        return status

    def _exchange(self, *, has_news: bool = False) -> None:
        """Read before posting, because a peer or Prometheus may have just reported the same outage."""
        feed = self._feed
        if self.problem:
            # Otherwise a network that returns while the list times out would look like a slow list.
            with suppress(AlertmanagerRefused):
                self._status()
        refusal: AlertmanagerError | None = None
        try:
            self._compare(has_news=has_news)
        except AlertmanagerRefused as error:
            refusal = error  # A proxy may allow only posts, and a page must not depend on more.
        except AlertmanagerError as error:
            self._status()  # If this answers, only the list of alerts is too slow.
            refusal = error
        with feed.lock:
            self._note_mutes()
            self._posting.decide(self._posting.follow())
        refusal = self._check_receipts() or refusal
        if self.silencer.keep(self.api, is_hung=self._is_hung):
            with feed.lock:
                self._note_mutes()
        self.post()
        with feed.lock:
            self._posting.links.note_ends(self._posting.describer())
        if refusal is not None:
            raise refusal
        if self.problem:
            log.info("sending alerts again alertmanager=%s", self._holdings.url)
        self.problem = ""
        self._worked_at = self._compared_at = feed.clock.monotonic()

    def _note_mutes(self) -> None:
        self._posting.mutes = self.silencer.mutes(self._grouping, self._listed)
        self._holdings.note_mutes(self._posting.mutes, self._feed.clock.wall())

    def _compare(self, *, has_news: bool) -> None:
        feed = self._feed
        # In this order, the alerts that a restart in between has lost do not look as if a peer had ended them.
        copied_changes = self._posting.copied_changes
        self._listed = listed = self.api.alerts_named(OWN_ALERTS)
        started_at = self._status(0.0 if feed.table.incidents else IDLE_STATUS_SECONDS).started_at
        with feed.lock:
            self._posting.learn(listed)
            self._listed_notes = self._posting.learn_ends(listed)
            self._copied_changes = copied_changes
            self._read_as_decider = feed.region_state.peers.decides
            self._holdings.compare(started_at, listed, feed.clock.wall())
            is_needed = has_news or self._holdings.awaits_ends or self._posting.holds_back
        self.silencer.read(self.api, listed, is_needed=is_needed)

    def _check_receipts(self) -> AlertmanagerError | None:
        """Return the failure, because no page may depend on these requests."""
        with self._feed.lock:
            receipts = self._holdings.unchecked_receipts()
        for receipt in receipts:
            try:
                is_kept = self.api.has_silence(receipt)
            except AlertmanagerError as error:
                return error
            with self._feed.lock:
                self._holdings.note_receipt(receipt, is_kept=is_kept)
        return None

    def _left_behind(self, outgoing: Outgoing) -> list[ListedAlert]:
        """Return the fall-backs that the end of *outgoing* would let notify, although the outage is over."""
        labels = outgoing.post.labels
        if outgoing.is_firing or outgoing.member.record.ending is Ending.EXPIRED:
            return []
        fallbacks = [alert for alert in self._posting.others.fallbacks_of(labels) if alert.is_muted]
        # The alert of a later outage still inhibits them, and must see them to wait for their end.
        return [] if fallbacks and self._posting.has_member_like(labels) else fallbacks
