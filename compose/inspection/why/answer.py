"""An explanation, and its text for a terminal. Pure."""

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, datetime

from telemetry.shared.commands import Place
from telemetry.shared.durations import short_duration
from telemetry.shared.terminal import printable

LETTERS_MAX = 200
"""Maximum length of a line that quotes Nomad or a log. Causes, notes and commands are never truncated."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Answer:
    """What `why` says about a job or the cluster. Every text is one line; `--json` prints the fields as they are."""

    state: str
    is_well: bool
    kind: str = ""
    """The name of the cause; empty if no failure is known."""
    cause: str = ""
    is_over: bool = False
    """Whether *cause* describes a failure that has ended."""
    also: tuple[str, ...] = ()
    changed: tuple[str, ...] = ()
    events: tuple[str, ...] = ()
    stderr: tuple[str, ...] = ()
    next: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()
    since: float = 0.0
    """When the trouble began, in Unix seconds; 0 if that is unknown."""
    older: tuple[str, ...] = ()
    """Trouble that was there before the first problem."""
    is_down: bool = False
    """Whether a service or system job does not serve."""
    server_logs: tuple[str, ...] = ()
    """The repeated errors about the servers and clients in trouble."""


def screen(answer: Answer, place: Place) -> Iterator[str]:
    """Yield the lines for a terminal, in which control characters are escaped."""
    yield printable(answer.state)
    yield ""
    yield printable(f"Where    {place}")
    cause = (f"{answer.kind[:1].upper()}{answer.kind[1:]}: {answer.cause}",) if answer.kind else ()
    sections = (
        ("Earlier" if answer.is_over else "Cause", cause, False),
        ("Also", answer.also, True),
        ("Logs", answer.server_logs, False),
        ("Changed", answer.changed, True),
        ("Events", answer.events, True),
        ("Stderr", answer.stderr, True),
        *(("Note", (note,), False) for note in answer.notes),
        ("Next", answer.next, False),
        ("Older", answer.older, True),
    )
    for title, lines, is_cut in sections:
        for number, line in enumerate(map(printable, lines)):
            text = f"{line[:LETTERS_MAX]}..." if is_cut and len(line) > LETTERS_MAX else line
            yield f"{'' if number else title:<9}{text}".rstrip()


def clock_time(at: float, now: float) -> str:
    """Return Unix seconds as the time of day in UTC, with the date unless that is today."""
    then = datetime.fromtimestamp(at, UTC)
    return then.strftime("%H:%M:%S" if then.date() == datetime.fromtimestamp(now, UTC).date() else "%Y-%m-%d %H:%M:%S")


def moment(at: float, now: float) -> str:
    """Return a time with its age: "12:03:11 UTC (4m 2s ago)"."""
    return f"{clock_time(at, now)} UTC ({short_duration(now - at)} ago)"
