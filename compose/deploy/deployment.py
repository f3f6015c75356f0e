"""One run of `outrider deploy`: from the options and the cluster to a plan, and from the plan to a running job."""

import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from importlib.metadata import version

from alert_rules.settings import Severity
from compose.builder.fitness import form_warnings
from compose.builder.generate import artefacts, unrouted_severities
from compose.deploy import carried, choices, rollout
from compose.deploy.cluster import Body, Cluster, Deployed
from compose.deploy.document import Document
from compose.deploy.errors import DeployError
from compose.deploy.steps import Planner, Step, Wish, misfit, uploads
from compose.serve.files import policy_text
from compose.settings.deploy import Driver
from compose.settings.file import Settings, parse_settings
from telemetry.scrape.description import Discovery

_TRIALS_MAX = 10
"""Clients that are tried before the operator is asked to name one."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Plan:
    """The *steps* that run the job of *settings*, whose source is the new text of outrider.yaml."""

    settings: Settings
    steps: list[Step]
    warnings: list[str]


def plan(cluster: Cluster, settings: Settings, file: str, secrets: Mapping[str, str], waiting: rollout.Waiting) -> Plan:
    """Return the plan for the first client on which the job fits. Changes nothing. Raises DeployError, SettingsError."""
    if settings.rules.has_existing_receivers:
        raise DeployError(
            f"{file} refers to receivers in your existing Alertmanager. The deployed job runs its own Alertmanager,"
            " which does not have those receivers. Pass another settings file with -f"
        )
    deployed, servers = cluster.deployed(), cluster.servers()
    planner = Planner(cluster, deployed, waiting)
    driver = Document(settings.source).text_at("deploy", "driver")
    client = settings.deploy.client or _earlier_client(cluster, deployed)
    refusals = []
    for stub, its_driver in choices.candidates(cluster.clients(), servers, driver, client)[:_TRIALS_MAX]:
        node = cluster.get(f"/v1/node/{stub.ID}")
        chosen = parse_settings(_settled(settings, node, its_driver, deployed, secrets), file)
        wish = _wish(chosen, node, deployed)
        items = uploads(wish.inside, secrets, deployed)
        trial = planner.trial(wish)
        if not (reason := misfit(trial)):
            warnings = list(_warnings(chosen, is_on_server=node["Name"] in servers))
            return Plan(settings=chosen, steps=planner.deploying(wish, trial, items), warnings=warnings)
        refusals.append(f"on {node['Name']}, {reason}")
    raise DeployError(
        f"Nomad cannot place the job: {'; '.join(dict.fromkeys(refusals))}. Choose another client with --client, or"
        f" adjust the job's ports or resources under `deploy` in {file}"
    )


def with_addresses(settings: Settings, addresses: Mapping[str, str]) -> str:
    """Return the text of outrider.yaml with the *addresses* of the running job, which `check` and `top` use."""
    document = Document(settings.source)
    carried.place(document, addresses)
    return document.edited()


def discovered_client(settings: Settings) -> str:
    """Return the job's own client if `serve` must find it for Prometheus under this name; else an empty text."""
    regions = settings.description.regions
    is_listed = any(region.clients for region in regions)
    return settings.deploy.client if settings.description.discovery is Discovery.HTTP and not is_listed else ""


def _earlier_client(cluster: Cluster, deployed: Deployed) -> str:
    """Return the client that has the data of an earlier deployment, for an outrider.yaml that does not name it."""
    nodes = [each["NodeID"] for each in cluster.allocations()] if deployed.job else []
    nodes += [each["NodeID"] for each in deployed.volumes if each["Name"] == choices.VOLUME]
    return str((cluster.get(f"/v1/node/{nodes[0]}") or {}).get("Name", "")) if nodes else ""


def _settled(settings: Settings, node: Body, driver: Driver, deployed: Deployed, secrets: Mapping[str, str]) -> str:
    document = Document(settings.source)
    choices.settle(document, node, driver, has_acl=deployed.has_acl, regions=len(settings.description.regions))
    choices.add_receivers(document, secrets, [each.name for each in settings.rules.receivers])
    return document.edited()


def _wish(settings: Settings, node: Body, deployed: Deployed) -> Wish:
    inside = carried.for_monitoring(settings.source, settings.deploy)
    return Wish(
        deploy=settings.deploy,
        inside=inside,
        node=node,
        needs_volume=choices.needs_volume(settings.deploy, node, deployed.volumes),
        regions=len(settings.description.regions),
        build=json.dumps([version("outrider"), artefacts(parse_settings(inside.text))]),
        policy=policy_text(settings.serve),
    )


def _warnings(settings: Settings, *, is_on_server: bool) -> Iterator[str]:
    client = settings.deploy.client
    yield from form_warnings(settings.rules)
    if Severity.CRITICAL.value in unrouted_severities(settings):
        yield (
            "Critical alerts will not page anyone. Add --webhook, --slack or --pagerduty, or add `receivers` to the"
            " settings."
        )
    if not any(each.watchdog for each in settings.rules.receivers):
        yield (
            f"If client {client} goes down, monitoring stops and nobody is notified. To be alerted when monitoring"
            " stops, add --dead-mans-switch URL."
        )
    if is_on_server:
        yield (
            f"The job's client, {client}, is also a server. If this server fails, monitoring stops and nobody is paged."
        )
    yield "The job's ports require no login. Anyone who can reach the ports can read all metrics and silence alerts."
