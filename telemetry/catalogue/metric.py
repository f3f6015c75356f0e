"""The `Metric` type: one frozen value for each metric of Nomad, Outrider or a related program.

Code records a metric through its constant, never by a name string. The PromQL of rules is checked against these
constants, and the documentation is generated from them.
"""

import math
import re
from dataclasses import KW_ONLY, dataclass
from enum import Enum, Flag, auto
from functools import partial
from itertools import pairwise

from telemetry.shared.nomad_version import OLDEST_NOMAD
from telemetry.stanza import PROMETHEUS_EXPIRY_SECONDS

_NAME = re.compile(r"[a-zA-Z_:][a-zA-Z0-9_:]*\Z")
_NOT_IN_A_NAME = re.compile(r"[.\-/ =]")
_LABEL = re.compile(r"[a-zA-Z_][a-zA-Z0-9_]*\Z")

OPTIONAL_LABELS = frozenset({"parent_id", "periodic_id", "dispatch_id"})
"""Labels that are omitted when empty. All other empty labels are printed, as in Nomad."""


class Kind(Enum):
    """The Prometheus metric type. The value is the word after `# TYPE`."""

    GAUGE = "gauge"
    COUNTER = "counter"
    SAMPLE = "summary"
    """Nomad's timer or sample: quantiles 0.5, 0.9 and 0.99 of the last 10 s, with _sum and _count."""
    HISTOGRAM = "histogram"
    UNTYPED = "untyped"
    """Foreign series whose kind is not declared, such as `up` or `ALERTS`."""


class Unit(Enum):
    """The unit of a value as exported; Nomad's own names keep Nomad's units."""

    NONE = ""
    SECONDS = "s"
    MILLISECONDS = "ms"
    NANOSECONDS = "ns"
    UNIX_SECONDS = "unix s"
    BYTES = "bytes"
    MEGABYTES = "MB"
    MEGAHERTZ = "MHz"
    MEGABITS = "Mbit"
    PERCENT = "%"
    RATIO = "ratio"
    BOOLEAN = "0 or 1"
    COUNT = "count"
    INDEX = "index"
    TERM = "term"


class Role(Flag):
    """Which process exports a series."""

    SERVER = auto()
    CLIENT = auto()
    AGENT = SERVER | CLIENT
    EXPORTER = auto()
    """`outrider serve`, beside a real Nomad."""
    RULE = auto()
    """A recording rule of ours, evaluated by Prometheus."""
    FOREIGN = auto()
    """Prometheus, Alertmanager or another third-party program."""
    DISCOVERY = auto()
    """`outrider discovery serve`."""


class Presence(Enum):
    """When a series is exported."""

    ALWAYS = "always"
    AFTER_FIRST_EVENT = "from the first event until 60 s after the last"
    LEADER_ONLY = "on the leader, and for 60 s after it loses the leadership"
    FOLLOWER_ONLY = "on a follower, and for 60 s after it stops following a leader"
    WHEN_CONFIGURED = "when configured"
    OLDER_NOMAD = "only on older versions of Nomad"
    WHILE_READ = "while `serve` can read the data; values from a list are kept for two read intervals"


class Absent(Enum):
    """The reason why Outrider's agent does not export a metric."""

    GOSSIP = "the agent's gossip has no user events, queries or coordinates"
    SNAPSHOT = "the agent creates and writes a snapshot file in one step"
    SCHEDULING = "the agent has no memory oversubscription"
    PLANS = "the agent's leader applies plans one at a time, and does not have this step"
    CALL = "the agent has no such call or command"
    INSIDE = "the agent does this work inside another call or command, and measures only that one"
    RELAYED = "agents reach a client over HTTP and not over RPC; the client measures the request"
    GRPC = "gRPC accepts the connections, and does not report them to the agent"
    OUTSIDE = "the agent lacks this feature, or only older versions of Nomad have it"
    GO = "it describes the Go runtime, and the agent runs in Python"
    TRANSPORT = "it describes the transport of hashicorp/raft, which the agent does not use"
    BOLTDB = "it describes BoltDB, which the agent does not use"
    PROCESS = "the agent exports only some of the standard process metrics"
    NEIGHBOUR = "no agent exports it: it comes from Prometheus or Alertmanager"
    RULE = "no agent exports it: a recording rule writes it"


