"""Finds the services that a task reads in a template or names in DNS, or that a Connect proxy forwards to. Pure.

Source: consul-template, "Templating language": `service`, `connect` and `nomadService`.
"""

import re
from collections.abc import Iterator, Mapping

import msgspec

_NAME = r"""["`]([^"`\s]{1,300})["`]"""
_CALL = re.compile(
    rf"(?<![\w.$])(nomadService|service|connect)\s+(?:\d+\s+(?:\([^()]{{0,100}}\)|\S{{1,100}})\s+)?{_NAME}"
)
_PIPE = re.compile(rf"(?:^-?|\b(?:range|with|if)|=|\()\s{{0,20}}{_NAME}\s*\|\s*(nomadService|service|connect)\b")
_LOCAL = re.compile(r"(?:[\w=:.-]+\.)?([\w-]+)(?:[~|].*)?")
"""A query for another datacenter, namespace or peer does not match."""
_DNS_NAME = re.compile(
    r"(?<![\w}$-])(?:_(?P<srv>[a-z\d-]{1,63})\._[\w-]{1,63}(?:\.service)?"
    r"|(?P<name>[a-z\d][a-z\d-]{0,62})\.(?:service|connect|virtual))(?:\.[\w-]{1,63})?\.consul(?![\w-])",
    re.IGNORECASE,
)
"""Source: Consul, "DNS reference". A datacenter in the name is usually the local one."""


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


def actions_of(template: str, left: str, right: str) -> Iterator[str]:
    """Yield the text between each pair of delimiters, except comments."""
    parts = template.split(left)
    for part in parts[1::2] if left == right else parts[1:]:
        action = part.partition(right)[0].strip("-").strip()
        if not action.startswith("/*"):
            yield action


def services_named(text: str) -> Iterator[tuple[str, str]]:
    """Yield the provider and the name of each service whose DNS name is in *text*, outside of comment lines."""
    if ".consul" not in text.lower():
        return
    for line in text.splitlines():
        if not line.lstrip().startswith(("#", "//", ";")):
            yield from (("consul", found["srv"] or found["name"]) for found in _DNS_NAME.finditer(line))


def services_in_settings(env: Mapping[str, object], config: Mapping[str, object]) -> tuple[tuple[str, str], ...]:
    """Return the services that a task names in its environment and on its command line."""
    values = list(env.values())
    for name in ("command", "args", "entrypoint", "jvm_options"):
        value = config.get(name)
        values += value if isinstance(value, list) else [value]
    text = "\n".join([value for value in values if isinstance(value, str)])
    return tuple(dict.fromkeys(services_named(text)))


def services_read(template: str, left: str = "{{", right: str = "}}") -> Iterator[tuple[str, str]]:
    """Yield the provider and the name of each service. A name that the template computes is missed."""
    for action in actions_of(template, left, right):
        for function, query in (*_CALL.findall(action), *(each[::-1] for each in _PIPE.findall(action))):
            if found := _LOCAL.fullmatch(query):
                yield "nomad" if function == "nomadService" else "consul", found[1]
