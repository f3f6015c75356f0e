"""The probes that the alerts about servers and clients are based on."""

import math
from collections.abc import Collection, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from functools import partial
from http import HTTPStatus
from typing import NamedTuple
from urllib.parse import quote

from telemetry.apis.nomad_api import (
    ApiError,
    ApiFailure,
    ApiMalformed,
    ApiNotAsked,
    ApiSettings,
    ApiUnreachable,
    NomadApi,
)
from telemetry.cluster.clients import LISTED_SECONDS
from telemetry.cluster.connections import NewConnections
from telemetry.nomad import bodies
from telemetry.nomad.answers import Answer, answer_of, ask_for_leader
from telemetry.nomad.bodies import BodyError
from telemetry.nomad.probe_failures import ProbeFailure, connection_failure_of, failure_of
from telemetry.nomad.refusals import is_refusal
from telemetry.scrape.description import Target
from telemetry.shared.address import is_host_port
from telemetry.watching.polling.readers import Reading
from telemetry.watching.state.settings import CLIENTS_ASKED, ExporterSettings

PROBE_SECONDS = 1.0
MORE_CLIENTS_ASKED = 9
"""A zone counts as down only if this many more of its clients do not respond either."""
CONNECT_SECONDS = 10.0
"""How often a steady server gets a new connection, which can cost a TLS handshake. Any other gets twice as many."""

_HEALTH = "/v1/agent/health"
_NO_SESSION = ("No path to node", "Unknown node")
"""What Nomad says, with 404, about a client that has no connection to a server."""
_AT_ONCE = 32
"""Maximum concurrent client probes."""


class ClientReply(NamedTuple):
    """The result of one direct request to a client's agent."""

    has_answered: bool
    failure: ProbeFailure | None = None
    was_asked: bool = True

    @property
    def is_running(self) -> bool:
        """Whether the agent runs, even if TLS fails."""
        return self.has_answered or (self.failure is not None and self.failure.is_running)


class ServerProbe:
    """Asks one server for the leader every second.

    Failures are logged by `ServerReader`, which sends the same request less often.
    """

    task = "probe"

    def __init__(self, target: Target, settings: ExporterSettings, reading: Reading) -> None:
        self._name = target.name
        self._reading = reading
        self._api = reading.kept_sessions.of(target, settings)
        self._tls_failure: ProbeFailure | None = None

    def close(self) -> None:
        """Do nothing: the probe after a reload continues with the connection."""

    def step(self) -> float:
        """Probe the server once."""
        began = self._reading.clock.monotonic()
        try:
            answer = ask_for_leader(self._api)
            failure = self._tls_failure if answer is Answer.NO_LEADER else None
        except (ApiFailure, BodyError) as error:
            answer = answer_of(error)
            failure = failure_of(error)
            _note_shortage(error, self._reading)
        now = self._reading.clock.monotonic()
        if not self._reading.is_over:
            self._reading.region_state.probed(self._name, answer, now, failure)
        self._tls_failure = self._new_handshake() if answer is Answer.NO_LEADER else None
        return max(0.0, began + PROBE_SECONDS - self._reading.clock.monotonic())

    def _new_handshake(self) -> ProbeFailure | None:
        """Return the TLS error of a new connection. An open one outlives a certificate that has expired or changed."""
        if not self._api.settings.address.startswith("https:"):
            return None
        try:
            with NomadApi(replace(self._api.settings, timeout_seconds=PROBE_SECONDS / 2)) as api:
                ask_for_leader(api)
        except (ApiFailure, BodyError) as error:
            failure = failure_of(error)
            return failure if failure and failure.is_about_tls else None
        return None


