"""The blocks of a job with their defaults: update, networks, services, templates and the others. Durations are nanoseconds.

A job keeps them as plain data, because release 0.1.0 stored whatever was posted. Registration checks and completes
them; `read` and `read_all` give them types. Source: Nomad, job specification.
"""

from collections import Counter
from collections.abc import Iterable
from typing import Any, TypeVar

import msgspec
from msgspec.structs import replace

from agent.model.alloc import PortMapping
from agent.model.base import Model
from agent.model.job import SECOND_NS, Constraint, Task, TaskGroup

B = TypeVar("B", bound=Model)
P = TypeVar("P", "Port", PortMapping)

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


class Update(Model, frozen=True):
    """How a group gets a new version. A `migrate` block has four of these fields."""

    max_parallel: int = 1
    health_check: str = "checks"
    min_healthy_time: int = 10 * SECOND_NS
    healthy_deadline: int = 300 * SECOND_NS
    progress_deadline: int = 600 * SECOND_NS
    stagger: int = 30 * SECOND_NS
    canary: int = 0
    auto_promote: bool = False
    auto_revert: bool = False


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


class Network(Model, frozen=True):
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


class Service(Model, frozen=True):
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
    connect: Any = None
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


class Template(Model, frozen=True):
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
    wait: Any = None


class Artifact(Model, frozen=True):
    """Something to download before a task starts."""

    getter_source: str = ""
    relative_dest: str = ""
    getter_mode: str = "any"
    getter_options: dict[str, str] | None = None
    getter_headers: dict[str, str] | None = None
    getter_insecure: bool = False
    chown: bool = False


class Identity(Model, frozen=True):
    """A JWT that says which task has it, and where the task finds it."""

    name: str = DEFAULT_IDENTITY
    audience: list[str] | None = None
    env: bool = False
    file: bool = False
    filepath: str = ""
    ttl: int = 0
    change_mode: str = "noop"
    change_signal: str = ""


class Vault(Model, frozen=True):
    """How a task gets its token for Vault, and what happens to the task when it gets a new one."""

    role: str = ""
    namespace: str = ""
    cluster: str = "default"
    env: bool = True
    disable_file: bool = False
    change_mode: str = "restart"
    change_signal: str = "SIGHUP"
    allow_token_expiration: bool = False


class Lifecycle(Model, frozen=True):
    """When a task runs: "prestart", "poststart", "poststop", or empty for a main task."""

    hook: str = ""
    sidecar: bool = False


class DispatchPayload(Model, frozen=True):
    """The file below local/ that gets the payload of a dispatched job."""

    file: str = ""


class Volume(Model, frozen=True):
    """A volume that a group needs on its node."""

    name: str = ""
    type: str = "host"
    source: str = ""
    read_only: bool = False
    per_alloc: bool = False
    sticky: bool = False
    access_mode: str = ""


class VolumeMount(Model, frozen=True):
    """Where a task sees a volume of its group."""

    volume: str = ""
    destination: str = ""
    read_only: bool = False
    propagation_mode: str = "private"


class Periodic(Model, frozen=True):
    """When a job starts."""

    enabled: bool = True
    spec: str = ""
    specs: list[str] | None = None
    spec_type: str = "cron"
    time_zone: str = "UTC"
    prohibit_overlap: bool = False


class Parameterized(Model, frozen=True):
    """What a dispatch may and must bring."""

    payload: str = "optional"
    meta_required: list[str] | None = None
    meta_optional: list[str] | None = None


class Affinity(Constraint, frozen=True):
    """A preference for nodes that meet a condition; against them with a negative weight."""

    weight: int = 50


class SpreadTarget(Model, frozen=True):
    """The share of a group that should be on nodes with one value."""

    value: str = ""
    percent: int = 0


class Spread(Model, frozen=True):
    """Distributes a group over the values of an attribute; evenly without targets."""

    attribute: str = ""
    weight: int = 50
    spread_target: list[SpreadTarget] | None = None


def read(kind: type[B], value: Any) -> B:
    """Return a stored block; its defaults if it is missing, or was stored unchecked and is malformed."""
    try:
        return msgspec.convert(value, kind) if value else kind()
    except msgspec.ValidationError:
        return kind()


def read_all(kind: type[B], values: Any) -> list[B]:
    """Return a stored list of blocks."""
    return [read(kind, value) for value in values] if isinstance(values, list) else []


def completed(kind: type[Model], value: Any, where: str) -> Any:
    """Return a posted block with its defaults; raises ValueError that names *where* it is malformed."""
    if value is None:
        return None
    try:
        return msgspec.to_builtins(msgspec.convert(_given(value), kind)) | {
            key: each for key, each in value.items() if key not in kind.__struct_encode_fields__
        }
    except msgspec.ValidationError as error:
        raise ValueError(f"{where} is malformed: {error}") from None


