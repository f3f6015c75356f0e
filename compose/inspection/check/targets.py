"""Checks that Prometheus's targets are the cluster's agents, and that the rules give each the right role."""

from collections.abc import Collection, Iterable, Iterator, Sequence
from functools import cache
from itertools import chain
from urllib.parse import urlsplit

from alert_rules.queries.dialect import (
    CLIENT_ROLE,
    CLUSTER,
    EXPORTER_ROLE,
    INSTANCE,
    REGION,
    SERVER_ROLE,
    SHIPPED_SELECTORS,
    Dialect,
    holds,
    matchers_of,
)
from compose.inspection.check.check import Check, Seen, counted, some
from compose.inspection.check.facts import AgentFacts, Facts, PrometheusFacts, ScrapeTarget
from telemetry.catalogue.metric import Role
from telemetry.scrape.configuration import JOB_ALERTMANAGER, JOB_DISCOVERY, JOB_EXPORTERS, JOB_PROMETHEUS
from telemetry.shared.finding import Weight

_WATCHERS = (JOB_PROMETHEUS, JOB_ALERTMANAGER, JOB_EXPORTERS, JOB_DISCOVERY)
_ROLES = {SERVER_ROLE: Role.SERVER, CLIENT_ROLE: Role.CLIENT}
_JOBS_SHOWN = 10
_RELOAD = "Then run `outrider build` and reload Prometheus."


def answering(facts: Facts) -> Sequence[PrometheusFacts]:
    """Return each Prometheus that answered."""
    return [prometheus for prometheus in facts.prometheus if not prometheus.error]


def with_settings(facts: Facts) -> Sequence[PrometheusFacts]:
    """Return each Prometheus that answered, or none if no settings file defines the rules' selectors."""
    return answering(facts) if facts.settings is not None else []


def from_build(facts: Facts) -> str:
    """Return the part of a remedy that explains how to add a generated scrape job."""
    if facts.backend.is_plain_prometheus:
        return "with `outrider build --apply --merge-prometheus YOURS.yml`"
    return "from generated/fragments/scrape_configs.yml to your scraper"


def selector_of(role: str, dialect: Dialect) -> str:
    """Return the matchers by which the rules pick the targets of *role*."""
    return dialect.selectors.get(role, f'role="{role}"')


def takes(dialect: Dialect, role: str, target: ScrapeTarget) -> bool:
    """Return whether the rules' selector for *role* matches *target*."""
    return all(_holds(matcher, target) for matcher in _matchers(selector_of(role, dialect)))


_matchers = cache(matchers_of)


def _holds(matcher: tuple[str, str, str], target: ScrapeTarget) -> bool:
    name, operator, pattern = matcher
    return holds(operator, pattern, target.labels.get(name, ""))


def roles_of(target: ScrapeTarget, dialect: Dialect) -> Role:
    """Return the roles that the rules give *target*: server, client, both or neither."""
    found = Role(0)
    for name, role in _ROLES.items():
        if takes(dialect, name, target):
            found |= role
    return found


def agents_among(
    prometheus: PrometheusFacts, clusters: Collection[str], dialect: Dialect | None = None
) -> list[ScrapeTarget]:
    """Return the agent targets, except those labelled with a cluster that is not ours."""
    return of_clusters(chain.from_iterable(prometheus.agents.values()), clusters, dialect or Dialect())


def of_clusters(targets: Iterable[ScrapeTarget], clusters: Collection[str], dialect: Dialect) -> list[ScrapeTarget]:
    """Return the *targets*, except those labelled with a cluster outside *clusters*."""
    label, ours = dialect.label(CLUSTER), {"", *clusters}
    return [target for target in targets if not clusters or target.labels.get(label, "") in ours]


def _agents(prometheus: PrometheusFacts, facts: Facts) -> list[ScrapeTarget]:
    """Return our agents' targets: those with our cluster label, and those that match an agent that we queried."""
    ours = agents_among(prometheus, facts.clusters, facts.dialect)
    names = {target.shown for target in ours}
    asked = (target_of(agent, prometheus, facts) for agent in facts.agents)
    return ours + [target for target in asked if target is not None and target.shown not in names]


def target_of(agent: AgentFacts, prometheus: PrometheusFacts, facts: Facts) -> ScrapeTarget | None:
    """Return the target of *agent*, matched by address or else by name."""
    where = urlsplit(agent.address).netloc
    if where in prometheus.agents:
        by_address = prometheus.agents[where]
        # Several scrape jobs may scrape this agent. Prefer the target that our rules select.
        ours = of_clusters(by_address, facts.clusters, facts.dialect) or by_address
        return next((target for target in ours if roles_of(target, facts.dialect)), ours[0])
    instance, names = facts.dialect.label(INSTANCE), {agent.name, where}
    by_name = agents_among(prometheus, facts.clusters, facts.dialect)
    return next((target for target in by_name if target.labels.get(instance) in names), None)


