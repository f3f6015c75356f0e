"""Builds the scrape part of prometheus.yml, and the file_sd target files, from a cluster description.

Targets carry `cluster`, `region`, `role` and a readable `instance`. These override Nomad's labels (`honor_labels:
false`), so Nomad's `job` becomes `exported_job` and never hides the scrape job.

Nomad exports each Raft peer series twice: with a label, and with the peer ID in the name. The second form adds names
for every server that ever joined, so it is dropped at scrape time.
"""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any
from urllib.parse import urlsplit

from telemetry.apis.job_login import USER
from telemetry.scrape.description import SERVER_AND_CLIENT, AgentRole, ClusterDescription, DiscoveryMode, Region, Target
from telemetry.scrape.duration import format_duration
from telemetry.scrape.limits import LABEL_LIMIT
from telemetry.scrape.lookup import LISTED, HttpLookup, escape_regex
from telemetry.scrape.unused import UNUSED_NAMES
from telemetry.shared.address import watcher

JOB_SERVERS = "nomad-server"
JOB_CLIENTS = "nomad-client"
JOB_EXPORTERS = "outrider-exporter"
JOB_DISCOVERY = "outrider-discovery"
DISCOVERY_ROLE = "discovery"
JOB_PROMETHEUS = "prometheus"
JOB_ALERTMANAGER = "alertmanager"

PEER_NAMES = "nomad_raft_.*_[0-9a-f]{8}_[0-9a-f]{4}_.*"
"""Metric names that end in a peer's UUID, `-` turned into `_`."""

_JOBS = {AgentRole.SERVER: JOB_SERVERS, AgentRole.CLIENT: JOB_CLIENTS, AgentRole.EXPORTER: JOB_EXPORTERS}
_NOT_IN_A_FILE_NAME = re.compile(r"[^A-Za-z0-9_.-]")


def scrape_configs(description: ClusterDescription) -> list[dict[str, Any]]:
    """Return the `scrape_configs` of prometheus.yml, in a stable order."""
    configs = [_agents(job, description) for job in jobs(description)]
    configs += _discoveries(description)
    configs.append(_neighbours(JOB_PROMETHEUS, list(description.prometheus_servers), description))
    configs.append(_neighbours(JOB_ALERTMANAGER, list(description.alertmanagers), description))
    return configs


def fragment_scrape_configs(description: ClusterDescription) -> list[dict[str, Any]]:
    """Return `scrape_configs` with explicit intervals, for an existing Prometheus whose globals may not suit the rules."""
    times = _scrape_times(description)
    return [{"job_name": config["job_name"], **times, **config} for config in scrape_configs(description)]


@dataclass(frozen=True, slots=True)
class Job:
    """One scrape job: the targets of one role in all regions, or in one region if their settings differ."""

    name: str
    role: AgentRole
    regions: tuple[Region, ...]

    @property
    def listed_file(self) -> str:
        """The file of the targets that outrider.yaml lists, relative to prometheus.yml."""
        return f"targets/{self.name}.json"

    @property
    def discovered_file(self) -> str:
        """The file of the additional targets that `outrider discovery write` finds."""
        return f"targets/discovered/{self.name}.json"


def jobs(description: ClusterDescription) -> tuple[Job, ...]:
    """Return the jobs that scrape agents and exporters, in an order that never varies."""
    found = []
    for role in AgentRole:
        regions = tuple(region for region in description.regions if _is_scraped(description, region, role))
        if len(regions) > 1 and _differs_by_region(description):
            for region in regions:
                suffix = f"{region.cluster or description.cluster}-{region.name}"
                name = f"{_JOBS[role]}-{_NOT_IN_A_FILE_NAME.sub('_', suffix)}"
                found.append(Job(name, role, (region,)))
        elif regions:
            found.append(Job(_JOBS[role], role, regions))
    return tuple(found)


def prometheus_config(description: ClusterDescription, rule_files: list[str]) -> dict[str, Any]:
    """Return the whole of prometheus.yml; *rule_files* are patterns relative to that file."""
    alerting: dict[str, Any] = {}
    if description.replica_label:
        # Alertmanager would not deduplicate alerts that differ in the replica label.
        alerting["alert_relabel_configs"] = [{"action": "labeldrop", "regex": description.replica_label}]
    alerting["alertmanagers"] = [
        {
            **({} if scheme == "http" else {"scheme": scheme}),
            **({"path_prefix": path} if path else {}),
            "static_configs": [{"targets": targets}],
        }
        for (scheme, path), targets in _by_scheme_and_path(description.alertmanagers).items()
    ]
    external = {"external_labels": dict(description.external_labels)} if description.external_labels else {}
    return {
        "global": {
            **_scrape_times(description),
            "evaluation_interval": format_duration(description.evaluation_interval_seconds),
            **external,
        },
        "rule_files": rule_files,
        "alerting": alerting,
        "scrape_configs": scrape_configs(description),
    }


