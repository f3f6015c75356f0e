"""Extends, pauses and lifts the answers' silences in one Alertmanager. The thread of its sender calls it."""

import logging
import math
from collections.abc import Iterator, Sequence
from dataclasses import replace
from datetime import datetime

import msgspec

from compose.alertmanager.api import AlertmanagerError, Alertmanagers, ListedAlert, Silence
from compose.serve.alertmanager.answering.groups import AlertGroups
from compose.serve.alertmanager.answering.silenced import SilencedAnswer, ahead_seconds, answers_in
from compose.serve.alertmanager.answering.upkeep import RENEW_SECONDS, Upkeep, was_heard
from compose.serve.alertmanager.posting import Posting
from compose.serve.incidents.incident import Incident, Post, fingerprint_of
from compose.serve.incidents.sent import AnswerKind
from telemetry.watching.present import Present

log = logging.getLogger("outrider.serve")

PAUSE_SECONDS = 15.0
"""After a failure. A request that hangs delays the next page, and no page depends on these."""


class AnswerSilencer:
    """No method raises AlertmanagerError."""

    def __init__(self, posting: Posting) -> None:
        self.problem = ""
        """Why the answers that it knows cannot be kept, or ""."""
        self.other_starts: dict[str, float] = {}
        """When each silence that is no answer has begun, on the clock of the incidents."""
        self._posting = posting
        self._feed = posting.feed
        self._answers: dict[str, SilencedAnswer] = {}
        self._former: dict[str, SilencedAnswer] = {}
        """Those of the read before. The list of alerts is older than that of the silences, and can still name them."""
        self._other_ends: dict[str, float] = {}
        """When each silence that is no answer ends, on the clock of the incidents."""
        self._ahead_seconds = 0.0
        self._is_fresh = False
        self._read_at = self._failed_at = -math.inf

    @property
    def is_due(self) -> bool:
        """Whether a silence may need to be extended, or has ended. That cannot wait for the next read of the alerts."""
        now = self._feed.clock.monotonic()
        needs_renewal = bool(self._answers) and now - max(self._read_at, self._failed_at) >= RENEW_SECONDS
        return needs_renewal or (self._has_any_ended() and not self._is_pausing)

    def read_for(self, api: Alertmanagers, listed: Sequence[ListedAlert], *, has_news: bool) -> None:
        """Read the silences, if an answer may be among those of the *listed* alerts, or an update depends on them."""
        self._is_fresh = False
        self._posting.others.silences = None
        silence_ids = {each for alert in listed for each in alert.status.silenced_by or ()}
        is_outdated = not silence_ids <= self._other_ends.keys() or self._has_any_ended()
        if self._answers or is_outdated or (has_news and self._posting.has_unposted()):
            self._read(api)

    def without_answers(self, listed: Sequence[ListedAlert]) -> Sequence[ListedAlert]:
        """Return *listed* as if an answer silenced no alert that the person has heard of. Its end is still due."""
        if not (self._answers or self._former):
            return listed
        return [self._without_answers(alert) if alert.status.silenced_by else alert for alert in listed]

    def note_new_answers(self) -> None:
        """Put the answers that the peer has taken on the timeline. The timeline drops copies."""
        for silence_id in self._answers.keys() - self._former.keys() if self._is_fresh else ():
            answer = self._answers[silence_id]
            kind = AnswerKind.QUIET if answer.is_quiet else AnswerKind.ACKNOWLEDGED
            members = (member for incident in self._incidents_of(answer) for member in incident.members.values())
            records = [member.record for member in members if member.is_open and member.joined_at <= answer.at]
            if records:
                self._feed.sent.add_answer(records, kind, answer.person, answer.at)

    def repeat_forgotten(self, present: Present, started_at: str) -> None:
        """Let each incident whose end would be lost notify once more. It then says that it is late, and over."""
        if not self._answers:
            return
        upkeep = self._upkeep(present)
        for answer in self._answers.values():
            for incident in self._incidents_of(answer):
                if self._posting.decides(incident) and upkeep.is_end_lost(answer, incident, _unix_time(started_at)):
                    for post in incident.posts:
                        post.is_forgotten = post.is_firing
                        post.is_owed = post.is_firing

    def keep(self, api: Alertmanagers, *, has_ends: bool, is_hung: bool) -> None:
        """Bring the silences up to date. Call it just before the alerts are posted, because they would hide the news."""
        if has_ends and not self._is_fresh:
            self._read(api)  # No list of alerts shows a silence that pauses.
        if not self._answers or self._is_pausing:
            return
        with self._feed.lock:
            changes = [(old, new) for old, new in self._wanted() if new != old]
        try:
            for old, new in changes:
                # An update brings back a silence that a person has expired in the meantime.
                if new is not None and self._is_fresh and not is_hung:
                    updated = replace(new, id=api.add_silence(new))
                    self._answers[updated.id] = self._answers.pop(old.id)._replace(silence=updated)
            for old, new in changes:
                if new is None:
                    api.end_silence(old.id)
                    del self._answers[old.id]
        except AlertmanagerError as error:
            self._note_failure(error)
        else:
            self.problem = ""
        self._is_fresh = False

    def hides_end(self, incident: Incident, post: Post) -> bool:
        """Return whether an acknowledgement could not be lifted. The end of *post* then waits until that expires."""
        if not self.problem or any(each.is_firing for each in incident.posts):
            return False
        now = self._feed.clock.wall() + self._ahead_seconds
        silences = (answer.silence for answer in self._answers.values() if not answer.is_quiet)
        return any(silence.ends_at.timestamp() >= now and silence.covers(post.labels) for silence in silences)

    @property
    def _is_pausing(self) -> bool:
        return self._feed.clock.monotonic() - self._failed_at < PAUSE_SECONDS

    def _has_any_ended(self) -> bool:
        """Alertmanager then notifies of its alerts with their last texts, which must be current by then."""
        return min(self._other_ends.values(), default=math.inf) <= self._feed.clock.wall()

    def _read(self, api: Alertmanagers) -> None:
        if self._is_pausing:
            return
        try:
            silences = api.silences()
        except AlertmanagerError as error:
            self._note_failure(error)
            return
        self._ahead_seconds = ahead_seconds(api.served_at, self._feed.clock.wall())
        self._former = self._answers
        self._answers = {answer.silence.id: answer for answer in answers_in(silences)}
        others = [each for each in silences if each.id not in self._answers]
        self.other_starts = {each.id: each.starts_at.timestamp() - self._ahead_seconds for each in others}
        self._other_ends = {each.id: each.ends_at.timestamp() - self._ahead_seconds for each in others}
        self._posting.others.silence_ends = self._other_ends
        self._posting.others.silences = [*others, *(each.silence for each in self._answers.values() if each.is_quiet)]
        self._is_fresh = True
        self._read_at = self._feed.clock.monotonic()
        if not self._answers:
            self.problem = ""

    def _note_failure(self, error: AlertmanagerError) -> None:
        self._failed_at = self._feed.clock.monotonic()
        if self._answers:
            if not self.problem:
                log.warning("cannot keep the silences of acknowledgements error=%r", str(error))
            self.problem = str(error)

    def _without_answers(self, alert: ListedAlert) -> ListedAlert:
        known = self._posting.posts.get(fingerprint_of(alert.labels))

        def mutes(silence_id: str) -> bool:
            answer = self._answers.get(silence_id) or self._former.get(silence_id)
            if answer is None:
                return True
            return answer.is_quiet and known is not None and not was_heard(answer, *known)

        muting = [silence_id for silence_id in alert.status.silenced_by or () if mutes(silence_id)]
        return msgspec.structs.replace(alert, status=msgspec.structs.replace(alert.status, silenced_by=muting))

    def _upkeep(self, present: Present) -> Upkeep:
        table = self._feed.table
        groups = AlertGroups(table.incidents.values())
        return Upkeep(
            present=present,
            groups=groups,
            labels_of=self._posting.labels,
            times=table.messages.settings.times,
            ahead_seconds=self._ahead_seconds,
        )

    def _incidents_of(self, answer: SilencedAnswer) -> Iterator[Incident]:
        """Yield the incidents whose alerts *answer* covers. Their keys can change, as after a start without state."""
        for incident in self._feed.table.incidents.values():
            if any(answer.silence.covers(post.labels) for post in incident.posts):
                yield incident

    def _wanted(self) -> Iterator[tuple[Silence, Silence | None]]:
        """Yield each silence of this region with what it should be. A follower only lifts those of ended incidents."""
        posting = self._posting
        upkeep = self._upkeep(posting.present())
        decided = [(incident, post) for incident, post in posting.posts.values() if posting.decides(incident)]
        acknowledged = set[str]()
        for answer in sorted(self._answers.values(), key=lambda answer: (-answer.at, answer.silence.id)):
            if answer.is_quiet:
                yield answer.silence, upkeep.of_quiet(answer, decided)
                continue
            incident = next(self._incidents_of(answer), None)
            if incident is None:
                continue
            if not any(post.is_firing for post in incident.posts):
                yield answer.silence, None
            elif posting.decides(incident):
                # Two senders can replace one silence before their Alertmanagers have told each other.
                is_copy = incident.key in acknowledged
                acknowledged.add(incident.key)
                yield answer.silence, None if is_copy else upkeep.of_acknowledgement(answer, incident)


def _unix_time(text: str) -> float | None:
    try:
        return datetime.fromisoformat(text).timestamp()
    except ValueError:
        return None
