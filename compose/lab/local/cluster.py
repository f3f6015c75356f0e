"""A whole watched cluster as processes of this machine, on loopback: servers, clients, Prometheus, Alertmanager, receiver.

The processes are detached: they outlive the command that started them, and a later one finds them again through
`state.json` in the cluster's folder. `LocalCluster` is also what the integration tests drive.
"""

import fcntl
import shutil
import signal
import socket
import threading
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from pathlib import Path

import psutil

from agent.shared import mounts
from alert_rules.notifications.routes import start_delay
from compose.lab.local.config import options_of, recall, remember, write_configuration
from compose.lab.local.probes import Probes
from compose.lab.local.processes import POLL_SECONDS, ProcessTable, Running, Sleep
from compose.lab.local.settings import LOOPBACK, LocalRole, LocalSettings, port_option
from compose.lab.local.tls import credential_flags, make_certificates
from compose.tools import Tool, find_tool, has_start_delay, web_assets
from telemetry.shared.clock import Clock, SystemClock

READY_SECONDS = 90.0
"""Timeout from a cluster's start until it is monitored. Prometheus alone takes up to 10 s by design."""
_RECEIVER_SECONDS = 30.0
"""How long Prometheus's start waits for the receiver. `wait_ready` reports one that never answers."""
_END_SECONDS = 60.0
_LOG_LINES_SHOWN = 15
_TASK_VARIABLE = "NOMAD_ALLOC_DIR"
_MARK = "OUTRIDER_CLUSTER"
"""The environment variable that tags each process with its cluster's folder. Child processes inherit it."""

_Step = tuple[str, Callable[[], bool]]
"""A timeout message, and the condition to wait for."""


class LocalError(Exception):
    """The cluster cannot be started or found; the message is complete and names the remedy."""


@dataclass(frozen=True, slots=True)
class LocalProcess:
    """A row of `ps`: a process, its state and its address. `is_leader` is False if unknown."""

    name: str
    role: LocalRole
    pid: int
    state: Running
    address: str
    is_leader: bool