def unmatched(prometheus: PrometheusFacts, facts: Facts) -> Role:
    """Return the roles whose selector matches none of the targets although the cluster has such agents."""
    if facts.settings is None:
        return Role(0)
    found = Role(0)
    for target in _agents(prometheus, facts):
        found |= roles_of(target, facts.dialect)
    return (Role.SERVER | (Role.CLIENT if _clients(facts) else Role(0))) & ~found


def _clients(facts: Facts) -> int:
    """Return the number of ready clients in Nomad's node list, or else the number of clients that responded."""
    ready = sum(len(region.ready) for region in facts.regions)
    return ready or len(facts.clients)


def _selectors(prometheus: PrometheusFacts, facts: Facts) -> Iterator[Seen]:
    lacking = unmatched(prometheus, facts)
    if Role.SERVER in lacking:
        also = (CLIENT_ROLE,) if Role.CLIENT in lacking else ()
        yield _matches_nothing(
            (SERVER_ROLE, *also), "the alert rules find no Nomad server, so no alert can fire", prometheus, facts
        )
    elif lacking:
        silent = "the alert rules find no Nomad client, so no alert about clients can fire"
        yield _matches_nothing((CLIENT_ROLE,), silent, prometheus, facts)
    for role, shipped in SHIPPED_SELECTORS.items():
        is_chosen = selector_of(role, facts.dialect) != shipped
        if is_chosen and not any(takes(facts.dialect, role, target) for target in prometheus.targets):
            yield _matches_nothing((role,), f"no alert about {role.capitalize()} can fire", prometheus, facts)
    yield from _same_targets(prometheus, facts)


def unscraped_watchers(facts: Facts) -> Iterator[str]:
    """Yield a note for each Prometheus that does not scrape itself or Alertmanager, unless a custom selector is set."""
    for prometheus in with_settings(facts):
        for role, shipped in SHIPPED_SELECTORS.items():
            is_scraped = any(takes(facts.dialect, role, target) for target in prometheus.targets)
            if not is_scraped and selector_of(role, facts.dialect) == shipped:
                yield (
                    f"{prometheus.url} does not scrape {role.capitalize()} ({shipped}), so alerts about "
                    f"{role.capitalize()} cannot fire; add the scrape job {from_build(facts)}"
                )


_SETTINGS = {SERVER_ROLE: "servers", CLIENT_ROLE: "clients", **{role: role for role in SHIPPED_SELECTORS}}


def _matches_nothing(roles: Sequence[str], silent: str, prometheus: PrometheusFacts, facts: Facts) -> Seen:
    """Return the finding that no target matches the selector of any of *roles*."""
    settings = {f"selectors.{_SETTINGS[role]}": selector_of(role, facts.dialect) for role in roles}
    first = next(iter(settings))
    unmatched_settings = " or ".join(f"{setting} ({selector})" for setting, selector in settings.items())
    of_agents = _agents(prometheus, facts) if roles[0] in _ROLES else []
    jobs = sorted({target.labels.get("job", target.pool) for target in of_agents or prometheus.targets})
    hints = [f"The scrape jobs are: {some(jobs, _JOBS_SHOWN)}." if jobs else "Prometheus has no targets."]
    for matcher in _matchers(settings[first]):
        if matcher[0] != "job" and of_agents and not any(_holds(matcher, target) for target in of_agents):
            values = sorted({target.labels.get(matcher[0], "") for target in of_agents} - {""})
            hints.append(
                f"On the agents' targets, the `{matcher[0]}` label is {some([f'`{value}`' for value in values])}."
                if values
                else f"The agents' targets have no `{matcher[0]}` label."
            )
    return Seen(
        Weight.ERROR if roles[0] in _ROLES else Weight.WARNING,
        prometheus.url,
        f"{silent}. No target matches {unmatched_settings} in outrider.yaml. {' '.join(hints)}",
        remedy=_remedy(roles[0], of_agents, facts),
    )


def _remedy(role: str, of_agents: Sequence[ScrapeTarget], facts: Facts) -> str:
    """Return the remedy for an unmatched selector. If one scrape job covers all agents, suggest it for both roles."""
    if role in _ROLES and not of_agents:
        return f"Add the scrape jobs {from_build(facts)}."
    if role == CLIENT_ROLE and facts.has_http_discovery:
        return (
            "Start `outrider serve`, which gives Prometheus the list of Nomad clients. If `http.url` in"
            " outrider.yaml points to a service other than `outrider serve`, start that service instead."
        )
    jobs = sorted({target.labels.get("job", "") for target in of_agents} - {""})
    if role not in _ROLES or len(jobs) != 1:
        return (
            "Set `selectors` in outrider.yaml to match the labels of your scrape targets. If Prometheus does not have"
            f" the targets yet, add them. {_RELOAD}"
        )
    job = f"""'job="{jobs[0]}"'"""
    both = [agent.place for agent in facts.agents if agent.roles == Role.AGENT]
    return (
        f"If the scrape job `{jobs[0]}` covers all agents, set `selectors: {{servers: {job}, clients: {job}}}` in"
        " outrider.yaml. Then list every server in outrider.yaml. Each server's name or address must match its"
        " `instance` label. "
        + (f"Under `clients`, also list the servers that run as clients: {some(both)}. " if both else "")
        + _RELOAD
    )


