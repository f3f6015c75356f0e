"""Addresses as people write them: which are host:port, what was meant by one that is not, and where a watcher is.

A watcher, Prometheus or Alertmanager, is host:port, or a URL where it stands behind https or a path.
"""

import ipaddress
import re
from dataclasses import dataclass
from urllib.parse import urlsplit

_HOST_PORT = re.compile(r"(\[[^\[\]\s/]+\]|[^\[\]\s/:@?#]+):(\d{1,5})\Z", re.ASCII)
_PORTS = {"http": 80, "https": 443}
_LEAST_USUAL_PORT = 1_000
"""A last group of an IPv6 address without brackets that is as large is a port; `fd00::5` ends in none."""


def is_host_port(text: str) -> bool:
    """Tell whether *text* is host:port, an IPv6 address in brackets."""
    found = _HOST_PORT.match(text)
    if found is None or not 0 < int(found[2]) < 65_536:
        return False
    return not text.startswith("[") or _is_ipv6(found[1][1:-1])


def join_host_port(host: str, port: int) -> str:
    """Return host:port, an IPv6 address in brackets."""
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def split_address(address: str) -> tuple[str, int]:
    """Return host and port of `host:port`; raises ValueError that says what is wrong."""
    host, _, port = address.rpartition(":")
    if not host or not port.isdigit() or int(port) > 65535:
        raise ValueError(f"{address!r} is not an address: write host:port, such as 127.0.0.1:9095")
    return host.strip("[]"), int(port)


def remedy(text: str, example: str) -> str:
    """Return what to write instead of *text*, which is not host:port; *example* has the usual port.

    What it suggests is host:port itself.
    """
    port = example.rpartition(":")[2]
    if "://" in text:
        meant = _of_url(text, int(port))
        return f'write host:port, "{meant}"' if is_host_port(meant) else f'write host:port, such as "{example}"'
    bare = text.strip("[]")
    host, _, last = bare.rpartition(":")
    if last.isdecimal() and _LEAST_USUAL_PORT <= int(last) < 65_536 and _is_ipv6(host):
        return f'write "[{host}]:{last}"'
    if _is_ipv6(bare):
        return f'write "[{bare}]:{port}"'
    return f'write host:port, such as "{example}"'


@dataclass(frozen=True, slots=True)
class Watcher:
    """Where a Prometheus or Alertmanager is: *address* is host:port, *path* what its pages stand behind, or empty."""

    address: str
    scheme: str = "http"
    path: str = ""

    @property
    def url(self) -> str:
        """The URL that its API begins with."""
        return f"{self.scheme}://{self.address}{self.path}"

    @property
    def shown(self) -> str:
        """The shortest form that `watcher` reads: host:port alone where that is all there is to say."""
        return self.address if self == Watcher(self.address) else self.url


def watcher(text: str) -> Watcher:
    """Return where *text*, host:port or a URL, leads. Raises ValueError for anything else, a password among it."""
    if is_host_port(text):
        return Watcher(text)
    parts = urlsplit(text)
    if parts.scheme not in _PORTS or parts.query or parts.fragment or "@" in parts.netloc:
        raise ValueError(f"{text!r} is neither host:port nor a URL")
    address = _of_url(text, _PORTS[parts.scheme])
    if not is_host_port(address):
        raise ValueError(f"{text!r} names no host")
    return Watcher(address, parts.scheme, parts.path.rstrip("/"))


def _of_url(text: str, port: int) -> str:
    """Return host:port of a URL, with *port* where it names none; something else where it has no host."""
    try:
        parts = urlsplit(text)
        host, port = parts.hostname or "", parts.port or port
    except ValueError:
        return ""
    return join_host_port(host, port)


def _is_ipv6(text: str) -> bool:
    try:
        ipaddress.IPv6Address(text)
    except ValueError:
        return False
    return True
