"""Counts and names the failed runs that have had no message. Pure."""

import dataclasses
from collections.abc import Sequence

from msgspec.structs import replace

from telemetry.alerting.results import Finding
from telemetry.jobs.failure_log import FAILURES_MAX, LoggedFailure, SharedTrait

_NAMES_MAX = 5
_NAMES_LETTERS_MAX = 250


def as_summary(finding: Finding, failures: Sequence[LoggedFailure], name: str) -> Finding:
    """Return the *finding* about the last of the *failures* as one about all of them. *name* is for the title."""
    finding = dataclasses.replace(finding, evidence=replace(finding.evidence, is_summary=True))
    if len(failures) == 1:
        return finding
    count = _count(failures)
    brief = replace(finding.brief, title=f"{name} has {count} failed runs", since=failures[0].ended_at)
    return _with_cause(dataclasses.replace(finding, brief=brief), f"Failed runs: {_names(failures)}.")


def with_earlier(finding: Finding, failures: Sequence[LoggedFailure]) -> Finding:
    """Return the *finding* about an outage with the *failures* before it."""
    if not failures:
        return finding
    sentence = f"Earlier failed runs ({_count(failures)}): {_names(failures)}."
    brief = replace(finding.brief, evidence=sentence)
    return dataclasses.replace(finding, text=f"{finding.text} {sentence}", brief=brief)


def with_trait(finding: Finding, trait: SharedTrait | None) -> Finding:
    """Return *finding* with what the failed runs have in common. That comes first, because it points at the cause."""
    if trait is None:
        return finding
    which = "The" if trait.matching == trait.failures else f"{trait.matching} of the"
    sentence = f"{which} last {trait.failures} failed runs have {trait.text}."
    cause = f"{sentence} {finding.evidence.cause}"
    return dataclasses.replace(
        finding,
        text=f"{sentence} {finding.text}",
        brief=replace(finding.brief, cause=cause),
        evidence=replace(finding.evidence, cause=cause, shared_trait=trait.text),
    )


def _with_cause(finding: Finding, sentence: str) -> Finding:
    """Add *sentence* to the first line, which is the only one that every message has."""
    cause = f"{finding.evidence.cause} {sentence}"
    return dataclasses.replace(
        finding,
        text=f"{sentence} {finding.text}",
        brief=replace(finding.brief, cause=cause),
        evidence=replace(finding.evidence, cause=cause),
    )


def _count(failures: Sequence[LoggedFailure]) -> str:
    return f"at least {FAILURES_MAX}" if len(failures) >= FAILURES_MAX else str(len(failures))


def _names(failures: Sequence[LoggedFailure]) -> str:
    """Name the newest first. A job that is submitted again has the same ID in each run."""
    jobs = list(dict.fromkeys(failure.run.job for failure in reversed(failures)))
    shown = jobs[:_NAMES_MAX]
    while len(shown) > 1 and len(", ".join(shown)) > _NAMES_LETTERS_MAX:
        shown.pop()
    names = ", ".join(shown)[:_NAMES_LETTERS_MAX]
    return names if len(shown) == len(jobs) else f"{names} and {len(jobs) - len(shown)} more"
