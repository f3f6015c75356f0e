"""A stage of local processes: a monitored cluster with network relays, on which every fault can be undone."""

import math
import os
import random
import resource
import shutil
import signal
import uuid
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path

from alert_rules.choices.settings import RuleSettings, Times
from compose.lab.local.cluster import LocalCluster, LocalError
from compose.lab.local.settings import (
    LOOPBACK,
    PORTS_PER_AGENT,
    LocalAgent,
    LocalRole,
    LocalSettings,
    default_agent_command,
    server_config,
)
from compose.lab.local.tls import api_of
from compose.settings.file import load_settings
from compose.tools import TOOLS_FOLDER
from telemetry.apis.nomad_api import ApiFailure
from telemetry.shared.clock import Clock
from telemetry.shared.whole_files import File, write_files
from tests.drill.autopilot import Autopilot
from tests.drill.certificates import Certificates
from tests.drill.disks import Disks
from tests.drill.fault import WITH_EXPORTER, Setup, Stage, Unable
from tests.drill.fleet import PROCESSES, Fleet
from tests.drill.host import SmallDisk, chroot_files
from tests.drill.jobs import DATACENTERS, TIMEOUT_SECONDS, Jobs, job
from tests.drill.links import Cut
from tests.drill.network import Network
from tests.drill.nodes import Nodes
from tests.drill.observe import Observer, RecordTail
from tests.drill.pause import Pause
from tests.drill.runner import Watched
from tests.drill.stacks.layout import ALERTMANAGER, STORAGE
from tests.drill.stacks.running import RunningStack, layouts, wait_watching, watched_by
from tests.drill.stacks.table import Stack
from tests.drill.stand_ins import StandIns
from tests.drill.watching import Watching

READY_SECONDS = 180.0
"""Timeout for a new or healed cluster to be ready. It is generous, because several may start at once."""
_LEADER_SECONDS = 30.0
_END_SECONDS = 20.0
_MACHINE_SECONDS = 8.0
"""The simulated boot time of a new machine."""
_FAR_SERVERS = 3
_FLEET = 1_000
_WORK = 3
"""The number of tasks in the baseline job, which always runs."""
NO_MEMORY_LIMIT = "GOMEMLIMIT=off"
"""An argument in a server's command that a fault can replace."""


@dataclass(frozen=True, slots=True, kw_only=True)
class StageSettings:
    """The settings of a stage. *ports* is the first of `ports.BLOCK` free ports."""

    directory: Path
    ports: int
    servers: int
    clients: int
    times: Times
    resend_delay_seconds: float | None = None
    setup: Setup = Setup.PLAIN
    tools: Path = TOOLS_FOLDER
    agent_command: tuple[str, ...] = ()
    nomad: Path | None = None
    """The path of a real Nomad binary to run for every agent."""
    older_nomad: Path | None = None
    """An older version, from which agents are upgraded to *nomad*."""
    stacks: tuple[Stack, ...] = ()
    """If set, these stacks replace the cluster's own Prometheus, and `outrider serve` always runs."""
    stack_ports: int = 0
    """The first of `ports.BLOCK` free ports for the stacks."""
    has_serve: bool = False
    """Whether to run `outrider serve` and turn ACLs on, even if the setup needs neither."""
    rules: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    """Settings for `rules` in outrider.yaml."""
    keep: bool = False
    ended: Callable[[], None] = lambda: None
    """Called once the stage's ports are free."""


