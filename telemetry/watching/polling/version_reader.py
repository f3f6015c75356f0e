"""Finds out whether a new version has broken a job, from the same evidence and in the same way as `outrider why`."""

from urllib.parse import quote

from telemetry.alerting.causes import JobKey
from telemetry.alerting.evidence import BadVersion
from telemetry.changes.changed_settings import changed_settings
from telemetry.explaining.evidence import JobEvidence
from telemetry.explaining.groups import reports_of
from telemetry.jobs.alerts.suspects import Suspect
from telemetry.nomad.check_results import CheckResult
from telemetry.nomad.job_bodies import Allocation, Evaluation, JobVersions
from telemetry.watching.polling.cause_readers import READS_MAX, ROUND_SECONDS, Asking
from telemetry.watching.polling.readers import Reading
from telemetry.watching.state.settings import ExporterSettings


class VersionReader(Asking):
    """Reads a job only if it fails soon after a submission, and again only after its failures have changed."""

    def __init__(self, settings: ExporterSettings, reading: Reading) -> None:
        super().__init__(settings, reading)
        self._read: dict[JobKey, tuple[Suspect, float, dict[str, BadVersion]]] = {}

    def step(self) -> float:
        """Investigate the suspects, those with the oldest result first."""
        region_state, now = self._reading.region_state, self._reading.clock.wall()
        suspects = region_state.workload.suspects(now) if region_state.workload else {}
        read = self._read = {key: each for key, each in self._read.items() if key in suspects}
        due = [key for key, each in suspects.items() if key not in read or read[key][0] != each]
        for key in sorted(due, key=lambda key: read[key][1] if key in read else 0.0)[:READS_MAX]:
            if (found := self._bad_versions(key, suspects[key], now)) is not None:
                read[key] = suspects[key], now, found
        region_state.evidence.bad_versions = {key: each[2] for key, each in read.items() if each[2]}
        return ROUND_SECONDS

    def _bad_versions(self, key: JobKey, suspect: Suspect, now: float) -> dict[str, BadVersion] | None:
        """Return the version that broke each group; None if the job cannot be read."""
        path, namespace = f"/v1/job/{quote(key[1], safe='')}", key[0]
        versions = self._find(f"{path}/versions", JobVersions, namespace=namespace, diffs="true")
        allocations = self._find(f"{path}/allocations", list[Allocation], namespace=namespace)
        if versions is None or not versions.Versions or allocations is None:
            return None
        evaluations = self._find(f"{path}/evaluations", list[Evaluation], namespace=namespace) if suspect.queued else ()
        evidence = JobEvidence(
            namespace=namespace,
            name=key[1],
            now=now,
            versions=tuple(versions.Versions),
            diffs=tuple(versions.Diffs or ()),
            allocations=tuple(allocations),
            evaluations=tuple(evaluations or ()),
            queued=suspect.queued,
            consul={allocation: dict.fromkeys(services, False) for allocation, services in suspect.failing.items()},
            checks={
                allocation: tuple(CheckResult(name, "failure") for name in services)
                for allocation, services in suspect.failing.items()
            },
        )
        job = versions.Versions[0]
        return {
            each.group: BadVersion(
                number=each.blamed.Version,
                good=evidence.before(each.blamed).Version,
                modified=job.JobModifyIndex,
                changed=changed_settings(evidence.diff_of(each.blamed), each.group),
            )
            for each in reports_of(evidence, job)
            if each.blamed and each.is_current
        }
