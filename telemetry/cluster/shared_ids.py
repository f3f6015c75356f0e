"""Finds the node IDs that several machines use. Pure.

Nomad lists the machine that registered last. The heartbeats of any one keep the ID ready, so the others can die unseen.
"""

from collections.abc import Collection, Iterator, Mapping

from msgspec.structs import replace

from telemetry.alerting.alerts import RETENTION_SECONDS
from telemetry.alerting.causes import named_clients
from telemetry.alerting.records import AlertEvidence, AlertRecord, Brief, Ending, Subject
from telemetry.alerting.results import Clear, Finding, Gone, Result
from telemetry.cluster.known_clients import KnownClient, Machine
from telemetry.nomad.bodies import GONE, ListedClient

MACHINES_MAX = 5
"""Maximum machines that are remembered for one ID."""


def live_names(clients: Collection[ListedClient]) -> set[str]:
    """Return the names that Nomad lists as alive. Each has its own ID."""
    return {client.name for client in clients if client.status not in GONE}


def with_machine(known: KnownClient, client: ListedClient, live: Collection[str], now: float) -> KnownClient:
    """Return *known* with the machine that has its ID now. A machine can change its name or its address, but not both."""
    present = Machine(client.name, client.host)
    if known.machines == (present,):
        return known
    machines = [present if each.name == present.name or each.host == present.host else each for each in known.machines]
    shared_at = known.shared_at
    if present not in machines:
        machines = [*machines[: MACHINES_MAX - 1], present]
        shared_at = now
    names = {machine.name for machine in machines}
    if now - shared_at >= RETENTION_SECONDS or len(names) == 1 or _ending(names, client, live):
        return replace(known, machines=(present,), shared_at=0.0)
    return replace(known, machines=tuple(dict.fromkeys(machines)), shared_at=shared_at)


def findings(known: Mapping[str, KnownClient]) -> list[Finding]:
    """Return a finding for each ID that several machines have had lately."""
    return [_finding(node_id, client) for node_id, client in known.items() if len(client.machines) > 1]


def ends(records: Mapping[Subject, AlertRecord], clients: Collection[ListedClient]) -> Iterator[Result]:
    """Evaluate the open records. One whose machine was only renamed and moved has no such end, and expires."""
    if not records:
        return
    by_id = {client.node_id: client for client in clients}
    live = live_names(clients)
    for subject, record in records.items():
        client = by_id.get(record.argument)
        if ending := _ending(record.evidence.names, client, live):
            yield Clear(subject, ending)
        elif client is None:
            yield Gone(subject)


def _ending(names: Collection[str], client: ListedClient | None, live: Collection[str]) -> Ending | None:
    if all(name in live for name in names):
        return Ending.RECOVERED
    if client is not None and client.status in GONE and not client.is_eligible:
        return Ending.REMOVED
    return None


def _finding(node_id: str, known: KnownClient) -> Finding:
    names = tuple(machine.name for machine in known.machines)
    addresses = ", ".join(f"{machine.name} at {machine.host}" for machine in known.machines)
    cause = f"Clients {named_clients(names)} have used one ID. If one of them dies, Nomad does not notice."
    evidence = f"Nomad has listed ID {node_id[:8]} as {addresses}. If that is one machine, nothing is wrong."
    return Finding(
        (names[0],),
        f"{cause} {evidence}",
        node_id,
        evidence=AlertEvidence(names=names, at=known.shared_at, expires_at=known.shared_at + RETENTION_SECONDS),
        brief=Brief(cause=cause, evidence=evidence),
    )
