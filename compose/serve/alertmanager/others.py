"""What an Alertmanager's list says beyond this process's own posts: Prometheus' alerts, and stamps. Pure."""

import logging
import math
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

import msgspec

from alert_rules.choices.settings import Severity
from alert_rules.queries.dialect import DECIDED_BY, INCIDENT
from compose.alertmanager_api.api import ListedAlert
from compose.alertmanager_api.grouping import Fingerprint, fingerprint_of
from compose.serve.alertmanager.owed_ends import OwedEnd, noted_in
from compose.serve.alertmanager.stamps import STAMP, Signature, Stamped, read_stamp
from compose.serve.incidents.table import IncidentTable
from telemetry.alerting import alerts
from telemetry.alerting.records import AlertRecord, RecordKey
from telemetry.shared.commands import Place

log = logging.getLogger("outrider.serve")

OWN_ALERTS = "(Nomad|Outrider).*"
"""Matches the name of every alert of the suite."""
RENEWED_SECONDS = 75.0
"""A running `serve` posts each of its alerts again within this time."""
_LEADERLESS = frozenset({alerts.QUORUM_LOST.name, alerts.NO_LEADER.name})
"""`serve` and Prometheus may choose different names for one outage."""


class _Confirmation(NamedTuple):
    at: float
    is_page: bool


class OtherAlerts:
    """The last list of alerts, as far as it is about the region of *table*."""

    def __init__(self, table: IncidentTable) -> None:
        self.is_of_other_region: Callable[[Fingerprint], bool] = lambda _: False
        self.signatures: dict[Fingerprint, Signature] = {}
        """Those of other processes."""
        self.listed: set[Fingerprint] = set()
        self._table = table
        self._confirmed: dict[RecordKey, _Confirmation] = {}
        self._fallbacks: dict[Fingerprint, list[ListedAlert]] = {}
        self._relayed: dict[Fingerprint, list[ListedAlert]] = {}
        self._unreadable: set[Fingerprint] = set()

    def read(self, listed: Sequence[ListedAlert], instance: str) -> Iterator[tuple[ListedAlert, Stamped]]:
        """Take a new list, and yield the alerts that a `serve` of this installation has sent. There can be thousands."""
        self.listed = {fingerprint_of(alert.labels) for alert in listed}
        ours = [alert for alert in listed if self._has_external_labels(alert)]
        of_prometheus = [alert for alert in ours if STAMP not in alert.annotations]
        self._fallbacks = self._by_subject(alert for alert in of_prometheus if DECIDED_BY in alert.labels)
        self._relayed = self._by_subject(alert for alert in of_prometheus if DECIDED_BY not in alert.labels)
        self.signatures = {}
        for alert, stamped in self._stamped(ours):
            signature = stamped.signature
            if signature.instance != instance:
                self.signatures[fingerprint_of(alert.labels)] = signature
                is_page = alert.labels.get("severity") == Severity.CRITICAL.value
                self._confirmed[stamped.record.key] = _Confirmation(
                    signature.at if signature.confirms else 0.0, is_page
                )
            yield alert, stamped

    def owed_ends(self, listed: Sequence[ListedAlert]) -> Iterator[OwedEnd]:
        """Yield the notes that a `serve` of this installation has left about this region."""
        for note in listed:
            if noted := noted_in(note):
                post, alert = noted
                if self._has_external_labels(alert):
                    yield from (OwedEnd(note, post, stamped) for _, stamped in self._stamped([alert]))

    def confirmed(self, now: float, answered_at: float) -> set[RecordKey]:
        """Return the subjects that another process has lately posted as bad. It has last answered at *answered_at*.

        A warning counts only if it proves that the process has lived on. Its end has no time to wait for a dead one.
        """
        self._confirmed = {key: each for key, each in self._confirmed.items() if abs(now - each.at) <= RENEWED_SECONDS}
        counted = (key for key, each in self._confirmed.items() if each.is_page or each.at > math.ceil(answered_at))
        return {key for key in counted if not is_of_process(key)}

    def fallbacks_of(self, labels: Mapping[str, str]) -> list[ListedAlert]:
        """Return the alerts that Prometheus has sent about the same subject."""
        return self._fallbacks.get(self.subject_of(labels), []) if self._fallbacks else []

    def earlier(self, record: AlertRecord, labels: Mapping[str, str], instance: str) -> ListedAlert | None:
        """Return the alert with which Prometheus has already notified the receivers of *record*."""
        for alert in self._relayed.get(self.subject_of(labels), ()):
            # The operator can have a rule of the same name.
            summary = self._table.messages.annotations(record, Place(), instance)["summary"]
            if alert.annotations.get("summary") == summary and alert.labels.get(INCIDENT) == labels.get(INCIDENT):
                return alert
        if any(record.owner):
            return None  # A fall-back does not know the team or the severity that the job's owner has chosen.
        return next((alert for alert in self.fallbacks_of(labels) if not alert.is_muted), None)

    def subject_of(self, labels: Mapping[str, str]) -> Fingerprint:
        """Return the labels that all alerts about one fault share."""
        name = labels.get("alertname", "")
        if name in _LEADERLESS:
            name = alerts.QUORUM_LOST.name
        names = self._table.messages.subject_names.get(name, ())
        return fingerprint_of({"alertname": name} | {label: labels.get(label, "") for label in names})

    def _by_subject(self, listed: Iterable[ListedAlert]) -> dict[Fingerprint, list[ListedAlert]]:
        found = defaultdict(list)
        for alert in listed:
            found[self.subject_of(alert.labels)].append(alert)
        return found

    def _stamped(self, listed: Iterable[ListedAlert]) -> Iterator[tuple[ListedAlert, Stamped]]:
        messages = self._table.messages
        for alert in listed:
            if STAMP not in alert.annotations:
                continue
            try:
                stamped = read_stamp(alert, (messages.cluster, messages.region))
            except msgspec.MsgspecError as error:
                if fingerprint_of(alert.labels) not in self._unreadable:
                    log.warning("cannot take over an alert labels=%r error=%r", alert.labels, str(error))
                self._unreadable.add(fingerprint_of(alert.labels))
                continue
            if stamped is None or self.is_of_other_region(fingerprint_of(alert.labels)):
                continue
            if stamped.record.is_known and stamped.record.alert in messages.rules:
                yield alert, stamped

    def _has_external_labels(self, alert: ListedAlert) -> bool:
        """Another installation may watch a cluster of the same name. A label of the alert itself tells nothing."""
        messages = self._table.messages
        external = messages.external_labels
        return all(alert.labels.get(name) == external[name] for name in external.keys() - messages.own_labels)


def is_of_process(key: RecordKey) -> bool:
    """Return whether each `serve` has its own alert for *key*."""
    return not key.subject and key.alert in alerts.BY_NAME and alerts.BY_NAME[key.alert].is_own
