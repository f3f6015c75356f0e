"""Writes posts as the alerts of Alertmanager's API."""

from dataclasses import dataclass, replace
from datetime import UTC, datetime

import msgspec

from alert_rules.queries.dialect import INCIDENT
from compose.alertmanager.api import ListedAlert, PostedAlert
from compose.serve.alertmanager.audience import told_of
from compose.serve.alertmanager.inhibitors import VALID_SECONDS
from compose.serve.alertmanager.links import LINK, PostedLinks
from compose.serve.alertmanager.others import is_of_process
from compose.serve.alertmanager.roles import Outgoing
from compose.serve.alertmanager.stamps import STAMP, Signature, Stamped, stamp_of
from compose.serve.answering.links import FIRED_SECONDS
from compose.serve.incidents.describing import Describer, lead_among
from compose.serve.incidents.incident import Fingerprint, Member, Post, member_id
from compose.serve.incidents.news import members_of
from compose.serve.messages.fields import DOWN_AGAIN, Message, end_of, minute, name_of
from compose.serve.messages.writer import AFFECTED_JOBS
from telemetry.alerting.alerts import RETENTION_SECONDS
from telemetry.alerting.health import BAD
from telemetry.alerting.records import AlertRecord, Ending
from telemetry.shared.durations import go_duration
from telemetry.watching.present import Present
from telemetry.watching.state.region_clock import SKEW_SECONDS

_OF_INHIBITOR = "`outrider serve` inhibits other alerts through this one, which notifies nobody."


@dataclass(frozen=True, slots=True, kw_only=True)
class AlertWriter:
    """Writes alerts. *now* is the time on Alertmanager's clock, which decides whether an alert has ended."""

    describer: Describer
    links: PostedLinks
    now: float
    host_time: float
    """The same moment on this host. A proxy can misreport *now*, so a firing alert outlasts both."""
    has_peer: bool = False

    def alert(self, outgoing: Outgoing) -> PostedAlert:
        """Return a firing or resolved alert."""
        post = outgoing.post
        starts_at = min(self._start_of(outgoing), self.now)
        ends_at = max(self.now, self.host_time) + RETENTION_SECONDS
        if post.resolved_at is not None:
            # If this clock is a little ahead, the alerts of one group must still end together.
            ends_at = min(outgoing.member.record.ended_at or post.resolved_at, self.now - SKEW_SECONDS)
            starts_at = min(starts_at, ends_at)
        return PostedAlert(
            labels=post.labels,
            annotations=self._annotations(outgoing),
            starts_at=_moment(starts_at),
            ends_at=_moment(ends_at),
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
            starts_at=_moment(starts_at),
            ends_at=_moment(ends_at),
        )

    def end_of_fallback(self, fallback: ListedAlert) -> PostedAlert:
        """Return the end of an alert that a dead or frozen Prometheus has left behind."""
        ends_at = max(fallback.starts_at, _moment(self.now))
        return PostedAlert(
            labels=fallback.labels, annotations=fallback.annotations, starts_at=fallback.starts_at, ends_at=ends_at
        )

    def _start_of(self, outgoing: Outgoing) -> float:
        """The alerts of a shared incident begin when they are posted, until they have been notified.

        For an older alert, Alertmanager skips `group_wait`. It would send that one alone, and the same page again with
        the others. The link's time is this start, so it must stay near the outage.
        """
        post, now = outgoing.post, self.describer.present.now
        if not (outgoing.incident.shared and post.is_firing and post.is_owed):
            return post.starts_at
        return min(now, (outgoing.member.record.ended_at or now) + FIRED_SECONDS)

    def _annotations(self, outgoing: Outgoing) -> dict[str, str]:
        describer, incident = self.describer, outgoing.incident
        messages = describer.messages
        record = outgoing.member.record
        if record.details and record.details.unmarked:
            record = describer.restated(record)  # It names a cause, which may be over.
        message = self._message(outgoing, record)
        printed = _printed(message) | ({LINK: self._link(outgoing, message)} if message.link else {})
        if record.alert not in messages.rules:
            return printed | {"summary": f"{record.alert} has been turned off."}
        annotations = messages.annotations(record, describer.place, describer.instance) | printed
        if outgoing.is_private:
            annotations.pop(AFFECTED_JOBS, None)
        if incident.shared:
            annotations["incident_start"] = minute(incident.shared.opened_at)
            if record.ended_at:
                annotations["incident_duration"] = go_duration(record.ended_at - incident.shared.opened_at)
        if outgoing.is_late:
            late = f"This message is late. The alert ended at {minute(record.ended_at)}."
            annotations["summary"] = f"{late} {annotations['summary']}"
        if message.alert not in {"", record.alert}:
            annotations["alert"] = message.alert
        if outgoing.change:
            annotations["change"] = outgoing.change
        if outgoing.post.is_firing:
            confirms = describer.present.health(record) is BAD and not record.ended_at and not record.unknown_since
            signature = Signature(describer.instance, round(describer.present.now), confirms)
            stamped = Stamped(incident.as_labelled(record), outgoing.announced_at, signature, outgoing.unposted)
            annotations[STAMP] = stamp_of(stamped, annotations["description"], (messages.cluster, messages.region))
        return annotations

    def _link(self, outgoing: Outgoing, message: Message) -> str:
        """A signed link shows the whole incident."""
        if outgoing.is_private and outgoing.incident.shared:
            return message.link
        return self.links.signed(message.link, outgoing.incident)

    def _message(self, outgoing: Outgoing, record: AlertRecord) -> Message:
        describer, member = self.describer, outgoing.member
        if not outgoing.speaks_for:
            message = describer.messages.message(record, describer.place, describer.instance)
            if outgoing.incident.shared:  # A template may take any alert's link.
                message = describer.with_link(message, outgoing.incident, member)
            elif outgoing.incident.is_for_team:
                message = self._for_team(message, record, outgoing.post)
            elif self.has_peer and is_of_process(record.key):  # Otherwise the peer's alert would read as a repeat.
                source = f" Reported by {message.name}."
                message = replace(message, cause=message.cause.removesuffix(source) + source)  # A stamp may have it.
        elif outgoing.post.is_firing:
            lead = _lead_of(outgoing, describer.present)
            message = describer.of_down(outgoing.incident, lead, outgoing.speaks_for, is_first=outgoing.is_first)
        else:
            message = describer.of_end(outgoing.incident, member, outgoing.speaks_for)
        if not outgoing.post.is_firing and message.end is None:
            # An alert with other labels has taken its place. Without an end, it would read as expired.
            message = replace(
                message, end=end_of([msgspec.structs.replace(record, ending=Ending.REPLACED)], message.name)
            )
            if record.opened_at <= outgoing.post.starts_at:
                return message  # The outage is the same.
        if message.end and any(describer.present.is_down_again(each.record) for each in _called_over(outgoing)):
            return replace(message, end=message.end._replace(outcome=f"{DOWN_AGAIN} {message.end.outcome}"))
        return message.as_late() if outgoing.is_late else message

    def _for_team(self, message: Message, record: AlertRecord, post: Post) -> Message:
        """A team's copy is about one group, and links to the incident of its first message."""
        describer = self.describer
        as_posted = msgspec.structs.replace(record, incident=post.labels.get(INCIDENT, ""))
        link = describer.messages.message(as_posted, describer.place, describer.instance).link
        return replace(message, name=name_of(record), link=link)


