"""The settings that a Nomad job carries: outrider.yaml, without what depends on where the job runs; pure.

The job has no generated file. Its first task builds them from these settings, which keeps the job at a few kilobytes.
Every file that the settings name becomes an item of a Nomad variable.
"""

import hashlib
import re
from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import PurePosixPath

from compose.deploy.document import Document
from compose.settings.deploy import ALERTMANAGER, GRAFANA, PROMETHEUS, SERVE, DeploySettings

SECRETS = "/alloc/secrets"
"""Where every task finds the items, each as a file."""
TOKEN_ITEM = "nomad_token"  # noqa: S105, a name
"""The token of `serve`, where it cannot use its workload identity."""

_WITH_FILES = ("receivers", "scrape", "http", "consul", "consul_checks", "nomad", "regions", "clusters")
_DASHBOARD = "/d/outrider-cluster"


@dataclass(frozen=True, slots=True)
class Carried:
    """The *text* of the settings, and for each item that they need the path that outrider.yaml has for it."""

    text: str
    items: Mapping[str, str]


def for_monitoring(source: str, deploy: DeploySettings) -> Carried:
    """Return what the job with all programs carries. It is the same wherever the job runs."""
    document = Document(source)
    place(document, {each.name: f"127.0.0.1:{each.port}" for each in deploy.programs})
    return _carried(document, deploy)


def for_serve(source: str, deploy: DeploySettings) -> Carried:
    """Return what the job with `serve` alone carries."""
    document = Document(source)
    document.drop("receivers")
    document.drop("serve", "token_file")
    return _carried(document, deploy)


def place(document: Document, addresses: Mapping[str, str]) -> None:
    """Write where the programs of the job listen; *addresses* has host:port by their names."""
    link = document.text_at("links", "dashboard")
    host = document.text_at(PROMETHEUS.name).rpartition(":")[0]
    is_ours = not link or re.fullmatch(rf"http://{re.escape(host)}:\d+{_DASHBOARD}", link)
    document.put(PROMETHEUS.name, value=addresses[PROMETHEUS.name])
    document.put(ALERTMANAGER.name, value=addresses[ALERTMANAGER.name])
    document.put("serve", "address", value=addresses[SERVE.name])
    document.drop("serve", "token_file")
    if GRAFANA.name in addresses and is_ours:
        document.put("links", "dashboard", value=f"http://{addresses[GRAFANA.name]}{_DASHBOARD}")
    if document.text_at("discovery") == "file":
        # No task of the job writes these files.
        document.put("discovery", value="http")


def use_items(document: Document) -> None:
    """Replace the path of each file with that of its item."""
    nodes = document.files(_WITH_FILES)
    names = _item_names([node.value for node in nodes])
    for node in nodes:
        node.value = f"{SECRETS}/{names[node.value]}"


def _carried(document: Document, deploy: DeploySettings) -> Carried:
    document.drop("deploy")
    items = {name: path for path, name in _item_names([node.value for node in document.files(_WITH_FILES)]).items()}
    return Carried(document.bare(), items | ({} if deploy.has_identity else {TOKEN_ITEM: ""}))


def _item_names(paths: list[str]) -> dict[str, str]:
    """Return the item of each path: its file's name, and a hash of the path where two would have the same."""
    short = {path: re.sub(r"[^A-Za-z0-9]", "_", PurePosixPath(path).name) for path in paths}
    uses = Counter([*short.values(), TOKEN_ITEM, ""])
    return {
        path: name if uses[name] == 1 else f"{name}_{hashlib.sha256(path.encode()).hexdigest()[:6]}"
        for path, name in short.items()
    }
