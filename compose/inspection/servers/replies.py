"""Asks one agent for its own state, its Raft peers and its gossip members."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from telemetry.apis.nomad_api import ApiFailure, ApiSettings, ApiUnreachable, NomadApi
from telemetry.nomad.answers import RAFT_HEADER, Answer, answer_of, ask_for_leader
from telemetry.nomad.bodies import BodyError, Gossip, NotAServer, OwnView, own_view, typed
from telemetry.nomad.reader import read
from telemetry.shared.address import is_host_port


@dataclass(frozen=True, slots=True)
class Reply:
    """What the agent at one address said. *peers* has the RPC addresses of Raft, which need no token."""

    api: ApiSettings
    answer: Answer
    error: ApiFailure | BodyError | None = None
    peers: Sequence[str] = ()
    own: OwnView | None = None
    config: Mapping[str, Any] = field(default_factory=dict)
    gossip: Gossip = field(default_factory=Gossip)
    raft_address: str = ""
    """Empty on Nomad, whose Raft uses the RPC port."""


def ask(api: ApiSettings) -> Reply:
    """Read as much as the agent shows. The reply keeps the first error."""
    with NomadApi(api) as session:
        try:
            reply = Reply(api, ask_for_leader(session))
        except (ApiFailure, BodyError) as error:
            return Reply(api, answer_of(error), error)
        for read_more in (_with_peers, _with_own_state, _with_gossip):
            try:
                reply = read_more(reply, session)
            except (ApiFailure, BodyError) as error:
                reply = replace(reply, error=reply.error or error)
                if isinstance(error, ApiUnreachable):
                    break
    return reply


def ask_guessed(api: ApiSettings, region: str) -> Reply:
    """Ask a guessed address. It gets the token only after it has answered as an agent."""
    try:
        return ask(answering_as_agent(api, [f"server.{region}.nomad"]))
    except (ApiFailure, BodyError) as error:
        return Reply(api, answer_of(error), error)


def answering_as_agent(api: ApiSettings, tls_names: Sequence[str]) -> ApiSettings:
    """Return the settings with which the address answers as an agent. It sends no token. Raises ApiFailure, BodyError.

    An agent's certificate may lack its IP address, but it has the name of its role, which is among *tls_names*.
    """
    *first_names, last_name = dict.fromkeys((api.tls_server_name, *tls_names))
    for tls_name in first_names:
        try:
            return _probed(replace(api, tls_server_name=tls_name))
        except ApiUnreachable as error:
            if not error.is_about_tls:
                raise
    return _probed(replace(api, tls_server_name=last_name))


def _probed(api: ApiSettings) -> ApiSettings:
    with NomadApi(replace(api, token="")) as session:
        ask_for_leader(session)
    return api


def _with_peers(reply: Reply, session: NomadApi) -> Reply:
    response = session.get("/v1/status/peers", stale=True)
    peers = typed(response.value or [], list[str])
    raft_address = response.headers.get(RAFT_HEADER, "")
    if not is_host_port(raft_address):
        raft_address = ""
    return replace(reply, peers=peers, raft_address=raft_address)


def _with_own_state(reply: Reply, session: NomadApi) -> Reply:
    body = typed(session.get("/v1/agent/self").value, dict[str, Any])
    config = typed(body.get("config") or {}, dict[str, Any])
    try:
        own = own_view(body)
    except NotAServer:
        own = None
    return replace(reply, config=config, own=own)


def _with_gossip(reply: Reply, session: NomadApi) -> Reply:
    return replace(reply, gossip=read(session, "/v1/agent/members", Gossip))
