"""Derives a group's ports, services and identities from its own blocks and those of its tasks."""

from collections import Counter
from collections.abc import Iterable

from msgspec.structs import replace

from agent.model.alloc import PortMapping
from agent.model.blocks import NEEDS_CONSUL, NOMAD_PROVIDER, VAULT_IDENTITY, Identity, Network, Port, Service, Update
from agent.model.job import Task, TaskGroup


def rolling(group: TaskGroup) -> Update | None:
    """Return the update block of *group*; None if all its allocations are replaced at once."""
    return group.update if group.update and group.update.max_parallel > 0 else None


def network_of(group: TaskGroup) -> Network:
    """Return the network of *group*, with the ports that its tasks ask for in their `resources`.

    A label that several tasks use becomes TASK_LABEL, so that each port has its own.
    """
    owned = [(task.name, each) for task in group.tasks for each in _networks_of(task)]
    own: list[Network] = group.networks
    if not owned and len(own) < 2:
        return own[0] if own else Network()
    if len(owned) > 1:
        counts = Counter(port.label for _, each in owned for port in each.ports)
        shared = {label for label in counts if counts[label] > 1} - {port.label for each in own for port in each.ports}
        owned = [(name, _qualified(each, name, shared)) for name, each in owned]
    first, *others = [*own, *(each for _, each in owned)]
    if not others:
        return first
    return replace(
        first,
        reserved_ports=[port for each in (first, *others) for port in each.reserved_ports or ()],
        dynamic_ports=[port for each in (first, *others) for port in each.dynamic_ports or ()],
    )


def _networks_of(task: Task) -> list[Network]:
    return task.resources.networks if task.resources else []


def _qualified(network: Network, task: str, labels: set[str]) -> Network:
    def renamed(ports: list[Port] | None) -> list[Port]:
        return [replace(each, label=f"{task}_{each.label}") if each.label in labels else each for each in ports or ()]

    return replace(
        network, reserved_ports=renamed(network.reserved_ports), dynamic_ports=renamed(network.dynamic_ports)
    )


def ports_seen_by[P: (Port, PortMapping)](name: str, group: TaskGroup | None, ports: Iterable[P]) -> list[P]:
    """Return *ports*, plus aliases under the labels that the task *name* may use for ports in `resources`.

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
    of_tasks = [(task.name, service) for task in group.tasks for service in task.services]
    return [("", service) for service in group.services] + of_tasks


def registered_services(group: TaskGroup) -> list[tuple[str, Service]]:
    """As `services_of`, but without Consul's if the cluster had no client with Consul when the job was registered."""
    has_consul = NEEDS_CONSUL in (group.constraints or ())
    return [each for each in services_of(group) if has_consul or each[1].provider == NOMAD_PROVIDER]


def identities_of(task: Task) -> list[Identity]:
    """Return the identities that *task* gets in its environment or in a file."""
    return [each for each in signed_identities(task) if each.env or each.file]


def signed_identities(task: Task) -> list[Identity]:
    """Return the task's `identities_of`, plus the identity with which the client logs *task* in to Vault."""
    found = [task.identity, *task.identities] if task.identity else task.identities
    return [each for each in found if each.env or each.file or (task.vault is not None and each.name == VAULT_IDENTITY)]
