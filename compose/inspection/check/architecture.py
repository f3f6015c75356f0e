"""`outrider check --architecture`: lists deviations from Nomad's reference architecture, most urgent first."""

from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import PurePosixPath

from compose.inspection.check.agents import AGENT_CHECKS
from compose.inspection.check.check import Check, Seen, some
from compose.inspection.check.facts import AgentFacts, Facts, RegionFacts
from compose.inspection.check.region import DISK_TIMERS, REGION_CHECKS, typical, unsound_size
from telemetry.catalogue import client, raft
from telemetry.catalogue.metric import Role
from telemetry.shared.finding import Weight

SMALL_SERVER = {"cores": 2, "GB of memory": 8, "GB of disk": 50}
_NOMINAL = 0.9
"""A machine reports a little less memory and disk than it was sold with."""

_TLS_KEYS = {"rpc": "EnableRPC", "http": "EnableHTTP", "verify_server_hostname": "VerifyServerHostname"}
_SHARED = {check.name: check for check in (*AGENT_CHECKS, *REGION_CHECKS)}


def _regions(facts: Facts) -> Sequence[RegionFacts]:
    return facts.regions


def _of_agents(weight: Weight, problem: Callable[[AgentFacts], str]) -> Callable[[RegionFacts, Facts], Iterator[Seen]]:
    """Group the agents of a region that have the same *problem* into one finding."""

    def look(region: RegionFacts, facts: Facts) -> Iterator[Seen]:
        names: dict[str, list[str]] = {}
        for agent in facts.agents:
            if agent.region == region.name and agent.config and (found := problem(agent)):
                names.setdefault(found, []).append(agent.name)
        return (Seen(weight, some(each), found) for found, each in names.items())

    return look


def _number(region: RegionFacts, _: Facts) -> Iterator[Seen]:
    survives_a_loss = len(region.servers) >= 3
    return (each if survives_a_loss else replace(each, weight=Weight.ERROR) for each in unsound_size(region))


def _zones(region: RegionFacts, _: Facts) -> Iterator[Seen]:
    zones, place = Counter(each.tag("dc") for each in region.servers), f"region {region.name}"
    for zone, count in zones.most_common(1):
        if 2 * count >= zones.total() >= 3:
            yield Seen(Weight.WARNING, place, f"{count} of {zones.total()} servers are in datacenter {zone}")
    of_clients = {each.Datacenter for each in region.ready}
    if len(of_clients) == 1:
        yield Seen(
            Weight.WARNING, place, f"all ready clients are in datacenter {of_clients.pop()}",
            "If the only datacenter with ready clients fails, no jobs can run.",
            "Add clients in another availability zone, and set each new client's `datacenter` to its zone.",
        )  # fmt: skip


def _acl(agent: AgentFacts) -> str:
    return "" if agent.has_acl else "ACLs are off"


def _tls(agent: AgentFacts) -> str:
    tls = agent.config.get("TLSConfig") or {}
    if off := [f"tls.{key}" for key, field in _TLS_KEYS.items() if not tls.get(field)]:
        return f"{', '.join(off)} {'are' if off[1:] else 'is'} off"
    return "`tls.rpc_upgrade_mode` accepts calls without TLS" if tls.get("RPCUpgradeMode") else ""


def _gossip(agent: AgentFacts) -> str:
    return "gossip is not encrypted" if agent.stat("serf", "encrypted") == "false" else ""


def _ports(region: RegionFacts, facts: Facts) -> Iterator[Seen]:
    """Check ports from the agents' view of each other: a firewall may legitimately block this machine."""
    answering = {agent.name: agent for agent in facts.servers_of(region.name)}
    for member in region.servers:
        name = member.Name.rpartition(".")[0]
        if (agent := answering.get(name)) is None:
            continue
        if member.Status == "failed":
            yield Seen(
                Weight.ERROR,
                name,
                f"the server is running, but the other servers cannot reach its gossip port {member.Port} (TCP and UDP)",
            )
        elif region.leader and agent.body and not agent.stat("nomad", "leader_addr"):
            port = (agent.config.get("Ports") or {}).get("Raft") or member.tag("port")
            yield Seen(Weight.ERROR, name, f"gossip works, but the leader cannot reach the server on port {port}")
    ready = {each.ID for each in region.ready}
    for agent in facts.clients if region.leader and not region.errors else ():
        if agent.region == region.name and agent.body and agent.stat("client", "node_id") not in ready:
            servers = agent.stat("client", "known_servers") or "their RPC port"
            yield Seen(
                Weight.ERROR,
                agent.name,
                f"the client is running, but its heartbeats do not reach the servers at {servers}",
            )


def _loopback(agent: AgentFacts) -> str:
    advertised = agent.config.get("AdvertiseAddrs") or {}
    address = str(advertised.get("RPC" if Role.SERVER in agent.roles else "HTTP"))
    return "the agent advertises a loopback address" if address.startswith(("127.", "[::1]", "localhost:")) else ""


def _size_of(agent: AgentFacts) -> Mapping[str, float]:
    """Return a server's resources, keyed like `SMALL_SERVER`. Unreported values are 0."""

    def stat(name: str) -> int:
        return int(text) if (text := agent.stat("runtime", name)).isdecimal() else 0

    folder = PurePosixPath(
        (agent.config.get("Server") or {}).get("DataDir") or f"{agent.config.get('DataDir', '')}/server"
    )
    mount = next((agent.disks[str(each)] for each in (folder, *folder.parents) if str(each) in agent.disks), {})
    as_client = agent.scrape.of(client.HOST_MEMORY_TOTAL.name) if agent.scrape else ()
    memory = stat("memory_bytes") or max((each.value for each in as_client), default=0)
    disk = stat("disk_bytes") or mount.get("DiskMB", 0) * 2**20
    return dict(zip(SMALL_SERVER, (stat("cpu_count"), memory / 1e9, disk / 1e9), strict=True))


