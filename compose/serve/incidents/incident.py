"""An incident as it is stored: its members, its answers, and its messages or alerts. Times are Unix seconds."""

from functools import cached_property

import msgspec

from compose.alertmanager_api.grouping import Fingerprint, fingerprint_of
from telemetry.alerting.alerts import AT_RISK
from telemetry.alerting.records import AlertRecord, SharedIncident, Subject

ACKNOWLEDGED_SECONDS = 86_400.0

MemberId = str


def member_id(record: AlertRecord) -> MemberId:
    """Return the same text for all records about one subject. No name in Nomad has a null character."""
    return "\0".join((record.alert, *record.subject))


def cause_of(record: AlertRecord) -> Subject:
    """Return the other job, or the servers, whose silence covers *record* too."""
    if record.alert == AT_RISK.name:
        return record.evidence.names
    caused_by = record.details.caused_by if record.details else ()
    return () if caused_by == record.job else caused_by


class Member(msgspec.Struct, kw_only=True, omit_defaults=True):
    """A subject of an incident. It stays until a message has called it over, whatever records it gets meanwhile."""

    record: AlertRecord
    """Its latest record."""
    is_page: bool = False
    joined_at: float = 0.0
    caused_by: Subject = ()
    """The `cause_of` its record, until that cause is over."""
    is_relapse: bool = False
    """Whether the incident has called an earlier outage of it over."""
    has_left: bool = False
    """Whether a message has called it over, or none is going to name it. Its next outage is news."""
    is_muted: bool = False
    """Whether it is silenced, inhibited or held back. If it recovers meanwhile, it leaves without a first message."""
    unmuted_at: float = 0.0

    @property
    def is_open(self) -> bool:
        """Whether it has an open record in the alert store."""
        return not self.record.ended_at

    def mute(self, now: float, *, is_muted: bool) -> None:
        """Note whether it is muted *now*."""
        if self.is_muted and not is_muted:
            self.unmuted_at = now
        # After the clock is set back, no message would count as later, and the end of the mute would page again and again.
        self.unmuted_at = min(self.unmuted_at, now)
        self.is_muted = is_muted


class Unconfirmed(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Messages that may not have arrived. A copy has what they had, as far as that is still true."""

    copies: int = 1
    is_loud: bool = False
    over: tuple[MemberId, ...] = ()
    reminder: str = ""
    """The name of the `Reminder`, if they had no other news."""


class Told(msgspec.Struct, kw_only=True, omit_defaults=True):
    """What one service of `--notify` knows of an incident: when it was told that each member is *down* or *over*."""

    down: dict[MemberId, float] = {}
    over: dict[MemberId, float] = {}
    left_out: frozenset[MemberId] = frozenset()
    """The part of *down* that the last message has not named, because its health was unknown."""
    first_at: float = 0.0
    is_page: bool = False
    is_late: bool = False
    """Whether the message about *down* has said that the outage is already over."""
    keys: tuple[str, ...] = ()
    """A pager has one incident for each key. A message updates the last one, and an end closes all."""
    sent_at: float = 0.0
    reminded_at: float = 0.0
    """When the wait for the next repeat began."""
    repeats: int = 0
    run: str = ""
    """The last failed run that was reported."""
    runs: int = 0
    run_causes: tuple[str, ...] = ()
    unconfirmed: Unconfirmed | None = None
    owed_over: tuple[MemberId, ...] = ()
    """Only an unconfirmed message has called these over, and the later ones could not. The next one that can, does."""
    is_doubted: bool = False
    """Whether an earlier process may have sent an end without storing that."""

    @property
    def changed_at(self) -> float:
        """When the last message with news was sent."""
        return max((*self.down.values(), *self.over.values()), default=0.0)

    def last_called_down(self, name: MemberId) -> float:
        """Return when a message has last named a member that is *down*; 0 for any other."""
        is_named = name in self.down and name not in self.left_out
        return self.changed_at if is_named else self.down.get(name, 0.0)


class Post(msgspec.Struct, kw_only=True, omit_defaults=True, dict=True):
    """One alert in Alertmanager. Its labels never change, because Alertmanager would report it as resolved."""

    labels: dict[str, str]
    member: MemberId
    starts_at: float
    posted_at: float = 0.0
    """When it became news: at its first post, or at the end of a mute that had covered it from then."""
    resolved_at: float | None = None
    is_owed: bool = False
    """Whether no Alertmanager has had it for long enough to notify."""
    is_late: bool = False
    """Whether an Alertmanager has got it as firing after its end. Its message says that the outage is over."""
    is_unheard: bool = False
    """Whether it has been silenced or inhibited from its start, or a later alert has taken its place. Nobody needs its end."""
    muted_since: float = 0.0
    holders: dict[str, str] = {}
    """The Alertmanagers that need its end, each with the start time of the process that has had it as firing."""
    may_end_at: dict[str, float] = {}
    """When each of these processes has had it for long enough to notify."""
    end_sent_at: dict[str, float] = {}
    receipts: dict[str, str] = {}
    """For each Alertmanager that has sent its page, the ID of a receipt. `alertmanager/receipts.py` explains it."""
    end_notified_by: frozenset[str] = frozenset()
    """The Alertmanagers that have had its end for long enough to notify."""

    @cached_property
    def fingerprint(self) -> Fingerprint:
        """Its identity in Alertmanager."""
        return fingerprint_of(self.labels)

    @property
    def is_firing(self) -> bool:
        """Whether it should fire."""
        return self.resolved_at is None


class Acknowledgement(msgspec.Struct, frozen=True):
    """A person's answer to an incident."""

    at: float
    person: str

    def covers(self, outage_began_at: float, now: float) -> bool:
        """Return whether it applies *now* to an outage that began at that time."""
        return outage_began_at <= self.at and abs(now - self.at) < ACKNOWLEDGED_SECONDS


class Incident(msgspec.Struct, kw_only=True, omit_defaults=True):
    """The alerts that are notified together, from the first record until everybody has the end."""

    key: str
    group: str
    """A record with this group joins the incident, unless that is over."""
    shared: SharedIncident | None = None
    """The cause and the labels of an incident that several jobs can join."""
    members: dict[MemberId, Member] = {}
    told: dict[str, Told] = {}
    """With `--notify`: by the ID of the service."""
    posts: list[Post] = []
    """With Alertmanager."""
    acknowledgement: Acknowledgement | None = None
    was_attempted: bool = False
    """Whether a message was on its way, even if nobody has confirmed it."""

    @property
    def is_over(self) -> bool:
        """Whether all its members have left."""
        return all(member.has_left for member in self.members.values())

    @property
    def is_announced(self) -> bool:
        """Whether anybody may have got a message."""
        return self.was_attempted or any(told.first_at for told in self.told.values())

    def forget(self, name: MemberId) -> None:
        """Make a member news to every service."""
        for told in self.told.values():
            told.down.pop(name, None)
            told.over.pop(name, None)

    def as_labelled(self, record: AlertRecord) -> AlertRecord:
        """Return *record* with the labels of this incident. The alert store may have counted it to another one."""
        return record.in_shared_incident(self.shared) if self.shared else record
