"""The values of the tls block, and the contents of its files. Source: Nomad's reference of the tls block."""

from dataclasses import dataclass
from pathlib import Path

FILE_KEYS = ("ca_file", "cert_file", "key_file")


@dataclass(frozen=True, slots=True)
class TlsSettings:
    """Where TLS is used, and with which files.

    `http` is for the API, `rpc` for mutual TLS between agents, Raft included. `verify_server_hostname` requires
    server.<region>.nomad in a server's certificate; without it, any certificate of the CA is enough.
    `verify_https_client` requires a certificate from users of the API.
    """

    http: bool = False
    rpc: bool = False
    verify_server_hostname: bool = False
    verify_https_client: bool = False
    ca_file: Path | None = None
    cert_file: Path | None = None
    key_file: Path | None = None

    @property
    def is_on(self) -> bool:
        """Whether TLS is used at all."""
        return self.http or self.rpc

    @property
    def needed_files(self) -> tuple[str, ...]:
        """The keys of the files that the settings need."""
        if not self.is_on:
            return ()
        return FILE_KEYS if self.rpc or self.verify_https_client else FILE_KEYS[1:]


@dataclass(frozen=True, slots=True)
class TlsMaterial:
    """The PEM files as read, and their parsed details. Times are Unix seconds.

    `authority` is empty and `authority_expires` None when no ca_file was given. If the file has several CAs, the expiry
    is that of the first, as in Nomad's metric.
    """

    certificate: bytes
    key: bytes
    authority: bytes
    names: tuple[str, ...]
    certificate_expires: float
    authority_expires: float | None
