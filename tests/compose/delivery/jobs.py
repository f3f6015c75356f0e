"""The groups behind made-up findings, as the evaluation of the jobs reports them to `Present`."""

import math
from types import SimpleNamespace

from telemetry.jobs.policies.durations import DOWN_AFTER_SECONDS
from telemetry.jobs.policies.page import GroupState, GroupStatus
from telemetry.jobs.visibility import StaleReason
from telemetry.jobs.workload import Workload


def group(state, served_from=0.0, steady_until=0.0):
    return SimpleNamespace(
        spec=SimpleNamespace(Count=1),
        status=GroupStatus(state, served_from=served_from),
        is_failing=state.is_outage,
        steady_until=steady_until,
        seems_steady=False,
        down_after_seconds=DOWN_AFTER_SECONDS,
    )


class Groups:
    """Every group that has had a finding. It serves from the moment at which it has none."""

    def __init__(self):
        self.interrupted = set()
        """The subjects that do not serve, and have no finding yet."""
        self.steady_until = {}
        """When Nomad's events show the end of a subject's last steady run."""
        self.by_job = {}
        self._served_from = {}

    def follow(self, findings, now, stopped=()):
        down = {finding.subject for finding in findings}
        self._served_from |= dict.fromkeys(down | self.interrupted)
        self.by_job = {}
        for subject, served_from in self._served_from.items():
            if subject in down:
                found = group(GroupState.DOWN, steady_until=self.steady_until.get(subject, 0.0))
            elif subject in stopped:
                continue
            elif subject in self.interrupted:
                found = group(GroupState.INTERRUPTED)
            else:
                self._served_from[subject] = served_from or now
                found = group(GroupState.SERVING, served_from or now)
            self.by_job.setdefault(subject[:2], {})[subject[2]] = found

    def all_serving(self):
        """Return the groups as a process that sees no fault has them."""
        return {job: dict.fromkeys(groups, group(GroupState.SERVING)) for job, groups in self.by_job.items()}


class MadeUpWorkload(Workload):
    """The workload of one process. It has no jobs for the other readers, and a page keeps its first cause."""

    evaluated_at = -math.inf

    def __init__(self, region_state):
        super().__init__()
        self.turned_off = set()
        """The jobs whose owners have turned their alerts off."""
        self._seen = {}
        self._visibility = region_state.visibility
        region_state.workload = self

    def see(self, groups_by_job, now):
        """Note an evaluation. A test may step by minutes, so a gap does not count as a lost connection."""
        self._seen, self.evaluated_at = groups_by_job, now
        if self._visibility.lost in {None, StaleReason.STARTING}:
            self._visibility.lost, self._visibility.confirmed_at = None, now

    def groups_of(self, job):
        return self._seen.get(job, {})

    def has_alerts_off(self, key):
        return key in self.turned_off
