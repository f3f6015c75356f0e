"""Turns the outcomes for the jobs into one answer. Pure."""

from collections.abc import Collection, Iterable, Sequence

from compose.inspection.servers.verdict import Code, Verdict
from compose.inspection.servers.workloads import Outcome
from telemetry.alerting.causes import JobKey
from telemetry.jobs.policies.stopping import HARMLESS, UNCERTAIN, Effect
from telemetry.nomad.job_bodies import parent_of


def of_jobs(outcomes: Sequence[Outcome], accepted: Collection[str], *, keeps_tasks: bool) -> Verdict:
    """Return the answer. *accepted* names the jobs that may go down, as JOB or NAMESPACE/JOB."""
    harmful = [outcome for outcome in outcomes if outcome.effect not in HARMLESS]
    allowed = [outcome for outcome in harmful if _is_accepted(outcome, accepted)]
    blocking = [outcome for outcome in harmful if not _is_accepted(outcome, accepted)]
    notes = [f"Accepted: {sentence}" for sentence in _sentences(allowed)]
    notes += _sentences(outcome for outcome in outcomes if outcome.effect is Effect.ALREADY_DOWN)
    notes += sorted({note for outcome in harmful for note in outcome.notes})
    if blocking:
        notes += _about_unused(accepted, blocking, outcomes)
        is_certain = any(outcome.effect not in UNCERTAIN for outcome in blocking)
        return Verdict(Code.NO if is_certain else Code.UNKNOWN, "; ".join(_sentences(blocking)), notes)
    if keeps_tasks and not allowed:
        return Verdict(Code.YES, "the jobs keep serving if only the agent's process restarts", notes)
    if allowed:
        return Verdict(Code.YES, "only jobs named in --accept are affected", notes)
    return Verdict(Code.YES, "every working job keeps a serving allocation, and no batch run is killed", notes)


def _is_accepted(outcome: Outcome, accepted: Collection[str]) -> bool:
    """An outage can be accepted. A move cannot, because interrupting it can lose data."""
    return outcome.effect is not Effect.MOVING and not _names_of(outcome.job).isdisjoint(accepted)


def _names_of(job: JobKey) -> set[str]:
    namespace, name = job
    names = {name, parent_of(name)}
    qualified = {f"{namespace}/{each}" for each in names}
    if namespace == "default":
        return qualified | {each for each in names if "/" not in each}
    return qualified


def _about_unused(accepted: Collection[str], blocking: Sequence[Outcome], outcomes: Sequence[Outcome]) -> list[str]:
    moving = {name for outcome in blocking for name in _names_of(outcome.job)}
    known = {name for outcome in outcomes for name in _names_of(outcome.job)}
    notes = []
    for name in accepted:
        if name in moving:
            notes.append(f"--accept {name} does not cover a move, because stopping the client now can lose data")
        elif name not in known:
            notes.append(f"--accept {name} matches no job on the client; outside `default`, write NAMESPACE/JOB")
    return notes


def _sentences(outcomes: Iterable[Outcome]) -> list[str]:
    sentences = set()
    for outcome in outcomes:
        sentence = f"{'/'.join(outcome.job)} {outcome.effect.value}"
        if outcome.details:
            sentence += f" ({', '.join(sorted(outcome.details))})"
        sentences.add(sentence)
    return sorted(sentences)
