"""The cluster of a random drill: three servers and three clients with ACLs, watched as `outrider build` ships it."""

import signal
import threading
import uuid
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import psutil

from compose.lab.local.cluster import LocalCluster, LocalError, tasks_below
from compose.lab.local.settings import LOOPBACK, LocalRole, LocalSettings
from telemetry.apis.nomad_api import ApiError, ApiFailure, ApiSettings, NomadApi
from telemetry.shared.clock import Clock
from tests.drill.pause import Pause
from tests.drill.randomized.firewall import Firewall
from tests.drill.randomized.jobspec import Ports
from tests.drill.randomized.plan import NAMESPACES
from tests.drill.randomized.record import CLIENTS, OPERATORS, OWNERS, TEAM, Story
from tests.drill.stacks.running import RunningStack, layouts, wait_watching, watched_by
from tests.drill.stacks.table import Stack
from tests.drill.stand_ins import StandIns

EXPORTER = LocalRole.EXPORTER.value
_WATCHERS = (LocalRole.PROMETHEUS.value, LocalRole.ALERTMANAGER.value)
_POLICY = Path(__file__).parents[3] / "compose" / "generated" / "policy.hcl"
_POLICY_NAME = "outrider-exporter"
_READY_SECONDS = 180.0
_DRAIN_NANOSECONDS = 60 * 10**9
_ANSWER_SECONDS = 15.0
_RETRY_SECONDS = 240.0
"""Longer than any loss of the quorum."""
_NO_LEADER = (
    "leader",
    "rpc error",
    "eof",
    "timed out",
    "timeout",
    "deadline exceeded",
    "not ready",
    "not been initialized",
    "no path to region",
    "shutdown",
)
"""Substrings of errors that an election fixes. The status is no help: Nomad also returns 500 for bad requests."""
_DONE = ("not found", "cannot find", "current version")
"""Substrings of errors that mean an earlier attempt succeeded, although its response was lost."""

Ask = Callable[[NomadApi], Any]


@dataclass(frozen=True, slots=True, kw_only=True)
class StageSettings:
    """Where the cluster runs. `ports` is the first of a block of free ones."""

    directory: Path
    ports: int
    tools: Path
    nomad: Path | None = None
    stacks: tuple[Stack, ...] = ()
    """If set, these stacks replace the cluster's own Prometheus."""
    stack_ports: int = 0
    firewall: Firewall | None = None
    """None if the drill has no network namespace."""
    is_standalone: bool = False
    """Whether one `serve --notify` is the only monitoring."""
    story: Story = Story.MIXED
    stand_ins: StandIns | None = None
    """The fake Docker and Vault servers. Every story except the mixed story needs them."""
    consul: Path | None = None
    """The program of a real Consul, if the plan has a job that needs it."""

    @property
    def witness_ports(self) -> Ports:
        """Two ports that the first agent leaves free."""
        return Ports(tasks=self.ports + 8, http=self.ports + 9)


