"""The part of outrider.yaml that says which clusters, regions, servers and clients there are."""

import hashlib
import os
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any
from uuid import UUID

from compose.settings.scrape import Lookups, read_lookups, read_own_access
from compose.settings.yaml_loader import BYTES_MAX
from compose.settings.yaml_reader import Section, SettingsError, read_sections
from telemetry.scrape.access import Access
from telemetry.scrape.description import AgentRole, Region, Target
from telemetry.shared.address import remedy
from telemetry.shared.saved_text import NoText, read_saved
from telemetry.watching.state.sources import ConsulSettings, ConsulSource

DEFAULT_REGION = "global"


def read_text(path: Path) -> str:
    """Return the content of *path*; raise SettingsError if it cannot be read."""
    try:
        return read_saved(path, BYTES_MAX)
    except FileNotFoundError:
        raise SettingsError(f"{path}: there is no such file; create the file, or give another file with -f") from None
    except OSError as error:
        raise SettingsError(f"{path}: cannot be read: {error.strerror}") from None
    except NoText as error:
        raise SettingsError(f"{path}: the file {error}") from None


def load_consuls(path: Path, text: str = "") -> dict[tuple[str, str], ConsulSource]:
    """Return the Consul of each cluster and region in outrider.yaml, which need not list servers. Raises SettingsError."""
    found = read_consuls(read_sections(text or read_text(path), str(path)))
    for key, consul in found.items():
        if isinstance(consul, ConsulSettings):
            found[key] = replace(consul, access=handed_over_access(consul.access))
    return found


def credential_name(path: str) -> str:
    """Return the name under which the systemd unit hands over the file at *path*."""
    return f"file-{hashlib.sha256(path.encode()).hexdigest()[:8]}"


def handed_over(path: str) -> str:
    """Return the path of systemd's copy of a file, or *path* itself if there is no copy."""
    folder = os.environ.get("CREDENTIALS_DIRECTORY")
    return str(copy) if folder and (copy := Path(folder, credential_name(path))).exists() else path


def handed_over_access(access: Access) -> Access:
    """Return *access* with systemd's copies of its files, where there are any."""
    found: dict[str, Any] = {name: handed_over(path) for name, path in access.files.items()}
    return replace(access, **found)


def read_consuls(top: Section) -> dict[tuple[str, str], ConsulSource]:
    """Return the Consul of each cluster and region, with its files as *top* names them. Raises SettingsError."""
    of_file = read_lookups(top, None)
    clusters = [(each.text("name"), each, read_lookups(each, of_file)) for each in top.sections("clusters")]
    found = {}
    for cluster, section, lookups in clusters or [(top.optional_text("cluster") or "", top, of_file)]:
        for region in section.sections("regions"):
            found[cluster, region.text("name")] = read_lookups(region, lookups).consul
        if not section.has("regions"):
            found[cluster, section.optional_text("region") or DEFAULT_REGION] = lookups.consul
    return found


def read_clusters(top: Section, lookups: Lookups) -> tuple[str, tuple[Region, ...]]:
    """Return the name of the first cluster, and the regions of all. Raises SettingsError."""
    if not top.has("clusters"):
        cluster = top.text("cluster")
        regions_of_one = _regions(top, "", lookups)
        _refuse_same_agents(top, lookups, cluster, regions_of_one)
        return cluster, regions_of_one
    for name in ("cluster", "regions", *_OF_A_REGION):
        if top.has(name):
            raise top.error(name, "is at the same level as `clusters`; move it into one of the clusters")
    names: list[str] = []
    regions: list[Region] = []
    for section in top.sections("clusters"):
        names.append(section.text("name"))
        access = read_own_access(top, section)
        token_file = section.optional_text("token_file") or ""
        section.refuse_secrets("token")
        own = _regions(section, names[-1], read_lookups(section, lookups))
        regions += (replace(region, access=access, token_file=token_file) for region in own)
        section.finish()
    top.refuse_none_or_repeated("clusters", names, "cluster")
    _refuse_same_agents(top, lookups, names[0], regions)
    if len(names) > 1:
        _refuse_shared_token(top, regions)
        _refuse_same_servers(top, regions)
    return names[0], tuple(regions)


def _refuse_shared_token(top: Section, regions: Sequence[Region]) -> None:
    """Raise SettingsError if a token for all clusters stands beside the credentials of a single cluster."""
    owners = [region.cluster for region in regions if region.has_own_credentials]
    for name, key in (("serve", "token_file"), ("scrape", "scrape.token_file")):
        section = top.fields(name)
        if owners and section.optional_text("token_file"):
            raise section.error(
                "token_file",
                f"would be sent to every cluster, but cluster {owners[0]} has its own credentials; move it into the"
                f" cluster that it belongs to, as `{key}`",
            )


