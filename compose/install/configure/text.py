"""Turns the detected facts into the blocks of outrider.yaml. A block is a key, its value and a comment; pure."""

import textwrap
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import quote, urlsplit

import yaml

from alert_rules.choices.backend import SLOWEST_SECONDS
from alert_rules.choices.receivers import Existing
from alert_rules.choices.settings import NOBODY, NOTIFYING
from alert_rules.choices.versions import OLDEST, parse_version
from alert_rules.notifications.fragment import OWN_LABEL, OWN_VALUE
from compose.install.configure.found import Found, FoundAlertmanager, FoundCluster, FoundRegion, Scraping
from compose.settings.serve import DEFAULT_ADDRESS, DEFAULT_PORT
from compose.settings.topology import DEFAULT_REGION
from telemetry.scrape.access import Access
from telemetry.scrape.duration import format_duration
from telemetry.shared.address import Watcher, join_host_port

LONGEST_INTERVAL_SECONDS = SLOWEST_SECONDS
"""The longest scrape interval that outrider.yaml takes."""
DEFAULT_CLUSTER = "nomad"
TOKEN_FILE = "/etc/outrider/nomad-token"  # noqa: S105, a path
ACLS_ARE_ON = "ACLs are on"
_WIDTH = 110
_PORTS = {"http": 80, "https": 443}
_LINES_KEPT = 10_000
"""A line width so large that no value is wrapped."""


@dataclass(frozen=True, slots=True)
class Block:
    """One key of outrider.yaml. *others* are written below it, commented out and ready to use."""

    key: str
    value: Any
    comment: str
    others: tuple[Mapping[str, Any], ...] = field(default=())

    def __str__(self) -> str:
        head = [f"# {line}" for line in textwrap.wrap(_printable(self.comment), _WIDTH, break_on_hyphens=False)]
        others = [f"  # {line}" for line in _dumped(list(self.others)).splitlines()] if self.others else []
        is_plain = not isinstance(self.value, list | dict)
        text = _dumped({self.key: self.value}, is_flat=False if is_plain else None)
        # The manuals tell people to add lines below `serve`.
        if isinstance(self.value, dict) and (len(text) > _WIDTH or self.key == "serve"):
            text = _dumped({self.key: self.value}, is_flat=False)
        return "\n".join([*head, text, *others])


OWN_ALERTS = Block(
    "alert_labels",
    {OWN_LABEL: OWN_VALUE},
    "Outrider's routes take only alerts with this label, so your alerts with the same names keep their routes.",
)
UNUSED_METRICS = Block(
    "drop_unused_metrics",
    value=True,
    comment="Prometheus drops the metrics that grow with every job, and that no alert or dashboard of Outrider reads. To use"
    " them in your own queries, write false. See docs/operate/scraping.md.",
)
"""Only a new file gets it, because somebody may already read these metrics."""


def blocks(found: Found) -> Iterator[Block]:
    """Yield the blocks of a file with one cluster, in their order."""
    scraping = found.prometheus.scraping if found.prometheus else None
    yield Block("cluster", cluster_name(found), _about_cluster(scraping))
    yield from _topology(found.cluster, scraping)
    if found.cluster.access.is_https:
        yield _access(found.cluster.access)
    token_file = found.token_file or TOKEN_FILE
    yield from shared_blocks(found, token_file if found.cluster.has_acl else "")


def entry_blocks(found: Found) -> Iterator[Block]:
    """Yield the blocks of the cluster's entry in `clusters`."""
    yield Block("name", found.name, "")
    if found.cluster.has_acl:
        yield Block("token_file", found.token_file or f"{TOKEN_FILE}-{quote(found.name, safe='')}", "")
    yield from _topology(found.cluster, found.prometheus.scraping if found.prometheus else None)
    if found.cluster.access.is_https:
        yield _access(found.cluster.access)
    else:
        yield Block(
            "scrape",
            {"scheme": "http"},
            "The agents do not use TLS. Keep this line, so that no shared TLS settings apply.",
        )


