"""What a region last said about access. The web pages and the report use it only while Nomad cannot be asked."""

import hashlib
import logging
import math
import threading
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime
from http import HTTPStatus
from pathlib import Path
from typing import NamedTuple

import msgspec

from compose.serve.storage.state_folder import KeptFile
from telemetry.apis.nomad_api import ApiError, ApiFailure, NomadApi
from telemetry.nomad.reader import Reader, read
from telemetry.nomad.refusals import is_refusal
from telemetry.shared.formats import Format
from telemetry.shared.state_files import StateFile
from telemetry.shared.whole_files import NotWritten

log = logging.getLogger("outrider.serve")

KEPT_SECONDS = 4 * 3_600.0
"""How long a verified right lasts. This limits what a revoked token can read during an outage."""
PROBE_SECONDS = 30.0
TOKENS_MAX = 1_000
RIGHTS_MAX = 1_000
"""For each token. A visitor can ask about any number of namespaces."""
NO_ACLS = "ACL support disabled"
_ACLS_DISABLED = "acls-disabled"
_OUTAGES = ("No cluster leader", "no servers", "failed to get conn", "too many open files")
"""Parts of the errors of an agent that cannot pass a request on."""


class Right(NamedTuple):
    """A request that tests one capability."""

    path: str
    namespace: str = "default"


MANAGE = Right("/v1/acl/tokens")


class Token(msgspec.Struct, frozen=True):
    """What Nomad says about the token of a request. It is empty if Nomad rejects the token."""

    AccessorID: str = ""
    Type: str = ""
    ExpirationTime: datetime | None = None
    Name: str = ""

    @property
    def is_known(self) -> bool:
        """Whether it is an ACL token of the cluster."""
        return bool(self.Type) and self.AccessorID not in {"anonymous", _ACLS_DISABLED}


def own_token(api: NomadApi) -> Token:
    """Return the token of *api*. Raises ApiFailure if Nomad cannot tell."""
    try:
        return read(api, "/v1/acl/token/self", Token)
    except ApiError as error:
        if NO_ACLS in error.body:
            return Token(_ACLS_DISABLED)
        # Nomad also answers 500 to a malformed token. Higher statuses come from a proxy.
        is_unserved = error.status > HTTPStatus.INTERNAL_SERVER_ERROR or error.status == HTTPStatus.TOO_MANY_REQUESTS
        is_outage = is_unserved or any(sign in error.body for sign in _OUTAGES)
        if is_outage and not is_refusal(error):
            raise
        return Token()


class _StoredAccess(msgspec.Struct, frozen=True):
    has_acls: bool | None = None


@dataclass(slots=True)
class _Grants:
    until: float = 0.0
    """Until when the token counts as valid."""
    rights: dict[Right, float] = field(default_factory=dict)
    """Until when each right counts."""


class LastVerified:
    """Whether one region has ACLs, and the rights of its visitors. Only the former is saved. Thread-safe."""

    def __init__(self, file: Path) -> None:
        self._file = StateFile(file, Format.ACLS)
        self._stored = self._file.read(msgspec.json.Decoder(_StoredAccess).decode) or _StoredAccess()
        self._kept = KeptFile(self._file, None if self.has_acls is None else Format.ACLS.encoded(self._stored))
        self._lock = threading.Lock()
        self._grants: dict[bytes, _Grants] = {}
        self._probe: threading.Thread | None = None
        self._probed_at = -math.inf
        self._is_stopped = False

    def stop(self) -> None:
        """Write the file no more, because it may pass to another Nomad."""
        with self._lock:
            self._is_stopped = True

    def restore_file(self) -> None:
        """Write the file again if it is missing."""
        with self._lock:
            self._kept.restore()

    @property
    def has_acls(self) -> bool | None:
        """None if Nomad has never answered."""
        return self._stored.has_acls

    def renew(self, nomad: Reader, now: float) -> None:
        """Ask in the background whether Nomad has ACLs, because the first visitor may come during an outage."""
        is_running = self._probe is not None and self._probe.is_alive()
        if not is_running and abs(now - self._probed_at) >= PROBE_SECONDS:
            self._probe = threading.Thread(target=self._ask, args=(nomad, now), name="acls", daemon=True)
            self._probe.start()

    def _ask(self, nomad: Reader, now: float) -> None:
        try:
            token = nomad.ask(own_token)
        except ApiFailure:
            return
        self._probed_at = now
        self.note_acls(has_acls=token.AccessorID != _ACLS_DISABLED)

    def note_acls(self, *, has_acls: bool) -> None:
        """Record whether Nomad has ACLs."""
        with self._lock:
            if has_acls == self.has_acls or self._is_stopped:
                return
            self._stored = _StoredAccess(has_acls)
            # If the disk is full, an outdated "no ACLs" must not outlive a restart.
            with suppress(OSError):  # The write then fails too.
                self._file.path_in_use.unlink()
            try:
                self._kept.write(Format.ACLS.encoded(self._stored))
            except NotWritten as error:
                log.warning("the ACL mode cannot be saved error=%r", str(error))

    def note_token(self, secret: str, token: Token, now: float) -> None:
        """Record Nomad's answer about *secret*. A rejected token loses all its rights."""
        with self._lock:
            grants = self._grants.pop(_digest(secret), _Grants())
            if not token.is_known:
                return
            expires_at = token.ExpirationTime.timestamp() if token.ExpirationTime else math.inf
            grants.until = min(now + KEPT_SECONDS, expires_at)
            self._grants[_digest(secret)] = grants
            if len(self._grants) > TOKENS_MAX:
                del self._grants[next(iter(self._grants))]

    def note_right(self, secret: str, right: Right, *, is_granted: bool) -> None:
        """Record Nomad's answer about one right, after `note_token`."""
        with self._lock:
            grants = self._grants.get(_digest(secret), _Grants())
            if is_granted:
                if right in grants.rights or len(grants.rights) < RIGHTS_MAX:
                    grants.rights[right] = grants.until
            elif right in grants.rights or MANAGE in grants.rights:
                grants.rights.clear()  # The token's policies have changed, so it may have lost other rights too.

    def knows(self, secret: str, now: float) -> bool:
        """Return whether Nomad has recently accepted *secret*."""
        with self._lock:
            return now < self._grants.get(_digest(secret), _Grants()).until

    def allows(self, secret: str, right: Right, now: float) -> bool:
        """Return whether Nomad had no ACLs, or has recently granted *right* to *secret*."""
        if self.has_acls is False:
            return True
        with self._lock:
            rights = self._grants.get(_digest(secret), _Grants()).rights
            return now < max(rights.get(right, 0.0), rights.get(MANAGE, 0.0))


def _digest(secret: str) -> bytes:
    return hashlib.sha256(secret.encode()).digest()
