"""Reads the silences of one Alertmanager, and extends or lifts the acknowledgements. The thread of its sender calls it."""

import logging
import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from compose.alertmanager_api.api import AlertmanagerError, Alertmanagers, ListedAlert, Silence
from compose.alertmanager_api.grouping import Grouping
from compose.serve.alertmanager.acknowledging import ENDS_SECONDS, RENEW_SECONDS, Acknowledging
from compose.serve.alertmanager.mutes import Mutes
from compose.serve.alertmanager.posting import Posting
from compose.serve.answering.silenced import SilencedAnswer, ahead_seconds, answers_in, as_held_back
from compose.serve.incidents.sent import AnswerKind

log = logging.getLogger("outrider.serve")

PAUSE_SECONDS = 15.0
"""After a failure. A request that hangs delays the next page, and no page depends on these."""


class AnswerSilencer:
    """No method raises AlertmanagerError."""

    def __init__(self, posting: Posting) -> None:
        self.problem = ""
        """Why the answers that it knows cannot be kept, or ""."""
        self._posting = posting
        self._feed = posting.feed
        self._silences: list[Silence] = []
        self._answers: list[SilencedAnswer] = []
        self._lifted: set[str] = set()
        self._lifts_at: dict[str, float] = {}
        """When to lift each acknowledgement that no longer applies."""
        self._ahead_seconds = 0.0
        self._is_fresh = False
        self._read_at = self._failed_at = -math.inf

    @property
    def is_due(self) -> bool:
        """Whether a silence may need to be extended, or lifted, or has ended. That cannot wait for the next read."""
        now = self._feed.clock.monotonic()
        needs_renewal = bool(self._answers) and now - self._read_at >= RENEW_SECONDS
        needs_lifting = any(at <= self._feed.clock.wall() for at in self._lifts_at.values())
        return (needs_renewal or needs_lifting or self._has_any_ended()) and not self.is_pausing

    @property
    def is_pausing(self) -> bool:
        """Whether a request about silences has just failed."""
        return self._feed.clock.monotonic() - self._failed_at < PAUSE_SECONDS

    def read(self, api: Alertmanagers, listed: Sequence[ListedAlert], *, is_needed: bool) -> None:
        """Read the silences if that *is_needed*, or if one may apply to the *listed* alerts."""
        self._is_fresh, self._lifted = False, set()
        is_silenced = any(alert.status.silenced_by for alert in listed)
        if self.is_pausing or not (is_needed or is_silenced or self._answers or self._has_any_ended()):
            return
        try:
            self._silences = api.silences()
        except AlertmanagerError as error:
            self.note_failure(error)
            return
        self._ahead_seconds = ahead_seconds(api.served_at, self._feed.clock.wall())
        known = {answer.silence.comment for answer in self._answers}
        self._answers = answers_in(self._silences)
        self._is_fresh, self._read_at, self.problem = True, self._feed.clock.monotonic(), ""
        with self._feed.lock:
            self._note_answers([answer for answer in self._answers if answer.silence.comment not in known])

    def mutes(self, grouping: Grouping, listed: Sequence[ListedAlert]) -> Mutes:
        """Return what mutes the alerts now."""
        silences = [silence for silence in self._silences if silence.id not in self._lifted]
        are_current = self._feed.clock.monotonic() - self._read_at < PAUSE_SECONDS
        return Mutes(
            grouping, listed, silences, ahead_seconds=self._ahead_seconds, lifted=self._lifted, are_current=are_current
        )

    def keep(self, api: Alertmanagers, *, is_hung: bool) -> bool:
        """Extend or lift each acknowledgement, just before the alerts are posted. Return whether any was lifted."""
        waiting, self._lifts_at = self._lifts_at, {}
        if not self._answers or self.is_pausing:
            return False
        with self._feed.lock:
            changes = list(self._changes(waiting))
        try:
            for silence, extended in changes:
                if extended is None:
                    api.end_silence(silence.id)
                    self._lifted.add(silence.id)
                # An update brings back a silence that a person has expired in the meantime.
                elif self._is_fresh and not is_hung:
                    self._silences.append(replace(extended, id=api.add_silence(extended)))
        except AlertmanagerError as error:
            self.note_failure(error)
        return bool(self._lifted)

    def note_failure(self, error: AlertmanagerError) -> None:
        """Pause the requests about silences."""
        self._failed_at = self._feed.clock.monotonic()
        if self._answers:
            if not self.problem:
                log.warning("cannot keep the silences of acknowledgements error=%r", str(error))
            self.problem = str(error)

    def _has_any_ended(self) -> bool:
        now = self._feed.clock.wall() + self._ahead_seconds
        return bool(self._silences) and self._silences[0].ends_at.timestamp() <= now

    def _note_answers(self, answers: Sequence[SilencedAnswer]) -> None:
        """Put the answers that the peer has taken on the timeline. The timeline drops copies."""
        for answer in answers:
            posts = (each for each in self._posting.posts.values() if each[1].is_firing)
            members = (i.members[post.member] for i, post in posts if answer.silence.covers(as_held_back(post.labels)))
            if records := [member.record for member in members if member.joined_at <= answer.at]:
                kind = AnswerKind.QUIET if answer.is_quiet else AnswerKind.ACKNOWLEDGED
                self._feed.sent.add_answer(records, kind, answer.person, answer.at)

    def _changes(self, waiting: Mapping[str, float]) -> Iterator[tuple[Silence, Silence | None]]:
        """Yield each acknowledgement to extend, or with None to lift. A standby lifts only those of ended incidents."""
        posting = self._posting
        acknowledging = Acknowledging(posting.wanted(posting.present()), self._ahead_seconds)
        kept = set[str]()
        for answer in sorted((each for each in self._answers if not each.is_quiet), key=lambda each: each.silence.id):
            silence, covered = answer.silence, acknowledging.covered_by(answer)
            has_ended = not any(post.is_firing for _, post in covered)
            if not covered or not (has_ended or posting.decides(covered[0][0])):
                continue
            # Two senders can replace one silence before their Alertmanagers have told each other.
            identity = repr((silence.comment, silence.matchers))
            if identity in kept or not acknowledging.applies(answer):
                lifts_at = min(waiting.get(silence.id, math.inf), acknowledging.may_lift_at(answer))
                if 0 < lifts_at - self._feed.clock.wall() <= ENDS_SECONDS:
                    self._lifts_at[silence.id] = lifts_at
                else:
                    yield silence, None
            elif extended := acknowledging.extended(silence):
                yield silence, extended
            kept.add(identity)
