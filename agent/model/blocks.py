"""The types of a job's blocks: update, networks, services, templates and the others. Durations are nanoseconds.

Source: Nomad, job specification.
"""

from typing import Any

import msgspec

from agent.model.base import Model
from telemetry.shared.compiled import compiled

SECOND_NS = 1_000_000_000

type Unread = object
"""Data that this agent stores and returns, and never looks into."""


class Block(Model, frozen=True, dict=True, gc=True):
    """A block whose plain data a job keeps; see `agent.model.stored`."""

    def plain(self) -> dict[str, Any]:
        """Return the block's source data, including unknown keys; for a block built in code, its fields."""
        data: dict[str, Any] = vars(self)["data"] if "data" in vars(self) else msgspec.to_builtins(self)
        return data


class Constraint(Model, frozen=True):
    """A condition on a node: left target, operand, right target."""

    l_target: str = msgspec.field(name="LTarget", default="")
    r_target: str = msgspec.field(name="RTarget", default="")
    operand: str = "="


NOMAD_PROVIDER = "nomad"
CONSUL_ATTRIBUTE = "consul.enabled"
"""Set on clients with a consul block. Unlike `consul.version`, it does not depend on Consul being up."""
NEEDS_CONSUL = Constraint(f"${{attr.{CONSUL_ATTRIBUTE}}}", "true")
VAULT_ATTRIBUTE = "vault.enabled"
"""Set on clients that use Vault, also while Vault is down."""
NEEDS_VAULT = Constraint(f"${{attr.{VAULT_ATTRIBUTE}}}", "true")
VAULT_IDENTITY = "vault_default"
BRIDGE = "bridge"
DEFAULT_NETWORK = DEFAULT_IDENTITY = "default"


class Migrate(Block, frozen=True):
    """How a group leaves a node that drains."""

    max_parallel: int = 1
    health_check: str = "checks"
    min_healthy_time: int = 10 * SECOND_NS
    healthy_deadline: int = 300 * SECOND_NS


class Update(Migrate, frozen=True):
    """How a group gets a new version."""

    progress_deadline: int = 600 * SECOND_NS
    stagger: int = 30 * SECOND_NS
    canary: int = 0
    auto_promote: bool = False
    auto_revert: bool = False


class Scaling(Block, frozen=True):
    """The counts to which a group may be scaled. Only an autoscaler reads `policy`."""

    min: int | None = None
    max: int | None = None
    enabled: bool = True
    type: str = ""
    policy: Unread = None


class Port(Model, frozen=True):
    """A port that a group asks for; with a `value` of 0, any free one. `to` is the port inside, -1 for the same."""

    label: str = ""
    value: int = 0
    to: int = 0
    host_network: str = DEFAULT_NETWORK
    ignore_collision: bool = False


class Dns(Model, frozen=True):
    """The contents of a task's resolv.conf."""

    servers: list[str] | None = None
    searches: list[str] | None = None
    options: list[str] | None = None


class Network(Block, frozen=True):
    """The network of a group."""

    mode: str = ""
    reserved_ports: list[Port] | None = None
    dynamic_ports: list[Port] | None = None
    hostname: str = ""
    dns: Dns | None = None

    @property
    def ports(self) -> list[Port]:
        """Static ports, then dynamic ones."""
        return [*(self.reserved_ports or ()), *(self.dynamic_ports or ())]

    @property
    def is_isolated(self) -> bool:
        """Whether the tasks share a network namespace that is not the host's."""
        return self.mode in {BRIDGE, "none"}


class CheckRestart(Model, frozen=True):
    """Restarts a task after `limit` failed checks in a row, but not within `grace` of its start."""

    limit: int = 0
    grace: int = SECOND_NS
    ignore_warnings: bool = False


class Check(Model, frozen=True):
    """A health check of a service."""

    name: str = ""
    type: str = ""
    path: str = ""
    protocol: str = ""
    method: str = ""
    header: dict[str, list[str]] | None = None
    body: str = ""
    port_label: str = ""
    address_mode: str = ""
    interval: int = 0
    timeout: int = 0
    tls_skip_verify: bool = False
    task_name: str = ""
    on_update: str = ""
    check_restart: CheckRestart | None = None
    # Only Consul's checks have these.
    command: str = ""
    args: list[str] | None = None
    grpc_service: str = ""
    grpc_use_tls: bool = False
    tls_server_name: str = ""
    initial_status: str = ""
    notes: str = ""
    success_before_passing: int = 0
    failures_before_warning: int = 0
    failures_before_critical: int = 0


class Service(Block, frozen=True):
    """A name under which others find a port of an allocation."""

    name: str = ""
    provider: str = "consul"
    namespace: str = "default"
    port_label: str = ""
    address: str = ""
    address_mode: str = "auto"
    tags: list[str] | None = None
    canary_tags: list[str] | None = None
    checks: list[Check] | None = None
    check_restart: CheckRestart | None = None
    on_update: str = "require_healthy"
    task_name: str = ""
    connect: Unread = None
    meta: dict[str, str] | None = None
    canary_meta: dict[str, str] | None = None
    tagged_addresses: dict[str, str] | None = None
    weights: dict[str, int] | None = None
    enable_tag_override: bool = False


