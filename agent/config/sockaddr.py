"""Templates that choose an address of this machine: {{ GetAllInterfaces | include "name" "eth" | attr "address" }}.

Pure. Source: the documentation of go-sockaddr's templates.
"""

import ipaddress
import json
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from agent.shared.patterns import Matcher

_ACTION = re.compile(r"\s*\{\{-\s|\{\{")
_TOKEN = re.compile(r'\s*(?:(?P<end>-\}\}\s*|\}\})|(?P<word>"(?:[^"\\]|\\.)*"|`[^`]*`|[-+]?\w+|\|))')

_RFCS = {
    "1918": "10.0.0.0/8|172.16.0.0/12|192.168.0.0/16",
    "3927": "169.254.0.0/16",
    "4193": "fc00::/7",
    "6598": "100.64.0.0/10",
}
_INTERFACE_FLAGS = ("up", "broadcast", "multicast", "point-to-point")


@dataclass(frozen=True, slots=True)
class Interface:
    """One address of a network interface. `number` is the kernel's index of the interface."""

    name: str
    address: str
    prefix: int | None = None
    flags: frozenset[str] = frozenset({"up"})
    has_default_route: bool = False
    number: int = 0

    @property
    def ip(self) -> ipaddress.IPv4Interface | ipaddress.IPv6Interface:
        """The address with its network."""
        return ipaddress.ip_interface(self.address if self.prefix is None else f"{self.address}/{self.prefix}")

    @property
    def is_forwardable(self) -> bool:
        """Whether a router passes on packets for the address."""
        ip = self.ip.ip
        return not (ip.is_loopback or ip.is_link_local or ip.is_unspecified or ip.is_multicast)

    @property
    def is_private(self) -> bool:
        """Whether the address is for a special purpose (RFC 6890), so that the Internet does not reach it."""
        return not self.ip.ip.is_global


Interfaces = Sequence[Interface]

_FLAGS: Mapping[str, Callable[[Interface], bool]] = {
    "down": lambda each: "up" not in each.flags,
    "forwardable": lambda each: each.is_forwardable,
    "global unicast": lambda each: each.is_forwardable,
    "link-local unicast": lambda each: each.ip.ip.is_link_local,
    "loopback": lambda each: "loopback" in each.flags or each.ip.ip.is_loopback,
    **{name: lambda each, name=name: name in each.flags for name in _INTERFACE_FLAGS},
}
_ORDERS: Mapping[str, Callable[[Interface], Any]] = {
    "address": lambda each: (each.ip.version, each.ip.ip),
    "default": lambda each: not each.has_default_route,
    "name": lambda each: each.name,
    "private": lambda each: not each.is_private,
    "size": lambda each: (each.ip.version, each.ip.network.prefixlen),
    "type": lambda each: each.ip.version,
}
_ATTRIBUTES: Mapping[str, Callable[[Interface], object]] = {
    "address": lambda each: each.ip.ip,
    "host": lambda each: each.ip.ip,
    "mask_bits": lambda each: each.ip.network.prefixlen,
    "name": lambda each: each.name,
    "netmask": lambda each: each.ip.netmask,
    "network": lambda each: each.ip.network.network_address,
}


def _is_in(networks: str, each: Interface) -> bool:
    return any(each.ip.ip in ipaddress.ip_network(one.strip(), strict=False) for one in networks.split("|"))


def _is_of_rfc(number: str, each: Interface) -> bool:
    return each.is_private if number == "6890" else _is_in(_look_up("RFC", number, _RFCS | {"6890": ""}), each)


_SELECTORS: Mapping[str, Callable[[str, Interface], bool]] = {
    "address": lambda pattern, each: Matcher().matches(pattern, str(each.ip)),
    "name": lambda pattern, each: Matcher().matches(pattern, each.name),
    "network": _is_in,
    "size": lambda bits, each: str(each.ip.network.prefixlen) in bits.split("|"),
    "type": lambda names, each: any(
        each.ip.version in _look_up("type", name, {"ip": (4, 6), "ipv4": (4,), "ipv6": (6,)}) for name in names.split("|")
    ),
    **dict.fromkeys(("flag", "flags"), lambda names, each: all(_look_up("flag", name, _FLAGS)(each) for name in names.split("|"))),
    **dict.fromkeys(("rfc", "rfcs"), lambda numbers, each: any(_is_of_rfc(one.strip(), each) for one in numbers.split("|"))),
}  # fmt: skip


def _look_up(kind: str, name: str, known: Mapping[str, Any]) -> Any:
    if name.strip().lower() not in known:
        raise ValueError(f'the {kind} "{name}" is not supported; use one of {", ".join(sorted(known))}')
    return known[name.strip().lower()]


def _sort(orders: str, found: Interfaces) -> Interfaces:
    for order in reversed(orders.replace(" ", "").split(",")):
        found = sorted(found, key=_look_up("order", order.lstrip("+-"), _ORDERS), reverse=order.startswith("-"))
    return found


