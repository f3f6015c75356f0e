"""One run of `outrider deploy`: from the options and the cluster to a plan, and from the plan to a running job."""

import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cache, partial
from importlib.metadata import version
from itertools import combinations, product
from pathlib import Path
from secrets import token_urlsafe

from alert_rules.rule_set import NOMAD_FILE
from compose.install.builder import carried
from compose.install.builder.document import Document
from compose.install.builder.generate import artefacts, refuse_bad_rules
from compose.install.builder.job import PREPARE
from compose.install.builder.serve_files import policy_text
from compose.install.deploy import choices, rollout
from compose.install.deploy.cluster import Body, Cluster, Deployed
from compose.install.deploy.errors import DeployError
from compose.install.deploy.guard import PASSWORD_BYTES_MAX, try_certificate
from compose.install.deploy.risks import losses, risks
from compose.install.deploy.steps import Planner, Step, Wish, misfit, task_of, uploads
from compose.settings.deploy import GRAFANA, SERIES_PER_SIZE, SMALL, SMALL_SERIES, Driver
from compose.settings.file import Settings, parse_settings
from compose.settings.own_files import OwnFiles
from telemetry.nomad.bodies import Node
from telemetry.scrape.description import DiscoveryMode
from telemetry.shared.whole_files import File, Way, write_files

_TRIALS_MAX = 10
"""Clients that are tried before the operator is asked to name one."""
_SAMPLE = "cluster: sample\nservers: [{name: s, address: 's:1'}]\nserve: {}\n"
"""Sample settings. The files generated from them show whether the generator changed without a new version number."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Plan:
    """The *steps* that run the job of *settings*, whose source is the new text of outrider.yaml."""

    settings: Settings
    steps: list[Step]
    warnings: list[str]
    is_on_hold: bool = False
    """Whether all of the job's clients are down or drained."""


def plan(
    cluster: Cluster,
    settings: Settings,
    file: str,
    secrets: Mapping[str, str],
    waiting: rollout.Waiting,
    telegram_chat: int | None = None,
) -> Plan:
    """Return the plan for the first clients on which the job fits. Changes nothing. Raises DeployError, SettingsError."""
    if settings.rules.has_existing_receivers:
        raise DeployError(
            f"{file} refers to receivers in your existing Alertmanager. The deployed job runs its own Alertmanager,"
            " which does not have those receivers. Pass another settings file with -f"
        )
    if settings.own_files != OwnFiles():
        refuse_bad_rules(artefacts(settings)[NOMAD_FILE])
    choices.check_telegram_chat(telegram_chat, secrets, settings.rules.receivers)
    deployed, servers = cluster.deployed(), cluster.servers()
    planner = Planner(cluster, deployed, waiting)
    settings = parse_settings(_completed(settings, file, cluster, deployed, planner.running_settings), file)
    refusals: dict[int, list[str]] = {}
    clients = cluster.clients()
    for stubs, driver in _places(settings, cluster, clients, deployed, servers):
        nodes, names = [cluster.get(f"/v1/node/{each.ID}") for each in stubs], " and ".join(each.Name for each in stubs)
        try:
            chosen = parse_settings(_settled(settings, nodes, driver, deployed, secrets, telegram_chat), file)
            wish = _wish(chosen, nodes, deployed)
        except DeployError as error:
            refusals.setdefault(len(stubs), []).append(f"on {names}, {error}")
            continue
        saving, items = _secrets(wish, secrets, deployed)
        trial = planner.trial(wish)
        restarts, away = planner.restarts(wish, trial, items), [each.Name for each in stubs if not each.takes_work]
        reason = f"{away[0]} is down or ineligible, and this change restarts the job" if away else misfit(trial)
        if not (restarts and reason):
            for node in nodes:
                try_certificate(chosen.deploy, choices.address_of(node, chosen.deploy.host_network))
            warnings = list(risks(chosen, servers, has_spare_client=choices.has_partner(stubs[0], driver, clients)))
            if restarts:
                warnings += losses(chosen.deploy, deployed)
            warnings += (
                f"Client {name} is down or ineligible. A copy that is stopped gets the change when it returns."
                for name in away
            )
            steps = [*saving, *planner.deploying(wish, trial, items)]
            return Plan(settings=chosen, steps=steps, warnings=warnings, is_on_hold=len(away) == len(stubs))
        refusals.setdefault(len(stubs), []).append(f"on {names}, {reason}")
    reasons = "; ".join(dict.fromkeys(refusals[min(refusals)][:_TRIALS_MAX]))
    remedy = "Choose another client with --client, or adjust" if len(clients) > 1 else "Adjust"
    raise DeployError(
        f"Nomad cannot place the job: {reasons}. {remedy} the job's ports or resources under `deploy` in {file}"
    )