class ChangeScript(Model, frozen=True):
    """A command that runs in the task when its template has changed."""

    command: str = ""
    args: list[str] | None = None
    timeout: int = 5 * SECOND_NS
    fail_on_error: bool = False


class Template(Block, frozen=True):
    """A file that the client writes for a task, and writes again when its data changes."""

    source_path: str = ""
    dest_path: str = ""
    embedded_tmpl: str = ""
    change_mode: str = "restart"
    change_signal: str = ""
    change_script: ChangeScript | None = None
    once: bool = False
    splay: int = 5 * SECOND_NS
    perms: str = "0644"
    uid: int | None = None
    gid: int | None = None
    left_delim: str = "{{"
    right_delim: str = "}}"
    envvars: bool = False
    err_missing_key: bool = False
    wait: Unread = None


class Artifact(Block, frozen=True):
    """Something to download before a task starts."""

    getter_source: str = ""
    relative_dest: str = ""
    getter_mode: str = "any"
    getter_options: dict[str, str] | None = None
    getter_headers: dict[str, str] | None = None
    getter_insecure: bool = False
    chown: bool = False


class Identity(Block, frozen=True):
    """A workload identity JWT, and where the task finds it."""

    name: str = DEFAULT_IDENTITY
    audience: list[str] | None = None
    env: bool = False
    file: bool = False
    filepath: str = ""
    ttl: int = 0
    change_mode: str = "noop"
    change_signal: str = ""


class Vault(Block, frozen=True):
    """How a task gets its token for Vault, and what happens to the task when it gets a new one."""

    role: str = ""
    namespace: str = ""
    cluster: str = "default"
    env: bool = True
    disable_file: bool = False
    change_mode: str = "restart"
    change_signal: str = "SIGHUP"
    allow_token_expiration: bool = False


class Lifecycle(Block, frozen=True):
    """When a task runs: "prestart", "poststart", "poststop", or empty for a main task."""

    hook: str = ""
    sidecar: bool = False


class DispatchPayload(Block, frozen=True):
    """The file below local/ that gets the payload of a dispatched job."""

    file: str = ""


class Volume(Block, frozen=True):
    """A volume that a group needs on its node."""

    name: str = ""
    type: str = "host"
    source: str = ""
    read_only: bool = False
    per_alloc: bool = False
    sticky: bool = False
    access_mode: str = ""


class VolumeMount(Block, frozen=True):
    """Where a task sees a volume of its group."""

    volume: str = ""
    destination: str = ""
    read_only: bool = False
    propagation_mode: str = "private"


class Periodic(Block, frozen=True):
    """When a job starts."""

    enabled: bool = True
    spec: str = ""
    specs: list[str] | None = None
    spec_type: str = "cron"
    time_zone: str = "UTC"
    prohibit_overlap: bool = False

    @property
    def schedules(self) -> list[tuple[str, str]]:
        """Each cron expression with the time zone."""
        return [(text, self.time_zone) for text in self.specs or [self.spec]]


class Parameterized(Block, frozen=True):
    """The payload and metadata that a dispatch may or must supply."""

    payload: str = "optional"
    meta_required: list[str] | None = None
    meta_optional: list[str] | None = None


class Affinity(Constraint, Block, frozen=True, gc=True):
    """A preference for nodes that meet a condition. A negative weight avoids them."""

    weight: int = 50


class SpreadTarget(Model, frozen=True):
    """The share of a group that should be on nodes with one value."""

    value: str = ""
    percent: int = 0


class Spread(Block, frozen=True):
    """Distributes a group over the values of an attribute; evenly without targets."""

    attribute: str = ""
    weight: int = 50
    spread_target: list[SpreadTarget] | None = None


def read[B](kind: type[B], value: Any) -> B:
    """Return the block in the plain data *value*; its defaults if the data is empty or does not fit."""
    try:
        # Registration stores an identity as it was posted, with its empty members.
        block = msgspec.convert(given(value) if kind is Identity else value, compiled(kind)) if value else kind()
    except msgspec.ValidationError:
        block = kind()
    if isinstance(block, Block) and isinstance(value, dict):
        vars(block)["data"] = value
    return block


def read_all[B](kind: type[B], values: Any) -> list[B]:
    """Return the blocks in the plain data *values*; none if the data is not a list."""
    return [read(kind, value) for value in values] if isinstance(values, list) else []


def given(value: Any) -> Any:
    """Return *value* without the empty members that Go's encoder writes for what a file leaves out."""
    if isinstance(value, list):
        return [given(each) for each in value]
    if isinstance(value, dict):
        return {key: given(each) for key, each in value.items() if each is not None and each != ""}
    return value
