"""The manual's steps on a real Nomad, with and without ACL and TLS: configure, build, check, and a page."""

import json
import os
import shutil
import subprocess
from dataclasses import replace

import pytest

from compose.install.builder.serve_files import policy_text
from compose.lab.local.settings import LocalRole, default_agent_command
from compose.lab.local.tls import api_of, credential_flags
from compose.settings.serve import DEFAULT_ADDRESS
from telemetry.apis.nomad_api import NomadApi
from tests.drill.observe import RecordTail
from tests.harness.cluster import local_settings, watched
from tests.harness.waiting import wait_until
from tests.integration.test_check import OF_THE_MACHINE
from tests.tools import newest_nomad

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]


@pytest.fixture(params=[pytest.param("open", marks=pytest.mark.proof), "secured"])
def cluster(request, tmp_path):
    """Three servers and a client, beside a Prometheus and an Alertmanager that know nothing of Nomad."""
    nomad = newest_nomad()
    if nomad is None:
        pytest.skip("there is no real Nomad here: `make nomad` fetches one")
    is_secured = request.param == "secured"
    with_acl = ("sh", "-c", 'exec "$@" -acl-enabled', "sh")
    settings = local_settings(tmp_path / "cluster", clients=1, tls=is_secured, nomad=nomad)
    launchers = {each.name: with_acl for each in settings.agents if is_secured}
    with watched(replace(settings, launchers=launchers), wait=False) as cluster:
        config = settings.directory / "config"
        (config / "prometheus.yml").write_text("global: {scrape_interval: 5s}\n")
        (config / "alertmanager.yml").write_text(
            f"route: {{receiver: ops}}\nreceivers: [{{name: ops, webhook_configs: [{{url: 'http://127.0.0.1:{settings.receiver_port}/'}}]}}]\n"
        )
        restart_watchers(cluster)
        wait_until(lambda: "node registration complete" in cluster.log("client-1").read_text(), 120, "a client")
        yield cluster


def restart_watchers(cluster):
    """Let Prometheus and Alertmanager read their files."""
    for role in (LocalRole.ALERTMANAGER, LocalRole.PROMETHEUS):
        cluster.restart(role.value)
        wait_until(lambda role=role: cluster.probes.is_alive(role), 60, f"{role.value} answers")


def reading_token(settings):
    """Bootstrap the ACLs, and return a token with the shipped policy."""
    server = api_of(settings, settings.server_agents[0], 30.0)
    with NomadApi(server) as api:
        management = api.put("/v1/acl/bootstrap", {}).value["SecretID"]
    with NomadApi(replace(server, token=management)) as api:
        api.put("/v1/acl/policy/read", {"Name": "read", "Rules": policy_text()})
        return api.put("/v1/acl/token", {"Type": "client", "Policies": ["read"]}).value["SecretID"]


def test_a_running_nomad_gets_working_alerts_without_an_edit(cluster, tmp_path):
    """`check` finds nothing, and a lost quorum pages the receiver that the Alertmanager already had."""
    settings, config = cluster.settings, cluster.settings.directory / "config"
    place = {"cwd": tmp_path, "env": os.environ | ({"NOMAD_TOKEN": reading_token(settings)} if settings.tls else {})}

    def outrider(*words):
        return subprocess.run([*default_agent_command(), *words], capture_output=True, text=True, check=False, **place)

    def is_clean():
        said = outrider("check", "--json").stdout
        print(said)
        assert "Permission denied" not in said
        return all(each["check"] in OF_THE_MACHINE for each in json.loads(said)["findings"])

    configured = outrider(
        "configure",
        f"--nomad={settings.url(settings.server_agents[0])}",
        f"--prometheus=http://127.0.0.1:{settings.prometheus_port}",
        f"--alertmanager=http://127.0.0.1:{settings.alertmanager_port}",
        *(f"-{flag}" for flag in credential_flags(settings)),
    )
    # Tests run beside each other, so `serve` cannot have its usual port.
    file = tmp_path / "outrider.yaml"
    file.write_text(file.read_text().replace(DEFAULT_ADDRESS, f"127.0.0.1:{settings.port_base + 96}"))
    built = outrider("build", "--merge-alertmanager", str(config / "alertmanager.yml"))
    assert (0, 0) == (configured.returncode, built.returncode), configured.stderr + built.stderr

    for folder in ("generated", "generated/merged"):
        shutil.copytree(tmp_path / folder, config, dirs_exist_ok=True)
    with subprocess.Popen([*default_agent_command(), "serve", "--state-dir", "state"], **place) as serve:
        try:
            restart_watchers(cluster)
            wait_until(is_clean, 120, "nothing is found of a healthy cluster")
            server = f"--address={settings.url(settings.server_agents[0])}"
            top = outrider("top", "--json", server, *(f"-{flag}" for flag in credential_flags(settings)))
            assert [] == json.loads(top.stdout)["notes"]
            records = RecordTail(cluster.record)
            cluster.kill("server-1")
            cluster.kill("server-2")

            def is_paged():
                alerts = (alert for record in records() for alert in record.notification.alerts)
                return any(alert.labels["alertname"] == "NomadQuorumLost" for alert in alerts)

            wait_until(is_paged, 180, "the lost quorum pages")
        finally:
            serve.kill()
