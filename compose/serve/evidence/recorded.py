"""The incidents of a region, open and ended, with their evidence and the jobs that were submitted just before."""

from bisect import bisect_left
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path

import msgspec
from msgspec.structs import replace

from compose.serve.evidence.exchanges import (
    EXCHANGES_MAX,
    StoredExchange,
    exchanges_about,
    incident_key,
    stored_exchange,
)
from compose.serve.evidence.server_logs import ServerLogs, log_opening_of
from compose.serve.evidence.snapshots import JobSnapshot, kept, opening_of
from compose.serve.evidence.tallies import AlertTally, RecordId, record_id, updated_tallies, with_planned
from compose.serve.incidents.sent import Exchange
from telemetry.alerting.causes import JobKey
from telemetry.alerting.records import AlertRecord, RecordKey, Subject
from telemetry.alerting.stored import former_details, packed, renamed_key, unpacked
from telemetry.changes.change import Change, ChangeKind
from telemetry.cluster.leadership import Sighting, with_sighting
from telemetry.nomad.masking import without_logins
from telemetry.shared.compiled import compiled
from telemetry.shared.formats import Format, stamp_in
from telemetry.shared.state_files import StateFile

KEPT_SECONDS = 30 * 86_400.0
KEPT_MAX = 10_000
"""The maximum number of resolved alerts to keep."""
BEFORE_SECONDS = 900.0
"""How long before an alert a change counts as "just before"."""
SERVER_LOGS_MAX = 500
"""The file is written whole. The server logs of one alert have up to 1 kB."""

Submission = tuple[float, JobKey]


class _StoredIncidents(msgspec.Struct, frozen=True):
    ended: list[AlertRecord] = []
    submissions: list[Submission] = []
    """From format 1. They stay as long as their incidents, and the history has the later changes."""
    snapshots: list[JobSnapshot] = []
    unreachable: AlertRecord | None = None
    server_logs: list[ServerLogs] = []
    leaders: list[Sighting] = []
    tallies: list[AlertTally] = []
    exchanges: list[StoredExchange] = []


def _decoded(content: bytes) -> _StoredIncidents:
    """Return the content of a file with all its details, whichever release wrote it."""
    if stamp_in(content).number == 1:
        content = without_logins(content)
    stored = msgspec.json.decode(content, type=compiled(_StoredIncidents))
    snapshots = [replace(each, details=each.details or former_details(each.cause)) for each in stored.snapshots]
    tallies = [replace(tally, record=_renamed_id(tally.record)) for tally in stored.tallies]
    exchanges = [replace(each, records=tuple(map(_renamed_id, each.records))) for each in stored.exchanges]
    return replace(stored, ended=unpacked(stored.ended), snapshots=snapshots, tallies=tallies, exchanges=exchanges)


def _renamed_id(stored: RecordId) -> RecordId:
    opened_at, alert, subject = stored
    key = renamed_key(RecordKey(alert, subject))
    return opened_at, key.alert, key.subject


def _answered_incidents(records: list[AlertRecord], exchanges: list[StoredExchange]) -> set[object]:
    answered = {record for exchange in exchanges if exchange.person for record in exchange.records}
    return {incident_key(record) for record in records if record_id(record) in answered}


@dataclass(frozen=True, slots=True)
class RecordedIncident:
    """The records that were notified together, the oldest first."""

    records: list[AlertRecord]

    @property
    def first(self) -> AlertRecord:
        """The record that opened it."""
        return self.records[0]

    @property
    def main(self) -> AlertRecord:
        """The record of the job that caused it, or else the first."""
        culprit = self.first.culprit
        return next((each for each in self.records if culprit and each.job == culprit), self.first)

    @property
    def ended_at(self) -> float:
        """When the incident ended; 0 while it is open."""
        ends = [record.ended_at for record in self.records]
        return max(ends) if all(ends) else 0.0


