"""Evaluates cluster alerts and job alerts in separate threads, so that failing jobs cannot delay a quorum page."""

from telemetry.alerting.read_times import READ_TIMEOUT_SECONDS
from telemetry.watching.polling.readers import Reading

CLUSTER_SECONDS = 0.25
JOBS_SECONDS = 1.0
JOBS_SECONDS_MAX = 4.0
AWAITING_SECONDS = 0.25
"""How soon the jobs are evaluated again while an alert waits for a fresh read."""
JOBS_SHARE = 0.02
"""The share of a processor that evaluating the jobs should take."""


class ClusterEvaluation:
    """Evaluates servers, clients and zones."""

    task = "judge"

    def __init__(self, reading: Reading) -> None:
        self._reading = reading

    def close(self) -> None:
        """Do nothing: an evaluator has no connections."""

    def step(self) -> float:
        """Evaluate the cluster alerts once."""
        reading = self._reading
        reading.region_state.visibility.repeats_the_past = reading.region_clock.repeats_the_past
        reading.region_state.alert_store.is_clock_doubtful = reading.region_clock.may_be_ahead
        if reading.region_clock.is_set:
            reading.region_state.evaluate(reading.clock.monotonic(), reading.clock.wall())
        return CLUSTER_SECONDS


class JobsEvaluation(ClusterEvaluation):
    """Evaluates the jobs regularly, and whenever a page is due."""

    def step(self) -> float:
        """Evaluate the job alerts once."""
        region_state, clock = self._reading.region_state, self._reading.clock
        if not self._reading.region_clock.is_set:
            return CLUSTER_SECONDS
        began = clock.monotonic()
        region_state.alert_store.is_clock_doubtful = self._reading.region_clock.may_be_ahead
        region_state.evaluate_visibility(clock.wall())
        if region_state.workload is None:
            region_state.jobs_evaluated_at = began
            return CLUSTER_SECONDS
        now = clock.wall()
        followed_until = region_state.visibility.followed_until
        due_at = region_state.workload.evaluate(now, region_state.visibility, region_state.evidence)
        region_state.visibility.evaluated_until = followed_until
        region_state.jobs_evaluated_at = began
        region_state.visibility.read_times.next_page_at = due_at
        if any(now - since < READ_TIMEOUT_SECONDS for since in region_state.alert_store.awaited_reads().values()):
            due_at = min(due_at, now + AWAITING_SECONDS)
        took = clock.monotonic() - began
        return min(max(JOBS_SECONDS, took / JOBS_SHARE), max(due_at - clock.wall(), took), JOBS_SECONDS_MAX)
