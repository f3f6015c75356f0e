"""Finds the losses of many clients and of zones, from what the drill killed and what Nomad listed.

As for jobs, the record is read twice: a *certain* loss must page, and a *possible* one may.
"""

import math
from collections.abc import Sequence
from dataclasses import dataclass
from functools import reduce
from itertools import pairwise
from operator import and_

from msgspec.structs import replace

from tests.drill.judge.allowances import MARGIN, RECOVERY
from tests.drill.judge.spans import Spans, union
from tests.drill.randomized.record import NO_QUORUM, WITH_LEADER, Host, Kind, Listing, Record
from tests.drill.randomized.truth import Sight, during, surely_during

_MANY = 2
_SHARE = 0.2
_ONE_OUTAGE = 600.0
_YOUNGER = 10.0
_REPLACED_AHEAD = 300.0
"""The promise's limits.

_MANY and _SHARE define "many clients". Losses at most _ONE_OUTAGE apart are one outage. A replacement is at least
_YOUNGER seconds newer than the lost client, and may register up to _REPLACED_AHEAD before the loss.
"""
_HEARTBEAT = 30.0
"""A client is lost up to this long before Nomad lists it as down."""
_FAILOVER_TTL = 300.0
_FORGOTTEN = 3_600.0
"""The alert about a client that Nomad no longer lists expires after this time."""
_SEEN = 10.0
"""`serve` reads the clients within this time."""
_SAME_LIST = 0.5
_KILLED = (Kind.SERVER_KILLED, Kind.CLIENT_KILLED)


@dataclass(frozen=True, slots=True)
class _Loss:
    client: str
    start: float
    end: float


class ManyClients:
    """Finds when too many clients were missing. With *is_certain*, doubtful losses do not count."""

    def __init__(self, record: Record, *, is_certain: bool) -> None:
        record = _with_unlisted_losses(record, is_certain=is_certain)
        self._record = replace(record, listings=with_collected(record, is_certain=is_certain))
        self._is_certain = is_certain
        self._joined: dict[str, float] = {}
        for listing in sorted(record.listings, key=lambda listing: listing.start):
            # A purged client that returns registers again, and may look like a new one.
            is_new = not any(each.client == listing.client and each.end == listing.start for each in record.listings)
            if listing.client not in self._joined or (is_new and is_certain):
                self._joined[listing.client] = listing.start
        self._losses = sorted((loss for name in self._joined for loss in self._of(name)), key=lambda loss: loss.start)

    def spans(self) -> Spans:
        """Return the times in which the missing clients reach the threshold."""
        edges = sorted({edge for listing in self._record.listings for edge in (listing.start, listing.end)})
        return Spans((start, end) for start, end in pairwise(edges) if self._is_many(start))

    def _of(self, client: str) -> list[_Loss]:
        states = {"down"} if self._is_certain else {"down", "disconnected"}
        own = (each for each in self._record.listings if each.client == client)
        down = Spans((each.start, each.end) for each in own if each.status in states and each.is_eligible)
        return [_Loss(client, start, end) for start, end in down if start > self._record.watched]

    def _is_many(self, time: float) -> bool:
        listed = [each for each in self._record.listings if each.start <= time < each.end]
        ready = [each for each in listed if each.status == "ready"]
        missing = self._unreplaced([loss for loss in self._losses if loss.start <= time < loss.end], ready, time)
        most = chain = min(len(missing), 1)
        apart = _ONE_OUTAGE + (-_HEARTBEAT if self._is_certain else _HEARTBEAT)
        for before, loss in pairwise(missing):
            chain = chain + 1 if loss.start - before.start <= apart else 1
            most = max(most, chain)
        whole = len(listed) if self._is_certain else most + sum(each.is_eligible for each in ready)
        return most >= _MANY and most / whole >= _SHARE

    def _unreplaced(self, losses: Sequence[_Loss], ready: Sequence[Listing], time: float) -> list[_Loss]:
        """Match each loss with the oldest client that can replace it, and return the unmatched losses."""
        free = sorted(self._joined[each.client] for each in ready)
        # Match forgotten clients first, because a new client may already be the replacement for one of them.
        gone = [] if self._is_certain else self._gone(time)
        missing = []
        for loss in (*gone, *losses):
            if fitting := [joined for joined in free if self._replaces(joined, loss)]:
                free.remove(fitting[0])
            elif loss in losses:
                missing.append(loss)
        return missing

    def _gone(self, time: float) -> list[_Loss]:
        """Return the losses of clients that Outrider has forgotten by *time*."""
        listed = {each.client for each in self._record.listings if each.start <= time < each.end}
        last = {loss.client: loss for loss in self._losses if loss.end <= time}
        return [loss for name, loss in last.items() if name not in listed]

    def _replaces(self, joined: float, loss: _Loss) -> bool:
        younger = _YOUNGER + (-MARGIN if self._is_certain else MARGIN)
        ahead = _REPLACED_AHEAD + (_HEARTBEAT if self._is_certain else -MARGIN)
        first = min(each.start for each in self._record.listings if each.client == loss.client)
        return joined >= first + younger and joined >= loss.start - ahead


