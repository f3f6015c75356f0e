"""Reads typed responses from the first agent of a region that responds.

Every request carries the token, so it goes only to the given agents. Reads are stale,
because without a leader Nomad blocks any other read for five seconds and then fails it.
"""

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import replace
from http import HTTPStatus
from typing import NamedTuple, get_origin
from urllib.parse import quote

import msgspec

from telemetry.apis.nomad_api import ApiError, ApiFailure, ApiMalformed, ApiSettings, ApiUnreachable, NomadApi, Params
from telemetry.nomad.bodies import Gossip, Health, Node
from telemetry.shared.compiled import compiled

LOG_BYTES = 2_048
"""How much of the end of stderr is read."""
_HEALTH = "/v1/operator/autopilot/health"


class Unread(NamedTuple):
    """A failed read, and the ACL permission that it needs."""

    what: str
    path: str
    right: str
    error: ApiFailure


class Reader:
    """Reads from *api*, fails over to *others*, and keeps using the agent that answered. Thread-safe."""

    def __init__(self, api: ApiSettings, *others: ApiSettings) -> None:
        self.api = api
        self.passed_over: dict[str, ApiFailure] = {}
        """Why each address did not answer."""
        self.unread: list[Unread] = []
        self._agents = (api, *others)

    def within(self, seconds: float) -> Reader:
        """Return a reader with this timeout and no failover, for requests that depend on the leader or a client."""
        return Reader(replace(self.api, timeout_seconds=seconds))

    def ask[T](
        self, question: Callable[[NomadApi], T], seconds: float = 0.0, passed: type[ApiFailure] = ApiUnreachable
    ) -> T:
        """Return the first answer to *question*, which must be safe to repeat. Raises the first agent's ApiFailure.

        After an error of the kind *passed*, the next agent is asked. *seconds* replaces the timeout.
        """
        errors = []
        for api in dict.fromkeys((self.api, *self._agents)):
            try:
                with NomadApi(replace(api, timeout_seconds=seconds or api.timeout_seconds)) as session:
                    answer = question(session)
            except passed as error:
                errors.append(error)
                self.passed_over.setdefault(api.address, error)
            else:
                self.api = api
                return answer
        raise errors[0]

    def get[T](self, path: str, kind: type[T], params: Params | None = None) -> T:
        """Return the body at *path* as a *kind*. Raises ApiFailure."""
        return self.ask(lambda session: read(session, path, kind, params))

    def find[T](self, path: str, kind: type[T], params: Params | None = None) -> T | None:
        """Return the body as `get` does, or None on a 404."""
        try:
            return self.get(path, kind | None, params)  # type: ignore[arg-type]
        except ApiError as error:
            if error.status != HTTPStatus.NOT_FOUND:
                raise
            return None

    def optional[T](self, what: str, right: str, path: str, kind: type[T], params: Params | None = None) -> T | None:
        """Return the body as `get` does. On failure, add an entry to `unread` and return None."""
        try:
            return self.get(path, kind, params)
        except ApiFailure as error:
            self.unread.append(Unread(what, path, right, error))
            return None

    def leader(self, seconds: float = 0.0) -> str:
        """Find an agent that answers, and return its leader's RPC address, "" for none. Raises ApiFailure."""

        def question(session: NomadApi) -> str:
            try:
                return read(session, "/v1/status/leader", str)
            except ApiError as error:
                # Any other error, such as "No path to region", says nothing about the leader.
                if error.status != HTTPStatus.INTERNAL_SERVER_ERROR or "No cluster leader" not in error.body:
                    raise
                self.unread.append(Unread("cannot read the leader", "/v1/status/leader", "", error))
                return ""

        return self.ask(question, seconds, ApiFailure)

    def region(self) -> str:
        """Return the region's name, or "". Listing regions needs no token; if there are several, ask the agent."""
        regions = [self.api.region] if self.api.region else []
        with suppress(ApiFailure):
            regions = regions or self.find("/v1/regions", list[str]) or []
            return regions[0] if len(regions) == 1 else self.get("/v1/agent/members", Gossip).ServerRegion
        return ""

    def agents(self, *, with_health: bool) -> tuple[Gossip | None, list[Node] | None, Health | None]:
        """Return the servers, the clients and autopilot's view. Without a leader, the request for that view hangs."""
        with ThreadPoolExecutor(thread_name_prefix="read") as threads:
            gossip = threads.submit(self.optional, "members", "node:read", "/v1/agent/members", Gossip)
            nodes = threads.submit(self.optional, "nodes", "node:read", "/v1/nodes", list[Node])
            health = self.optional("autopilot health", "operator:read", _HEALTH, Health) if with_health else None
        return gossip.result(), nodes.result(), health


def read[T](session: NomadApi, path: str, kind: type[T], params: Params | None = None, *, stale: bool = True) -> T:
    """Return the body at *path* of one agent as a *kind*. Raises ApiFailure."""
    # Autopilot reports an unhealthy cluster with status 429.
    accept = (HTTPStatus.TOO_MANY_REQUESTS,) if path == _HEALTH else ()
    body = session.get(path, params, stale=stale, accept=accept, decode=bytes).value or b"null"
    # Go writes an empty list as null.
    is_empty = get_origin(kind) is list and body.strip() == b"null"
    decoder = msgspec.json.Decoder(compiled(kind))
    try:
        return decoder.decode(b"[]" if is_empty else body)
    except (msgspec.MsgspecError, ValueError, RecursionError) as error:
        url = session.settings.address + path
        raise ApiMalformed(
            f"GET {url}: the answer is not Nomad's ({error}); is this the address of an agent?"
        ) from error


def stderr_of(api: NomadApi, namespace: str, allocation: str, task: str, size: int = LOG_BYTES) -> str:
    """Return the last *size* bytes of a task's stderr as text. Raises ApiFailure."""
    params = {"namespace": namespace, "task": task, "type": "stderr", "origin": "end", "offset": size, "plain": "true"}
    # A task that keeps writing makes the answer longer than was asked for.
    return api.get_text(f"/v1/client/fs/logs/{quote(allocation, safe='')}", params)[-size:]  # type: ignore[arg-type]
