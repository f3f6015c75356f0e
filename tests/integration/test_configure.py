"""`outrider configure` on a watched cluster: what it writes builds, and `outrider check` has nothing to say."""

import json
import shutil
import signal

import pytest
from click.testing import CliRunner

from compose.commands.build import build_command
from compose.commands.check import check_group
from compose.commands.configure import configure_command
from compose.settings.file import load_settings
from tests.harness.cluster import local_settings, watched
from tests.harness.waiting import wait_until
from tests.integration.test_check import OF_THE_MACHINE

pytestmark = [pytest.mark.slow, pytest.mark.timeout(300)]


@pytest.fixture
def cluster(tmp_path):
    """Three servers and a client, which a Prometheus scrapes."""
    with watched(local_settings(tmp_path / "cluster", clients=1, serve=True)) as cluster:
        yield cluster


def test_what_was_found_builds_and_is_checked_without_an_edit(cluster, tmp_path):
    """Jobs, labels and interval are those of the Prometheus that is there, and the receiver is its Alertmanager's."""
    settings, file = cluster.settings, str(tmp_path / "outrider.yaml")
    watchers = {"prometheus": settings.prometheus_port, "alertmanager": settings.alertmanager_port}
    urls = [word for name, port in watchers.items() for word in (f"--{name}", f"http://127.0.0.1:{port}")]
    nomad = settings.url(settings.server_agents[0])

    configured = CliRunner().invoke(configure_command, ["-f", file, "--nomad", nomad, *urls])
    own = str(settings.directory / "config" / "alertmanager.yml")
    built = CliRunner().invoke(
        build_command, ["-f", file, "-o", str(tmp_path / "out"), "--merge-alertmanager", own, "--apply"]
    )
    shutil.copytree(tmp_path / "out/rules", settings.directory / "config/rules", dirs_exist_ok=True)
    cluster.kill("prometheus", signal.SIGHUP)

    def findings():
        body = json.loads(CliRunner().invoke(check_group, ["-f", file, "--json"]).stdout)
        return [each for each in body["findings"] if each["check"] not in OF_THE_MACHINE]

    assert (0, 0) == (configured.exit_code, built.exit_code), configured.output + built.output
    found = load_settings(tmp_path / "outrider.yaml")
    assert ("local", 3, ["screen"]) == (
        found.cluster,
        len(found.description.regions[0].servers),
        [receiver.name for receiver in found.rules.receivers],
    )
    wait_until(lambda: not findings(), 60, "nothing is found of a healthy cluster")