def joins(record: Record) -> list[float]:
    """Return when clients registered while the monitoring ran, including those that Nomad had collected."""
    ends = {(each.client, each.end) for each in record.listings}
    return [
        each.start for each in record.listings if each.start > record.watched and (each.client, each.start) not in ends
    ]


def with_collected(record: Record, *, is_certain: bool) -> tuple[Listing, ...]:
    """Return the listings, with each client that Nomad collected or purged still down, until it returns or expires.

    Outrider may not have seen a client's last state. Then it is not certain, and the state before it is possible.
    """
    unseen, listings = Sight(record).unseen, list(record.listings)
    for last in (each for each in record.listings if each.status == "down"):
        starts = (each.start for each in record.listings if each.client == last.client and each.start >= last.end)
        # Any new client may be its replacement, and that stays true if the new client is lost too.
        replaced = [at for at in joins(record) if is_certain and at > last.start - _REPLACED_AHEAD - _HEARTBEAT]
        end = min([*starts, *replaced, record.seconds, last.end + _FORGOTTEN])
        is_seen = unseen.after(last.start, _SEEN) <= last.end
        if end > last.end + _SAME_LIST and (is_seen or not is_certain):
            listings.append(Listing(last.client, "down", last.end, end, last.is_eligible or not is_seen))
    return tuple(listings)


def _with_unlisted_losses(record: Record, *, is_certain: bool) -> Record:
    """Return the record with dead clients marked as down, even while a new leader still listed them as ready."""
    elections = during(record, Kind.LEADER_KILLED, Kind.SERVER_KILLED, *NO_QUORUM).moved(0, _FAILOVER_TTL)
    together = Spans((act.made + _HEARTBEAT, act.ended) for act in record.acts if act.part == WITH_LEADER)
    absent, listings = {host.name: _absent(record, host) for host in record.hosts}, []
    for each in record.listings:
        if is_certain:
            dead = surely_during(record, Kind.CLIENT_KILLED, target=each.client) & together
        else:
            dead = during(record, Kind.CLIENT_KILLED, Kind.CLIENT_PAUSED, target=each.client)
            dead = (dead | absent.get(each.client, Spans())) & elections
        listed = Spans([(each.start, each.end)])
        listings += [replace(each, start=start, end=end) for start, end in listed - dead]
        listings += [replace(each, start=start, end=end, status="down") for start, end in listed & dead]
    return replace(record, listings=listings)


def zones_down(record: Record, *, is_certain: bool) -> Spans:
    """Return when all servers and all clients of any zone were dead."""
    found = []
    for zone in {host.zone for host in record.hosts}:
        hosts = [host for host in record.hosts if host.zone == zone]
        dead = {host: _dead(record, host, is_certain=is_certain) for host in hosts}
        if any(host.is_server for host in hosts):
            a_client = union(spans for host, spans in dead.items() if not host.is_server)
            found.append(reduce(and_, (spans | _absent(record, host) for host, spans in dead.items()), a_client))
    return union(found)


def _dead(record: Record, host: Host, *, is_certain: bool) -> Spans:
    if is_certain:
        return surely_during(record, *_KILLED, target=host.name)
    # A client that Nomad has lost is indistinguishable from a dead client.
    lost = Spans(
        (each.start, each.end) for each in record.listings if each.client == host.name and each.status != "ready"
    )
    return during(record, *_KILLED, Kind.CLIENT_PAUSED, target=host.name).moved(0, RECOVERY) | lost


def _absent(record: Record, host: Host) -> Spans:
    """Return when a client had not joined yet, or was terminated."""
    if host.is_server:
        return Spans()
    joined = min((each.start for each in record.listings if each.client == host.name), default=math.inf)
    ends = (act.made for act in record.acts if act.kind is Kind.CLIENT_TERMINATED and act.target == host.name)
    return Spans([(0.0, joined), (min(ends, default=math.inf), math.inf)])
