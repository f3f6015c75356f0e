"""Finds the services that a template reads, or that a Connect proxy forwards to. Pure.

Source: consul-template, "Templating language": `service`, `connect` and `nomadService`.
"""

import re
from collections.abc import Iterator

import msgspec

_NAME = r"""["`]([^"`\s]{1,300})["`]"""
_CALL = re.compile(
    rf"(?<![\w.$])(nomadService|service|connect)\s+(?:\d+\s+(?:\([^()]{{0,100}}\)|\S{{1,100}})\s+)?{_NAME}"
)
_PIPE = re.compile(rf"(?:^-?|\b(?:range|with|if)|=|\()\s{{0,20}}{_NAME}\s*\|\s*(nomadService|service|connect)\b")
_LOCAL = re.compile(r"(?:[\w=:.-]+\.)?([\w-]+)(?:[~|].*)?")
"""A query for another datacenter, namespace or peer does not match."""


class _Upstream(msgspec.Struct, frozen=True):
    DestinationName: str = ""
    DestinationPeer: str = ""
    Datacenter: str = ""


class _Proxy(msgspec.Struct, frozen=True):
    Upstreams: list[_Upstream] | None = None


class _Sidecar(msgspec.Struct, frozen=True):
    Proxy: _Proxy | None = None


class Mesh(msgspec.Struct, frozen=True):
    """The `connect` block of a service."""

    SidecarService: _Sidecar | None = None

    @property
    def services(self) -> set[tuple[str, str]]:
        """The provider and the name of each upstream in the same datacenter."""
        proxy = self.SidecarService.Proxy if self.SidecarService else None
        local = (each for each in (proxy and proxy.Upstreams) or () if not (each.Datacenter or each.DestinationPeer))
        return {("consul", each.DestinationName) for each in local}


def services_read(template: str) -> Iterator[tuple[str, str]]:
    """Yield the provider and the name of each service. A name that the template computes is missed."""
    for action in (part.partition("}}")[0] for part in template.split("{{")[1:]):
        if action.lstrip("- ").startswith("/*"):
            continue
        for function, query in (*_CALL.findall(action), *(each[::-1] for each in _PIPE.findall(action))):
            if found := _LOCAL.fullmatch(query):
                yield "nomad" if function == "nomadService" else "consul", found[1]
