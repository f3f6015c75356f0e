"""Turns the outbox entries that releases 0.5.0 and 0.6.0 have stored into incidents. Pure."""

import hashlib
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence

import msgspec
from msgspec.structs import replace

from alert_rules.choices.settings import Severity
from alert_rules.queries.dialect import INCIDENT, TOGETHER
from compose.serve.incidents.incident import Incident, Member, Post, Told, cause_of, member_id
from compose.serve.incidents.table import KEY_PREFIX, shared_of
from telemetry.alerting.records import AlertRecord
from telemetry.alerting.stored import unpacked


class FormerEntry(msgspec.Struct, kw_only=True):
    """One alert. It waited, then fired from `announced_at`, and was resolved from `resolved_at`."""

    labels: dict[str, str]
    record: AlertRecord
    starts_at: float
    announced_at: float | None = None
    resolved_at: float | None = None
    is_owed: bool = False
    holders: dict[str, str] = {}


def incidents_of(
    entries: Sequence[FormerEntry],
    own_group: Callable[[AlertRecord], str],
    is_told: Callable[[FormerEntry], bool],
    *,
    has_posts: bool = False,
) -> Iterator[tuple[Incident, Told]]:
    """Yield each incident, and what was said of it. An entry that *is_told* was called down, and not yet over."""
    groups = defaultdict(list)
    for entry, record in zip(entries, unpacked([entry.record for entry in entries]), strict=True):
        is_for_team = entry.labels.get("audience") == "team"
        is_shared = TOGETHER in entry.labels and not is_for_team
        group = entry.labels.get(INCIDENT, "") if is_shared else own_group(record)
        groups[group, is_shared, is_for_team].append(replace(entry, record=record))
    for (group, is_shared, _), members in groups.items():
        first = members[0]
        identity = repr((group, first.starts_at))
        incident = Incident(
            key=KEY_PREFIX + hashlib.sha256(identity.encode()).hexdigest()[:24],
            group=group,
            shared=shared_of(first.record) if is_shared else None,
        )
        told = Told()
        for entry in sorted(members, key=lambda entry: entry.resolved_at is None):
            _add(incident, told, entry, is_told=is_told(entry))
            if has_posts and (entry.announced_at is not None or entry.resolved_at is not None):
                incident.posts.append(_post_of(entry))
        _add_named(incident, told)
        yield incident, told


def _add(incident: Incident, told: Told, entry: FormerEntry, *, is_told: bool) -> None:
    record, name = entry.record, member_id(entry.record)
    member = Member(
        record=record,
        is_page=entry.labels.get("severity") == Severity.CRITICAL.value,
        joined_at=record.opened_at,
        caused_by=cause_of(record),
        has_left=entry.resolved_at is not None and not is_told,
    )
    incident.members[name] = member
    told.over.pop(name, None)
    if is_told:
        told.down[name] = entry.announced_at or entry.starts_at
        told.first_at = min(told.down.values())
        told.is_page |= member.is_page
    elif entry.resolved_at is not None:
        told.over[name] = entry.resolved_at


def _add_named(incident: Incident, told: Told) -> None:
    """The first message has named some jobs whose alerts were waiting for an update."""
    details = incident.shared.details if incident.shared else None
    for name, member in incident.members.items() if details and told.down else ():
        if details and member.is_open and member.is_page == told.is_page and member.record.job in details.jobs:
            told.down.setdefault(name, told.first_at)


def _post_of(entry: FormerEntry) -> Post:
    return Post(
        labels=entry.labels,
        member=member_id(entry.record),
        starts_at=entry.starts_at,
        resolved_at=entry.resolved_at,
        is_owed=entry.is_owed,
        holders=entry.holders,
    )
