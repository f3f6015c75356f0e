"""An acknowledgement is one silence over whole groups of Alertmanager. Pure.

A silence over a part of a group would let the end of the other part close the pager's incident. And Alertmanager drops
all that it has to say about a silenced alert, so the first change that a person must hear of lifts the silence for good.
"""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace

from alert_rules.notifications.routes import TEAM
from compose.alertmanager_api.api import Silence
from compose.alertmanager_api.grouping import AlertGroup
from compose.serve.alertmanager.holdings import NOTIFIED_SECONDS
from compose.serve.alertmanager.wanted import Wanted
from compose.serve.answering.silenced import SilencedAnswer, acknowledged_comment, matchers_of, moment
from compose.serve.incidents.incident import Incident, Post

VALID_SECONDS = 120.0
"""An acknowledgement outlasts a restart of `serve`, and expires this soon after `serve` has died."""
RENEW_SECONDS = 30.0
ENDS_SECONDS = 3.0
"""Each Alertmanager gets an end within this time. They replicate the lifting of a silence at once, but no alert."""


class Acknowledging:
    """The groups of one moment. Alertmanager's clock is *ahead_seconds* ahead of that of the incidents."""

    def __init__(self, wanted: Wanted, ahead_seconds: float) -> None:
        self._wanted = wanted
        self._now = wanted.present.now
        self._ahead_seconds = ahead_seconds
        self._grouping = wanted.mutes.grouping
        self._by_group = defaultdict[AlertGroup, list[Post]](list)
        for _, post in wanted.posts.values():
            for group in self._grouping.groups_of(post.fingerprint):
                self._by_group[group].append(post)

    def obstacle_to(self, posts: Sequence[Post]) -> str:
        """Return why no silence can acknowledge the firing *posts*, or ""."""
        if not self._grouping.is_known:
            return "Outrider cannot read Alertmanager's routes"
        covered = _firing(self._with_mates(posts))
        groups = self._groups_of(posts)
        teams = {post.labels.get(TEAM) for post in posts}
        if any(post.labels.get(TEAM) not in teams for post in covered):
            return "one of its messages is also about the alerts of another team"
        is_whole = len(_firing(self._with_mates(covered))) == len(covered)
        if not is_whole or any(group.takes_foreign_alerts for group in groups | self._groups_of(covered)):
            return "a route of Alertmanager mixes it with other alerts. `outrider check` prints the line to add"
        return ""

    def new_silence(self, incident: Incident, posts: Sequence[Post], person: str) -> Silence:
        """Return the silence for the firing *posts*. It begins once each of their groups has sent its last change."""
        covered = self._with_mates(posts)
        alerts: list[Mapping[str, str]] = [post.labels for post in covered]
        # If a receiver is failing, the ends of these still wait in the group, and would go out alone.
        alerts += (self._wanted.labels(incident, member) for member in incident.members.values() if member.has_left)
        changed_at = max(post.resolved_at or post.posted_at for post in covered)
        turns = (group.turn_seconds for group in self._groups_of(covered))
        starts_at = max(self._now, changed_at + max(turns, default=0.0) + NOTIFIED_SECONDS) + self._ahead_seconds
        return Silence(
            matchers=matchers_of(alerts),
            starts_at=moment(starts_at),
            ends_at=moment(starts_at + VALID_SECONDS),
            created_by=person,
            comment=acknowledged_comment(person, self._now),
        )

    def covered_by(self, answer: SilencedAnswer) -> list[tuple[Incident, Post]]:
        """Return the alerts that the silence of *answer* matches."""
        return [
            (incident, post) for incident, post in self._wanted.posts.values() if answer.silence.covers(post.labels)
        ]

    def applies(self, answer: SilencedAnswer) -> bool:
        """Return False if an alert has joined one of its groups, a group has ended, or the outage is a new one."""
        covered = self.covered_by(answer)
        firing = _firing(post for _, post in covered)
        mates = _firing(self._with_mates(firing))
        if not firing or len(mates) > len(firing) or any(post.posted_at > answer.at for post in firing):
            return False
        ended = (post for _, post in covered if not (post.is_firing or post.end_notified_by or post.is_unheard))
        if not self._groups_of(ended) <= self._groups_of(firing):
            return False
        records = (incident.members[post.member].record for incident, post in covered if post.is_firing)
        return answer.acknowledgement.covers(max(map(self._wanted.present.outage_began_at, records)), self._now)

    def may_lift_at(self, answer: SilencedAnswer) -> float:
        """Return when every Alertmanager has the ends. Until then, one could repeat the page of a job that works.

        An alert that has joined waits for nothing.
        """
        covered = [post for _, post in self.covered_by(answer)]
        if any(post.posted_at > answer.at for post in _firing(self._with_mates(covered))):
            return self._now
        return max((post.resolved_at or 0.0 for post in covered), default=0.0) + ENDS_SECONDS

    def extended(self, silence: Silence) -> Silence | None:
        """Return *silence* with a later end, if that is due."""
        ends_at = moment(self._now + self._ahead_seconds + VALID_SECONDS)
        return (
            replace(silence, ends_at=ends_at) if (ends_at - silence.ends_at).total_seconds() >= RENEW_SECONDS else None
        )

    def _groups_of(self, posts: Iterable[Post]) -> set[AlertGroup]:
        return {group for post in posts for group in self._grouping.groups_of(post.fingerprint)}

    def _with_mates(self, posts: Sequence[Post]) -> list[Post]:
        mates = (mate for group in self._groups_of(posts) for mate in self._by_group[group])
        return list({post.fingerprint: post for post in (*posts, *mates)}.values())


def _firing(posts: Iterable[Post]) -> list[Post]:
    return [post for post in posts if post.is_firing]