class LocalStage(Watched):
    """A cluster of processes with its network, monitoring and observer. Use it between `open` and `close`.

    Closing stops only its own processes, releases its ports, and removes its folder unless the settings keep it.
    """

    def __init__(self, settings: StageSettings, rng: random.Random, pause: Pause, clock: Clock) -> None:
        self.settings = settings
        self.setup = settings.setup
        self.directory = settings.directory
        self.rng = rng
        self._pause = pause
        self._changed: dict[str, bool] = {}
        self._broken: set[str] = set()
        self._disks = Disks(settings.directory / "disks")
        self.small_disk = SmallDisk(settings.directory / "data" / "small")
        self._needed = settings.directory / "needed-by-web"
        plain = _plain_settings(settings)
        self._stand_ins = StandIns() if settings.setup is Setup.STAND_INS else None
        if self._stand_ins is not None:
            plain = replace(plain, vault_url=self._stand_ins.vault.url, docker_socket=self._stand_ins.docker.path)
        agents_end = settings.ports + PORTS_PER_AGENT * len(plain.agents)
        self.network = Network(plain, agents_end, self._pids)
        routes = self.network.routes
        complete = replace(plain, rpc_routes=routes.rpc, scrape_routes=routes.scrapes, launchers=self._launchers(plain))
        self.cluster = LocalCluster(watched_by(settings.stacks, complete, settings.stack_ports), clock, pause)
        self.stacks = [
            RunningStack(each, pause, clock) for each in layouts(settings.stacks, complete, settings.stack_ports)
        ]
        self.fleet = Fleet(
            _FLEET if settings.setup is Setup.FLEET else 0,
            [f"{LOOPBACK}:{port}" for port in routes.rpc.values()],
            range(self.network.ports_end, self.network.ports_end + PROCESSES),
        )
        self._watching = Watching(self.cluster)
        apis = [api_of(self.cluster.settings, server, TIMEOUT_SECONDS) for server in complete.server_agents]
        self.jobs = Jobs(apis)
        self.nodes = Nodes(apis)
        self.autopilot = Autopilot(apis)
        self.certificates = Certificates(self.cluster, pause.until, clock)
        self.observer = Observer(self.prometheus_url, RecordTail(self.cluster.record), clock)

    # --- life cycle -----------------------------------------------------------------------------------------------

    def open(self) -> None:
        """Start everything, and return once the cluster is healthy and monitored.

        Raises LocalError, Unable, OSError for a port in use, or any error from a wait. Nothing is left running then.
        """
        if self.settings.setup is Setup.OLDER and None in {self.settings.nomad, self.settings.older_nomad}:
            raise Unable("this fault takes two versions of a real Nomad: --nomad PATH --upgrade-from PATH")
        if self.settings.setup is Setup.FLEET and self.settings.nomad is not None:
            raise Unable("simulated clients speak only the RPC of Outrider's agent")
        if self.settings.setup is Setup.EXEC and os.geteuid() != 0:
            raise Unable("Nomad's exec driver needs root")
        if self.settings.setup is Setup.DISKS:
            self._disks.prepare()
        try:
            if (token_file := self.cluster.settings.exporter_token_file) is not None:
                write_files([File(token_file, self.cluster.settings.acl_token, mode=0o600)])
            self.network.start()
            self.cluster.start()
            for stack in self.stacks:
                stack.start()
            if self.settings.setup is Setup.LIMITS:
                self.small_disk.mount()
            self.cluster.wait_ready(READY_SECONDS)
            self._register_work()
            if self.settings.setup is Setup.FLEET:
                self.fleet.start()
                self.wait_for_fleet()
                self.watching.with_clients(self.fleet.ports)
            if self.stacks:
                wait_watching(self.stacks)
            else:
                self.observer.start()
        except BaseException:
            self.close()
            raise

    def _register_work(self) -> None:
        """Register the baseline job. Retry, because the first leader may lose leadership on a busy machine."""
        self.mend_work()
        script = f"while test -e '{self._needed}'; do sleep 1; done; echo 'no {self._needed}' >&2; exit 3"
        failures: list[ApiFailure] = []

        def is_taken() -> bool:
            try:
                self.jobs.register(job("web", count=_WORK, command=("/bin/sh", "-c", script)))
            except ApiFailure as error:
                failures.append(error)
                return False
            return True

        if not self._pause.until(is_taken, _LEADER_SECONDS):
            raise LocalError(f"no server takes a job for {_LEADER_SECONDS:.0f} s: {failures[-1]}")

    def close(self) -> None:
        """Stop everything; idempotent."""
        self.observer.stop()
        for stack in self.stacks:
            stack.stop()
        self.fleet.kill()
        with suppress(LocalError):
            self.cluster.stop()
        self.network.stop()
        self._watching.close()
        if self._stand_ins is not None:
            self._stand_ins.close()
        if not self.settings.keep:
            shutil.rmtree(self.directory, ignore_errors=True)
        self.settings.ended()

    def wait_well(self) -> None:
        """Return once there is a leader, every client is ready, every agent is scraped and alerts find Alertmanager."""
        self.cluster.wait_ready(READY_SECONDS)
        if self.setup is Setup.FLEET:
            self.wait_for_fleet()

    def wait_for_fleet(self) -> None:
        """Wait until the servers list exactly the running clients as ready; raises LocalError on a timeout."""
        alive = self.fleet.alive | set(self.clients)

        def is_known() -> bool:
            self.wait(1.0)  # the list is long
            return self.cluster.probes.ready_clients() == alive

        if not self.until(is_known, READY_SECONDS):
            raise LocalError(f"after {READY_SECONDS:.0f} s the ready clients are not the {len(alive)} that run")

    def renew_watchers(self) -> None:
        """Restart Prometheus and Alertmanager without any data."""
        watchers = (LocalRole.PROMETHEUS.value, LocalRole.ALERTMANAGER.value)
        self.terminate(*watchers)
        for name in watchers:
            shutil.rmtree(self.directory / "data" / name)
        self.revive()

    def restore(self) -> None:
        """Undo any remaining effects of a fault. Does nothing on an unchanged stage."""
        self.mend()
        self.mend_disks()
        self.mend_work()
        self.resume()
        self.revive()
        self.reconfigure_all()
        self.autopilot.give_back()
        self.certificates.give_back()

    def rule_settings(self) -> RuleSettings:
        """Return the settings that the stage's rules are generated from."""
        return load_settings(self.directory / "outrider.yaml").rules

    # --- members --------------------------------------------------------------------------------------------------

    @property
    def watching(self) -> Watching:
        """The configuration of the stage's Prometheus; raises Unable if stacks monitor the stage instead."""
        if self.stacks:
            raise Unable("this fault changes the configuration of one Prometheus: try it without --stack")
        return self._watching

    @property
    def prometheus_url(self) -> str:
        """The URL of Prometheus. With stacks, the last stack is used."""
        if self.stacks:
            return self.stacks[-1].layout.url(STORAGE)
        return f"http://{LOOPBACK}:{self.cluster.settings.prometheus_port}"

    @property
    def alertmanager_url(self) -> str:
        """The URL of Alertmanager. With stacks, the last stack is used."""
        if self.stacks:
            return self.stacks[-1].layout.url(ALERTMANAGER)
        return f"http://{LOOPBACK}:{self.cluster.settings.alertmanager_port}"

    @property
    def servers(self) -> tuple[str, ...]:
        """The servers of the first region."""
        return tuple(agent.name for agent in self.cluster.settings.server_agents)

    @property
    def clients(self) -> tuple[str, ...]:
        """The clients."""
        return tuple(agent.name for agent in self.cluster.settings.client_agents)

    @property
    def far_servers(self) -> tuple[str, ...]:
        """The servers of the second region; none unless the setup has one."""
        settings = self.cluster.settings
        return tuple(agent.name for agent in settings.servers_of(settings.far_region))

    @property
    def stand_ins(self) -> StandIns:
        """Its Docker daemon and its Vault; raises Unable unless the setup has them."""
        if self._stand_ins is None:
            raise Unable("this cluster has no stand-ins for Docker and Vault")
        return self._stand_ins

    def in_zone(self, zone: str) -> tuple[str, ...]:
        """Return the agents of a datacenter, servers first."""
        return tuple(agent.name for agent in self.cluster.settings.agents if agent.datacenter == zone)

    def leader(self) -> str:
        """Return the server that leads; raises LocalError when there is none for half a minute."""
        found = self._pause.until(self.cluster.leader, _LEADER_SECONDS)
        if found is None:
            raise LocalError(f"no server leads for {_LEADER_SECONDS:.0f} s: see {self.directory}/logs")
        return found

    # --- operations -----------------------------------------------------------------------------------------------

    def wait(self, seconds: float) -> None:
        """Wait for *seconds*."""
        self._pause(seconds)

    def until(self, condition: Callable[[], bool], seconds: float) -> bool:
        """Wait up to *seconds* for *condition*, and return whether it was met."""
        return bool(self._pause.until(condition, seconds))

    def kill(self, *names: str) -> None:
        """Send SIGKILL to all *names* at once."""
        self._send(names, signal.SIGKILL)

    def terminate(self, *names: str) -> None:
        """Send SIGTERM, and return once they have ended."""
        self._end(names, signal.SIGTERM)

    def leave(self, *names: str) -> None:
        """Let agents leave their cluster, and return once they have ended."""
        self._end(names, signal.SIGINT)

    def revive(self) -> None:
        """Restart every dead process with its existing data."""
        for name in self.cluster.settings.ports:
            if self.cluster.pid(name) is None:
                self.cluster.restart(name)
        for stack in self.stacks:
            stack.revive()

    def pause(self, *names: str) -> None:
        """Send SIGSTOP."""
        self._send(names, signal.SIGSTOP)

    def resume(self) -> None:
        """Send SIGCONT to all live processes. It has no effect on those that are not paused."""
        for name in self.cluster.settings.ports:
            if self.cluster.pid(name) is not None:
                self.cluster.resume(name)
        for stack in self.stacks:
            stack.resume()

    def stop_writes(self) -> None:
        """Block all writes to the storage, until `mend` and `revive`."""
        if not self.stacks:
            raise Unable("this fault is for remote write: try it with --stack victoriametrics")
        for stack in self.stacks:
            stack.stop_writes()

    def isolate(self, *names: str) -> None:
        """Cut each of *names* from every other server and from all clients: a cable pulled out."""
        self.network.isolate(names, Cut.BLACKHOLE)

    def unplug(self, *names: str) -> None:
        """Cut *names* from everybody, Prometheus included."""
        self.isolate(*names)
        self.cut_scrapes(*names)
        for stack in self.stacks:
            stack.cut_hosts(names)

    def cut_one_way(self, senders: Iterable[str], receivers: Iterable[str]) -> None:
        """Blackhole the connections that *senders* open to *receivers*."""
        self.network.cut_one_way(senders, receivers, Cut.BLACKHOLE)

    def cut_gossip(self, *names: str) -> None:
        """Block gossip between *names* and the other servers. Raft and RPC keep working."""
        self.network.cut_gossip(names, Cut.BLACKHOLE)

    def cut_scrapes(self, *names: str) -> None:
        """Block Prometheus's scrapes of the agents."""
        self.network.cut_scrapes(names, Cut.BLACKHOLE)

    def mend(self) -> None:
        """Make every connection possible again."""
        self.network.mend()
        for stack in self.stacks:
            stack.mend()

    def slow_disk(self, name: str, milliseconds: int) -> None:
        """Delay each fsync of *name*, until `mend_disks`."""
        self._disks.slow(name, milliseconds)

    def fill_disk(self, name: str) -> None:
        """Make the disk of *name* appear full, until `mend_disks`."""
        self._disks.fill(name)

    def mend_disks(self) -> None:
        """Restore the speed and free space of every disk."""
        self._disks.mend()
        while self._broken:
            name = self._broken.pop()
            # Our agent exits on a broken disk, but a real Nomad keeps running.
            if self.cluster.pid(name) is not None:
                self._limit_to_most(name, resource.RLIMIT_FSIZE)

    def break_disk(self, name: str) -> None:
        """Simulate a failed disk until `mend_disks`: no file of *name* can grow, including its log."""
        self._broken.add(name)
        self._limit(name, resource.RLIMIT_FSIZE, 1)

    def break_work(self) -> None:
        """Make the baseline job fail, until `mend_work`."""
        self._needed.unlink()

    def mend_work(self) -> None:
        """Let the baseline job run again."""
        self._needed.touch()

    def use_up_descriptors(self, name: str, share: float) -> None:
        """Lower the open file limit of *name*, so that it is using *share* of the limit."""
        pid = self._pid(name)
        opened = len(list(Path(f"/proc/{pid}/fd").iterdir()))
        self._limit(name, resource.RLIMIT_NOFILE, math.ceil(opened / share))

    def give_descriptors(self, name: str) -> None:
        """Raise the open file limit of *name* to the hard limit."""
        self._limit_to_most(name, resource.RLIMIT_NOFILE)

    def upgrade(self, name: str) -> None:
        """Restart an agent with the newer Nomad version and its existing data."""
        self.cluster.restart(name, self.settings.nomad)

    def replace_machine(self, name: str) -> None:
        """Make the server *name* leave, and start a server with a new name and no data at the same address.

        The Prometheus target is renamed, as an operator or service discovery would do.
        """
        self.leave(name)
        self.autopilot.forget(f"{name}.{self.cluster.settings.region}")
        fresh = f"{name}-new"
        shutil.rmtree(self.directory / "data" / name)
        text = server_config(self.cluster.settings, self._agent(name), name=fresh)
        (self.directory / "agents" / f"{name}.hcl").write_text(text, "utf-8")
        self.wait(_MACHINE_SECONDS)
        self.cluster.restart(name)
        self.watching.rename(name, fresh)

    def reconfigure(self, name: str, *, prometheus_metrics: bool = True, schedules: bool = True) -> None:
        """Start the server *name* again with another configuration."""
        text = server_config(
            self.cluster.settings, self._agent(name), prometheus_metrics=prometheus_metrics, schedules=schedules
        )
        (self.directory / "agents" / f"{name}.hcl").write_text(text, "utf-8")
        self.cluster.restart(name)
        self._changed[name] = not (prometheus_metrics and schedules)

    def reconfigure_all(self) -> None:
        """Restore the configuration of each changed server, one at a time, with the leader last."""
        changed = [name for name, is_changed in self._changed.items() if is_changed]
        leader = self.leader() if changed else ""
        for name in sorted(changed, key=lambda name: name == leader):
            self.reconfigure(name)
            self.leader()

    # --- helpers --------------------------------------------------------------------------------------------------

    def _send(self, names: Sequence[str], number: signal.Signals) -> None:
        """Send a signal to processes. The scraper on an agent's host gets it too."""
        if any(name not in self.cluster.settings.ports for name in names):
            raise Unable("this fault stops one Prometheus or Alertmanager: try it without --stack")
        for name in names:
            self.cluster.kill(name, number)
            for stack in self.stacks:
                stack.send(name, number)

    def _end(self, names: Iterable[str], number: signal.Signals) -> None:
        ending = tuple(names)
        self._send(ending, number)
        if not self._pause.until(lambda: all(self.cluster.pid(name) is None for name in ending), _END_SECONDS):
            raise LocalError(f"{', '.join(ending)} did not end within {_END_SECONDS:.0f} s after {number.name}")

    def _limit(self, name: str, what: int, value: int) -> None:
        pid = self._pid(name)
        _, hard = resource.prlimit(pid, what)
        resource.prlimit(pid, what, (value, hard))

    def _limit_to_most(self, name: str, what: int) -> None:
        _, hard = resource.prlimit(self._pid(name), what)
        self._limit(name, what, hard)

    def _pid(self, name: str) -> int:
        pid = self.cluster.pid(name)
        if pid is None:
            raise LocalError(f"{name} does not run")
        return pid

    def _launchers(self, plain: LocalSettings) -> dict[str, tuple[str, ...]]:
        if self.setup is Setup.DISKS:
            return self._disks.launchers(agent.name for agent in plain.server_agents)
        if self.setup is Setup.LIMITS:
            return {plain.client_agents[0].name: self.small_disk.launcher}
        if self.setup is Setup.STAND_INS:
            return {agent.name: ("env", NO_MEMORY_LIMIT) for agent in plain.server_agents}
        return {}

    def _pids(self) -> dict[str, int]:
        # Look up the cluster lazily, because the network is created first.
        return self.cluster.agent_pids()

    def _agent(self, name: str) -> LocalAgent:
        return next(agent for agent in self.cluster.settings.agents if agent.name == name)


