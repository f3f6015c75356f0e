"""The busy cluster of the stories, and what the events do to it.

Each action is a generator that yields the seconds until its next step. Actions overlap freely.
"""

import math
from collections import Counter
from random import Random

from tests.stories.events import Kind
from tests.telemetry.recovery.allocations import CRASH_SECONDS
from tests.telemetry.recovery.drains import Drainer
from tests.telemetry.recovery.installations import TEAM
from tests.telemetry.recovery.jobs import Job, always
from tests.telemetry.recovery.region import ELECTION_SECONDS, ZONES

NAMESPACE = "shop"
DEPENDANTS = ("api", "cart", "worker")
"""They need `db`, which has the only client of its pool."""
CACHING = ("admin", "billing")
"""They need `db` too, but outlast a short outage."""
ON_EDGE = ("gate", "mail", "search", "wiki")
"""They share the only client of their pool."""
ON_SPOT = ("encoder", "render", "resizer")
OTHERS = (*CACHING, "proxy", "web")
DRAINED = "store"
FLEET, FLEET_COUNT, FLEET_MINIMUM = "fleet", 4, 3
"""A job with `min_serving`. Only the stories that name it have it."""
WITH_CHECKS = ("db", "api", "gate", "mail", "admin", "web", "render", DRAINED)
OF_TEAM = ("db", "api", "gate", "admin", "web", "render")
SPOT_CLIENTS = tuple(f"spot-{number}" for number in range(1, 13))
RECONNECT_SECONDS = (4.0, 13.0)
"""After an election, a client reports again within this time. It retries every 5 to 10 s."""
HEARTBEATS_APART_SECONDS = 1.0
"""Nomad marks the clients of one outage one by one."""
LAG_SECONDS = 60.0
_TEMPLATE = "Template with change_mode restart re-rendered"