@dataclass(frozen=True, slots=True)
class Metric:
    """One entry of the catalogue.

    Raises ValueError if the name or a label is invalid in Prometheus, or a label is duplicated.
    """

    name: str
    meaning: str
    unit: Unit
    kind: Kind
    _: KW_ONLY
    exporter: Role
    present: Presence
    source: str
    labels: tuple[str, ...] = ()
    dots: int = -1
    """How many underscores, counted from the left, are dots in Nomad's key. -1 means all."""
    key: str = ""
    """Nomad's key, if `dots` cannot express it. See `dotted`."""
    expansions: tuple[str, ...] = ()
    """All values for the `{}` in a name built at run time, such as `nomad_nomad_broker_<scheduler>_ready`."""
    unused: tuple[str, ...] = ()
    """The `expansions` that Nomad exports and our agent does not."""
    buckets: tuple[float, ...] = ()
    """A histogram's upper bucket bounds, ascending, in its unit, without `+Inf`."""
    labelled_by_job: bool = False
    """Whether a series may carry extra labels from job metadata, chosen by the operator. See `telemetry.stanza`."""
    labelled_by_caller: bool = False
    """Whether Nomad with ACLs exports one series per caller, labelled `identity`. Our agent never does."""
    oldest_nomad: str = OLDEST_NOMAD
    """The oldest version of Nomad that is known to export it."""
    absent: Absent | None = None
    """Why Outrider does not export the metric, or None if it does. Rules may still use it; the live check skips it."""
    is_step: bool = False
    """Whether it is recorded only as a step of a rule. Users must not build on it, because it changes with that rule."""

    def __post_init__(self) -> None:
        for name in self.names:
            if not _NAME.match(name):
                raise ValueError(f"metric {self.name!r}: not a name Prometheus accepts")
        for label in self.labels:
            if not _LABEL.match(label):
                raise ValueError(f"metric {self.name!r}: {label!r} is not a label name Prometheus accepts")
        if self.key and _NOT_IN_A_NAME.sub("_", self.key) != self.name:
            raise ValueError(f"metric {self.name!r}: the key {self.key!r} does not become this name")
        if not set(self.unused) <= set(self.expansions):
            raise ValueError(f"metric {self.name!r}: {self.unused} are not all among {self.expansions}")
        if len(set(self.labels)) != len(self.labels):
            raise ValueError(f"metric {self.name!r}: a label stands twice in {self.labels}")
        if (self.kind is Kind.HISTOGRAM) != bool(self.buckets):
            raise ValueError(f"metric {self.name!r}: a histogram, and nothing else, has buckets")
        if not all(map(math.isfinite, self.buckets)) or any(low >= high for low, high in pairwise(self.buckets)):
            raise ValueError(f"metric {self.name!r}: the buckets {self.buckets} do not rise")

    @property
    def dotted(self) -> str:
        """The dotted key that JSON, prefix filters and sinks use. It contains `{}` if the name does.

        In Outrider's names, only the first underscore becomes a dot: `outrider.raft_term`.
        """
        return self.key or self.name.replace("_", ".", self.dots if self.name.startswith("nomad_") else 1)

    @property
    def exported(self) -> bool:
        """Whether an agent or exporter of ours exports it."""
        return self.absent is None

    @property
    def names(self) -> tuple[str, ...]:
        """The series names without `_sum`, `_count` and `_bucket`: one per expansion, or just `name`."""
        if not self.expansions:
            return (self.name,)
        return tuple(self.name.format(word) for word in self.expansions)

    @property
    def exported_names(self) -> tuple[str, ...]:
        """The `names` that our agent or exporter exports."""
        if not self.exported:
            return ()
        without = {self.name.format(word) for word in self.unused}
        return tuple(name for name in self.names if name not in without)

    @property
    def expires_seconds(self) -> float | None:
        """How long after its last update a series expires, or None if it never does."""
        return PROMETHEUS_EXPIRY_SECONDS if self.name.startswith("nomad_") else None


# Shared defaults for entries. Each subsystem adds more.

server_timer = partial(
    Metric, kind=Kind.SAMPLE, unit=Unit.MILLISECONDS, exporter=Role.SERVER, present=Presence.AFTER_FIRST_EVENT
)
server_event = partial(
    Metric, kind=Kind.COUNTER, unit=Unit.COUNT, exporter=Role.SERVER, present=Presence.AFTER_FIRST_EVENT
)
server_gauge = partial(Metric, kind=Kind.GAUGE, unit=Unit.COUNT, exporter=Role.SERVER, present=Presence.ALWAYS)
exporter_gauge = partial(
    Metric, kind=Kind.GAUGE, exporter=Role.EXPORTER, present=Presence.WHILE_READ, source="Outrider"
)
client_timer = partial(server_timer, exporter=Role.CLIENT)
client_event = partial(server_event, exporter=Role.CLIENT)
