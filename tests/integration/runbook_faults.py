"""The faults under which the commands of runbooks must show bad output."""

import resource
import signal
import threading
from collections.abc import Callable
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

import psutil
import yaml

from telemetry.shared.clock import SystemClock
from tests.certificates import AUTHORITY_DAYS, DAY_SECONDS, Authority
from tests.drill.links import Cut
from tests.harness.agents import ADVERTISE, Agent, Ports
from tests.harness.cluster import running
from tests.harness.waiting import wait_until
from tests.integration import runbook_jobs
from tests.integration.runbook_bench import NOWHERE, SHOWN_SECONDS_MAX

DISK_MILLISECONDS = 300
"""For each sync: slower than an alert allows, and quick enough for the leader to keep its lease."""
FLOOD_AT_ONCE = 32
SERIES_MANY = 51_000


@contextmanager
def _few_descriptors(pid):
    """Keep the limit of a process 20 % above its open descriptors. Their number varies too much for a fixed limit."""
    limits = resource.prlimit(pid, resource.RLIMIT_NOFILE)
    is_over = threading.Event()

    def follow():
        while not is_over.wait(0.2):
            resource.prlimit(pid, resource.RLIMIT_NOFILE, (psutil.Process(pid).num_fds() * 6 // 5, limits[1]))

    follower = threading.Thread(target=follow, name="descriptor-limit")
    follower.start()
    try:
        yield
    finally:
        is_over.set()
        follower.join()
        resource.prlimit(pid, resource.RLIMIT_NOFILE, limits)


@contextmanager
def unseen_and_stale(bench):
    """A client answers scrapes and reaches no server, a server is scraped through a cache, one has few descriptors."""
    bench.put_job("wide", 3, cpu=bench.client_megahertz() * 6 // 10)
    # Starting a task needs descriptors, so the limit is lowered only after that.
    wait_until(lambda: len(bench.nodes_of("wide")) == 3, SHOWN_SECONDS_MAX, "wide runs")
    # Choose a follower, because the leader's metrics must arrive.
    cached = bench.followers()[0]
    bench.proxy.freeze(bench.agent_url(cached))
    bench.rebuild(servers=bench.servers(behind_proxy=cached))
    bench.instances["server"] = cached
    bench.network.isolate(["client-3"], Cut.REFUSE)
    try:
        with _few_descriptors(bench.cluster.pid("client-1")):
            yield
    finally:
        bench.network.mend()
        bench.drop_job("wide")
        bench.rebuild()


@contextmanager
def gossip_cut(bench):
    """A server is cut off from gossip, returns, and is cut off again. Autopilot does not remove it."""
    name = bench.followers()[0]
    bench.remove_dead(False)
    try:
        bench.network.cut_gossip([name], Cut.BLACKHOLE)
        bench.wait_members(name, "failed")
        bench.network.mend()
        bench.wait_members(name, "alive")
        bench.network.cut_gossip([name], Cut.BLACKHOLE)
        yield
    finally:
        bench.network.mend()
        bench.wait_members(name, "alive")
        bench.remove_dead(True)
        bench.recover()


@contextmanager
def plans_rejected(bench):
    """Schedulers choose the same room again and again, and a client is ineligible, as Nomad's tracker makes it."""
    bench.put_job("guest", 1)
    _, (node_id,) = wait_until(lambda: bench.nodes_of("guest"), SHOWN_SECONDS_MAX, "guest runs")
    bench.drop_job("guest")
    bench.make_eligible(node_id, False)
    try:
        with bench.rivals(at_once=12, cpu=bench.client_megahertz() * 6 // 10):
            yield
    finally:
        bench.make_eligible(node_id, True)


@contextmanager
def clients_dead(bench):
    """Two of three clients are dead, and what ran there finds no place."""
    bench.put_job("wide", 3, cpu=bench.client_megahertz() * 6 // 10)
    dead = ("client-2", "client-3")
    for name in dead:
        if bench.cluster.pid(name) is not None:
            bench.cluster.kill(name)
    try:
        yield
    finally:
        bench.drop_job("wide")
        for name in dead:
            bench.cluster.restart(name)


@contextmanager
def drain_stuck(bench):
    """A client drains without deadline: its batch task does not end, and what else ran there finds no place.

    The client learns that it is ineligible with a heartbeat, up to 20 s later.
    """
    bench.put_job("wide", 3, cpu=bench.client_megahertz() * 6 // 10)
    bench.put_job("endless", 1, kind="batch")
    wait_until(lambda: len(bench.nodes_of("wide")) == 3, SHOWN_SECONDS_MAX, "wide runs")
    wait_until(lambda: bench.nodes_of("endless"), SHOWN_SECONDS_MAX, "endless runs")
    (node_id,) = bench.nodes_of("endless")
    bench.instances["client"] = bench.call("GET", f"node/{node_id}")["Name"]
    bench.drain(node_id, {"Deadline": 0})
    try:
        yield
    finally:
        bench.drain(node_id, None)
        for id_ in ("wide", "endless"):
            bench.drop_job(id_)


@contextmanager
def too_many_series(bench):
    """A server has very many series and answers late."""
    late = bench.followers()[0]
    bench.proxy.slow_down(bench.agent_url(late), 0.6, SERIES_MANY)
    bench.rebuild(servers=bench.servers(behind_proxy=late))
    bench.instances["server"] = late
    try:
        yield
    finally:
        bench.rebuild()


@contextmanager
def eight_expected(bench):
    """The settings expect more servers than there are, an even number, and too many."""
    bench.rebuild(expected_servers=8)
    try:
        yield
    finally:
        bench.rebuild()


@contextmanager
def one_expected(bench):
    """The settings expect one server of three."""
    bench.rebuild(expected_servers=1)
    try:
        yield
    finally:
        bench.rebuild()


@contextmanager
def second_cluster(bench):
    """A server was bootstrapped alone, under the region's name, and its certificate and authority end today."""
    half_a_day = DAY_SECONDS / 2
    now = SystemClock().wall()
    authority = Authority(bench.directory / "tls", now=now - AUTHORITY_DAYS * DAY_SECONDS + half_a_day)
    files = authority.certificate("server", days=1, now=now - half_a_day)
    ports = Ports.free()
    config = (
        f'name = "stranger"\nbind_addr = "127.0.0.1"\n{ports}{ADVERTISE}data_dir = "{bench.directory}/stranger"\n'
        'telemetry { prometheus_metrics = true collection_interval = "1s" disable_hostname = true }\n'
        "server { enabled = true bootstrap_expect = 1 }\n"
        f"{files.stanza(http=False)}"
    )
    target = {"name": "stranger", "address": f"127.0.0.1:{ports.http}"}
    with running(Agent(bench.directory, "stranger", config, ports)):
        try:
            bench.rebuild(expected_servers=3, servers=[*bench.servers(), target])
            yield
        finally:
            bench.rebuild()


@contextmanager
def metrics_off(bench):
    """A server lives whose metrics for Prometheus are off."""
    name = bench.followers()[0]
    bench.edit(name, "prometheus_metrics         = true", "prometheus_metrics         = false")
    try:
        yield
    finally:
        bench.edit(name, "prometheus_metrics         = false", "prometheus_metrics         = true")
        bench.recover()


@contextmanager
def no_targets(bench):
    """The discovery finds no servers for Prometheus."""
    file = bench.config / "prometheus.yml"
    document = yaml.safe_load(file.read_text())
    (servers,) = (job for job in document["scrape_configs"] if job["job_name"] == "nomad-server")
    # The job stays: of one that is removed as a whole Prometheus keeps the last values for five minutes.
    servers["static_configs"] = []
    file.write_text(yaml.safe_dump(document))
    bench.reload("PROMETHEUS").raise_for_status()
    try:
        yield
    finally:
        bench.rebuild()
        bench.recover()


@contextmanager
def follower_dead(bench):
    """One server of three is dead."""
    leader, dead = bench.leader(), bench.followers()[0]
    bench.look_at(leader)
    bench.instances["server"] = dead
    bench.cluster.kill(dead)
    try:
        yield
    finally:
        bench.cluster.restart(dead)
        bench.recover()


@contextmanager
def majority_dead(bench):
    """Two servers of three are dead."""
    bench.look_at(bench.leader())
    dead = bench.followers()
    for name in dead:
        bench.cluster.kill(name)
    try:
        yield
    finally:
        for name in dead:
            bench.cluster.restart(name)
        bench.recover()


@contextmanager
def follower_cut_off(bench):
    """A server answers scrapes and nobody else, while the others write."""
    bench.look_at(bench.leader())
    bench.remove_dead(False)  # on a slow machine the writes take longer than autopilot leaves it its vote
    bench.network.isolate([bench.followers()[0]], Cut.REFUSE)
    try:
        with bench.flood(at_once=8):
            bench.until("outrider:raft_lag_entries > 1200")
        yield
    finally:
        bench.network.mend()
        bench.recover()
        bench.remove_dead(True)


@contextmanager
def all_cut_off(bench):
    """Every server answers scrapes and none reaches another."""
    bench.network.cut_between_servers(Cut.REFUSE)
    try:
        yield
    finally:
        bench.network.mend()
        bench.recover()


@contextmanager
def leaders_fall(bench):
    """Three times a leader stands still for a moment, twice it is killed and started again."""
    for number in (signal.SIGSTOP, signal.SIGKILL, signal.SIGSTOP, signal.SIGKILL, signal.SIGSTOP):
        old = bench.leader()
        bench.cluster.kill(old, number)
        wait_until(lambda old=old: bench.cluster.leader() not in {None, old}, SHOWN_SECONDS_MAX, "another leader")
        if number is signal.SIGSTOP:
            bench.cluster.resume(old)
        else:
            bench.cluster.restart(old)
        bench.recover()
    yield


@contextmanager
def disks_slow(bench):
    """Every server's disk is slow, while jobs are registered without end; the clients stand still, so that none runs."""
    bench.look_at(bench.leader())
    clients = [agent.name for agent in bench.settings.client_agents if bench.cluster.pid(agent.name) is not None]
    for name in clients:
        bench.cluster.pause(name)
    for agent in bench.settings.server_agents:
        bench.disks.slow(agent.name, DISK_MILLISECONDS)
    try:
        with bench.flood(at_once=FLOOD_AT_ONCE, count=1):
            yield
    finally:
        bench.disks.mend()
        # Dead, so that they never start what was placed there meanwhile.
        for name in clients:
            bench.cluster.kill(name)
        bench.recover()


@contextmanager
def rule_broken(bench):
    """A rule fails at each evaluation."""
    rule = {"record": "outrider:broken", "expr": "up * on () up"}
    file = bench.config / "rules" / "broken.yml"
    file.write_text(yaml.safe_dump({"groups": [{"name": "broken", "rules": [rule]}]}))
    bench.reload("PROMETHEUS").raise_for_status()
    try:
        yield
    finally:
        file.unlink()
        bench.rebuild()


@contextmanager
def files_refused(bench):
    """Prometheus and Alertmanager were given files that are wrong."""
    for name, variable in (("prometheus.yml", "PROMETHEUS"), ("alertmanager.yml", "ALERTMANAGER")):
        file = bench.config / name
        file.write_text(file.read_text() + "\nno_such_field: 1\n")
        assert not bench.reload(variable).ok, f"{name} was taken"
    try:
        yield
    finally:
        bench.rebuild()
        bench.reload("ALERTMANAGER").raise_for_status()


@contextmanager
def other_prometheus_dead(bench):
    """The other Prometheus of a pair does not answer."""
    bench.rebuild(prometheus=[f"127.0.0.1:{bench.settings.prometheus_port}", NOWHERE])
    try:
        yield
    finally:
        bench.rebuild()


@contextmanager
def exporter_dead(bench):
    """The exporter beside the servers is killed."""
    bench.cluster.kill("exporter")
    try:
        yield
    finally:
        bench.cluster.restart("exporter")


@contextmanager
def nobody_notified(bench):
    """The receiver refused notifications, then Alertmanager died."""
    bench.cluster.kill("receiver")
    failed = "sum(increase(alertmanager_notifications_failed_total[5m])) > 0.5"
    for severity in ("critical", "warning"):
        bench.post_alert(severity)
    bench.until(failed)
    bench.cluster.kill("alertmanager")
    try:
        yield
    finally:
        bench.cluster.restart("receiver")
        bench.cluster.restart("alertmanager")


@contextmanager
def nothing_watches(bench):
    """Prometheus and Alertmanager are dead."""
    bench.cluster.kill("prometheus")
    bench.cluster.kill("alertmanager")
    try:
        yield
    finally:
        bench.cluster.restart("alertmanager")
        bench.cluster.restart("prometheus")


@contextmanager
def jobs_broken(bench):
    """The main task of `web` fails, and ten other jobs each have their own trouble."""
    jobs = runbook_jobs.broken()
    bench.until('outrider_job_running{exported_job="web"} unless on (exported_job) outrider_job_state_seconds')
    bench.web_breaker.touch()
    for job in jobs:
        bench.call("PUT", "jobs", Job=job)
        if "Periodic" in job:
            bench.call("PUT", f"job/{job['ID']}/periodic/force?namespace={job['Namespace']}")
    try:
        yield
    finally:
        bench.web_breaker.unlink()
        for job in bench.call("GET", f"jobs?namespace={runbook_jobs.NAMESPACE}"):
            bench.call("DELETE", f"job/{job['ID']}?namespace={job['Namespace']}")


@contextmanager
def token_revoked(bench):
    """The exporter has a token that Nomad does not know."""
    token = bench.token_file.read_text()
    bench.token_file.write_text("00000000-0000-0000-0000-000000000001")
    bench.cluster.restart("exporter")
    try:
        yield
    finally:
        bench.token_file.write_text(token)
        bench.cluster.restart("exporter")


@dataclass(frozen=True)
class Page:
    """The page of *alert* during a fault, and the titles of the checks that must show bad output.

    *about* is the job, the instance, or a key of the bench's `instances`. If the page *is_due*, the condition of its alert
    must be true; the drill proves the alerts that wait longer.
    """

    alert: str
    shows: tuple[str, ...]
    about: str = ""
    is_due: bool = True


def _job(alert, name, *shows):
    return Page(alert, shows, name, is_due=False)


@dataclass(frozen=True)
class Fault:
    """Something that is done to the cluster for as long as a context lasts. `make test-slow` makes the quick ones."""

    make: Callable[[Any], Any]
    pages: tuple[Page, ...]
    is_quick: bool = False

    @property
    def name(self):
        """The name of the fault."""
        return self.make.__name__


_EVENTS, _LOGS, _COMMITS = "Task events", "Task logs", "Commit latency"
_UNSCRAPED = "Servers that Prometheus cannot scrape"
_CERTIFICATES = ("Certificates that expire soon", "CA certificates that expire soon")
_NOTIFICATIONS = "OutriderNotificationsFailing"

# fmt: off
FAULTS = (
    Fault(jobs_broken, is_quick=True, pages=(
        _job("NomadJobDown", "web", "Most likely cause", "Groups that are down", "Status of the job", _EVENTS, _LOGS),
        _job("NomadJobCrashLooping", "web", "Failing tasks"),
        _job("NomadJobServiceFailing", "checkout", "Failing services", "Health checks"),
        _job("NomadJobAtMaximum", "checkout", "Time at the maximum"),
        _job("NomadJobSidecarDown", "cart", "Sidecars that are down", _EVENTS, _LOGS),
        _job("NomadJobAllocationsMissing", "search", "Missing allocations", "Status of the job"),
        _job("NomadAllocationNotStarting", "mail", "Waiting time", _EVENTS),
        _job("NomadDeploymentFailed", "orders", "Deployment", "Task events of the failed version", _LOGS),
        _job("NomadDeploymentStuck", "prices", "Deployment", "Latest deployment"),
        _job("NomadSystemJobMissing", "logs", "Missing allocations", "Task events of a failed allocation", _LOGS),
        _job("NomadBatchJobFailed", "report", "Failed runs", "Status of the failed run", "Task events of the run", _LOGS),
        _job("NomadBatchJobNotStarting", "import", "Waiting runs", "Status of the waiting run"),
        _job("NomadBatchJobSlow", "export", "Duration of the run", "Unfinished run", _LOGS),
        _job("NomadPeriodicJobBlocked", "export", "Blocking run"),
        _job("NomadPeriodicJobMissed", "export", "Earlier runs"),
        Page("NomadEvaluationsBlocked", ("Blocked jobs", "Placement failures")),
    )),
    # Before a client is ineligible: for five minutes afterwards, its end is taken for planned.
    Fault(clients_dead, (
        Page("NomadManyClientsDown", ("Clients that Prometheus cannot scrape", "Clients", "Blocked evaluations")),
        Page("NomadClientDown", ("Metrics of the agent",), "client-3", is_due=False),  # The page covers it.
        Page("NomadZoneDown", ("Agents that Prometheus cannot scrape",), is_due=False),
    )),
    Fault(follower_dead, (
        Page("NomadQuorumAtRisk", (_UNSCRAPED, "Failures tolerated")),
        Page("NomadServerDown", ("Metrics of the agent", "Gossip members"), "server"),
    )),
    Fault(majority_dead, (Page("NomadQuorumLost", (_UNSCRAPED, "Raft peers")),)),
    Fault(all_cut_off, (Page("NomadNoLeader", ("Raft peers", "Failed elections")),)),
    Fault(gossip_cut, (
        Page("NomadMemberFailed", ("Gossip members", "Servers that reported a failure"), is_due=False),
        Page("NomadMemberFlapping", ("Servers that saw a member return",), is_due=False),
    )),
    # Long before the slow disks: its hundreds of quick schedulings count for a minute in the mean.
    Fault(follower_cut_off, (
        Page("NomadServerUnhealthy", ("Server health", "Last contact with the followers")),
        Page("NomadFollowerLagging", ("Raft lag",)),
    )),
    Fault(plans_rejected, (
        Page("NomadPlanRejections", ("Rejections by client",), is_due=False),
        Page("NomadNoRoomForLostClient", ("Eligibility of the clients",), is_due=False),
    )),
    Fault(unseen_and_stale, (
        Page("NomadHeartbeatsMissed", ("Missed heartbeats", "Clients"), is_due=False),  # `serve` names the client.
        Page("NomadClientDown", (), "client-3"),
        Page("NomadMetricsFrozen", ("Changes that Prometheus sees", "Changes between two requests"), "server"),
        Page("NomadFileDescriptorsLow", ("Share of descriptors in use",), "client-1"),
    )),
    Fault(drain_stuck, (
        Page("NomadDrainStuck", ("Draining clients", "Allocations on the draining client")),
        Page("NomadClientIneligible", ("Eligibility of the clients", "Events of the client"), "client"),
    )),
    Fault(too_many_series, (Page("NomadScrapeSlow", ("Scrape duration", "Number of series"), "server"),)),
    Fault(eight_expected, (
        Page("NomadServerCountUnwise", ("Expected servers",)), Page("NomadClusterShrunk", ("Missing servers",)),
    )),
    Fault(one_expected, (Page("NomadExpectedServersOutdated", ("Surplus servers",)),)),
    Fault(second_cluster, (
        Page("NomadTwoLeaders", ("Leaders", "Surplus servers")),
        Page("NomadCertificateAlmostExpired", _CERTIFICATES),
        Page("NomadCertificateExpiring", _CERTIFICATES),
    )),
    Fault(metrics_off, (Page("NomadMetricsMissing", ("Scrapes of the servers", "Scrape errors")),)),
    Fault(no_targets, (Page("NomadMetricsMissing", ("Scrapes of the servers",)),)),
    Fault(leaders_fall, (
        Page("NomadLeaderFlapping", ("Server restarts",)),
        Page("NomadLeaseLost", ("Lost leases", "Servers that lost the lease")),
    )),
    Fault(disks_slow, (
        Page("NomadCommitSlow", (_COMMITS, "Disk latency of the followers")),
        Page("NomadRaftSaturated", ("Busy share of the Raft threads",)),
        Page("NomadSchedulingSlow", ("Scheduling time", "Pending evaluations")),
        Page("NomadEvaluationBacklog", ("Queue length",)),
        Page("NomadEvaluationsStuck", ("Evaluations in progress",), is_due=False),
    )),
    Fault(rule_broken, (Page("OutriderRulesFailing", ("Failed rule evaluations", "Errors of the rules")),)),
    Fault(files_refused, (Page("OutriderConfigRejected", ("Last reload",)),)),
    Fault(other_prometheus_dead, (
        Page("OutriderPrometheusDown", ("Readiness of the process", "Scrapes of the Prometheus servers"), NOWHERE),
    )),
    Fault(token_revoked, (
        Page("OutriderJobsUnwatched", ("Why serve cannot read the jobs", "Requests that Nomad denies")),
    )),
    Fault(exporter_dead, is_quick=True, pages=(
        Page("OutriderExporterDown", ("Scrapes of serve", "Health of serve")),
    )),
    Fault(nobody_notified, (
        Page(_NOTIFICATIONS, ("Failures from Alertmanager to receivers",), "alertmanager"),
        Page(_NOTIFICATIONS, ("Failures from Prometheus to Alertmanager",), "prometheus"),
        Page("OutriderAlertmanagerDown", ("Scrapes of the Alertmanagers", "Readiness of the process")),
    )),
    Fault(nothing_watches, (
        Page("Watchdog", ("Watchdog in Prometheus", "Watchdog in Alertmanager"), is_due=False),
        Page("OutriderPrometheusUnavailable", ("Fresh samples in Prometheus",), is_due=False),
    )),
)
"""In the order in which they are made."""
# fmt: on
