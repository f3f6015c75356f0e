"""The message about one record, or about a shared incident. Each way of sending prints these fields. Pure."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from typing import NamedTuple

from telemetry.alerting.alerts import JOB_DOWN
from telemetry.alerting.definition import filled_title
from telemetry.alerting.records import AlertRecord, Ending, Subject
from telemetry.jobs.intervals import Interval
from telemetry.shared.durations import short_duration
from telemetry.shared.terminal import cut

NAME_LETTERS_MAX = 100
LATE_AND_OVER = "(late, now over)"
"""Begins the effect in a message that could not be sent before its outage ended."""
DOWN_AGAIN = "earlier alert only, failing again:"
"""Begins the outcome in the end of such a message, if its subject has failed in between."""

_END_OF_NOTICE = "This only closes the notice about a past outage."
_END_OF_MONTHLY = "This is no recovery. It only closes the warning, which is sent once."
_REPLACED_MONTHLY = "This is no recovery. A newer warning has taken its place."
_ACTS_ON_JOBS = frozenset({Ending.STOPPED, Ending.PURGED, Ending.SCALED_TO_ZERO})


class AlertEnd(NamedTuple):
    """How an alert has ended. *word* begins the title, and only a recovery has the word RESOLVED."""

    word: str
    outcome: str
    detail: str

    @property
    def is_recovery(self) -> bool:
        """Whether the subject works again."""
        return self.word == Ending.RECOVERED.word


@dataclass(frozen=True, slots=True, kw_only=True)
class Message:
    """The fields are in the order in which they are printed. A lock screen shows only *effect* and *cause*."""

    effect: str
    """The title after the severity, such as "db is down"."""
    place: str = ""
    """The cluster and the region, as far as several are watched."""
    cause: str = ""
    example: str = ""
    """The job that *cause* is about, if the others may have another one."""
    step: str = ""
    """What to do."""
    command: str = ""
    affected: tuple[str, ...] = ()
    """The jobs of a shared incident, unless *effect* names them all."""
    other_causes: tuple[str, ...] = ()
    """If *cause* is only an example: a line for each other job that fails in another way."""
    evidence: str = ""
    since: float = 0.0
    """When the trouble began."""
    link: str = ""
    alert: str = ""
    name: str = ""
    """The name of its subject in a list."""
    end: AlertEnd | None = None
    is_of_incident: bool = False
    """Whether it speaks for every alert of a shared incident."""

    @property
    def first_line(self) -> str:
        """The cause, after the name of its job if that is only an example."""
        return f"{self.example}: {self.cause}" if self.example else self.cause

    @property
    def name_with_end(self) -> str:
        """Its name in the list of what is over."""
        if self.end is None or self.end.is_recovery:
            return self.name
        return f"{self.name} ({self.end.word.lower()}, not recovered)"

    def as_late(self) -> Message:
        """Return the message about an outage that ended before anybody was notified."""
        return replace(self, effect=f"{LATE_AND_OVER} {self.effect}")


def job_name(job: Subject) -> str:
    """Return a job's ID, with its namespace unless that is the default one."""
    namespace, name = job[:2]
    return cut(name if namespace == "default" else f"{namespace}/{name}", NAME_LETTERS_MAX)


def name_of(record: AlertRecord) -> str:
    """Return the name of the record's subject. A job's only group is left out."""
    if not record.job:
        return cut(record.subject[0], NAME_LETTERS_MAX) if record.subject else record.alert
    if record.subject == record.job or record.brief.is_only_group:
        return job_name(record.job)
    return f"{job_name(record.job)} (group {cut(record.subject[-1], NAME_LETTERS_MAX)})"


def effect_of(record: AlertRecord) -> str:
    """Return the title of *record* while it fires."""
    effect = record.title or headline(record.definition.titles.effect, record, name_of(record))
    return f"{effect} (flapping)" if record.is_flapping else effect


