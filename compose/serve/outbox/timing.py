"""When the start and the end of an alert go to Alertmanager. Pure.

Alertmanager notifies whenever a group changes. So the changes of a shared incident are collected, and go out together.
"""

import math
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass

from alert_rules.alertmanager.routes import TEAM
from alert_rules.alerts import INHIBITING
from compose.serve.outbox.entries import OutboxEntry
from compose.serve.outbox.messages import Messages
from telemetry.alerting.alerts import JOB_DOWN, RETENTION_SECONDS
from telemetry.alerting.records import RecordKey, Subject

FIRST_MESSAGE_SECONDS = 1.5
"""Alerts that open this soon after the first one are in time for the first message. The route waits for 2 s."""
AGREED_SECONDS = 1.5
"""Two processes can open one incident under two numbers. Each reads the other every second, and the earlier one wins."""
EARLY_UPDATE_SECONDS = 30.0
"""The wait of an update with news. With the route's interval, it arrives within a minute."""
UPDATE_SECONDS = 300.0
"""The time between all other updates."""
NOTIFIED_SECONDS = 20.0
"""An alert fires for at least this long. Alertmanager drops one that ends before its group is next sent."""
SAVED_SECONDS = 10.0
"""The end of a record is stored within this time. After an earlier "resolved", a crash would let it page again."""
FALLBACK_SECONDS = 75.0
"""How long an end waits for that of the fall-back, which would notify as soon as it is no longer inhibited."""


@dataclass(frozen=True, slots=True, kw_only=True)
class OutboxSituation:
    """What the timing depends on, apart from the entries."""

    now: float
    open: Collection[RecordKey]
    """The records that this process or a peer has open."""
    down_jobs: Collection[Subject]
    outlasting_seconds: Mapping[str, float]
    is_paced: bool
    has_peer: bool
    """Whether another `serve` answers."""
    knows_jobs: bool
    """Whether this process knows the present state of the jobs. Until then, a group that had recovered may be down again."""
    has_fallback: Callable[[OutboxEntry], bool]
    """Whether the fall-back of an entry fires in Alertmanager."""
    is_muted: Callable[[OutboxEntry], bool]
    """Whether an entry is silenced or inhibited."""


def outlasting_seconds(messages: Messages, *, is_standalone: bool) -> dict[str, float]:
    """Return for how long each alert fires after its record has ended.

    An alert that inhibits alerts of Prometheus must last until Prometheus has seen the recovery too.
    """
    if is_standalone:
        # A rule on metrics keeps firing to bridge gaps in its series, which `serve` does not have.
        return {
            name: max(rule.keep_firing_seconds if rule.is_judged else 0.0, SAVED_SECONDS)
            for name, rule in messages.rules.items()
        }
    times = messages.settings.times
    lag = times.delay_seconds + times.scrape_interval_seconds + 2 * times.evaluation_interval_seconds
    return {
        name: max(rule.keep_firing_seconds, lag if name in INHIBITING else 0.0) for name, rule in messages.rules.items()
    }


def by_incident(entries: Iterable[OutboxEntry]) -> dict[str, list[OutboxEntry]]:
    """Group *entries* by their shared incident. Those without one are under ""."""
    incidents = defaultdict(list)
    for entry in entries:
        incidents[entry.incident].append(entry)
    return incidents


def due(entries: Iterable[OutboxEntry], situation: OutboxSituation) -> list[OutboxEntry]:
    """Return the waiting entries to announce now, and the firing entries to resolve now."""
    found = []
    for incident, members in by_incident(entries).items():
        changes = [entry for entry in members if _may_start(entry, situation) or _may_end(entry, situation)]
        if incident and changes:
            changes = _of_incident(members, changes, situation)
        found += changes
    return found


def last_message_at(members: Iterable[OutboxEntry]) -> float:
    """Return when an incident last changed in Alertmanager."""
    return max((entry.resolved_at or entry.announced_at or -math.inf for entry in members), default=-math.inf)


def first_message_at(members: Iterable[OutboxEntry]) -> float:
    """Return when an incident was announced."""
    return min((entry.announced_at for entry in members if entry.announced_at is not None), default=math.inf)


def _is_unchecked(entry: OutboxEntry, situation: OutboxSituation) -> bool:
    """Until this process knows the jobs, any group that recovered within the last day may be down again."""
    is_recent = _is_within(entry.record.ended_at, RETENTION_SECONDS, situation.now)
    return entry.is_recovered_group and is_recent and not situation.knows_jobs


def _may_be_down_again(entry: OutboxEntry, situation: OutboxSituation) -> bool:
    return entry.record.key in situation.open or _is_unchecked(entry, situation)


