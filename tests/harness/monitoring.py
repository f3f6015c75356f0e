"""Runs a Prometheus or an Alertmanager for a test that has no cluster; `cluster.py` starts those that watch one."""

import subprocess
import urllib.request
from contextlib import contextmanager
from dataclasses import dataclass

from tests.harness.ports import free_port
from tests.harness.waiting import wait_until

READY_SECONDS = 120
_DIRECT = urllib.request.build_opener(urllib.request.ProxyHandler({}))


@dataclass(frozen=True)
class Server:
    """A program that is ready on a port of loopback."""

    process: subprocess.Popen
    port: int

    @property
    def url(self):
        return f"http://127.0.0.1:{self.port}"

    def get(self, path):
        """Return the text at *path*."""
        with _DIRECT.open(self.url + path, timeout=30) as answer:
            return answer.read().decode()

    def is_ready(self):
        try:
            self.get("/-/ready")
        except OSError:
            return False
        return True


def run_prometheus(program, config, data, port=None, *, flags=()):
    """Run *program* with the file *config* and the folder *data* until the end of the block."""
    return _running(program, config, data, port or free_port(), [f"--storage.tsdb.path={data}", *flags])


def run_alertmanager(program, config, data, port=None, *, gossip=None, peers=(), peer_seconds=5, flags=()):
    """Run *program* as `run_prometheus` does. *gossip* is its port for *peers*; without one it runs alone."""
    port = port or free_port()
    cluster = ["--cluster.listen-address="]
    if gossip is not None:
        cluster = [
            f"--cluster.listen-address=127.0.0.1:{gossip}",
            f"--cluster.advertise-address=127.0.0.1:{gossip}",
            "--cluster.settle-timeout=1s",
            f"--cluster.peer-timeout={peer_seconds}s",
            *(f"--cluster.peer=127.0.0.1:{peer}" for peer in peers),
        ]
    own = [f"--storage.path={data}", f"--web.external-url=http://127.0.0.1:{port}/"]
    return _running(program, config, data, port, [*own, *cluster, *flags])


@contextmanager
def _running(program, config, data, port, flags):
    data.mkdir(parents=True, exist_ok=True)
    log = data.with_name(f"{data.name}.log")
    command = [program, f"--config.file={config}", f"--web.listen-address=127.0.0.1:{port}", *flags]
    with log.open("a") as out:
        process = subprocess.Popen(command, stdout=out, stderr=out)
    server = Server(process, port)
    try:
        wait_until(lambda: process.poll() is not None or server.is_ready(), READY_SECONDS, f"{program} is ready")
        assert process.poll() is None, f"{program} did not start:\n{log.read_text()[-2000:]}"
        yield server
        # A negative code is a signal, with which some tests stop the program themselves.
        assert (process.poll() or 0) <= 0, f"{program} failed:\n{log.read_text()[-2000:]}"
    finally:
        process.terminate()
        try:
            process.wait(30)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()
