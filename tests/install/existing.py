"""The README's way for a Prometheus and an Alertmanager that exist, word for word, on a real Nomad with ACLs and TLS.

Run it with `make install-existing`.
"""

import sys
import tempfile
from pathlib import Path

from compose.local.settings import LocalRole
from tests.install.stage import (
    Operator,
    prove_clean,
    prove_dead_job_pages,
    prove_lost_quorum_pages,
    readme_commands,
    secured_cluster,
)
from tests.integration.watch import wait_until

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
ALERTMANAGER = """\
route:
  receiver: ops
receivers:
  - name: ops
    webhook_configs:
      - url: http://127.0.0.1:{receiver}/
"""


def forget_nomad(cluster, folder):
    """Restart Prometheus and Alertmanager with files in *folder* that know nothing of Nomad, and no lifecycle API."""
    settings = cluster.settings
    ports = {"prometheus": settings.prometheus_port, "alertmanager": settings.alertmanager_port}
    for role, text in ((LocalRole.PROMETHEUS, PROMETHEUS), (LocalRole.ALERTMANAGER, ALERTMANAGER)):
        name = role.value
        file = folder / name / f"{name}.yml"
        file.parent.mkdir(parents=True)
        file.write_text(text.format(receiver=settings.receiver_port, **ports))
        storage = "--storage.tsdb.path" if role is LocalRole.PROMETHEUS else "--storage.path"
        words = {
            f"--config.file={settings.directory}/config/{name}.yml": f"--config.file={file}",
            f"{storage}={settings.directory}/data/{name}": f"{storage}={file.parent}/data",
            "--web.enable-lifecycle": "--no-web.enable-lifecycle",
        }
        cluster.restart_with(name, words)
        wait_until(lambda role=role: cluster.probes.is_alive(role), 120, f"{name} answers")


def main(nomad):
    install, *commands = readme_commands("With a Prometheus and an Alertmanager")
    assert 1 + len(commands) <= COMMANDS_MAX, commands
    assert not any(sign in command for command in commands for sign in ("&&", ";", "|")), "one command a line"
    with tempfile.TemporaryDirectory() as scratch, secured_cluster(Path(scratch, "cluster"), nomad) as cluster:
        settings, etc = cluster.settings, Path(scratch, "etc")
        forget_nomad(cluster, etc)
        examples = {
            "10.0.0.1:9090": f"127.0.0.1:{settings.prometheus_port}",
            "10.0.0.1:9093": f"127.0.0.1:{settings.alertmanager_port}",
            " /etc/": f" {etc}/",
        }
        with Operator(Path(scratch, "operator"), cluster, examples) as operator:
            operator.install(install)
            for command in commands:
                # The last one is `check`, which also reports the latencies of a busy machine.
                operator.run(command, must_succeed=command != "outrider check")
            # From here on, only the rights of the token that `configure` created.
            operator.env["NOMAD_TOKEN"] = (operator.folder / "nomad-token").read_text()
            prove_clean(operator)
            prove_dead_job_pages(cluster)
            prove_lost_quorum_pages(cluster)
    print(f"{1 + len(commands)} commands, no edit: a clean check, and both pages")


if __name__ == "__main__":
    main(Path(sys.argv[1]).absolute())