class IncidentHistory:
    """A region's incident history. One thread writes it, and any thread may read it."""

    def __init__(self, file: Path) -> None:
        self._file = StateFile(file, Format.INCIDENTS)
        self._stored = self._file.read(_decoded) or _StoredIncidents()
        self._written = self._stored

    def take(
        self,
        records: Iterable[AlertRecord],
        now: float,
        snapshots: Iterable[JobSnapshot] = (),
        *,
        keeps_logs: bool = False,
        server_logs: Iterable[ServerLogs] = (),
        leader: str | None = None,
        sent: Iterable[AlertRecord] = (),
        pools: Mapping[Subject, str] | None = None,
        exchanges: Iterable[Exchange] = (),
        quiet_until: Callable[[AlertRecord], float] | None = None,
    ) -> None:
        """Store the *records* that have resolved, new *snapshots* and *server_logs*, and a change of the *leader*.

        *leader* is "" if the region has none, and None if that is unknown. *sent* has a record for each new message,
        and *pools* has the node pool of each client. *exchanges* are the new messages and answers. *quiet_until*
        returns 0 for a record that no silence covers. Raises NotWritten.
        """
        known = [each for each in _merged(self._records, records) if not 0 < each.ended_at < now - KEPT_SECONDS]
        starts = [*(each.opened_at for each in known), now]

        def is_needed(at: float) -> bool:
            return starts[min(bisect_left(starts, at), len(starts) - 1)] - at <= BEFORE_SECONDS

        openings = set(map(log_opening_of, known))
        ended = [each for each in known if each.ended_at][-KEPT_MAX:]
        still_open = [each for each in known if not each.ended_at]
        kept_records = [*ended, *still_open]
        all_logs = [logs for logs in (*self._stored.server_logs, *server_logs) if logs.opening in openings]
        all_exchanges = [*self._stored.exchanges, *map(stored_exchange, exchanges)]
        tallies = updated_tallies(self._stored.tallies, kept_records, sent, pools or {})
        answered = _answered_incidents(still_open, all_exchanges)

        def is_silenced(record: AlertRecord) -> bool:
            """An answer to a page can be a silence too, but is no planned work."""
            if quiet_until is None or not record.job or incident_key(record) in answered:
                return False
            return bool(quiet_until(record))

        self._stored = _StoredIncidents(
            ended=ended,
            submissions=[each for each in self._stored.submissions if is_needed(each[0])],
            snapshots=kept((*self._stored.snapshots, *snapshots), known, keeps_logs=keeps_logs),
            unreachable=next((each for each in still_open if each.is_of_unreachable_region), None),
            server_logs=all_logs[-SERVER_LOGS_MAX:],
            leaders=with_sighting(self._stored.leaders, leader, now),
            tallies=with_planned(tallies, still_open, is_silenced, now),
            exchanges=exchanges_about(all_exchanges, set(map(record_id, kept_records)))[-EXCHANGES_MAX:],
        )
        if self._stored != self._written or not self._file.is_current:
            self._file.write(Format.INCIDENTS.encoded(replace(self._stored, ended=packed(self._stored.ended))))
            self._written = self._stored

    def incidents(self, records: Iterable[AlertRecord]) -> list[RecordedIncident]:
        """Return the past incidents and those of the present *records*, the newest first."""
        found: list[RecordedIncident] = []
        latest: dict[object, RecordedIncident] = {}
        for each in _merged(self._records, records):
            key = incident_key(each)
            if key not in latest or (not each.shared_incident and 0 < latest[key].ended_at < each.opened_at):
                latest[key] = RecordedIncident([])
                found.append(latest[key])
            latest[key].records.append(each)
        return found[::-1]

    def records_of(self, jobs: Collection[Subject], records: Iterable[AlertRecord]) -> list[AlertRecord]:
        """Return the past records of *jobs*, and theirs among the present *records*. The oldest is first."""
        stored = [record for record in self._records if record.job in jobs]
        return _merged(stored, (record for record in records if record.job in jobs))

    def before(self, at: float) -> list[Change]:
        """Return the stored submissions just before *at*, the newest first."""
        return [
            Change(at=submitted_at, kind=ChangeKind.VERSION, namespace=job[0], name=job[1], text="It was submitted")
            for submitted_at, job in reversed(self._stored.submissions)
            if 0 <= at - submitted_at <= BEFORE_SECONDS
        ]

    @property
    def snapshots(self) -> list[JobSnapshot]:
        """The stored snapshots, the oldest first."""
        return self._stored.snapshots

    @property
    def server_logs(self) -> list[ServerLogs]:
        """What the servers logged after the alerts about agents had opened, the oldest first."""
        return self._stored.server_logs

    @property
    def leaders(self) -> list[Sighting]:
        """The leaders that the region has had, the oldest first."""
        return self._stored.leaders

    @property
    def tallies(self) -> dict[RecordId, AlertTally]:
        """The tallies of the open and the stored records."""
        return {tally.record: tally for tally in self._stored.tallies}

    def exchanges(self, records: Iterable[AlertRecord], uncollected: Iterable[Exchange] = ()) -> list[StoredExchange]:
        """Return the messages and answers about *records*, the oldest first. *uncollected* are not stored yet."""
        exchanges = dict.fromkeys((*self._stored.exchanges, *map(stored_exchange, uncollected)))
        return exchanges_about(exchanges, set(map(record_id, records)))

    @property
    def unreachable(self) -> AlertRecord | None:
        """The open record of an unreachable region."""
        return self._stored.unreachable

    def evidence(self, records: Iterable[AlertRecord]) -> list[JobSnapshot]:
        """Return the snapshots that explain one of *records*, the oldest first."""
        wanted = {opening_of(each) for each in records}
        return [each for each in self._stored.snapshots if not wanted.isdisjoint(each.openings)]

    @property
    def _records(self) -> list[AlertRecord]:
        return [*self._stored.ended, *filter(None, [self._stored.unreachable])]


def _merged(stored: Iterable[AlertRecord], present: Iterable[AlertRecord]) -> list[AlertRecord]:
    """Return each record once, the oldest first."""
    known = {record_id(record): record for record in stored}
    # An ended record keeps the incident in which it was stored. After a restart, only this file knows that.
    settled = {key for key, record in known.items() if record.ended_at}
    known |= {record_id(record): record for record in present if not (record.ended_at and record_id(record) in settled)}
    return [record for key in sorted(known) if (record := known[key]).is_known]
