"""Finds the clusters that an operator's file already watches, so that other settings do not replace them unnoticed."""

import re
from collections.abc import Iterator
from pathlib import Path

import yaml

from alert_rules.choices.settings import PREFIX
from alert_rules.notifications.fragment import prefix_of
from alert_rules.rule_set import NOMAD_FILE
from compose.install.builder.merge_prometheus import folder_of
from compose.install.builder.merged import Merged
from compose.install.builder.records import Record, records_in, records_of
from compose.install.builder.their_jobs import TheirJob
from compose.settings.file import Settings
from compose.settings.topology import read_text
from compose.settings.yaml_lists import items_at, text_at
from compose.settings.yaml_reader import read_nodes
from telemetry.scrape.configuration import JOB_EXPORTERS, JOB_SERVERS


def installed(file: Path, prefix: str) -> list[Record]:
    """Return the clusters that the entries with *prefix* in *file* watch; none if unknown. Raises SettingsError."""
    recorded = [record for record in records_in(read_text(file)) if record.prefix == prefix and not record.is_former]
    return recorded or _scraped_servers(file, prefix)


def lost_clusters(settings: Settings, file: Path, prefix: str) -> list[str]:
    """Return the installed clusters that *settings* do not watch under any name. Raises SettingsError."""
    servers = {server for record in records_of(settings) for server in record.servers}
    records = installed(file, prefix)
    names = set(settings.rules.clusters)
    has_new_name = not names <= {record.cluster for record in records}

    def is_lost(record: Record) -> bool:
        if record.servers:
            return record.servers.isdisjoint(servers)
        return record.cluster not in names and not has_new_name  # Only the name is known.

    return [record.cluster for record in records if is_lost(record)]


def foreign_installation(settings: Settings, file: Path) -> str:
    """Return why the entries of the same name in *file* belong to other settings; empty if nothing shows that."""
    prefix = prefix_of(settings.rules)
    clusters = installed(file, prefix)
    if clusters and len(lost_clusters(settings, file, prefix)) == len(clusters):
        addresses = sorted(server for record in clusters for server in record.servers if ":" in server)
        return f"the entries {prefix} in {file} watch {', '.join(addresses)}, and these settings have none of those servers"
    if any(record.servers for record in clusters):
        return ""
    # No server is listed. Two settings files cannot share an `outrider serve`.
    theirs = {target for job in _jobs(file) if job.name.startswith(prefix + JOB_EXPORTERS) for target in job.targets}
    ours = {target.address for region in settings.description.regions for target in region.exporters}
    if theirs and not theirs & ours:
        return f"the entries {prefix} in {file} belong to another `outrider serve`, at {', '.join(sorted(theirs))}"
    return ""


def replacement_refusal(settings: Settings, merged: Merged) -> str:
    """Return why applying *merged* would stop watching an installed cluster; empty if it would not."""
    if reason := foreign_installation(settings, merged.theirs):
        return reason
    if lost := lost_clusters(settings, merged.theirs, prefix_of(settings.rules)):
        return f"these settings stop watching cluster {', '.join(lost)}, which is installed in {merged.theirs}"
    for prefix in merged.former_prefixes:
        if lost := lost_clusters(settings, merged.theirs, prefix):
            return f"these settings replace the entries {prefix} in {merged.theirs}, which also watch cluster {', '.join(lost)}"
    return ""


def _jobs(file: Path) -> list[TheirJob]:
    return [TheirJob(node) for node in items_at(read_nodes(read_text(file), str(file)), "scrape_configs")]


def _scraped_servers(file: Path, prefix: str) -> list[Record]:
    """Return the targets of an installation without records: of our jobs, or else of the jobs that its rules name."""
    jobs = _jobs(file)
    name = prefix.removeprefix(PREFIX).removesuffix("/")
    clusters: dict[str, set[str]] = {}
    for job in jobs:
        if job.name.startswith(prefix + JOB_SERVERS):
            for group in _groups(job, file):
                clusters.setdefault(text_at(group, "labels", "cluster") or name, set()).update(_addresses(group))
    rules = file.parent / folder_of(prefix) / NOMAD_FILE
    if not clusters and rules.exists():
        patterns = re.findall(r'\bjob=~?"([^"]+)"', read_text(rules))
        named = {job for pattern in patterns for job in pattern.replace("\\", "").split("|")}
        for job in jobs:
            if job.scrapes_nomad and job.name in named:
                for group in _groups(job, file):
                    clusters.setdefault(name, set()).update(_addresses(group))
    return [Record(prefix, cluster, frozenset(servers)) for cluster, servers in clusters.items()]


def _addresses(group: yaml.Node) -> list[str]:
    return [text_at(target).lower() for target in items_at(group, "targets")]


def _groups(job: TheirJob, file: Path) -> Iterator[yaml.Node]:
    """Yield the target groups of *job* that are in *file*, or in the target files that it names."""
    yield from items_at(job.node, "static_configs")
    for discovery in items_at(job.node, "file_sd_configs"):
        for name in map(text_at, items_at(discovery, "files")):
            path = file.parent / name
            groups = read_nodes(read_text(path), str(path)) if path.is_file() else None
            if isinstance(groups, yaml.SequenceNode):
                yield from groups.value
