"""Creates and renews the certificates of a local TLS cluster, and supplies them to API clients.

They are stored below the cluster's folder and signed by a per-cluster CA, like that of `outrider tls`. Files are
replaced atomically.
"""

import math
from pathlib import Path

from agent.tls.identity import TlsRole
from agent.tls.issue import CertificateRequest, Issued, issue_authority, issue_certificate
from compose.lab.local.settings import LocalAgent, LocalRole, LocalSettings, TlsFiles
from telemetry.apis.nomad_api import ApiSettings
from telemetry.shared.whole_files import File, Way, write_files

DAY_SECONDS = 86_400.0
AUTHORITY_DAYS = 1_825
CERTIFICATE_SECONDS = 365 * DAY_SECONDS
"""Both lifetimes match `outrider tls`, so no expiry alert fires while someone tries out a cluster."""

_ROLES = {LocalRole.SERVER: TlsRole.SERVER, LocalRole.CLIENT: TlsRole.CLIENT}


def make_certificates(settings: LocalSettings, now: float) -> None:
    """Create a CA and certificates for all agents and the command line. Does nothing without TLS.

    *now* is Unix seconds. Raises OSError if a file cannot be written.
    """
    files = settings.tls_files
    if files is None:
        return
    files.folder.mkdir(mode=0o700, parents=True)
    authority = issue_authority(now, AUTHORITY_DAYS)
    _save(authority, files.authority, files.authority_key)
    for name in (*(agent.name for agent in settings.agents), files.command_line):
        renew_certificate(settings, name, now)


def renew_certificate(settings: LocalSettings, name: str, now: float, seconds: float = CERTIFICATE_SECONDS) -> None:
    """Give the agent *name*, or the command line, a new key and a certificate that expires *seconds* after *now*.

    A running agent uses it after a reload. Raises ValueError for a cluster without TLS, and OSError if a file cannot be
    written.
    """
    files = files_of(settings)
    agents = {agent.name: agent for agent in settings.agents}
    request = (
        CertificateRequest(role=_ROLES[agents[name].role], region=agents[name].region)
        if name in agents
        else CertificateRequest(role=TlsRole.CLI, region=settings.region)
    )
    authority = Issued(files.authority.read_bytes(), files.authority_key.read_bytes())
    # Backdate a certificate that expires soon, so that it has a normal total lifetime. The alerts depend on that.
    days = math.ceil(max(seconds, CERTIFICATE_SECONDS) / DAY_SECONDS)
    issued = issue_certificate(now + seconds - days * DAY_SECONDS, days, request, authority)
    _save(issued, files.certificate(name), files.key(name))


def files_of(settings: LocalSettings) -> TlsFiles:
    """Return the certificate paths; raises ValueError for a cluster without TLS."""
    files = settings.tls_files
    if files is None:
        raise ValueError(f"the cluster in {settings.directory} does not use TLS")
    return files


def api_of(settings: LocalSettings, agent: LocalAgent, timeout_seconds: float) -> ApiSettings:
    """Return the API settings for *agent*. With TLS, they use the command line's certificate."""
    files = settings.tls_files
    if files is None:
        return ApiSettings(address=settings.url(agent), timeout_seconds=timeout_seconds, token=settings.acl_token)
    return ApiSettings(
        address=settings.url(agent),
        timeout_seconds=timeout_seconds,
        token=settings.acl_token,
        ca_cert=str(files.authority),
        client_cert=str(files.certificate(files.command_line)),
        client_key=str(files.key(files.command_line)),
    )


def credential_flags(settings: LocalSettings) -> tuple[str, ...]:
    """Return the TLS flags that a command needs to reach the agents; empty without TLS."""
    files = settings.tls_files
    if files is None:
        return ()
    return (
        f"-ca-cert={files.authority}",
        f"-client-cert={files.certificate(files.command_line)}",
        f"-client-key={files.key(files.command_line)}",
    )


def _save(issued: Issued, certificate: Path, key: Path) -> None:
    write_files([File(key, issued.key, Way.REPLACE, 0o600), File(certificate, issued.certificate, Way.REPLACE, 0o644)])
