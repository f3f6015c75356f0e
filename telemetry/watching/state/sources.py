"""The settings of two optional sources: Consul's checks, and the test job."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from telemetry.scrape.access import Access

LIST_TIMEOUT_SECONDS = 10.0
"""Timeout for one page of a list. On a large cluster, a busy server needs a second or two."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ConsulSettings:
    """The Consul that runs a region's service checks. An empty *datacenter* means the Consul agent's datacenter."""

    server: str = "127.0.0.1:8500"
    datacenter: str = ""
    access: Access = field(default_factory=Access)
    timeout_seconds: float = LIST_TIMEOUT_SECONDS
    token: str = field(default="", repr=False)
    """Used unless *access* has a token file."""

    @property
    def url(self) -> str:
        """The address of its HTTP API."""
        return f"{self.access.scheme}://{self.server}"


@dataclass(frozen=True, slots=True)
class ConsulSearch:
    """No setting names a Consul, so it is looked for. *environment* has the variables of Consul's CLI."""

    environment: Mapping[str, str] = field(default_factory=dict, repr=False, compare=False)

    @classmethod
    def of(cls, environment: Mapping[str, str]) -> ConsulSearch:
        """Return the search of a process with this *environment*."""
        return cls({name: text for name, text in environment.items() if name.startswith("CONSUL_")})


ConsulSource = ConsulSettings | ConsulSearch | None
"""Where Consul's checks come from. None means that they are turned off."""


@dataclass(frozen=True, slots=True, kw_only=True)
class SyntheticJob:
    """Where and how the test job runs. *image* is for container drivers; an empty *node_pool* is the namespace's default."""

    namespace: str
    driver: str
    image: str = ""
    command: tuple[str, ...] = ("/bin/true",)
    datacenters: tuple[str, ...] = ("*",)
    node_pool: str = ""