class Cluster:
    """*services* has each job whose truth is measured. *faults* counts the events that break a job, by kind and name."""

    def __init__(self, region):
        self.region = region
        self.services = {}
        self.faults = Counter()
        self.replaced = []
        """The job, the time and the grace period of each replacement on purpose."""
        self.restarted = []
        """Each job and time at which a template has restarted a task."""
        self.promoted = []
        """The job and the time of each promotion."""
        self.scaled_in = []
        """Each job and time at which a lower count has stopped some of its allocations."""
        self.released = set()
        """The jobs that a person has stopped or purged, or scaled to zero."""
        self.forgotten = set()
        """The jobs that a restored snapshot has lacked."""
        self.lagging = Counter()
        """The clients whose task updates are late, or still on their way."""
        self._absences = Counter()
        self._has_snapshot = False
        """While a restore is due, no other job changes, because the simulation could not undo that."""
        self._build()

    def _build(self):
        region = self.region
        region.drop(region.jobs["default", "bystander"])
        region.join("store-1", "store")
        region.join("edge-1", "edge", "b")
        for number, name in enumerate(SPOT_CLIENTS):
            region.join(name, "spot", ZONES[number % len(ZONES)])
        for number in range(4):
            region.join(f"rack-{number + 1}", "rack", ZONES[number % len(ZONES)])
        self._service("db", pool="store").submit()
        self._service(DRAINED, pool="rack", count=2).submit()
        for pool, names in (("default", (*DEPENDANTS, *OTHERS)), ("edge", ON_EDGE), ("spot", ON_SPOT)):
            for number, name in enumerate(names):
                needs = "db" if name in {*DEPENDANTS, *CACHING} else ""
                self._service(name, pool=pool, first_client=number, needs=needs).submit()
        self._thumbnail = Job(region, "thumbnail", "batch", pool="spot", is_parameterized=True, restarts=0).submit()

    def add_fleet(self):
        meta = {"outrider_min_serving": str(FLEET_MINIMUM)}
        job = self._service(FLEET, count=FLEET_COUNT)
        job.crashes = lambda allocation: bool(self.faults[Kind.HALF_CRASH, FLEET] and allocation.slot % 2)
        job.passes = lambda allocation: not (self.faults[Kind.HALF_FAIL_CHECKS, FLEET] and allocation.slot % 2)
        job.submit(meta=meta, provider="nomad")

    def _service(self, name, **fields):
        provider = "nomad" if name in WITH_CHECKS else ""
        meta = {"outrider_team": TEAM} if name in OF_TEAM else {}
        job = Job(self.region, name, provider=provider, meta=meta, restarts=math.inf, restart_seconds=12.0, **fields)
        job.crashes = lambda _: self.is_crashing(job)
        job.passes = lambda _: not self.faults[Kind.CHECKS_FAIL, name]
        self.services[name] = job
        return job

    def is_crashing(self, job):
        return bool(self.faults[Kind.CRASH, job.name]) or (job.name in DEPENDANTS and not self._serves(job.needs))

    def _serves(self, name):
        return any(each.passes and each.client.is_up for each in self.services[name].live())

    def crash_broken_tasks(self, job):
        for allocation in job.live():
            if allocation.client.is_up and job.crashes(allocation):
                allocation.crash()

    def actions(self):
        return {
            Kind.CRASH: self._fault,
            Kind.CHECKS_FAIL: self._fault,
            Kind.HALF_CRASH: self._fault,
            Kind.HALF_FAIL_CHECKS: self._fault,
            Kind.TOO_LOW_A_COUNT: self._scale_below_minimum,
            Kind.BROKEN_DRAIN: self._drain,
            Kind.DRAIN: self._drain,
            Kind.RESTORE: self._restore,
            Kind.CLIENTS_DIE: self._lose_clients,
            Kind.CLIENTS_CUT: self._lose_clients,
            Kind.CLIENT_LAGS: self._lag,
            Kind.SERVER_DIES: self._lose_servers,
            Kind.LEADER_DIES: self._lose_servers,
            Kind.QUORUM_LOST: self._lose_servers,
            Kind.STOP: self._release,
            Kind.SCALE_TO_ZERO: self._release,
            Kind.SCALE_OUT: self._scale_out,
            Kind.UPDATE: self._update,
            Kind.CANARY: self._canary,
            Kind.TEMPLATE_RESTARTS: self._restart_by_template,
            Kind.PREVIEW: self._preview,
            Kind.BUILD: self._build_job,
            Kind.DISPATCH: self._dispatch,
        }

    def _until(self, condition):
        while not condition():
            yield 1.0

    def _writable(self):
        yield from self._until(lambda: self.region.leader is not None and not self._has_snapshot)

    # Faults.

    def _fault(self, event):
        self.faults[event.kind, event.target] += 1
        self.crash_broken_tasks(self.services[event.target])
        yield event.seconds
        self.faults[event.kind, event.target] -= 1

    def _scale_below_minimum(self, event):
        yield from self._writable()
        self.faults[event.kind, FLEET] += 1
        self.services[FLEET].scale(FLEET_MINIMUM - 1)
        yield event.seconds
        yield from self._writable()
        self.services[FLEET].scale(FLEET_COUNT)
        self.faults[event.kind, FLEET] -= 1

    def _lose_clients(self, event):
        region = self.region
        clients = [each for each in region.clients.values() if each.name in event.target.split() and each.is_up]
        is_cut = event.kind is Kind.CLIENTS_CUT
        for client in clients:
            (region.cut_client if is_cut else region.kill_client)(client)
            if client is not clients[-1]:
                yield HEARTBEATS_APART_SECONDS
        yield event.seconds
        yield from self._until(lambda: region.leader is not None)
        for client in clients:
            (region.reconnect_client if is_cut else region.start_client)(client)
        for job in self.services.values():
            self.crash_broken_tasks(job)

    def _lag(self, event):
        """The lag begins while the task runs, even in a crash loop. The servers then hold a stale "running"."""
        job = self.services[event.target]
        gives_up_at = self.region.now + job.restart_seconds + CRASH_SECONDS
        yield from self._until(lambda: any(each.runs for each in job.live()) or self.region.now > gives_up_at)
        clients = {each.client for each in job.live() if not self.lagging[each.client]}
        self.lagging.update(clients)
        for client in clients:
            client.report_seconds = LAG_SECONDS
        yield event.seconds
        for client in clients:
            client.report_seconds = 0.0
        yield LAG_SECONDS
        self.lagging.subtract(clients)

    def _lose_servers(self, event):
        region, random = self.region, Random(event.at)
        if event.kind is Kind.QUORUM_LOST:
            servers = random.sample(region.servers, 2)
        elif event.kind is Kind.LEADER_DIES:
            servers = [region.leader or region.servers[0]]
        else:
            servers = [each for each in region.servers if each.name == event.target]
        for server in servers:
            self._absences[server] += 1
            region.kill_server(server)
        if sum(server.is_up for server in region.servers) < 2:
            for client in region.clients.values():
                client.is_reporting = False
        yield event.seconds
        for server in servers:
            self._absences[server] -= 1
            if not self._absences[server]:
                region.start_server(server)
        yield ELECTION_SECONDS
        for client in region.clients.values():
            region.after(random.uniform(*RECONNECT_SECONDS), lambda client=client: self._resume_reports(client))

    def _resume_reports(self, client):
        """A client whose attempt falls into an election tries again. After a lost quorum, the servers' return calls this."""
        if self.region.leader is not None:
            self.region.resume_reports(client)
        elif sum(server.is_up for server in self.region.servers) >= 2:
            self.region.after(RECONNECT_SECONDS[0], lambda: self._resume_reports(client))

    def _restore(self, event):
        """Restore a snapshot that lacks the newest job, and write another job before `serve` can look."""
        yield from self._writable()
        self._has_snapshot = True
        job = self._service(event.target).submit()
        yield 60.0
        yield from self._until(lambda: self.region.leader is not None)
        self.region.restore_without(job)
        self.forgotten.add(job.name)
        Job(self.region, "report", "batch", run_seconds=5.0).submit()
        self._has_snapshot = False
        yield event.seconds
        yield from self._writable()
        job.submit()

    # Normal work.

    def _drain(self, event):
        """Drain both clients of the job, in drains that overlap."""
        yield from self._writable()
        job = self.services[event.target]
        old = job.live()
        if event.kind is Kind.BROKEN_DRAIN:
            job.passes = lambda allocation: allocation in old
        drainer = Drainer(job)
        for allocation in old:
            drainer.drain(allocation.client)
        yield event.seconds
        job.passes = always

    def _release(self, event):
        yield from self._writable()
        job = self.services[event.target]
        if job.name in self.released:
            return
        self.released.add(job.name)
        if event.kind is Kind.STOP:
            job.stop()
        else:
            job.scale(0)
        yield event.seconds
        yield from self._writable()
        self.released.discard(job.name)
        job.submit(count=1)

    def _scale_out(self, event):
        job = self.services[event.target]
        for count, seconds in ((3, event.seconds), (1, 0.0)):
            yield from self._writable()
            if job.name not in self.released:
                job.scale(count)
                self.scaled_in += [(job.name, self.region.now)] if count == 1 else []
            yield seconds

    def _replace(self, job, **changes):
        yield from self._writable()
        if job.name not in self.released:
            self.replaced.append((job.name, self.region.now, job.healthy_seconds))
            job.submit(**changes)

    def _update(self, event):
        job = self.services[event.target]
        yield from self._replace(job, start_seconds=event.seconds)
        yield 2.0
        job.start_seconds = 0.0

    def _canary(self, event):
        job = self.services[event.target]
        yield from self._writable()
        if job.name in self.released or self.faults[Kind.CRASH, job.name] or not self._serves(job.name):
            return
        deployment = job.submit(canaries=1).deployment
        yield event.seconds
        yield from self._writable()
        if job.deployment is deployment:
            if any(each.is_canary and each.body["DeploymentStatus"]["Healthy"] for each in job.live()):
                self.promoted.append((job.name, self.region.now))
                deployment.promote()
            else:
                yield from self._replace(job)

    def _restart_by_template(self, event):
        job, ends_at = self.services[event.target], self.region.now + event.seconds
        while self.region.now <= ends_at:
            for allocation in job.live():
                if allocation.runs and allocation.client.is_up:
                    self.replaced.append((job.name, self.region.now, 2.0))
                    allocation.restart(_TEMPLATE)
                    self.restarted.append((event.target, self.region.now))
            yield 20.0

    def _preview(self, event):
        name, fate = event.target.split()
        yield from self._writable()
        self.faults[Kind.CRASH, name] = int(fate == "never-works")
        job = self._service(name, pool="spot").submit()
        yield 70.0
        if fate == "works":
            yield from self._replace(job)
        else:
            yield from self._writable()
            self.faults[Kind.CRASH, name] = 1
            self.replaced.append((name, self.region.now, CRASH_SECONDS))
            job.submit()
        yield event.seconds - 70.0
        yield from self._writable()
        self.released.add(name)
        job.purge()

    def _build_job(self, event):
        name, fate = event.target.split()
        yield from self._writable()
        job = Job(self.region, name, "batch", pool="spot", restarts=0, run_seconds=event.seconds)
        job.crashes = lambda _: fate == "fails"
        job.submit()
        if fate == "is-cancelled":
            yield 6.0
            yield from self._writable()
            job.stop()

    def _dispatch(self, event):
        yield from self._writable()
        self._thumbnail.run(run_seconds=event.seconds, crashes=lambda _: event.target == "fails")
