"""The uptime that counts towards resolving a group's page. Pure."""

from collections.abc import Sequence

from telemetry.jobs.members import RECOVERED_SECONDS, Member
from telemetry.jobs.spans import OPEN, union
from telemetry.nomad.job_bodies import NANOSECONDS

SIDECAR_SECONDS = 45.0
"""How much longer failing sidecars can keep a page open."""


def wanted_since(members: Sequence[Member], now: float) -> float:
    """Return when the current uptime starts to count towards resolving a page, or `OPEN` if nothing serves.

    A sidecar that keeps failing usually fails its allocation, after about 35 s with Nomad's defaults.
    """
    # Trust a failed allocation even if Nomad stopped it to replace it: the client reported its times before the stop.
    trusted = (each for each in members if each.desired == "run" or each.client_status == "failed")
    wanted = union(span for each in trusted for span in each.served)
    if not wanted or wanted[-1].end <= now:
        return OPEN
    failures = (_last_sidecar_failure(each) for each in members if each.serves)
    promoted_at = min((each.promoted_at for each in members if each.serves), default=0.0)
    return max(wanted[-1].start, promoted_at, min([*failures, wanted[-1].start + SIDECAR_SECONDS]))


def _last_sidecar_failure(member: Member) -> float:
    """Return when a sidecar last failed during the current run of the main tasks, or 0."""
    failed_at = member.failures[-1].at / NANOSECONDS if member.failures else 0.0
    return failed_at if member.dead_sidecars or failed_at >= member.standing.started_at else 0.0


def recovered_since(members: Sequence[Member]) -> float:
    """Return the start of the last allocation that served for 30 s before Nomad stopped and replaced it.

    Run time reported after the stop is ignored, because the client may have been dead.
    """
    ends = (
        (span.start, min(span.end, each.stopped_at))
        for each in members
        for span in each.served[-1:]
        if each.replacement and each.was_stopped_at(span.end)
    )
    return max((start for start, end in ends if end - start >= RECOVERED_SECONDS), default=-OPEN)
