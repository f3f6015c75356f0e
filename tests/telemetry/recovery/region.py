"""A Nomad region on a virtual clock: its servers, clients, plugins, tables, events and garbage collection.

Source of the times: Nomad's `server` block defaults. Source of the collection rules: nomad/core_sched.go.
"""

import heapq
from dataclasses import dataclass, field
from datetime import UTC, datetime
from itertools import count
from uuid import UUID

import msgspec

START = 1_800_000_000.0  # 08:00 UTC
HOUR, DAY = 3_600.0, 86_400.0
COLLECTION_SECONDS = 300.0
ALLOCATION_AGE, DEPLOYMENT_AGE, JOB_AGE, CLIENT_AGE = HOUR, HOUR, 4 * HOUR, DAY
EVALUATION_AGE = HOUR
ELECTION_SECONDS = 3.0
HEARTBEAT_SECONDS = 20.0
FAILOVER_SECONDS = 300.0
"""A new leader gives every client this long for its first heartbeat."""
ZONES = ("a", "b", "c")


@dataclass(eq=False)
class Server:
    name: str
    host: str
    zone: str
    is_up: bool = True
    is_voter: bool = True
    lags: bool = False
    missing_entries: int = 0
    unsnapshotted_entries: int = 0
    version: str = "1.11.3"
    unseen_members: int = 0
    claims_lead: bool = False
    has_keys: bool = True
    accepts_connections: bool = True
    certificate_ends_at: float = START + 365 * DAY
    authority_ends_at: float | None = START + 365 * DAY


@dataclass(eq=False)
class Client:
    """*is_up* is the truth about the machine, and *status* is what Nomad lists."""

    name: str
    id: str
    host: str
    zone: str
    pool: str
    created: int
    is_up: bool = True
    is_cut_off: bool = False
    """If so, its agent and its tasks still run, although it is not up for the servers."""
    is_reporting: bool = True
    """False while it has no connection to a leader. Nomad then lists its tasks as they were."""
    report_seconds: float = 0.0
    """How long its task updates take to reach the servers. Its heartbeats are in time."""
    status: str = "ready"
    status_at: float = 0.0
    last_seen_at: float = 0.0
    is_eligible: bool = True
    draining_since: float | None = None
    drained_at: list[datetime] = field(default_factory=list)
    """When each finished drain began."""
    config: dict = field(default_factory=dict)
    """The changed fields of `config` in /v1/agent/self."""
    drivers: dict[str, bool] = field(default_factory=lambda: {"docker": True})
    disk_percent: float | None = 50.0
    """None if Nomad cannot read the data disk."""
    modified: int = 0
    missed_at: list[datetime] = field(default_factory=list)

    @property
    def takes_work(self):
        return self.status == "ready" and self.is_eligible


