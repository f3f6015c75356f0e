"""The names in certificates, by which servers and clients of a region are recognised.

Source: Nomad's reference of `tls.verify_server_hostname`, and of `nomad tls cert create`.
"""

from collections.abc import Collection, Mapping
from enum import Enum
from typing import Any


class TlsRole(Enum):
    """Whose certificate it is; the value is the first part of its name."""

    SERVER = "server"
    CLIENT = "client"
    CLI = "cli"


def name_of(role: TlsRole, region: str, domain: str = "nomad") -> str:
    """Return the name of *role* in *region*: `server.global.nomad`.

    Nomad also adds the `global` name to certificates of other regions. This agent does not, because their servers could
    then impersonate the servers of `global`.
    """
    return f"{role.value}.{region}.{domain}"


def is_server(names: Collection[str], region: str) -> bool:
    """Return whether a certificate for *names* may act as a server of *region*; wildcards do not count."""
    return name_of(TlsRole.SERVER, region) in names


def is_agent(names: Collection[str], region: str) -> bool:
    """Return whether a certificate for *names* may act as a server or a client of *region*."""
    return is_server(names, region) or name_of(TlsRole.CLIENT, region) in names


def names_in(certificate: Mapping[str, Any]) -> tuple[str, ...]:
    """Return the DNS names in the result of `ssl.SSLSocket.getpeercert`; the common name does not count."""
    return tuple(value for kind, value in certificate.get("subjectAltName", ()) if kind == "DNS")
