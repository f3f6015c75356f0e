"""The services of an allocation, and their http and tcp checks. Source: Nomad, client/serviceregistration."""

import asyncio
import hashlib
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from functools import partial
from typing import Any

import aiohttp
import msgspec

from agent.client.environment import Words
from agent.consul.registrar import CheckState
from agent.model import blocks
from agent.model.alloc import Allocation, PortMapping
from agent.model.groups import ports_seen_by, services_of
from agent.model.job import SECOND_NS, TaskGroup
from agent.model.records import ServiceRegistration
from agent.shared.tasks import Tasks
from agent.tls import system
from telemetry.shared.address import join_host_port
from telemetry.shared.clock import Clock

OUTPUT_BYTES_MAX = 3 * 1024

REDIRECTS_MAX = 10
"""As in Go's HTTP client, which Nomad's checks use."""


@dataclass(frozen=True, slots=True)
class Offer:
    """A service with all references interpolated. The task name is "" for a group service."""

    task: str
    registration: ServiceRegistration
    checks: tuple[tuple[blocks.Check, str, int], ...]
    """Each check, with its target address and port."""
    service: blocks.Service

    @property
    def in_consul(self) -> bool:
        """Whether Consul lists and checks it."""
        return self.service.provider != blocks.NOMAD_PROVIDER


def offers(alloc: Allocation, group: TaskGroup, datacenter: str, words_of: Callable[[str], Words]) -> list[Offer]:
    """Return the services of *alloc*."""
    found = []
    for task, written in services_of(group):
        service = blocks.read(blocks.Service, words_of(task).fill_all(msgspec.to_builtins(written)))
        ports = ports_seen_by(task, group, alloc.ports)
        address, port = _place(ports, service.port_label)
        registration = ServiceRegistration(
            id=f"_nomad-task-{alloc.id}-{task or f'group-{group.name}'}-{service.name}-{service.port_label}",
            namespace=alloc.namespace, service_name=service.name, node_id=alloc.node_id, datacenter=datacenter,
            job_id=alloc.job_id, alloc_id=alloc.id, address=service.address or address, port=port,
            tags=(service.canary_tags if alloc.canary else None) or service.tags or [],
        )  # fmt: skip
        places = [(check, *_place(ports, check.port_label or service.port_label)) for check in service.checks or ()]
        found.append(
            Offer(
                task, registration, tuple((check, host or service.address, at) for check, host, at in places), service
            )
        )
    return found


def _place(ports: list[PortMapping], label: str) -> tuple[str, int]:
    named = ((port.host_ip, port.value) for port in ports if port.label == label)
    return next(named, ("", int(label) if label.isdecimal() else 0))


