"""All that `--notify` stores about one region, and one step of its incidents. Not thread-safe."""

import logging
import secrets
from collections.abc import Sequence
from dataclasses import replace

import msgspec

from compose.serve.answering import links
from compose.serve.answering.answers import LINK_SECONDS, LINKS_MAX
from compose.serve.answering.silences import LocalSilence, fault_of
from compose.serve.incidents import texts
from compose.serve.incidents.describing import Describer
from compose.serve.incidents.feed import IncidentFeed
from compose.serve.incidents.incident import Incident, Told, member_id
from compose.serve.incidents.news import News, members_of
from compose.serve.incidents.notifications import Notification, NotifiedIncident
from compose.serve.messages.fields import began_at
from compose.serve.notify import pacing
from compose.serve.notify.audience import ServiceAudience
from compose.serve.notify.due import Deciding, DueMessage, keys_of, note_sent
from compose.serve.notify.stored import StoredNotifications
from telemetry.jobs.visibility import StaleReason
from telemetry.watching.present import Present

log = logging.getLogger("outrider.serve")

STARTING_SECONDS = 300.0
UNSENT_MAX = 1_000
"""The limit on ended incidents that still owe a service a message."""
_NOBODY = ""
"""The audience of a `serve` that has never had a service."""
_NOT_BLIND = {None, StaleReason.NO_LEADER, StaleReason.STARTING}


