"""Merges a running peer's state into the stored one. The peer's is newer, but the peer may have started empty. Pure."""

from msgspec.structs import replace

from telemetry.alerting.store import AlertStore
from telemetry.cluster.known_clients import KnownClient
from telemetry.jobs.family_memory import joined_ids
from telemetry.jobs.outcomes import StoredExpectation
from telemetry.jobs.policies.page import GroupState
from telemetry.jobs.runs import StoredRuns
from telemetry.jobs.stored_groups import StoredGroup
from telemetry.watching.state.saved_state import SavedState


def merged(mine: SavedState, theirs: SavedState) -> SavedState:
    """Return what both know. Nothing is dropped only because the peer lacks it."""
    alert_store = AlertStore(mine.records)
    alert_store.learn(theirs.records, 0.0)
    groups, runs = {each.key: each for each in mine.groups}, {each.key: each for each in mine.runs}
    for key in groups.keys() - {each.key for each in theirs.groups}:
        # The peer has watched this group serve. So it knows whether it was purged, which Nomad soon forgets.
        if theirs.groups and 0 < theirs.started_at < groups[key].status.served_from:
            del groups[key]
    groups |= {each.key: _group(groups.get(each.key), each) for each in theirs.groups}
    runs |= {each.key: _runs(runs.get(each.key), each) for each in theirs.runs}
    drivers = {node: tuple(sorted({*each, *mine.drivers.get(node, ())})) for node, each in theirs.drivers.items()}
    return SavedState(
        alert_store.records(),
        list(groups.values()),
        mine.servers | theirs.servers,
        mine.clients | {node: _client(mine.clients.get(node), each) for node, each in theirs.clients.items()},
        theirs.client_addresses or mine.client_addresses,
        vanished=list({each.key: each for each in (*mine.vanished, *theirs.vanished)}.values()),
        drivers=mine.drivers | drivers,
        runs=list(runs.values()),
        consul_clients=sorted({*mine.consul_clients, *theirs.consul_clients}),
        signing_keys=theirs.signing_keys or mine.signing_keys,
        term=theirs.term or mine.term,
        pending=list({(each.alert, each.subject): each for each in (*mine.pending, *theirs.pending)}.values()),
    )


def _group(mine: StoredGroup | None, theirs: StoredGroup) -> StoredGroup:
    if mine is None or theirs.floor > max(mine.index, mine.floor):
        return theirs  # The group has been stopped or recreated.
    has_seen_recovery = theirs.status.recovered_at > mine.status.since
    knows_less = theirs.status.state is GroupState.STARTING or (
        mine.status.state.is_paged and not (theirs.status.state.is_paged or has_seen_recovery)
    )
    better = mine if knows_less else theirs
    return replace(
        better,
        passed=tuple(sorted({*mine.passed, *theirs.passed})),
        failed=theirs.failed or mine.failed,
        failed_on=tuple(
            sorted({each for one in (mine, theirs) if one.index == better.index for each in one.failed_on})
        ),
        reported_at=max(mine.reported_at, theirs.reported_at),
    )


def _runs(mine: StoredRuns | None, theirs: StoredRuns) -> StoredRuns:
    if mine is None:
        return theirs
    if mine.vanished_at:
        return replace(theirs, expected=_expected(mine, theirs))
    results = {each.started_at: each for each in (*mine.results, *theirs.results)}
    log = mine.log.joined(theirs.log) if mine.log and theirs.log else theirs.log or mine.log
    family = theirs.family or mine.family
    if mine.family and theirs.family:
        family = replace(theirs.family, created=joined_ids(mine.family.created, theirs.family.created))
    expected = _expected(mine, theirs)
    return replace(theirs, results=tuple(sorted(results.values())), log=log, family=family, expected=expected)


def _expected(mine: StoredRuns, theirs: StoredRuns) -> StoredExpectation | None:
    """The next evaluation ends an expectation that the job no longer has."""
    if mine.expected and theirs.expected:
        return mine.expected.joined(theirs.expected)
    return theirs.expected or mine.expected


def _client(mine: KnownClient | None, theirs: KnownClient) -> KnownClient:
    if mine is None:
        return theirs
    knows_less = theirs.lost_at == 0 or mine.is_unreachable
    return replace(mine if knows_less else theirs, joined_at=min(mine.joined_at, theirs.joined_at))
