"""Changes a drill cluster's Prometheus configuration: targets, expected size, and deliberately invalid files."""

from collections.abc import Collection, Mapping
from pathlib import Path
from typing import Any

import requests
import yaml

from alert_rules.output.yaml_files import to_yaml
from alert_rules.rule_set import NOMAD_FILE
from compose.install.builder.generate import build
from compose.lab.local.cluster import LocalCluster
from compose.lab.local.settings import LOOPBACK
from compose.settings.file import load_settings
from telemetry.scrape.configuration import JOB_CLIENTS
from tests.drill.fault import Unable

_RELOAD_TIMEOUT_SECONDS = 10.0


class Watching:
    """The Prometheus configuration of *cluster*. `restore` regenerates the original and reloads it."""

    def __init__(self, cluster: LocalCluster) -> None:
        self._cluster = cluster
        self._session = requests.Session()
        self._session.trust_env = False

    def close(self) -> None:
        """Close the connections."""
        self._session.close()

    def without_targets(self, names: Collection[str]) -> None:
        """Take the agents *names* out of Prometheus' targets."""
        document = yaml.safe_load(self._prometheus_yml.read_text("utf-8"))
        document["scrape_configs"] = [_without(config, names) for config in document["scrape_configs"]]
        self._prometheus_yml.write_text(to_yaml(document), "utf-8")
        self.reload()

    def with_clients(self, ports: Mapping[str, int]) -> None:
        """Add clients to Prometheus' targets, each by its name and port."""
        document = yaml.safe_load(self._prometheus_yml.read_text("utf-8"))
        (targets,) = (job["static_configs"] for job in document["scrape_configs"] if job["job_name"] == JOB_CLIENTS)
        labels = targets[0]["labels"]
        targets += [
            {"targets": [f"{LOOPBACK}:{port}"], "labels": labels | {"instance": name}} for name, port in ports.items()
        ]
        self._prometheus_yml.write_text(to_yaml(document), "utf-8")
        self.reload()

    def rename(self, name: str, fresh: str) -> None:
        """Rename the server *name* to *fresh* in the settings and in all generated files."""
        file = self._cluster.settings.directory / "outrider.yaml"
        document = yaml.safe_load(file.read_text("utf-8"))
        for server in document["servers"]:
            if server["name"] == name:
                server["name"] = fresh
        file.write_text(yaml.safe_dump(document, sort_keys=False), "utf-8")
        self.restore()

    def expecting(self, servers: int) -> None:
        """Regenerate all files with *servers* as the expected number of servers."""
        file = self._cluster.settings.directory / "outrider.yaml"
        document = yaml.safe_load(file.read_text("utf-8"))
        changed = file.with_name("outrider-changed.yaml")
        changed.write_text(yaml.safe_dump(document | {"expected_servers": servers}, sort_keys=False), "utf-8")
        build(load_settings(changed), self._config)
        self.reload()

    def change_rules(self, old: str, new: str) -> None:
        """Replace a text in the rule file."""
        file = self._config / NOMAD_FILE
        file.write_text(file.read_text("utf-8").replace(old, new), "utf-8")
        self.reload()

    def spoil(self) -> None:
        """Give Prometheus an invalid file. It keeps running with its previous configuration."""
        text = self._prometheus_yml.read_text("utf-8")
        self._prometheus_yml.write_text(text + "no_such_key: true\n", "utf-8")
        if self._ask_to_reload():
            raise Unable("Prometheus accepts a key that does not exist: its configuration cannot be spoiled")

    def restore(self) -> None:
        """Regenerate the configuration from `outrider.yaml`, and reload it."""
        build(load_settings(self._cluster.settings.directory / "outrider.yaml"), self._config)
        self.reload()

    def reload(self) -> None:
        """Reload Prometheus; raises Unable if the reload fails."""
        if not self._ask_to_reload():
            raise Unable("Prometheus does not reload its configuration: see its log")

    @property
    def _config(self) -> Path:
        return self._cluster.settings.directory / "config"

    @property
    def _prometheus_yml(self) -> Path:
        return self._config / "prometheus.yml"

    def _ask_to_reload(self) -> bool:
        url = f"http://{LOOPBACK}:{self._cluster.settings.prometheus_port}/-/reload"
        try:
            return self._session.post(url, timeout=_RELOAD_TIMEOUT_SECONDS).ok
        except requests.RequestException as error:
            raise Unable(f"Prometheus does not answer: {error}") from error


def _without(config: dict[str, Any], names: Collection[str]) -> dict[str, Any]:
    """Return a scrape configuration without the targets whose instance is one of *names*."""
    if "static_configs" not in config:
        return config
    kept = [each for each in config["static_configs"] if each.get("labels", {}).get("instance") not in names]
    return config | {"static_configs": kept}