class ConnectionProbe:
    """Asks a running server over a new connection. It has its own thread, so that it never delays `ServerProbe`."""

    task = "probe"

    def __init__(self, target: Target, settings: ExporterSettings, reading: Reading) -> None:
        self._name = target.name
        self._reading = reading
        # A server that hangs or is slow must fail the leader probe first.
        self._api = settings.api_of(target, 2 * settings.timeout_seconds)

    def close(self) -> None:
        """Do nothing: this probe keeps no connection open."""

    def step(self) -> float:
        """Connect once. If the server does not answer at all, `ServerProbe` already connects every second."""
        began = self._reading.clock.monotonic()
        before = self._reading.region_state.new_connections(self._name)
        if before is None:
            return PROBE_SECONDS
        after = self._connect(before)
        if not self._reading.is_over:
            self._reading.region_state.connected(self._name, before, after)
        interval = CONNECT_SECONDS if after.is_steady else CONNECT_SECONDS / 2
        return max(0.0, began + interval - self._reading.clock.monotonic())

    def _connect(self, before: NewConnections) -> NewConnections:
        try:
            with NomadApi(self._api) as api:
                ask_for_leader(api)
        except ApiUnreachable as error:
            _note_shortage(error, self._reading)
            failure = connection_failure_of(error)
            if failure is None:
                return NewConnections()
            return before.after_success() if failure.is_running else before.after_failure(failure)
        except ApiFailure, BodyError:
            return before.after_success()  # An error is an answer too.
        return before.after_success()


class ClientsProbe:
    """Asks a few clients' agents for the leader while servers are missing and no other server reports one.

    Clients that report a leader show that the exporter is cut off from the servers. Clients that answer and have no leader
    show an outage.
    """

    task = "probe"

    def __init__(self, settings: ExporterSettings, reading: Reading) -> None:
        self._settings = settings
        self._reading = reading

    def close(self) -> None:
        """Do nothing: this probe keeps no connection open."""

    def step(self) -> float:
        """Probe the clients if needed. Otherwise look up their addresses while a server is available."""
        region_state = self._reading.region_state
        answer = Answer.UNCLEAR
        if region_state.needs_clients(self._reading.clock.monotonic()):
            answer = self._best_answer()
        else:
            self._look_up()
        if not self._reading.is_over:
            region_state.clients_probed(answer, self._reading.clock.monotonic())
        return PROBE_SECONDS

    def _best_answer(self) -> Answer:
        known = (
            *self._reading.region_state.client_addresses.values(),
            *(each.address for each in self._settings.clients),
        )
        servers = {server.address for server in self._settings.servers}
        addresses = [each for each in dict.fromkeys(known) if each and each not in servers][:CLIENTS_ASKED]
        with ThreadPoolExecutor(CLIENTS_ASKED) as pool:
            answers = set(pool.map(self._ask, addresses))
        return next((each for each in (Answer.LEADER, Answer.NO_LEADER) if each in answers), Answer.SILENT)

    def _ask(self, address: str) -> Answer:
        with _client_api(self._settings, address) as api:
            if not _answers(api, _HEALTH, accept={HTTPStatus.INTERNAL_SERVER_ERROR}):
                return Answer.SILENT
            try:
                return ask_for_leader(api)
            except ApiNotAsked:
                return Answer.UNCLEAR
            except ApiUnreachable:
                # A client that reaches no server keeps trying for longer than the timeout.
                return Answer.NO_LEADER
            except (ApiFailure, BodyError) as error:
                failed = isinstance(error, ApiError) and error.status == HTTPStatus.INTERNAL_SERVER_ERROR
                return Answer.NO_LEADER if failed else Answer.UNCLEAR

    def _look_up(self) -> None:
        """Read the HTTP address of each chosen client once; Nomad's list has no port."""
        region_state = self._reading.region_state
        known, chosen = region_state.client_addresses, region_state.ready_clients()
        server = answering_server(self._settings, self._reading)
        if not chosen or server is None or known.keys() == set(chosen):
            return
        with NomadApi(self._settings.api_of(server, self._settings.timeout_seconds)) as api:
            try:
                region_state.client_addresses = {
                    each: known[each] if each in known else _address(api, each) for each in chosen
                }
            except ApiUnreachable:
                return  # `ServerReader` logs it, and the next step tries again.


