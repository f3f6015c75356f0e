"""A real Consul on loopback: one server, which `serve` reads, and the agent of the first Nomad client."""

import json
import shutil
import signal
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from compose.lab.local.cluster import LocalError
from compose.lab.local.processes import ProcessTable
from compose.lab.local.settings import LOOPBACK
from telemetry.apis.nomad_api import ApiFailure, ApiSettings, NomadApi
from telemetry.shared.clock import Clock
from tests.drill.pause import Pause

_FETCHED = Path(".outrider/consul")
_SERVER, _AGENT = "consul-server", "consul-agent"
_WAIT_SECONDS = 130.0
"""An agent that syncs while it leaves stays listed until the server reconciles, which it does every minute."""


def find_consul() -> Path | None:
    """Return a Consul that `compose/fetch-nomad` fetched, else the one on PATH; None without any."""
    found = max(_FETCHED.glob("*/bin/consul"), default=None) or shutil.which("consul")
    return Path(found).absolute() if found else None


@dataclass(frozen=True, slots=True)
class ConsulPorts:
    """HTTP ports that the second and third Nomad agent leave free. RPC and gossip use the next two."""

    first: int

    @property
    def server(self) -> int:
        """The port of the server."""
        return self.first + 14

    @property
    def agent(self) -> int:
        """The port of the client's agent."""
        return self.first + 24


class Consul:
    """Both processes, from `start` to `stop`."""

    def __init__(self, program: Path, folder: Path, ports: ConsulPorts, pause: Pause, clock: Clock) -> None:
        self._program = program
        self._folder = folder
        self._ports = ports
        self._pause = pause
        # Stopping must not be interrupted, so the table does not use *pause*.
        self._table = ProcessTable(folder, clock, threading.Event().wait)

    def start(self) -> None:
        """Start without data, and return once the catalog lists the agent. Raises LocalError or Stopped."""
        self.stop()
        shutil.rmtree(self._folder, ignore_errors=True)
        self._folder.mkdir(parents=True)
        self._start(_SERVER, self._ports.server, server=True, bootstrap_expect=1)
        join = [f"{LOOPBACK}:{self._ports.server + 2}"]
        self._start(_AGENT, self._ports.agent, retry_join=join, retry_interval="1s")
        self._wait(is_listed=True)

    def stop(self) -> None:
        """Stop both processes."""
        self._table.stop(self._table.names)

    @contextmanager
    def without_agent(self) -> Iterator[None]:
        """Let the agent leave in this context, which takes its services out of the catalog."""
        # Consul 1.7 can log a SIGTERM and keep running.
        with NomadApi(ApiSettings(address=f"http://{LOOPBACK}:{self._ports.agent}")) as api:
            api.put("/v1/agent/leave", None)
        self._wait(is_listed=False)
        yield
        self._table.restart(_AGENT)
        self._wait(is_listed=True)

    @contextmanager
    def dead_agent(self) -> Iterator[None]:
        """Keep the client's agent dead in this context."""
        self._table.signal(_AGENT, signal.SIGKILL)
        yield
        self._table.restart(_AGENT)
        self._wait(is_listed=True)

    def _start(self, name: str, http: int, **options: object) -> None:
        settings = {
            "node_name": name,
            "data_dir": str(self._folder / name),
            "bind_addr": LOOPBACK,
            "client_addr": LOOPBACK,
            "disable_update_check": True,
            "ports": {"http": http, "server": http + 1, "serf_lan": http + 2, "serf_wan": -1, "dns": -1, "grpc": -1},
        }
        file = self._folder / f"{name}.json"
        file.write_text(json.dumps(settings | options), "utf-8")
        self._table.start(name, (str(self._program), "agent", f"-config-file={file}"))

    def _wait(self, *, is_listed: bool) -> None:
        def is_done() -> bool:
            try:
                with NomadApi(ApiSettings(address=f"http://{LOOPBACK}:{self._ports.server}")) as api:
                    return is_listed == any(node["Node"] == _AGENT for node in api.get("/v1/catalog/nodes").value)
            except ApiFailure:
                return False

        if not self._pause.until(is_done, _WAIT_SECONDS):
            raise LocalError(f"Consul's agent did not {'join' if is_listed else 'leave'}: see {self._folder}/logs")