class Stage:
    """The processes and the API, from `open` to `close`. Safe to use from several threads."""

    def __init__(self, settings: StageSettings, pause: Pause, clock: Clock) -> None:
        self._settings = settings
        self._pause = pause
        self._clock = clock
        self._secrets = settings.directory.absolute() / "secrets"
        self._token = str(uuid.uuid4())
        self._accessor = ""
        # Threads queue on this lock, because the lock of `LocalCluster` raises an error instead of waiting.
        self._lock = threading.Lock()
        local = self._local_settings()
        self._cluster = LocalCluster(watched_by(settings.stacks, local, settings.stack_ports), clock, pause)
        self.stacks = [
            RunningStack(
                replace(each, cluster=replace(local, receivers=self._receivers(each.stack.name))), pause, clock
            )
            for each in layouts(settings.stacks, local, settings.stack_ports)
        ]
        self.servers = {
            server.name: ApiSettings(
                address=f"http://{LOOPBACK}:{server.http}", token=self._token, timeout_seconds=_ANSWER_SECONDS
            )
            for server in self._cluster.settings.server_agents
        }

    def _local_settings(self) -> LocalSettings:
        settings = self._settings
        return LocalSettings(
            directory=settings.directory,
            tools=settings.tools,
            cluster="drill",
            clients=len(CLIENTS),
            acl_token=self._token,
            port_base=settings.ports,
            prometheus_port=settings.ports + 4,
            alertmanager_port=settings.ports + 5,
            receiver_port=settings.ports + 6,
            exporter_port=settings.ports + 7,
            exporter_token_file=self._secrets / "token",
            receivers=self._receivers(""),
            # Use a long interval, because each executor scans all processes of the machine once per interval.
            # Outrider's agent allows at most 10 s.
            client_collection_seconds=10.0 if settings.nomad is None else 30.0,
            # Several drills share a machine. Longer timeouts keep the leader from losing its lease under that load.
            raft_multiplier=3,
            nomad=settings.nomad,
        )

    def _receivers(self, stack: str) -> tuple[dict[str, object], ...]:
        files = {name: {"api_url_file": str(self._secrets / mailbox(stack, name))} for name in (OPERATORS, OWNERS)}
        return (
            {"name": OPERATORS, "slack": files[OPERATORS]},
            {"name": OWNERS, "slack": files[OWNERS], "teams": [TEAM]},
        )

    def open(self) -> None:
        """Start everything, and return once the exporter has its token. Raises LocalError, ApiFailure or Stopped."""
        self._write_secrets()
        self._cluster.start()
        self._cluster.wait_ready(_READY_SECONDS)
        self._configure()
        self.restart(EXPORTER)
        self._start_stacks()

    def _write_secrets(self) -> None:
        self._secrets.mkdir(parents=True, exist_ok=True, mode=0o700)
        stacks = [stack.name for stack in self.stacks] or [""]
        for name in (mailbox(stack, receiver) for stack in stacks for receiver in (OPERATORS, OWNERS)):
            (self._secrets / name).write_text(f"http://{LOOPBACK}:{self._settings.witness_ports.http}/{name}", "utf-8")
        (self._secrets / "token").write_text(self._token, "utf-8")

    def _configure(self) -> None:
        for namespace in NAMESPACES[1:]:
            self.create_namespace(namespace)
        self.ask(lambda api: api.put("/v1/operator/scheduler/configuration", {"SchedulerAlgorithm": "spread"}))
        self.set_policy(reads_jobs=True)
        self.issue_token()

    def _start_stacks(self) -> None:
        for stack in self.stacks:
            stack.start()
        wait_watching(self.stacks)

    def close(self) -> None:
        """Stop every process and task. Logs and Prometheus' data stay."""
        with self._lock:
            for stack in self.stacks:
                stack.stop()
            self._cluster.stop()

    def ask(self, request: Ask, seconds: float = _RETRY_SECONDS) -> Any:
        """Return the answer of any server, and try again while there is no leader. Raises ApiFailure or Stopped."""
        deadline = self._clock.monotonic() + seconds
        is_repeated = False
        while True:
            for server in self.servers.values():
                try:
                    with NomadApi(server) as api:
                        return request(api).value
                except ApiFailure as error:
                    if is_repeated and _is_done(error):
                        return None
                    if not _passes(error) or self._clock.monotonic() > deadline:
                        raise
                    is_repeated = True
            self._pause(1.0)

    def create_namespace(self, name: str) -> None:
        """Create a namespace, unless it exists."""
        self.ask(lambda api: api.put(f"/v1/namespace/{name}", {"Name": name}))

    def set_policy(self, *, reads_jobs: bool) -> None:
        """Write the exporter's shipped policy. Omit its namespace rules unless *reads_jobs* is set."""
        rules = _POLICY.read_text("utf-8")
        body = {"Name": _POLICY_NAME, "Rules": rules if reads_jobs else rules.partition('namespace "*"')[0]}
        self.ask(lambda api: api.put(f"/v1/acl/policy/{_POLICY_NAME}", body))

    def issue_token(self) -> None:
        """Create a token with that policy, and write it to the exporter's file."""
        body = {"Name": _POLICY_NAME, "Type": "client", "Policies": [_POLICY_NAME]}
        token = self.ask(lambda api: api.put("/v1/acl/token", body))
        self._accessor = token["AccessorID"]
        (self._secrets / "token").write_text(token["SecretID"], "utf-8")

    def revoke_token(self) -> None:
        """Delete the exporter's token."""
        self.ask(lambda api: api.delete(f"/v1/acl/token/{self._accessor}"))

    def drain(self, client: str) -> str:
        """Start to drain a client, and return the path of its drain. Raises LocalError if Nomad does not list it."""

        def find() -> list[str]:
            return [node["ID"] for node in self.ask(lambda api: api.get("/v1/nodes")) if node["Name"] == client]

        # A client that was purged while it was down needs a moment to register again.
        found = self._pause.until(find, _READY_SECONDS)
        if not found:
            raise LocalError(f"Nomad does not list {client}: see {self._cluster.log(client)}")
        path = f"/v1/node/{found[0]}/drain"
        self.ask(lambda api: api.put(path, {"DrainSpec": {"Deadline": _DRAIN_NANOSECONDS}}))
        return path

    def leader(self) -> str:
        """Return the name of the leader; raises LocalError if there is none for minutes."""
        found = self._pause.until(self._cluster.leader, _RETRY_SECONDS)
        if found is None:
            raise LocalError(f"no server leads for {_RETRY_SECONDS:.0f} s: see {self._settings.directory}/logs")
        return found

    def send(self, name: str, number: signal.Signals) -> None:
        """Send a signal to a process; raises LocalError if it does not run."""
        is_of_stacks = self.stacks and name in _WATCHERS
        if not is_of_stacks:
            self._cluster.kill(name, number)
        for stack in self.stacks:
            stack.send(name, number)

    def kill_with_tasks(self, client: str) -> None:
        """Kill a client, its executors and its tasks, as a power cut does."""
        self.send(client, signal.SIGSTOP)
        agent = psutil.Process(self._cluster.pid(client) or -1)
        tasks = tasks_below(self._cluster.settings.directory / "data" / client)
        for process in (*agent.children(recursive=True), *tasks, agent):
            with suppress(psutil.NoSuchProcess):
                process.kill()
        for stack in self.stacks:
            stack.send(client, signal.SIGKILL)

    def restart(self, name: str) -> None:
        """Restart a process with its existing data. For a monitoring process, wait until it responds."""
        is_of_stacks = self.stacks and name in _WATCHERS
        with self._lock:
            if not is_of_stacks:
                self._cluster.restart(name)
            for stack in self.stacks:
                stack.restart(name)
        if is_of_stacks:
            for stack in self.stacks:
                stack.wait_answers(name)
        elif name in {EXPORTER, *_WATCHERS} and not self._pause.until(
            lambda: self._cluster.probes.is_alive(LocalRole(name)), _READY_SECONDS
        ):
            raise LocalError(f"{name} does not answer after its restart: see {self._cluster.log(name)}")


def mailbox(stack: str, receiver: str) -> str:
    """Return the URL path at which the drill receives a stack's messages for a receiver."""
    return f"{stack}.{receiver}" if stack else receiver


def _passes(error: ApiFailure) -> bool:
    if not isinstance(error, ApiError):
        return True
    # A server that has just restarted may not know the token yet.
    return _is_denied(error) or (error.status >= 500 and any(words in error.body.lower() for words in _NO_LEADER))


def _is_done(error: ApiFailure) -> bool:
    return isinstance(error, ApiError) and not _is_denied(error) and any(words in error.body.lower() for words in _DONE)


def _is_denied(error: ApiError) -> bool:
    return error.status == 403 or "ACL token not found" in error.body