class ZonesProbe:
    """Probes a few clients of each zone in which no server responds.

    Each client is probed both through a server and directly. Otherwise a firewall in front of this process, or a client
    still waiting for its dead server, could make a zone look dead.
    """

    task = "probe"

    def __init__(self, settings: ExporterSettings, reading: Reading) -> None:
        self._settings = settings
        self._reading = reading

    def close(self) -> None:
        """Do nothing: this probe keeps no connection open."""

    def step(self) -> float:
        """Probe each suspect zone once."""
        reached = {}
        if server := answering_server(self._settings, self._reading):
            for zone, clients in self._reading.region_state.suspects().items():
                # A TLS error shows that the client's zone has power and a network.
                answers = self._reached(server, clients[:CLIENTS_ASKED], accepts_tls_error=True).values()
                if any(answers) or None not in answers:
                    reached[zone] = any(answers) or self._has_survivor(server, clients[CLIENTS_ASKED:])
        if not self._reading.is_over:
            self._reading.region_state.zones_probed(reached)
        return PROBE_SECONDS

    def _has_survivor(self, server: Target, others: Sequence[str]) -> bool:
        """The first clients may share a pool that has failed. The *others* are asked only directly, to spare the servers."""

        def is_running(node_id: str) -> bool:
            address = address_of(self._settings, self._reading, server, node_id)
            return bool(address and probe_client(self._settings, address).is_running)

        spread = others[:: max(1, math.ceil(len(others) / MORE_CLIENTS_ASKED))]
        with ThreadPoolExecutor(MORE_CLIENTS_ASKED) as pool:
            return any(pool.map(is_running, spread))

    def _reached(
        self, server: Target, clients: Sequence[str], *, accepts_tls_error: bool = False
    ) -> dict[str, bool | None]:
        """Return whether each client responds. Its silence counts only if there is a way to ask it."""
        ask = partial(self._is_reached, server, accepts_tls_error=accepts_tls_error)
        with ThreadPoolExecutor(_AT_ONCE) as pool:
            reached = dict(zip(clients, pool.map(ask, clients), strict=True))
        if False in reached.values() and server.name in self._reading.forwarding.blocked and not self._has_route():
            return _without_silence(reached)
        return reached

    def _has_route(self) -> bool:
        """Return whether any client answers this process directly."""
        addresses = filter(None, self._reading.region_state.client_addresses.values())
        with ThreadPoolExecutor(CLIENTS_ASKED) as pool:
            return any(pool.map(partial(is_alive, self._settings), addresses))

    def _is_reached(self, server: Target, node_id: str, *, accepts_tls_error: bool) -> bool | None:
        """Return whether the client responds, or None if *server* is unreachable or has no address for it."""
        if (address := address_of(self._settings, self._reading, server, node_id)) is None:
            return None
        if is_connected(self._settings, self._reading, server, node_id):
            return True
        if not address:
            return None
        probe = probe_client(self._settings, address)
        if not probe.was_asked:
            return None
        return probe.is_running if accepts_tls_error else probe.has_answered


class ElectionProbe(ZonesProbe):
    """Probes each client that has not responded after the last election, through a server and directly."""

    def step(self) -> float:
        """Probe each unconfirmed client once."""
        region_state, began = self._reading.region_state, self._reading.clock.wall()
        if (clients := region_state.doubted()) and (server := answering_server(self._settings, self._reading)):
            reached = self._reached(server, clients)
            has_route = False in reached.values() and self._has_route()
            if not has_route and self._reading.forwarding.is_full(server.name):
                reached = _without_silence(reached)  # Neither way could ask every client.
            region_state.doubted_probed(reached, began, has_route=has_route)
        return max(PROBE_SECONDS, len(clients) / _AT_ONCE)


class RecoveryProbe(ZonesProbe):
    """Probes the clients of the allocations that are about to end a page, through a server and directly."""

    def __init__(self, settings: ExporterSettings, reading: Reading) -> None:
        super().__init__(settings, reading)
        self._silent_since: dict[str, float] = {}
        reading.region_state.evidence.probed = ()

    def step(self) -> float:
        """Probe each such client once."""
        region_state, now = self._reading.region_state, self._reading.clock.monotonic()
        recovering = region_state.workload.recovering_clients() if region_state.workload else set()
        clients = sorted(recovering)[:_AT_ONCE]
        server = answering_server(self._settings, self._reading)
        reached = self._reached(server, clients) if clients and server else {}
        silent = [client for client, is_reached in reached.items() if is_reached is False]
        unasked = {client for client, is_reached in reached.items() if is_reached is None and region_state.shortage}
        self._silent_since = {each: self._silent_since.get(each, now) for each in silent}
        region_state.evidence.silent = {
            each for each, since in self._silent_since.items() if now - since < LISTED_SECONDS
        }
        # Those past the limit must not wait for ever.
        region_state.evidence.probed = recovering - unasked if server else ()
        return 2 * PROBE_SECONDS


