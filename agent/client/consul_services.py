"""Converts an allocation's services to Consul registrations, and reads their check results."""

import asyncio
import contextlib
from collections.abc import Awaitable, Callable, Sequence
from subprocess import DEVNULL, PIPE, STDOUT

from agent.client import commands
from agent.client.drivers.base import Command
from agent.client.services import OUTPUT_BYTES_MAX, Offer, check_id, url_of
from agent.config.units import format_duration
from agent.consul.registrar import CheckState, Registrar, Registration
from agent.errors import OutriderError
from agent.model.blocks import Check
from agent.model.job import SECOND_NS
from telemetry.shared.address import join_host_port

_TTL_MARGIN_NS = 31 * SECOND_NS
"""How long the result of a script stays valid beyond its interval, as in Nomad: the agent may be restarting."""

InTask = Callable[[str, Sequence[str]], Awaitable[Command]]


def registration(offer: Offer, *, canary: bool) -> Registration:
    """Return the Consul registration for *offer*."""
    place, service = offer.registration, offer.service
    return {
        "ID": place.id, "Name": place.service_name, "Tags": place.tags, "Address": place.address, "Port": place.port,
        "Meta": (service.canary_meta if canary else None) or service.meta or {},
        "EnableTagOverride": service.enable_tag_override,
        "Weights": {"Passing": 1, "Warning": 1} | {name: weight for name, weight in (service.weights or {}).items() if weight},
        "TaggedAddresses": {name: {"Address": host, "Port": place.port} for name, host in (service.tagged_addresses or {}).items()},
        "Checks": [_check(check_id(offer, each), each[0], join_host_port(*each[1:])) for each in offer.checks],
    }  # fmt: skip


def _check(key: str, check: Check, address: str) -> Registration:
    paced = {
        "Interval": format_duration(check.interval / SECOND_NS),
        "Timeout": format_duration(check.timeout / SECOND_NS),
    }
    tls = {"TLSSkipVerify": check.tls_skip_verify, "TLSServerName": check.tls_server_name}
    by_type: dict[str, Registration] = {
        "http": {
            "HTTP": url_of(check, address),
            "Method": check.method,
            "Header": check.header,
            "Body": check.body,
            **paced,
            **tls,
        },
        "tcp": {"TCP": address, **paced},
        "grpc": {
            "GRPC": f"{address}/{check.grpc_service}".rstrip("/"),
            "GRPCUseTLS": check.grpc_use_tls,
            **paced,
            **tls,
        },
        "script": {"TTL": format_duration((check.interval + check.timeout + _TTL_MARGIN_NS) / SECOND_NS)},
    }
    fields = {
        "CheckID": key, "Name": check.name, "Status": check.initial_status, "Notes": check.notes,
        "SuccessBeforePassing": check.success_before_passing, "FailuresBeforeWarning": check.failures_before_warning,
        "FailuresBeforeCritical": check.failures_before_critical, **by_type.get(check.type, {}),
    }  # fmt: skip
    # An older Consul refuses a field that it does not know, even an empty one.
    return {name: value for name, value in fields.items() if value}


async def result(registrar: Registrar | None, in_task: InTask, key: str, check: Check) -> CheckState | None:
    """Return a check's result from Consul, or None. A script check first runs here, inside its task."""
    if registrar is None:
        return None
    if check.type == "script" and key in registrar.checks:
        found = await _run(in_task, check)
        with contextlib.suppress(OutriderError):  # the registrar reports an absent Consul
            await registrar.api.put(f"/v1/agent/check/update/{key}", {"Status": found.status, "Output": found.output})
            return found
    return registrar.checks.get(key)


async def _run(in_task: InTask, check: Check) -> CheckState:
    try:
        words, options = await in_task(check.task_name, [check.command, *(check.args or ())])
        async with (
            asyncio.timeout(check.timeout / SECOND_NS),
            commands.started(*words, stdin=DEVNULL, stdout=PIPE, stderr=STDOUT, **options) as process,
        ):
            assert process.stdout is not None
            output = b""
            while part := await process.stdout.read(1 << 16):
                output = (output + part)[-OUTPUT_BYTES_MAX:]
            code = await process.wait()
    except (OutriderError, OSError, ValueError) as error:
        return CheckState("critical", str(error) or "the script timed out")
    return CheckState({0: "passing", 1: "warning"}.get(code, "critical"), output.decode(errors="replace"))
