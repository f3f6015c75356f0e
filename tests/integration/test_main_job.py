"""A cluster of our agents without `serve` loses its quorum in two ways, and the receiver gets a page for each.

The rules are as shipped, with scrapes and evaluations every second. The drill has all other faults.
"""

import time

import pytest

from tests.drill.links import Cut
from tests.drill.promises import PROMISES
from tests.harness.cluster import FAST, behind_relays, local_settings, watched
from tests.integration.watch import OF_A_BUSY_MACHINE, Watch

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]

QUORUM_LOST_SECONDS_MAX = PROMISES["NomadQuorumLost"].without_serve
LEADERLESS_SECONDS_MAX = PROMISES["NomadNoLeader"].seconds
"""The manual's times for five-second intervals. With one second, the rules need up to 11 and 22 s on an idle machine."""
RESOLVED_SECONDS_MAX = 150
HEALTHY_SECONDS = 20
"""Before each fault: the rules see a healthy cluster, and a false page has time to arrive."""


def test_a_partition_and_a_dead_majority_page(tmp_path):
    """The partition pages although every server answers its scrapes. Nothing else arrives but Watchdog."""
    settings, network = behind_relays(local_settings(tmp_path, **FAST), lambda: cluster.agent_pids())  # noqa: PLW0108 - the cluster comes later
    with network, watched(settings) as cluster:
        watch = Watch(cluster.record, OF_A_BUSY_MACHINE)
        watch.quiet(HEALTHY_SECONDS)
        assert [] == watch.all()

        network.cut_between_servers(Cut.REFUSE)
        page = watch.wait(["NomadQuorumLost", "NomadNoLeader"], "firing", time.time(), LEADERLESS_SECONDS_MAX)
        assert not cluster.probes.missing_targets()
        network.mend()
        watch.wait([page.alert], "resolved", page.at, RESOLVED_SECONDS_MAX)
        watch.quiet(HEALTHY_SECONDS)
        assert {(page.alert, "critical")} == {(got.alert, got.severity) for got in watch.all()}

        killed = time.time()
        cluster.kill("server-1")
        cluster.kill("server-2")
        watch.wait(["NomadQuorumLost"], "firing", killed, QUORUM_LOST_SECONDS_MAX)
        watch.quiet(5)
        assert {("NomadQuorumLost", "critical")} == {(got.alert, got.severity) for got in watch.since(killed)}
        assert watch.watchdogs() >= 1
