"""The proof: a cluster of real processes, real Prometheus and Alertmanager, seven faults, and what a receiver got.

Shipped rules and holds; scrapes and evaluations every second, group_wait 1 s, group_interval 2 s. Nothing may arrive
that a step does not name.
"""

import os
import shutil
import signal
import time

import pytest

from compose.lab.local.links import Cut
from tests.figures import record
from tests.harness.cluster import FAST, behind_relays, local_settings, watched
from tests.harness.waiting import wait_until
from tests.integration.watch import OF_A_BUSY_MACHINE, Watch

pytestmark = [pytest.mark.slow, pytest.mark.timeout(1_200)]

LOSS = ("NomadQuorumLost", "NomadNoLeader")
FLAPPING = {("NomadLeaderFlapping", "firing"), ("NomadLeaderFlapping", "resolved")}
"""True after step 5: the start and steps 2 to 5 cause five elections within ten minutes."""
IS_BESIDE_OTHERS = "PYTEST_XDIST_WORKER" in os.environ
"""Whether other tests take processors meanwhile; `make main-job` runs it alone, and nothing is forgiven."""

HEALTHY_SECONDS = 20 if IS_BESIDE_OTHERS else 60
QUORUM_LOST_SECONDS_MAX = 10
LEADERLESS_SECONDS_MAX = 30
WARNING_SECONDS_MAX = 120
RESOLVED_SECONDS_MAX = 150
SETTLE_SECONDS = 15 if IS_BESIDE_OTHERS else 25
"""After a step: longer than any hold of a page, so that what the step set off by mistake arrives within it.

Beside other tests it may arrive in the next step, which allows for its own alone.
"""


class Proof:
    """The cluster under proof, its watch, and the table that is printed."""

    def __init__(self, cluster, network):
        self.cluster = cluster
        self.network = network
        self.watch = Watch(cluster.record, OF_A_BUSY_MACHINE if IS_BESIDE_OTHERS else frozenset())

    def say(self, name, value, unit="s"):
        """Keep one line of the table."""
        record(f"main_job.{name}", value, unit)

    def leader(self):
        """Return the leader, waiting for one."""
        return wait_until(self.cluster.leader, 15, "a leader")[1]

    def arrived(self, moment):
        """Return what arrived since *moment* as a set of (alert, status)."""
        return {(got.alert, got.status) for got in self.watch.since(moment)}

    def expect_one(self, moment, alert):
        """Fail unless *alert* fired since *moment*, once, and no other.

        Beside other tests it may fire twice: evaluations that stop for longer than group_interval, 2 s here, end an
        incident.
        """
        fired = [got.alert for got in self.watch.since(moment) if got.status == "firing"]

        assert [alert] == (sorted(set(fired)) if IS_BESIDE_OTHERS else fired), [
            str(got) for got in self.watch.since(moment)
        ]

    def expect_only(self, moment, allowed):
        """Fail when anything but *allowed*, a set of (alert, status), arrived since *moment*."""
        unexpected = self.arrived(moment) - allowed

        assert set() == unexpected, [str(got) for got in self.watch.since(moment)]


@pytest.fixture(scope="module")
def proof(tmp_path_factory):
    directory, started = tmp_path_factory.mktemp("main-job"), time.monotonic()
    settings, network = behind_relays(local_settings(directory, **FAST), lambda: cluster.agent_pids())  # noqa: PLW0108 - the cluster comes later
    with network, watched(settings) as cluster:
        proof = Proof(cluster, network)
        proof.say("up_to_watched_cluster", time.monotonic() - started)
        yield proof
    shutil.rmtree(directory, ignore_errors=True)


def test_the_main_job(proof):
    """Seven steps of faults bring exactly the notifications they should, in time."""
    healthy(proof)
    leader_killed_and_back(proof)
    dead = leader_left_dead(proof)
    quorum_lost_and_back(proof, dead)
    followers_paused(proof)
    servers_cut_from_each_other(proof)
    client_killed(proof)


def healthy(proof):
    """Step 1: nothing but Watchdog while all is well."""
    began = time.time()

    proof.watch.quiet(HEALTHY_SECONDS)

    proof.expect_only(0, set())
    assert proof.watch.watchdogs() >= 1
    proof.say("1_healthy_without_notification", time.time() - began)


