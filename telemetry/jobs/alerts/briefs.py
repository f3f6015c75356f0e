"""Orders the sentences of a finding for a lock screen: the cause, what to do, and then the evidence. Pure."""

from collections.abc import Sequence

from telemetry.alerting.causes import Cause, CauseKind, short_sentence
from telemetry.alerting.evidence import BadVersion
from telemetry.alerting.records import Brief
from telemetry.jobs.statements import Sentence, Statement
from telemetry.nomad.quoting import FIRST_LINE_LETTERS

_SETTINGS_MAX = 3
_RESTATED_BY = {CauseKind.REGISTRY: ("pull", "docker auth"), CauseKind.CONSUL: ("consul",)}
"""Some errors of these causes do not name them, such as a bare HTTP status. An error with one of these words does."""


def never_worked(version: BadVersion) -> str:
    """Return the sentence that blames a job version."""
    return f"Version {version.number} has never worked."


def _changes(version: BadVersion) -> str:
    """Return a clause about the settings that a job version changed, or "" if none has a name."""
    names = list(version.changed.names[:_SETTINGS_MAX])
    if not names:
        return ""
    if version.changed.has_unnamed or len(version.changed.names) > _SETTINGS_MAX:
        names.append("more")
    listed = names[0] if len(names) == 1 else f"{', '.join(names[:-1])} and {names[-1]}"
    return f"Version {version.number} changed {listed}"


def _with_version(sentences: Sequence[str], version: BadVersion, *, is_vague: bool) -> list[str]:
    """Blame *version* after the first of the *sentences*. If that *is_vague*, it must not hide the changed settings."""
    lead, others = sentences[:1], sentences[1:]
    changes = _changes(version)
    if not changes:
        return [*lead, never_worked(version), *others]
    if is_vague and len(" ".join((*lead, changes))) > FIRST_LINE_LETTERS:
        return [f"{changes}.", *lead, never_worked(version), *others]
    return [*lead, f"{changes}, and has never worked.", *others]


def _is_restated(cause: Cause, errors: Sequence[str]) -> bool:
    """Return whether Nomad's own *errors* say as much as *cause*."""
    words = _RESTATED_BY.get(cause.kind)
    if words and not any(word in error.lower() for error in errors for word in words):
        return False
    return cause.definition.restates_error and bool(errors) and not cause.through


def _after_drain(drain: Cause, step: str) -> str:
    """The *step* for the other clients comes first, because somebody has drained this one on purpose."""
    if not step:
        return drain.step
    return step if drain.step in step else f"{step} Or {drain.step[0].lower()}{drain.step[1:]}"


def brief_of(
    sentences: Sequence[Sentence], cause: Cause | None, version: BadVersion | None, namespace: str, *, may_revert: bool
) -> Brief:
    """Return the parts of the message about a job in *namespace*."""
    if cause and cause.kind is CauseKind.JOB and not cause.through:
        cause = None  # The job is itself the cause of an incident.
    statements = [sentence for sentence in sentences if isinstance(sentence, Statement)]
    evidence = [sentence for sentence in sentences if sentence and isinstance(sentence, str)]
    first_line, is_vague = _first_line_of(cause, statements, namespace)
    if not first_line and evidence:
        first_line.append(evidence.pop(0))
    if version:
        first_line = _with_version(first_line, version, is_vague=is_vague)
    if cause and cause.through:
        needed = "/".join(cause.through).removeprefix(f"{namespace}/")
        evidence.insert(0, f"This job depends on {needed:.200}.")
    step = _step_of(cause, statements)
    if may_revert:
        # The revert comes first, but the next version still needs the repair.
        evidence = list(filter(None, (step, *evidence)))
        step = ""
    has_only_exit_code = is_vague and bool(statements) and statements[0].log is not None
    return Brief(
        cause=" ".join(first_line), step=step, evidence=" ".join(evidence), has_only_exit_code=has_only_exit_code
    )


def _first_line_of(cause: Cause | None, statements: Sequence[Statement], namespace: str) -> tuple[list[str], bool]:
    """Return the sentences that a message begins with, and whether they leave the cause open."""
    sentences = [statement.short for statement in statements]
    if cause and not _is_restated(cause, sentences):
        return [short_sentence(cause, namespace), *sentences], False
    is_vague = not statements or statements[0].is_vague
    return sentences, is_vague


def _step_of(cause: Cause | None, statements: Sequence[Statement]) -> str:
    """Return what to do. The step of a shared cause comes before that of the job's own statements."""
    own_step = next((statement.step for statement in statements if statement.step), "")
    if cause is None:
        return own_step
    if cause.kind is CauseKind.DRAIN and not cause.through:
        return _after_drain(cause, own_step)
    return cause.step or own_step
