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
_ESCAPED = re.compile(r"\\(.)", re.DOTALL)
_OR_OWN_NAME = re.compile(r"\(\?:(?:\\.|[^\\|])*\|(.*)\)", re.DOTALL)
_REGEX_TOKEN = re.compile(r"\\.|\.\*|\[\^|.", re.DOTALL)
_WILDCARDS = {".*": "*", ".": "?", "[^": "[!"}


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


def pattern_in(regex: str) -> str:
    """Return the pattern whose `job_regex` is *regex*; empty if there is none."""
    if with_own_name := _OR_OWN_NAME.fullmatch(regex):
        pattern = unescaped(with_own_name[1])
    else:
        pattern = "".join(map(_untranslated, _REGEX_TOKEN.findall(regex)))
    return pattern if is_pattern(pattern) and job_regex(pattern) == regex else ""


def unescaped(regex: str) -> str:
    """Return *regex* without the backslashes that `escape_regex` adds."""
    return _ESCAPED.sub(r"\1", regex)


def _untranslated(token: str) -> str:
    return _WILDCARDS.get(token) or unescaped(token)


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