def _may_start(entry: OutboxEntry, situation: OutboxSituation) -> bool:
    """An entry that has ended while it waited is reported as over, which must still be true."""
    is_down_again = bool(entry.record.ended_at) and _may_be_down_again(entry, situation)
    shared = entry.record.shared_incident
    may_get_other_number = shared is not None and _is_within(shared.opened_at, AGREED_SECONDS, situation.now)
    return entry.is_waiting and not is_down_again and not (situation.has_peer and may_get_other_number)


def _may_end(entry: OutboxEntry, situation: OutboxSituation) -> bool:
    record = entry.record
    if not entry.is_firing or not record.ended_at:
        return False
    if entry.is_owed:
        return False
    if _may_be_down_again(entry, situation):
        return False  # A "resolved" must not arrive during the subject's next outage.
    if entry.incident and record.alert == JOB_DOWN.name and record.job in situation.down_jobs:
        return False  # An incident lists jobs, so a job stays in it while another of its groups is down.
    if _is_within(entry.announced_at or 0.0, NOTIFIED_SECONDS, situation.now):
        return False
    wait = situation.outlasting_seconds.get(record.alert, 0.0)
    if situation.has_fallback(entry):
        # The fall-back's own `keep_firing_for` begins only when Prometheus has seen the recovery.
        wait = max(FALLBACK_SECONDS, 2 * wait)
    return not _is_within(record.ended_at, wait, situation.now)


def _of_incident(
    members: Sequence[OutboxEntry], changes: list[OutboxEntry], situation: OutboxSituation
) -> list[OutboxEntry]:
    """Return the *changes* of a shared incident if a message is due."""
    ends = [entry for entry in changes if entry.is_firing]
    joins = [entry for entry in changes if entry.is_waiting and not entry.record.ended_at]
    staying = [entry for entry in members if entry.is_firing and not _may_end(entry, situation)]
    if _is_over(ends, staying + joins):
        is_culprit_down = any(entry.record.culprit in situation.down_jobs for entry in ends)
        return joins if is_culprit_down else changes
    if not situation.is_paced or _is_within(first_message_at(members), FIRST_MESSAGE_SECONDS, situation.now):
        return changes
    if _awaits_jobs(changes, staying, situation):
        return []
    wait = _wait_seconds(members, joins, situation)
    return [] if _is_within(last_message_at(members), wait, situation.now) else changes


def _is_over(ends: Sequence[OutboxEntry], remaining: Sequence[OutboxEntry]) -> bool:
    """Return whether *ends* take the last page, or the last alert, out of an incident."""
    ends_pages = any(entry.is_page for entry in ends) and not any(entry.is_page for entry in remaining)
    return ends_pages or not remaining


def _awaits_jobs(changes: Sequence[OutboxEntry], staying: Sequence[OutboxEntry], situation: OutboxSituation) -> bool:
    """Return whether an update has no new failure to report, and would list a recovered job as down."""
    only_ends = all(entry.is_firing for entry in changes)
    return only_ends and any(_is_unchecked(entry, situation) for entry in staying)


def _wait_seconds(members: Sequence[OutboxEntry], joins: Sequence[OutboxEntry], situation: OutboxSituation) -> float:
    """Return the time from an incident's last message to its next one."""
    if not joins:
        return UPDATE_SECONDS
    notified = [entry for entry in members if entry.is_firing and not situation.is_muted(entry)]
    is_first_page = any(entry.is_page for entry in joins) and not any(entry.is_page for entry in notified)
    if is_first_page or not notified:
        return 0.0
    announced = [entry for entry in members if not entry.is_waiting and not situation.is_muted(entry)]
    is_first_update = last_message_at(announced) - first_message_at(announced) <= FIRST_MESSAGE_SECONDS
    is_first_latecomer = any(map(_is_latecomer, joins)) and not any(map(_is_latecomer, announced))
    has_new_receivers = not set(map(_receivers, joins)) <= set(map(_receivers, notified))
    has_relapse = any(entry.is_relapse for entry in joins)
    if is_first_update or is_first_latecomer or has_new_receivers or has_relapse:
        return EARLY_UPDATE_SECONDS
    return UPDATE_SECONDS


def _is_latecomer(entry: OutboxEntry) -> bool:
    """Return whether *entry* is about a job that was not yet in trouble at its incident's first message."""
    record = entry.record
    shared = record.shared_incident
    if shared is None or not record.job:
        return False
    if shared.details is not None and shared.details.has_more_jobs:
        return record.opened_at - shared.opened_at > EARLY_UPDATE_SECONDS
    return not shared.names(record.job)


def _receivers(entry: OutboxEntry) -> tuple[bool, str]:
    """Return what the routes choose an entry's receivers by."""
    reaches_team = len(entry.audiences) > 1
    return entry.is_page, entry.labels.get(TEAM, "") if reaches_team else ""


def _is_within(start: float, seconds: float, now: float) -> bool:
    """A clock that is set far back must not make a wait longer."""
    return abs(now - start) < seconds
