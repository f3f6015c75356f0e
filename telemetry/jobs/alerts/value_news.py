"""One record names all values of a job that have the same fault. This decides when it is written again. Pure."""

import dataclasses
from collections.abc import Sequence

from msgspec.structs import replace

from telemetry.alerting.records import AlertRecord, Ending
from telemetry.alerting.results import Finding
from telemetry.jobs.dispatch_values import HIDDEN, NO_VALUE, UNTRACKED
from telemetry.jobs.expected_runs import WHOLE, Expectation

GAP_SECONDS = 60.0
GAP_SECONDS_MAX = 900.0
"""A further value is reported `GAP_SECONDS` after the last message for each value that the record has, up to this."""
_LISTED_MAX = 5
_KEY_LETTERS_MAX = 40


def paced(finding: Finding, record: AlertRecord | None, now: float) -> Finding | None:
    """Return *finding* as a new record, or as the confirmation of the open one. None if all that it names is over."""
    if record is None:
        return _as_news(finding)
    names = finding.evidence.names
    told = set(record.evidence.names)
    still = tuple(name for name in names if name in told)
    if not still:
        return None
    age = now - record.opened_at
    has_new = len(still) < len(names)
    if has_new and age >= min(GAP_SECONDS * len(still), GAP_SECONDS_MAX):
        return dataclasses.replace(_as_news(finding), replaces_record=True)
    if not has_new and finding.brief.title != record.brief.title and age >= GAP_SECONDS:
        # This corrects the title, and sends no message. So the end still answers the last one.
        brief = replace(finding.brief, recovery=record.brief.recovery)
        return dataclasses.replace(finding, brief=brief, replaces_record=True)
    evidence = replace(finding.evidence, names=still, is_summary=record.evidence.is_summary)
    return dataclasses.replace(finding, evidence=evidence)


def _as_news(finding: Finding) -> Finding:
    is_of_values = bool(finding.evidence.each)
    return dataclasses.replace(finding, evidence=replace(finding.evidence, is_summary=is_of_values))


def ending_of_forgotten(expectation: Expectation, record: AlertRecord) -> Ending | None:
    """Return how *record* ends if one of its values is no longer judged."""
    forgotten = {name for name in record.evidence.names if expectation.outcomes_of(name) is None}
    if forgotten - expectation.retired_values:
        return Ending.EXPIRED
    return Ending.TURNED_OFF if forgotten else None


def subject_in_words(job: str, expectation: Expectation, names: Sequence[str]) -> str:
    """Return a job with its values, such as "export for customer 1044"."""
    key = expectation.each[:_KEY_LETTERS_MAX]
    if len(names) > 1:
        return f"{job} for {len(names)} values of {key}"
    [name] = names
    if name == WHOLE:
        return job
    if name == NO_VALUE:
        return f"{job} without {key}"
    if name == UNTRACKED:
        return f"{job} for an untracked {key}"
    return f"{job} for one {key}" if name.startswith(HIDDEN) else f"{job} for {key} {name}"


def recovery_title(job: str, expectation: Expectation, names: Sequence[str]) -> str:
    """Return the title of the end. It counts no values, because some may be retired by then."""
    subject = subject_in_words(job, expectation, names) if len(names) == 1 else job
    return f"{subject} succeeded again"


def values_in_words(expectation: Expectation, names: Sequence[str]) -> str:
    """Return a sentence that lists the first *names*, or "" if the title says as much."""
    if len(names) == 1 and not names[0].startswith(HIDDEN):
        return ""
    listed = ", ".join(_value_in_words(expectation, name) for name in names[:_LISTED_MAX])
    more = f" and {len(names) - _LISTED_MAX} more" if len(names) > _LISTED_MAX else ""
    return f"Affected {expectation.each[:_KEY_LETTERS_MAX]}: {listed}{more}."


def _value_in_words(expectation: Expectation, name: str) -> str:
    if not name.startswith(HIDDEN):
        return name
    run = expectation.values[name].run.rpartition("/")[2]
    return f"that of {run}" if run else "(hidden)"


def newest_first(names: Sequence[str], record: AlertRecord | None) -> tuple[str, ...]:
    """Move the *names* that no message has had to the front, where a short list shows them."""
    told = set(record.evidence.names if record else ())
    return tuple(sorted(names, key=lambda name: name in told))