def _unique(name: str, found: Interfaces) -> Interfaces:
    value = _look_up("attribute", name, _ATTRIBUTES)
    return [each for at, each in enumerate(found) if not at or value(each) != value(found[at - 1])]


def _join(name: str, between: str, found: Interfaces) -> str:
    return between.join(map(str, map(_look_up("attribute", name, _ATTRIBUTES), found)))


def _count(text: str) -> int:
    if not text.lstrip("+-").isdecimal():
        raise ValueError(f'"{text}" is not a whole number')
    return int(text)


def _usable(found: Interfaces, *, private: bool) -> Interfaces:
    kept = [each for each in found if "up" in each.flags and each.is_forwardable and each.is_private == private]
    return _sort("default,type,size", kept)


def _named(pattern: str, found: Interfaces) -> Interfaces:
    """Nomad takes only a pattern, so that "eth1" can choose eth10. Here the exact name wins."""
    exact = [each for each in found if each.name == pattern]
    matching = (each for each in found if each.is_forwardable and Matcher().matches(pattern, each.name))
    return _sort("type", exact or list(matching))


_SOURCES: Mapping[str, tuple[int, Callable[..., Interfaces | str]]] = {
    "GetAllInterfaces": (0, lambda found: found),
    "GetDefaultInterfaces": (0, lambda found: [each for each in found if each.has_default_route]),
    "GetInterfaceIP": (1, lambda name, found: _join("address", "", _named(name, found)[:1])),
    "GetInterfaceIPs": (1, lambda name, found: _join("address", " ", _named(name, found))),
    "GetPrivateInterfaces": (0, lambda found: _usable(found, private=True)),
    "GetPrivateIPs": (0, lambda found: _join("address", " ", _usable(found, private=True))),
    "GetPublicInterfaces": (0, lambda found: _usable(found, private=False)),
    "GetPublicIPs": (0, lambda found: _join("address", " ", _usable(found, private=False))),
}
_STEPS: Mapping[str, tuple[int, Callable[..., Interfaces | str]]] = {
    "attr": (1, lambda name, found: _join(name, "", found[:1])),
    "exclude": (2, lambda by, value, found: [e for e in found if not _look_up("selector", by, _SELECTORS)(value, e)]),
    "include": (2, lambda by, value, found: [e for e in found if _look_up("selector", by, _SELECTORS)(value, e)]),
    "join": (2, _join),
    "limit": (1, lambda count, found: found[: _count(count)]),
    "offset": (1, lambda count, found: found[_count(count) :]),
    "sort": (1, _sort),
    "unique": (1, _unique),
}
"""The pipeline functions and their argument counts. The last parameter receives the interfaces."""


def fill(text: str, interfaces: Interfaces, fixed: Mapping[str, Callable[[], str]]) -> Iterator[tuple[str, str]]:
    """Yield the parts of *text*, each as written and filled in. *fixed* are further sources without arguments.

    Raises ValueError with the reason if a template cannot be understood.
    """
    sources: dict[str, tuple[int, Callable[..., Interfaces | str]]] = {
        **_SOURCES,
        **{name: (0, lambda _, call=call: call()) for name, call in fixed.items()},
    }
    at = 0
    while opening := _ACTION.search(text, at):
        yield text[at : opening.start()], text[at : opening.start()]
        commands, at = _commands(text, opening.end())
        value: Interfaces | str = sorted(interfaces, key=lambda each: each.number)
        for number, (name, *arguments) in enumerate(commands):
            known = _STEPS if number else sources
            if isinstance(value, str):
                raise ValueError(f"{name} needs interfaces, but the step before it returns a text")  # noqa: TRY004
            if name not in known:
                raise ValueError(f"{name} is not supported here; use one of {', '.join(sorted(known))}")
            count, call = known[name]
            if len(arguments) != count:
                raise ValueError(f"{name} has {len(arguments)} arguments, and needs {count}")
            value = call(*arguments, value)
        if not isinstance(value, str):
            raise ValueError('it returns interfaces; end it with | attr "address"')  # noqa: TRY004
        yield text[opening.start() : at].strip(), value
    yield text[at:], text[at:]


def _commands(text: str, at: int) -> tuple[list[list[str]], int]:
    """Return the commands of the pipeline that begins at *at*, and where the text after it begins."""
    commands: list[list[str]] = [[]]
    while token := _TOKEN.match(text, at):
        at, word = token.end(), token["word"]
        if token["end"] or word == "|":
            if not commands[-1]:
                raise ValueError("a function is missing")
            if token["end"]:
                return commands, at
            commands.append([])
        else:
            commands[-1].append(json.loads(word) if word[0] == '"' else word.strip("`"))
    raise ValueError("only functions, their arguments and | can stand between {{ and }}")
