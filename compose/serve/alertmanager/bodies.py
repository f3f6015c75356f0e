"""Writes posts as the alerts of Alertmanager's API. Each has its own texts, and the templates list those that they get."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from itertools import islice
from typing import NamedTuple

import msgspec

from alert_rules.alerts import SPECS, causes_first
from alert_rules.notifications.routes import INCIDENT_INTERVAL_SECONDS
from alert_rules.queries.dialect import CAUSED_BY
from compose.alertmanager_api.api import ListedAlert, PostedAlert
from compose.alertmanager_api.grouping import Fingerprint
from compose.serve.alertmanager.inhibitors import VALID_SECONDS
from compose.serve.alertmanager.links import LINK, SHARED_LINK, PostedLinks, team_of
from compose.serve.alertmanager.mutes import Mutes
from compose.serve.alertmanager.others import is_of_process
from compose.serve.alertmanager.owed_ends import note_of
from compose.serve.alertmanager.stamps import STAMP, Signature, Stamped, stamp_of
from compose.serve.answering.silenced import moment
from compose.serve.incidents.describing import Describer
from compose.serve.incidents.incident import Incident, Member, Post
from compose.serve.incidents.news import has_failed_again
from compose.serve.messages.fields import DOWN_AGAIN, AlertEnd, Message, began_at, end_of, minute, name_of
from compose.serve.messages.shared import Mentioned
from compose.serve.messages.writer import AFFECTED_JOBS
from telemetry.alerting.alerts import AT_RISK, MANY_CLIENTS_DOWN, RETENTION_SECONDS
from telemetry.alerting.health import BAD
from telemetry.alerting.records import NAMES_MAX, AlertRecord, Ending
from telemetry.alerting.thresholds import Thresholds
from telemetry.shared.durations import go_duration
from telemetry.watching.present import Present
from telemetry.watching.state.region_clock import SKEW_SECONDS

NEW, OVER, AGAIN = "new", "over", "again"
"""The values of the annotation `change`."""
_OF_INHIBITOR = "`outrider serve` inhibits other alerts through this one, which notifies nobody."
_RANKS = {spec.alert: rank for rank, spec in enumerate(causes_first(SPECS))}


class Outgoing(NamedTuple):
    """An alert to send. If its *content* changes, so do its annotations, and it is posted again."""

    incident: Incident
    post: Post
    member: Member
    is_firing: bool
    is_listed: bool
    change: str = ""
    content: tuple[object, ...] = ()
    since: float = 0.0
    """When the trouble of its incident began."""
    silenced: Sequence[Post] = ()
    """Only an end has these: the alerts of its incident that Alertmanager leaves out of the message."""

    @property
    def is_late(self) -> bool:
        """Whether it fires although it is over."""
        return self.change == OVER

    @property
    def order(self) -> tuple[bool, int]:
        """Sorts firing alerts before ends, and lets an inhibiting alert begin first and end last."""
        rank = _RANKS.get(self.member.record.alert, 0)
        return (False, rank) if self.is_firing else (True, -rank)


class Outgoings:
    """The forms in which the posts of one incident can be sent now."""

    def __init__(self, incident: Incident, present: Present, mutes: Mutes) -> None:
        self.now = present.now
        self._mutes = mutes
        self._incident = incident
        self._present = present

    def firing(self, post: Post, *, is_listed: bool) -> Outgoing:
        """Return *post* as it fires. It is new until its group has had a turn."""
        member = self._incident.members[post.member]
        record = member.record
        has_just_joined = (
            0 <= self.now - post.posted_at <= INCIDENT_INTERVAL_SECONDS and post.posted_at > self._first_at
        )
        change = NEW if has_just_joined and self._incident.shared else ""
        state = (self._present.health(record) is BAD, self._causes) if self._incident.shared else ()
        return Outgoing(self._incident, post, member, True, is_listed, change, (record.opened_at, change, *state))

    def late(self, post: Post) -> Outgoing:
        """Return an ended *post* as a page which says that it is over."""
        return Outgoing(self._incident, post, self._incident.members[post.member], True, False, OVER, (OVER,))

    def end(self, post: Post, *, is_listed: bool) -> Outgoing:
        """Return the end of *post*."""
        member = self._incident.members[post.member]
        change = AGAIN if member.has_left and has_failed_again(self._incident, member, self._present) else ""
        return Outgoing(self._incident, post, member, False, is_listed, change, (change,), self._since, self._silenced)

    @cached_property
    def _first_at(self) -> float:
        return min(post.posted_at for post in self._incident.posts)

    @cached_property
    def _since(self) -> float:
        return min(began_at(member.record) for member in self._incident.members.values())

    @cached_property
    def _silenced(self) -> list[Post]:
        named = (post for post in self._incident.posts if not (post.is_unheard or post.end_notified_by))
        silenced = (post for post in named if self._mutes.silence(post.labels, self.now))
        return list(islice(silenced, NAMES_MAX + 1)) if self._incident.shared else []

    @cached_property
    def _causes(self) -> int:
        """Changes when a member that the others may blame has ended or failed again."""
        records = (member.record for member in self._incident.members.values())
        return sum(bool(record.ended_at) for record in records if record.job in {(), record.culprit})


@dataclass(frozen=True, slots=True, kw_only=True)
class AlertWriter:
    """Writes alerts. *now* is the time on Alertmanager's clock, which decides whether an alert has ended."""

    describer: Describer
    links: PostedLinks
    thresholds: Thresholds
    now: float
    host_time: float
    """The same moment on this host. A proxy can misreport *now*, so a firing alert outlasts both."""
    served_at: float
    """A recent time that has surely passed on Alertmanager's clock."""
    has_peer: bool = False

    def alert(self, outgoing: Outgoing) -> PostedAlert:
        """Return a firing or resolved alert."""
        starts_at, ends_at = self._times(outgoing)
        return PostedAlert(
            labels=outgoing.post.labels,
            annotations=self._annotations(outgoing),
            starts_at=moment(starts_at),
            ends_at=moment(ends_at),
            generator_url=f"{self.describer.messages.settings.links.serve_url}/",
        )

    def short_alert(self, outgoing: Outgoing) -> PostedAlert:
        """Return the alert without any text that a proxy may have refused."""
        summary = f"{outgoing.member.record.alert}. Its full text was refused. Run outrider why"
        return msgspec.structs.replace(self.alert(outgoing), annotations={"summary": summary}, generator_url="")

    def inhibitor(self, fingerprint: Fingerprint, *, is_firing: bool) -> PostedAlert:
        """Return an inhibitor, or its end."""
        starts_at = self.now - VALID_SECONDS
        ends_at = self.now + VALID_SECONDS if is_firing else starts_at
        return PostedAlert(
            labels=dict(sorted(fingerprint)),
            annotations={"summary": _OF_INHIBITOR},
            starts_at=moment(starts_at),
            ends_at=moment(ends_at),
        )

    def note(self, incident: Incident, post: Post) -> PostedAlert:
        """Return the note that the end of *post* is still owed."""
        describer = self.describer
        signature = Signature(describer.instance, round(describer.present.now), confirms=False)
        place = describer.messages.cluster, describer.messages.region
        return note_of(incident, post, signature, place, self.now)

    def end_of_fallback(self, fallback: ListedAlert) -> PostedAlert:
        """Return the end of an alert that a dead or frozen Prometheus has left behind."""
        ends_at = max(fallback.starts_at, moment(self.now))
        return PostedAlert(
            labels=fallback.labels, annotations=fallback.annotations, starts_at=fallback.starts_at, ends_at=ends_at
        )

    def _times(self, outgoing: Outgoing) -> tuple[float, float]:
        """For an old alert, a new group skips its `group_wait`. It would send that alert alone, and the others later."""
        post = outgoing.post
        if outgoing.is_firing:
            is_in_company = outgoing.incident.shared and (post.is_owed or not outgoing.is_listed)
            starts_at = self.now if is_in_company else min(post.starts_at, self.now)
            return starts_at, max(self.now, self.host_time) + RETENTION_SECONDS
        if not outgoing.is_listed:
            return self.served_at, self.served_at
        # If this clock is a little ahead, the alerts of one group must still end together.
        ends_at = min(outgoing.member.record.ended_at or post.resolved_at or self.now, self.now - SKEW_SECONDS)
        return min(post.starts_at, ends_at), ends_at

    def _annotations(self, outgoing: Outgoing) -> dict[str, str]:
        describer, incident = self.describer, outgoing.incident
        messages = describer.messages
        record = outgoing.member.record
        details = incident.shared.details if incident.shared else None
        names_cause = (record.details and record.details.unmarked) or (details and details.kind)
        if names_cause or record.definition is MANY_CLIENTS_DOWN:
            record = describer.restated(record)  # It names a cause, which may be over.
        message = self._message(outgoing, record)
        is_private = self.thresholds.is_private(record.definition, record.owner)
        printed = _printed(message) | self._links(outgoing, message, is_private=is_private)
        if record.alert not in messages.rules:
            return printed | {"summary": f"{record.alert} has been turned off."}
        annotations = messages.annotations(record, describer.place, describer.instance) | printed
        is_bad = describer.present.health(record) is BAD
        if shared := incident.shared:
            mentioned = Mentioned(record, outgoing.member.is_page, is_bad)
            annotations |= describer.writer(shared).parts(mentioned, message, outgoing.since, is_late=outgoing.is_late)
            annotations["incident_start"] = minute(shared.opened_at)
            annotations["incident_duration"] = (
                go_duration(record.ended_at - shared.opened_at) if record.ended_at else ""
            )
            annotations["silenced"] = _silenced_names(outgoing, is_private=is_private)
        if is_private:
            annotations[AFFECTED_JOBS] = annotations["affected"] = ""
        if outgoing.is_late:
            late = f"This message is late. The alert ended at {minute(record.ended_at)}."
            annotations["summary"] = f"{late} {annotations['summary']}"
        if outgoing.change == AGAIN:
            annotations["name_with_end"] = f"{message.name} (failing again)"
        annotations["change"] = outgoing.change
        if outgoing.is_firing:
            confirms = is_bad and not record.ended_at and not record.unknown_since
            signature = Signature(describer.instance, round(describer.present.now), confirms)
            stamped = Stamped(incident.as_labelled(record), outgoing.post.posted_at, signature)
            annotations[STAMP] = stamp_of(stamped, annotations["description"], (messages.cluster, messages.region))
        return {name: text for name, text in annotations.items() if text}

    def _links(self, outgoing: Outgoing, message: Message, *, is_private: bool) -> dict[str, str]:
        """The link of a team's alert shows only that team's jobs."""
        incident, team = outgoing.incident, team_of(outgoing.incident, outgoing.post)
        if not message.link:
            return {}
        links = {LINK: self.links.signed(message.link, incident, team)}
        if team and not is_private:
            links[SHARED_LINK] = self.links.signed(message.link, incident)
        return links | {"fired": str(int(outgoing.member.record.opened_at))}

    def _message(self, outgoing: Outgoing, record: AlertRecord) -> Message:
        describer = self.describer
        message = describer.messages.message(record, describer.place, describer.instance)
        if outgoing.incident.shared:
            message = describer.as_member(message, outgoing.incident, outgoing.member)
        elif self.has_peer and is_of_process(record.key):  # Otherwise the peer's alert would read as a repeat.
            source = f" Reported by {message.name}."
            message = replace(message, cause=message.cause.removesuffix(source) + source)  # A stamp may have it.
        if blamed := _earlier_servers(outgoing):
            effect = f"Quorum at risk because of {blamed} (earlier alert only)"
            end = None if outgoing.is_firing else AlertEnd(Ending.REPLACED.word, effect, Ending.REPLACED.explanation)
            message = replace(message, effect=effect, cause="", end=end)
        if outgoing.is_firing:
            return message.as_late() if outgoing.is_late else message
        if message.end is None:
            # An alert with other labels has taken its place. Without an end, it would read as expired.
            return replace(message, end=end_of([msgspec.structs.replace(record, ending=Ending.REPLACED)], message.name))
        if outgoing.change == AGAIN:
            return replace(message, end=message.end._replace(outcome=f"{DOWN_AGAIN} {message.end.outcome}"))
        return message