def leader_killed_and_back(proof):
    """Step 2: a leader that is killed and back within ten seconds is nobody's business."""
    began, old = time.time(), proof.leader()
    proof.cluster.kill(old, signal.SIGKILL)

    elected, _ = wait_until(lambda: proof.cluster.leader() not in {None, old}, 10, "a new leader")
    proof.watch.quiet(max(0.0, 8 - (time.time() - began)))
    proof.cluster.restart(old)
    proof.watch.quiet(SETTLE_SECONDS)

    proof.expect_only(began, set())
    proof.say("2_new_leader", elected)


def leader_left_dead(proof):
    """Step 3: a leader that stays dead is one warning about the quorum at risk."""
    began, old = time.time(), proof.leader()
    proof.cluster.kill(old, signal.SIGKILL)

    warned = proof.watch.wait(["NomadQuorumAtRisk"], "firing", began, WARNING_SECONDS_MAX)
    proof.watch.quiet(10)

    assert "warning" == warned.severity
    proof.expect_one(began, "NomadQuorumAtRisk")
    proof.say("3_quorum_at_risk_warning", warned.at - began)
    return old


def quorum_lost_and_back(proof, dead):
    """Step 4: the second loss is one page; both back, it is resolved."""
    began, second = time.time(), proof.leader()
    proof.cluster.kill(second, signal.SIGKILL)

    page = proof.watch.wait(["NomadQuorumLost"], "firing", began, QUORUM_LOST_SECONDS_MAX)
    proof.watch.quiet(5)
    proof.expect_one(began, "NomadQuorumLost")
    restarted = time.time()
    proof.cluster.restart(dead)
    proof.cluster.restart(second)
    resolved = proof.watch.wait(["NomadQuorumLost"], "resolved", restarted, RESOLVED_SECONDS_MAX)
    proof.watch.wait(["NomadQuorumAtRisk"], "resolved", began, RESOLVED_SECONDS_MAX)
    proof.watch.quiet(SETTLE_SECONDS)

    assert "critical" == page.severity
    proof.expect_only(
        began,
        {("NomadQuorumLost", "firing"), ("NomadQuorumLost", "resolved"), ("NomadQuorumAtRisk", "resolved")},
    )
    proof.say("4_quorum_lost_page", page.at - began)
    proof.say("4_resolved_after_restart", resolved.at - restarted)


def followers_paused(proof):
    """Step 5: both followers stopped while every process lives."""
    leader = proof.leader()
    followers = [agent.name for agent in proof.cluster.settings.server_agents if agent.name != leader]
    began = time.time()
    for name in followers:
        proof.cluster.pause(name)

    page = proof.watch.wait(LOSS, "firing", began, LEADERLESS_SECONDS_MAX)
    continued = time.time()
    for name in followers:
        proof.cluster.resume(name)
    resolved = proof.watch.wait([page.alert], "resolved", continued, RESOLVED_SECONDS_MAX)
    proof.watch.quiet(SETTLE_SECONDS)

    assert "critical" == page.severity
    proof.expect_only(began, {(page.alert, "firing"), (page.alert, "resolved")})
    proof.say(f"5_followers_paused_{page.alert}", page.at - began)
    proof.say("5_resolved", resolved.at - continued)


def servers_cut_from_each_other(proof):
    """Step 6: three servers that answer every scrape and cannot reach each other."""
    proof.leader()
    began = time.time()
    proof.network.cut_between_servers(Cut.REFUSE)

    page = proof.watch.wait(LOSS, "firing", began, LEADERLESS_SECONDS_MAX)
    healed = time.time()
    still_scraped = not proof.cluster.probes.missing_targets()
    proof.network.mend()
    resolved = proof.watch.wait([page.alert], "resolved", healed, RESOLVED_SECONDS_MAX)
    proof.watch.quiet(SETTLE_SECONDS)

    assert still_scraped, "Prometheus must reach all agents in this step"
    assert "critical" == page.severity
    proof.expect_only(began, {(page.alert, "firing"), (page.alert, "resolved"), *FLAPPING})
    proof.say(f"6_servers_cut_{page.alert}", page.at - began)
    proof.say("6_resolved", resolved.at - healed)


def client_killed(proof):
    """Step 7: a client that is gone."""
    began = time.time()
    proof.cluster.kill("client-2", signal.SIGKILL)

    warned = proof.watch.wait(["NomadClientDown"], "firing", began, WARNING_SECONDS_MAX)

    proof.expect_only(began, {("NomadClientDown", "firing"), *FLAPPING})
    proof.say("7_client_down", warned.at - began)
    total = len(proof.watch.all())
    proof.say("notifications", total, "count")
