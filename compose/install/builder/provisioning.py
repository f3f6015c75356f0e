"""Grafana's provisioning files for the dashboards and the data source. Each goes into a separate folder.

Source: Grafana's provisioning of dashboards and data sources.
"""

from typing import Any

from alert_rules.output.yaml_files import to_yaml
from dashboards.render import FOLDER, PROVISIONED
from telemetry.scrape.description import ClusterDescription
from telemetry.scrape.duration import format_duration
from telemetry.shared.address import watcher

TITLE, UID = PROVISIONED
"""Names our folder and data source. The operator's data source, usually called Prometheus, stays untouched."""
DASHBOARDS_PATH = f"/etc/outrider/{FOLDER}"
"""Where Grafana finds the dashboards on its machine."""

_DASHBOARDS_COMMENT = f"""\
# For /etc/grafana/provisioning/dashboards. Copy the folder `{FOLDER}` to the path below, or change the path.
"""
_SOURCE_COMMENT = """\
# For /etc/grafana/provisioning/datasources. If you already have a data source, set its scrape interval to the
# value of timeInterval below. If the data source's scrape interval is too short, panels that use `rate()` are empty.
"""


def provisioning_files(description: ClusterDescription) -> dict[str, str]:
    """Map the names of both files, relative to the output folder, to their content."""
    provider: dict[str, Any] = {
        "name": UID,
        "folder": TITLE,
        "type": "file",
        "disableDeletion": True,
        "allowUiUpdates": False,
        "options": {"path": DASHBOARDS_PATH},
    }
    source: dict[str, Any] = {
        "name": TITLE,
        "uid": UID,
        "type": "prometheus",
        "access": "proxy",
        "url": watcher(description.prometheus).url,
        "editable": False,
        "jsonData": {"timeInterval": format_duration(description.scrape_interval_seconds), "httpMethod": "POST"},
    }
    return {
        "grafana/dashboards.yml": to_yaml({"apiVersion": 1, "providers": [provider]}, _DASHBOARDS_COMMENT),
        "grafana/datasource.yml": to_yaml({"apiVersion": 1, "datasources": [source]}, _SOURCE_COMMENT),
    }
