"""Writes the part of an alert's description that depends on its record: the cause, and the commands to run.

Nomad accepts nearly any character in a name. A description is one line, and backticks mark its commands. Alertmanager
cannot tell a name from our text, so every value is quoted here.
"""

import re
from functools import lru_cache

from telemetry.alerting.definition import AlertDefinition
from telemetry.shared.commands import Place, with_place

CAUSE = "{cause}"
"""The first sentence of most advice.

Each sentence is a template. Its fields are the alert's `subject` labels, `{cause}`, `{id}` for the record's argument,
and those that `advice` adds. A sentence is left out if the record has no value for one of its fields.
"""
WHY = "`outrider why -namespace {namespace} {job}` shows the likely cause."
"""The first command in every alert about a job. A notification shows it and all that follows under "What to do"."""
REVERT = "`nomad job revert -namespace {namespace} {job} {version}` reverts the job."
LOGS = "`nomad alloc logs -stderr{task_option} -namespace {namespace} -job {job}` shows the logs."
JOB_STATUS = "`nomad job status -namespace {namespace} {job}`"
RUNS = f"{JOB_STATUS} lists the runs."
RESCHEDULED = "Nomad replaces the client's allocations only if their jobs allow it. The old tasks may still be running."

_SPECIAL = re.compile(r"[^\w./-]", re.ASCII)


def advice(
    alert: AlertDefinition,
    subject: tuple[str, ...],
    cause: str,
    argument: str,
    place: Place,
    bytes_max: int,
    *,
    revert_to: int | None = None,
    has_logs: bool = True,
    has_survivor: bool = False,
) -> str:
    """Return the sentences about a record. A command that does not fit into *bytes_max* is left out, never cut."""
    named = dict(zip(alert.subject, subject, strict=True), id=argument)
    values = {name: _operand(value) for name, value in named.items() if value}
    values["namespace"] = shell_word(named.get("namespace", ""))
    if cause := plain_text(cause).encode()[: bytes_max - 1].decode(errors="ignore"):
        # Notifications look for the first command after a full stop.
        cause = values["cause"] = cause.removesuffix(".") + "."
    if has_logs:
        values["task_option"] = argument and f" -task {shell_word(argument)}"
    if "registration" in named and not argument:  # Only Nomad's command needs the name of the service.
        values["consul_id"] = shell_word(named["registration"])
    if has_survivor:
        values["lost"] = "NAME"
    if revert_to is not None:
        values["version"] = str(revert_to)
    sentences, room = [], bytes_max - len(cause.encode())
    for template in _with_place(alert.advice, place):
        try:
            sentence = template.format_map(values)
        except KeyError:
            continue
        size = 0 if template == CAUSE else len(sentence.encode()) + 1
        if size <= room:
            sentences.append(sentence)
            room -= size
    return " ".join(sentences)


def outline(alert: AlertDefinition) -> str:
    """Return every sentence of *alert* with placeholders, for the manual."""
    names = {name: f"*{name}*" for name in (*alert.subject, "id", "version", "consul_id")}
    return " ".join(alert.advice).format(**names, lost="NAME", cause="*(cause)*", task_option=" -task *task*")


def shell_word(value: str) -> str:
    """Return *value* as one word of a shell command, with a backslash before each special character.

    A backslash cannot protect three kinds of character. A backtick ends the command's mark-up, HTML collapses spaces,
    and the terminal acts on a control character before the shell reads it. A name with any of these is written in
    hexadecimal. A shell without `$'...'`, such as dash, then passes a wrong name but runs no other command.
    """
    if "`" in value or " " in value or not value.isprintable():
        return "$'" + "".join(f"\\x{byte:02x}" for byte in value.encode(errors="replace")) + "'"
    return _SPECIAL.sub(r"\\\g<0>", value)


def place_word(value: str) -> str:
    """Return a part of a place as `shell_word` does, but leave the colons of a URL readable."""
    return shell_word(value).replace("\\:", ":")


@lru_cache(maxsize=1_024)
def _with_place(templates: tuple[str, ...], place: Place) -> tuple[str, ...]:
    """Return *templates* with the place in their commands. Every scrape needs them again for each record."""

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
