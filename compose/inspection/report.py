"""The report about a period, as `outrider serve` sends it. Times are Unix seconds. Pure."""

from collections import Counter
from collections.abc import Iterable

import msgspec

from telemetry.changes.change import Change
from telemetry.cluster.leadership import LeaderChange
from telemetry.history.availability import FailedRuns, JobAvailability, Times
from telemetry.jobs.budget import Budget


class UnrecoveredJob(msgspec.Struct, frozen=True):
    """A job whose alerts ended without a recovery. *ending* says how, such as "stopped"."""

    namespace: str
    job: str
    ending: str


class ReportedIncident(msgspec.Struct, frozen=True, kw_only=True):
    """An incident that was open in the period. Its times are those of its alerts, but its duration is the fault's."""

    title: str
    cause: str
    alerts: list[str]
    jobs: list[tuple[str, str]]
    """The namespace and the ID of each job."""
    opened_at: float
    ended_at: float | None
    duration_seconds: float
    unrecovered_jobs: list[UnrecoveredJob] = []


class Team(msgspec.Struct, frozen=True, kw_only=True):
    """The sums of the jobs of a team. Jobs without a team have the team ""."""

    team: str
    jobs: int
    availability: float | None
    up_seconds: float
    down_seconds: float
    unknown_seconds: float


class AlertCount(msgspec.Struct, frozen=True):
    """How often an alert fired in the period, and for how long in all."""

    alert: str
    count: int
    firing_seconds: float


class EndingCount(msgspec.Struct, frozen=True, omit_defaults=True):
    """How many alerts ended in one way, such as "recovered" or "purged". Those that have not ended are "open"."""

    ending: str
    count: int
    longest_seconds: float


class NoiseSource(msgspec.Struct, frozen=True, kw_only=True):
    """Something that caused many alerts. *kind* is "job", "family", "node pool" or "alert"."""

    kind: str
    namespace: str = ""
    name: str
    messages: int | None
    """None if this process has counted no message about it."""
    alerts: int
    pages: int
    """The critical ones of *alerts*."""
    endings: list[EndingCount]
    advice: str
    """The settings that would quiet it, or why there are none."""
    hides: str = ""
    """What these settings would hide. Empty if there are none."""


class Noise(msgspec.Struct, frozen=True, kw_only=True):
    """The largest sources of alerts. *settings* is YAML for outrider.yaml, or empty."""

    sources: list[NoiseSource]
    settings: str = ""


class Report(msgspec.Struct, frozen=True, kw_only=True):
    """Each list has the worst entry first, but *incidents* and both lists of changes have the newest first.

    *notes* explain any gaps. *leader_changes* is None if the caller may not see them, or asked only about jobs.
    """

    cluster: str
    region: str
    since: float
    until: float
    team: str = ""
    namespace: str = ""
    notes: list[str]
    incidents: list[ReportedIncident]
    teams: list[Team]
    jobs: list[JobAvailability]
    budgets: list[Budget] = []
    """The jobs with a target, in the whole month in which the period ends."""
    failed_runs: list[FailedRuns]
    alerts: list[AlertCount]
    changes: list[Change] = []
    leader_changes: list[LeaderChange] | None = None
    noise: Noise | None = None
    """None in the answer of an older `outrider serve`."""


class UnreadRegion(msgspec.Struct, frozen=True):
    """A region that was asked about, and has no report."""

    cluster: str
    region: str
    reason: str

    def __str__(self) -> str:
        return f"{self.cluster}/{self.region} was not read: {self.reason.removesuffix('.')}."


class Reports(msgspec.Struct, frozen=True, kw_only=True):
    """The reports of all regions that were asked about. They are not added up: staging must not count for production."""

    regions: list[Report] = []
    unread: list[UnreadRegion] = []

    def as_sent(self) -> Report | Reports:
        """Return the value for JSON. Its shape depends on the question, and not on which regions could be read."""
        return self.regions[0] if len(self.regions) == 1 and not self.unread else self


def decode_reports(body: bytes) -> Reports:
    """Return the reports in an answer about one region or several. Raises msgspec.DecodeError."""
    several = msgspec.json.decode(body, type=Reports)
    return several if several.regions else Reports(regions=[msgspec.json.decode(body, type=Report)])


def worst_first(each: JobAvailability | Team) -> tuple[float, float]:
    """Return a sort key. An entry without an availability comes last."""
    return 2.0 if each.availability is None else each.availability, -each.down_seconds


def teams_of(jobs: Iterable[JobAvailability]) -> list[Team]:
    """Return the sums of each team."""
    counts, sums = Counter[str](), dict[str, tuple[float, float, float]]()
    for job in jobs:
        up, down, unknown = sums.get(job.team, (0.0, 0.0, 0.0))
        sums[job.team] = up + job.up_seconds, down + job.down_seconds, unknown + job.unknown_seconds
        counts[job.team] += 1
    teams = (
        Team(
            team=name,
            jobs=counts[name],
            availability=Times(up, down).availability,
            up_seconds=up,
            down_seconds=down,
            unknown_seconds=unknown,
        )
        for name, (up, down, unknown) in sorted(sums.items())
    )
    return sorted(teams, key=worst_first)