def is_connected(settings: ExporterSettings, reading: Reading, server: Target, node_id: str) -> bool | None:
    """Return whether a client answers through *server*, or None if the request is blocked or there is no room for it."""
    forwarding = reading.forwarding
    with forwarding.turn(server.name), NomadApi(settings.api_of(server, settings.timeout_seconds)) as api:
        if forwarding.is_frozen(server.name, node_id):
            return False
        if forwarding.is_full(server.name):
            return None
        try:
            with forwarding.counting(server.name, node_id):
                api.get("/v1/client/stats", {"node_id": node_id})
        except ApiNotAsked:
            return None
        except ApiFailure as error:
            if _is_blocked(error):
                forwarding.block(server.name, error)
                return None
            forwarding.blocked.discard(server.name)
            return False
        forwarding.blocked.discard(server.name)
        return True


def _is_blocked(error: ApiFailure) -> bool:
    """Return whether a policy or a proxy has answered a request about a client, so that the client was not asked."""
    if not isinstance(error, ApiError):
        return isinstance(error, ApiMalformed)
    has_failed_behind = error.status in {HTTPStatus.INTERNAL_SERVER_ERROR, HTTPStatus.GATEWAY_TIMEOUT}
    return is_refusal(error) or not (has_failed_behind or any(each in error.body for each in _NO_SESSION))


def _without_silence(reached: dict[str, bool | None]) -> dict[str, bool | None]:
    """Return *reached* for the case that a missing answer proves nothing."""
    return {client: answer or None for client, answer in reached.items()}


def address_of(settings: ExporterSettings, reading: Reading, server: Target, node_id: str) -> str | None:
    """Return a client's HTTP address: "" if Nomad has none, None if *server* is unreachable."""
    with reading.forwarding.turn(server.name), NomadApi(settings.api_of(server, settings.timeout_seconds)) as api:
        try:
            return _address(api, node_id)
        except ApiUnreachable:
            return None


def is_alive(settings: ExporterSettings, address: str) -> bool:
    """Return whether the agent of a client answers this process."""
    return probe_client(settings, address).has_answered


def probe_client(settings: ExporterSettings, address: str) -> ClientReply:
    """Ask the agent of a client directly."""
    with _client_api(settings, address) as api:
        try:
            api.get(_HEALTH, accept={HTTPStatus.INTERNAL_SERVER_ERROR})
        except ApiFailure as error:
            return ClientReply(
                has_answered=False, failure=failure_of(error), was_asked=not isinstance(error, ApiNotAsked)
            )
    return ClientReply(has_answered=True)


def answering_server(settings: ExporterSettings, reading: Reading) -> Target | None:
    """Return the best server to ask."""
    servers = {server.name: server for server in settings.servers}
    return next((servers[name] for name in reading.region_state.candidates() if name in servers), None)


def _note_shortage(error: Exception, reading: Reading) -> None:
    if isinstance(error, ApiNotAsked):
        reading.region_state.note_shortage(error.shortage, reading.clock.monotonic())


def _client_api(settings: ExporterSettings, address: str) -> NomadApi:
    return NomadApi(client_settings(settings, address))


def client_settings(settings: ExporterSettings, address: str) -> ApiSettings:
    """Return how to ask a client. It gets no token, because addresses from Nomad's node list are not trusted."""
    api = settings.api_of(Target(name=address, address=address), settings.timeout_seconds)
    name = settings.client_tls_name or api.tls_server_name
    return replace(api, token="", http_auth="", tls_server_name=name)


def _answers(api: NomadApi, path: str, accept: Collection[int] = ()) -> bool:
    try:
        api.get(path, accept=accept)
    except ApiFailure:
        return False
    return True


def _address(api: NomadApi, node_id: str) -> str:
    """Return a client's HTTP address, or "" if Nomad has none. Caching the "" avoids a lookup every second."""
    try:
        address = bodies.http_address(api.get(f"/v1/node/{quote(node_id, safe='')}", stale=True).value)
    except ApiError, ApiMalformed, BodyError:
        return ""
    return address if is_host_port(address) else ""
