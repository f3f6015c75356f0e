"""How a person answers the messages of one region. The web pages know only this, and not the way of sending."""

from collections.abc import Mapping
from typing import NamedTuple, Protocol

from compose.serve.answering.silences import LocalSilence
from compose.serve.incidents.incident import Acknowledgement, Incident
from compose.serve.incidents.notifications import NotifiedIncident
from telemetry.alerting.records import AlertRecord
from telemetry.watching.present import Present

QUIET_SECONDS = 3_600.0
LINK_SECONDS = 86_400.0
"""How long after its end an incident's link still works."""
LINKS_MAX = 500
"""The file is written whole. Beyond this number, the oldest links of ended incidents expire early."""
HAS_ENDED = "the incident has ended, so nothing was changed"


class NotAnswered(Exception):
    """An answer has had no effect, or will not survive a restart. The message says why, and what to do."""


class IncidentState(NamedTuple):
    """A notified incident as it is now. *quiet_until* is 0 unless silences cover all its open *records*.

    After its end, *records* are those of a relapse, which a silence may have kept from the person.
    """

    key: str
    notified: NotifiedIncident
    records: list[AlertRecord]
    quiet_until: float
    acknowledgement: Acknowledgement | None = None
    delays_end: bool = False
    """Whether a silence in Alertmanager would hold back its end."""
    obstacle: str = ""
    """Why it cannot be answered, or ""."""
    quiet_hours: tuple[LocalSilence, ...] = ()
    """The quiet hours that cover any of its *records*."""


class Answers(Protocol):
    """Thread-safe. Each method that changes something raises NotAnswered."""

    @property
    def has_signed_links(self) -> bool:
        """Whether the link in a message lets its reader answer."""

    @property
    def problem(self) -> str:
        """Why the silences and acknowledgements that it gives may be wrong, or ""."""

    def of_link(self, query: Mapping[str, str]) -> IncidentState | None:
        """Return the incident for which *query* was signed; None if the link is forged or has expired."""

    def of_key(self, key: str) -> IncidentState | None:
        """Return the incident with this *key*."""

    def of_record(self, record: AlertRecord) -> IncidentState | None:
        """Return the incident in which the open *record* was notified, if it was."""

    def quiet_until(self, record: AlertRecord) -> float:
        """Return until when *record* is silenced, or 0."""

    def acknowledge(self, key: str, person: str) -> None:
        """Stop the repeats of an incident's present outage, for a day at most."""

    def undo_acknowledgement(self, key: str, person: str) -> None:
        """Let an incident repeat again."""

    def quiet(self, key: str, person: str) -> None:
        """Silence an incident for the next hour."""

    def add(self, silence: LocalSilence) -> None:
        """Add the *silence* of a job, an agent or the region."""

    def end(self, silence_id: str, person: str) -> None:
        """End a silence now."""

    def silences(self) -> list[LocalSilence]:
        """Return the active silences, sorted by their end."""

    def now(self) -> float:
        """Return the time on the clock of the incidents."""


def in_force(acknowledgement: Acknowledgement | None, incident: Incident, present: Present) -> Acknowledgement | None:
    """Return *acknowledgement* if it covers the present outage of every member that is as severe as *incident*."""
    if acknowledgement is None:
        return None
    named = {name for told in incident.told.values() for name in told.down}
    down = [member for name, member in incident.members.items() if name in named and member.is_open]
    worst = [member for member in down if member.is_page] or down
    began_at = max((max(each.joined_at, present.outage_began_at(each.record)) for each in worst), default=0.0)
    return acknowledgement if acknowledgement.covers(began_at, present.now) else None
