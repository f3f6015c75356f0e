"""Builds all client TLS contexts. They accept the same certificates as the `nomad` command, on any Python version.

Go treats every certificate in a CA file as a trust anchor, even an intermediate; OpenSSL needs a flag for that. Go also
accepts a CA without a key usage, which Python 3.13 rejects by default.
"""

import re
import ssl
from pathlib import Path

from requests.utils import DEFAULT_CA_BUNDLE_PATH

_PEM = re.compile(r"-----BEGIN CERTIFICATE-----.+?-----END CERTIFICATE-----", re.DOTALL)


def client_context(
    authorities: str = "", cert_file: str = "", key_file: str = "", *, verifies: bool = True
) -> ssl.SSLContext:
    """Return a context that trusts the file or folder *authorities*, or else the machine's CAs. Raises OSError."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    context.hostname_checks_common_name = False
    if not verifies:
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
    elif not authorities:
        context.load_default_certs()
        # A small container has no CAs.
        context.load_verify_locations(DEFAULT_CA_BUNDLE_PATH)
    elif not Path(authorities).is_dir():
        context.load_verify_locations(authorities)
    elif found := certificates_in(Path(authorities)):
        # OpenSSL reads only those files of a folder whose names are hashes.
        context.load_verify_locations(cadata="\n".join(found))
    if cert_file:
        context.load_cert_chain(cert_file, key_file or None)
    return context


def certificates_in(path: Path) -> list[str]:
    """Return the PEM certificates in the file *path*, or in all files of that folder. Raises OSError."""
    files = [each for each in sorted(path.iterdir()) if each.is_file()] if path.is_dir() else [path]
    return [block for file in files for block in _PEM.findall(file.read_text(encoding="ascii", errors="ignore"))]