def with_addresses(settings: Settings, addresses: Mapping[str, str]) -> str:
    """Return the text of outrider.yaml with the *addresses* of the running job, which `check` and `top` use."""
    document = Document(settings.source)
    carried.place(document, addresses)
    return document.edited()


def discovered_client(settings: Settings) -> str:
    """Return the name of the job's client if `serve` must discover it for Prometheus; otherwise ""."""
    regions = settings.description.regions
    is_listed = any(region.clients for region in regions)
    return settings.deploy.client if settings.description.discovery is DiscoveryMode.HTTP and not is_listed else ""


def _places(
    settings: Settings, cluster: Cluster, nodes: Sequence[Node], deployed: Deployed, servers: frozenset[str]
) -> list[tuple[tuple[Node, ...], Driver]]:
    """Return the candidate clients, single or in pairs, best first. Only a new job gets two copies by default."""
    deploy = settings.deploy
    driver = Document(settings.source).text_at("deploy", "driver")
    with_data = {each["NodeID"] for each in deployed.volumes if each["Name"] == choices.VOLUME}
    with_data = {each["NodeID"] for each in cluster.allocations()[:1]} or with_data
    named = (deploy.clients or deployed.clients or [each.Name for each in nodes if each.ID in with_data])[
        : deploy.copies or 2
    ]

    def able(name: str) -> list[tuple[Node, Driver]]:
        own = [each for each in nodes if each.Name == name]
        if name in deployed.clients and own and not any(each.takes_work for each in own):
            # Keep the job's current client even while it drains, so that the settings can still be reloaded.
            return [(own[0], deploy.driver)]
        return choices.candidates(nodes, servers, driver, name)[:_TRIALS_MAX]

    first, second = (*named, "", "")[:2]
    alone: list[tuple[tuple[Node, ...], Driver]] = [((node,), its) for node, its in able(first)]
    copies = deploy.copies or len(named)
    if copies == 1:
        return alone
    pairs: list[tuple[tuple[Node, ...], Driver]] = [
        ((one, other), its)
        for (one, its), (other, theirs) in (product(able(first), able(second)) if first else combinations(able(""), 2))
        if one.Name != other.Name and its is theirs and (second or one.NodePool == other.NodePool)
        # Prefer one client with Docker to two clients with exec.
        if copies or its is alone[0][1]
    ]
    if copies and not pairs:
        raise DeployError(
            "two copies need two ready clients with the same driver in one node pool; add a client, name one of"
            " another pool with --second-client, or pass --copies 1"
        )
    return pairs if copies else pairs + alone


