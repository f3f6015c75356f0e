"""Evaluates the clients' disks and the agents' certificates, for an installation without Prometheus. Pure."""

from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from telemetry.alerting import alerts
from telemetry.alerting.causes import Cause, CauseKind
from telemetry.alerting.definition import AlertDefinition
from telemetry.alerting.records import AlertEvidence, Brief, Ending, Subject
from telemetry.alerting.results import Clear, Finding, Gone, Result, Results
from telemetry.alerting.store import AlertStore
from telemetry.apis.certificate import Validity
from telemetry.nomad.bodies import GONE, ListedClient

RECOVERY_PERCENT = 2.0
"""A disk must fall this far below the limit. Otherwise one that hovers at the limit would notify again and again."""
_AUTHORITY = "authority"


class DiskUsage(NamedTuple):
    """One disk of a client."""

    name: str
    used_percent: float
    inodes_percent: float = 0.0


class AgentCertificates(NamedTuple):
    """An agent's certificate, and the seconds that its CA has left. Those are None if the CA cannot be read."""

    own: Validity
    authority_seconds: float | None


def of_disks(
    clients: Mapping[Subject, ListedClient], disks: Mapping[str, Sequence[DiskUsage]], alert_store: AlertStore
) -> list[Result]:
    """Evaluate the *clients*. *disks* has those that were read, by node ID."""
    limit = alert_store.thresholds.number(alerts.DISK_FILLING, "full")
    records = alert_store.open(alerts.DISK_FILLING)
    results: list[Result] = [Gone(subject) for subject in records if subject not in clients]
    for subject, client in clients.items():
        if client.status in GONE:
            if not client.is_eligible:
                results.append(Clear(subject, Ending.REMOVED))
            continue
        usages = disks.get(client.node_id)
        if not usages:
            continue
        record = records.get(subject)
        own_limit = limit - RECOVERY_PERCENT if record else limit
        full = [disk for disk in usages if max(disk.used_percent, disk.inodes_percent) >= own_limit]
        # Nomad leaves out a disk that it cannot read.
        unread = set(record.evidence.names if record else ()) - {disk.name for disk in usages}
        if full:
            text = " ".join(_disk_text(disk, own_limit) for disk in full)
            has_space = all(disk.used_percent < own_limit for disk in full)
            brief = _about_inodes(subject[0], text) if has_space else Brief()
            evidence = AlertEvidence(tuple(sorted({*unread, *(disk.name for disk in full)})))
            results.append(Finding(subject, text, client.node_id, zone=client.zone, evidence=evidence, brief=brief))
        elif not unread:
            results.append(Clear(subject))
    return results


def _disk_text(disk: DiskUsage, limit: float) -> str:
    space = f"is {disk.used_percent:.0f} % full"
    if disk.inodes_percent < limit:
        return f"{disk.name} {space}."
    return f"{disk.name} uses {disk.inodes_percent:.0f} % of its inodes, and {space}."


def _about_inodes(client: str, text: str) -> Brief:
    """The alert's usual title and step would send the reader after large files."""
    title = f"A disk of {client} is running out of inodes"
    return Brief(title=title, cause=text, step=Cause(CauseKind.INODES, client).step)


def of_certificates(
    servers: Mapping[str, AgentCertificates | None],
    clients: Mapping[Subject, ListedClient] | None,
    of_clients: Mapping[str, AgentCertificates | None],
    alert_store: AlertStore,
) -> Results:
    """Evaluate all agents of the region. None stands for a certificate, or a list of *clients*, that was not read.

    *of_clients* is by node ID. An agent that is both a server and a client counts as a server.
    """
    agents = {
        name: of_clients.get(client.node_id)
        for (name,), client in (clients or {}).items()
        if client.is_eligible or client.status not in GONE
    }
    agents.update(servers)
    both = (alerts.CERTIFICATE_EXPIRING, alerts.CERTIFICATE_ALMOST_EXPIRED)
    return {
        alert: list(_of_certificates(alert, agents, alert_store, is_complete=clients is not None)) for alert in both
    }


def _of_certificates(
    alert: AlertDefinition,
    agents: Mapping[str, AgentCertificates | None],
    alert_store: AlertStore,
    *,
    is_complete: bool,
) -> Iterator[Result]:
    left = alert_store.thresholds.number(alert, "left")
    share = alert_store.thresholds.number(alert, "share")
    records = alert_store.open(alert)
    if is_complete:
        yield from (Clear(subject, Ending.REMOVED) for subject in records if subject[0] not in agents)
    for name, found in agents.items():
        if found is None:
            continue
        record = records.get((name,))
        was_of_authority = record is not None and _AUTHORITY in record.evidence.names
        is_authority_open = was_of_authority and found.authority_seconds is None
        sentences = []
        if found.own.is_due(left, share):
            sentences.append(f"Its certificate {found.own.text}.")
        if found.authority_seconds is not None and found.authority_seconds < left:
            sentences.append(f"Its CA certificate {Validity(found.authority_seconds, 0.0).text}.")
            is_authority_open = True
        if sentences:
            evidence = AlertEvidence((_AUTHORITY if is_authority_open else "certificate",))
            yield Finding((name,), " ".join(sentences), evidence=evidence)
        elif not is_authority_open:
            yield Clear((name,))


def left_to_prometheus(alert_store: AlertStore) -> Results:
    """End the records from the time before the full installation. Its rules decide these alerts."""
    left_over = {alert: alert_store.open(alert) for alert in alerts.STANDALONE}
    return {
        alert: [Clear(subject, Ending.TURNED_OFF) for subject in records]
        for alert, records in left_over.items()
        if records
    }