def _lead_of(outgoing: Outgoing, present: Present) -> Member:
    """An alert whose own member has recovered can speak for members without an alert. Its title is then about those."""
    member, named = outgoing.member, outgoing.speaks_for
    if any(member_id(each.record) == member_id(member.record) for each in named):
        return member
    can_lead = [each for each in named if not each.is_only_named and each.is_page == member.is_page]
    return lead_among(can_lead, present) if can_lead else member


def _called_over(outgoing: Outgoing) -> list[Member]:
    """The end of an incident also closes it for a member that it leaves out, because that has failed again."""
    if outgoing.post.is_firing:
        return []
    if not outgoing.speaks_for:
        return [outgoing.member]
    told = told_of(outgoing.incident)
    last = [name for name, at in list(told.over.items()) if at == told.over.get(outgoing.post.member)]
    return [*outgoing.speaks_for, *members_of(outgoing.incident, last)]


def _printed(message: Message) -> dict[str, str]:
    """Return the annotations that `message.tmpl` prints."""
    fields = {
        "effect": message.effect,
        "place": message.place,
        "cause": message.cause,
        "example": message.example,
        "next_step": message.step,
        "command": message.command,
        "affected": ", ".join(message.affected),
        "evidence": message.evidence,
        "other_causes": " ".join(message.other_causes),
        "since": minute(message.since),
        "name": message.name,
        "leads": "yes" if message.is_of_incident else "",
    }
    if end := message.end:
        fields |= {
            "ending": end.word,
            "outcome": end.outcome,
            "ended": end.detail,
            "name_with_end": message.name_with_end,
        }
    return {name: text for name, text in fields.items() if text}


def _moment(seconds: float) -> datetime:
    return datetime.fromtimestamp(seconds, UTC)
