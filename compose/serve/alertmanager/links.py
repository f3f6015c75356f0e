"""The links that let the reader of a message see and answer its incident. Thread-safe.

Two processes share no secret, and anybody may be able to read what they tell each other. So a signature is a random
text, and each process honours those that it has posted or has seen in Alertmanager.
"""

import base64
import hmac
import secrets
from collections.abc import Iterable, Mapping

import msgspec

from alert_rules.notifications.routes import TEAM
from compose.alertmanager_api.api import ListedAlert
from compose.alertmanager_api.grouping import Fingerprint, fingerprint_of
from compose.serve.answering.answers import LINK_SECONDS, LINKS_MAX
from compose.serve.answering.links import SIGNATURE, digest_of, query_in
from compose.serve.answering.silences import fault_of
from compose.serve.incidents import news
from compose.serve.incidents.describing import Describer
from compose.serve.incidents.feed import IncidentFeed
from compose.serve.incidents.incident import Incident, Post
from compose.serve.incidents.news import News
from compose.serve.incidents.notifications import NotifiedIncident
from compose.serve.incidents.texts import NotificationWriter
from compose.serve.messages.fields import began_at

LINK, SHARED_LINK = "incident_url", "shared_url"
_SIGNATURE_BYTES = 15


class IncidentLinks(msgspec.Struct, kw_only=True, omit_defaults=True):
    """The links of one incident. It has a second signature only if two processes have decided at once."""

    signatures: list[str] = []
    queries: set[str] = set()
    """The `digest_of` each link."""
    ended: NotifiedIncident | None = None


class PostedLinks:
    """*stored* has the links by their `link_key`. The lock of *feed* guards it."""

    def __init__(self, feed: IncidentFeed, stored: dict[str, IncidentLinks]) -> None:
        self.stored = stored
        self.are_signed = False
        self._feed = feed
        self._learned: set[tuple[str, str]] = set()

    def signed(self, link: str, incident: Incident, team: str = "") -> str:
        """Return *link* with the signature of *incident*, or of the part of it that belongs to *team*."""
        if not self.are_signed:
            return link
        with self._feed.lock:
            links = self.stored.setdefault(link_key(incident, team), IncidentLinks())
            if not links.signatures:
                links.signatures.append(base64.b32encode(secrets.token_bytes(_SIGNATURE_BYTES)).decode().lower())
            links.queries.add(digest_of(query_in(link)))
            return f"{link}&{SIGNATURE}={links.signatures[0]}"

    def key_in(self, query: Mapping[str, str]) -> str:
        """Return the `link_key` of the link that has *query*; "" if the link is forged or has expired."""
        given = query.get(SIGNATURE, "").encode(errors="replace")
        with self._feed.lock:
            for key, links in self.stored.items() if self.are_signed else ():
                if any(hmac.compare_digest(given, signature.encode()) for signature in links.signatures):
                    return key if digest_of(query) in links.queries else ""
        return ""

    def learn(self, listed: Iterable[ListedAlert], posts: Mapping[Fingerprint, tuple[Incident, Post]]) -> None:
        """Honour the links of the *listed* alerts too, and forget the links that have expired."""
        found = set()
        for alert in listed if self.are_signed else ():
            incident, post = posts.get(fingerprint_of(alert.labels), (None, None))
            if incident and post and post.is_firing:
                keys = {LINK: link_key(incident, team_of(incident, post)), SHARED_LINK: incident.key}
                found |= {(key, alert.annotations[name]) for name, key in keys.items() if name in alert.annotations}
        with self._feed.lock:
            owners = {signature: key for key, links in self.stored.items() for signature in links.signatures}
            for key, link in found - self._learned:
                self._learn(key, query_in(link), owners)
            self._learned = found
            self._forget()

    def note_ends(self, describer: Describer) -> None:
        """Store what the links of the ended incidents show, because the table soon forgets those."""
        with self._feed.lock:
            for key, links in self.stored.items():
                part = self.part_of(key)
                if part is not None and any(post.is_firing for post in part.posts):
                    links.ended = None
                elif part is not None and links.ended is None:
                    links.ended = _ended(part, describer)

    def part_of(self, key: str) -> Incident | None:
        """Return the incident with the members and posts that the links with this `link_key` may show."""
        incident_key, _, team = key.partition(" ")
        incident = self._feed.table.incidents.get(incident_key)
        if incident is None or not team:
            return incident
        posts = [post for post in incident.posts if team_of(incident, post) == team]
        members = {post.member: incident.members[post.member] for post in posts}
        return msgspec.structs.replace(incident, members=members, posts=posts)

    def _learn(self, key: str, query: Mapping[str, str], owners: dict[str, str]) -> None:
        signature = query.get(SIGNATURE, "")
        if not signature.isascii() or not signature.isalnum():
            return
        owner = self.stored.get(owners.get(signature, ""))
        if owner is not None and owner.ended:
            return  # This Alertmanager has missed the end of an earlier outage.
        links = self.stored.setdefault(key, IncidentLinks())
        links.queries.add(digest_of(query))
        if owner is not None and owner is not links:
            links.queries |= owner.queries  # The incident has got another key.
            owner.signatures.remove(signature)
        if signature not in links.signatures:
            links.signatures.append(signature)
        owners[signature] = key

    def _forget(self) -> None:
        now = self._feed.clock.wall()
        ends = sorted((links.ended.told.at, key) for key, links in self.stored.items() if links.ended)
        expired = {key for at, key in ends if abs(now - at) >= LINK_SECONDS} | {key for _, key in ends[:-LINKS_MAX]}
        lost = {key for key, links in self.stored.items() if not links.ended and self.part_of(key) is None}
        for key in expired | lost:
            del self.stored[key]


def team_of(incident: Incident, post: Post) -> str:
    """Return the team that must not see the other jobs of a shared incident, or ""."""
    return post.labels.get(TEAM, "") if incident.shared else ""


def link_key(incident: Incident, team: str) -> str:
    """Return the key of *incident*, or of the part of it that belongs to *team*."""
    return f"{incident.key} {team}" if team else incident.key


def notified_of(incident: Incident, message: News, describer: Describer) -> NotifiedIncident:
    """Return what the link of *incident* shows, if *message* describes it."""
    written = NotificationWriter(describer, incident).notification(message, (incident.key,))
    shown = msgspec.structs.replace(written, alerts=())
    records = [member.record for member in incident.members.values()]
    return NotifiedIncident(
        told=shown,
        end=None if message.down else shown,
        faults=tuple(sorted(set(map(fault_of, records)))),
        opened_at=min(map(began_at, records)),
    )


def _ended(incident: Incident, describer: Describer) -> NotifiedIncident | None:
    """The link of a shared incident also names the jobs that recovered before its last message."""
    ends = [post for post in incident.posts if incident.members[post.member].record.ended_at]
    if incident.shared is None:
        last_at = max((post.resolved_at or 0.0 for post in ends), default=0.0)
        ends = [post for post in ends if post.resolved_at == last_at]
    over = news.members_of(incident, {post.member: None for post in ends})
    return notified_of(incident, News(over=over), describer) if over else None
