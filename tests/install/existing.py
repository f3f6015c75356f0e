"""The manual's way for a Prometheus and an Alertmanager that exist, word for word, on a real Nomad with ACLs and TLS.

Run it with `make install-existing`; with ARGS=--scrapes-nomad, that Prometheus has a job for Nomad already.
ARGS="--source wheel" or "--source git" installs Outrider from a wheel or from a git URL.
"""

import argparse
import tempfile
from pathlib import Path

from compose.lab.local.settings import LocalRole
from compose.lab.local.tls import api_of
from tests.drill.observe import RecordTail
from tests.harness.versions import versions_line
from tests.harness.waiting import wait_until
from tests.install.stage import (
    Operator,
    manual_commands,
    prove_clean,
    secured_cluster,
)
from tests.integration.paging import prove_dead_job_pages, prove_lost_quorum_pages

COMMANDS_MAX = 5
PROMETHEUS = """\
# What the operator had before.
global:
  scrape_interval: 1m
alerting:
  alertmanagers:
    - static_configs:
        - targets: ["127.0.0.1:{alertmanager}"]
rule_files:
  # - "first_rules.yml"
scrape_configs:
  - job_name: "prometheus"
    static_configs:
      - targets: ["127.0.0.1:{prometheus}"]
"""
NOMAD_JOB = """\
  - job_name: nomad
    scrape_interval: 10s
    metrics_path: /v1/metrics
    params: {{format: [prometheus]}}
    scheme: https
    tls_config: {{ca_file: {api.ca_cert}, cert_file: {api.client_cert}, key_file: {api.client_key}}}
    static_configs:
      - targets: {agents}
"""
ALERTMANAGER = """\
route:
  receiver: ops
  routes:
    - receiver: shop
      matchers: [team="shop"]
receivers:
  - name: shop
    webhook_configs:
      - url: http://127.0.0.1:{receiver}/
  - name: ops
    webhook_configs:
      - url: http://127.0.0.1:{receiver}/
"""


def forget_outrider(cluster, folder, *, scrapes_nomad):
    """Restart Prometheus and Alertmanager with an operator's own files in *folder*, and without the lifecycle API."""
    settings = cluster.settings
    ports = {"prometheus": settings.prometheus_port, "alertmanager": settings.alertmanager_port}
    nomad = {
        "api": api_of(settings, settings.agents[0], 30.0),
        "agents": [f"127.0.0.1:{each.http}" for each in settings.agents],
    }
    for role, text in (
        (LocalRole.PROMETHEUS, PROMETHEUS + NOMAD_JOB * scrapes_nomad),
        (LocalRole.ALERTMANAGER, ALERTMANAGER),
    ):
        name = role.value
        file = folder / name / f"{name}.yml"
        file.parent.mkdir(parents=True)
        file.write_text(text.format(receiver=settings.receiver_port, **ports, **nomad))
        storage = "--storage.tsdb.path" if role is LocalRole.PROMETHEUS else "--storage.path"
        words = {
            f"--config.file={settings.directory}/config/{name}.yml": f"--config.file={file}",
            f"{storage}={settings.directory}/data/{name}": f"{storage}={file.parent}/data",
            "--web.enable-lifecycle": "--no-web.enable-lifecycle",
        }
        cluster.restart_with(name, words)
        wait_until(lambda role=role: cluster.probes.is_alive(role), 120, f"{name} answers")
    if scrapes_nomad:
        wait_until(lambda: not cluster.probes.missing_targets(), 120, "Prometheus scrapes Nomad")


def was_team_paged(cluster):
    """Return whether the operator's route for the team of the dead job got its page."""
    return any(record.notification.receiver == "shop" for record in RecordTail(cluster.record)())


def main(nomad, *, scrapes_nomad, source):
    install, *commands = manual_commands("With a Prometheus and an Alertmanager", "docs/start/install.md")
    assert 1 + len(commands) <= COMMANDS_MAX, commands
    assert not any(sign in command for command in commands for sign in ("&&", ";", "|")), "one command a line"
    with tempfile.TemporaryDirectory() as scratch, secured_cluster(Path(scratch, "cluster"), nomad) as cluster:
        settings, etc = cluster.settings, Path(scratch, "etc")
        forget_outrider(cluster, etc, scrapes_nomad=scrapes_nomad)
        print(versions_line(f"127.0.0.1:{settings.prometheus_port}", f"127.0.0.1:{settings.alertmanager_port}"))
        examples = {
            "10.0.0.1:9090": f"127.0.0.1:{settings.prometheus_port}",
            "10.0.0.1:9093": f"127.0.0.1:{settings.alertmanager_port}",
            " /etc/": f" {etc}/",
        }
        with Operator(Path(scratch, "operator"), cluster, examples) as operator:
            operator.install(install, source)
            for command in commands:
                # The last one is `check`, which also reports the latencies of a busy machine.
                operator.run(command, must_succeed=command != "outrider check")
            # From here on, only the rights of the token that `configure` created.
            operator.env["NOMAD_TOKEN"] = (operator.folder / "nomad-token").read_text()
            prove_clean(operator)
            prove_dead_job_pages(cluster)
            wait_until(lambda: was_team_paged(cluster), 60, "the team's own route gets the page too")
            prove_lost_quorum_pages(cluster)
    print(f"{1 + len(commands)} commands, no edit: a clean check, and both pages")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("nomad", type=Path)
    parser.add_argument("--scrapes-nomad", action="store_true")
    parser.add_argument("--source", choices=["clone", "wheel", "git"], default="clone")
    given = parser.parse_args()
    main(given.nomad.absolute(), scrapes_nomad=given.scrapes_nomad, source=given.source)