def _scrape_times(description: ClusterDescription) -> dict[str, str]:
    # Prometheus rejects a timeout longer than the interval. A hung agent costs at most one interval.
    timeout = description.scrape_timeout_seconds or min(description.scrape_interval_seconds, 10.0)
    return {
        "scrape_interval": format_duration(description.scrape_interval_seconds),
        "scrape_timeout": format_duration(timeout),
    }


def target_files(description: ClusterDescription) -> dict[str, list[dict[str, Any]]]:
    """Return the content of each target file for `DiscoveryMode.FILE`, keyed by its path relative to prometheus.yml."""
    if description.discovery is not DiscoveryMode.FILE:
        return {}
    return {job.listed_file: groups for job in jobs(description) if (groups := list(_static_configs(description, job)))}


def target_group(
    cluster: str, region: str, role: AgentRole, target: Target, *, is_both: bool = False
) -> dict[str, Any]:
    """Return one target with its labels, in the format of static, file and HTTP discovery.

    *is_both* means that the agent is both a server and a client.
    """
    label = SERVER_AND_CLIENT if is_both else role.value
    labels = {"cluster": cluster, "region": region, "role": label, "instance": target.name}
    if target.datacenter:
        labels["datacenter"] = target.datacenter
    if target.has_all_regions:
        labels |= {"__param_cluster": cluster, "__param_region": region}
    return {"targets": [target.address], "labels": labels}


def _agents(job: Job, description: ClusterDescription) -> dict[str, Any]:
    config: dict[str, Any] = {"job_name": job.name}
    if job.role is not AgentRole.EXPORTER:
        config["metrics_path"] = "/v1/metrics"
        config["params"] = {"format": ["prometheus"]}
        config["honor_labels"] = False
        access = description.access_of(job.regions[0])
        if access.is_https:
            config["scheme"] = "https"
        config |= access.client(job.role.value, job.regions[0].name)
        if job.role in description.sample_limits:
            config["sample_limit"] = _sample_limit(job, description)
            config["label_limit"] = LABEL_LIMIT
        dropped = (PEER_NAMES, UNUSED_NAMES) if description.drops_unused_metrics else (PEER_NAMES,)
        config["metric_relabel_configs"] = [
            {"source_labels": ["__name__"], "regex": names, "action": "drop"} for names in dropped
        ]
    else:
        config |= _to_serve(description)
    relabelling: list[dict[str, Any]] = []
    if job.name != _JOBS[job.role]:
        # Job names must be unique, but rules and dashboards expect one `job` label per role.
        relabelling.append({"target_label": "job", "replacement": _JOBS[job.role]})
    lookup = job.regions[0].lookup
    listed = list(_static_configs(description, job))
    if lookup is not None and lookup.finds(job.role.value):
        [region] = job.regions
        cluster = region.cluster or description.cluster
        if listed:
            config["static_configs"] = [group | {"labels": group["labels"] | {LISTED: "yes"}} for group in listed]
        config |= lookup.discovery(job.role.value, cluster, region.name)
        constants = _constants({"cluster": cluster, "region": region.name, "role": job.role.value})
        keeps_both = job.role is AgentRole.SERVER and description.has_servers_and_clients
        relabelling += [_KEEP_BOTH, *constants, _RESTORE_BOTH] if keeps_both else constants
        relabelling += lookup.relabelling(job.role.value)
        relabelling += _listed_first(region.targets(job.role))
    elif description.discovery is DiscoveryMode.FILE:
        names = [job.listed_file] if listed else []
        names += [job.discovered_file] if job.role is not AgentRole.EXPORTER else []
        config["file_sd_configs"] = [{"files": [name], "refresh_interval": "5s"} for name in names]
    else:
        config["static_configs"] = listed
    if relabelling:
        config["relabel_configs"] = relabelling
    return config


def _to_serve(description: ClusterDescription) -> dict[str, Any]:
    config = description.serve_access.client()
    if description.serve_access.is_https:
        config["scheme"] = "https"
    if description.scrape_password_file:
        config["basic_auth"] = {"username": USER, "password_file": description.scrape_password_file}
    return config


