"""Renews a drill cluster's certificates as an operator does: write files, send SIGHUP, verify what is served."""

import signal
import socket
import ssl
from collections.abc import Callable

from compose.lab.local.cluster import LocalCluster, LocalError
from compose.lab.local.settings import LOOPBACK
from compose.lab.local.tls import CERTIFICATE_SECONDS, files_of, renew_certificate
from telemetry.shared.clock import Clock

_READ_SECONDS = 30.0
"""Time for an agent to reload and serve a new certificate on a busy machine."""
_HANDSHAKE_SECONDS = 5.0

Until = Callable[[Callable[[], bool], float], object]
"""Waits for a condition with a timeout in seconds, and returns a truthy value if the condition was met."""


class Certificates:
    """Replaces the certificates of a TLS *cluster*. Tracks the short-lived certificates for `give_back`."""

    def __init__(self, cluster: LocalCluster, until: Until, clock: Clock) -> None:
        self._cluster = cluster
        self._until = until
        self._clock = clock
        self._short: set[str] = set()

    def give(self, name: str, seconds: float = CERTIFICATE_SECONDS) -> None:
        """Give the agent *name* a certificate that expires in *seconds*, and wait until the agent serves it.

        Raises LocalError on a timeout, or if the agent is not running.
        """
        settings = self._cluster.settings
        if seconds < CERTIFICATE_SECONDS:
            self._short.add(name)
        renew_certificate(settings, name, self._clock.wall(), seconds)
        self._cluster.kill(name, signal.SIGHUP)
        wanted = ssl.PEM_cert_to_DER_cert(files_of(settings).certificate(name).read_text("ascii"))
        if not self._until(lambda: self.shown(name) == wanted, _READ_SECONDS):
            raise LocalError(
                f"{name} does not show its new certificate {_READ_SECONDS:.0f} s after SIGHUP: "
                f"see {self._cluster.log(name)}"
            )
        if seconds >= CERTIFICATE_SECONDS:
            self._short.discard(name)

    def give_back(self) -> None:
        """Replace every short-lived certificate with a normal one; raises LocalError like `give`."""
        for name in sorted(self._short):
            self.give(name)

    def renew_command_line(self) -> None:
        """Replace the client certificate of Prometheus and of our requests. Both read it when they connect."""
        settings = self._cluster.settings
        renew_certificate(settings, files_of(settings).command_line, self._clock.wall())

    def shown(self, name: str) -> bytes:
        """Return the DER certificate that the API of the agent *name* serves; empty if the handshake fails."""
        settings = self._cluster.settings
        files = files_of(settings)
        agent = next(agent for agent in settings.agents if agent.name == name)
        try:
            context = ssl.create_default_context(cafile=files.authority)
            context.load_cert_chain(files.certificate(files.command_line), files.key(files.command_line))
            with (
                socket.create_connection((LOOPBACK, agent.http), _HANDSHAKE_SECONDS) as plain,
                context.wrap_socket(plain, server_hostname=LOOPBACK) as secured,
            ):
                return secured.getpeercert(binary_form=True) or b""
        except OSError:
            return b""
