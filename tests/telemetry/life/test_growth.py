"""Growth of counters over scrapes, and how checks judge what was scraped."""

import pytest

from telemetry.shared.scraped import read_exposition
from tests.telemetry.life.growth import Growth

START = "process_start_time_seconds 100\n"


@pytest.mark.parametrize(
    ("texts", "expected"),
    [
        ([f"{START}nomad_raft_apply {value}\n" for value in (5, 7, 7)], [5, 2, 0]),
        ([f"{START}nomad_raft_apply 5\n", START, f"{START}nomad_raft_apply 6\n"], [5, 0, 6]),
        ([f"{START}nomad_raft_apply 5\n", f"{START}nomad_raft_apply 2\n"], [5, 2]),
        ([f"{START}nomad_raft_apply 5\n", "process_start_time_seconds 200\nnomad_raft_apply 9\n"], [5, 9]),
    ],
    ids=["by its differences", "forgotten in between", "fell, so born again", "a process that was restarted"],
)
def test_a_counter_grows_by_its_differences_or_whole(texts, expected):
    """
    The first scrape counts whole, as the process began at nothing; so does what was gone or born again in between.
    """
    growth = Growth()
    found = [dict(growth.take("s1", read_exposition(text))) for text in texts]

    assert expected == [each.get(("nomad_raft_apply", ()), 0) for each in found]


def test_gauges_and_quantiles_do_not_grow():
    """Of a summary its sum and count do; a gauge may be anything."""
    text = (
        f'{START}nomad_raft_peers 3\nnomad_raft_commitTime{{quantile="0.5"}} 4\n'
        "nomad_raft_commitTime_sum 8\nnomad_raft_commitTime_count 2\n"
    )

    found = dict(Growth().take("s1", read_exposition(text)))

    assert {("nomad_raft_commitTime_sum", ()): 8, ("nomad_raft_commitTime_count", ()): 2} == found
