"""The rights of tokens on an agent that has to ask the servers for them."""

from typing import NamedTuple

from agent.acl.rights import Rights
from agent.errors import PermissionDenied, RetryElsewhere, RetryLater
from agent.rpc.acl import WHO_AM_I, WhoResponse
from agent.rpc.caller import Caller
from agent.rpc.methods import Request
from telemetry.shared.clock import Clock

TOKENS_MAX = 1024
CALL_SECONDS = 6.0


class _Known(NamedTuple):
    rights: Rights
    asked_at: float
    expires: float


class RememberedRights:
    """Caches rights for *ttl_seconds*, and for longer while no server answers, as Nomad's clients do."""

    def __init__(self, ttl_seconds: float, clock: Clock) -> None:
        self._ttl_seconds = ttl_seconds
        self._clock = clock
        self._known: dict[tuple[str, str], _Known] = {}

    async def of(self, caller: Caller, token: str, region: str) -> Rights:
        """Return what *token* may do in *region*; raises the errors of an RPC."""
        known, now = self._known.get((region, token)), self._clock.monotonic()
        if known is None or now - known.asked_at >= self._ttl_seconds:
            try:
                who = await _resolve(caller, token, region)
                known = _Known(
                    Rights((each.rules for each in who.policies), management=who.management), now, who.expires
                )
            except PermissionDenied:
                self._known.pop((region, token), None)
                raise
            except RetryElsewhere, RetryLater:
                if known is None:
                    raise
            self._known[region, token] = known._replace(asked_at=now)
            if len(self._known) > TOKENS_MAX:
                del self._known[next(iter(self._known))]
        if self._clock.wall() >= known.expires:
            raise PermissionDenied("ACL token expired")
        return known.rights


async def _resolve(caller: Caller, token: str, region: str) -> WhoResponse:
    """Any server can answer, even without a leader, but only the leader is sure to know a new token."""
    try:
        return await caller.call(WHO_AM_I, Request(region, allow_stale=True, auth_token=token), CALL_SECONDS)
    except PermissionDenied as denied:
        try:
            return await caller.call(WHO_AM_I, Request(region, auth_token=token), 1.0)
        except RetryElsewhere, RetryLater:
            raise denied from None