def _discoveries(description: ClusterDescription) -> Iterator[dict[str, Any]]:
    """Yield a scrape job for `outrider discovery serve` in each region, so that an alert fires if discovery fails."""
    for region in description.regions:
        lookup, cluster = region.lookup, region.cluster or description.cluster
        if not isinstance(lookup, HttpLookup) or not lookup.is_scraped:
            continue
        url = urlsplit(lookup.url)
        labels = {"cluster": cluster, "region": region.name, "role": DISCOVERY_ROLE, "instance": DISCOVERY_ROLE}
        yield {
            "job_name": f"{JOB_DISCOVERY}-{_NOT_IN_A_FILE_NAME.sub('_', f'{cluster}-{region.name}')}",
            "scheme": url.scheme,
            "metrics_path": f"{url.path.rpartition('/')[0]}/metrics",
            "params": {"cluster": [cluster], "region": [region.name]},
            **lookup.access.client(),
            "static_configs": [{"targets": [url.netloc.rpartition("@")[2]], "labels": labels | {"job": JOB_DISCOVERY}}],
        }


def _sample_limit(job: Job, description: ClusterDescription) -> int:
    """Return the sample limit for *job*. An agent that is both server and client needs the sum of both limits."""
    has_both = job.role is AgentRole.SERVER and any(region.servers_and_clients for region in job.regions)
    roles = {job.role, AgentRole.CLIENT} if has_both else {job.role}
    return sum(description.sample_limits.get(role, 0) for role in roles)


_KEEP_BOTH = {"source_labels": ["role"], "regex": f"({SERVER_AND_CLIENT})", "target_label": "__tmp_role"}
_RESTORE_BOTH = {"source_labels": ["__tmp_role"], "regex": "(.+)", "target_label": "role"}
"""These two rules save `role` before a scrape job sets its constant labels, and restore it afterwards.

An agent that is both server and client would otherwise lose its role.
"""


def _constants(labels: dict[str, str]) -> list[dict[str, Any]]:
    return [{"target_label": name, "replacement": value.replace("$", "$$")} for name, value in labels.items()]


def _listed_first(targets: tuple[Target, ...]) -> list[dict[str, Any]]:
    """Return rules that drop discovered duplicates of listed targets. A server scraped twice would count twice."""
    return [
        {
            "source_labels": [LISTED, label],
            "regex": f";(?:{'|'.join(escape_regex(text) for text in texts)})",
            "action": "drop",
        }
        for label, texts in (
            ("__address__", [target.address for target in targets]),
            ("instance", [target.name for target in targets]),
        )
        if texts
    ]


def _neighbours(job: str, addresses: list[str], description: ClusterDescription) -> dict[str, Any]:
    labels = {"cluster": description.clusters[0]} if len(description.clusters) == 1 else {}
    lookup = description.lookup
    if lookup is not None and lookup.finds(job):
        config: dict[str, Any] = {"job_name": job} | lookup.discovery(
            job, description.cluster, description.regions[0].name
        )
        relabelling = _constants(labels) + lookup.relabelling(job)
        return config | ({"relabel_configs": relabelling} if relabelling else {})
    groups = []
    for (scheme, path), targets in _by_scheme_and_path(addresses).items():
        # Scheme and path are set as target labels, so that they can vary within one job.
        own = labels | ({} if scheme == "http" else {"__scheme__": scheme})
        own |= {"__metrics_path__": f"{path}/metrics"} if path else {}
        groups.append({"targets": targets} | ({"labels": own} if own else {}))
    return {"job_name": job, "static_configs": groups}


def _by_scheme_and_path(addresses: Sequence[str]) -> dict[tuple[str, str], list[str]]:
    """Return the host:port of each address, grouped by scheme and path prefix."""
    found: dict[tuple[str, str], list[str]] = {}
    for place in map(watcher, addresses):
        found.setdefault((place.scheme, place.path), []).append(place.address)
    return found


def _static_configs(description: ClusterDescription, job: Job) -> Iterator[dict[str, Any]]:
    for region in job.regions:
        both = region.servers_and_clients
        for target in region.scraped(job.role):
            is_both = target in both
            yield target_group(region.cluster or description.cluster, region.name, job.role, target, is_both=is_both)


def _differs_by_region(description: ClusterDescription) -> bool:
    accesses = {description.access_of(region) for region in description.regions}
    if len(accesses) > 1 or any(access.differs_by_region for access in accesses):
        return True
    return any(region.lookup for region in description.regions)


def _is_scraped(description: ClusterDescription, region: Region, role: AgentRole) -> bool:
    if region.scraped(role):
        return True
    if region.lookup is not None:
        return region.lookup.finds(role.value)
    return description.discovery is DiscoveryMode.FILE and role is not AgentRole.EXPORTER
