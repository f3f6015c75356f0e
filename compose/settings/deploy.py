"""The section `deploy` of outrider.yaml: how the Nomad jobs run, and on which client."""

import ipaddress
import math
from dataclasses import dataclass, replace
from enum import Enum

from compose.settings.backend import Login
from compose.settings.yaml_reader import Section
from telemetry.apis.job_login import USER
from telemetry.scrape.duration import format_duration
from telemetry.shared.formats import RELEASE

_PORT_MAX = 65_535
_MEMORY_MIN_MB = 10
"""Nomad refuses less."""
_RETENTION_SECONDS = 15 * 86_400.0
SERIES_PER_SIZE = 100_000
"""The series that fit in Prometheus's default memory, at 4 kB each plus the same amount for queries."""
_GB_PER_SIZE = 16
"""Disk for SERIES_PER_SIZE series: 15 days of samples every 5 s, at 0.6 bytes per sample."""
_MB_PER_SIZE = {"prometheus": 1024, "serve": 64}
SMALL = "small"
"""The `size` below 1, with 1,024 MB for a whole copy. See docs/reference/measurements.md."""
SMALL_SERIES = 20_000
_SMALL_MB = {"prometheus": 256, "alertmanager": 96, "grafana": 320}
_HELPER_MB, _SMALL_HELPER_MB = 192, 96
FILES = ("password_file", "cert_file", "key_file", "ca_file")


class Driver(Enum):
    """The task driver of Nomad that runs every task."""

    DOCKER = "docker"
    EXEC = "exec"


@dataclass(frozen=True, slots=True, kw_only=True)
class Program:
    """One task of the job. Docker runs its *image*, and `exec` its *program* on the client."""

    name: str
    named_image: str = ""
    """Empty for the image of this release of Outrider."""
    program: str
    port: int
    memory_mb: int
    cpu_mhz: int = 200
    """The task's CPU share on a busy client. If rule evaluation is starved of CPU, pages are late."""

    @property
    def image(self) -> str:
        """The image with its tag."""
        return self.named_image or f"outrider:{RELEASE}"


SERVE = Program(name="serve", program="outrider", port=4650, memory_mb=256)
PROMETHEUS = Program(
    name="prometheus",
    named_image="prom/prometheus:v3.13.7",
    program="prometheus",
    port=9090,
    memory_mb=1024,
    cpu_mhz=500,
)
ALERTMANAGER = Program(
    name="alertmanager", named_image="prom/alertmanager:v0.35.1", program="alertmanager", port=9093, memory_mb=128
)
GRAFANA = Program(
    name="grafana",
    named_image="grafana/grafana:12.4.12",
    program="/usr/share/grafana/bin/grafana",
    port=3000,
    memory_mb=512,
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
    second_client: str = ""
    copies: int = 0
    """The number of copies of the monitoring to run; 0 lets `outrider deploy` choose."""
    addresses: tuple[str, ...] = ()
    """The IP addresses of the two clients, by which the copies find each other; empty for one copy."""
    gossip_port: int = 9094
    node_pool: str = "default"
    size: int = 1
    """0 stands for SMALL."""
    retention_gb: int = _GB_PER_SIZE
    wants_login: bool | None = None
    password_file: str = ""
    cert_file: str = ""
    key_file: str = ""
    ca_file: str = ""
    wants_gossip_tls: bool | None = None

    @property
    def has_grafana(self) -> bool:
        """Whether the job includes Grafana."""
        return any(program.name == GRAFANA.name for program in self.programs)

    @property
    def has_gossip_tls(self) -> bool:
        """Whether two Alertmanagers use mutual TLS."""
        return bool(self.addresses and self.wants_gossip_tls)

    @property
    def helper_mb(self) -> int:
        """The memory of each task that is none of the *programs*. Only one runs beside them."""
        return _HELPER_MB if self.size else _SMALL_HELPER_MB

    @property
    def series_max(self) -> int:
        """The series that fit in Prometheus's memory."""
        memory = next(each.memory_mb for each in self.programs if each.name == PROMETHEUS.name)
        if memory < PROMETHEUS.memory_mb:
            return SMALL_SERIES * memory // _SMALL_MB[PROMETHEUS.name]
        return SERIES_PER_SIZE * memory // PROMETHEUS.memory_mb

    @property
    def clients_by_address(self) -> dict[str, str]:
        """The clients of two copies. A client that the settings do not name is called by its address."""
        return dict(zip(self.addresses, self.clients if self.second_client else self.addresses, strict=False))

    @property
    def clients(self) -> tuple[str, ...]:
        """The clients that are named."""
        return tuple(filter(None, (self.client, self.second_client)))

    @property
    def login(self) -> Login:
        """How commands reach the job's ports."""
        return Login(
            username=USER if self.password_file else "", password_file=self.password_file, ca_file=self.ca_file
        )

    def scheme(self, program: str) -> str:
        """Return the URL scheme of *program*."""
        return "https" if self.cert_file and program != SERVE.name else "http"


def read_deploy(top: Section, regions: int) -> DeploySettings:
    """Return the section, or its defaults, for a file with this number of *regions*. Raises SettingsError."""
    section = top.fields("deploy")
    shipped = DeploySettings()
    programs: list[Program] = []
    size = 0 if section.optional_text("size") == SMALL else _whole(section, "size", 1)
    retention = section.seconds("retention", _RETENTION_SECONDS)
    for default in PROGRAMS:
        own = section.fields(default.name)
        program = _program(own, replace(default, memory_mb=_memory_mb(default, size)))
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
        retention=format_duration(retention),
        programs=tuple(programs),
        node_pool=section.optional_text("node_pool") or shipped.node_pool,
        size=size,
        retention_gb=_whole(
            section, "retention_gb", math.ceil(max(1, size) * _GB_PER_SIZE * max(1, retention / _RETENTION_SECONDS))
        ),
    )
    found = _with_login(section, _with_copies(section, found))
    section.finish()
    return found