def _same_targets(prometheus: PrometheusFacts, facts: Facts) -> Iterator[Seen]:
    """Report single-role agents that match both the server selector and the client selector."""
    halves = [
        agent
        for agent in facts.agents
        if agent.roles in {Role.SERVER, Role.CLIENT}
        and (target := target_of(agent, prometheus, facts)) is not None
        and roles_of(target, facts.dialect) == Role.AGENT
    ]
    if halves:
        yield Seen(
            Weight.ERROR,
            f"outrider.yaml, selectors.servers ({selector_of(SERVER_ROLE, facts.dialect)}) and selectors.clients "
            f"({selector_of(CLIENT_ROLE, facts.dialect)})",
            f"the server selector and the client selector match the same targets in {prometheus.url}. The alert rules"
            f" count the following agents as both server and client: {some([agent.name for agent in halves])}",
            why="The alert rules count clients as servers, so they cannot detect a lost quorum.",
            remedy=f"List all servers in outrider.yaml, or use selectors that separate servers from clients. {_RELOAD}",
        )


def _labels(prometheus: PrometheusFacts, facts: Facts) -> Iterator[Seen]:
    """Report targets whose cluster or region label differs from the settings, once per job and value."""
    wrong: dict[tuple[str, str, str, str], list[str]] = {}
    for agent in facts.agents:
        target = target_of(agent, prometheus, facts)
        if target is None or not agent.group:
            continue
        cluster, _, region = agent.group.rpartition("/")
        for name, value in ((CLUSTER, cluster), (REGION, region)):
            label = facts.dialect.label(name)
            actual = target.labels.get(label, "")
            # For a discovered target, only its labels identify the cluster and region.
            wanted = value or facts.dialect.literals.get(name, "")
            if label and actual != wanted:
                wrong.setdefault((target.pool, name, wanted, actual), []).append(agent.name)
    for (pool, name, value, actual), agents in wrong.items():
        label = facts.dialect.label(name)
        has = f'have {label}="{actual}"' if actual else f"have no `{label}` label"
        yield Seen(
            Weight.ERROR,
            f"{prometheus.url}, job {pool}",
            f'the targets {some(agents)} {has}, but the alert rules expect {label}="{value}"',
            remedy=f"Give the listed targets the label `{label}: {value}`. If your targets use a different label for"
            f" the {name}, set `labels.{name}` in outrider.yaml to that label's name. If you have only one {name} and"
            f' no label for it, set `labels.{name}` to "". {_RELOAD}',
        )


def _targets(prometheus: PrometheusFacts, facts: Facts) -> Iterator[Seen]:
    found: list[ScrapeTarget] = []
    # Report an unmatched selector once, not again for each agent.
    silent = unmatched(prometheus, facts)
    lacking = [
        agent
        for agent in facts.agents
        if agent.answered and target_of(agent, prometheus, facts) is None and (agent.roles & ~silent or not agent.roles)
    ]
    if lacking:
        verb = "is" if len(lacking) == 1 else "are"
        seen = f"{some([agent.place for agent in lacking])} {verb} not among the targets of this Prometheus"
        yield Seen(Weight.ERROR, prometheus.url, seen)
    for agent in facts.agents:
        target = target_of(agent, prometheus, facts)
        if agent.answered and target is not None:
            found.append(target)
            yield from _target(target, agent, prometheus, facts, silent)
    yield from _not_asked(prometheus, facts, found)
    reported = silent
    for agent in lacking:
        reported |= agent.roles
    yield from _numbers(prometheus, facts, reported)