def _refuse_same_servers(top: Section, regions: Sequence[Region]) -> None:
    """Raise SettingsError if two clusters list the same server ID, because commands could not tell them apart."""
    clusters: dict[str, str] = {}
    for region in regions:
        for server in region.servers:
            other = clusters.setdefault(server.raft_id, region.cluster)
            if server.raft_id and other != region.cluster:
                raise top.error(
                    "clusters",
                    f"has the server ID {server.raft_id} in both {other} and {region.cluster}; list each cluster once",
                )


def _refuse_same_agents(top: Section, lookups: Lookups, cluster: str, regions: Sequence[Region]) -> None:
    """Raise SettingsError if two regions have the same discovery query, because every agent would count in both."""
    asked: dict[str, Region] = {}
    for region in regions:
        for role in AgentRole:
            if region.lookup is None or not region.lookup.finds(role.value):
                continue
            question = region.lookup.discovery(role.value, region.cluster or cluster, region.name)
            other = asked.setdefault(f"{role.value} {question}", region)
            if other is not region:
                way = lookups.discovery.value
                raise top.error(
                    way if top.has(way) else "discovery",
                    f"finds the same {role.value}s for the regions {_named(other, cluster)} and"
                    f" {_named(region, cluster)}. Each agent would be counted in both regions. Give each region its"
                    f" own `{way}` section, which finds only the region's own agents",
                )


def _named(region: Region, cluster: str) -> str:
    return f"{region.cluster or cluster}/{region.name}"


_OF_A_REGION = ("region", "servers", "clients", "expected_servers")


def _regions(top: Section, cluster: str, lookups: Lookups) -> tuple[Region, ...]:
    if not top.has("regions"):
        return (_region(top, top.optional_text("region") or DEFAULT_REGION, cluster, lookups),)
    for name in _OF_A_REGION:
        if top.has(name):
            raise top.error(name, "is at the same level as `regions`; move it into one of the regions")
    regions = []
    for section in top.sections("regions"):
        regions.append(_region(section, section.text("name"), cluster, read_lookups(section, lookups)))
        section.finish()
    top.refuse_none_or_repeated("regions", [region.name for region in regions], "region")
    return tuple(regions)


def _region(section: Section, name: str, cluster: str, lookups: Lookups) -> Region:
    section.refuse(
        "exporters",
        "lists separate exporters, which have been removed. Delete this list, and run `outrider serve` in their"
        ' place, as in "From the relay" in docs/operate/upgrade.md',
    )
    servers = _targets(section, "servers")
    clients = _targets(section, "clients")
    if not servers and not lookups.finds_servers:
        raise section.error("servers", "is missing or empty; list each server with `name` and `address`")
    if not servers and not section.has("expected_servers"):
        # The size must be configured: a discovered count would shrink as servers fail.
        raise section.error("expected_servers", "is missing; give the number of servers here, or list the servers")
    expected = section.integer("expected_servers", len(servers))
    if expected < 1:
        raise section.error("expected_servers", f"is {expected}; it must be at least 1")
    try:
        return Region(
            name=name,
            expected_servers=expected,
            servers=servers,
            clients=clients,
            cluster=cluster,
            lookup=lookups.lookup,
        )
    except ValueError as error:
        raise section.error("servers", f"cannot be used: {error}; rename one") from None


def _targets(section: Section, field: str) -> tuple[Target, ...]:
    found: dict[str, Target] = {}
    for entry in section.sections(field):
        target = _target(entry, _raft_id(entry) if field == "servers" else "")
        if (other := found.setdefault(target.address.lower(), target)) is not target:
            raise entry.error("address", f"is {target.address!r}, as for {other.name}; give each its own address")
    return tuple(found.values())


def _raft_id(server: Section) -> str:
    text = server.optional_text("id")
    if not text:
        return ""
    try:
        return str(UUID(text.strip()))
    except ValueError:
        raise server.error(
            "id", f"is {text!r}; write the whole ID from DATA_DIR/server/node-id on that server"
        ) from None


def _target(section: Section, raft_id: str) -> Target:
    name, address = section.text("name"), section.text("address")
    datacenter = section.optional_text("datacenter") or ""
    section.finish()
    try:
        return Target(name=name, address=address, datacenter=datacenter, raft_id=raft_id)
    except ValueError:
        https = " and `scrape: {scheme: https}`" if address.startswith("https:") else ""
        raise section.error("address", f"is {address!r}; {remedy(address, '10.0.0.5:4646')}{https}") from None
