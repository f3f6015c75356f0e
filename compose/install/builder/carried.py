"""The settings that a Nomad job carries: outrider.yaml, without what depends on where the job runs; pure.

The job has no generated file. Its first task builds them from these settings, which keeps the job at a few kilobytes.
Every file that the settings name becomes an item of a Nomad variable.
"""

import hashlib
import json
import re
from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import PurePosixPath

from compose.install.builder.document import Document
from compose.settings.deploy import ALERTMANAGER, FILES, GRAFANA, PROMETHEUS, SERVE, DeploySettings
from telemetry.shared.address import join_host_port, split_address

SECRETS = "/alloc/secrets"
"""Where every task finds the items, each as a file."""
TOKEN_ITEM = "nomad_token"  # noqa: S105, a name
"""The token of `serve`, where it cannot use its workload identity."""
UPDATE_ITEM = "outrider_update"
"""Holds an `Update`."""

_WITH_FILES = (
    "receivers",
    "scrape",
    "http",
    "consul",
    "consul_checks",
    "nomad",
    "regions",
    "clusters",
    "deploy",
    "serve",
)
_DASHBOARD = "/d/outrider-cluster"


@dataclass(frozen=True, slots=True)
class Carried:
    """The *text* of the settings, and for each item that they need the path that outrider.yaml has for it."""

    text: str
    items: Mapping[str, str]

    def item_of(self, path: str) -> str:
        """Return the item of the file that outrider.yaml calls *path*."""
        return next(name for name, each in self.items.items() if each == path)


@dataclass(frozen=True, slots=True)
class Update:
    """Settings that a running job loads in the place of those that it carries.

    They apply to one *revision* of the job. So a job to which Nomad reverts has the settings with which it last worked.
    The first task logs the *name* with the outcome.
    """

    revision: str
    name: str
    text: str
    items: list[str]

    def __str__(self) -> str:
        return json.dumps([self.revision, self.name, self.text, self.items])


def update_in(items: Mapping[str, str], revision: str) -> Update | None:
    """Return the update among the *items* of a variable, if it is for this *revision*."""
    text = items.get(UPDATE_ITEM, "")
    return Update(*json.loads(text)) if text.startswith(f"[{json.dumps(revision)},") else None


def for_monitoring(source: str, deploy: DeploySettings) -> Carried:
    """Return what the job with all programs carries. It is the same wherever the job runs."""
    document = Document(source)
    place(document, {each.name: f"127.0.0.1:{each.port}" for each in deploy.programs})
    kept = {name: path for name in FILES if (path := getattr(deploy, name))}
    document.put("deploy", value=kept | ({"addresses": list(deploy.addresses)} if deploy.addresses else {}))
    return _carried(document, deploy)


def for_serve(source: str, deploy: DeploySettings) -> Carried:
    """Return what the job with `serve` alone carries."""
    document = Document(source)
    document.drop("deploy")
    document.drop("receivers")
    document.drop("serve", "token_file")
    return _carried(document, deploy)


def place(document: Document, addresses: Mapping[str, str]) -> None:
    """Write where the programs of all copies listen; *addresses* has host:port of one copy by their names."""
    link, hosts = document.text_at("links", "dashboard"), document.texts_at("deploy", "addresses")
    host = "".join(document.texts_at(PROMETHEUS.name)[:1]).removeprefix("https://").rpartition(":")[0]
    is_ours = not link or re.fullmatch(rf"https?://{re.escape(host)}:\d+{_DASHBOARD}", link)
    https = "https://" if document.text_at("deploy", "cert_file") else ""

    def everywhere(name: str, scheme: str) -> list[str]:
        own, port = split_address(addresses[name])
        return [scheme + join_host_port(each, port) for each in hosts or [own]]

    for path, scheme in (((PROMETHEUS.name,), https), ((ALERTMANAGER.name,), https), ((SERVE.name, "address"), "")):
        found = everywhere(path[0], scheme)
        document.put(*path, value=found if hosts else found[0])
    document.drop("serve", "token_file")
    if GRAFANA.name in addresses and is_ours:
        document.put("links", "dashboard", value=everywhere(GRAFANA.name, https or "http://")[0] + _DASHBOARD)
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
    items = {name: path for path, name in _item_names([node.value for node in document.files(_WITH_FILES)]).items()}
    return Carried(document.bare(), items | ({} if deploy.has_identity else {TOKEN_ITEM: ""}))


def _item_names(paths: list[str]) -> dict[str, str]:
    """Return the item of each path: its file's name, and a hash of the path where two would have the same."""
    short = {path: re.sub(r"[^A-Za-z0-9]", "_", PurePosixPath(path).name) for path in paths}
    uses = Counter([*short.values(), TOKEN_ITEM, UPDATE_ITEM, ""])
    return {
        path: name if uses[name] == 1 else f"{name}_{hashlib.sha256(path.encode()).hexdigest()[:6]}"
        for path, name in short.items()
    }