def _completed(settings: Settings, file: str, cluster: Cluster, deployed: Deployed, running: str) -> str:
    """Fill in the client-independent settings: size, image and access. *running* is the deployed job's settings."""
    document, deploy = Document(settings.source), settings.deploy
    # Assume that other regions are as large as this one.
    series = cluster.series() * len(settings.description.regions)
    # In a small cluster, most series are not in the estimate: those of servers, the monitoring and replaced targets.
    # Larger sizes are powers of two, because a new size restarts the job.
    size = 0 if 4 * series <= SMALL_SERIES else 1 << (series // SERIES_PER_SIZE).bit_length()
    # Never shrink a running job, or one that returns to its data.
    memory = task_of(deployed.job, PREPARE).get("Resources", {}).get("MemoryMB")
    has_data = any(each["Name"] == (deploy.volume or choices.VOLUME) for each in deployed.volumes)
    may_be_small = memory < deploy.helper_mb if memory else not has_data
    if size > deploy.size or (not size and may_be_small and not document.has("deploy", "size")):
        document.put("deploy", "size", value=size or SMALL)
    if task_of(deployed.job, GRAFANA.name) and not deploy.has_grafana:
        carried.unlink_grafana(document)
    has_login = re.search(r"(?ms)^deploy:\W+password_file:", running)
    if deploy.wants_login is False:
        document.drop("deploy", "password_file")
    elif not deploy.password_file and (deploy.wants_login or deployed.job is None or has_login):
        document.put("deploy", "password_file", value=str(Path(file).absolute().with_name("outrider-password")))
    # Signed links give every reader of a notification a right, so a running job without them stays so.
    has_signed_links = re.search(r"\bsigned_links: true\b", running)
    if not document.has("serve", "signed_links") and (deployed.job is None or has_signed_links):
        document.put("serve", "signed_links", value=True)
    return document.edited()


def _settled(
    settings: Settings,
    nodes: Sequence[Body],
    driver: Driver,
    deployed: Deployed,
    secrets: Mapping[str, str],
    telegram_chat: int | None,
) -> str:
    document = Document(settings.source)
    for node in reversed(nodes):
        choices.settle(document, node, driver, has_acl=deployed.has_acl, regions=len(settings.description.regions))
    choices.settle_copies(document, nodes, settings.deploy.host_network)
    if nodes[1:] and settings.deploy.wants_gossip_tls is None:
        document.put("deploy", "gossip_tls", value=True)
    choices.add_receivers(document, secrets, [each.name for each in settings.rules.receivers], telegram_chat)
    return document.edited()


def _secrets(wish: Wish, given: Mapping[str, str], deployed: Deployed) -> tuple[list[Step], dict[str, tuple[str, str]]]:
    """Return the step that saves the password if its file is missing, and the items to write. Raises DeployError."""
    path = wish.deploy.password_file
    item = wish.inside.item_of(path) if path else ""
    if not path or Path(path).exists():
        items = uploads(wish.inside, given, deployed)
        if item in items and (len(items[item][0].encode()) > PASSWORD_BYTES_MAX or not items[item][0].isprintable()):
            raise DeployError(f"{path} cannot be used; write one password of at most {PASSWORD_BYTES_MAX} bytes")
        return [], items
    known = {**deployed.own.items, **deployed.operators.items}.get(item)
    password = known or token_urlsafe()
    others = replace(wish.inside, items={name: each for name, each in wish.inside.items.items() if name != item})
    save = partial(write_files, [File(Path(path), f"{password}\n", Way.CREATE, 0o600)])
    items = uploads(others, given, deployed) | ({} if known else {item: (password, path)})
    return [Step(f"+ file {path}, with the password of the job's ports", save)], items


@cache
def _build() -> str:
    return json.dumps([version("outrider"), artefacts(parse_settings(_SAMPLE))])


def _wish(settings: Settings, nodes: Sequence[Body], deployed: Deployed) -> Wish:
    needs = [choices.needs_volume(settings.deploy, node, deployed.volumes) for node in nodes]
    return Wish(
        deploy=settings.deploy,
        inside=carried.for_monitoring(settings),
        node=nodes[0],
        needs_volume=needs[0],
        second_node=nodes[1] if nodes[1:] else None,
        second_needs_volume=any(needs[1:]),
        regions=len(settings.description.regions),
        build=_build(),
        policy=policy_text(settings.serve),
    )