def _memory_mb(program: Program, size: int) -> int:
    if not size:
        return _SMALL_MB.get(program.name, program.memory_mb)
    return program.memory_mb + (size - 1) * _MB_PER_SIZE.get(program.name, 0)


def _whole(section: Section, name: str, default: int, most: int = _PORT_MAX) -> int:
    number = section.integer(name, default)
    if section.has(name) and not 0 < number <= most:
        raise section.error(name, f"is {number}; write a number from 1 to {most}")
    return number


def _with_copies(section: Section, found: DeploySettings) -> DeploySettings:
    second, addresses = section.optional_text("second_client") or "", section.texts("addresses", ())
    copies, port = _whole(section, "copies", 0, 2), _whole(section, "gossip_port", found.gossip_port)
    if second and found.client in {"", second}:
        raise section.error("second_client", f"is {second!r}; set `client` to another client")
    try:
        is_pair = len(set(map(ipaddress.ip_address, addresses))) == len(addresses) == 2
    except ValueError:
        is_pair = False
    if addresses and not is_pair:
        raise section.error("addresses", f"is {list(addresses)}; two copies need two different IP addresses")
    tls = section.boolean("gossip_tls", default=True) if section.has("gossip_tls") else None
    return replace(
        found, second_client=second, copies=copies, addresses=addresses, gossip_port=port, wants_gossip_tls=tls
    )


def _with_login(section: Section, found: DeploySettings) -> DeploySettings:
    section.refuse_secrets("password")
    password, cert, key, authority = (section.optional_text(name) or "" for name in FILES)
    if (cert or key or authority) and not (cert and key):
        raise section.error("key_file" if cert else "cert_file", "is missing; TLS needs `cert_file` and `key_file`")
    wanted = section.boolean("login", default=True) if section.has("login") else None
    return replace(found, wants_login=wanted, password_file=password, cert_file=cert, key_file=key, ca_file=authority)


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
        named_image=section.optional_text("image") or default.named_image,
        program=section.optional_text("program") or default.program,
        port=port,
        memory_mb=memory,
        cpu_mhz=cpu,
    )
