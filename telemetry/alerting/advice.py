"""Writes the part of an alert's description that depends on its record: the cause, and the commands to run.

Nomad accepts nearly any character in a name. A description is one line, and backticks mark its commands. Alertmanager
cannot tell a name from our text, so every value is quoted here.
"""

import re
from collections.abc import Mapping
from functools import cache, lru_cache
from typing import NamedTuple

from telemetry.alerting.definition import AlertDefinition, Command
from telemetry.shared.commands import Place, escaped_word, with_place

CAUSE = "{cause}"
"""The first sentence of most advice.

Each sentence is a template. Its fields are the alert's `subject` labels, `{cause}`, `{id}` for the record's argument,
and those that `advice` adds. A sentence is left out if the record has no value for one of its fields.
"""
WHY = Command("outrider why -namespace {namespace} {job}", "{} shows the likely cause.")
"""The first command in every alert about a job."""
REVERT = Command(
    "nomad job revert -namespace {namespace} {job} {version}",
    "{} reverts the job.",
    step="To go back, revert to version {version}.",
)
LOGS = Command("nomad alloc logs -stderr{task_option} -namespace {namespace} -job {job}", "{} shows the logs.")
JOB_STATUS = "nomad job status -namespace {namespace} {job}"
RUNS = Command(JOB_STATUS, "{} lists the runs.")
RESCHEDULED = "Nomad replaces the client's allocations only if their jobs allow it. The old tasks may still be running."

_SPECIAL = re.compile(r"[^\w./-]", re.ASCII)


class Advice(NamedTuple):
    """The parts of an alert's advice that a message shows: one command, its step if it has one, and the sentences."""

    command: str
    step: str
    notes: str


def fields_of(
    alert: AlertDefinition,
    subject: tuple[str, ...],
    argument: str,
    *,
    revert_to: int | None = None,
    has_logs: bool = True,
    has_survivor: bool = False,
) -> dict[str, str]:
    """Return the values for the fields of the alert's advice, each as a word of a shell command."""
    named = dict(zip(alert.subject, subject, strict=True), id=argument)
    values = {name: _operand(value) for name, value in named.items() if value}
    values["namespace"] = shell_word(named.get("namespace", ""))
    if has_logs:
        values["task_option"] = argument and f" -task {shell_word(argument)}"
    if "registration" in named and not argument:  # Only Nomad's command needs the name of the service.
        values["consul_id"] = shell_word(named["registration"])
    if has_survivor:
        values["lost"] = "NAME"
    if revert_to is not None:
        values["version"] = str(revert_to)
    return values


def advice_of(alert: AlertDefinition, fields: Mapping[str, str], place: Place) -> Advice:
    """Return what a message shows of the alert's advice."""
    commands = sorted((part for part in alert.advice if isinstance(part, Command)), key=lambda part: not part.step)
    sentences = tuple(part for part in alert.advice if isinstance(part, str) and part != CAUSE)
    notes = " ".join(filter(None, (_filled(sentence, fields) for sentence in _with_place(sentences, place))))
    for command in commands:
        [template] = _with_place((command.line,), place)
        if line := _filled(template, fields):
            return Advice(line, _filled(command.step, fields), notes)
    return Advice("", "", notes)


def description_of(alert: AlertDefinition, cause: str, fields: Mapping[str, str], place: Place, bytes_max: int) -> str:
    """Return the cause and all advice. A command that does not fit into *bytes_max* is left out, never cut."""
    if cause := plain_text(cause).encode()[: bytes_max - 1].decode(errors="ignore"):
        cause = cause.removesuffix(".") + "."
        fields = {**fields, "cause": cause}
    sentences = []
    room = bytes_max - len(cause.encode())
    for template in _with_place(_sentences(alert), place):
        sentence = _filled(template, fields)
        size = 0 if template == CAUSE else len(sentence.encode()) + 1
        if sentence and size <= room:
            sentences.append(sentence)
            room -= size
    return " ".join(sentences)


def outline(alert: AlertDefinition) -> str:
    """Return every sentence of *alert* with placeholders, for the manual."""
    names = {name: f"*{name}*" for name in (*alert.subject, "id", "version", "consul_id")}
    return " ".join(_sentences(alert)).format(**names, lost="NAME", cause="*(cause)*", task_option=" -task *task*")


@cache
def _sentences(alert: AlertDefinition) -> tuple[str, ...]:
    return tuple(
        part if isinstance(part, str) else part.sentence.replace("{}", f"`{part.line}`") for part in alert.advice
    )


def _filled(template: str, fields: Mapping[str, str]) -> str:
    """Return "" if a field of *template* has no value."""
    try:
        return template.format_map(fields)
    except KeyError:
        return ""


def shell_word(value: str) -> str:
    """Return *value* as one word of a shell command, with a backslash before each special character.

    A backslash cannot protect three kinds of character. A backtick ends the command's mark-up, HTML collapses spaces,
    and the terminal acts on a control character before the shell reads it. These are written in
    hexadecimal. A shell without `$'...'`, such as dash, then passes a wrong name but runs no other command.
    """
    if "`" in value or " " in value or not value.isprintable():
        return escaped_word(value)
    return _SPECIAL.sub(r"\\\g<0>", value)


def place_word(value: str) -> str:
    """Return a part of a place as `shell_word` does, but leave the colons of a URL readable."""
    return shell_word(value).replace("\\:", ":")


@lru_cache(maxsize=1_024)
def _with_place(templates: tuple[str, ...], place: Place) -> tuple[str, ...]:
    """Return *templates* with the place in their commands. Every record needs them again."""

    def literal(value: str) -> str:
        return place_word(value).replace("{", "{{").replace("}", "}}")

    return tuple(with_place(template, place, literal) for template in templates)


def _operand(value: str) -> str:
    return "-- " * value.startswith("-") + shell_word(value)


def plain_text(text: str) -> str:
    """Return *text* without the characters that could begin a command or a new line."""
    if not text.isprintable():
        text = "".join(letter if letter.isprintable() else "?" for letter in text)
    return text.replace("`", "?")
