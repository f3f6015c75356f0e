"""Everything that a random drill planned and saw. The judge needs nothing else. Times are seconds since the start."""

from enum import Enum

import msgspec

OPERATORS = "operators"
OWNERS = "owners"
"""The two receivers. The second gets only the alerts of jobs whose team is `TEAM`."""
TEAM = "shop"
CHECK_SECONDS = 5.0
"""The interval of every service check."""

CLIENTS = ("client-1", "client-2", "client-3")
"""The clients that run jobs. All others are spares, whose arrival or loss never justifies a page about a job."""
ZONES = ("dc1", "dc2", "dc3")
SERVES = ("exporter", "exporter-2")
CRITICAL, WARNING = "critical", "warning"
WITH_LEADER = "with the leader"
NEW_FIRST, OLD_FIRST = "new first", "old first"
"""The orders in which clients are replaced."""

SIDECAR = "proxy"
PRESTART = "migrate"
PRIMARY = "db-primary"
REPLICA = "db-replica"
"""The primary's check passes on the allocation with index 0, and the replica's check on all others."""

CLIENT_DOWN = "NomadClientDown"
FLAPPING = "is flapping"

VARIABLE = "nomad/jobs"
"""Every task of a namespace may read this variable."""
REGISTRY = "registry.test"


class Story(Enum):
    """The kind of plan, as given to `--plan`."""

    MIXED = "mixed"
    CASCADES = "cascades"
    WORKING_DAY = "working-day"


class JobType(Enum):
    """How a job runs. Both periodic types have runs that end by themselves."""

    SERVICE = "service"
    SYSTEM = "system"
    MINUTELY = "periodic, every minute"
    NIGHTLY = "periodic, forced by the drill"


class Cascade(Enum):
    """One cause that breaks several jobs. The first message must show the value, with the step's target for `{}`."""

    ZONE = "Zone {} is down"
    CLIENTS = "Clients {} are lost"
    CUT = "cut off from the servers"
    DISK = "disk of client {} is full"
    DRIVER = "Driver docker is unhealthy"
    REGISTRY = f"cannot be pulled from {REGISTRY}"
    VAULT = "no secrets from Vault"
    PREEMPTION = "were preempted"
    VARIABLE = f"Variable {VARIABLE} in namespace {{}} was changed"
    WAVE = "failed together, cause unknown"
    DEPENDENCY = "Job {} is down, and"
    LOST_PROVIDER = "Client {} is lost"
    VERSION = "has never worked"
    CONSUL = "cannot read from Consul"
    STOPPED = "Job {} was stopped"
    NO_ROOM = "cannot place allocations (memory exhausted)"


class Kind(Enum):
    """What a step does. The value is its name in the output."""

    REGISTER = "register"
    DEPLOY = "good deployment"
    SLOW_DEPLOY = "slow deployment"
    BAD_DEPLOY = "bad deployment"
    REVERT = "revert"
    SCALE = "scale"
    ZERO = "scale to zero"
    REMOVE_GROUP = "remove group"
    RESTART = "restart allocation"
    ALLOC_STOP = "stop allocation"
    STOP = "stop job"
    PURGE = "purge job"
    ALERTS_OFF = "alerts off"
    SEVERITY = "severity changed in meta"
    DRAIN = "drain"
    GC = "system gc"
    CANARY_WAITS = "canary waits for promotion"
    RUN_FORCED = "run forced"
    CLIENTS_RETIRED = "terminated clients made ineligible"

    CRASH_ONCE = "crash once"
    CRASH = "crash until healed"
    CRASH_BESIDE_SIDECAR = "dead main task beside a sidecar"
    SIDECAR_CRASH = "dead sidecar"
    PRESTART_HANGS = "hanging prestart task"
    CHECK_FAILS = "failing check"
    LEAVES_CONSUL = "instance leaves Consul's catalog"
    DEAD_ON_CLIENT = "system job dead on one client"
    RUNS_FAIL = "runs fail"
    RUNS_ALTERNATE = "every other run fails"
    RUN_KILLED = "run hangs until a drain kills it"
    MASS_CRASH = "more than ten jobs crash"
    CLIENT_KILLED = "client killed with its tasks"
    CLIENT_PAUSED = "client paused"
    LEADER_KILLED = "leader killed"
    QUORUM_LOST = "quorum lost"
    TOKEN_REVOKED = "token revoked"
    TOKEN_STRIPPED = "token stripped"
    EXPORTER_KILLED = "exporter killed"
    EXPORTER_RESTARTED = "exporter restarted"
    EXPORTER_RELOADED = "exporter reloaded"
    PROMETHEUS_RESTARTED = "Prometheus restarted"
    ALERTMANAGER_RESTARTED = "Alertmanager restarted"

    OLD_BROKEN_JOB = "job broken before the monitoring"
    OLD_DEAD_CLIENT = "client dead before the monitoring"
    SCALE_OUT = "clients added"
    SCALE_IN = "clients drained and terminated"
    CLIENTS_REPLACED = "clients replaced without a drain"
    CLIENTS_LOST = "many clients killed"
    ZONE_LOST = "zone killed"
    MACHINE_LOST = "leader and client killed together"
    ONE_SERVE_KILLED = "one serve killed"
    STATE_LOST = "one serve restarted without its state"
    MONITORING_RESTARTED = "all monitoring restarted"
    QUORUM_LOST_TWICE = "quorum lost before and after a restart of the monitoring"

    SERVERS_HIDDEN = "servers' HTTP cut from the monitoring"
    CLIENTS_HIDDEN = "clients' HTTP cut from the monitoring"
    ANSWERS_DROPPED = "servers' answers to Prometheus dropped"
    PACKET_LOSS = "packet loss at the monitoring"
    MONITORING_CUT = "monitoring cut from all agents"
    CLIENTS_CUT = "clients cut from the servers"

    QUORUM_FROZEN = "majority of the servers frozen"
    PROMETHEUS_FROZEN = "Prometheus frozen"
    PROMETHEUS_FULL = "disk of Prometheus full"
    RECEIVER_REFUSES = "receiver refuses"
    DELIVERY_CUT = "serve cut from Alertmanager"

    SERVER_KILLED = "server killed"
    CLIENT_TERMINATED = "client terminated"

    CASCADE = "cascade"
    REBOOT = "client drained and rebooted"
    ROLLING_RESTART = "servers restarted in turn"
    SERVER_REPLACED = "server replaced"