def _earlier_servers(outgoing: Outgoing) -> str:
    """Return the servers of a replaced warning about the quorum. Its member's texts are about those of the new one."""
    post, member = outgoing.post, outgoing.member
    if post.is_firing or not member.is_open or member.record.definition is not AT_RISK:
        return ""
    return post.labels.get(CAUSED_BY, "").replace(",", ", ")


def _silenced_names(outgoing: Outgoing, *, is_private: bool) -> str:
    """The last message of an incident must name its silenced jobs. Alertmanager sends no end for them afterwards."""
    incident = outgoing.incident
    team = team_of(incident, outgoing.post)
    reaches_team = bool(team) and (is_private or not outgoing.member.is_page)
    posts = [post for post in outgoing.silenced if not reaches_team or team_of(incident, post) == team]
    members = (incident.members[post.member] for post in posts[:NAMES_MAX])
    names = [f"{name_of(each.record)} ({'over' if each.has_left else 'not over'})" for each in members]
    if len(posts) > NAMES_MAX:
        names.append("and more")
    return ", ".join(dict.fromkeys(names))


def _printed(message: Message) -> dict[str, str]:
    """Return the annotations that `message.tmpl` prints."""
    fields = {
        "effect": message.effect,
        "place": message.place,
        "cause": message.cause,
        "next_step": message.step,
        "command": message.command,
        "evidence": message.evidence,
        "since": minute(message.since),
        "name": message.name,
    }
    if end := message.end:
        fields |= {
            "ending": end.word,
            "outcome": end.outcome,
            "ended": end.detail,
            "name_with_end": message.name_with_end,
        }
    return {name: text for name, text in fields.items() if text}
