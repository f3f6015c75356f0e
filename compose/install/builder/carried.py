"""The settings embedded in a Nomad job: outrider.yaml without the values that depend on placement.

The job has no generated files. Its first task builds them from these settings, which keeps the job at a few kilobytes.
Each secret file that the settings name becomes an item of a Nomad variable. The operator's rules and dashboards are
packed into the settings, because a variable holds only 64 KiB.
"""

import hashlib
import json
import re
from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import PurePosixPath
from urllib.parse import urlsplit

from alert_rules.choices.receivers import Existing
from alert_rules.choices.settings import Receiver
from compose.install.builder.document import Document
from compose.settings.deploy import ALERTMANAGER, FILES, GRAFANA, PROMETHEUS, SERVE, DeploySettings
from compose.settings.file import Settings, parse_settings
from compose.settings.own_files import PACKED
from telemetry.shared.address import join_host_port, split_address, watcher

SECRETS = "/alloc/secrets"
"""The folder in which tasks find the variable's items, one file per item."""
TOKEN_ITEM = "nomad_token"  # noqa: S105, a name
"""The token of `serve`, where it cannot use its workload identity."""
GOSSIP_ITEM = "outrider_gossip"
"""The certificate and key of the two Alertmanagers."""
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
    "alertmanager_login",
)
_DASHBOARD = "/d/outrider-cluster"


@dataclass(frozen=True, slots=True)
class Carried:
    """The *text* of the settings, and the original outrider.yaml path of each variable item that they need."""

    text: str
    items: Mapping[str, str]
    has_own_tokens: bool = False
    """Whether each cluster's token is among the items. The job's token is valid in only one cluster, and is not used."""

    def item_of(self, path: str) -> str:
        """Return the variable item for the file at *path* in outrider.yaml."""
        return next(name for name, each in self.items.items() if each == path)


@dataclass(frozen=True, slots=True)
class Update:
    """Settings that a running job loads instead of its embedded settings.

    An update applies to only one *revision* of the job. So if Nomad reverts the job, the last working settings apply
    again. The job's first task logs the update's *name* and whether it was loaded.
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


def for_monitoring(settings: Settings) -> Carried:
    """Return the settings to embed in the full monitoring job. They do not depend on placement. Raises SettingsError."""
    source, deploy = settings.source, settings.deploy
    document = Document(source)
    if packed := settings.own_files.packed():
        document.put(PACKED, value=packed)
    place(document, {each.name: f"127.0.0.1:{each.port}" for each in deploy.programs})
    kept = {name: path for name in FILES if (path := getattr(deploy, name))}
    if deploy.addresses:
        kept |= {"addresses": list(deploy.addresses), "namespace": deploy.namespace}
        kept |= dict(zip(("client", "second_client"), deploy.clients, strict=False))
    document.put("deploy", value=kept)
    return _carried(source, document, deploy)


def for_serve(source: str, deploy: DeploySettings) -> Carried:
    """Return the settings to embed in the job that runs only `serve`."""
    document = Document(source)
    document.drop("deploy")
    document.drop("receivers")
    rules = parse_settings(source).rules
    for receiver in rules.receivers:
        if receiver.severities:
            document.append("receivers", _without_secrets(receiver))
    document.drop("serve", "token_file")
    return _carried(source, document, deploy)


def _without_secrets(receiver: Receiver) -> dict[str, object]:
    """Return the part of a receiver that `serve` needs to pace an incident: who gets which alerts."""
    severities = [severity.value for severity in receiver.severities]
    chosen = {"severities": severities, "teams": list(receiver.teams), "clusters": list(receiver.clusters)}
    entry: dict[str, object] = {"name": receiver.name, Existing.kind: {"receiver": receiver.name}}
    return entry | {name: values for name, values in chosen.items() if values}


def _links_to_own_host(document: Document) -> bool:
    host = "".join(document.texts_at(PROMETHEUS.name)[:1]).removeprefix("https://").rpartition(":")[0]
    return bool(re.fullmatch(rf"https?://{re.escape(host)}:\d+{_DASHBOARD}", document.text_at("links", "dashboard")))


def unlink_grafana(document: Document) -> None:
    """Remove the link that `place` wrote, when the job loses its Grafana."""
    if _links_to_own_host(document):
        document.drop("links", "dashboard")


def place(document: Document, addresses: Mapping[str, str]) -> None:
    """Write the program addresses of all copies. *addresses* maps each program to its host:port in one copy."""
    hosts = document.texts_at("deploy", "addresses")
    is_ours = not document.text_at("links", "dashboard") or _links_to_own_host(document)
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


def link_to(document: Document, host: str) -> None:
    """Point the links at the copy on *host*, so that they work without the other copy. The operator's URLs stay."""
    hosts = document.texts_at("deploy", "addresses")

    def own(*path: str) -> str:
        return next((each for each in document.texts_at(*path) if urlsplit(watcher(each).url).hostname == host), "")

    serve, alertmanager = own(SERVE.name, "address"), own(ALERTMANAGER.name)
    if host not in hosts or not (serve and alertmanager):
        return
    if not document.text_at("serve", "url"):
        files = {name: document.text_at("deploy", name) for name in ("cert_file", "key_file")}
        if all(files.values()) and not document.has("serve", "tls"):
            # A `serve` with a URL does not inherit the job's certificate.
            document.put("serve", "tls", value=files)
        document.put("serve", "url", value=f"{'https' if document.has('serve', 'tls') else 'http'}://{serve}")
    if not document.text_at("links", "alertmanager"):
        document.put("links", "alertmanager", value=watcher(alertmanager).url)
    ours = rf"(https?://)\[?{re.escape(hosts[0])}\]?:(\d+){_DASHBOARD}"
    if link := re.fullmatch(ours, document.text_at("links", "dashboard")):
        document.put("links", "dashboard", value=link[1] + join_host_port(host, int(link[2])) + _DASHBOARD)


def use_items(document: Document) -> None:
    """Replace each file path with the path of its variable item."""
    nodes = document.files(_WITH_FILES)
    names = _item_names([node.value for node in nodes])
    for node in nodes:
        node.value = f"{SECRETS}/{names[node.value]}"


def _carried(source: str, document: Document, deploy: DeploySettings) -> Carried:
    items = {name: path for path, name in _item_names([node.value for node in document.files(_WITH_FILES)]).items()}
    items |= {GOSSIP_ITEM: ""} if deploy.has_gossip_tls else {}
    if document.has("clusters") and parse_settings(source).description.has_separate_credentials:
        return Carried(document.bare(), items, has_own_tokens=True)
    return Carried(document.bare(), items | ({} if deploy.has_identity else {TOKEN_ITEM: ""}))


def _item_names(paths: list[str]) -> dict[str, str]:
    """Map each path to an item name: the file name, plus a hash of the path if names collide."""
    short = {path: re.sub(r"[^A-Za-z0-9]", "_", PurePosixPath(path).name) for path in paths}
    uses = Counter([*short.values(), TOKEN_ITEM, GOSSIP_ITEM, UPDATE_ITEM, ""])
    return {
        path: name if uses[name] == 1 else f"{name}_{hashlib.sha256(path.encode()).hexdigest()[:6]}"
        for path, name in short.items()
    }
