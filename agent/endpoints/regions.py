"""Sends a request to a server of another region. Gossip knows their addresses."""

from collections.abc import Callable, Iterable

import msgspec

from agent.errors import RequestRefused, RetryElsewhere, UnknownOutcome
from agent.gossip.members import MemberView, Status
from agent.rpc.caller import Remote
from agent.rpc.methods import Method, Request, Response
from telemetry.shared.address import join_host_port
from telemetry.shared.clock import Clock

NO_PATH = "No path to region"


class Regions:
    """A `Caller` for all regions but *own*."""

    def __init__(self, own: str, members: Callable[[], Iterable[MemberView]], remote: Remote, clock: Clock) -> None:
        self._own = own
        self._members = members
        self._remote = remote
        self._clock = clock
        self._failed_at: dict[str, float] = {}

    async def call[Q: Request, R: Response](self, method: Method[Q, R], request: Q, timeout_seconds: float) -> R:
        """Ask the region's servers in turn; raises as `Caller.call`, and RequestRefused if none can be reached."""
        addresses = self._servers(request.region)
        if not addresses or request.from_region:
            raise RequestRefused(NO_PATH)
        onward = msgspec.structs.replace(request, from_region=self._own, forwarded=False)
        deadline, reason = self._clock.monotonic() + timeout_seconds, ""
        for address in addresses:
            if (left := deadline - self._clock.monotonic()) <= 0:
                break
            try:
                return await self._remote.call(address, method, onward, left)
            except (RetryElsewhere, UnknownOutcome) as error:
                self._failed_at[address], reason = self._clock.monotonic(), str(error)
                if isinstance(error, UnknownOutcome):
                    raise
        raise RequestRefused(f'{NO_PATH}: no server of "{request.region}" answers; last tried {reason}')

    def _servers(self, region: str) -> list[str]:
        """Return the servers, best first. Failed ones are included: gossip takes half a minute to see a recovery."""
        found = {
            join_host_port(view.tags.get("rpc_addr", ""), int(port)): view.status is not Status.ALIVE
            for view in self._members()
            if view.tags.get("region") == region and view.status is not Status.LEFT
            if (port := view.tags.get("port", "")).isdecimal()
        }
        return sorted(found, key=lambda address: (found[address], self._failed_at.get(address, 0.0)))
