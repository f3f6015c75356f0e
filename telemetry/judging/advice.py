"""Writes the part of an alert's description that depends on its record: the cause, and the commands to run.

Nomad accepts nearly any character in a name. A description is one line, and backticks mark its commands. Alertmanager
cannot tell a name from our text, so every value is quoted here.
"""

import re
from collections.abc import Mapping
from functools import lru_cache

from telemetry.judging import alerts
from telemetry.judging.definition import Alert
from telemetry.shared.commands import Place, with_place

RESCHEDULED = "Nomad replaces the client's allocations only if their jobs allow it. The old tasks may still be running."

_CAUSE = "{cause}"
_JOB = "-namespace {namespace} {job}"
_WHY = f"`outrider why {_JOB}` shows the likely cause."
"""The first command in every alert about a job. A notification shows it and all that follows under "What to do"."""
_REVERT = f"`nomad job revert {_JOB} {{version}}` reverts the job."
_LOGS = "`nomad alloc logs -stderr{task_option} -namespace {namespace} -job {job}` shows the logs."
_STATUS = f"`nomad job status {_JOB}`"
_RUNS = f"{_STATUS} lists the runs."

SENTENCES: Mapping[Alert, tuple[str, ...]] = dict.fromkeys(alerts.BY_NAME.values(), (_CAUSE,)) | {
    alerts.QUORUM_LOST: (
        _CAUSE,
        "If the servers that are down cannot come back, run `outrider recovery-plan --lost {lost}`.",
    ),
    alerts.CLIENT_DOWN: (
        _CAUSE,
        RESCHEDULED,
        "`nomad node status {id}` shows the client's events.",
    ),
    alerts.CLIENT_FLAPPING: (_CAUSE, RESCHEDULED, "`nomad node status {id}` shows the client's events."),
    alerts.STALE_INSTANCE: (
        _CAUSE,
        "`nomad service delete -namespace {namespace} {id} {registration}` removes only this instance.",
        "On that Consul node, `consul services deregister -id={consul_id}` removes only this instance.",
    ),
    alerts.DRAIN_STUCK: (_CAUSE, "`nomad node status {id}` shows their status."),
    alerts.DRIVER_UNHEALTHY: (
        _CAUSE,
        "If a task needs this driver, Nomad does not place the task on this client.",
        "`nomad node status -verbose {node_id}` shows the client's drivers and events.",
    ),
    alerts.CSI_UNHEALTHY: (
        "Run `nomad plugin status {plugin}`, and read the logs of the allocations that it lists.",
        _CAUSE,
    ),
    alerts.JOB_DOWN: (_CAUSE, _WHY, _REVERT, _LOGS),
    alerts.CRASH_LOOPING: (_CAUSE, "Restarts and reschedules both count as failures.", _WHY, _REVERT, _LOGS),
    alerts.OUT_OF_MEMORY: (_CAUSE, _WHY, _LOGS),
    alerts.DEPLOYMENT_FAILED: (
        _CAUSE,
        "Without `auto_revert`, old and new allocations run side by side until the next deployment.",
        *(_WHY, _REVERT, _LOGS),
    ),
    alerts.DEPLOYMENT_STUCK: (_CAUSE, _WHY, _LOGS),
    alerts.NOT_STARTING: (_CAUSE, _WHY, f"{_STATUS} lists the allocations."),
    alerts.ALLOCATIONS_MISSING: (_CAUSE, _WHY),
    alerts.SYSTEM_MISSING: (_CAUSE, _WHY),
    alerts.SIDECAR_DOWN: (_CAUSE, "The main tasks are still running.", _WHY, _LOGS),
    alerts.SERVICE_FAILING: (_CAUSE, _WHY, _LOGS),
    alerts.ALLOCATIONS_UNKNOWN: (
        _CAUSE,
        "Nomad cannot tell whether these allocations are still running, so they do not trigger NomadJobDown.",
        _WHY,
        f"{_STATUS} shows their clients.",
    ),
    alerts.CANNOT_RESTART: (
        _CAUSE,
        "Until the variable exists, do not restart, update or move the job.",
        "`nomad var list -namespace {namespace}` lists the variables.",
    ),
    alerts.AT_MAXIMUM: (
        _CAUSE,
        "The autoscaler cannot add allocations.",
        f"`outrider why {_JOB}` shows the state of the job.",
    ),
    alerts.RUN_FAILED: (
        _CAUSE,
        _WHY,
        "`nomad alloc logs -stderr -namespace {namespace} -job {id}` shows the logs of that run.",
    ),
    alerts.RUN_MISSED: (_CAUSE, _WHY, _RUNS),
    alerts.RUN_SLOW: (_CAUSE, _WHY, _RUNS),
    alerts.RUN_NOT_STARTING: (_CAUSE, _WHY, "`nomad job status -namespace {namespace} {id}` shows the details."),
    alerts.RUN_BLOCKING: (_CAUSE, "An earlier run has not finished, and the job sets `prohibit_overlap`.", _WHY, _RUNS),
}
"""`{id}` is the record's argument. A sentence is left out if the record has no value for one of its fields."""

_SPECIAL = re.compile(r"[^\w./-]", re.ASCII)


def advice(
    alert: Alert,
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
    for template in _with_place(SENTENCES[alert], place):
        try:
            sentence = template.format_map(values)
        except KeyError:
            continue
        size = 0 if template == _CAUSE else len(sentence.encode()) + 1
        if size <= room:
            sentences.append(sentence)
            room -= size
    return " ".join(sentences)


def outline(alert: Alert) -> str:
    """Return every sentence of *alert* with placeholders, for the manual."""
    names = {name: f"*{name}*" for name in (*alert.subject, "id", "version", "consul_id")}
    return " ".join(SENTENCES[alert]).format(**names, lost="NAME", cause="*(cause)*", task_option=" -task *task*")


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
