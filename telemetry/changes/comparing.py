"""Finds the changes that need no further request, by comparing the present with the marks."""

import math
from collections.abc import Iterable, Mapping
from typing import NamedTuple

import msgspec

from telemetry.changes.change import (
    OF_AGENTS,
    Change,
    ChangeKind,
    FoundChange,
    Marks,
    Origin,
    Subject,
    beginning_of,
    client_topic,
    job_topic,
    variable_topic,
)
from telemetry.changes.versions import quoted
from telemetry.jobs.offers import Offer
from telemetry.nomad.bodies import ListedClient
from telemetry.nomad.job_bodies import NANOSECONDS, Allocation, parent_of

UNSEEN_SECONDS = 120.0
"""After a longer pause between two comparisons, a change that Nomad does not date says that its time is unknown."""
_STOP_SECONDS = 60.0
"""How long after the end of a drain its last allocation may be seen to stop."""


class ListedVariable(msgspec.Struct, frozen=True, gc=False):
    """An entry of /v1/vars, which has no values."""

    Namespace: str
    Path: str
    CreateIndex: int = 0
    ModifyIndex: int = 0
    ModifyTime: int = 0
    Lock: dict[str, object] | None = None


class Eviction(NamedTuple):
    """An allocation that Nomad has preempted or migrated."""

    job: tuple[str, str]
    node_id: str
    node_name: str
    at: float
    preemptor: str

    @classmethod
    def of(cls, allocation: Allocation) -> Eviction | None:
        """Return None if the allocation is neither. Nomad dates the stop of a migration, but not its request."""
        transition = allocation.DesiredTransition
        is_migrated = allocation.DesiredStatus == "stop" and transition is not None and transition.Migrate
        if not (is_migrated or allocation.preempted_by):
            return None
        job, at = (allocation.Namespace, parent_of(allocation.JobID)), allocation.ModifyTime / NANOSECONDS
        return cls(job, allocation.NodeID, allocation.NodeName, at, allocation.preempted_by)


