"""Exports the records of an alert store as `outrider_alert`. Times are Unix seconds.

Each evaluation renews the series of every open record, confirmed or not. The rules end an alert when an evaluation
leaves its series behind, so it keeps firing while the process is dead or cannot read Nomad.
"""

from collections.abc import Iterator

from msgspec.structs import replace

from telemetry.alerting.records import LABEL_BYTES_MAX, AlertRecord, Ending, Subject
from telemetry.alerting.store import AlertStore, state_samples
from telemetry.alerting.table import AlertTable, TableListener
from telemetry.catalogue.verdicts import ALERT
from telemetry.metrics.registry import Sampled
from telemetry.shared.commands import Place

UNPUBLISHED_SECONDS = 900.0
"""After this long, an end counts as published. OutriderBlind has paged by then."""
CLOSING_SECONDS = 300.0
"""How long an expired record keeps firing, so that the text about its expiry reaches Alertmanager before its end."""


class RelaySeries:
    """The adapter between *store* and the relay's rules. Create it before the first evaluation. Thread-safe."""

    def __init__(self, store: AlertStore) -> None:
        self._store = store
        self._of_tables = []
        with store.tables() as tables:
            for table in tables:
                table.listener = of_table = _TableSeries(table)
                self._of_tables.append(of_table)

    def samples(self, place: Place, now: float, linger_seconds: float) -> list[Sampled]:
        """Return the series of the records and of the store's state, which the rules compare.

        The commands in the texts go to *place*. An ended record stays for *linger_seconds*, for slow scrapers.
        """
        with self._store.tables() as tables:
            records = (each for of_table in self._of_tables for each in of_table.exported(now, linger_seconds))
            samples = [Sampled(ALERT, value, labels_of(self._as_shown(record), place)) for value, record in records]
            return [*samples, *state_samples(tables, self._store.thresholds, now)]

    def _as_shown(self, record: AlertRecord) -> AlertRecord:
        """Hide the other jobs of a shared incident from a team that may not see them."""
        if record.shared_incident and self._store.thresholds.is_private(record.definition, record.owner):
            return replace(record, shared_incident=None)
        return record


class _TableSeries(TableListener):
    """What Prometheus should see of one alert."""

    def __init__(self, table: AlertTable) -> None:
        self._table = table
        self._found_at: dict[Subject, int] = {}
        """The last evaluation that left each record firing."""
        self._expired = {subject for subject, record in table.ended.items() if record.ending is Ending.EXPIRED}
        """The subjects whose expired record is still exported."""
        self._unpublished = set(table.ended)
        """The subjects whose record has ended, or was learned, after the last complete evaluation."""

    def evaluated(self, now: float, stamp: int) -> None:
        """Renew the series. A complete evaluation lets Prometheus resolve the alerts of the ended records."""
        self._found_at |= dict.fromkeys((*self._table.open, *self._expired), stamp)
        if self._table.complete_at is not None:
            while self._unpublished:
                self._table.note_published(self._unpublished.pop(), now)

    def adopted(self, record: AlertRecord) -> None:
        """Export a peer's record only after an evaluation here."""
        self._found_at.pop(record.subject, None)

    def ended(self, record: AlertRecord, *, is_of_peer: bool) -> None:
        """Wait for the evaluation that publishes the end."""
        subject = record.subject
        self._unpublished.add(subject)
        if record.ending is Ending.EXPIRED:
            self._expired.add(subject)
        else:
            self._expired.discard(subject)
        if is_of_peer:
            self._found_at.pop(subject, None)
        elif record.job and record.ending is not Ending.EXPIRED:
            self._table.ended[subject] = replace(record, published_at=record.ended_at + UNPUBLISHED_SECONDS)

    def forgotten(self, subject: Subject) -> None:
        """Drop what was kept for the ended record."""
        self._expired.discard(subject)
        self._unpublished.discard(subject)
        if subject not in self._table.open:
            self._found_at.pop(subject, None)

    def exported(self, now: float, linger_seconds: float) -> Iterator[tuple[float, AlertRecord]]:
        """Yield each record to export, with its value.

        A restored record is exported only after an evaluation. Until then, the rules use its last sample in Prometheus.
        """
        table = self._table
        for subject, stamp in self._found_at.items():
            record = table.open.get(subject) or table.ended[subject]
            if not record.ended_at or (record.ending is not Ending.EXPIRED and now - stamp <= linger_seconds):
                yield stamp, record
        for subject in list(self._expired):
            record = table.ended[subject]
            if now - record.ended_at > CLOSING_SECONDS + linger_seconds:
                self._expired.remove(subject)
            elif subject not in table.open:
                yield from self._of_expired(record, now)

    def _of_expired(self, record: AlertRecord, now: float) -> Iterator[tuple[float, AlertRecord]]:
        if now - record.ended_at <= CLOSING_SECONDS:
            # The rule takes the cause from the series with the highest value.
            yield max(self._found_at.get(record.subject, 0), int(record.unknown_since)) + 0.5, record
        else:
            # No evaluation may ever come that leaves these series behind.
            yield -1, record
            yield -1, replace(record, ending=None)


def labels_of(record: AlertRecord, place: Place) -> tuple[str, ...]:
    """Return the values of the labels of `outrider_alert`. The commands in its text go to *place*."""
    incident = record.shared_incident
    title = record.title if record.definition.has_title else ""
    tail = incident.jobs if incident else title
    tail = tail and f"\t{tail}"
    text = record.text(place, LABEL_BYTES_MAX - len(tail.encode())) + tail
    cause = f"{record.stated_cause}\t{incident.jobs}" if incident else record.stated_cause
    return (
        record.alert,
        *record.subjects,
        record.incident,
        record.together,
        *record.owner,
        cause,
        record.argument,
        record.about,
        text,
    )
