"""Of the processes that watch a region, one decides. The others copy its records and incidents, and it takes nothing."""

import logging
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from urllib.parse import urlsplit

import msgspec

from telemetry.apis.job_login import own_login
from telemetry.apis.nomad_api import ApiFailure, ApiSettings
from telemetry.apis.serve_api import connect_to_serve
from telemetry.catalogue.exporter import PEER_UNREACHABLE
from telemetry.metrics.registry import Sampled
from telemetry.scrape.endpoint import query_of
from telemetry.watching.polling.readers import Reading
from telemetry.watching.region_state import RegionState
from telemetry.watching.state.merging import merged
from telemetry.watching.state.saved_state import SavedState, decoded, encoded_for_peer
from telemetry.watching.state.settings import ExporterSettings

log = logging.getLogger(__name__)

ROUND_SECONDS = 1.0
RECORDS_PER_SECOND = 1_000
FAILURES_MAX = 5
"""A peer counts as unreachable after this many consecutive failures. A busy host causes single ones."""
_KEPT_SECONDS = 10.0
TIMEOUT_SECONDS = 1.0
"""Short, because at startup a process also queries its own address, which does not respond yet."""


def state_for_peer(region_state: RegionState, query: Mapping[str, str]) -> bytes:
    """Return the body of `/state`: the whole saved state, or with `only=records` the records."""
    if query.get("only") == "records":
        return encoded_for_peer(
            SavedState(
                region_state.alert_store.records_for_peer(region_state.started_at),
                started_at=region_state.started_at,
                standing=region_state.peers.standing(),
            )
        )
    return encoded_for_peer(msgspec.structs.replace(region_state.saved_state(), started_at=region_state.started_at))


def with_peers(settings: ExporterSettings) -> SavedState:
    """Return the initial state: the state file, and what the running peers know."""
    saved_state = settings.saved_state or SavedState()
    for url in settings.peers:
        with suppress(ValueError):  # `PeerReader` reports it
            saved_state = merged(saved_state, _read(url, settings.password_file, settings.peer_api))
    return saved_state


class PeerReader:
    """Reads one peer, and copies its records unless this process decides. If the peer is this process, nothing changes."""

    task = "peers"

    def __init__(self, url: str, reading: Reading, password_file: str = "", tls: ApiSettings | None = None) -> None:
        self._tls = tls or ApiSettings()
        self._password_file = password_file
        self._url = url
        self._reading = reading
        self._failures = 0

    def close(self) -> None:
        """Do nothing: this reader keeps no connection open."""

    def step(self) -> float:
        """Read the peer's records once."""
        try:
            theirs = _read(self._url, self._password_file, self._tls, only="records")
            if theirs.standing is None:
                raise ValueError("it does not say who decides; upgrade it")  # noqa: TRY301 - a failed read like any other
        except ValueError as error:
            if not self._failures:
                log.warning(
                    "cannot compare alerts with %s, so one outage may page twice error=%r", self._url, str(error)
                )
            self._record(has_failed=True)
            self._reading.region_state.peers.note_failure(self._url, self._reading.clock.wall())
            return ROUND_SECONDS
        self._record(has_failed=False)
        region_state, now = self._reading.region_state, self._reading.clock.wall()
        if theirs.started_at == region_state.started_at:
            region_state.peers.own_address = urlsplit(self._url).netloc
        else:
            if not region_state.peers.decides:
                region_state.alert_store.learn(theirs.records, now)
            region_state.alert_store.awaits_peer = False
            region_state.peers.note(self._url, now, theirs.started_at, theirs.standing)
        return max(ROUND_SECONDS, len(theirs.records) / RECORDS_PER_SECOND)

    def _record(self, *, has_failed: bool) -> None:
        self._failures = self._failures + 1 if has_failed else 0
        sample = Sampled(PEER_UNREACHABLE, float(self._failures >= FAILURES_MAX), (urlsplit(self._url).netloc,))
        self._reading.region_state.show(self._url, [sample], until=self._reading.clock.monotonic() + _KEPT_SECONDS)


def _read(url: str, password_file: str, tls: ApiSettings, **query: str) -> SavedState:
    """Fetch a peer's state. Raises ValueError."""
    parts, login = urlsplit(url), own_login(password_file)
    try:
        peer = replace(
            tls, address=f"{parts.scheme}://{parts.netloc}", timeout_seconds=TIMEOUT_SECONDS, http_auth=login
        )
        with connect_to_serve(peer) as api:
            return decoded(api.get(parts.path, query_of(parts.query) | query, decode=bytes).value or b"")
    except ApiFailure as error:
        raise ValueError(str(error)) from None