class LocalCluster:
    """The processes of one cluster folder. A lock lets only one command change them at a time.

    Names are `server-1`, `client-1`, `prometheus`, `alertmanager`, `receiver`, and `exporter` for `outrider serve`.
    """

    def __init__(self, settings: LocalSettings, clock: Clock | None = None, sleep: Sleep | None = None) -> None:
        """*sleep* is called while waiting for the cluster to be ready. It can raise to cancel the wait."""
        self.settings = replace(settings, directory=settings.directory.absolute())
        self._clock = clock or SystemClock()
        pause = threading.Event().wait
        self._sleep = sleep or pause
        self.probes = Probes(self.settings)
        # Do not use *sleep* here: stopping a cluster must never be interrupted.
        self._table = ProcessTable(self.settings.directory, self._clock, pause)

    @property
    def record(self) -> Path:
        """The file in which the receiver records every notification, one JSON object a line."""
        return self.settings.directory / "notifications.jsonl"

    def log(self, name: str) -> Path:
        """Return the log of the process *name*."""
        return self.settings.directory / "logs" / f"{name}.log"

    def is_running(self) -> bool:
        """Return whether any process of the cluster is alive."""
        return any(self._table.state(name) is not Running.DEAD for name in self._table.names)

    def start(self, only: Collection[str] | None = None) -> list[str]:
        """Start the processes that are not running and return their names. A fully stopped cluster starts without data.

        *only* limits the start to these processes. Raises LocalError, with nothing new left running, if a program is
        missing, a port is in use or another command holds the folder's lock.
        """
        with self._locked():
            is_fresh = not self.is_running()
            if not is_fresh:
                self._check_same_cluster()
            commands = {name: words for name, words in self._commands().items() if only is None or name in only}
            missing = [name for name in commands if self._table.state(name) is Running.DEAD]
            for name in missing:
                self._check_ports(name)
            if is_fresh:
                self._empty_folder()
                make_certificates(self.settings, self._clock.wall())
                write_configuration(self.settings)
                remember(self.settings)
            started: list[str] = []
            try:
                for name in missing:
                    if name == LocalRole.PROMETHEUS.value and LocalRole.RECEIVER.value in started:
                        self._await_receiver()
                    self._table.start(name, commands[name], {_MARK: str(self.settings.directory)})
                    started.append(name)
            except BaseException:
                self._table.stop(started)
                raise
            return started

    def _await_receiver(self) -> None:
        """On a busy machine, Watchdog could come first, and its failed delivery would fire a warning."""
        deadline = self._clock.monotonic() + _RECEIVER_SECONDS
        while self._table.state(LocalRole.RECEIVER.value) is Running.RUNNING and self._clock.monotonic() < deadline:
            if self.probes.is_alive(LocalRole.RECEIVER):
                return
            self._sleep(POLL_SECONDS)

    def stop(self) -> list[str]:
        """Stop every process and every leftover task. Return the names of the processes that were alive."""
        if not self.settings.directory.is_dir():
            return []
        with self._locked():
            alive = [name for name in self._table.names if self._table.state(name) is not Running.DEAD]
            self._table.stop(alive)
            self._end_leftovers()
            self._table.forget()
            return alive

    def end(self, names: list[str]) -> None:
        """Stop only the processes *names*, for example after a failed start."""
        with self._locked():
            self._table.stop(names)

    def ps(self) -> list[LocalProcess]:
        """Return every process of the cluster that was started, in the order of its start."""
        states = {name: self._table.state(name) for name in self._table.names}
        agents = {agent.name: agent for agent in self.settings.agents}
        leader = self.probes.leader(
            tuple(agent for agent in self.settings.server_agents if states.get(agent.name) is Running.RUNNING)
        )
        return [
            LocalProcess(
                name,
                agents[name].role if name in agents else LocalRole(name.partition("-")[0]),
                self._table.get(name).pid,
                state,
                f"{LOOPBACK}:{self.settings.ports[name][0]}",
                is_leader=leader is not None and leader.name == name,
            )
            for name, state in states.items()
            if name in self.settings.ports
        ]

    def agent_pids(self) -> dict[str, int]:
        """Return the PID of every running agent."""
        pids = {agent.name: self.pid(agent.name) for agent in self.settings.agents}
        return {name: pid for name, pid in pids.items() if pid is not None}

    def pid(self, name: str) -> int | None:
        """Return the PID of *name*; None if it is not running."""
        if name not in self._table.names or self._table.state(name) is Running.DEAD:
            return None
        return self._table.get(name).pid

    def kill(self, name: str, number: signal.Signals = signal.SIGKILL) -> None:
        """Send a signal to *name*; raises LocalError if it is not running."""
        if not self._table.signal(name, number):
            raise LocalError(f"{name} is not running: `outrider ps` lists the running processes")

    def pause(self, name: str) -> None:
        """Freeze *name* with SIGSTOP; raises like `kill`."""
        self.kill(name, signal.SIGSTOP)

    def resume(self, name: str) -> None:
        """Let a paused agent continue; raises as `kill`."""
        self.kill(name, signal.SIGCONT)

    def restart(self, name: str, nomad: Path | None = None) -> None:
        """Restart *name* with its existing data. *nomad*, if given, replaces its Nomad binary."""
        with self._locked():
            command = self._table.get(name).command
            if nomad is not None:
                command = tuple(str(nomad) if word == str(self.settings.nomad) else word for word in command)
            if name == LocalRole.ALERTMANAGER.value:
                command = with_start_delay(command, self.settings)
            self._table.restart(name, command)

    def restart_with(self, name: str, words: Mapping[str, str]) -> None:
        """Restart *name* with the argument replacements in *words*. Later restarts keep the new command."""
        with self._locked():
            self._table.restart(name, tuple(words.get(word, word) for word in self._table.get(name).command))

    def leader(self, region: str | None = None) -> str | None:
        """Return the name of the leader of *region* according to the running servers; None if there is no leader."""
        servers = self.settings.servers_of(region or self.settings.region)
        leader = self.probes.leader(
            tuple(agent for agent in servers if self._table.state(agent.name) is Running.RUNNING)
        )
        return None if leader is None else leader.name

    def wait_ready(self, timeout_seconds: float = READY_SECONDS) -> None:
        """Return once there is a leader, every client is ready, every target is up and alerts reach Alertmanager.

        Raises LocalError with the name and log of a process that exited, or with the condition that timed out.
        """
        clients = {agent.name for agent in self.settings.client_agents}
        answering: list[_Step] = [
            ("the receiver does not answer", lambda: self.probes.is_alive(LocalRole.RECEIVER)),
            ("Alertmanager does not answer", lambda: self.probes.is_alive(LocalRole.ALERTMANAGER)),
            ("Prometheus does not answer", lambda: self.probes.is_alive(LocalRole.PROMETHEUS)),
        ]
        working: list[_Step] = [
            ("the servers have no leader", lambda: self.leader() is not None),
            (
                "the second region has no leader",
                lambda: not self.settings.far_servers or self.leader(self.settings.far_region) is not None,
            ),
            ("not every server knows the ACL token", self.probes.has_token),
            ("not every client is ready", lambda: clients <= self.probes.ready_clients()),
        ]
        watching: list[_Step] = [
            ("Prometheus has not scraped every agent", lambda: not self.probes.missing_targets()),
            ("Prometheus has not discovered Alertmanager", self.probes.has_alertmanager),
        ]
        deadline = self._clock.monotonic() + timeout_seconds
        for complaint, is_done in [*answering, *working, *watching] if self.settings.has_watchers else working:
            while not is_done():
                self._check_alive()
                if self._clock.monotonic() >= deadline:
                    raise LocalError(f"{complaint} after {timeout_seconds:.0f} s: see {self.settings.directory}/logs")
                self._sleep(POLL_SECONDS)
        self._check_alive()

    def _commands(self) -> dict[str, tuple[str, ...]]:
        settings, folder = self.settings, self.settings.directory
        outrider = settings.agent_command
        prometheus = find_tool(Tool.PROMETHEUS, settings.tools)
        pages = web_assets(prometheus)
        commands: dict[str, tuple[str, ...]] = {
            LocalRole.RECEIVER.value: (
                *outrider,
                "receiver",
                f"--listen={LOOPBACK}:{settings.receiver_port}",
                f"--record={self.record}",
            ),
            LocalRole.ALERTMANAGER.value: (
                str(find_tool(Tool.ALERTMANAGER, settings.tools)),
                f"--config.file={folder}/config/alertmanager.yml",
                f"--storage.path={folder}/data/alertmanager",
                f"--web.listen-address={LOOPBACK}:{settings.alertmanager_port}",
                f"--web.external-url=http://{LOOPBACK}:{settings.alertmanager_port}/",
                # Without this flag, Alertmanager gossips on 0.0.0.0:9094 and waits for peers before it notifies.
                "--cluster.listen-address=",
            ),
        }
        program = outrider if settings.nomad is None else (str(settings.nomad),)
        for agent in settings.agents:
            commands[agent.name] = (*program, "agent", "-config", f"{folder}/agents/{agent.name}.hcl")
        for name, port in settings.exporters.items():
            token = () if settings.exporter_token_file is None else ("-token-file", str(settings.exporter_token_file))
            serve = (*outrider, "serve", "-f", str(settings.serve_file))
            if settings.is_demo:
                serve = (*serve, "--trust-visitors")
            if settings.notify_options:
                address = f"NOMAD_ADDR=http://{LOOPBACK}:{settings.server_agents[0].http}"
                serve = ("env", f"--chdir={folder}/logs", address, *outrider, "serve", *settings.notify_options)
            commands[name] = (
                *serve, "-state-dir", str(settings.state_folder(name)),
                "-listen", f"{LOOPBACK}:{port}", *token, *credential_flags(settings)
            )  # fmt: skip
        resend = settings.resend_delay_seconds
        commands[LocalRole.PROMETHEUS.value] = (
            str(prometheus),
            f"--config.file={folder}/config/prometheus.yml",
            f"--storage.tsdb.path={folder}/data/prometheus",
            "--storage.tsdb.retention.time=2d",
            f"--web.listen-address={LOOPBACK}:{settings.prometheus_port}",
            f"--web.external-url=http://{LOOPBACK}:{settings.prometheus_port}/",
            "--web.enable-lifecycle",
            *([] if pages is None else [f"--web.local-assets={pages}"]),
            *([] if resend is None else [f"--rules.alert.resend-delay={round(resend * 1000)}ms"]),
        )
        return {
            name: (*settings.launchers.get(name, ()), *command)
            for name, command in commands.items()
            if name in settings.ports
        }

    def _check_same_cluster(self) -> None:
        """Raise LocalError when the running cluster was started with other options."""
        remembered, wanted = options_of(recall(self.settings.directory)), options_of(self.settings)
        different = sorted(name for name in wanted if wanted[name] != remembered[name])
        if different:
            name = different[0]
            raise LocalError(
                f"the cluster in {self.settings.directory} runs with {name}={remembered[name]}, not {wanted[name]}: give "
                "the same options, or stop the cluster with `outrider down` first"
            )

    def _check_ports(self, name: str) -> None:
        """Raise LocalError if a port is in use. The message names the port, its owner and the option that changes it."""
        for port in self.settings.ports[name]:
            with socket.socket() as probe:
                # Set SO_REUSEADDR, as the programs do. Otherwise a connection in TIME_WAIT would make the port look
                # busy.
                probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                try:
                    probe.bind((LOOPBACK, port))
                except OSError as error:
                    raise LocalError(
                        f"port {port} of {name} cannot be used ({error.strerror}): {holder_of(port)}; stop that process, "
                        f"or choose other ports with {port_option(name)}"
                    ) from error

    def _check_alive(self) -> None:
        """Raise LocalError that quotes the log of the first process that ended."""
        for name in self._table.names:
            if self._table.state(name) is Running.DEAD:
                status = self._table.exit_status(name)
                how = "" if status is None else f" with status {status}"
                lines = "\n".join(f"    {line}" for line in self._table.last_lines(name, _LOG_LINES_SHOWN))
                raise LocalError(f"{name} ended{how}; the last lines of {self.log(name)}:\n{lines}")

    def _empty_folder(self) -> None:
        """Remove an earlier cluster's files, so that the new cluster sees no old members, alerts or notifications."""
        folder = self.settings.directory
        unmount_below(folder / "data")
        for name in ("data", "logs", "config", "agents", "tls"):
            shutil.rmtree(folder / name, ignore_errors=True)
        self.record.unlink(missing_ok=True)
        self._table.forget()
        for name in ("data", "logs"):
            (folder / name).mkdir(parents=True)

    def _end_leftovers(self) -> None:
        """Kill the processes that this folder's agents left behind, and remove their mounts.

        Raises LocalError if a process does not exit.
        """
        folder = self.settings.directory
        deadline = self._clock.monotonic() + _END_SECONDS
        # Repeat: a killed process needs CPU time to exit, and until then an executor may start another task.
        while found := _started_in(folder):
            if self._clock.monotonic() > deadline:
                pids = ", ".join(str(process.pid) for process in found)
                raise LocalError(
                    f"processes {pids} of {folder} do not stop; run the command as the user who started them"
                )
            for process in found:
                with suppress(psutil.Error):
                    process.kill()
            threading.Event().wait(POLL_SECONDS)
        unmount_below(folder / "data")

    @contextmanager
    def _locked(self) -> Iterator[None]:
        """Hold the folder's lock; raises LocalError when another command holds it."""
        self.settings.directory.mkdir(parents=True, exist_ok=True)
        with (self.settings.directory / "lock").open("a") as lock:
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError as error:
                raise LocalError(f"another outrider command is running in {self.settings.directory}") from error
            yield


