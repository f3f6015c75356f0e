"""How Prometheus connects to an API: scheme, certificates and token.

Pure values. Secrets are file paths as Prometheus sees them, and are never read here. Source: Prometheus, configuration
of `scrape_config` and `tls_config`; `http_headers` needs 2.55 or later.
"""

from dataclasses import dataclass
from typing import Any

ROLE, REGION = "{role}", "{region}"
"""Placeholders in `server_name`. Nomad's certificates have names like server.global.nomad and client.global.nomad."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Access:
    """Scheme, TLS and token of one API. An empty text means: not set.

    Raises ValueError when TLS is configured without https, or a certificate without its key.
    """

    is_https: bool = False
    ca_file: str = ""
    cert_file: str = ""
    key_file: str = ""
    server_name: str = ""
    token_file: str = ""
    token_header: str = ""
    """The header for the token. Empty means `Authorization: Bearer`, which Nomad also accepts."""

    def __post_init__(self) -> None:
        if bool(self.cert_file) != bool(self.key_file):
            raise ValueError(f"cert_file is {self.cert_file!r} and key_file {self.key_file!r}; set both or neither")
        if self.has_tls_settings and not self.is_https:
            raise ValueError("certificates and server_name need https; set the scheme to https")
        if self.token_header and not self.token_file:
            raise ValueError(f"token_header is {self.token_header!r} without token_file; name the file of the token")

    @property
    def has_tls_settings(self) -> bool:
        """Whether any TLS option is set."""
        return bool(self.ca_file or self.cert_file or self.server_name)

    @property
    def files(self) -> dict[str, str]:
        """The file paths that are set, by field name."""
        return {
            name: path for name in ("token_file", "ca_file", "cert_file", "key_file") if (path := getattr(self, name))
        }

    @property
    def scheme(self) -> str:
        """The URL scheme."""
        return "https" if self.is_https else "http"

    @property
    def differs_by_region(self) -> bool:
        """Whether each region needs different settings."""
        return REGION in self.server_name

    def server_name_of(self, role: str, region: str) -> str:
        """Return the name expected in an agent's certificate, or "" to verify against the agent's address."""
        return self.server_name.replace(ROLE, role).replace(REGION, region)

    def client(self, role: str = "", region: str = "") -> dict[str, Any]:
        """Return Prometheus' HTTP client settings, without the scheme."""
        texts = {
            "ca_file": self.ca_file,
            "cert_file": self.cert_file,
            "key_file": self.key_file,
            "server_name": self.server_name_of(role, region),
        }
        config: dict[str, Any] = {}
        if self.token_header:
            config["http_headers"] = {self.token_header: {"files": [self.token_file]}}
        elif self.token_file:
            config["authorization"] = {"type": "Bearer", "credentials_file": self.token_file}
        if self.has_tls_settings:
            config["tls_config"] = {name: text for name, text in texts.items() if text}
        return config