def completed_all(kind: type[Model], values: Any, where: str) -> list[Any] | None:
    """Return a posted list of blocks with their defaults; raises as `completed`."""
    if not values:
        return None
    if not isinstance(values, list) or None in values:
        raise ValueError(f"{where} is malformed: expected a list of objects")
    return [completed(kind, value, where) for value in values]


def _given(value: Any) -> Any:
    """Return *value* without the empty members that Go's encoder writes for what a file leaves out."""
    if isinstance(value, list):
        return [_given(each) for each in value]
    if isinstance(value, dict):
        return {key: _given(each) for key, each in value.items() if each is not None and each != ""}
    return value


def rolling(group: TaskGroup) -> Update | None:
    """Return the update block of *group*; None if all its allocations are replaced at once."""
    update = read(Update, group.update) if group.update else None
    return update if update is not None and update.max_parallel > 0 else None


def network_of(group: TaskGroup) -> Network:
    """Return the network of *group*, with the ports that its tasks ask for in their `resources`.

    A label that several tasks use becomes TASK_LABEL, so that each port has its own.
    """
    owned = [(task.name, each) for task in group.tasks for each in _networks_of(task)]
    own = read_all(Network, group.networks)
    if len(owned) > 1:
        counts = Counter(port.label for _, each in owned for port in each.ports)
        shared = {label for label in counts if counts[label] > 1} - {port.label for each in own for port in each.ports}
        owned = [(name, _qualified(each, name, shared)) for name, each in owned]
    first, *others = [*own, *(each for _, each in owned)] or [Network()]
    if not others:
        return first
    return replace(
        first,
        reserved_ports=[port for each in (first, *others) for port in each.reserved_ports or ()],
        dynamic_ports=[port for each in (first, *others) for port in each.dynamic_ports or ()],
    )


def _networks_of(task: Task) -> list[Network]:
    return read_all(Network, task.resources.networks) if task.resources else []


def _qualified(network: Network, task: str, labels: set[str]) -> Network:
    def renamed(ports: list[Port] | None) -> list[Port]:
        return [replace(each, label=f"{task}_{each.label}") if each.label in labels else each for each in ports or ()]

    return replace(
        network, reserved_ports=renamed(network.reserved_ports), dynamic_ports=renamed(network.dynamic_ports)
    )


def ports_seen_by(name: str, group: TaskGroup | None, ports: Iterable[P]) -> list[P]:
    """Return *ports*, and again under the labels that the task *name* may use for ports in `resources`.

    As in Nomad, those are LABEL for its own ports, and TASK_LABEL for the ports of other tasks.
    """
    known = {port.label: port for port in ports}
    seen = dict(known)
    for task in group.tasks if group else ():
        for label in (port.label for network in _networks_of(task) for port in network.ports):
            alias = label if task.name == name else f"{task.name}_{label}"
            if port := known.get(label) or known.get(f"{task.name}_{label}"):
                seen.setdefault(alias, replace(port, label=alias))
    return list(seen.values())


def services_of(group: TaskGroup) -> list[tuple[str, Service]]:
    """Return all services of *group*, each with the name of its task; "" for the group's own."""
    owners = [("", group.services), *((task.name, task.services) for task in group.tasks)]
    return [(owner, service) for owner, services in owners for service in read_all(Service, services)]


def registered_services(group: TaskGroup) -> list[tuple[str, Service]]:
    """As `services_of`, but without Consul's if the cluster had no client with Consul when the job was registered."""
    has_consul = NEEDS_CONSUL in (group.constraints or ())
    return [each for each in services_of(group) if has_consul or each[1].provider == NOMAD_PROVIDER]


def volumes_of(group: TaskGroup) -> dict[str, Volume]:
    """Return the volumes of *group*, by the names that its tasks use."""
    return {name: read(Volume, each) for name, each in group.volumes.items()} if isinstance(group.volumes, dict) else {}


def identities_of(task: Task) -> list[Identity]:
    """Return the identities that *task* gets in its environment or in a file."""
    return [each for each in signed_identities(task) if each.env or each.file]


def signed_identities(task: Task) -> list[Identity]:
    """Return those identities, and the one with which the client logs *task* in to Vault."""
    if not task.identity and not task.identities:
        return []
    found = [read(Identity, _given(task.identity)), *read_all(Identity, _given(task.identities))]
    return [each for each in found if each.env or each.file or (task.vault is not None and each.name == VAULT_IDENTITY)]