def _too_small(agent: AgentFacts) -> str:
    size = _size_of(agent) if Role.SERVER in agent.roles else {}
    return ", ".join(
        f"only {has:.0f} of {SMALL_SERVER[what]} {what}"
        for what, has in size.items()
        if 0 < has < _NOMINAL * SMALL_SERVER[what]
    )


def unmeasured(facts: Facts) -> Iterator[str]:
    """Yield the comparisons that were skipped, so that they are not mistaken for passes."""
    for region in facts.regions:
        servers = facts.servers_of(region.name)
        if (lacking := len(region.servers) - len(servers)) > 0:
            yield (
                f"region {region.name}: {lacking} of its servers could not be checked; pass --address once for "
                "each server"
            )
        if not any(typical(each.scrape, raft.REPLICATION_HEARTBEAT) for each in servers if each.is_leader):
            yield (f"region {region.name}: latency was not measured, because no leader reported Raft heartbeat metrics")
        if idle := [each.name for each in servers if not any(typical(each.scrape, timer) for timer in DISK_TIMERS)]:
            yield (
                f"{some(idle)}: disk speed was not measured, because nothing was written to disk recently. Change"
                " something in the cluster, for example with `job run`. Within a minute of the change, run"
                " `outrider check --architecture` again"
            )
        for what, least in SMALL_SERVER.items():
            if silent := [each.name for each in servers if not _size_of(each)[what]]:
                yield (
                    f"{some(silent)}: the API does not report the machine's size, so check by hand that the machine"
                    f" has at least {least} {what}"
                )


ARCHITECTURE_CHECKS = (
    _SHARED["answers"],
    _SHARED["leader"],
    Check(
        name="ports",
        what="The leader must be able to reach every running server. The servers must be able to reach each other's"
        " gossip ports. Every running client must be able to reach a server.",
        why="If Nomad cannot reach an agent, it marks the agent as failed.",
        remedy="Open the blocked port between the agents, in both directions, and check the `advertise` block.",
        subjects=_regions,
        look=_ports,
    ),
    _SHARED["members"],
    replace(
        _SHARED["size"],
        what="The region should have three, five or seven servers.",
        remedy="Run three or five servers, and list them in outrider.yaml.",
        look=_number,
    ),
    Check(
        name="mutual-tls",
        what="RPC and HTTP must use TLS, and `verify_server_hostname` must be enabled.",
        why="Without TLS, anyone with access to the ports can read tokens and join as an agent, even if ACLs are"
        " enabled.",
        remedy="Create certificates with `nomad tls`, and set the `tls` block on every agent.",
        subjects=_regions,
        look=_of_agents(Weight.ERROR, _tls),
    ),
    Check(
        name="acl",
        what="ACLs must be enabled on every agent.",
        why="Without ACLs, anyone with access to the API can run any command on every client.",
        remedy="Set `acl { enabled = true }` on every agent, then run `acl bootstrap`.",
        subjects=_regions,
        look=_of_agents(Weight.ERROR, _acl),
    ),
    Check(
        name="gossip-key",
        what="The servers must encrypt their gossip.",
        why="Without encryption, anyone with access to the gossip port can pose as a server or mark a server as failed.",
        remedy="Create a key with `operator gossip keyring generate`. Set `server.encrypt` to the same key on all"
        " servers of all regions.",
        subjects=_regions,
        look=_of_agents(Weight.ERROR, _gossip),
    ),
    Check(
        name="zones",
        what="Each datacenter should hold fewer than half of the servers. The clients should be spread over at least two"
        " datacenters.",
        why="If a datacenter with at least half of the servers fails, the region loses its quorum.",
        remedy="Spread the servers over three availability zones, and set each server's `datacenter` to its zone.",
        subjects=_regions,
        look=_zones,
    ),
    Check(
        name="addresses",
        what="Agents should advertise addresses that other machines can reach.",
        why="Loopback addresses work only if the agents share one machine. Agents that share a machine all"
        " stop when the machine fails.",
        remedy="Run each agent on its own machine, and set `bind_addr` or the `advertise` block to the machine's"
        " network address.",
        subjects=_regions,
        look=_of_agents(Weight.WARNING, _loopback),
    ),
    _SHARED["round-trip"],
    _SHARED["disk"],
    Check(
        name="server-size",
        what=f"Each server should have at least {', '.join(f'{least} {what}' for what, least in SMALL_SERVER.items())}.",
        why="A server keeps the whole cluster state in memory. A server also needs disk space for Raft snapshots.",
        remedy="Move the servers to larger machines, one at a time.",
        subjects=_regions,
        look=_of_agents(Weight.WARNING, _too_small),
    ),
    Check(
        name="dedicated",
        what="A server should not also run as a client.",
        why="A busy task can slow the server down, and a slow server can lose leadership.",
        remedy="First make sure that other clients have room for all jobs."
        " Drain each server that also runs as a client. Then set `client { enabled = false }` in the server's"
        " configuration.",
        subjects=_regions,
        look=_of_agents(
            Weight.WARNING,
            lambda agent: "the agent runs as both server and client" * (agent.roles == Role.SERVER | Role.CLIENT),
        ),
    ),
)