class Checks:
    """Runs the checks of one allocation.

    *on_failure* gets a check, and the times of its latest consecutive failures.
    """

    def __init__(
        self,
        clock: Clock,
        background: Tasks,
        on_failure: Callable[[blocks.Check, list[float]], None],
        ask_consul: Callable[[str, blocks.Check], Awaitable[CheckState | None]],
    ) -> None:
        self.results: dict[str, dict[str, Any]] = {}
        """As `/v1/client/allocation/:id/checks` shows them."""
        self._clock = clock
        self._background = background
        self._on_failure = on_failure
        self._ask_consul = ask_consul
        self._running: dict[str, asyncio.Task[None]] = {}
        self._passing: dict[str, int] = {}

    @property
    def passing_since(self) -> int | None:
        """The time since which all health-relevant checks have passed, in Unix nanoseconds.

        None if one is not passing.
        """
        counted = [self._passing.get(key, 0) for key, result in self.results.items() if result["Mode"] == "healthiness"]
        return max(counted, default=0) if all(counted) else None

    def run(self, alloc_name: str, offered: list[Offer]) -> None:
        """Run the checks of *offered* and no others."""
        wanted = {check_id(offer, each): (offer, each) for offer in offered for each in offer.checks}
        for key in self._running.keys() - wanted.keys():
            self._running.pop(key).cancel()
            self._passing.pop(key, None)
            del self.results[key]
        for key in wanted.keys() - self._running.keys():
            offer, (check, host, port) = wanted[key]
            self.results[key] = {
                "ID": key, "Check": check.name, "Group": alloc_name, "Task": offer.task,
                "Service": offer.registration.service_name, "Status": "pending", "Output": "nomad: waiting to run",
                "Mode": "readiness" if check.on_update == "ignore" else "healthiness", "Timestamp": int(self._clock.wall()),
            }  # fmt: skip
            self._running[key] = self._background.spawn(
                "client-check", partial(self._repeat, key, check, host, port, in_consul=offer.in_consul)
            )

    async def _repeat(self, key: str, check: blocks.Check, host: str, port: int, *, in_consul: bool) -> None:
        failures: list[float] = []
        restart, interval = check.check_restart or blocks.CheckRestart(), max(1.0, check.interval / SECOND_NS)
        while True:
            if in_consul:
                found, code = await self._ask_consul(key, check), 0
            else:
                answers, code, output = await probe(check, host, port)
                found = CheckState("passing" if answers else "critical", output)
            now = self._clock.wall()
            # Without Consul nothing is known: no task becomes healthy, and none is restarted.
            status = found.status if found else ""
            passes = status == "passing" or (status == "warning" and check.on_update == "ignore_warnings")
            fails = status == "critical" or (status == "warning" and not restart.ignore_warnings)
            self.results[key] |= {
                "Status": "success" if passes else "failure" if found else "pending",
                "StatusCode": code,
                "Output": found.output if found else "nomad: waiting for Consul",
                "Timestamp": int(now),
            }
            self._passing[key] = (self._passing.get(key) or int(now * SECOND_NS)) if passes else 0
            failures = [*failures, now][-restart.limit :] if fails and restart.limit > 0 else []
            if failures and len(failures) == restart.limit:
                self._on_failure(check, failures)
            await asyncio.sleep(interval if found else 1.0)


def check_id(offer: Offer, check: tuple[blocks.Check, str, int]) -> str:
    """Return an id that changes whenever the check does."""
    return hashlib.sha256(msgspec.json.encode((offer.registration.id, check))).hexdigest()[:32]


async def probe(check: blocks.Check, host: str, port: int) -> tuple[bool, int, str]:
    """Run the check once; return whether it passes, the HTTP status, and the output."""
    try:
        async with asyncio.timeout(check.timeout / SECOND_NS):
            if check.type == "http":
                return await _http(check, url_of(check, join_host_port(host, port)))
            _, writer = await asyncio.open_connection(host, port)
            writer.close()
    except aiohttp.TooManyRedirects:
        return False, 0, f"nomad: stopped after {REDIRECTS_MAX} redirects"
    except (OSError, ValueError, OverflowError, aiohttp.ClientError) as error:
        return False, 0, f"nomad: {str(error) or 'no answer within the timeout'}"
    return True, 0, "nomad: tcp ok"


def url_of(check: blocks.Check, address: str) -> str:
    """Return the URL of an HTTP check."""
    return f"{check.protocol or 'http'}://{address}/{check.path.removeprefix('/')}"


async def _http(check: blocks.Check, url: str) -> tuple[bool, int, str]:
    headers = [(name, value) for name, values in (check.header or {}).items() for value in values]
    async with (
        aiohttp.ClientSession(cookie_jar=aiohttp.DummyCookieJar()) as session,
        session.request(
            check.method or "GET",
            url,
            headers=headers,
            data=check.body or None,
            ssl=False if check.tls_skip_verify else system.context(),
            max_redirects=REDIRECTS_MAX,
        ) as answer,
    ):
        if answer.status < 400:
            return True, answer.status, "nomad: http ok"
        return False, answer.status, (await answer.content.read(OUTPUT_BYTES_MAX)).decode(errors="replace")