def shared_blocks(found: Found, token_file: str) -> Iterator[Block]:
    """Yield the blocks that apply to all clusters. *token_file* is for `serve`, and may be empty."""
    scraping = found.prometheus.scraping if found.prometheus else None
    yield _serve(found, token_file)
    yield _discovery(scraping)
    if scraping is not None:
        yield from _words_of(scraping)
    selectors = {**(scraping.selectors if scraping else {}), **(found.prometheus.selectors if found.prometheus else {})}
    if selectors:
        yield Block(
            "selectors",
            selectors,
            "The label matchers that Outrider uses to find its targets in your Prometheus.",
        )
    yield from _watchers(found)
    yield from _delivery(found)
    yield _receivers(found.alertmanager)
    if found.alertmanager and not found.alertmanager.follows_routes:
        about = "You chose the receiver with --receiver, so it gets the alerts that your routes send elsewhere too."
        yield Block("follow_routes", value=False, comment=about)
    if found.grafana:
        link = {"dashboard": f"{found.grafana}/d/outrider-cluster"}
        yield Block("links", link, "The dashboard link in notifications.")


def cluster_name(found: Found) -> str:
    """Return the cluster name from the targets' labels, or else the operator's name for it, or else a default."""
    scraping = found.prometheus.scraping if found.prometheus else None
    regions = (*(region.name for region in found.cluster.regions), *found.cluster.denied)
    names = [name for name in regions if name != DEFAULT_REGION]
    return (scraping.cluster if scraping else "") or found.name or (names[0] if len(names) == 1 else DEFAULT_CLUSTER)


def _about_cluster(scraping: Scraping | None) -> str:
    if scraping is not None and scraping.cluster:
        label = scraping.labels.get("cluster", "cluster")
        return f"The name of this cluster. It must match the `{label}` label on this cluster's Prometheus targets."
    return (
        "The name of this cluster in alerts and dashboards. Nomad itself does not name clusters, so you can choose any"
        " name."
    )


def _topology(cluster: FoundCluster, scraping: Scraping | None) -> Iterator[Block]:
    token = (
        f" {ACLS_ARE_ON}, so `outrider check` and `outrider serve` need a token. The token must have the policy from"
        " generated/policy.hcl. Prometheus needs no token."
        if cluster.has_acl
        else ""
    )
    program = "Outrider's agent" if cluster.is_outrider else "Nomad"
    about = (
        f"The cluster runs {program} {cluster.version}. Outrider alerts you if a server listed below is down.{token}"
    )
    if len(cluster.regions) > 1:
        regions = [{"name": region.name, **_agents(region, scraping)} for region in cluster.regions]
        yield Block("regions", regions, about)
        return
    [region] = cluster.regions
    yield Block("region", region.name, "The name of the Nomad region.")
    agents = _agents(region, scraping)
    yield Block("servers", agents["servers"], about)
    if "expected_servers" in agents:
        yield Block("expected_servers", region.voters, "The number of servers that vote.")
    if "clients" in agents:
        yield Block(
            "clients",
            agents["clients"],
            "The servers that also run as clients. All other clients are discovered automatically.",
        )


def _agents(region: FoundRegion, scraping: Scraping | None) -> dict[str, Any]:
    """Return the servers of *region*, and those of them that are clients, too."""
    listed = []
    both = []
    for server in region.servers:
        name, address = (scraping.names if scraping else {}).get(server.address, (server.name, server.address))
        entry = {"name": name, "address": address}
        if server.datacenter:
            entry["datacenter"] = server.datacenter
        if server.is_client:
            both.append(dict(entry))
        if server.raft_id:
            entry["id"] = server.raft_id
        listed.append(entry)
    voters = {"expected_servers": region.voters} if 0 < region.voters < len(listed) else {}
    return {"servers": listed, **voters, **({"clients": both} if both else {})}


