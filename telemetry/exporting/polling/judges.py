"""Evaluates cluster alerts and job alerts in separate threads, so that failing jobs cannot delay a quorum page."""

from telemetry.exporting.polling.readers import Reading
from telemetry.judging.freshness import PATIENCE_SECONDS

CLUSTER_SECONDS = 0.25
JOBS_SECONDS = 1.0
JOBS_SECONDS_MAX = 4.0
AWAITING_SECONDS = 0.25
"""How soon the jobs are judged again while an alert waits for a fresh read."""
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
        reading.board.ledger.is_clock_doubtful = reading.region_clock.may_be_ahead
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
        board.ledger.is_clock_doubtful = self._reading.region_clock.may_be_ahead
        board.judge_sight(clock.wall())
        if board.workload is None:
            board.jobs_judged_at = began
            return CLUSTER_SECONDS
        now = clock.wall()
        due_at = board.workload.judge(now, board.sight, board.signs)
        board.jobs_judged_at = began
        board.sight.freshness.next_page_at = due_at
        if any(now - since < PATIENCE_SECONDS for since in board.ledger.awaited_reads().values()):
            due_at = min(due_at, now + AWAITING_SECONDS)
        took = clock.monotonic() - began
        return min(max(JOBS_SECONDS, took / JOBS_SHARE), max(due_at - clock.wall(), took), JOBS_SECONDS_MAX)
