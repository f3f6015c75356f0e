"""Reads the expiry time and the issuer of the certificate that a TLS port presents.

Expired certificates can be read too: nothing is verified, and nothing is sent after the handshake. The fields are
parsed from DER, because `ssl` decodes only verified certificates and `cryptography` is installed only with the agent.
Source: RFC 5280, section 4.1.
"""

import math
import socket
import ssl
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import NamedTuple
from urllib.parse import urlsplit

from telemetry.apis.nomad_api import ApiSettings
from telemetry.apis.tls import certificates_in, client_context

_VERSION, _UTC_TIME = 0xA0, 0x17
"""DER tags of the version field, which v1 certificates omit, and of a time with a two-digit year."""

WARNING_SECONDS = 14 * 86_400.0
SHORT_SECONDS = 35 * 86_400.0
"""Credentials with a shorter lifetime are assumed to renew automatically. Vault's default limit is 32 days."""
WARNING_SHARE = 0.04
"""A short-lived credential is due when this share of its lifetime is left. consul-template renews at 5 to 15 %."""


class Validity(NamedTuple):
    """How long a certificate or token is still valid, and its whole lifetime, in seconds."""

    left: float
    lifetime: float

    @property
    def text(self) -> str:
        """The expiry as a phrase, such as "expires in 3 days"."""
        if self.left <= 0:
            return "has expired"
        return (
            f"expires in {self.left / 3600:.1f} hours"
            if self.left < 172_800
            else f"expires in {self.left / 86_400:.0f} days"
        )

    def is_due(self, left: float = WARNING_SECONDS, share: float = WARNING_SHARE) -> bool:
        """Return whether renewal is overdue, using the thresholds of OutriderCredentialExpiring."""
        return self.left < left and (self.lifetime >= SHORT_SECONDS or self.left <= share * self.lifetime)


class CertificateError(Exception):
    """No certificate could be read; the message says why."""


@dataclass(frozen=True, slots=True)
class Certificate:
    """A certificate's issuer and subject, both as raw DER, and its expiry in Unix seconds."""

    issuer: bytes
    subject: bytes
    expires_at: float
    lifetime: float = math.inf


def shown_by(api: ApiSettings) -> Certificate:
    """Return the certificate that the agent of *api* shows; raise CertificateError when there is none."""
    url = urlsplit(api.address)
    try:
        context = client_context("", api.client_cert, api.client_key, verifies=False)
        with (
            socket.create_connection((url.hostname, url.port or 443), api.timeout_seconds) as plain,
            context.wrap_socket(plain, server_hostname=api.tls_server_name or url.hostname) as secured,
        ):
            return parse(secured.getpeercert(binary_form=True) or b"")
    except OSError as error:
        raise CertificateError(f"{api.address}: {error}") from error


def authority_of(certificate: Certificate, api: ApiSettings) -> Certificate | None:
    """Return the CA that signed *certificate*, or None if it is not in the CA files of *api*.

    After a CA rotation, a file may hold two certificates with the same subject. The later expiry wins.
    """
    try:
        trusted = saved_in(Path(place)) if (place := api.ca_cert or api.ca_path) else []
    except CertificateError:
        return None
    signers = [each for each in trusted if each.subject == certificate.issuer]
    return max(signers, key=lambda each: each.expires_at, default=None)


def saved_in(path: Path) -> list[Certificate]:
    """Return the certificates in the file or folder *path*. Raises CertificateError."""
    try:
        return [parse(ssl.PEM_cert_to_DER_cert(block)) for block in certificates_in(path)]
    except (OSError, ValueError) as error:
        raise CertificateError(f"{path}: {error}") from error


def parse(der: bytes) -> Certificate:
    """Parse a DER certificate. Raises CertificateError if it is invalid."""
    try:
        [(_, certificate)] = _elements(der)
        fields = _elements(_elements(certificate)[0][1])
        if fields[0][0] == _VERSION:
            fields = fields[1:]
        _serial, _algorithm, issuer, validity, subject, *_ = fields
        start, end = (_moment(*each) for each in _elements(validity[1]))
    except (ValueError, IndexError) as error:
        raise CertificateError(f"{len(der)} bytes are not a certificate: {error}") from error
    return Certificate(issuer[1], subject[1], end, end - start)


def _moment(tag: int, text: bytes) -> float:
    form = "%y%m%d%H%M%SZ" if tag == _UTC_TIME else "%Y%m%d%H%M%SZ"
    return datetime.strptime(text.decode("ascii"), form).replace(tzinfo=UTC).timestamp()


def _elements(data: bytes) -> list[tuple[int, bytes]]:
    """Return the tag and the content of each element of *data*; raise ValueError or IndexError where it is cut off."""
    found = []
    while data:
        start, length = 2, data[1]
        if length > 0x7F:
            start += length & 0x7F
            length = int.from_bytes(data[2:start])
        if len(data) < start + length:
            raise ValueError(f"an element of {length} bytes is cut off")
        found.append((data[0], data[start : start + length]))
        data = data[start + length :]
    return found
