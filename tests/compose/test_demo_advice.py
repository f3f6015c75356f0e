"""The advice in the demo names the demo's commands, and links to no page that is missing."""

import re
from pathlib import Path
from types import SimpleNamespace

import pytest

from alert_rules.runbooks import runbook_pages
from compose.commands.local import screen
from compose.inspection.why.cluster import outage_commands
from compose.lab.local.config import outrider_yaml
from compose.lab.local.settings import LocalSettings
from compose.locating.request import Destination
from compose.runbooks import filled_page, subject_of
from compose.settings.file import load_settings, parse_settings
from telemetry.apis.nomad_api import ApiSettings
from tests.telemetry.cluster.test_quorum import healthy

CONTAINERS = load_settings(Path(__file__).parents[2] / "compose/outrider.yaml")
PROCESSES = parse_settings(outrider_yaml(LocalSettings(exporter_port=4650, is_demo=True)))


@pytest.mark.parametrize(
    ("settings", "start", "logs"),
    [
        (CONTAINERS, "docker compose up --detach", "docker compose logs"),
        (PROCESSES, "outrider up", "logs/server-*.log"),
    ],
    ids=["containers", "processes"],
)
def test_the_runbook_of_a_lost_quorum_has_the_commands_of_the_demo(settings, start, logs):
    page = filled_page(settings, "NomadQuorumLost", {})

    assert f"Start the stopped servers with `{start}`." in page
    assert logs in page
    assert ("as root" in page, "outrider-agent" in page) == (False, False)


@pytest.mark.parametrize(
    ("settings", "start"), [(CONTAINERS, "docker compose up --detach"), (PROCESSES, "outrider up")]
)
def test_why_starts_the_servers_of_the_demo(settings, start):
    quorum = healthy(3).see("nrr", 30).servers.quorum
    place = Destination(api=ApiSettings(), agents={}, settings=settings).place()

    assert (f"{start}    # in the folder where you started the demo",) == outage_commands(quorum, place)


def test_no_runbook_of_the_demo_asks_systemd_about_its_processes():
    pages = runbook_pages(CONTAINERS.rules, subject_of(CONTAINERS, {}))

    left = {alert: re.findall(r".*(?:systemctl|journalctl).*", page) for alert, page in pages.items()}

    assert {"NomadDriverUnhealthy"} == {alert for alert, lines in left.items() if lines}, "Docker's own daemon"


def test_the_local_demo_has_no_link_to_the_web_page_that_its_alertmanager_lacks(tmp_path):
    settings = LocalSettings(directory=tmp_path, exporter_port=4650, is_demo=True)
    probes = SimpleNamespace(alerts_page=str)
    cluster = SimpleNamespace(settings=settings, probes=probes, leader=lambda: None, log=tmp_path.joinpath)

    guide = screen(cluster)

    assert (":9093" in guide, "silence list" in guide) == (False, True)
    assert not PROCESSES.rules.links.has_alertmanager_page


def test_a_cluster_that_is_no_demo_keeps_systemctl():
    settings = parse_settings(outrider_yaml(LocalSettings(exporter_port=4650)))

    assert "`systemctl start nomad`" in filled_page(settings, "NomadQuorumLost", {})
