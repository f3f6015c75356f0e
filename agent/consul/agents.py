"""Agents as services in Consul, with Nomad's names and tags, and how servers are found among them."""

from collections.abc import Iterator

from agent.config.addresses import split_host_port
from agent.config.schema import AgentConfig
from agent.consul.api import ConsulApi
from agent.consul.registrar import Registration
from agent.model.base import Model
from agent.model.ids import derived_id
from telemetry.shared.address import join_host_port

_PORTS = {"http": "HTTP", "rpc": "RPC", "serf": "Serf"}


class _Listed(Model, frozen=True):
    service_address: str
    service_port: int
    service_meta: dict[str, str] | None = None


class _About(Model, frozen=True):
    version: str
    datacenter: str
    node_name: str
    server: bool


class _Self(Model, frozen=True):
    config: _About


async def attributes_of(api: ConsulApi) -> dict[str, str]:
    """Return a client's attributes that describe its Consul agent; raises ConsulError."""
    about = (await api.get("/v1/agent/self", _Self)).config
    return {
        "consul.version": about.version, "consul.datacenter": about.datacenter,
        "consul.server": str(about.server).lower(), "unique.consul.name": about.node_name,
    }  # fmt: skip


def own_services(config: AgentConfig) -> Iterator[Registration]:
    """Yield one service for each port of a server, and one for the HTTP port of a client."""
    consul = config.consul
    if consul.auto_advertise and config.server.enabled:
        yield from (_service(config, "server", consul.server_service_name, port) for port in _PORTS)
    if consul.auto_advertise and config.client.enabled:
        yield _service(config, "client", consul.client_service_name, "http")


async def servers_in(api: ConsulApi, region: str, port: str) -> list[str]:
    """Return the "rpc" or "serf" addresses of a region's servers; raises ConsulError. Before an election, none is healthy."""
    found = await api.get(f"/v1/catalog/service/{api.settings.server_service_name}", list[_Listed], tag=port, stale="")
    ours = (each for each in found if (each.service_meta or {}).get("region") == region)
    return sorted({join_host_port(each.service_address, each.service_port) for each in ours})


def _service(config: AgentConfig, role: str, name: str, port: str) -> Registration:
    checked = getattr(config.advertise, port)
    host, number = split_host_port(checked, 0)
    if not config.consul.checks_use_advertise:
        bound = config.addresses.http[0] if port == "http" else getattr(config.addresses, port)
        checked = join_host_port({"0.0.0.0": "127.0.0.1", "::": "::1"}.get(bound, bound), getattr(config.ports, port))
    key = f"_nomad-{role}-{derived_id(f'{config.name}.{config.region}')}-{port}"
    check: Registration = {
        "CheckID": key,
        "Name": f"Nomad {role.title()} {_PORTS[port]} Check",
        "Interval": "10s",
        "Timeout": "6s",
    }
    # Consul has no certificate for an API that demands one.
    if port == "http" and not (config.tls.http and config.tls.verify_https_client):
        check |= {"HTTP": f"http{'s' * config.tls.http}://{checked}/v1/agent/health?type={role}", "TLSSkipVerify": True}
    else:
        check["TCP"] = checked
    return {
        "ID": key, "Name": name, "Tags": [port, *config.consul.tags], "Address": host, "Port": number,
        "Meta": {"region": config.region}, "Checks": [check],
    }  # fmt: skip