def _serve(found: Found, token_file: str) -> Block:
    """Return the `serve` block, assuming that `serve` runs on the host of Prometheus.

    A Prometheus URL with https or a path points to a proxy, so the block then uses the default address.
    """
    parts = urlsplit(found.prometheus.url if found.prometheus else "")
    is_direct = parts.scheme == "http" and parts.port and parts.path in {"", "/"}
    address = join_host_port(parts.hostname or "", DEFAULT_PORT) if is_direct else DEFAULT_ADDRESS
    keys = {
        "address": address,
        "token_file": token_file,
        "password_file": found.password_file,
        "signed_links": found.has_signed_links,
    }
    comment = (
        "`outrider serve` watches your Nomad jobs and serves the runbooks. Prometheus connects to `outrider serve` at"
        " `address`. If your browser needs a different address to open the runbooks, also set `url`."
    )
    if found.has_signed_links:
        comment += " With `signed_links`, every reader of a notification can acknowledge it."
    return Block("serve", {key: value for key, value in keys.items() if value}, comment)


def _discovery(scraping: Scraping | None) -> Block:
    if scraping is not None:
        jobs = ", ".join(scraping.jobs)
        return Block(
            "discovery",
            "static",
            "Clients are not listed here, because they change often. Your Prometheus already finds the clients "
            f"with its own scrape jobs ({jobs}).",
        )
    return Block(
        "discovery",
        "http",
        "Clients are not listed here, because they change often. Prometheus gets the list of clients from `outrider"
        " serve`. HTTP discovery does not need Consul. For other discovery methods, see"
        " docs/operate/scraping.md.",
    )


def _access(access: Access) -> Block:
    names = ("ca_file", "cert_file", "key_file", "server_name")
    files = {name: getattr(access, name) for name in names if getattr(access, name)}
    return Block(
        "scrape",
        {"scheme": "https", **files},
        "The agents use TLS. The TLS files below must exist at the same paths on the Prometheus machine.",
    )


def _words_of(scraping: Scraping) -> Iterator[Block]:
    if scraping.labels:
        yield Block(
            "labels",
            dict(scraping.labels),
            "Each line below maps one of Outrider's label names to the label name on your targets. An empty"
            " value means that your targets do not have the label.",
        )
    if not scraping.interval_seconds:
        return
    seconds = min(scraping.interval_seconds, LONGEST_INTERVAL_SECONDS)
    about = "How often your Prometheus scrapes Nomad. The alert rules depend on the scrape interval."
    if scraping.interval_seconds > seconds:
        about = (
            f"Your Prometheus scrapes Nomad every {format_duration(scraping.interval_seconds)}, but the alert rules "
            f"need an interval of {format_duration(seconds)} or less. Lower scrape_interval in the Nomad scrape job."
        )
    yield Block("scrape_interval", format_duration(seconds), about)


def _watchers(found: Found) -> Iterator[Block]:
    if found.prometheus is not None:
        yield _watcher("prometheus", found.prometheus.url, "The Prometheus that `outrider check` queries")
        if found.prometheus.backend:
            about = (
                "The back end that evaluates the rules, such as Prometheus or Mimir. Outrider builds different rules"
                " for different back ends. If the back end needs a login, set the login under `backend`."
            )
            yield Block("backend", dict(found.prometheus.backend), about)
    listed = found.delivery.alertmanagers
    if found.alertmanager is not None:
        if listed:
            yield Block("alertmanager", list(listed), "The Alertmanagers that receive alerts from Prometheus.")
        else:
            yield _watcher("alertmanager", found.alertmanager.url, "The Alertmanager that receives the alerts")
        version = _minor(found.alertmanager.version)
        if version != str(OLDEST):
            yield Block(
                "alertmanager_version",
                version,
                "Your Alertmanager's version. Outrider uses only features that this version supports.",
            )
    elif found.prometheus is not None and (listed or found.prometheus.alertmanagers):
        addresses = list(listed or found.prometheus.alertmanagers)
        about = (
            "The Alertmanager that receives alerts from your Prometheus. To use Alertmanager's existing receivers, "
            "run `outrider configure` with --alertmanager."
        )
        yield Block("alertmanager", addresses[0] if len(addresses) == 1 else addresses, about)


