"""Turns a received message into what it claims. Outrider's routes give a text, and a user's routes only alerts."""

from dataclasses import replace

from tests.drill.judge import reading
from tests.drill.judge.notifications import Notification
from tests.drill.judge.truth import CLIENT, JOB_DOWN, WARNING, Subject, topic_of
from tests.stories.truth import AT_RISK, MANY_CLIENTS, QUORUM, subject_of
from tests.telemetry.recovery.person import LATE

_SUBJECTS = {subject.topic: subject for subject in (QUORUM, AT_RISK, MANY_CLIENTS)} | {"NomadNoLeader": QUORUM}
_OF_BROKEN_JOBS = {"NomadJobCrashLooping", "NomadAllocationNotStarting"}
"""The warnings that only a job without service has in a story. Nothing measures when the other ones must end."""


def by_text(message, jobs):
    """Read the text. The alerts only say which of the cluster's subjects it is about, and whether it is shared."""
    title, _, text = message.text.partition("\n")
    is_shared = any(alert.get("together") for alert in message.alerts)
    keys = [subject_of(job).name for job in jobs]
    notification = reading.read(message.at, message.key, title, text, keys, is_shared=is_shared)
    lead = reading.alert_of(text)
    is_other_page = notification.is_page and not notification.down
    led = {_SUBJECTS.get(lead, Subject(lead))} if lead in _SUBJECTS or is_other_page else set()
    ended = {_SUBJECTS.get(alert.get("alertname")) for alert in message.alerts if not alert.is_firing} - {None}
    notification = replace(
        notification,
        others=_others(message.alerts) | {each for each in notification.others if each.name in keys},
        age=message.at - message.written_at,
        is_silent=message.is_silent,
    )
    if notification.is_end:
        return replace(notification, over=notification.over | led | ended)
    return replace(
        notification,
        down=notification.down | led,
        over=notification.over | (ended - led),
        facts=frozenset() if all(map(_is_fall_back, message.alerts)) else notification.facts,
        has_other_reason=False,
    )


def by_alerts(message):
    """Read each alert on its own, as a template that lists them does."""
    firing = [alert for alert in message.alerts if alert.is_firing]
    firing = [alert for alert in firing if _field(alert, "change") != "over"] or firing
    ended = [alert for alert in message.alerts if alert not in firing]
    shown = firing or ended
    down = frozenset(filter(None, map(_subject, firing)))
    is_late = all(LATE in alert.text or reading.is_late(_title(alert)) for alert in shown)
    return Notification(
        at=message.at,
        incident=message.key,
        title=" ".join(f"[{'firing' if each in firing else 'over'}] {_name(each)}" for each in message.alerts),
        down=down,
        over=frozenset(filter(None, map(_subject, ended))) - down,
        facts=frozenset(
            f"{_state(each, firing)} {each.get('severity')} {_name(each)} {_field(each, 'effect')}"
            for each in message.alerts
        ),
        others=_others(firing),
        causes=frozenset(cause for each in firing for cause in reading.blamed(_field(each, "cause"), down)),
        age=message.at - message.written_at,
        is_page=any(alert.get("severity") == "critical" for alert in firing),
        is_shared=any(alert.get("together") for alert in message.alerts),
        is_end=not message.is_firing,
        is_late=is_late,
        is_about_unseen=bool(firing) and all(reading.UNSEEN in alert.text for alert in firing),
    )


def _state(alert, firing):
    """An end beside a new alert of the same name does not tell a person that the trouble is over."""
    if alert in firing:
        return "firing"
    return "again" if _name(alert) in map(_name, firing) else "over"


def _field(alert, name):
    return dict(alert.annotations).get(name, "")


def _title(alert):
    return " ".join(_field(alert, name) for name in ("ending", "outcome", "effect"))


def _name(alert):
    return " ".join(filter(None, map(alert.get, ("alertname", "exported_job", "instance"))))


def _subject(alert):
    name = topic_of(alert.get("alertname"))
    return subject_of(alert.get("exported_job")) if name == JOB_DOWN else _SUBJECTS.get(name)


def _others(alerts):
    """Return what keeps an incident open beside its jobs that are down."""
    firing = (alert for alert in alerts if alert.is_firing and topic_of(alert.get("alertname")) != JOB_DOWN)
    return frozenset(_subject(alert) or _warning(alert) for alert in firing)


def _warning(alert):
    name = alert.get("alertname")
    if name in _OF_BROKEN_JOBS:
        return Subject(WARNING, subject_of(alert.get("exported_job")).name)
    return Subject(CLIENT, alert.get("instance")) if name == "NomadClientDown" else Subject(name)


def _is_fall_back(alert):
    return alert.get("decided_by") == "prometheus"