def local(stage: Stage) -> LocalStage:
    """Return *stage* as a LocalStage; raises Unable for another kind."""
    if not isinstance(stage, LocalStage):
        raise Unable("this fault is made on local processes alone: try it without --via")
    return stage


def _plain_settings(settings: StageSettings) -> LocalSettings:
    times = settings.times
    has_token = settings.has_serve or settings.setup in {Setup.SERVED, Setup.TEST_JOB_ACLS}
    return LocalSettings(
        directory=settings.directory,
        tools=settings.tools,
        cluster="drill",
        zones=DATACENTERS,
        servers=settings.servers,
        clients=0 if settings.setup is Setup.BOTH_ROLES else settings.clients,
        servers_are_clients=settings.setup is Setup.BOTH_ROLES,
        far_servers=_FAR_SERVERS if settings.setup in {Setup.TWO_REGIONS, Setup.SHARED_ACLS} else 0,
        acl_token=str(uuid.uuid4()) if has_token or settings.setup is Setup.SHARED_ACLS else "",
        labels_zones=settings.setup is Setup.ZONES,
        port_base=settings.ports,
        # An agent has ten ports and uses four.
        prometheus_port=settings.ports + 4,
        alertmanager_port=settings.ports + 5,
        receiver_port=settings.ports + 6,
        exporter_token_file=settings.directory / "token" if has_token else None,
        exporter_port=settings.ports + 7 if has_token or settings.stacks or settings.setup in WITH_EXPORTER else None,
        has_test_job=settings.setup in {Setup.TEST_JOB, Setup.TEST_JOB_ACLS},
        chroot_files=chroot_files() if settings.setup in {Setup.EXEC, Setup.LIMITS} else {},
        scrape_interval_seconds=times.scrape_interval_seconds,
        evaluation_interval_seconds=times.evaluation_interval_seconds,
        group_wait_seconds=times.group_wait_seconds,
        group_interval_seconds=times.group_interval_seconds,
        resend_delay_seconds=settings.resend_delay_seconds,
        tls=settings.setup is Setup.TLS,
        more_settings={"rules": settings.rules} if settings.rules else {},
        leave_on_interrupt=True,
        agent_command=settings.agent_command or default_agent_command(),
        nomad=settings.older_nomad if settings.setup is Setup.OLDER else settings.nomad,
    )