def with_start_delay(command: tuple[str, ...], settings: LocalSettings) -> tuple[str, ...]:
    """Return the *command* of an Alertmanager that restarts, which must get its alerts back before it notifies."""
    flag = start_delay(has_serve=settings.exporter_port is not None)
    name = flag.partition("=")[0]
    if any(word.startswith(name) for word in command) or not has_start_delay(Path(command[0])):
        return command
    return (*command, flag)


def tasks_below(folder: Path) -> list[psutil.Process]:
    """Return the processes of tasks whose client keeps its data below *folder*, whether that client lives or not."""
    return _with_variable(_TASK_VARIABLE, lambda value: value.startswith(f"{folder}/"))


def _started_in(folder: Path) -> list[psutil.Process]:
    """Return the living processes that the agents of the cluster in *folder* started."""
    found = [*tasks_below(folder / "data"), *_with_variable(_MARK, lambda value: value == str(folder))]
    # A task in a chroot has neither variable, so find it through its executor.
    for parent in tuple(found):
        with suppress(psutil.Error):
            found += parent.children(recursive=True)
    return found


def _with_variable(name: str, is_ours: Callable[[str], bool]) -> list[psutil.Process]:
    """Return the processes whose environment has the variable *name* with a value that *is_ours*."""
    found = []
    for process in psutil.process_iter():
        with suppress(psutil.Error):
            if is_ours(process.environ().get(name, "")):
                found.append(process)
    return found


def unmount_below(folder: Path) -> None:
    """Unmount everything below *folder*, such as the secrets tmpfs of a client running as root. Raises LocalError."""
    try:
        mounts.unmount_below(folder)
    except OSError as error:
        raise LocalError(f"{error.strerror}; run the command as the user who started the cluster") from error


def holder_of(port: int) -> str:
    """Describe the process that listens on *port*, as far as this user can see it."""
    try:
        pids = {
            found.pid
            for found in psutil.net_connections(kind="tcp")
            if found.status == psutil.CONN_LISTEN and found.laddr and found.laddr.port == port
        }
    except psutil.AccessDenied:
        pids = set()
    for pid in sorted(pid for pid in pids if pid is not None):
        with suppress(psutil.Error):
            command = " ".join(psutil.Process(pid).cmdline()) or psutil.Process(pid).name()
            return f"pid {pid} holds it ({command[:120]})"
    return "it is held by a process that this user cannot see"