def _numbers(prometheus: PrometheusFacts, facts: Facts, reported: Role) -> Iterator[Seen]:
    """Report if fewer servers or clients are scraped than the cluster has. Skip the roles already *reported*."""
    targets = _agents(prometheus, facts)
    roles = [roles_of(target, facts.dialect) for target in targets]
    if not any(roles):
        # An operator's targets may have no role label, and then they cannot be counted by role.
        return
    members = [(each.Name, each.Addr) for region in facts.regions for each in region.servers if each.Status == "alive"]
    nodes = [(each.Name, each.Address) for region in facts.regions for each in region.ready]
    for role, live, what in ((Role.SERVER, members, "live server"), (Role.CLIENT, nodes, "ready client")):
        scraped = sum(role in each for each in roles)
        if scraped < len(live) and not role & reported:
            names = _unscraped(live, targets, facts.dialect)
            named = f"; not scraped: {some(names)}" if len(names) == len(live) - scraped else ""
            seen = f"Prometheus scrapes {scraped} of {counted(len(live), what)}{named}"
            yield Seen(Weight.WARNING, prometheus.url, seen)


def _unscraped(live: Iterable[tuple[str, str]], targets: Iterable[ScrapeTarget], dialect: Dialect) -> list[str]:
    """Return the names of the *live* agents that match no target by name or address."""
    known = {target.labels.get(dialect.label(INSTANCE), "").partition(":")[0] for target in targets}
    known |= {urlsplit(f"//{target.address}").hostname or "" for target in targets}
    # A member's name includes its region: s1.global.
    return [name for name, address in live if known.isdisjoint({name, name.rpartition(".")[0] or name, address})]


def _target(
    target: ScrapeTarget, agent: AgentFacts, prometheus: PrometheusFacts, facts: Facts, reported: Role
) -> Iterator[Seen]:
    place = f"{prometheus.url}, target {target.shown}"
    if target.health == "down":
        yield Seen(
            Weight.ERROR,
            place,
            f"{agent.place} can be reached from this machine, but Prometheus cannot scrape it: {target.error}",
            remedy="Check the target's address, the firewall and the TLS settings between Prometheus and the agent.",
        )
    yield from _role(target, agent, place, facts, reported)


def _role(target: ScrapeTarget, agent: AgentFacts, place: str, facts: Facts, reported: Role) -> Iterator[Seen]:
    """Report if the rules give a target the wrong role. Skip the roles already *reported*."""
    taken = roles_of(target, facts.dialect)
    if not taken or not agent.roles or taken in {agent.roles, Role.AGENT} or agent.roles & ~taken & reported:
        return
    word, other = ("server", "client") if taken is Role.SERVER else ("client", "server")
    if agent.roles == Role.AGENT:
        yield Seen(
            Weight.WARNING,
            place,
            f"the agent is both server and client, but the alert rules treat it only as a {word}",
            why="The alert rules may ignore one of the agent's two roles, or count the agent twice.",
            remedy=f"List the agent under both `servers` and `clients` in outrider.yaml. {_RELOAD}",
        )
    else:
        yield Seen(
            Weight.ERROR,
            place,
            f"the agent is a {other}, but the alert rules treat it as a {word}",
            why="The alerts count the wrong number of servers and clients.",
            remedy=f"In outrider.yaml, move the agent from `{word}s` to `{other}s`, or fix `selectors`. {_RELOAD}",
        )


def _not_asked(prometheus: PrometheusFacts, facts: Facts, asked: Sequence[ScrapeTarget]) -> Iterator[Seen]:
    """Report agent, Prometheus and Alertmanager targets that are down and were not queried directly."""
    agents = _agents(prometheus, facts)
    for target in of_clusters(prometheus.targets, facts.clusters, facts.dialect):
        is_watched = target.health == "down" and (target in agents or target.labels.get("job") in _WATCHERS)
        if is_watched and target not in asked and not takes(facts.dialect, EXPORTER_ROLE, target):
            yield Seen(
                Weight.ERROR,
                f"{prometheus.url}, target {target.shown}",
                f"the target is down: {target.error}",
                remedy="Start the program that should listen at the target's address, or remove the target from"
                " Prometheus.",
            )


TARGET_CHECKS = (
    Check(
        name="selectors",
        what="In outrider.yaml, `selectors.servers` must match the servers, and `selectors.clients` must match the"
        " clients.",
        why="The rules ignore targets that match no selector.",
        remedy=f"Set `selectors` in outrider.yaml to match the labels of the targets. {_RELOAD}",
        subjects=with_settings,
        look=_selectors,
    ),
    Check(
        name="labels",
        what="The `cluster` and `region` labels of each target must match outrider.yaml.",
        why="The alert rules use the `cluster` and `region` labels to count the servers of each region.",
        remedy="Add the `cluster` and `region` labels to the targets. If your labels have other names, enter those"
        " names under `labels` in outrider.yaml.",
        subjects=with_settings,
        look=_labels,
    ),
    Check(
        name="targets",
        what="Prometheus must scrape every live server and every ready client. Each target must be up. The alert"
        " rules must count each server as a server and each client as a client.",
        why="No alert can fire for an agent that is not scraped.",
        remedy=f"Add the agent to outrider.yaml. {_RELOAD}",
        subjects=answering,
        look=_targets,
    ),
)
