"""The stage as a whole region: three zones, spare clients that come and go, and two `outrider serve` processes."""

import shutil
import signal
import subprocess
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager
from dataclasses import replace

from compose.lab.local.cluster import LocalError
from compose.lab.local.settings import CLIENTS_MAX, LOOPBACK, LocalRole, LocalSettings
from telemetry.apis.nomad_api import ApiSettings
from telemetry.shared.clock import Clock
from tests.drill.pause import Pause
from tests.drill.randomized.consul import Consul, ConsulPorts
from tests.drill.randomized.firewall import Caller
from tests.drill.randomized.phone import serve_options
from tests.drill.randomized.record import CLIENTS, SERVES, ZONES, Host, Story
from tests.drill.randomized.stage import EXPORTER, Stage, StageSettings
from tests.drill.stacks.layout import ALERTMANAGER

_FIRST_SPARES = 3
"""The initial number of spare clients. One spare is killed before the monitoring starts."""
_WAIT_SECONDS = 400.0
"""After an election, Nomad takes five minutes to list a dead client as down."""


class Region(Stage):
    """Starts in three parts: `open`, `start_clients` and `start_monitoring`. `EXPORTER` names both serve processes."""

    def __init__(self, settings: StageSettings, pause: Pause, clock: Clock) -> None:
        super().__init__(settings, pause, clock)
        self.local = self._cluster.settings
        self.hosts = tuple(Host(each.name, each.datacenter, each.name in self.servers) for each in self.local.agents)
        self.webhooks = {stack.name: stack.layout.record for stack in self.stacks} or {"": self._cluster.record}
        """The file in which each stack's webhook receiver records."""
        self.serves = {
            name: ApiSettings(address=f"http://{LOOPBACK}:{port}", token=self._token)
            for name, port in self.local.exporters.items()
        }
        self.spares: list[str] = []
        """The clients without jobs that were started and not terminated, oldest first."""
        self._unused = [each.name for each in self.local.client_agents if each.name not in CLIENTS]
        self._terminated: list[str] = []
        program, ports = settings.consul, ConsulPorts(settings.ports)
        self.consul = Consul(program, self.local.directory / "consul", ports, pause, clock) if program else None

    def _local_settings(self) -> LocalSettings:
        local = replace(
            super()._local_settings(),
            clients=CLIENTS_MAX,
            zones=ZONES,
            labels_zones=True,
            discovers_clients=True,
            # An unused port in the second agent's port block.
            second_exporter_port=self._settings.ports + 17,
        )
        if self._settings.is_standalone:
            options = serve_options(local.receiver_port)
            local = replace(local, second_exporter_port=None, has_watchers=False, notify_options=options)
        if stand_ins := self._settings.stand_ins:
            # Cascades break the same jobs every few minutes. A page about flapping would stay open through all of them.
            steady = {"rules": {"NomadJobDown": {"steady": "0s"}}}
            local = replace(
                local, vault_url=stand_ins.vault.url, docker_socket=stand_ins.docker.path, more_settings=steady
            )
        if self._settings.consul:
            ports = ConsulPorts(self._settings.ports)
            checks = {"consul_checks": {"server": f"{LOOPBACK}:{ports.server}"}}
            local = replace(
                local, consul_address=f"{LOOPBACK}:{ports.agent}", more_settings={**local.more_settings, **checks}
            )
        if self._settings.story is Story.CASCADES:
            local = replace(local, client_collection_seconds=10.0)  # A client measures its disk in this interval.
        if self._settings.firewall is None:
            return local
        callers = {LocalRole.PROMETHEUS.value: Caller.PROMETHEUS, **dict.fromkeys(SERVES, Caller.SERVE)}
        callers |= {client.name: Caller.CLIENT for client in local.client_agents}
        return replace(local, launchers={name: caller.launcher for name, caller in callers.items()})

    def open(self) -> None:
        """Start the servers, and return once they take writes. Raises LocalError, ApiFailure or Stopped."""
        self._write_secrets()
        self._start(self.servers, lambda: bool(self._cluster.leader()) and self._cluster.probes.has_token())
        self._configure()
        if self.consul:
            self.consul.start()

    def close(self) -> None:
        """Stop every process and task, and Consul."""
        try:
            super().close()
        finally:
            if self.consul:
                self.consul.stop()

    def start_clients(self) -> None:
        """Start the first clients, and return once they are ready."""
        self.add_spares(_FIRST_SPARES, beside=CLIENTS)

    def start_monitoring(self) -> None:
        """Start the monitoring, and return once it scrapes and can notify."""
        probes = self._cluster.probes
        self._start(self.serves, lambda: all(map(self._serves, self.serves)))
        if self.local.has_watchers:
            watchers = [role.value for role in (LocalRole.RECEIVER, LocalRole.ALERTMANAGER, LocalRole.PROMETHEUS)]
            self._start(watchers, lambda: not probes.missing_targets() and probes.has_alertmanager())
        self._start_stacks()

    def add_spares(self, number: int, beside: Collection[str] = ()) -> None:
        """Start new clients, and return once they are ready."""
        new, self._unused = self._unused[:number], self._unused[number:]
        self._start([*beside, *new], lambda: {*beside, *new} <= self._cluster.probes.ready_clients())
        self.spares += new

    def terminate(self, spare: str) -> None:
        """Kill a spare client for good."""
        self.spares.remove(spare)
        self._terminated.append(spare)
        self.kill_with_tasks(spare)

    def retire_terminated(self) -> None:
        """Make the terminated clients that Nomad lists as down ineligible, as an operator does before a collection."""
        for node in self.ask(lambda api: api.get("/v1/nodes")):
            if node["Name"] in self._terminated and node["Status"] == "down":
                self._retire(node["ID"])

    def _retire(self, node: str) -> None:
        self.ask(lambda api: api.put(f"/v1/node/{node}/eligibility", {"NodeID": node, "Eligibility": "ineligible"}))

    def wait_down(self, client: str) -> None:
        """Return once Nomad lists a client as down."""

        def is_down() -> bool:
            nodes = self.ask(lambda api: api.get("/v1/nodes"))
            return any((node["Name"], node["Status"]) == (client, "down") for node in nodes)

        if not self._pause.until(is_down, _WAIT_SECONDS):
            raise LocalError(f"Nomad does not list {client} as down: see {self.local.directory}/logs")

    def send(self, name: str, number: signal.Signals) -> None:
        """Send a signal to a process, or to both serve processes."""
        for each in self.serves if name == EXPORTER else (name,):
            super().send(each, number)

    def restart(self, name: str) -> None:
        """Restart a process, or both serve processes, with the existing data."""
        if name == EXPORTER:
            self.restart_serves(self.serves)
        else:
            super().restart(name)

    @property
    def alertmanager_ports(self) -> list[int]:
        """The port of each Alertmanager."""
        return [stack.layout.port(ALERTMANAGER) for stack in self.stacks] or [self.local.alertmanager_port]

    @contextmanager
    def full_storage(self) -> Iterator[None]:
        """Let no file of Prometheus grow, as on a full disk. A storage that exits meanwhile is restarted afterwards."""
        self._limit_storage("1")
        yield
        if None in self._storage_pids():
            self.restart(LocalRole.PROMETHEUS.value)
        else:
            self._limit_storage("unlimited")

    def _storage_pids(self) -> list[int | None]:
        return [stack.storage_pid() for stack in self.stacks] or [self._cluster.pid(LocalRole.PROMETHEUS.value)]

    def _limit_storage(self, file_bytes: str) -> None:
        # Only a process with the same user and group may change a limit without privileges.
        launcher = self.local.launchers.get(LocalRole.PROMETHEUS.value, ())
        for pid in self._storage_pids():
            command = [*launcher, "prlimit", f"--pid={pid}", f"--fsize={file_bytes}:"]
            done = subprocess.run(command, capture_output=True, text=True, check=False)
            if done.returncode:
                raise LocalError(f"cannot limit the files of Prometheus: {done.stderr.strip()}")

    def kill_serve(self, name: str, *, loses_state: bool) -> None:
        """Kill one serve process."""
        self._cluster.kill(name)
        if loses_state:
            self._pause.until(lambda: self._cluster.pid(name) is None, _WAIT_SECONDS)
            shutil.rmtree(self.local.state_folder(name))

    def restart_serves(self, names: Collection[str]) -> None:
        """Start serve processes again, and return once they answer."""
        with self._lock:
            self._cluster.end(list(names))
        # The threads of a killed process hold its port a moment longer. A request waits for that.
        self._pause.until(lambda: not any(map(self._serves, names)), _WAIT_SECONDS)
        self._start(names, lambda: all(map(self._serves, names)))

    def _serves(self, name: str) -> bool:
        return self._cluster.probes.answers(f"http://{LOOPBACK}:{self.local.exporters[name]}/livez")

    def _start(self, names: Collection[str], is_ready: Callable[[], bool]) -> None:
        def ended() -> list[str]:
            return [name for name in names if self._cluster.pid(name) is None]

        with self._lock:
            self._cluster.start(names)
        if not self._pause.until(lambda: ended() or is_ready(), _WAIT_SECONDS) or ended():
            raise LocalError(f"{', '.join(ended() or names)} did not get ready: see {self.local.directory}/logs")