class NotifyMemory:
    """The incidents of *feed*, with the links, silences and services that were *stored* with them."""

    def __init__(self, feed: IncidentFeed, stored: StoredNotifications, instance: str) -> None:
        self.feed = feed
        self.links = stored.links
        self.silences = stored.silences
        self.secret = stored.link_secret or secrets.token_bytes()
        self.services = stored.services
        self.has_signed_links = True
        self.names_cluster = False
        """Whether commands name the cluster, which only a settings file can confirm."""
        self.is_removed = False
        self._instance = instance
        self._started_at = feed.clock.monotonic()
        now = feed.clock.wall()
        if stored.running_at:
            for told in (told for incident in self.incidents.values() for told in incident.told.values()):
                told.is_doubted = bool(told.down)
        if stored.link_secret:  # The last process may have stopped just after a record had opened.
            feed.table.followed_from = max((link.end.at for link in self.links.values() if link.end), default=0.0)
        for key, link in self.links.items():
            if link.end is None and key not in self.incidents:
                link.end = texts.expiry_of(link.told, now)
                link.owed += [(service, link.end) for service in self.services]

    @property
    def incidents(self) -> dict[str, Incident]:
        """By their keys."""
        return self.feed.table.incidents

    def stored(self) -> StoredNotifications:
        """Return the content of the file."""
        return StoredNotifications(
            incidents=list(self.incidents.values()),
            links=self.links,
            services=self.services,
            silences=self.silences,
            link_secret=self.secret,
            running_at=self.feed.clock.wall() // 10 * 10 if self.incidents else 0.0,
        )

    def follow(self, services: Sequence[str]) -> None:
        """Switch to *services*. A new one gets the open incidents, and what a removed one has not accepted."""
        if not services:
            return  # After a start without the URLs, the messages wait for the next start.
        added = [service for service in services if service not in self.services]
        removed = [service for service in self.services if service not in services]
        for incident in self.incidents.values():
            lagging = [incident.told.get(each) or Told() for each in removed if not _has_all(incident, each)]
            if lagging and incident.is_over and not added:
                log.warning("dropping the unsent messages of a service that was removed key=%s", incident.key)
            incident.told = {service: told for service, told in incident.told.items() if service in services}
            incident.told |= {service: _inherited(incident, lagging) for service in added}
        for link in self.links.values():
            link.owed = [(heir, each) for owner, each in link.owed for heir in (added if owner in removed else [owner])]
        self.services = list(services)

    def step(self) -> Deciding:
        """Bring the incidents up to date, and return what decides their messages."""
        feed = self.feed
        present = feed.present()
        now = present.now
        if not self.is_removed:
            feed.table.follow(present, lambda _: True)
        self.silences = self.active_silences()
        audience = ServiceAudience(feed.table)
        deciding = self.deciding(audience)
        is_blind = feed.region_state.visibility.stale_reason(now) not in _NOT_BLIND
        for incident in self.incidents.values():
            audience.mute(incident, self.silences, present)
            if is_blind:
                audience.escalate(incident, now)
            for member in pacing.unheard(incident, audience, present):
                member.has_left = True
            if not self.services and (due := deciding.due(incident, self.told(incident, _NOBODY), is_pager=False)):
                note_sent(incident, self.told(incident, _NOBODY), due, now, is_confirmed=True)
        self._forget(now)
        return deciding

    def deciding(self, audience: ServiceAudience | None = None) -> Deciding:
        """Return what decides the messages now."""
        feed = self.feed
        running_seconds = feed.clock.monotonic() - self._started_at
        return Deciding(
            audience=audience or ServiceAudience(feed.table),
            present=feed.present(),
            times=feed.table.messages.settings.times,
            is_starting=running_seconds < STARTING_SECONDS,
        )

    def told(self, incident: Incident, service: str) -> Told:
        """Return what *service* knows of *incident*."""
        return incident.told.get(service) or incident.told.setdefault(service, Told())

    def written(self, incident: Incident, told: Told, due: DueMessage, deciding: Deciding) -> Notification:
        """Return the notification, with its link signed."""
        reminder = due.reminder.value if due.reminder else ""
        writer = self._writer(incident, deciding.present)
        written = writer.notification(due.news, keys_of(incident, told, due), reminder)
        if not (written.link and self.has_signed_links):
            return written
        return msgspec.structs.replace(written, link=links.signed(written.link, incident.key, self.secret))

    def _writer(self, incident: Incident, present: Present) -> texts.NotificationWriter:
        place = self.feed.region_state.place()
        place = place if self.names_cluster else replace(place, cluster="")
        return texts.NotificationWriter(Describer(self.feed.table.messages, present, place, self._instance), incident)

    def _whole_end(self, incident: Incident, last: News, end: Notification) -> Notification:
        """Return the *end* of a shared incident for its link. It also names the jobs that an update has called over."""
        earlier = {name for told in incident.told.values() for name in told.over}
        earlier -= {member_id(member.record) for member in last.over}
        recovered = [member for member in members_of(incident, sorted(earlier)) if not member.is_open]
        if incident.shared is None or not recovered:
            return end
        writer = self._writer(incident, self.feed.present())
        whole = writer.notification(News(over=[*recovered, *last.over]), end.keys)
        return msgspec.structs.replace(whole, link=end.link, alerts=())

    def note_attempt(self, incident: Incident, due: DueMessage, notification: Notification) -> None:
        """Prepare for a message that may arrive: its link must work, and a later outage must be news."""
        pacing.release(incident, due.news)
        shown = msgspec.structs.replace(notification, alerts=())
        since = min(began_at(member.record) for member in incident.members.values())
        link = self.links.setdefault(incident.key, NotifiedIncident(told=shown, opened_at=since))
        link.faults = tuple(sorted({*link.faults, *(fault_of(member.record) for member in due.news.down)}))
        if not due.news.down:
            link.end = self._whole_end(incident, due.news, shown)
        elif not (due.news.is_late and link.end):
            link.told, link.end = shown, None

    def active_silences(self) -> list[LocalSilence]:
        """Return the silences that apply now."""
        now = self.feed.clock.wall()
        return [silence for silence in self.silences if silence.is_active(now)]

    def forget_links(self, now: float) -> None:
        """Drop the links that have expired."""
        ends = sorted((link.end.at, key) for key, link in self.links.items() if link.end and not link.owed)
        for place, (at, key) in enumerate(ends):
            if abs(now - at) >= LINK_SECONDS or place < len(ends) - LINKS_MAX:
                del self.links[key]

    def _forget(self, now: float) -> None:
        ended = [each for each in self.incidents.values() if all(one.record.ended_at for one in each.members.values())]
        services = self.services or [_NOBODY]
        unsent = [each for each in ended if not (each.is_over and all(_has_all(each, one) for one in services))]
        kept = {incident.key for incident in unsent[-UNSENT_MAX:]}
        for incident in unsent[:-UNSENT_MAX]:
            log.error("too many unsent messages, dropping those of an incident that is over group=%r", incident.group)
        for incident in ended:
            if incident.key not in kept:
                del self.incidents[incident.key]
                if (link := self.links.get(incident.key)) and link.end is None:
                    del self.links[incident.key]
        self.forget_links(now)


def _has_all(incident: Incident, service: str) -> bool:
    """Return whether *service* has the end of every member that has left."""
    told = incident.told.get(service) or Told()
    left = ((name, member) for name, member in incident.members.items() if member.has_left)
    lacks = (name in told.down or not (name in told.over or each.is_muted) for name, each in left)
    is_waiting = not told.first_at and not incident.is_over
    return not any(lacks) and told.unconfirmed is None and not is_waiting


def _inherited(incident: Incident, lagging: Sequence[Told]) -> Told:
    """Return what a new service counts as knowing. *lagging* is what the services knew whose place it takes."""
    if not lagging:
        return Told(over={name: 0.0 for name, member in incident.members.items() if member.has_left})
    former = lagging[0]
    return (
        msgspec.structs.replace(former, down=dict(former.down), over=dict(former.over)) if incident.is_over else Told()
    )