class Region:
    """The state of the region. It is also the clock of every process."""

    def __init__(self, random):
        self.random, self.now = random, START
        self.servers = [Server(f"server-{n}", f"192.0.2.{n}", zone) for n, zone in enumerate(ZONES, 1)]
        self.leader, self.term, self.elected_at = self.servers[0], 2, START - DAY
        self.index = 10
        self.indexes = dict.fromkeys(("nodes", "jobs", "allocations", "deployments"), 1)
        self.variables = set()
        self.policy = ""
        """The rules of the token of `serve`, if it may read them."""
        self.clients, self.jobs, self.allocations, self.deployments = {}, {}, {}, {}
        self.deregistrations = []
        """The evaluations of purged jobs, which stay until they are collected."""
        self.plugins = {}
        """Whether each CSI plugin is healthy."""
        self.leftovers = []
        """The allocations that stay in their catalog, whatever becomes of them."""
        self.signing_keys = ["first"]
        self.knows_token = True
        self.is_broker_paused = False
        self.streams = []
        self.announces_collection = random.random() < 0.5
        """Nomad sends an event for some collected jobs, and none for others."""
        self.watch = lambda: None
        """Called after each timed action."""
        self._timers, self._numbers, self._stamp = [], count(1), 0
        for number, zone in enumerate(ZONES, 1):
            self.join(f"client-{number}", "default", zone)
        self.every(COLLECTION_SECONDS, self.collect)

    # Time.

    def wall(self):
        return self.now

    def monotonic(self):
        return self.now - START + 1_000.0

    def stamp(self):
        """Return the time in nanoseconds. No two stamps are equal."""
        self._stamp = max(self._stamp + 2_000, int(self.now * 1_000) * 10**6)
        return self._stamp

    def moment(self, ahead=0.0):
        return datetime.fromtimestamp(self.stamp() / 1e9 + ahead, UTC)

    def after(self, seconds, action):
        heapq.heappush(self._timers, (self.now + seconds, next(self._numbers), action))

    def every(self, seconds, action, *, until=lambda: False):
        """Run *action* at each multiple of *seconds*, as cron does."""

        def repeat():
            if not until():
                self.after(seconds, repeat)
                action()

        self.after(seconds - self.now % seconds, repeat)

    def advance(self, seconds, *, until=lambda: False):
        """Pass *seconds*, or less if an action makes *until* true."""
        end = self.now + seconds
        while self._timers and self._timers[0][0] < end:
            self.now, _, action = heapq.heappop(self._timers)
            action()
            self.watch()
            if until():
                return
        self.now = end

    # The log.

    def uuid(self):
        return str(UUID(int=self.random.getrandbits(128)))

    def write(self, *tables):
        """Return the index of a new Raft entry that changes *tables*."""
        self.index += 1
        self.indexes |= dict.fromkeys(tables, self.index)
        return self.index

    def publish(self, topic, kind, body):
        event = {"Topic": topic, "Type": kind, "Key": body["ID"], "Namespace": body["Namespace"], "Index": self.index}
        line = msgspec.json.encode({"Index": self.index, "Events": [event | {"Payload": {topic: body}}]})
        for stream in self.streams:
            stream.lines.append(line)

    def end_streams(self, server=None):
        self.streams = [each for each in self.streams if server not in {None, each.server}]

    # Servers.

    def kill_server(self, server):
        server.is_up = False
        self.end_streams(server)
        if server is self.leader or not self._has_quorum():
            self.leader = None
            self.after(ELECTION_SECONDS, self.elect)

    def start_server(self, server):
        server.is_up = server.is_voter = True
        self.after(ELECTION_SECONDS, self.elect)

    def elect(self):
        if self.leader is None and self._has_quorum():
            self.leader = next(each for each in self.servers if each.is_up)
            self.term, self.elected_at = self.term + 1, self.now

    def follower(self):
        return next(each for each in reversed(self.servers) if each is not self.leader)

    def _has_quorum(self):
        voters = [each.is_up for each in self.servers if each.is_voter]
        return 2 * sum(voters) > len(voters)

    # Clients.

    def join(self, name, pool, zone="a"):
        host = f"2001:db8::{next(self._numbers) % 0xFFFF:x}"
        client = Client(name, self.uuid(), host, zone, pool, self.write("nodes"))
        self.change(client)
        return client

    def change(self, client, **fields):
        """Write a client's new *fields*, and evaluate the jobs of its pool."""
        vars(client).update(fields, modified=self.write("nodes"))
        self.clients[client.id] = client
        for job in [each for each in self.jobs.values() if each.pool == client.pool]:
            job.schedule()

    def retire(self, client):
        """Make a client ineligible, and turn it off."""
        self.change(client, is_eligible=False)
        self.kill_client(client)

    def allocations_on(self, client):
        return [each for each in self.allocations.values() if each.client is client and each.is_live]

    def kill_client(self, client):
        client.is_up, client.last_seen_at = False, self.now
        self.after(HEARTBEAT_SECONDS, lambda: self._miss_heartbeat(client))

    def start_client(self, client):
        client.is_up = True
        for each in self.allocations_on(client):
            each.resume()
        self.change(client, status="ready")

    def cut_client(self, client):
        client.is_cut_off = True
        self.kill_client(client)

    def reconnect_client(self, client):
        """End a cut. The tasks that Nomad has not lost keep running."""
        client.is_up, client.is_cut_off = True, False
        for each in self.allocations_on(client):
            each.start_pending()
        self.change(client, status="ready")

    def resume_reports(self, client):
        client.is_reporting = True
        for each in [each for each in self.allocations.values() if each.client is client]:
            each.catch_up()

    def stall_client(self, client):
        """Let an idle client miss its heartbeat, and return before any list shows that."""
        client.missed_at.append(self.moment())
        self.change(client)

    def _miss_heartbeat(self, client):
        if client.is_up or client.status != "ready":
            return
        has_failover_time = client.last_seen_at <= self.elected_at and self.now < self.elected_at + FAILOVER_SECONDS
        if self.leader is None or has_failover_time:
            self.after(HEARTBEAT_SECONDS, lambda: self._miss_heartbeat(client))
            return
        allocations = self.allocations_on(client)
        client.status = "disconnected" if any(each.job.disconnects for each in allocations) else "down"
        for each in allocations:
            each.lose()
        client.missed_at.append(self.moment())
        self.change(client, status_at=self.now)

    # Loss of data.

    def collect(self, *, is_forced=False):
        """Collect garbage. `nomad system gc` ignores the ages."""

        def is_old(at, age):
            return is_forced or self.now - at >= age

        if self.leader is None:
            return
        for job in [each for each in self.jobs.values() if each.is_garbage and is_old(each.changed_at, JOB_AGE)]:
            self.drop(job)
            if self.announces_collection:
                self.publish("Job", "JobBatchDeregistered", job.body)
        for each in list(self.allocations.values()):
            if each.is_garbage and is_old(each.changed_at, ALLOCATION_AGE):
                del self.allocations[each.id]
                self.write("allocations")
        self.deregistrations = [
            each for each in self.deregistrations if not is_old(each["CreateTime"] / 1e9, EVALUATION_AGE)
        ]
        used = {each.body.get("DeploymentID") for each in self.allocations.values() if each.is_live}
        for name, each in list(self.deployments.items()):
            if not each.is_active and name not in used and is_old(each.changed_at, DEPLOYMENT_AGE):
                del self.deployments[name]
                self.write("deployments")
        for client in list(self.clients.values()):
            if client.status == "down" and is_old(client.status_at, CLIENT_AGE):
                del self.clients[client.id]
                self.write("nodes")

    def drop(self, job):
        """Delete a job with its allocations and deployments, without an event."""
        self.jobs.pop(job.key, None)
        self.allocations = {name: each for name, each in self.allocations.items() if each.job is not job}
        self.deployments = {name: each for name, each in self.deployments.items() if each.job is not job}
        self.write("jobs", "allocations", "deployments")

    def restore_without(self, job):
        """Restore a snapshot from before *job* was registered. No other job may have changed since then."""
        for each in (*job.children(), job):
            self.drop(each)
        self.deregistrations = [each for each in self.deregistrations if each["CreateIndex"] < job.body["CreateIndex"]]
        self.indexes |= dict.fromkeys(("jobs", "allocations", "deployments"), job.body["CreateIndex"] - 1)
        self.end_streams()
