"""Evaluates what keeps tasks from starting: the keyring, drivers, drains and storage plugins."""

from collections.abc import Collection, Iterator, Mapping

from telemetry.alerting import alerts
from telemetry.alerting.causes import Cause, CauseKind
from telemetry.alerting.records import AlertEvidence, AlertRecord, Ending
from telemetry.alerting.results import Clear, Finding, Gone, Result, Results
from telemetry.alerting.store import AlertStore
from telemetry.nomad.bodies import TROUBLES_MAX, ListedClient, NodeCounts, Troubles

_PLUGINS, _VOLUMES = "plugins", "volumes"


def of_servers(is_broken: Mapping[str, bool], servers: Collection[str], alert_store: AlertStore) -> Results:
    """Evaluate the keyrings. *is_broken* has the servers that were read recently."""
    results: list[Result] = [
        Finding((name,), 'The server reports "no such key".') if value else Clear((name,))
        for name, value in is_broken.items()
    ]
    results += (
        Clear(each, Ending.REMOVED) for each in alert_store.open(alerts.KEYRING_BROKEN) if each[0] not in servers
    )
    return {alerts.KEYRING_BROKEN: results if is_broken else None}


def of_clients(nodes: NodeCounts | None, left: Mapping[str, str], alert_store: AlertStore) -> Results:
    """Evaluate drivers and drains. *left* names the allocations on draining clients, by node ID."""
    if nodes is None:
        return dict.fromkeys((alerts.DRIVER_UNHEALTHY, alerts.DRAIN_STUCK))
    drivers, drains = alert_store.open(alerts.DRIVER_UNHEALTHY), alert_store.open(alerts.DRAIN_STUCK)
    clients = {each.node_id: each for each in nodes.clients} if drivers or drains else {}
    draining = {node_id for _, node_id in nodes.drains}
    return {
        alerts.DRIVER_UNHEALTHY: [
            *(result for each in drivers.values() for result in _of_driver(each, clients.get(each.subject[1]))),
            *(
                Finding(each[:3], f"The driver reports: {each[3].rstrip('.')}.", cause=Cause(CauseKind.DRIVER, each[2]))
                for each in nodes.unhealthy_drivers
            ),
        ],
        alerts.DRAIN_STUCK: [
            *(
                Finding(name) if each.argument in draining else Clear(name) if each.argument in clients else Gone(name)
                for name, each in drains.items()
            ),
            *(
                Finding((name,), _drain_text(left.get(node_id)), node_id)
                for name, node_id in nodes.drains[:TROUBLES_MAX]
            ),
        ],
    }


def _drain_text(left: str | None) -> str:
    return "The client is still draining." if left is None else f"Allocations left on the client: {left or 'none'}."


def _of_driver(record: AlertRecord, client: ListedClient | None) -> Iterator[Result]:
    """Evaluate a driver with an open record. A restarting client does not report its drivers."""
    subject, driver = record.subject, record.subject[2]
    if client is None:
        yield Gone(subject)
    elif not client.is_eligible:
        yield Clear(subject, Ending.REMOVED)
    elif client.status != "ready":
        return
    elif driver in client.unhealthy or any(name == driver for name, _ in client.undetected):
        yield Finding(subject)
    elif driver in client.detected:
        yield Clear(subject)
    elif client.detected:
        yield Clear(subject, Ending.TURNED_OFF)


def of_storage(plugins: Troubles | None, volumes: Troubles | None, alert_store: AlertStore) -> Results:
    """Evaluate the CSI plugins. If a plugin is gone entirely, only its volumes show the loss."""
    read = {name: each for name, each in ((_PLUGINS, plugins), (_VOLUMES, volumes)) if each is not None}
    if not read:
        return {alerts.CSI_UNHEALTHY: None}
    causes: dict[str, list[str]] = {}
    for (plugin, component), count in plugins.counts.items() if plugins else ():
        causes.setdefault(plugin, []).append(f"Unhealthy or missing {component}s: {count}.")
    for (plugin, namespace, volume), count in volumes.counts.items() if volumes else ():
        causes.setdefault(plugin, []).append(f"Unusable volumes: {count}, such as {volume} in namespace {namespace}.")
    records, results = alert_store.open(alerts.CSI_UNHEALTHY), list[Result]()
    for plugin in sorted({*causes, *(each[0] for each in records)}):
        record = records.get((plugin,))
        unread = set((record.evidence.names or (_PLUGINS, _VOLUMES)) if record else ()) - read.keys()
        bad = {name for name, each in read.items() if each.is_sound.get(plugin) is False}
        if bad or plugin in causes:
            evidence = AlertEvidence(tuple(sorted(bad | unread)))
            results.append(Finding((plugin,), " ".join(causes.get(plugin, ())), evidence=evidence))
        elif not unread:
            # Nomad lists a plugin until its jobs are purged and its volumes are gone.
            is_listed = any(plugin in each.is_sound for each in read.values())
            results.append(Clear((plugin,), Ending.RECOVERED if is_listed else Ending.REMOVED))
    return {alerts.CSI_UNHEALTHY: results}
