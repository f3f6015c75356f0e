"""The two sides of a remote procedure, as the rest of the agent sees them."""

from collections.abc import Callable, Coroutine
from dataclasses import dataclass
from typing import Any, Protocol

import msgspec

from agent.rpc.methods import Method, Request, Response


class Caller(Protocol):
    """Carries requests: a server answers them or forwards them, a client asks its servers."""

    async def call[Q: Request, R: Response](self, method: Method[Q, R], request: Q, timeout_seconds: float) -> R:
        """Return the answer of *method* to *request*.

        Raises what the far side raised (NoClusterLeader, NotFound, RequestRefused, UnknownOutcome, Overloaded), and
        Unreachable when no server could be asked. *timeout_seconds* covers forwarding and waiting, and comes on top
        of the wait of a blocking query.
        """


class Dispatcher(Protocol):
    """The server side of an RPC: answers a decoded request that came from *peer* (host:port)."""

    async def dispatch(self, method: Method[Any, Any], request: Request, peer: str) -> Response:
        """Return the answer, or raise an OutriderError, which reaches the caller with the same type."""


class Remote(Protocol):
    """Sends a call to another server."""

    def call[Q: Request, R: Response](
        self, address: str, method: Method[Q, R], request: Q, timeout_seconds: float
    ) -> Coroutine[Any, Any, R]:
        """Return the answer of the server at *address*."""


@dataclass(slots=True)
class WithToken:
    """A `Caller` that gives a token to every request without one."""

    inner: Caller
    token: Callable[[], str]

    def call[Q: Request, R: Response](
        self, method: Method[Q, R], request: Q, timeout_seconds: float
    ) -> Coroutine[Any, Any, R]:
        """As `Caller.call`."""
        if not request.auth_token and (token := self.token()):
            request = msgspec.structs.replace(request, auth_token=token)
        return self.inner.call(method, request, timeout_seconds)


NODE_MARK = "\n"
"""Begins and separates the parts of a client's token. No HTTP header can contain it."""


def node_token(node_id: str, secret: str, alloc_id: str = "", task: str = "") -> str:
    """Return the token with which a client authenticates as itself, or as one of its tasks."""
    return NODE_MARK.join(("", node_id, secret, alloc_id, task))