def headline(template: str, record: AlertRecord, name: str, *, is_plural: bool = False, still: str = "") -> str:
    """Fill in one of the `titles` of the record's alert. *name* stands for its subject, or for several."""
    labels = zip(record.definition.subject, record.subject, strict=True)
    fields = {label: cut(value, NAME_LETTERS_MAX) for label, value in labels}
    return filled_title(template, fields, name, is_plural=is_plural, still=still)


def began_at(record: AlertRecord) -> float:
    """Return when the trouble of *record* began."""
    return min(record.brief.since or record.opened_at, record.opened_at)


def trouble_of(records: Collection[AlertRecord], now: float) -> Interval:
    """Return the time from the first fault until the last recovery. Every message and page takes its duration here."""
    start = min(map(began_at, records), default=now)
    end = max((_worked_again_at(record) or now for record in records), default=now)
    return Interval(start, max(start, end))


def end_of(records: Sequence[AlertRecord], name: str, *, is_plural: bool = False) -> AlertEnd:
    """Return the end of *records*, which have one alert and have ended in the same way. *name* stands for them."""
    first = records[0]
    titles = first.definition.titles
    ending = first.ending or Ending.RECOVERED
    if first.was_not_repeated:
        return _end_without_repeat(first, name)
    if first.definition.is_monthly and ending is Ending.REPLACED:
        return AlertEnd(ending.word, headline(titles.recovery, first, name), _REPLACED_MONTHLY)
    if first.definition.is_monthly:
        return AlertEnd(Ending.EXPIRED.word, headline(titles.recovery, first, name), _END_OF_MONTHLY)
    if ending is not Ending.RECOVERED:
        if first.job and ending in _ACTS_ON_JOBS:
            # The usual title after "STOPPED" would read as a new outage.
            act = "purged" if ending is Ending.PURGED else "stopped"
            return AlertEnd(
                ending.word, f"{name} {'were' if is_plural else 'was'} {act}, not fixed", ending.explanation
            )
        still = "still " if ending is Ending.TURNED_OFF else ""
        effect = first.title or headline(titles.effect, first, name, is_plural=is_plural, still=still)
        return AlertEnd(ending.word, effect, ending.explanation)
    outcome = headline(titles.recovery, first, name, is_plural=is_plural)
    if first.brief.recovery and not is_plural:
        outcome = first.brief.recovery
    if first.definition.is_notice:
        return AlertEnd(ending.word, f"{LATE_AND_OVER} {outcome}", _END_OF_NOTICE)
    trouble = trouble_of(records, first.ended_at)
    lasted = "It lasted"
    if first.definition is JOB_DOWN:
        lasted = "The outage lasted" if is_plural else "It was down for"
    detail = f"{lasted} {short_duration(trouble.seconds)}, from {minute(trouble.start)}."
    if first.brief.end_note and not is_plural:
        detail = f"{detail} {first.brief.end_note}"
    return AlertEnd(ending.word, outcome, detail)


def _end_without_repeat(record: AlertRecord, name: str) -> AlertEnd:
    evidence = record.evidence
    last = f"The last failed run was {cut(record.run, NAME_LETTERS_MAX)}."
    has_other_successes = not evidence.has_expired(record.ended_at)
    if has_other_successes and evidence.usual_share is not None:
        detail = f"The failed runs were not repeated, or only a few of them. {last}"
        return AlertEnd(Ending.EXPIRED.word, f"other runs of {name} succeed", detail)
    why = f"Only other work has succeeded. {last}" if has_other_successes else "A day has passed."
    outcome = f"a failed run of {name} was not repeated successfully"
    return AlertEnd(Ending.EXPIRED.word, outcome, f"This is no recovery. {why}")


def _worked_again_at(record: AlertRecord) -> float:
    """Checks have no history, so after a restart of `serve` a task can seem to have served all along."""
    recovered_at = record.brief.recovered_at
    return recovered_at if recovered_at > began_at(record) else record.ended_at


def minute(seconds: float) -> str:
    """Return a time as a message shows it."""
    return f"{datetime.fromtimestamp(seconds, UTC):%Y-%m-%d %H:%M} UTC"
