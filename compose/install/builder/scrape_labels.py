"""Adapts our scrape jobs to a Prometheus with custom labels, so that each target matches the rules' selectors.

Pure. The relabelling runs last, so it applies to both static and discovered targets.
"""

from collections.abc import Iterator, Mapping
from typing import Any

from alert_rules.queries.dialect import (
    ALERTMANAGER_ROLE,
    CLUSTER,
    INSTANCE,
    PROMETHEUS_ROLE,
    REGION,
    ROLE,
    Dialect,
    holds,
    matchers_of,
)
from telemetry.scrape.configuration import (
    DISCOVERY_ROLE,
    JOB_ALERTMANAGER,
    JOB_CLIENTS,
    JOB_EXPORTERS,
    JOB_PROMETHEUS,
    JOB_SERVERS,
    jobs,
)
from telemetry.scrape.description import SERVER_AND_CLIENT, AgentRole, ClusterDescription

_RENAMED = (CLUSTER, REGION, INSTANCE)
_SERVER = AgentRole.SERVER.value
_AGENTS = {role.value: role for role in (AgentRole.SERVER, AgentRole.CLIENT)}
_WATCHERS = {JOB_PROMETHEUS: PROMETHEUS_ROLE, JOB_ALERTMANAGER: ALERTMANAGER_ROLE}
_HAS = {
    AgentRole.SERVER.value: {"job": JOB_SERVERS, ROLE: AgentRole.SERVER.value},
    AgentRole.CLIENT.value: {"job": JOB_CLIENTS, ROLE: AgentRole.CLIENT.value},
    AgentRole.EXPORTER.value: {"job": JOB_EXPORTERS, ROLE: AgentRole.EXPORTER.value},
    DISCOVERY_ROLE: {ROLE: DISCOVERY_ROLE},
    **{role: {"job": job} for job, role in _WATCHERS.items()},
}
"""The labels that every target of a role has, whatever its job is called."""


def relabelled(
    configs: list[dict[str, Any]], description: ClusterDescription, dialect: Dialect
) -> list[dict[str, Any]]:
    """Return *configs*, the scrape jobs of *description*, with the labels that the rules ask for in *dialect*."""
    roles = roles_of_jobs(description)
    also = _also_of_clients(description, dialect)
    return [
        _job(config, role, dialect, also if role == _SERVER else {})
        for config in configs
        for role in [roles.get(config["job_name"], DISCOVERY_ROLE)]
    ]


def renamed(config: dict[str, Any], name: str) -> dict[str, Any]:
    """Return the scrape job *config* under another *name*. Its targets keep their label `job`, which the rules select."""
    rules = config.get("relabel_configs", [])
    if not any(rule.get("target_label") == "job" for rule in rules):
        rules = [*rules, {"target_label": "job", "replacement": config["job_name"]}]
    return config | {"job_name": name, "relabel_configs": rules}


def unmet(description: ClusterDescription, dialect: Dialect) -> str:
    """Return comment lines that name the selectors which relabelling cannot satisfy; empty if there are none."""
    missing = {
        role: f'{name}{operator}"{value}"'
        for role in roles_of_jobs(description).values()
        for name, operator, value in matchers_of(dialect.selectors.get(role, ""))
        if operator != "="
        and not all(holds(operator, value, label) for label in _labels_of(name, role, description, dialect))
    }
    if not missing:
        return _contradiction(description, dialect)
    lines = [
        "Outrider cannot derive target labels from selectors that use regular expressions.",
        "The rules ignore your targets until you label them to match these selectors:",
        *(f"  {role}: {matcher}" for role, matcher in missing.items()),
    ]
    return "".join(f"# {line}\n" for line in lines) + _contradiction(description, dialect)


def _contradiction(description: ClusterDescription, dialect: Dialect) -> str:
    """Return a comment if some agents are both server and client, but the two selectors contradict each other."""
    of_servers = _written(_SERVER, dialect)
    for name, value in _also_of_clients(description, dialect).items():
        if of_servers.get(name, value) != value:
            return (
                f'# Some agents are both server and client, but one target cannot have both {name}="{of_servers[name]}" and {name}="{value}".\n'
                f"# To make the rules count these agents as clients too, add this to outrider.yaml: selectors: "
                f"{{clients: '{name}=~\"{value}|{of_servers[name]}\"'}}\n"
            )
    return ""


def roles_of_jobs(description: ClusterDescription) -> Mapping[str, str]:
    """Return the role of the targets of each scrape job."""
    return {job.name: job.role.value for job in jobs(description)} | _WATCHERS


def _job(config: dict[str, Any], role: str, dialect: Dialect, also: Mapping[str, str]) -> dict[str, Any]:
    """Return *config* with the labels of *role*; agents that are server and client at once get *also*."""
    of_clients = [
        {"source_labels": [ROLE], "regex": SERVER_AND_CLIENT, "target_label": name, "replacement": _literally(value)}
        for name, value in also.items()
        if _written(role, dialect).get(name) != value
    ]
    added = [*of_clients, *_renaming(dialect), *_selected(role, dialect)]
    return config | {"relabel_configs": [*config.get("relabel_configs", []), *added]} if added else config


def _renaming(dialect: Dialect) -> Iterator[dict[str, Any]]:
    """Yield rules that rename labels to the dialect's names. Temporary labels keep old and new names from clashing."""
    names = {name: dialect.label(name) for name in _RENAMED if dialect.label(name) != name}
    kept = {name: new for name, new in names.items() if new}
    yield from ({"source_labels": [name], "target_label": f"__tmp_{name}"} for name in kept)
    if names:
        yield {"action": "labeldrop", "regex": "|".join(names)}
    yield from ({"source_labels": [f"__tmp_{name}"], "target_label": new} for name, new in kept.items())


def _selected(role: str, dialect: Dialect) -> Iterator[dict[str, Any]]:
    """Yield rules that write the labels by which the rules pick *role* out of all targets."""
    for name, value in _written(role, dialect).items():
        if _HAS[role].get(name) != value:
            yield {"target_label": name, "replacement": _literally(value)}


def _literally(value: str) -> str:
    return value.replace("$", "$$")


def _labels_of(name: str, role: str, description: ClusterDescription, dialect: Dialect) -> list[str]:
    """Return the values that the label *name* has on the targets of *role*."""
    if name == dialect.label(INSTANCE) and role in _AGENTS:
        return [target.name for region in description.regions for target in region.targets(_AGENTS[role])]
    return [_written(role, dialect).get(name, "")]


def _also_of_clients(description: ClusterDescription, dialect: Dialect) -> dict[str, str]:
    """Return the client selector's labels, for servers that are also clients; empty if there are no such servers."""
    if not description.has_servers_and_clients:
        return {}
    asked = matchers_of(dialect.selectors.get(AgentRole.CLIENT.value, ""))
    return {name: value for name, operator, value in asked if operator == "="}


def _written(role: str, dialect: Dialect) -> dict[str, str]:
    """Return the labels that all targets of *role* share."""
    asked = matchers_of(dialect.selectors.get(role, ""))
    return _HAS[role] | {name: value for name, operator, value in asked if operator == "="}
