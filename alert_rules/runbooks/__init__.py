"""One runbook for each alert, in a Markdown file with the alert's name. docs/contributing/adding.md describes the format.

`pages` renders the files, `subject` fills in an alert's labels, and this module parses a rendered page, so that the
tests run the commands that people see.
"""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from alert_rules.runbooks.pages import RunbookError, mixin_runbook_pages, runbook_page, runbook_pages
from alert_rules.runbooks.subject import VARIABLES, Subject

__all__ = [
    "VARIABLES",
    "Answer",
    "Look",
    "Runbook",
    "RunbookError",
    "Subject",
    "mixin_runbook_pages",
    "parse_runbook",
    "runbook_page",
    "runbook_pages",
    "runbooks",
]

SECTIONS = ("Meaning", "Impact", "First look", "Remedy", "Silence", "Related alerts", "Dashboards", "Settings")
"""The sections of a page, in their order. The last two are generated."""

LINE_LETTERS_MAX = 120
"""The longest line of text in the file of a page."""

_COMMAND = re.compile(r"^```sh\n(.*?)\n```$", re.MULTILINE | re.DOTALL)
_RESULT = re.compile(r"^- (Good|Bad|Look for): (.+(?:\n  [^`\n].*|\n  `(?!``).*)*)", re.MULTILINE)
_ELSEWHERE = "Run this "


@dataclass(frozen=True, slots=True)
class Answer:
    """A pattern for the output of a command, and what that output means. Pages have no patterns; their tests do."""

    pattern: re.Pattern[str]
    meaning: str = ""

    def is_in(self, text: str) -> bool:
        """Return whether the output *text* matches."""
        return self.pattern.search(text) is not None


@dataclass(frozen=True, slots=True)
class Look:
    """One check in the "First look" section. *good* and *bad* describe its output, or are None with "Look for"."""

    title: str
    command: str
    good: str | None = None
    bad: str | None = None
    introduction: str = ""

    @property
    def is_runnable(self) -> bool:
        """Whether the command can run on any host. Other checks begin with "Run this" and name a host or directory."""
        return not self.introduction.startswith(_ELSEWHERE)


@dataclass(frozen=True, slots=True)
class Runbook:
    """One rendered page. *set_up* is the command that sets the addresses, and is empty if none is known."""

    alert: str
    text: str
    sections: Mapping[str, str]
    looks: tuple[Look, ...]
    silences: tuple[str, ...] = ()
    set_up: str = ""

    @property
    def runnable(self) -> tuple[Look, ...]:
        """The checks that run anywhere."""
        return tuple(look for look in self.looks if look.is_runnable)


def runbooks() -> dict[str, Runbook]:
    """Return every page, parsed; raise RunbookError for a malformed one."""
    return {alert: parse_runbook(alert, text) for alert, text in runbook_pages().items()}


def parse_runbook(alert: str, text: str) -> Runbook:
    """Return the rendered page *text* of *alert*, parsed; raise RunbookError if it is malformed."""
    (_, head), *parts = _parts(text, "##")
    if head != f"# {alert}":
        raise RunbookError(f"{alert}.md: the title is {head!r}; write '# {alert}'")
    titles = tuple(title for title, _ in parts)
    if titles != SECTIONS:
        raise RunbookError(f"{alert}.md: its sections are {', '.join(titles)}; they must be {', '.join(SECTIONS)}")
    sections = dict(parts)
    (_, top), *checks = _parts(sections["First look"], "###")
    for title, _ in checks:
        if [other for other, _ in checks].count(title) > 1:
            raise RunbookError(f"{alert}.md: it has the check {title!r} twice; rename one")
    looks = tuple(_parse_check(f"{alert}.md: {title!r}", title, body) for title, body in checks)
    silences = tuple(_COMMAND.findall(sections["Silence"]))
    return Runbook(alert, text, sections, looks, silences, "".join(_COMMAND.findall(top)))


def _parts(text: str, mark: str) -> Iterator[tuple[str, str]]:
    """Yield each heading of the level *mark* with its text. The text before the first one has the heading ''."""
    pieces = ["", *re.split(rf"^{mark} (.+)$", text, flags=re.MULTILINE)]
    return zip(pieces[::2], map(str.strip, pieces[1::2]), strict=True)


def _parse_check(place: str, title: str, text: str) -> Look:
    commands = _COMMAND.findall(text)
    if len(commands) != 1:
        raise RunbookError(f"{place} has {len(commands)} commands; write one block that begins with ```sh")
    results = {kind: " ".join(words.split()) for kind, words in _RESULT.findall(text)}
    if set(results) not in ({"Good", "Bad"}, {"Look for"}):
        raise RunbookError(f"{place} must end with the lines '- Good: ' and '- Bad: ', or with '- Look for: '")
    return Look(title, commands[0], results.get("Good"), results.get("Bad"), text.partition("```")[0].strip())
