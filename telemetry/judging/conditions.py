"""Judges what keeps tasks from starting: the keyring, drivers, drains and storage plugins."""

from collections.abc import Collection, Iterable

from telemetry.catalogue import conditions
from telemetry.judging import alerts
from telemetry.judging.causes import Cause, CauseKind
from telemetry.judging.ledger import Ledger
from telemetry.judging.records import Finding, Findings
from telemetry.metrics.registry import Sampled
from telemetry.nomad.bodies import TROUBLES_MAX, NodeCounts, Troubles


def of_servers(read: Collection[Sampled], servers: Collection[str], ledger: Ledger) -> Findings:
    """Return the keyring findings in the recently *read* series. A server that was not read keeps its last state."""
    keyrings = {labels: value for metric, value, labels in read if metric is conditions.KEYRING_BROKEN}
    broken = [Finding(server, 'The server reports "no such key".') for server, value in keyrings.items() if value]
    unread = {(name,) for name in servers} - keyrings.keys()
    broken += [each for each in ledger.kept(alerts.KEYRING_BROKEN) if each.subject in unread]
    return {alerts.KEYRING_BROKEN: broken if keyrings else None}


def of_clients(nodes: NodeCounts | None, read: Iterable[Sampled], ledger: Ledger) -> Findings:
    """Return the findings about drivers and drains. A restarting client does not report its drivers."""
    if nodes is None:
        return dict.fromkeys((alerts.DRIVER_UNHEALTHY, alerts.DRAIN_STUCK))
    left = {
        labels[1]: f"Allocations left on the client: {labels[2] or 'none'}."
        for metric, _, labels in read
        if metric is conditions.DRAIN_ALLOCATIONS
    }
    kept = ledger.kept(alerts.DRIVER_UNHEALTHY)
    away = {each.node_id for each in nodes.clients if each.status != "ready"} if kept else set()
    return {
        alerts.DRIVER_UNHEALTHY: [each for each in kept if each.subject[1] in away]
        + [
            Finding(each[:3], f"The driver reports: {each[3].rstrip('.')}.", origin=Cause(CauseKind.DRIVER, each[2]))
            for each in nodes.unhealthy_drivers
        ],
        alerts.DRAIN_STUCK: [
            Finding((name,), left.get(node_id, "The client is still draining."), node_id)
            for name, node_id in nodes.drains[:TROUBLES_MAX]
        ],
    }


def of_storage(plugins: Troubles | None, volumes: Troubles | None, ledger: Ledger) -> Findings:
    """Return the findings about CSI plugins. If a plugin is gone entirely, only its volumes show the loss."""
    if plugins is None and volumes is None:
        return {alerts.CSI_UNHEALTHY: None}
    causes: dict[str, list[str]] = {}
    for (plugin, component), count in plugins.counts.items() if plugins else ():
        causes.setdefault(plugin, []).append(f"Unhealthy or missing {component}s: {count}.")
    for (plugin, namespace, volume), count in volumes.counts.items() if volumes else ():
        causes.setdefault(plugin, []).append(f"Unusable volumes: {count}, such as {volume} in namespace {namespace}.")
    kept = [] if plugins and volumes else ledger.kept(alerts.CSI_UNHEALTHY)
    return {alerts.CSI_UNHEALTHY: [*kept, *(Finding((plugin,), " ".join(each)) for plugin, each in causes.items())]}
