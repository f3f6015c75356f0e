"""Measures the simulated world after each change. It reads nothing of the product."""

from collections import defaultdict
from enum import Enum, auto

from tests.drill.judge.spans import Spans, union
from tests.stories.events import Kind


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
    NO_LEADER = auto()
    NO_QUORUM = auto()
    SERVER_DOWN = auto()
    CLIENTS_AWAY = auto()
    """Two or more."""
    DOZEN_MARKED = auto()


class Observer:
    """Remembers when each fact was true. Its times are seconds of the story."""

    def __init__(self, cluster, monitoring):
        self._cluster, self._monitoring, self._region = cluster, monitoring, cluster.region
        self.began = self._region.now
        self._since = {}
        self._spans = defaultdict(list)

    @property
    def now(self):
        return self._region.now - self.began

    def look(self):
        """Return the facts that have changed."""
        facts = {*self._of_jobs(), *self._of_agents(), *(+self._monitoring.active)}
        changed = facts ^ self._since.keys()
        for fact in changed:
            if fact in facts:
                self._since[fact] = self.now
            else:
                self._spans[fact].append((self._since.pop(fact), self.now))
        return changed

    def when(self, fact, name=None):
        """Return when *fact* was true of *name*, or of anything."""
        keys = [key for key in {*self._spans, *self._since} if key[0] is fact and name in {None, key[1]}]
        ongoing = Spans((self._since[key], self.now) for key in keys if key in self._since)
        return ongoing | union(Spans(self._spans[key]) for key in keys)

    def names(self, fact):
        return sorted({name for kind, name in (*self._spans, *self._since) if kind is fact})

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
            if any(each.client.is_up for each in passing):
                yield Fact.SERVES, name
            elif running and not passing:
                yield Fact.FAILS_CHECKS, name
            if any(each.tasks["main"]["Restarts"] and not each.runs for each in live[job]):
                yield Fact.CRASHES, name
            away = [each.client for each in live[job] if not each.client.is_up]
            for client in away:
                yield Fact.ON_CUT_CLIENT if client.is_cut_off else Fact.ON_DEAD_CLIENT, name
            is_broken = cluster.faults[Kind.CHECKS_FAIL, name] or cluster.is_crashing(job)
            if away or is_broken or not live[job]:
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
        if len(away) >= 2:
            yield Fact.CLIENTS_AWAY, ""
        if sum(client.status == "down" for client in away) >= 12:
            yield Fact.DOZEN_MARKED, ""
