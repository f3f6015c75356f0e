"""The committed mixin alone, in a plain Prometheus at 15 s scrapes: `python -m tests.integration.mixin_proof [NOMAD]`.

Without the path of a Nomad, the cluster runs Outrider's agent. An alert counts once Alertmanager lists it as not inhibited.
"""

import json
import shutil
import sys
import tempfile
import time
import uuid
from contextlib import contextmanager
from pathlib import Path

import yaml

from tests.drill.links import Cut
from tests.harness.cluster import behind_relays, local_settings, watched
from tests.harness.monitoring import run_alertmanager, run_prometheus
from tests.harness.versions import versions_line
from tests.tools import ROOT, find

MIXIN = ROOT / "compose/generated/mixin"
WITHIN = {"NomadQuorumLost": 110, "NomadNoLeader": 150, "NomadQuorumAtRisk": 180}
"""The times of docs/start/mixin.md."""
ENDS_WITHIN = 270
FIRST_MINUTES_SECONDS = 200
"""A new Prometheus reports no outage for three minutes, so silence proves nothing before."""
GROUP_WAIT_SECONDS = 5
OF_A_BUSY_MACHINE = {"NomadCommitSlow", "NomadRaftSaturated", "NomadLeaseLost", "NomadLeaderFlapping"}


class Pager:
    """Reads what Alertmanager would send."""

    def __init__(self, alertmanager, set_up):
        self._set_up = set_up
        self._alertmanager = alertmanager
        self._since = {}

    def open(self):
        listed = json.loads(self._alertmanager.get("/api/v2/alerts?inhibited=false"))
        names = {alert["labels"]["alertname"] for alert in listed} - OF_A_BUSY_MACHINE
        now = time.monotonic()
        self._since = {name: self._since.get(name, now) for name in names}
        return {name for name, since in self._since.items() if now - since >= GROUP_WAIT_SECONDS}

    def wait(self, what, seconds, is_done, allowed):
        """Fail if an alert arrives that is not *allowed*, or if *is_done* does not accept the open ones in time."""
        began = time.monotonic()
        while not is_done(names := self.open()):
            assert names <= allowed, f"{what}: {sorted(names - allowed)} arrived"
            assert time.monotonic() - began < seconds, f"{what}: not within {seconds} s; open: {sorted(names)}"
            time.sleep(1)
        assert names <= allowed, f"{what}: {sorted(names - allowed)} arrived"
        print(f"{self._set_up}, {what}: {time.monotonic() - began:.0f} s", flush=True)

    def quiet(self, what, seconds):
        end = time.monotonic() + seconds
        self.wait(what, seconds + 10, lambda _: time.monotonic() >= end, set())

    def gets(self, alert, *earlier, later=0):
        self.wait(alert, WITHIN[alert] + later, lambda names: alert in names, {alert, *earlier})

    def keeps(self, alert, seconds):
        end = time.monotonic() + seconds

        def has_lasted(names):
            assert alert in names, f"{alert} resolved during the outage"
            return time.monotonic() >= end

        self.wait(f"{alert} stays open", seconds + 10, has_lasted, {alert})

    def ends(self, alert):
        self.wait(f"the end of {alert}", ENDS_WITHIN, lambda _: not self._since, {alert})


def static_config(settings):
    """Return the committed example with the cluster's addresses."""
    config = yaml.safe_load((MIXIN / "prometheus.yml").read_text())
    for group in config["scrape_configs"][0]["static_configs"]:
        agents = settings.server_agents if group["labels"]["role"] == "server" else settings.client_agents
        group["targets"] = [f"127.0.0.1:{agent.http}" for agent in agents]
    return config


def prometheus_file(folder, config, alertmanager):
    config["global"] = {"scrape_interval": "15s"}
    config["alerting"] = {"alertmanagers": [{"static_configs": [{"targets": [f"127.0.0.1:{alertmanager.port}"]}]}]}
    shutil.copy(MIXIN / "nomad.rules.yml", folder)
    (folder / "prometheus.yml").write_text(json.dumps(config))
    return folder / "prometheus.yml"


def alertmanager_file(folder):
    config = yaml.safe_load((MIXIN / "alertmanager.yml").read_text())
    config |= {"route": {"receiver": "nobody"}, "receivers": [{"name": "nobody"}]}
    (folder / "alertmanager.yml").write_text(json.dumps(config))
    return folder / "alertmanager.yml"


@contextmanager
def monitored(folder, config, set_up):
    """Run Prometheus with *config* and the mixin, and yield the `Pager` of its Alertmanager."""
    with (
        run_alertmanager(find("alertmanager")[-1].path, alertmanager_file(folder), folder / "a") as alertmanager,
        run_prometheus(
            find("prometheus")[-1].path, prometheus_file(folder, config, alertmanager), folder / "p"
        ) as prometheus,
    ):
        print(versions_line(f"127.0.0.1:{prometheus.port}", f"127.0.0.1:{alertmanager.port}"), flush=True)
        yield Pager(alertmanager, set_up)


def make_faults(cluster, network, pager):
    servers = [agent.name for agent in cluster.settings.server_agents]
    pager.quiet("silence in health", FIRST_MINUTES_SECONDS)
    for name in servers:
        cluster.kill(name)
        pager.quiet(f"silence while {name} restarts", 5)
        cluster.restart(name)
        cluster.wait_ready()
        pager.quiet(f"silence after the restart of {name}", 15)
    pager.quiet("silence after the rolling restart", 140)

    network.cut_between_servers(Cut.REFUSE)
    pager.gets("NomadNoLeader")
    network.mend()
    pager.ends("NomadNoLeader")

    cluster.kill(servers[0])
    pager.gets("NomadQuorumAtRisk")
    cluster.kill(servers[1])
    pager.gets("NomadQuorumLost", "NomadQuorumAtRisk")
    cluster.restart(servers[0])
    cluster.restart(servers[1])
    pager.ends("NomadQuorumLost")


def main(nomad=None):
    with tempfile.TemporaryDirectory(prefix="mixin-") as scratch:
        folder = Path(scratch)
        of_nomad = {"nomad": Path(nomad), "acl_token": str(uuid.uuid4())} if nomad else {}
        chosen = local_settings(folder / "cluster", has_watchers=False, **of_nomad)
        settings, network = behind_relays(chosen, lambda: cluster.agent_pids())  # noqa: PLW0108 - the cluster comes later
        set_up = "listed Nomad" if nomad else "listed agent"
        with network, watched(settings) as cluster, monitored(folder, static_config(settings), set_up) as pager:
            make_faults(cluster, network, pager)


if __name__ == "__main__":
    main(*sys.argv[1:2])