PARTS = frozenset({Kind.SERVER_KILLED, Kind.CLIENT_TERMINATED, Kind.RUN_FORCED})
"""Kinds that are never planned directly. Other steps record them to name the affected hosts and runs."""
MIXED = frozenset(Kind) - {Kind.CASCADE, Kind.REBOOT, Kind.ROLLING_RESTART, Kind.SERVER_REPLACED, Kind.RECEIVER_REFUSES}
"""The kinds of the default plan."""
CUTS = frozenset({
    Kind.SERVERS_HIDDEN, Kind.CLIENTS_HIDDEN, Kind.ANSWERS_DROPPED, Kind.PACKET_LOSS, Kind.MONITORING_CUT,
    Kind.CLIENTS_CUT, Kind.DELIVERY_CUT,
})  # fmt: skip
NO_QUORUM = (Kind.QUORUM_LOST, Kind.QUORUM_FROZEN)
PROMETHEUS_AWAY = (Kind.PROMETHEUS_RESTARTED, Kind.PROMETHEUS_FROZEN, Kind.PROMETHEUS_FULL)


class Group(msgspec.Struct, frozen=True, kw_only=True):
    """A task group. `tasks` are its main tasks, and `services` those with a check."""

    name: str
    count: int = 1
    tasks: tuple[str, ...] = ("app",)
    has_sidecar: bool = False
    has_prestart: bool = False
    services: tuple[str, ...] = ()


class Job(msgspec.Struct, frozen=True, kw_only=True):
    """A job and its policies. Durations are in seconds; `client` names the only client that may run it."""

    namespace: str
    name: str
    groups: tuple[Group, ...]
    team: str = ""
    client: str = ""
    restart_attempts: int = 2
    restart_delay: int = 15
    restart_mode: str = "delay"
    reschedule_delay: int | None = 10
    max_parallel: int = 1
    canary: bool = False
    auto_revert: bool = False
    healthy_deadline: int = 60
    disconnects: bool = False
    reads_variable: bool = False
    offers: str = ""
    needs: str = ""
    """The job registers the service `offers`. Its template reads the service `needs`."""
    type: JobType = JobType.SERVICE
    uses_consul: bool = False
    reads_consul: bool = False
    """Whether its template watches a key in Consul."""
    has_canary_tags: bool = False
    is_spared: bool = False
    """Whether a mass crash leaves it alone, so that no other page hides its own faults."""

    @property
    def is_periodic(self) -> bool:
        """Whether the job has runs, and serves nothing."""
        return self.type in {JobType.MINUTELY, JobType.NIGHTLY}

    @property
    def key(self) -> str:
        """`namespace/name`, as notifications write it."""
        return f"{self.namespace}/{self.name}"


class Step(msgspec.Struct, frozen=True, kw_only=True):
    """An operation or a fault that begins `at` and is undone after `seconds`.

    `target` is a job's key or names a process or a zone. `part` is a task, a service, a severity, an order,
    a client or the number of a release. A crashing task lives for `runs` seconds.
    """

    at: float
    kind: Kind
    seconds: float = 0.0
    target: str = ""
    group: str = ""
    part: str = ""
    runs: float = 0.0

    def is_near(self, other: Step, seconds: float) -> bool:
        """Return whether the steps overlap, or are less than *seconds* apart."""
        return self.at < other.at + other.seconds + seconds and other.at < self.at + self.seconds + seconds


