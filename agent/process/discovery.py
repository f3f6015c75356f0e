"""Finds servers through SRV records and Consul, for as long as an agent lacks them."""

import asyncio
import logging
from collections.abc import Awaitable, Callable
from functools import partial

from agent.config.schema import AgentConfig
from agent.consul.agents import servers_in
from agent.consul.api import ConsulApi
from agent.errors import OutriderError, Unreachable
from telemetry.shared.address import join_host_port

LOOK_SECONDS, DNS_SECONDS = 2.0, 5.0

Source = Callable[[], Awaitable[list[str]]]


def sources_of(config: AgentConfig, consul: ConsulApi | None) -> list[Source]:
    """Return the discovery sources. They yield gossip addresses for a server, and RPC addresses for a client."""
    is_server = config.server.enabled
    found: list[Source] = [
        partial(srv_targets, name) for name in (config.server if is_server else config.client).server_join.srv_names
    ]
    if consul is not None and (config.consul.server_auto_join if is_server else config.consul.client_auto_join):
        found.append(partial(servers_in, consul, config.region, "serf" if is_server else "rpc"))
    return found


async def srv_targets(name: str) -> list[str]:
    """Return host:port of each SRV record of *name*; raises Unreachable."""
    import dns.asyncresolver  # noqa: PLC0415 - few agents need it
    import dns.exception  # noqa: PLC0415

    try:
        records = await dns.asyncresolver.resolve(name, "SRV", search=True, lifetime=DNS_SECONDS)
    except (dns.exception.DNSException, OSError) as error:
        raise Unreachable(f"no SRV records for {name}: {type(error).__name__}") from error
    return sorted(join_host_port(each.target.to_text().rstrip("."), each.port) for each in records if each.port)


async def discover(
    sources: list[Source], lacks: Callable[[], bool], use: Callable[[list[str]], Awaitable[object]]
) -> None:
    """Give *use* what the sources find, once at the start and whenever the agent *lacks* servers."""
    logger, last_error = logging.getLogger("agent.joiner"), ""
    found: list[str] = []
    while True:
        if not found or lacks():
            found, errors = [], []
            for source in sources:
                try:
                    found += await source()
                except OutriderError as error:
                    errors.append(str(error))
            if (
                news := f"found={','.join(found) or 'none'}" + "".join(f" error={each!r}" for each in errors)
            ) != last_error:
                logger.log(logging.WARNING if errors else logging.INFO, "looking for servers: %s", last_error := news)
            if found:
                await use(found)
        await asyncio.sleep(LOOK_SECONDS)
