"""A real agent pushes to a statsd server that others wrote: collectd's, of Debian's package collectd-core."""

import shutil
import socket
import subprocess
from contextlib import closing
from pathlib import Path

import pytest

from compose.tools import ToolError, fetch_package
from telemetry.shared.scraped import read_exposition
from tests.harness.agents import dev_agent
from tests.harness.cluster import running
from tests.harness.ports import free_port
from tests.harness.waiting import wait_until

pytestmark = [pytest.mark.slow, pytest.mark.timeout(240)]

UNPACKED = Path(__file__).parents[2] / ".outrider/tools/collectd"
SECONDS = 40
CONFIG = """\
Hostname "here"
BaseDir "{folder}"
PIDFile "{folder}/pid"
PluginDir "{unpacked}/usr/lib/collectd"
TypesDB "{unpacked}/usr/share/collectd/types.db"
Interval 1
LoadPlugin logfile
LoadPlugin csv
LoadPlugin statsd
LoadPlugin unixsock
<Plugin logfile>
  File "{folder}/log"
</Plugin>
<Plugin statsd>
  Host "127.0.0.1"
  Port "{port}"
</Plugin>
<Plugin unixsock>
  SocketFile "{folder}/socket"
</Plugin>
"""


class Collectd:
    """A running collectd; asked over its socket for what it was told."""

    def __init__(self, folder):
        self.port = free_port()
        self._folder = folder
        file = folder / "collectd.conf"
        file.write_text(CONFIG.format(folder=folder, unpacked=UNPACKED, port=self.port))
        self.process = subprocess.Popen([UNPACKED / "usr/sbin/collectd", "-f", "-C", file])
        wait_until(lambda: "statsd plugin: Listening" in self.log(), SECONDS, "collectd")

    def log(self):
        """Return what it has logged."""
        path = self._folder / "log"
        return path.read_text() if path.exists() else ""

    def ask(self, command):
        """Return the lines of its answer, without the first, which counts them."""
        with closing(socket.socket(socket.AF_UNIX)) as connection:
            connection.connect(str(self._folder / "socket"))
            with connection.makefile("rw") as file:
                print(command, file=file, flush=True)
                return [file.readline().rstrip() for _ in range(int(file.readline().split()[0]))]

    def names(self):
        """Return the names it has values of, each with collectd's type before it."""
        return {line.partition("/statsd/")[2] for line in self.ask("LISTVAL")}

    def value(self, name):
        """Return the present value of a gauge."""
        (line,) = self.ask(f'GETVAL "here/statsd/gauge-{name}"')
        return float(line.removeprefix("value="))


@pytest.fixture
def collectd(tmp_path_factory):
    if not (UNPACKED / "usr/sbin/collectd").exists():
        try:
            fetch_package("collectd-core", UNPACKED)
        except ToolError as error:
            pytest.skip(str(error))
    folder = tmp_path_factory.mktemp("collectd")
    running = Collectd(folder)
    yield running
    running.process.terminate()
    running.process.wait(20)
    shutil.rmtree(folder)


def test_a_statsd_server_understands_every_line(collectd, tmp_path):
    """
    Counters, timers and gauges arrive as such, a gauge with the value that a scrape shows; only a line that the test
    itself sends is not understood.
    """
    host = socket.gethostname()
    block = f'telemetry {{ statsd_address = "127.0.0.1:{collectd.port}" }}\n'
    with running(dev_agent(tmp_path, block, "-node", "n1")) as (agent,):
        wanted = {
            f"derive-nomad.raft.apply.{host}",
            f"latency-nomad.nomad.worker.dequeue_eval.{host}-average",
            f"gauge-nomad.nomad.heartbeat.active.{host}",
            f"gauge-outrider.raft_term.n1.{host}",
        }
        wait_until(lambda: wanted <= collectd.names(), SECONDS, "a counter, a timer and gauges")
        scrape = read_exposition(agent.get("/v1/metrics?format=prometheus").text)

        assert scrape.value("outrider_raft_term") == collectd.value(f"outrider.raft_term.n1.{host}")
        wait_until(lambda: collectd.value(f"nomad.nomad.heartbeat.active.{host}") == 1.0, SECONDS, "the client")

        with closing(socket.socket(socket.AF_INET, socket.SOCK_DGRAM)) as own:
            own.sendto(b"nonsense of the test\n", ("127.0.0.1", collectd.port))
        wait_until(lambda: "nonsense of the test" in collectd.log(), SECONDS, "a complaint")
        assert 1 == collectd.log().count("Unable to parse line"), collectd.log()
