"""What Nomad reports about a failure, worded for the record and for the first line of a message. Pure."""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from telemetry.alerting.evidence import Stderr, TaskLog
from telemetry.nomad.diagnosis import ABOUT_IMAGE, SIGKILLED, Kind
from telemetry.nomad.job_bodies import TaskGroup
from telemetry.nomad.nearest_miss import Miss
from telemetry.nomad.quoting import GAP
from telemetry.nomad.task_errors import TaskError
from telemetry.shared.durations import short_duration

MORE_MEMORY = "Raise the task's memory limit, or fix its leak."
MISSING_DATA = "Check that the data exists, and that the task may read it."
QUOTED_STDERR = "The task's stderr has the whole error."
FAILING_CHECK = "Check that the task answers on the port and path of its check."

_STEPS = {
    Kind.OUT_OF_MEMORY: MORE_MEMORY,
    Kind.TEMPLATE: "Check the template, and the data that it reads.",
    Kind.ARTIFACT: "Check the artifact's source, and that the client can reach it.",
    Kind.CHECK: "Read the task's log. If the task needs longer to start, raise the grace of check_restart.",
}
_STEPS_AFTER_DOWNLOAD = {
    "archive contains too many files": "Use an archive with fewer files, or raise decompression_file_count_limit on {}.",
    "archive larger than limit": "Use a smaller archive, or raise decompression_size_limit on {}.",
    "Checksums did not match": "Find out whether the artifact has changed before you change its checksum in the job.",
}
"""By the words of the error. The client has reached the source."""
_REJECTED_CERTIFICATE = "Check the task's certificate, and the TLS settings of its check."
_FINISHED_SIDECAR = "If the task should run only once, set sidecar = false. Otherwise, keep it in the foreground."
_EXPLAINS_ITSELF = frozenset({Kind.OUT_OF_MEMORY, Kind.CHECK})
_MEANINGS = {
    "exit code 0": "exit code 0, but the task must keep running in the foreground",
    "exit code 126": "exit code 126: a command is not executable",
    "exit code 127": "exit code 127: a command or a script was not found",
    "exit code 139": "exit code 139: segmentation fault",
    "signal 11": "signal 11: segmentation fault",
}
"""The exits that have the same meaning for nearly every program."""
_DEPENDS_ON_CLIENT = frozenset({Kind.START, Kind.PULL, Kind.ARTIFACT})


class Statement(NamedTuple):
    """A reason why a job fails. Each text is whole sentences."""

    full: str
    """For the record. It names everything."""
    short: str
    """For the first line of a message. It begins with the error."""
    step: str = ""
    label: str = ""
    """For a series, if *full* has words of Nomad."""
    is_vague: bool = False
    """Whether it says only that something failed, as a bare exit code does."""
    log: TaskLog | None = None
    """Set if only the task's stderr can say why it failed."""

    def with_stderr(self, stderr: Stderr | None) -> Statement:
        """Return the statement with the line from the task's log, or with the reason why that is missing."""
        if stderr is None or not (stderr.line or stderr.problem):
            return self
        if not stderr.line:
            return self._replace(full=f"{self.full} {stderr.problem}", short=f"{self.short} {stderr.problem}", log=None)
        line = first_line(stderr.line)
        return self._replace(
            full=f"{self.full} Its stderr says: {line}",
            short=f"{line} {self.short}",
            step=self.step or QUOTED_STDERR,
            label=self.label or self.full,
            is_vague=False,
            log=None,
        )


Sentence = Statement | str
"""A plain string describes the effect, or adds evidence."""


def stated(text: str) -> Sentence:
    """Return a reason that has only one wording, or "" without a *text*."""
    return Statement(text, text) if text else ""


def in_full(sentence: Sentence) -> str:
    """Return the wording for a record."""
    return sentence.full if isinstance(sentence, Statement) else sentence


def as_label(sentence: Sentence) -> str:
    """Return the wording for a series, which has few possible values."""
    return (sentence.label or sentence.full) if isinstance(sentence, Statement) else sentence


