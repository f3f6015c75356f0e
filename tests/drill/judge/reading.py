"""Reads a message of `outrider serve` as a person does. The layout is that of docs/on-call/messages.md."""

import re
from collections.abc import Iterable, Mapping

from tests.drill.judge.notifications import Notification
from tests.drill.judge.truth import CLIENT, JOB_DOWN, WARNING, Subject, topic_of

_ALERT = re.compile(r"^\W*Alert:\W* (\w+)$", re.MULTILINE)
_LIST = re.compile(r"^\W*(New|Over|Affected|Also):\W* (.*)$", re.MULTILINE)
_COMMA = re.compile(r", (?!not recovered\))")
_EXAMPLE = re.compile(r"^\S+(?: \(group \S+\))?: ")
_REMINDER = re.compile(
    r"^(The silence has ended|Nobody has acknowledged|It is still open|Another run has)", re.MULTILINE
)
_BLAMED_JOB = re.compile(r"Job (\S+) is down")
_BLAMED_CLIENTS = re.compile(r"Clients? (.+?) (?:(?:is|are) (?:lost|cut off)|runs, but is cut off)")
_CLIENT_NAME = re.compile(r"(?:^|, | and )([^\s,]+)(?=$|,| and )")
_FIRING = ("CRITICAL", "WARNING")
_LATE = ("(late, now over)", "earlier alert only", "EXPIRED")
UNSEEN = "while Outrider could not see it"
_WARNED = " (warning)"
_EXPIRED = " (expired, not recovered)"


def alert_of(text: str) -> str:
    """Return the alert of a message in this layout; "" for one that Alertmanager has built from labels."""
    found = _ALERT.search(text)
    return found[1] if found else ""


def lists_of(text: str) -> dict[str, list[str]]:
    """Return the names in the lines "New", "Over", "Affected" and "Also"."""
    return {label: _COMMA.split(names) for label, names in _LIST.findall(text)}


def read(at: float, incident: str, title: str, text: str, jobs: Iterable[str], *, is_shared: bool) -> Notification:
    """Return what a message says about the *jobs*, which are given as `namespace/name`."""
    word, _, effect = title.partition(": ")
    alert = topic_of(alert_of(text))
    lists = lists_of(text)
    is_end = not word.startswith(_FIRING)
    patterns = {job: re.compile(rf"{job_pattern(job)}(?: \(group ([\w-]+)\))?") for job in jobs}
    named = _named(title, alert, lists, patterns, is_shared=is_shared)
    recovered = [name for name in lists.get("Over", ()) if not name.endswith(_EXPIRED)]
    over = _subjects(recovered, patterns) if is_shared or alert == JOB_DOWN else frozenset()
    others = {name for name in (*_listed(lists), *lists.get("New", ())) if not _subjects([name], patterns) & named}
    other_ends = {f"over: {name}" for name in lists.get("Over", ()) if not _subjects([name], patterns) & over}
    cause = _cause(text)
    facts = {word, alert, cause, *other_ends, *_unexplained(others, lists, cause)}
    reasons = {Subject(WARNING, name.removesuffix(_WARNED)) for name in others}
    if alert != JOB_DOWN:
        reasons.add(Subject(alert))
        facts.add(effect)
    return Notification(
        at=at,
        incident=incident,
        title=title,
        down=frozenset() if is_end else named,
        over=over | named if is_end else over,
        facts=frozenset(facts),
        others=frozenset(reasons),
        causes=frozenset() if is_end else blamed(cause, named),
        is_page=word == "CRITICAL",
        has_other_reason=alert != JOB_DOWN,
        is_shared=is_shared,
        is_end=is_end,
        is_late=is_late(title),
        is_about_unseen=not is_end and UNSEEN in text,
        is_reminder=bool(_REMINDER.search(text)),
    )


def is_late(title: str) -> bool:
    """Return whether a title says that it is not about the present."""
    return any(mark in title for mark in _LATE)


def job_pattern(key: str) -> str:
    """Return a pattern for the job's name, which lacks the namespace `default`."""
    return rf"(?<![\w/-]){re.escape(key.removeprefix('default/'))}(?![\w/-])"


def _listed(lists: Mapping[str, list[str]]) -> list[str]:
    return [*lists.get("Affected", ()), *lists.get("Also", ())]


def _named(
    title: str, alert: str, lists: Mapping[str, list[str]], patterns: Mapping[str, re.Pattern[str]], *, is_shared: bool
) -> frozenset[Subject]:
    """Return the jobs that a message calls down, or over if it is an end."""
    word, _, effect = title.partition(": ")
    in_title = _subjects([effect], patterns)
    paged = _subjects((name for name in _listed(lists) if not name.endswith(_WARNED)), patterns)
    if alert == JOB_DOWN:
        return in_title | paged
    # A warning lists the jobs that it may affect, and only a page about the cluster lists jobs that are down.
    is_about_cluster = is_shared and not in_title and word != "WARNING"
    return paged if is_about_cluster else frozenset()


def _unexplained(names: Iterable[str], lists: Mapping[str, list[str]], cause: str) -> set[str]:
    """A client that the first line names is no news in the list of what is new."""
    listed = _listed(lists)
    return {name for name in names if name in listed or not re.search(job_pattern(name), cause)}


def _subjects(names: Iterable[str], patterns: Mapping[str, re.Pattern[str]]) -> frozenset[Subject]:
    text = "\n".join(names)
    return frozenset(
        Subject(JOB_DOWN, job, group) for job, pattern in patterns.items() for group in pattern.findall(text)
    )


def blamed(cause: str, named: Iterable[Subject]) -> frozenset[Subject]:
    """Return the job or the clients in the first line. A job without a namespace is in that of the *named* jobs."""
    if job := _BLAMED_JOB.match(cause):
        namespaces = {subject.name.partition("/")[0] for subject in named}
        keys = {job[1]} if "/" in job[1] else {f"{namespace}/{job[1]}" for namespace in namespaces}
        return frozenset(Subject(JOB_DOWN, key) for key in keys if len(keys) == 1)
    clients = _BLAMED_CLIENTS.match(cause)
    return frozenset(Subject(CLIENT, name) for name in _CLIENT_NAME.findall(clients[1] if clients else ""))


def _cause(text: str) -> str:
    """Return the first line. Another job's name before the same error is no news."""
    lines = (line for line in text.splitlines() if not line.startswith("This message is late"))
    return _EXAMPLE.sub("", next(lines, ""))
