"""One release of Outrider with its settings, its state, its Alertmanager and a running `serve`."""

import json
import os
import signal
import sqlite3
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path

import requests

from compose.lab.local.settings import default_agent_command
from compose.serve.storage.state import RegionFiles
from tests.bench.features import costs, past
from tests.bench.features.costs import Cost
from tests.bench.figures import sized
from tests.bench.history import CLUSTER, REGION
from tests.bench.large_cluster import JOBS_OF_A_NODE
from tests.compose.fake_grafana import TOKEN, fake_grafana
from tests.harness.monitoring import run_alertmanager
from tests.harness.ports import free_port
from tests.harness.waiting import wait_until
from tests.integration.upgrade import code_of
from tests.tools import find

WAIT_SECONDS = 900
_CREATE_HISTORY = """
import pathlib, sys
from telemetry.history.store import HistoryStore
with HistoryStore(pathlib.Path(sys.argv[1])).past(): pass
"""


class Installation:
    """Runs the code of *commit*, or else this code, in *folder*. Nomad is at the address *nomad*."""

    def __init__(self, folder: Path, commit: str, nomad: str, jobs: int) -> None:
        folder.mkdir(parents=True)
        self.folder, self.commit, self.jobs = folder, commit, jobs
        self.program = code_of(commit, folder / "code") if commit else default_agent_command()
        self.environment = {"PATH": os.environ["PATH"], "NOMAD_ADDR": f"http://{nomad}"}
        self._nomad, self._address = nomad, f"127.0.0.1:{free_port()}"
        self._grafana = ""
        self._log = folder / "serve.log"
        self._process: subprocess.Popen | None = None

    def write_past(self, seed: int) -> None:
        """Write the history. An earlier release gets only the intervals, because it has no daily totals."""
        files = RegionFiles(self.folder, CLUSTER, REGION)
        create = [sys.executable, "-P", "-c", _CREATE_HISTORY, files.history_file]
        subprocess.run(create, env={"PYTHONPATH": str(self.folder / "code")}, check=True)
        with closing(sqlite3.connect(files.history_file)) as database, database:
            past.write_month(database, self.jobs, seed)
            if not self.commit:
                past.write_days(database, self.jobs, seed)
                past.write_changes(database, self.jobs, seed)
                past.write_incidents(files.incidents_file, self.jobs, seed)

    def _write_settings(self, alertmanager_port: int) -> None:
        """`listed.yaml` is only for `build`, and `discovered.yaml` for `discovery`. The mock stands in for Prometheus."""
        settings = {
            "cluster": CLUSTER,
            "servers": [{"name": "s1", "address": self._nomad}],
            "serve": {"address": self._address},
            "prometheus": self._nomad,
            "alertmanager": f"127.0.0.1:{alertmanager_port}",
            "delivery": "direct",
            "receivers": [{"name": "chat", "webhook": {"url": f"http://{self._nomad}/"}}],
        } | sized({}, {"jobs": [{"down_after": "1s"}]})
        numbers = range(self.jobs // JOBS_OF_A_NODE)
        clients = [{"name": f"c{number}", "address": f"c{number}.invalid:4646"} for number in numbers]
        files = {
            "outrider.yaml": settings,
            "listed.yaml": settings | {"clients": clients},
            "discovered.yaml": settings | {"discovery": "file"},
            "prometheus.yml": {"global": {"scrape_interval": "5s", "evaluation_interval": "5s"}},
        }
        for name, content in files.items():
            lines = (f"{key}: {json.dumps(value)}\n" for key, value in content.items())
            (self.folder / name).write_text("".join(lines))

    @contextmanager
    def running(self) -> Iterator[None]:
        """Start Alertmanager, a mock of Grafana, and `serve`."""
        (self.folder / "grafana.token").write_text(TOKEN)
        config = self.folder / "alertmanager.yml"
        config.write_text("route:\n  receiver: nobody\nreceivers:\n  - name: nobody\n")
        command = [*self.program, "serve", "--state-dir", str(self.folder)]
        with (
            run_alertmanager(find("alertmanager")[-1].path, config, self.folder / "alertmanager") as alertmanager,
            fake_grafana() as grafana,
        ):
            self._grafana = grafana.url
            self._write_settings(alertmanager.port)
            with self._log.open("w") as log:
                self._process = subprocess.Popen(command, cwd=self.folder, env=self.environment, stderr=log)
            with self._process:
                try:
                    yield
                finally:
                    self._process.terminate()

    def get(self, path: str) -> str:
        """Return the text at *path* of `serve`; nothing until it listens."""
        assert self._process.poll() is None, self._log.read_text()[-2_000:]
        with suppress(requests.ConnectionError):
            return requests.get(f"http://{self._address}{path}", timeout=WAIT_SECONDS).text
        return ""

    def wait_for(self, path: str, expected: str) -> None:
        """Wait until the text at *path* has *expected*."""

        def has_it() -> bool:
            time.sleep(1.0)  # More requests would slow down the first read.
            return expected in self.get(path)

        wait_until(has_it, WAIT_SECONDS, f"{path} has {expected!r}")

    def command_cost(self, line: str, expected: str) -> Cost:
        """The cost of `outrider LINE`, without that of `serve`.

        In *line*, `{nomad}` and `{grafana}` are the URLs of the mocks, and `{new}` is a path that does not exist yet.
        """
        new = Path(tempfile.mkdtemp(dir=self.folder), "new")
        words = line.format(nomad=f"http://{self._nomad}", grafana=self._grafana, new=new).split()
        return costs.of_command([*self.program, *words], self.folder, self.environment, expected)

    def request_cost(self, path: str, expected: str) -> Cost:
        """What a request costs `serve`."""

        def request() -> None:
            text = self.get(path)
            assert expected in text, f"{self.commit} {path}: {text[-2_000:]}"

        return costs.of_process(self._process.pid, request)

    def reload_cost(self) -> Cost:
        """What SIGHUP costs `serve`, until it logs the reload."""

        def reload() -> None:
            before = self._log.read_text().count(": reloaded ")
            self._process.send_signal(signal.SIGHUP)
            wait_until(lambda: self._log.read_text().count(": reloaded ") > before, WAIT_SECONDS, "serve has reloaded")

        return costs.of_process(self._process.pid, reload)
