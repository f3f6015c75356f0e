"""The value of `outrider_job_paged_seconds`, by which the rule chooses between the pages of several exporters."""

from telemetry.catalogue.workload import PAGED
from tests.telemetry.exporting.test_serving import Stage


def test_the_ranks_of_inherited_pages_survive_rounding():
    """VictoriaMetrics keeps nine decimals of a value next to a Unix time. A rank of 0 would end the page."""
    stage = Stage()
    stage.crash()
    ranks = [stage.after(40)[PAGED].value]

    for _ in range(2):
        stage.watcher.start()
        ranks.append(round(stage.after(60)[PAGED].value, 9))

    assert ranks[0] > 1 > ranks[1] > ranks[2] > 0
