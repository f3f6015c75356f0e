"""Evaluates cluster alerts and job alerts in separate threads, so that failing jobs cannot delay a quorum page."""

from telemetry.exporting.polling.readers import Reading

CLUSTER_SECONDS = 0.25
JOBS_SECONDS = 1.0
JOBS_SECONDS_MAX = 4.0
JOBS_SHARE = 0.02
"""The share of a processor that judging the jobs should take."""


class ClusterJudge:
    """Judges servers, clients and zones."""

    task = "judge"

    def __init__(self, reading: Reading) -> None:
        self._reading = reading

    def close(self) -> None:
        """Do nothing: a judge has no connections."""

    def step(self) -> float:
        """Evaluate the cluster alerts once."""
        reading = self._reading
        reading.board.sight.repeats_the_past = reading.region_clock.repeats_the_past
        if reading.region_clock.is_set:
            reading.board.judge(reading.clock.monotonic(), reading.clock.wall())
        return CLUSTER_SECONDS


class JobsJudge(ClusterJudge):
    """Judges the jobs regularly, and whenever a page is due."""

    def step(self) -> float:
        """Evaluate the job alerts once."""
        board, clock = self._reading.board, self._reading.clock
        if not self._reading.region_clock.is_set:
            return CLUSTER_SECONDS
        began = clock.monotonic()
        board.judge_sight(clock.wall())
        if board.workload is None:
            return CLUSTER_SECONDS
        due_at = board.workload.judge(clock.wall(), board.sight, board.signs)
        took = clock.monotonic() - began
        return min(max(JOBS_SECONDS, took / JOBS_SHARE), max(due_at - clock.wall(), took), JOBS_SECONDS_MAX)
