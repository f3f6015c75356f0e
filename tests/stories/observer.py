"""Measures the simulated world after each change. Of the product, it reads only which jobs share an incident."""

from collections import defaultdict
from enum import Enum, auto

from tests.drill.judge.spans import Spans
from tests.stories.cluster import FLEET, FLEET_MINIMUM
from tests.stories.events import Kind
from tests.stories.people import name_of


class Fact(Enum):
    """What can be true of a job, of an agent or of the region. The events of the monitoring are facts too."""

    SERVES = auto()
    WANTED = auto()
    FAILS_CHECKS = auto()
    CRASHES = auto()
    """A task has failed, and waits for its restart."""
    HAS_FAULT = auto()
    """Its tasks or their clients are broken, or it has no allocation."""
    ON_DEAD_CLIENT = auto()
    ON_CUT_CLIENT = auto()
    """Nomad lists it as running on such a client."""
    ON_SLOW_CLIENT = auto()
    """Its task updates reach the servers late."""
    JOINED = auto()
    """It belongs to a shared incident that has been announced."""
    QUIET = auto()
    """Its incident has a quiet hour."""
    QUIET_FROM_START = auto()
    """It belonged to the incident when a person asked for that hour."""
    CLIENT_AWAY = auto()
    NO_LEADER = auto()
    NO_QUORUM = auto()
    SERVER_DOWN = auto()
    CLIENTS_AWAY = auto()
    """Two or more."""
    DOZEN_MARKED = auto()


class Observer:
    """Remembers when each fact was true. Its times are seconds of the story."""

    def __init__(self, cluster, monitoring, people):
        self._cluster, self._monitoring, self._people, self._region = cluster, monitoring, people, cluster.region
        self.began = self._region.now
        self._since = {}
        self._spans = defaultdict(list)

    @property
    def now(self):
        return self._region.now - self.began

    def look(self):
        """Return the facts that have changed."""
        facts = {
            *self._of_jobs(),
            *self._of_agents(),
            *self._of_incidents(),
            *+self._monitoring.active,
            *+self._people.active,
        }
        changed = facts ^ self._since.keys()
        for fact in changed:
            if fact in facts:
                self._since[fact] = self.now
            else:
                self._spans[fact].append((self._since.pop(fact), self.now))
        return changed

    def facts(self):
        """Return when each fact was true of each name."""
        ongoing = {fact: [(since, self.now)] for fact, since in self._since.items()}
        return {fact: Spans([*self._spans[fact], *ongoing.get(fact, ())]) for fact in {*self._spans, *ongoing}}

    def _of_incidents(self):
        for incident in self._monitoring.incidents():
            names = [name_of(member.record) for member in incident.members.values()]
            if incident.shared and incident.is_announced:
                yield from ((Fact.JOINED, name) for name in names)
            if any(incident.key in keys for keys, _ in self._people.quiet_hours):
                yield from ((Fact.QUIET, name) for name in names)
        for _, names in self._people.quiet_hours:
            yield from ((Fact.QUIET_FROM_START, name) for name in names)

    def _of_jobs(self):
        cluster = self._cluster
        live = defaultdict(list)
        for allocation in self._region.allocations.values():
            if allocation.is_live:
                live[allocation.job].append(allocation)
        for name, job in cluster.services.items():
            if name in cluster.released:
                continue
            yield Fact.WANTED, name
            running = [each for each in live[job] if each.runs and not each.is_canary]
            passing = [each for each in running if job.passes(each)]
            least = FLEET_MINIMUM if name == FLEET else 1
            if sum(each.client.is_up for each in passing) >= least:
                yield Fact.SERVES, name
            elif len(running) >= least > len(passing):
                yield Fact.FAILS_CHECKS, name
            # Limit 1: afterwards, Nomad's events prove only a time in which no allocation ran.
            if least == 1 and any(each.tasks["main"]["Restarts"] and not each.runs for each in live[job]):
                yield Fact.CRASHES, name
            away = [each.client for each in live[job] if not each.client.is_up]
            for client in away:
                yield Fact.ON_CUT_CLIENT if client.is_cut_off else Fact.ON_DEAD_CLIENT, name
            if any(cluster.lagging[each.client] for each in live[job]):
                yield Fact.ON_SLOW_CLIENT, name
            is_broken = cluster.faults[Kind.CHECKS_FAIL, name] or cluster.is_crashing(job)
            if away or is_broken or not live[job] or (least > 1 and len(passing) < least):
                yield Fact.HAS_FAULT, name

    def _of_agents(self):
        region = self._region
        dead = [server for server in region.servers if not server.is_up]
        yield from ((Fact.SERVER_DOWN, server.name) for server in dead)
        if region.leader is None:
            yield Fact.NO_LEADER, ""
        if 2 * len(dead) > len(region.servers):
            yield Fact.NO_QUORUM, ""
        away = [client for client in region.clients.values() if not client.is_up]
        yield from ((Fact.CLIENT_AWAY, client.name) for client in away)
        if len(away) >= 2:
            yield Fact.CLIENTS_AWAY, ""
        if sum(client.status == "down" for client in away) >= 12:
            yield Fact.DOZEN_MARKED, ""
