"""Sends a region's alerts to one Alertmanager. Each has its own thread, so that a hung one delays no other."""

import logging
import math
import threading
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, field

from compose.alertmanager.api import AlertmanagerError, AlertmanagerRefused, Alertmanagers, ListedAlert
from compose.serve.delivery.bodies import Writer
from compose.serve.delivery.entries import fingerprint_of
from compose.serve.delivery.mirror import Mirror, Post
from compose.serve.delivery.outbox import Outbox
from telemetry.exporting.state.board import Board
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
        ledger.take_over(missing, now)

    def _is_interrupted(self, group: Subject) -> bool:
        workload = self.board.workload
        return workload is not None and workload.is_interrupted(group)


class Sender:
    """Keeps the Alertmanager behind *api* up to date."""

    def __init__(self, source: Source, url: str, api: Alertmanagers) -> None:
        self.api = api
        self.problem = ""
        """Why the last exchange failed, or ""."""
        self._source = source
        self._mirror = Mirror(url)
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
                if self.api.started_at() != self._mirror.started_at:
                    self._exchange()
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
        outbox = source.outbox
        with source.lock:
            posts = self._mirror.posts(outbox, source.clock.wall())
            left_behind = [alert for post in posts for alert in self._left_behind(post)]
        writer = Writer(
            messages=outbox.messages,
            thresholds=source.board.ledger.thresholds,
            place=source.board.place(),
            instance=outbox.instance,
            now=source.host_clock.wall(),
            record_time=source.clock.wall(),
        )
        if left_behind or not posts:
            self.api.post_alerts([writer.end_of_fallback(alert) for alert in left_behind])
        # An end must not reach a group that lacks its firing alerts.
        self._post_batches([post for post in posts if post.entry.is_firing], writer)
        self._post_batches([post for post in posts if not post.entry.is_firing], writer)

    def _post_batches(self, posts: list[Post], writer: Writer) -> None:
        """A refused request does not hold back the others."""
        source = self._source
        refusal = None
        for first in range(0, len(posts), BATCH):
            batch = posts[first : first + BATCH]
            try:
                self.api.post_alerts([writer.alert(post.entry, post.change) for post in batch])
            except AlertmanagerRefused as error:
                refusal = error
                continue
            with source.lock:
                self._mirror.accepted(source.outbox, batch, source.clock.wall())
        if refusal is not None:
            raise refusal

    def _exchange(self) -> None:
        """Read before posting, because a peer or Prometheus may have just reported the same outage."""
        source = self._source
        if self.problem:
            # Otherwise a network that returns while the list times out would look like a slow list.
            with suppress(AlertmanagerRefused):
                self.api.started_at()
        refusal: AlertmanagerError | None = None
        try:
            self._compare()
        except AlertmanagerRefused as error:
            refusal = error  # A proxy may allow only posts, and a page must not depend on more.
        except AlertmanagerError as error:
            self.api.started_at()  # If this answers, only the list of alerts is too slow.
            refusal = error
        with source.lock:
            source.follow()
            source.outbox.release(source.clock.wall(), source.alertmanagers)
        self.post()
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
        started_at = self.api.started_at()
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
