"""Parses and validates addresses, and suggests corrections.

A watcher is a Prometheus or an Alertmanager. Its address is host:port, or a URL if it uses https or a path prefix.
"""

import ipaddress
import re
from dataclasses import dataclass
from urllib.parse import urlsplit

_HOST_PORT = re.compile(r"(\[[^\[\]\s/]+\]|[^\[\]\s/:@?#]+):(\d{1,5})\Z", re.ASCII)
_PORTS = {"http": 80, "https": 443}
_LEAST_USUAL_PORT = 1_000
"""In an IPv6 address without brackets, a last group at least this large counts as a port. `fd00::5` has no port."""


def is_host_port(text: str) -> bool:
    """Return whether *text* is host:port. An IPv6 host must be in brackets."""
    found = _HOST_PORT.match(text)
    if found is None or not 0 < int(found[2]) < 65_536:
        return False
    return not text.startswith("[") or _is_ipv6(found[1][1:-1])


def join_host_port(host: str, port: int) -> str:
    """Return host:port, with brackets around an IPv6 host."""
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def split_address(address: str) -> tuple[str, int]:
    """Return host and port of `host:port`; raises ValueError that says what is wrong."""
    host, _, port = address.rpartition(":")
    if not host or not port.isdigit() or int(port) > 65535:
        raise ValueError(f"{address!r} is not an address: write host:port, such as 127.0.0.1:9095")
    return host.strip("[]"), int(port)


def remedy(text: str, example: str) -> str:
    """Suggest a valid host:port for the invalid *text*. *example* supplies the default port."""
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
    """The location of a Prometheus or Alertmanager. *address* is host:port, and *path* an optional path prefix."""

    address: str
    scheme: str = "http"
    path: str = ""

    @property
    def url(self) -> str:
        """The base URL."""
        return f"{self.scheme}://{self.address}{self.path}"

    @property
    def shown(self) -> str:
        """The shortest form that `watcher` accepts: just host:port for plain HTTP without a path."""
        return self.address if self == Watcher(self.address) else self.url


def watcher(text: str) -> Watcher:
    """Parse host:port or a URL. Raises ValueError for anything else, including a URL with a password."""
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
    """Return the host:port of a URL, with *port* as the default. The result is invalid if the URL has no host."""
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
