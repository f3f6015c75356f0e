"""The section `deploy` of outrider.yaml: how the Nomad jobs run, and on which client."""

from dataclasses import dataclass
from enum import Enum

from compose.settings.yaml_reader import Section
from telemetry.scrape.duration import format_duration

_PORT_MAX = 65_535
_MEMORY_MIN_MB = 10
"""Nomad refuses less."""
_RETENTION_SECONDS = 15 * 86_400.0


class Driver(Enum):
    """The task driver of Nomad that runs every task."""

    DOCKER = "docker"
    EXEC = "exec"


@dataclass(frozen=True, slots=True, kw_only=True)
class Program:
    """One task of the job. Docker runs its *image*, and `exec` its *program* on the client."""

    name: str
    image: str
    program: str
    port: int
    memory_mb: int
    cpu_mhz: int = 200
    """Its share of a busy client. An evaluation of the rules that starves is a late page."""


SERVE = Program(name="serve", image="outrider:local", program="outrider", port=4650, memory_mb=256)
PROMETHEUS = Program(
    name="prometheus", image="prom/prometheus:v3.5.3", program="prometheus", port=9090, memory_mb=1024, cpu_mhz=500
)
ALERTMANAGER = Program(
    name="alertmanager", image="prom/alertmanager:v0.33.1", program="alertmanager", port=9093, memory_mb=128
)
GRAFANA = Program(
    name="grafana", image="grafana/grafana:12.1.0", program="/usr/share/grafana/bin/grafana", port=3000, memory_mb=512
)
PROGRAMS = (SERVE, PROMETHEUS, ALERTMANAGER, GRAFANA)


@dataclass(frozen=True, slots=True, kw_only=True)
class DeploySettings:
    """An empty *client* lets Nomad choose, and an empty *volume* keeps the data on a sticky disk."""

    client: str = ""
    namespace: str = "default"
    driver: Driver = Driver.DOCKER
    volume: str = ""
    host_network: str = "default"
    has_identity: bool = True
    """Whether `serve` uses its workload identity instead of a token."""
    retention: str = format_duration(_RETENTION_SECONDS)
    programs: tuple[Program, ...] = PROGRAMS


def read_deploy(top: Section, regions: int) -> DeploySettings:
    """Return the section, or its defaults, for a file with this number of *regions*. Raises SettingsError."""
    section = top.fields("deploy")
    shipped = DeploySettings()
    programs: list[Program] = []
    for default in PROGRAMS:
        own = section.fields(default.name)
        program = _program(own, default)
        if default is not GRAFANA or own.boolean("enabled", default=True):
            if other := next((each.name for each in programs if each.port == program.port), None):
                raise own.error("port", f"is {program.port}, but {other} already uses that port; choose another port")
            programs.append(program)
        own.finish()
    found = DeploySettings(
        client=section.optional_text("client") or shipped.client,
        namespace=section.optional_text("namespace") or shipped.namespace,
        driver=section.choice("driver", {each.value: each for each in Driver}, shipped.driver),
        volume=section.raw_text("volume") if section.has("volume") else shipped.volume,
        host_network=section.optional_text("host_network") or shipped.host_network,
        # Only the region that signed an identity accepts it.
        has_identity=section.boolean("identity", default=regions == 1),
        retention=format_duration(section.seconds("retention", _RETENTION_SECONDS)),
        programs=tuple(programs),
    )
    section.finish()
    return found


def _program(section: Section, default: Program) -> Program:
    port, memory = section.integer("port", default.port), section.integer("memory", default.memory_mb)
    if not 0 < port <= _PORT_MAX:
        raise section.error("port", f"is {port}; write a port from 1 to {_PORT_MAX}, such as {default.port}")
    if memory < _MEMORY_MIN_MB:
        raise section.error("memory", f"is {memory}; write a number of megabytes, such as {default.memory_mb}")
    if (cpu := section.integer("cpu", default.cpu_mhz)) < 1:
        raise section.error("cpu", f"is {cpu}; write a number of MHz, such as {default.cpu_mhz}")
    return Program(
        name=default.name,
        image=section.optional_text("image") or default.image,
        program=section.optional_text("program") or default.program,
        port=port,
        memory_mb=memory,
        cpu_mhz=cpu,
    )
