"""Checks a server's certificate with a separate handshake, and finds out why there is no connection.

gRPC cannot skip the name check, as tls.verify_server_hostname = false requires, and does not report why a handshake
failed. One extra connection solves both problems.
"""

import asyncio
import ssl

from agent.errors import Unreachable
from agent.tls.contexts import Tls
from agent.tls.reasons import reason_of


class TlsRefused(Unreachable):
    """The server is there, but one side refused the other's certificate; `reason` says why."""

    def __init__(self, address: str, reason: str) -> None:
        super().__init__(f"{address}: {reason}")
        self.reason = reason


async def look(address: str, tls: Tls, timeout_seconds: float, name: str = "") -> str:
    """Return a name from the certificate at *address*, which the CA has signed. It expects *name*, or a server of this region.

    Raises TlsRefused if either side fails the handshake, and Unreachable if nobody answers.
    """
    host, _, port = address.rpartition(":")
    writer: asyncio.StreamWriter | None = None
    try:
        async with asyncio.timeout(timeout_seconds):
            reader, writer = await asyncio.open_connection(
                host.strip("[]"), int(port), ssl=tls.rpc_client, server_hostname=name or tls.server_name
            )
            # In TLS 1.3, the server checks this side's certificate after the handshake. An HTTP/2 server speaks first,
            # so there is always a first byte to wait for.
            first = await reader.read(1)
    except ssl.SSLError as error:
        raise TlsRefused(address, reason_of(error)) from error
    except OSError as error:  # includes TimeoutError
        raise Unreachable(f"{address}: {reason_of(error)}") from error
    finally:
        if writer is not None:
            writer.transport.abort()
    if not first:
        raise TlsRefused(address, "it closed the connection after the handshake")
    return _any_name(writer.get_extra_info("peercert") or {}) or tls.server_name


def _any_name(certificate: dict[str, object]) -> str:
    alternatives = certificate.get("subjectAltName", ())
    assert isinstance(alternatives, tuple)
    return next((value for kind, value in alternatives if kind in {"DNS", "IP Address"}), "")