def _delivery(found: Found) -> Iterator[Block]:
    delivery = found.delivery
    if delivery.discovers:
        about = "Prometheus discovers its Alertmanagers. `outrider serve` and the commands follow its list."
        yield Block("alertmanager_discovery", value=True, comment=about)
    if login := delivery.login.given:
        yield Block("alertmanager_login", login, "How `outrider serve` and the commands log in to Alertmanager.")
    if delivery.external_labels:
        about = "The labels that your Prometheus adds to its alerts. `outrider serve` adds them too."
        yield Block("external_labels", dict(delivery.external_labels), about)


def _watcher(key: str, url: str, about: str) -> Block:
    parts = urlsplit(url)
    address = join_host_port(parts.hostname or "", parts.port or _PORTS[parts.scheme])
    return Block(key, Watcher(address, parts.scheme, parts.path.rstrip("/")).shown, f"{about}.")


def _minor(version: str) -> str:
    """Return the major and minor version. If it is unreadable or too old, return the oldest supported version."""
    try:
        return str(max(parse_version(version.partition("-")[0].partition("+")[0]), OLDEST))
    except ValueError:
        return str(OLDEST)


def _receivers(alertmanager: FoundAlertmanager | None) -> Block:
    if alertmanager is None or not alertmanager.receivers:
        example = {"name": "operators", "webhook": {"url": "http://127.0.0.1:9095/"}}
        about = "Nobody is notified yet. Replace the [] with a receiver, as in the example below. See docs/reference/receivers.md."
        return Block("receivers", [], about, (example,))
    chosen = [_existing(name, severities) for name, severities in alertmanager.notified.items()]
    others = tuple(_existing(name) for name in alertmanager.receivers if name not in alertmanager.notified)
    if not chosen:
        about = (
            "Nobody is notified yet. Your Alertmanager's receivers are listed below. Replace the [] with the receivers"
            " that you want to notify."
        )
        return Block("receivers", [], about, others)
    about = (
        "The receivers to notify in your Alertmanager. Alerts about a team's jobs follow the team's existing"
        " Alertmanager routes, if any. `outrider build` prints who is notified for each region."
    ) + (" Alertmanager's other receivers are listed below. Uncomment a receiver to notify it too." if others else "")
    return Block("receivers", chosen, about, others)


def _existing(name: str, severities: tuple[str, ...] = ()) -> dict[str, Any]:
    """Return the entry for an existing receiver. Rename the entry if outrider.yaml reserves the receiver's name."""
    own = f"{name} of mine" if name == NOBODY else name
    some = {"severities": list(severities)} if 0 < len(severities) < len(NOTIFYING) else {}
    return {"name": own, Existing.kind: {"receiver": name}, **some}


class _Dumper(yaml.SafeDumper):
    """Indents the entries of a list, as people do."""

    def increase_indent(self, flow: bool = False, indentless: bool = False) -> None:  # noqa: ARG002 - inherited signature
        super().increase_indent(flow, False)


def _dumped(value: Any, *, is_flat: bool | None = None) -> str:
    """Return *value* as YAML: each text quoted where it needs to be, the innermost collections on one line."""
    text = yaml.dump(
        value, Dumper=_Dumper, default_flow_style=is_flat, sort_keys=False, allow_unicode=True, width=_LINES_KEPT
    )
    return str(text).rstrip()


def _printable(text: str) -> str:
    """Replace unprintable characters, such as line breaks that would end a comment, with spaces."""
    return "".join(letter if letter.isprintable() else " " for letter in text)
