"""The patterns of jobs that `outrider silence` takes. They are those of `jobs` in outrider.yaml. Pure."""

import re
from collections.abc import Collection
from fnmatch import fnmatchcase

from telemetry.alerting.causes import counted
from telemetry.alerting.records import listed
from telemetry.jobs.families import pattern_of
from telemetry.scrape.lookup import escape_regex
from telemetry.shared.commands import shell_word

_TOKEN = re.compile(r"\[(!?+)(.[^\]]*)\]|.", re.DOTALL)
_RANGE = re.compile(r"(.)(?:-(.))?", re.DOTALL)
_ANY = r"[\s\S]"
_NOTHING = r"[^\s\S]"


def is_pattern(job: str) -> bool:
    """Return whether *job* has a wildcard. Brackets alone are part of a name."""
    return "*" in job or "?" in job


def matches_job(pattern: str, job: str) -> bool:
    """Return whether *pattern* covers *job*. It always covers the job or the family whose name it is."""
    return job == pattern or fnmatchcase(job, pattern)


def job_regex(pattern: str) -> str:
    """Return `matches_job` as an RE2 expression, for Alertmanager and Prometheus."""
    regex = "".join(map(_translated, _TOKEN.finditer(pattern)))
    return regex if fnmatchcase(pattern, pattern) else f"(?:{regex}|{escape_regex(pattern)})"


def _translated(token: re.Match[str]) -> str:
    if token[2] is None:
        return {"*": ".*", "?": "."}.get(token[0]) or escape_regex(token[0])
    ranges = ((first, last or first) for first, last in _RANGE.findall(token[2]))
    letters = "".join(_range(first, last) for first, last in ranges if first <= last)
    if token[1]:
        return f"[^{letters}]" if letters else _ANY
    return f"[{letters}]" if letters else _NOTHING


def _range(first: str, last: str) -> str:
    ends = (f"\\{letter}" if letter in "\\[]^-&~|" else letter for letter in dict.fromkeys((first, last)))
    return "-".join(ends)


def matches_note(jobs: Collection[str]) -> str:
    """Return what a person must know about a pattern that matches these *jobs*."""
    if not jobs:
        return (
            "WARNING: No job matches this pattern now. Check it and its namespace. Later jobs that match are silenced."
        )
    return (
        f"The pattern matches {counted(len(jobs), 'job')} now: {listed(jobs)}. Later jobs that match are silenced too."
    )


def family_note(namespace: str, job: str) -> str:
    """Return a warning if the name of *job* is generated, so that the alert may have the name of its family."""
    family = None if is_pattern(job) else pattern_of(job)
    if family is None:
        return ""
    return (
        f"WARNING: If {job} is a one-off batch job, its family {family} has the alert about failed runs, and this"
        f" silence does not cover it. To silence the family, use `--job {shell_word(f'{namespace}/{family}')}`."
    )
