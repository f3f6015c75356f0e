"""Writes a person's answer as silences in Alertmanager, and reads it back. Pure."""

import math
import re
from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from datetime import UTC, datetime
from typing import NamedTuple

from alert_rules.choices.settings import Severity
from alert_rules.notifications.routes import TEAM
from alert_rules.queries.dialect import CLUSTER, HELD_BACK_BY, INCIDENT, REGION
from alert_rules.queries.matchers import alternatives
from compose.alertmanager_api.api import Matcher, Silence
from compose.alertmanager_api.grouping import Fingerprint, fingerprint_of
from compose.alertmanager_api.silence_words import ACKNOWLEDGED_BY, QUIET_BY
from compose.serve.incidents.incident import Acknowledgement
from compose.serve.messages.writer import Messages
from telemetry.watching.state.region_clock import SKEW_SECONDS

_EXTENDED = "Outrider extends this silence while the outage goes on. Expire it to get the repeats again."
_TIME = "%Y-%m-%d %H:%M:%S UTC"
_PERSON_AND_TIME = r"(?P<person>.*?) at (?P<time>\d{4}-\d\d-\d\d \d\d:\d\d:\d\d) UTC"
_ACKNOWLEDGED = re.compile(rf"{ACKNOWLEDGED_BY}{_PERSON_AND_TIME}\. {re.escape(_EXTENDED)}", re.DOTALL)
_QUIET = re.compile(rf"{QUIET_BY}{_PERSON_AND_TIME}: (?P<title>.*)", re.DOTALL)
_JOB, _GROUP = "exported_job", "task_group"
_HELD_BACK = Matcher(HELD_BACK_BY, "outrider")

Matchers = tuple[Matcher, ...]


class SilencedAnswer(NamedTuple):
    """A silence that is an acknowledgement, or part of a quiet hour. *at* is on the clock of the incidents."""

    silence: Silence
    person: str
    at: float
    is_quiet: bool = False
    title: str = ""

    @property
    def acknowledgement(self) -> Acknowledgement:
        """Who has answered, and when."""
        return Acknowledgement(self.at, self.person)


def answer_in(silence: Silence) -> SilencedAnswer | None:
    """Return the answer that *silence* is. If a person rewrites the comment, it becomes an ordinary silence."""
    quiet = _QUIET.fullmatch(silence.comment)
    found = quiet or _ACKNOWLEDGED.fullmatch(silence.comment)
    if found is None:
        return None
    try:
        at = datetime.fromisoformat(f"{found['time']}Z").timestamp()
    except ValueError:
        return None
    return SilencedAnswer(silence, found["person"], at, is_quiet=bool(quiet), title=quiet["title"] if quiet else "")


def answers_in(silences: Iterable[Silence]) -> list[SilencedAnswer]:
    """Return those of *silences* that are answers."""
    return [answer for silence in silences if (answer := answer_in(silence))]


def acknowledged_comment(person: str, now: float) -> str:
    """Return the comment of an acknowledgement."""
    return f"{ACKNOWLEDGED_BY}{person} at {_time(now)}. {_EXTENDED}"


def quiet_comment(person: str, now: float, title: str) -> str:
    """Return the comment of each silence of a quiet hour."""
    return f"{QUIET_BY}{person} at {_time(now)}: {title}"


def matchers_of(alerts: Sequence[Mapping[str, str]]) -> Matchers:
    """Return the matchers of an acknowledgement. There is one for each label of the *alerts*."""
    names = sorted(set[str]().union(*alerts))
    return tuple(_any_of(name, {labels.get(name, "") for labels in alerts}) for name in names)


def as_held_back(labels: Mapping[str, str]) -> dict[str, str]:
    """Return the labels that the silences of a quiet hour match, if it holds back an alert with *labels*."""
    return {**labels, _HELD_BACK.name: _HELD_BACK.value}


def quiet_matchers(alerts: Sequence[Mapping[str, str]], shared: str, messages: Messages) -> list[Matchers]:
    """Return the matchers for a relapse of the *alerts*, and for a job without a team that joins the *shared* incident."""
    label = messages.settings.dialect.label
    place = _selected(
        alerts[0], {label(CLUSTER), label(REGION), *messages.external_labels.keys() - messages.own_labels}
    )
    limits = [_HELD_BACK]
    if all(labels.get("severity") != Severity.CRITICAL.value for labels in alerts):
        limits.append(Matcher("severity", Severity.CRITICAL.value, is_equal=False))
    # One silence for each alert and namespace. A single one would also match a job's namesake in another namespace.
    jobs_by_fault = defaultdict[Fingerprint, set[str]](set)
    for labels in alerts:
        names = {"alertname", *messages.subject_names.get(labels["alertname"], ())} - {_JOB, _GROUP}
        jobs_by_fault[place | _selected(labels, names)].add(labels.get(_JOB, ""))
    found = [(*_equal_to(fault), _any_of(_JOB, jobs), *limits) for fault, jobs in jobs_by_fault.items()]
    if shared:
        found.append((*_equal_to(place), Matcher(INCIDENT, shared), Matcher(TEAM, ""), *limits))
    return found


def ahead_seconds(served_at: float | None, now: float) -> float:
    """Return how far the clock of an Alertmanager is ahead of *now*, if it has just answered at *served_at*."""
    if served_at is None or abs(served_at - now) <= SKEW_SECONDS:
        return 0.0
    return served_at - now


def moment(seconds: float) -> datetime:
    """Return a Unix time as the API has it."""
    return datetime.fromtimestamp(seconds, UTC)


def answer_time(now: float) -> float:
    """Return the time that the comment of an answer has. It is rounded up, so that it is never before the outage."""
    return float(math.ceil(now))


def _time(now: float) -> str:
    return moment(answer_time(now)).strftime(_TIME)


def _selected(labels: Mapping[str, str], names: Collection[str]) -> Fingerprint:
    return fingerprint_of({name: value for name, value in labels.items() if name in names})


def _equal_to(labels: Fingerprint) -> list[Matcher]:
    return [Matcher(name, value) for name, value in sorted(labels)]


def _any_of(name: str, values: Collection[str]) -> Matcher:
    if len(values) == 1:
        return Matcher(name, next(iter(values)))
    return Matcher(name, alternatives(sorted(values)), is_regex=True)
