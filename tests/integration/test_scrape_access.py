"""`outrider build --apply` gives a real Prometheus its access to a real `serve`, or puts the old file back."""

import os
import stat
from contextlib import ExitStack

import pytest
from click.testing import CliRunner

from compose.commands.build import build_command
from compose.install.builder.scrape_password import write_for_prometheus
from compose.serve.http.server import ServePort
from compose.serve.running.plan import Options, read_plan
from compose.serve.running.service import WatchedRegions
from telemetry.apis.nomad_api import ApiSettings
from telemetry.shared.clock import SystemClock
from telemetry.watching.polling.peers import _read
from tests.certificates import Authority
from tests.compose.check.fakes import Answer, serving
from tests.compose.test_serve_port import serving as serving_port
from tests.harness.monitoring import run_prometheus
from tests.tools import find

pytestmark = [pytest.mark.slow, pytest.mark.timeout(300)]

THEIRS = "global: {scrape_interval: 1m}\n"


class Site:
    """A Prometheus, a `serve` with a password, and a Nomad server without metrics."""

    def __init__(self, stack, folder):
        self.folder, self.theirs, self.file = folder, folder / "prometheus.yml", folder / "outrider.yaml"
        self.theirs.write_text(THEIRS)
        (folder / "password").write_text("first")
        self.scrape_password = folder / "outrider/demo/scrape-password"
        nomad = stack.enter_context(serving({"/v1/metrics": Answer(headers={"Content-Type": "text/plain"})}))
        prometheus = stack.enter_context(run_prometheus(find("prometheus")[-1].path, self.theirs, folder / "data"))
        self.port = ServePort(("127.0.0.1", 0))
        self.settings = (
            f"cluster: demo\nscrape_interval: 1s\nservers: [{{name: s1, address: '{nomad.removeprefix('http://')}'}}]\n"
            f"prometheus: 127.0.0.1:{prometheus.port}\nalertmanager: 127.0.0.1:1\n"
            f"serve:\n  address: 127.0.0.1:{self.port.server_address[1]}\n  password_file: {folder}/password\n"
        )
        self.port.service = WatchedRegions(self.plan(), folder / "state", SystemClock())
        stack.callback(self.port.service.stop)
        stack.enter_context(serving_port(self.port))

    def plan(self, more=""):
        self.file.write_text(self.settings + more)
        return read_plan(Options(file=self.file, api=ApiSettings()))

    def apply(self):
        words = f"-f {self.file} -o {self.folder}/out --merge-prometheus {self.theirs} --apply"
        return CliRunner().invoke(build_command, words)


@pytest.fixture
def site(tmp_path):
    if not find("prometheus"):
        pytest.skip("there is no Prometheus here: `make tools` brings it")
    with ExitStack() as stack:
        yield Site(stack, tmp_path)


def scrapes_serve(done):
    assert 0 == done.exit_code, done.output
    return not any("cannot scrape" in line and "cluster=demo" in line for line in done.output.splitlines())


def test_prometheus_follows_a_changed_password_and_tls(site):
    assert scrapes_serve(site.apply())
    assert 0o600 == stat.S_IMODE(site.scrape_password.stat().st_mode)

    (site.folder / "password").write_text("second")
    assert scrapes_serve(site.apply())

    before, files = site.theirs.read_text(), Authority(site.folder / "tls").certificate("client")
    tls = f"  tls:\n    cert_file: {files.certificate}\n    key_file: {files.key}\n"
    site.port.service.certificate.follow(site.plan(tls).settings.serve.tls)
    untrusted = site.apply()
    assert (1, True, before) == (untrusted.exit_code, "serve.tls.ca_file" in untrusted.output, site.theirs.read_text())

    plan = site.plan(f"{tls}    ca_file: {files.ca}\n")
    assert scrapes_serve(site.apply())
    assert "scheme: https" in site.theirs.read_text()
    [exporter] = (region.exporter for region in plan.regions.values())
    assert _read(f"{plan.settings.serve.home}/state", exporter.password_file, exporter.peer_api).started_at


def test_the_old_file_returns_if_prometheus_cannot_read_the_password(site):
    """A test that runs as root can read every file, but no folder."""
    site.scrape_password.mkdir(parents=True)
    (site.folder / "password").unlink()

    done = site.apply()

    assert (1, THEIRS) == (done.exit_code, site.theirs.read_text()), done.output
    assert f"chown prometheus {site.scrape_password}" in done.output


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can give a file away")
def test_without_a_visible_process_the_password_goes_to_the_group_of_their_file(tmp_path):
    theirs, file = tmp_path / "prometheus.yml", tmp_path / "ours/password"
    theirs.touch()
    os.chown(theirs, 0, 123)

    write_for_prometheus(file, "secret", theirs, [])

    assert (123, 0o640) == (file.stat().st_gid, stat.S_IMODE(file.stat().st_mode))
