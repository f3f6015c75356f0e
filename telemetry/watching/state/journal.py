"""Logs each read problem once when it starts and once when it ends."""

import logging
import threading

from telemetry.apis.nomad_api import ApiError, ApiFailure, ApiUnreachable
from telemetry.nomad.bodies import BodyError
from telemetry.nomad.source import Source

log = logging.getLogger(__name__)

DENIED = 403
NOT_OFFERED = frozenset({404, 405, 501})

Trouble = ApiFailure | BodyError
"""The errors that a read can raise."""


def is_denied(error: Trouble) -> bool:
    """Whether Nomad denied the token access."""
    return isinstance(error, ApiError) and error.status == DENIED


def is_final(error: Trouble) -> bool:
    """Whether every other server would answer the same."""
    return isinstance(error, ApiError) and (error.status == DENIED or error.status in NOT_OFFERED)


class Journal:
    """Remembers which problems have been logged. Thread-safe."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._logged: dict[tuple[str, Source | None], str] = {}
        self._denied: set[Source] = set()
        self._leaders: set[str] = set()

    def led(self, server: str, term: int, *, leads: bool) -> None:
        """Log when a server gains or loses leadership."""
        with self._lock:
            if leads == (server in self._leaders):
                return
            (self._leaders.add if leads else self._leaders.discard)(server)
        log.info("server %s server=%s term=%d", "leads" if leads else "leads no longer", server, term)

    def failed(self, server: str, source: Source, error: Trouble) -> None:
        """Log *error*, unless it was already logged for this server and source."""
        if isinstance(error, ApiUnreachable):
            # An unreachable server affects every source, so log it once per server.
            self._log_once(server, None, "unreachable", f"server does not answer server={server} error={str(error)!r}")
        elif is_denied(error):
            with self._lock:
                if source in self._denied:
                    return
                self._denied.add(source)
            log.warning(
                "the token may not read this source, so its series are missing source=%s path=%s needs=%r",
                source.value,
                source.path,
                source.policy,
            )
        elif is_final(error):
            self._log_once(
                server,
                source,
                "not offered",
                f"this server does not offer this source, so its series are missing server={server} "
                f"source={source.value} path={source.path}",
            )
        else:
            kind = f"{type(error).__name__} {getattr(error, 'status', '')}"
            self._log_once(
                server,
                source,
                kind,
                f"read failed server={server} source={source.value} path={source.path} error={str(error)!r}",
            )

    def succeeded(self, server: str, source: Source) -> None:
        """Log the recovery from any logged problem."""
        with self._lock:
            unreachable = self._logged.pop((server, None), None)
            failed = self._logged.pop((server, source), None)
            denied = source in self._denied
            self._denied.discard(source)
        if unreachable:
            log.info("server answers again server=%s", server)
        if failed:
            log.info("read again server=%s source=%s", server, source.value)
        if denied:
            log.info("the token may read this source again source=%s", source.value)

    def _log_once(self, server: str, source: Source | None, kind: str, message: str) -> None:
        with self._lock:
            if self._logged.get((server, source)) == kind:
                return
            self._logged[server, source] = kind
        log.warning("%s", message)