class Comparison:
    """The marks, and what was found since the last `take`. Times are those of the servers."""

    def __init__(self, marks: Marks) -> None:
        self.marks = marks
        self._found: list[FoundChange] = []
        self._new_marks: Marks = {}
        self._compared_at: dict[ChangeKind, float] = {}

    def take(self) -> tuple[list[FoundChange], Marks]:
        """Return the new changes and marks. An empty mark is to be deleted."""
        taken, self._found, self._new_marks = (self._found, self._new_marks), [], {}
        return taken

    def add(self, found: Iterable[FoundChange]) -> None:
        """Record changes that were found elsewhere."""
        self._found += found

    def mark(self, subject: Subject, mark: str) -> None:
        """Record the state of *subject*. An empty one forgets it."""
        if self.marks.get(subject, "") != mark:
            self._new_marks[subject] = self.marks[subject] = mark
        if not mark:
            self.marks.pop(subject, None)

    def marked(self, kind: ChangeKind) -> set[Subject]:
        """Return the subjects of one kind that have a mark."""
        return {subject for subject in self.marks if subject.kind is kind} - {beginning_of(kind)}

    def began_at(self, kind: ChangeKind) -> float:
        """Return when *kind* was first compared; infinity before that. What existed then is no change."""
        return float(self.marks.get(beginning_of(kind), math.inf))

    def compared(self, kind: ChangeKind, now: float) -> None:
        """End a comparison of *kind*."""
        self._compared_at[kind] = now
        self.mark(beginning_of(kind), self.marks.get(beginning_of(kind), str(now)))

    def add_undated(self, change: Change, compared_as: ChangeKind, *topics: Offer) -> None:
        """Record a change that has the time at which it was noticed."""
        if change.at - self._compared_at.get(compared_as, -math.inf) > UNSEEN_SECONDS:
            change = msgspec.structs.replace(change, text=f"{change.text}, at some time while Outrider did not watch")
        self._found.append(FoundChange(change, f"{change.kind.value} {change.at}", frozenset(topics)))

    def promotions(self, deployments: Mapping[tuple[str, str], str], now: float) -> None:
        """Compare the IDs of the promoted *deployments*, by job."""
        kind = ChangeKind.PROMOTION
        for job, deployment in deployments.items():
            subject = Subject(kind, *job)
            if self.marks.get(subject) != deployment and self.began_at(kind) < now:
                change = Change(at=now, kind=kind, namespace=job[0], name=job[1], text="Its canaries were promoted")
                self.add_undated(change, kind, job_topic(*job))
            self.mark(subject, deployment)
        self.compared(kind, now)

    def variables(self, listed: Iterable[ListedVariable]) -> set[Subject]:
        """Compare the *listed* variables, and return the known ones that are missing. Taking a lock is routine."""
        kind = ChangeKind.VARIABLE
        missing = self.marked(kind)
        for variable in listed:
            subject = Subject(kind, variable.Namespace, variable.Path)
            missing.discard(subject)
            mark, at = str(variable.ModifyIndex), variable.ModifyTime / NANOSECONDS
            if self.marks.get(subject) != mark and variable.Lock is None and at >= self.began_at(kind):
                text = "It was created" if variable.CreateIndex == variable.ModifyIndex else "It was changed"
                change = Change(at=at, kind=kind, namespace=subject.namespace, name=subject.name, text=text)
                self._found.append(FoundChange(change, f"{mark} {at}", frozenset({variable_topic(*subject[1:])})))
            self.mark(subject, mark if variable.Lock is None else "")
        return missing

    def deleted(self, variable: Subject, now: float) -> None:
        """Record that a *variable* is gone."""
        change = Change(
            at=now, kind=variable.kind, namespace=variable.namespace, name=variable.name, text="It was deleted"
        )
        self.add_undated(change, variable.kind, variable_topic(*variable[1:]))
        self.mark(variable, "")

    def servers(self, versions: Mapping[str, str], now: float) -> None:
        """Compare the *versions* of the servers, by name. A missing one keeps its mark: gossip can be incomplete."""
        for name, version in versions.items():
            self._agent(Subject(ChangeKind.SERVER, OF_AGENTS, name), name, version, now)
        self.compared(ChangeKind.SERVER, now)

    def clients(self, clients: Iterable[ListedClient], now: float) -> None:
        """Compare the versions and the drains of all *clients*."""
        gone = self.marked(ChangeKind.CLIENT) | self.marked(ChangeKind.DRAIN)
        for client in clients:
            agent, drain = (Subject(kind, OF_AGENTS, client.node_id) for kind in (ChangeKind.CLIENT, ChangeKind.DRAIN))
            gone -= {agent, drain}
            self._agent(agent, client.name, client.version, now, client_topic(client.node_id))
            if client.drain and self.marks.get(drain) != str(client.drain.start):
                self.mark(drain, str(client.drain.start))
                self._found.append(_drain(client, ChangeKind.DRAIN, (OF_AGENTS, client.name), "A drain began"))
        for subject in gone:
            self.mark(subject, "")
        self.compared(ChangeKind.CLIENT, now)

    def _agent(self, subject: Subject, name: str, version: str, now: float, *topics: Offer) -> None:
        before, version = self.marks.get(subject), quoted(version) or "unknown"
        if before != version and self.began_at(subject.kind) < now:
            text = f"It went from Nomad {before} to {version}" if before else f"It joined with Nomad {version}"
            change = Change(at=now, kind=subject.kind, namespace=OF_AGENTS, name=name, text=text)
            self.add_undated(change, subject.kind, *(topics if before else ()))
        self.mark(subject, version)

    def evicted(self, eviction: Eviction, client: ListedClient | None) -> bool:
        """Record an eviction from *client*. Return False if no known drain explains it, as after `nomad alloc stop`."""
        namespace, job = eviction.job
        name = quoted(eviction.node_name or eviction.node_id)
        if eviction.preemptor:
            text = f"A job with a higher priority preempted it on client {name}"
            change = Change(at=eviction.at, kind=ChangeKind.PREEMPTION, namespace=namespace, name=job, text=text)
            self._found.append(FoundChange(change, eviction.preemptor, frozenset({job_topic(namespace, job)})))
            return True
        if client is None or client.drain is None:
            return False
        if not client.drain.start <= eviction.at <= client.drain.end + _STOP_SECONDS:
            return False
        found = _drain(client, ChangeKind.MIGRATION, eviction.job, f"A drain took it off client {name}")
        self._found.append(found._replace(topics=frozenset({job_topic(namespace, job)})))
        return True


def _drain(client: ListedClient, kind: ChangeKind, subject: tuple[str, str], text: str) -> FoundChange:
    """Only a reader with `node:read` may see the message of a drain."""
    assert client.drain is not None
    origin = Origin(message=quoted(client.drain.message) if kind is ChangeKind.DRAIN else "")
    change = Change(at=client.drain.start, kind=kind, namespace=subject[0], name=subject[1], text=text, origin=origin)
    return FoundChange(change, f"{client.node_id} {client.drain.start}", frozenset())
