"""Judges a family of one-off jobs from Nomad's list, as the runs of a parameterized job are judged. Pure."""

from collections import defaultdict
from collections.abc import Iterable, Sequence

from telemetry.jobs.families import WILDCARD, pattern_of
from telemetry.nomad.job_bodies import JobStub


def families_in(stubs: Iterable[JobStub]) -> dict[tuple[str, str], list[JobStub]]:
    """Return the jobs of each family, by namespace and pattern. The list has no `meta`, so only their IDs decide."""
    families = defaultdict[tuple[str, str], list[JobStub]](list)
    for stub in stubs:
        is_one_off = stub.Type.endswith("batch") and not (stub.ParentID or stub.Periodic or WILDCARD in stub.ID)
        is_submitted_again = stub.JobModifyIndex > stub.CreateIndex > 0 and not stub.Stop
        if is_one_off and not is_submitted_again and (pattern := pattern_of(stub.ID)):
            families[stub.Namespace, pattern].append(stub)
    return families


def job_to_explain(members: Sequence[JobStub]) -> tuple[JobStub, int]:
    """Return the job that failed last and the number of later successes. If none has failed, return the newest."""
    chosen = max(members, key=lambda stub: (has_failed(stub), stub.SubmitTime))
    finished = (stub for stub in members if stub.Status == "dead" and not stub.Stop and not has_failed(stub))
    later = sum(stub.SubmitTime > chosen.SubmitTime for stub in finished)
    return chosen, later if chosen.Status == "dead" else 0


def has_failed(run: JobStub) -> bool:
    """Return whether a run has failed, or waits for a client."""
    groups = ((run.JobSummary and run.JobSummary.Summary) or {}).values()
    return not run.Stop and any(each.Queued or ((each.Failed or each.Lost) and not each.Complete) for each in groups)