class Act(msgspec.Struct, frozen=True, kw_only=True):
    """A step as it happened: it took effect between `began` and `made`, and was undone between `undoing` and `ended`."""

    kind: Kind
    target: str = ""
    group: str = ""
    part: str = ""
    began: float
    made: float
    undoing: float
    ended: float


class Life(msgspec.Struct, frozen=True, kw_only=True):
    """One run of a task's process.

    `crashed` is False if Nomad stopped the process, if its client died, or if it was still running at the end.
    `run` names the run of a periodic job, and `succeeded` says that its task finished.
    """

    job: str
    group: str
    task: str
    alloc: str
    index: int = 0
    client: str
    start: float
    end: float
    crashed: bool = False
    succeeded: bool = False
    run: str = ""
    release: int = 0


class Mark(msgspec.Struct, frozen=True):
    """A period in which Nomad listed a client as down or disconnected."""

    client: str
    start: float
    end: float


class Listing(msgspec.Struct, frozen=True):
    """A time in which a client's entry in Nomad's list did not change."""

    client: str
    status: str
    start: float
    end: float
    is_eligible: bool = True


class Host(msgspec.Struct, frozen=True):
    """An agent that the drill may start."""

    name: str
    zone: str
    is_server: bool = False


class Message(msgspec.Struct, frozen=True):
    """A message of Slack or ntfy as a person reads it."""

    at: float
    receiver: str
    title: str
    text: str
    is_loud: bool = False
    """Known only for ntfy."""


class Notice(msgspec.Struct, frozen=True, kw_only=True):
    """An alert as a pager gets it by webhook. A pager opens one incident for each `key`."""

    at: float
    alert: str
    key: str = ""
    is_firing: bool = True
    severity: str = CRITICAL
    team: str = ""
    job: str = ""
    group: str = ""
    text: str = ""
    stack: str = ""
    client: str = ""
    """Set only for NomadClientDown."""
    is_flapping: bool = False
    """Whether its text says so."""
    is_fall_back: bool = False
    """Whether Prometheus decided it in place of `serve`."""

    @property
    def is_shared(self) -> bool:
        """Whether its key stands for an incident of several alerts."""
        return "{about=" in self.key and "alertname=" not in self.key.rpartition("}:{about=")[2]


class JobTimes(msgspec.Struct, frozen=True, kw_only=True):
    """When a report calls a job down, and when unknown."""

    job: str
    down: tuple[tuple[float, float], ...] = ()
    unknown: tuple[tuple[float, float], ...] = ()


class Reported(msgspec.Struct, frozen=True, kw_only=True):
    """The report of one `outrider serve` about the time before `until`, or the `error` that came instead."""

    serve: str
    until: float = 0.0
    jobs: tuple[JobTimes, ...] = ()
    error: str = ""


class Record(msgspec.Struct, frozen=True, kw_only=True):
    """A whole drill. `began` is its start in Unix seconds, and `writes` has the time of each write that succeeded."""

    seed: int
    nomad: str = ""
    began: float = 0.0
    seconds: float
    jobs: tuple[Job, ...]
    acts: tuple[Act, ...] = ()
    lives: tuple[Life, ...] = ()
    marks: tuple[Mark, ...] = ()
    hosts: tuple[Host, ...] = ()
    listings: tuple[Listing, ...] = ()
    live_at: dict[str, float] = {}
    """When Nomad's catalog first listed each allocation with the tag that canaries lack."""
    watched: float = 0.0
    """When the monitoring had started."""
    writes: tuple[float, ...] = ()
    messages: tuple[Message, ...] = ()
    notices: tuple[Notice, ...] = ()
    reports: tuple[Reported, ...] = ()
    notes: tuple[str, ...] = ()
    failure: str = ""
    """The error that aborted the drill, if any."""
    stack: str = ""
    """The stack that sent the messages; empty for the cluster's own Prometheus."""
    story: Story = Story.MIXED
    is_settled: bool = False
    """Whether the drill repaired everything, and then waited as long as any "resolved" may take."""
    is_standalone: bool = False
    """Whether one `serve --notify` was the only monitoring."""
    copies: tuple[Message, ...] = ()
    """What its second service received."""
    heartbeats: tuple[float, ...] = ()
    rules_slower: float = 0.0
    """How many seconds later than with the default settings this stack promises the alerts of its rules.

    Every "resolved" may take as much longer, because `serve` holds an end until the rules have caught up.
    """
