"""How the rules distinguish targets: regions by label, and servers from clients by `role` or by selectors.

Most Prometheus configurations scrape all agents in one job, so no label marks the servers. An agent's metrics show its
role only while it is up, but its `instance` label stays. So the rules identify servers by the names and addresses in
outrider.yaml.
"""

from collections.abc import Iterable, Mapping, Sequence

from alert_rules.queries.dialect import (
    CLIENT_ROLE,
    CLUSTER,
    ONLY_CLIENT_ROLE,
    REGION,
    SELECTORS_WITH_BOTH,
    SERVER_ROLE,
    holds,
    matchers_of,
)
from alert_rules.queries.matchers import alternatives, quoted
from compose.settings.yaml_reader import Section
from telemetry.scrape.description import AgentRole, Region, Target


def refuse_same_labels(top: Section, names: Mapping[str, str], cluster: str, regions: Sequence[Region]) -> None:
    """Raise SettingsError if two regions have the same labels, because their servers would be counted together.

    *names* has the targets' names for the labels `cluster` and `region`; "" if targets do not have that label.
    """
    seen: dict[tuple[str, str], tuple[str, str]] = {}
    for region in regions:
        place = region.cluster or cluster, region.name
        labels = place[0] if names.get(CLUSTER, CLUSTER) else "", place[1] if names.get(REGION, REGION) else ""
        other = seen.setdefault(labels, place)
        if other != place:
            lacking = REGION if other[0] == place[0] else CLUSTER
            raise top.error_at(
                ("labels", lacking),
                f"is empty, so the rules cannot tell whether a target belongs to {'/'.join(other)} or to"
                f" {'/'.join(place)}. Add a label to the targets, such as `{lacking}:"
                f" {place[0] if lacking == CLUSTER else place[1]}`. Then set `labels.{lacking}` to the name of the"
                " new label",
            )


def selectors_apart(
    top: Section, chosen: Mapping[str, str], instance: str, regions: Sequence[Region]
) -> dict[str, str]:
    """Return the operator's *chosen* selectors, narrowed so that they do not confuse servers and clients.

    *instance* is the name of the instance label. Raises SettingsError if this needs a server list and there is none.
    """
    both = [target for region in regions for target in region.servers_and_clients]
    found = {**(SELECTORS_WITH_BOTH if both else {}), **chosen}
    servers, clients = (chosen.get(role, f'role="{role}"') for role in (SERVER_ROLE, CLIENT_ROLE))
    if SERVER_ROLE in chosen and _takes_all(servers, clients) and not _are_all_servers(regions):
        _require_listed(top, servers, clients, instance, regions)
        found[SERVER_ROLE] = f"{servers}, {_among(instance, '=~', _servers(regions))}"
    only_servers = [target for target in _servers(regions) if target not in both]
    if CLIENT_ROLE in chosen and _takes_all(clients, servers) and only_servers:
        found[CLIENT_ROLE] = f"{clients}, {_among(instance, '!~', only_servers)}"
    if both and CLIENT_ROLE in chosen:
        found[ONLY_CLIENT_ROLE] = f"{clients}, {_among(instance, '!~', _servers(regions))}"
    return found


def are_known_by_instance(selectors: Mapping[str, str], instance: str, regions: Sequence[Region]) -> bool:
    """Return whether `selectors_apart` recognises servers by the label *instance*."""
    servers = _servers(regions)
    return bool(servers) and selectors.get(SERVER_ROLE, "").endswith(_among(instance, "=~", servers))


def _takes_all(wide: str, narrow: str) -> bool:
    """Return whether *wide* surely matches every target that *narrow* matches."""
    given = matchers_of(narrow)
    equal = {name: value for name, operator, value in given if operator == "="}
    return all(
        (name, operator, value) in given or (name in equal and holds(operator, value, equal[name]))
        for name, operator, value in matchers_of(wide)
    )


def _servers(regions: Iterable[Region]) -> list[Target]:
    return [target for region in regions for target in region.servers]


def _are_all_servers(regions: Iterable[Region]) -> bool:
    """Return whether every client is also a server, so that both selectors may match the same targets."""
    return all(region.clients and not region.scraped(AgentRole.CLIENT) for region in regions)


def _require_listed(top: Section, servers: str, clients: str, instance: str, regions: Iterable[Region]) -> None:
    for region in regions:
        if len(region.servers) < region.expected_servers:
            some = f'{instance}=~"nomad-1|nomad-2|nomad-3"'
            raise top.error_at(
                ("selectors", "servers"),
                f"also matches all clients, so the rules need a complete list of the servers. Region {region.name}"
                f" lists only {len(region.servers)} of {region.expected_servers} servers. Without a complete server"
                " list, the rules would count clients as servers. List all servers, or use the"
                f" {instance} label in the selectors, as in this example: servers: '{servers}, {some}',"
                f" clients: '{clients},"
                f" {some.replace('=~', '!~')}'",
            )


def _among(instance: str, operator: str, targets: Sequence[Target]) -> str:
    """Return the matcher of *targets* by the label *instance*, which has their name or address."""
    names = dict.fromkeys([*(target.name for target in targets), *(target.address for target in targets)])
    pattern = quoted(alternatives(names))
    return f'{instance}{operator}"{pattern}"'
