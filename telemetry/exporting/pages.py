"""The series that open the page about a group, keep it open and end it. Pure.

Prometheus remembers what the exporter cannot. NomadJobDown fires for a group whose last `outrider_job_paged_seconds` is
above 0, while `outrider_job_outage_seen_seconds` is as new as the newest view of its namespace. So a dead exporter ends
no page. A restarted one cannot know which pages are open: it keeps open those of all groups that it has not seen serve.
"""

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field

from telemetry.catalogue import workload as series
from telemetry.exporting.groups import Group
from telemetry.exporting.outages import State
from telemetry.exporting.owner import Owner
from telemetry.metrics.registry import Sampled

TOGETHER_JOBS = 10
"""More jobs than this that go down at about the same time are one notification for operators."""
TOGETHER_SECONDS = 30.0
ENDED_SECONDS = 200.0
"""How long the end of a page is exported: longer than Prometheus may be away before Alertmanager ends its alerts."""
ALONE_SECONDS = 300.0
"""How long a job stays out of lists after its own page has ended. Alertmanager reports that end late after a restart, and
it must not arrive after a list that names the job's next outage."""
MEMORY_SECONDS = 86_400.0
"""How long an alert about a job stays open while no exporter sees. A person has been paged about that long before."""
_RANK_SCALE = 1e9
"""Keeps the rank of an inherited page near 1. VictoriaMetrics stores a value below 1e-9 as 0 next to a Unix time."""

GroupKey = tuple[str, str, str]
"""Namespace, job and group."""
Owned = tuple[Group, Owner]


@dataclass(frozen=True, slots=True)
class Page:
    """What is decided once about a page: with other labels it would be a new alert, and the old one "resolved"."""

    rank: float
    together: str
    owner: tuple[str, ...]


@dataclass(slots=True)
class Pages:
    """The pages of a region. *started_at* is when the exporter first read the jobs."""

    started_at: float = 0.0
    _open: dict[GroupKey, Page] = field(default_factory=dict)
    _inherited: dict[GroupKey, tuple[str, ...]] = field(default_factory=dict)
    _ended: dict[tuple[GroupKey, tuple[str, ...]], float] = field(default_factory=dict)
    _alone_until: dict[tuple[str, str], float] = field(default_factory=dict)

    def inherit(self, key: GroupKey, owner: Owner) -> None:
        """Take in a group whose page an earlier exporter may have opened."""
        self._inherited[key] = owner.labels

    def samples(
        self, restless: Mapping[GroupKey, Owned], find: Callable[[GroupKey], Owned | None], now: float
    ) -> Iterator[Sampled]:
        """Yield the series. *restless* has the groups in trouble and *find* gives any group; both omit alerts that are off."""
        self._alone_until = {job: until for job, until in self._alone_until.items() if until > now}
        before, self._open = self._open, self._pages(restless)
        ended = (key[:2] for key, page in before.items() if not page.together and key not in self._open)
        self._alone_until |= dict.fromkeys(ended, now + ALONE_SECONDS)
        self._ended = {key: until for key, until in self._ended.items() if until > now}
        # An inherited page may have to stay open for longer than this exporter's own; it ends below.
        before = {key: page for key, page in before.items() if key not in self._inherited}
        self._ended |= {(key, page.owner): now + ENDED_SECONDS for key, page in before.items() if key not in self._open}
        for key, labels in list(self._inherited.items()):
            group, _ = find(key) or (None, None)
            if group is None or not group.wanted or not group.past.may_have_page:
                del self._inherited[key]
                if (
                    group is None
                    or group.checks.services
                    or now - group.verdict.since < MEMORY_SECONDS
                    or not group.wanted
                ):
                    self._ended[key, labels] = now + ENDED_SECONDS
        for key, (group, owner) in restless.items():
            if (page := self._open.get(key)) is not None:
                yield Sampled(series.DOWN, float(group.wanted), (*key, page.together, *page.owner))
                yield Sampled(series.PAGED, page.rank, (*key, page.together, *page.owner))
                yield Sampled(series.OUTAGE_SEEN, now, (*key, *page.owner))
                continue
            if group.verdict.state is State.INTERRUPTED:
                yield Sampled(series.DOWN, 0.0, (*key, "", *owner.labels))
            if group.past.is_in_doubt and key in self._inherited:
                yield Sampled(series.OUTAGE_SEEN, now, (*key, *self._inherited[key]))
        for key, labels in self._ended:
            page = self._open.get(key)
            for together in ("", "yes"):
                if page is None or (page.together, page.owner) != (together, labels):
                    yield Sampled(series.PAGED, 0.0, (*key, together, *labels))

    def _pages(self, restless: Mapping[GroupKey, Owned]) -> dict[GroupKey, Page]:
        """Return the page of each group that is down: the one it has, or a new one."""
        outages = sorted(
            (group.verdict.due_at - group.down_after_seconds, key[:2])
            for key, (group, _) in restless.items()
            if group.verdict.state.is_paged or group.verdict.state is State.INTERRUPTED
        )
        starts = [start for start, _ in outages]
        found = {}
        # A job is in the list or has its own notification, with all its groups.
        alone = self._alone_until.keys() & {job for _, job in outages}
        of_jobs = dict.fromkeys(alone if len(alone) <= TOGETHER_JOBS else (), "")
        of_jobs |= {key[:2]: page.together for key, page in self._open.items()}
        for key, (group, owner) in restless.items():
            if not group.verdict.state.is_paged:
                continue
            if key in self._open:
                found[key] = self._open[key]
                continue
            due_at, jobs = group.verdict.due_at, set()
            start = due_at - group.down_after_seconds
            for place in range(
                bisect_left(starts, start - TOGETHER_SECONDS), bisect_right(starts, start + TOGETHER_SECONDS)
            ):
                jobs.add(outages[place][1])
                if len(jobs) > TOGETHER_JOBS:
                    break
            # Where an earlier exporter has paged, its series must rank higher and keep deciding the labels.
            rank = _RANK_SCALE / (_RANK_SCALE + self.started_at) if key in self._inherited else due_at
            together = of_jobs.setdefault(key[:2], "yes" if len(jobs) > TOGETHER_JOBS else "")
            found[key] = Page(rank, together, self._inherited.get(key, owner.labels))
        return found