def failure_statement(
    intro: str,
    reason: str,
    error: TaskError,
    *,
    task: str = "",
    client: str = "",
    group: str = "",
    log: TaskLog | None = None,
) -> Statement:
    """Return a task's failure. Its full text follows *intro*. Leave out a *task* or *group* that is the only one."""
    if error.kind is Kind.OUT_OF_MEMORY and error.memory_limit:
        text = f"out of memory: killed at the limit of {error.memory_limit}"
    elif error.kind is Kind.CHECK and error.ran_seconds:
        text = reason.replace("check_restart,", f"check_restart {short_duration(error.ran_seconds)} after its start,")
    elif _is_finished_sidecar(reason, error):
        text = f"{reason}, but the task is a sidecar, so it must keep running"
    else:
        text = error.quote or _MEANINGS.get(reason) or error.after(reason)
    shown_client = client if error.kind in _DEPENDS_ON_CLIENT else ""
    return Statement(
        full=f"{intro}: {error.after(reason)}.",
        short=first_line(text, group=group, task=task, client=shown_client),
        step=_step(reason, error, client or "the client"),
        label=f"{intro}: {reason}.",
        is_vague=not error.quote and reason not in _MEANINGS and error.kind not in _EXPLAINS_ITSELF,
        log=log if error.is_own_exit else None,
    )


def check_statement(text: str, services: Sequence[str], errors: Mapping[str, str]) -> Statement:
    """Return the *text* about failing *services*, with the error of a check if *errors* has one."""
    service = next((name for name in services if errors.get(name)), None)
    if service is None:
        return Statement(text, text, FAILING_CHECK, is_vague=True)
    short = f"Service {service:.100} fails its check: {errors[service]}."
    step = _REJECTED_CERTIFICATE if "x509" in errors[service] else FAILING_CHECK
    return Statement(f"{text} {short}", short, step, label=text)


def placement_statement(intro: str, reason: str, miss: Miss, *, group: str = "") -> Statement:
    """Return why the scheduler finds no client. *reason* is its whole tally."""
    short = first_line(miss.cause.removesuffix("."), group=group)
    label = f"{intro}: {reason}."
    is_restated = miss.cause.lower().removeprefix("no client fits: ") in label.lower()
    return Statement(label if is_restated else f"{label} {miss.cause}", short, miss.step, label=label)


def first_line(error: str, **places: str) -> str:
    """Return *error* as a sentence that ends with its *places*, such as "(task web, client c1)"."""
    if error.split(" ", 1)[0].rstrip(":").isalpha():
        error = error[0].upper() + error[1:]
    if where := ", ".join(f"{kind} {name:.80}" for kind, name in places.items() if name):
        return f"{error} ({where})."
    return error if error.endswith(GAP) else f"{error}."


def unless_only(task: str, spec: TaskGroup | None) -> str:
    """Return the name of *task*, or "" if its group has no other task."""
    return task if spec is not None and len(spec.Tasks or ()) > 1 else ""


def _is_finished_sidecar(reason: str, error: TaskError) -> bool:
    return error.is_of_sidecar and reason == "exit code 0"


def _step(reason: str, error: TaskError, client: str) -> str:
    if _is_finished_sidecar(reason, error):
        return _FINISHED_SIDECAR
    if reason in SIGKILLED:
        return f"Look for a memory kill in the kernel log of {client}."
    if reason.endswith(ABOUT_IMAGE):
        return "Check the image's name and tag, and the login for its registry."
    if error.quote.startswith("host volume validation error: missing"):
        return f"Restore the volume on {client}."
    if error.kind is Kind.START:
        return f"The task could not start, so it has no log. Fix this error in the job file or on {client}."
    for words, step in _STEPS_AFTER_DOWNLOAD.items():
        if error.kind is Kind.ARTIFACT and words in error.quote:
            return step.format(client)
    return _STEPS.get(error.kind, "")
