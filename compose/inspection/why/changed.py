"""The part "Changed" of the answer about a job. Pure."""

from collections.abc import Iterator

from compose.inspection.why.answer import clock_time, moment
from telemetry.changes.change import Change
from telemetry.explaining.changes import changes_of
from telemetry.explaining.evidence import JobEvidence
from telemetry.explaining.groups import GroupReport
from telemetry.nomad.job_bodies import NANOSECONDS, Job
from telemetry.shared.durations import short_duration

CHANGES_MAX = 4
BEFORE_SECONDS = 86_400.0
"""How long before the failures a change from the history is still shown."""


def changed_lines(evidence: JobEvidence, report: GroupReport) -> Iterator[str]:
    """Yield the last version that was submitted before the failures, and then the other changes nearest to them."""
    began = report.since or evidence.now
    earlier = (job for job in evidence.versions if job.SubmitTime / NANOSECONDS <= began)
    version = report.blamed or next(earlier, evidence.job)
    own = _change_of(evidence, version) if version else None
    if version is not None:
        yield from _version_lines(evidence, report, version, began)
    if own and (origin := str(own.origin)):
        yield f"  {origin}"
    others = (each for each in evidence.changes if each is not own and each.at >= began - BEFORE_SECONDS)
    nearest = sorted(others, key=lambda each: abs(each.at - began))[:CHANGES_MAX]
    for change in sorted(nearest, key=lambda each: -each.at):
        yield f"{clock_time(change.at, evidence.now)} {change.subject}: {change.description}"


def _change_of(evidence: JobEvidence, version: Job) -> Change | None:
    """After a purge, the numbers begin again, so take the newest."""
    key = version.Namespace, version.ID
    return next((each for each in evidence.changes if (each.job, each.version) == (key, version.Version)), None)


def _version_lines(evidence: JobEvidence, report: GroupReport, version: Job, began: float) -> Iterator[str]:
    submitted, place = version.SubmitTime / NANOSECONDS, evidence.versions.index(version)
    text = f"Version {version.Version} was submitted at {moment(submitted, evidence.now)}"
    gap = short_duration(began - submitted) if began - submitted >= 1 else "immediately"
    failure = "failure" if report.is_since_exact else "oldest known failure"
    text += f", {gap} before the {failure}." if submitted <= report.since else "."
    text += f" The current version is {evidence.versions[0].Version}." if place else ""
    if place >= len(evidence.diffs):
        yield f"{text} Nomad has no version before version {version.Version}."
        return
    changes = changes_of(evidence.diffs[place], hides_content=evidence.hides_content)
    changes.sort(key=lambda change: change.group != report.group)
    before = evidence.versions[place + 1].Version
    yield f"{text} Changes from version {before}:" if changes else f"{text} The job is unchanged from version {before}."
    yield from (f"  {change}" for change in changes[:CHANGES_MAX])
    if len(changes) > CHANGES_MAX:
        yield f"  and {len(changes) - CHANGES_MAX} more; the job's history in Nomad lists them all"
