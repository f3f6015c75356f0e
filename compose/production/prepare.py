"""`python prepare.py FOLDER` makes the secrets that are missing, in one subfolder for each kind of machine.

The files are readable by all, because the images run as different users. Each container mounts only its own subfolder.
"""

import base64
import json
import secrets
import sys
import uuid
from pathlib import Path

from agent.tls.identity import TlsRole
from agent.tls.issue import CertificateRequest, Issued, issue_authority, issue_certificate
from telemetry.shared.clock import SystemClock
from telemetry.shared.whole_files import File, Way, write_files

AUTHORITY_DAYS, CERTIFICATE_DAYS = 1825, 365
CERTIFICATES = {
    "operator": CertificateRequest(role=TlsRole.CLI),
    "monitoring": CertificateRequest(role=TlsRole.CLI),
    "server": CertificateRequest(role=TlsRole.SERVER, names=("servers", "server-a", "server-b", "server-c")),
    "client": CertificateRequest(role=TlsRole.CLIENT),
    "consul": CertificateRequest(
        role=TlsRole.SERVER, region="dc1", domain="consul", names=("consul-a", "consul-b", "consul-c")
    ),
}


def prepare(folder: Path) -> None:
    """Write all files. The originals, and the keys of both authorities, stay in `operator`."""
    home, now = folder / "operator", SystemClock().wall()
    authorities = {
        name: _kept_pair(
            home / f"{name}-authority.pem", home / f"{name}-authority-key.pem", issue_authority(now, AUTHORITY_DAYS)
        )
        for name in ("nomad", "consul")
    }
    for name, request in CERTIFICATES.items():
        authority, own = authorities[request.domain], folder / name
        _kept_pair(own / "cert.pem", own / "key.pem", issue_certificate(now, CERTIFICATE_DAYS, request, authority))
        _write(own / "ca.pem", authority.certificate)
        _write(own / "consul-ca.pem", authorities["consul"].certificate)
    keys = {
        name: _kept(home / f"{name}.gossip", base64.b64encode(secrets.token_bytes(32)).decode()) for name in authorities
    }
    tokens = {
        name: _kept(home / f"{name}.token", str(uuid.uuid4()))
        for name in ("nomad", "consul", "consul-agent", "consul-server", "consul-client")
    }
    configs = {
        "server": {"consul": {"token": tokens["consul-server"]}, "server": {"encrypt": keys["nomad"]}},
        "client": {"consul": {"token": tokens["consul-client"]}},
        "consul": {
            "encrypt": keys["consul"],
            "acl": {"tokens": {"master": tokens["consul"], "agent": tokens["consul-agent"]}},
        },
    }
    for name, config in configs.items():
        _write(folder / name / "secrets.json", json.dumps(config).encode())


def _kept(path: Path, new: str) -> str:
    if not path.exists():
        _write(path, new.encode())
    return path.read_text(encoding="utf-8").strip()


def _kept_pair(certificate: Path, key: Path, new: Issued) -> Issued:
    if not certificate.exists():
        _write(key, new.key)
        _write(certificate, new.certificate)
    return Issued(certificate.read_bytes(), key.read_bytes())


def _write(path: Path, data: bytes) -> None:
    path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    write_files([File(path, data, Way.REPLACE)])


if __name__ == "__main__":
    prepare(Path(sys.argv[1]))
