"""The results of the checks that Consul runs for Nomad's services.

Source: Consul, HTTP API (health, catalog, results filtered by ACLs); Nomad, client/serviceregistration (service IDs).
"""

import re
from collections.abc import Collection
from pathlib import Path
from typing import Any
from urllib.parse import quote

import msgspec

from telemetry.apis.nomad_api import ApiAnswer, ApiError, ApiFailure, ApiSettings, NomadApi
from telemetry.apis.tokens import CONSUL_NAMES, TokenError, read_token, shown_path
from telemetry.jobs.alerts.stale_instances import CatalogEntry
from telemetry.nomad.bodies import BodyError
from telemetry.watching.state.sources import ConsulSettings

Results = dict[str, dict[str, bool]]
"""Whether the checks pass, by allocation ID and service name."""

_SERVICE_ID = re.compile(r"_nomad-task-([0-9a-f-]{36})-")
_ALLOCATION = slice(12, 48)
"""The position of the allocation's ID in a service ID."""
_PROXY = "-sidecar-proxy"
"""Consul appends this to both ID and name of a service for its Connect proxy."""
_MAINTENANCE = ("_node_maintenance", "_service_maintenance:")
_HEADER = "X-Consul-Token"
_RIGHTS = 'give its token the policy "read" for node_prefix "" and service_prefix ""'
_NO_ACLS = "ACL support disabled"


class ConsulCheck(msgspec.Struct, frozen=True, gc=False):
    """One Consul check. A node check has no service."""

    Node: str
    CheckID: str
    Status: str
    ServiceID: str = ""
    ServiceName: str = ""


class _ConsulNode(msgspec.Struct, frozen=True, gc=False):
    Node: str
    Address: str = ""


class _ConsulService(msgspec.Struct, frozen=True, gc=False):
    ID: str
    Address: str = ""
    Port: int = 0


class _Entry(msgspec.Struct, frozen=True):
    Node: _ConsulNode
    Service: _ConsulService
    Checks: list[ConsulCheck] | None = None

    @property
    def instance(self) -> CatalogEntry:
        return CatalogEntry(
            id=self.Service.ID,
            allocation=self.Service.ID[_ALLOCATION],
            address=f"{self.Service.Address or self.Node.Address}:{self.Service.Port}",
            consul_node=self.Node.Node,
            gets_traffic=all(check.Status != "critical" for check in self.Checks or ()),
        )


_ENTRIES = msgspec.json.Decoder(list[_Entry] | None)
_CHECKS = msgspec.json.Decoder(list[ConsulCheck] | None)
_SERVICES = msgspec.json.Decoder(dict[str, msgspec.Raw])


def results_of(checks: Collection[ConsulCheck]) -> Results:
    """Return the health of each Nomad service instance. A critical check on it, its proxy or its node fails it.

    Maintenance mode is also a critical check. It is ignored, because an operator chose it.
    """
    real = [check for check in checks if not check.CheckID.startswith(_MAINTENANCE)]
    failed_nodes = {check.Node for check in real if not check.ServiceID and check.Status == "critical"}
    results: Results = {}
    for check in real:
        found = _SERVICE_ID.match(check.ServiceID)
        if found is None:
            continue
        name = check.ServiceName.removesuffix(_PROXY) if check.ServiceID.endswith(_PROXY) else check.ServiceName
        services = results.setdefault(found[1], {})
        services[name] = services.get(name, True) and check.Status != "critical" and check.Node not in failed_nodes
    return results


def _updated(results: Results, before: frozenset[ConsulCheck], checks: frozenset[ConsulCheck]) -> Results:
    """Compute `results_of(checks)` incrementally from the previous read, because few checks change between reads."""
    changed = before ^ checks
    if any(not check.ServiceID for check in changed):
        return results_of(checks)
    allocations = {check.ServiceID[_ALLOCATION] for check in changed}
    kept = results.copy()
    for allocation in allocations:
        kept.pop(allocation, None)
    return kept | results_of(
        [each for each in checks if not each.ServiceID or each.ServiceID[_ALLOCATION] in allocations]
    )


class ConsulChecks:
    """Reads the checks of one Consul datacenter. Not shared between threads."""

    def __init__(self, settings: ConsulSettings) -> None:
        self.settings = settings
        self._api: NomadApi | None = None
        self._has_acls: bool | None = None
        self._last: tuple[int, Results, frozenset[ConsulCheck]] | None = None
        """Consul's index at the last complete read, its results and its checks."""

    def close(self) -> None:
        """Close the connections, and forget the last read."""
        if self._api is not None:
            self._api.close()
        self._api = self._last = None

    def read(self) -> Results:
        """Return the current results. While Consul has no change, this is the same object: do not modify it.

        Raises ApiFailure or BodyError, also when ACLs hide checks.
        """
        api = self._connected()
        last, self._last = self._last, None
        # All check lists share one index, so the short list of warnings is a cheap test for changes.
        if last is not None and last[0] == _index(self._get(api, "/v1/health/state/warning", _CHECKS)):
            self._last = last
            return last[1]
        answer = self._get(api, "/v1/health/state/any", _CHECKS)
        self._has_acls = None
        checks = frozenset(answer.value or ())
        # Before 1.11, or without a token, Consul filters results without setting the header. An unfiltered response
        # always has a check for each Consul node, and the service "consul".
        if not checks:
            raise ApiError(403, f"Consul shows no check, not even of its own nodes; {_RIGHTS}")
        if not any(check.ServiceID for check in checks):
            self.services()
        results = results_of(checks) if last is None else _updated(last[1], last[2], checks)
        self._last = (_index(answer), results, checks)
        return results

    def has_acls(self) -> bool:
        """Return whether ACLs may have hidden checks from the last read. Raises ApiFailure."""
        if self._has_acls is None:
            try:
                self._connected().get("/v1/acl/token/self", decode=bytes)
                self._has_acls = True
            except ApiError as error:
                self._has_acls = _NO_ACLS not in error.body
        return self._has_acls

    def services(self) -> list[str]:
        """Return the names of all services. Raises ApiFailure."""
        names = self._get(self._connected(), "/v1/catalog/services", _SERVICES).value
        if not names:
            raise ApiError(403, f"Consul shows no service, not even its own; {_RIGHTS}")
        return list(names)

    def instances(self, service: str) -> list[CatalogEntry]:
        """Return the instances that a Nomad has registered, also those without checks. Raises ApiFailure."""
        entries = self._get(self._connected(), f"/v1/health/service/{quote(service, safe='')}", _ENTRIES).value
        if not entries:
            raise ApiError(403, f"Consul shows no instance of a service that it lists; {_RIGHTS}")
        return [entry.instance for entry in entries if _SERVICE_ID.match(entry.Service.ID)]

    def in_maintenance(self) -> set[str]:
        """Return the allocations whose service or node was in maintenance mode at the last read."""
        checks = self._last[2] if self._last else frozenset()
        marks = {check for check in checks if check.CheckID.startswith(_MAINTENANCE)}
        nodes = {check.Node for check in marks if not check.ServiceID}
        affected = (check for check in checks if check in marks or check.Node in nodes)
        return {found[1] for check in affected if (found := _SERVICE_ID.match(check.ServiceID))}

    def _get(self, api: NomadApi, path: str, decoder: msgspec.json.Decoder[Any]) -> ApiAnswer:
        params = {"dc": self.settings.datacenter} if self.settings.datacenter else {}
        answer = api.get(path, params, decode=decoder.decode)
        if answer.headers.get("X-Consul-Results-Filtered-By-ACLs") == "true":
            raise ApiError(403, f"Consul's ACLs hide some checks; {_RIGHTS}")
        return answer

    def _connected(self) -> NomadApi:
        """Return a session with the token that its file holds now."""
        access = self.settings.access
        token = _token(access.token_file) if access.token_file else self.settings.token
        if self._api is None or self._api.settings.token != token:
            self.close()
            self._api = NomadApi(
                ApiSettings(
                    address=self.settings.url,
                    token=token,
                    token_header=_HEADER,
                    ca_cert=access.ca_file,
                    client_cert=access.cert_file,
                    client_key=access.key_file,
                    tls_server_name=access.server_name,
                    timeout_seconds=self.settings.timeout_seconds,
                )
            )
        return self._api


def _token(file: str) -> str:
    remedy = "name a file with the token in consul_checks.token_file"
    try:
        return read_token(Path(file), CONSUL_NAMES)
    except OSError as error:
        raise ApiFailure(f"{shown_path(file)}: Consul's token cannot be read ({error.strerror}); {remedy}") from None
    except TokenError as error:
        raise ApiFailure(f"{error} (consul_checks.token_file)") from None


def _index(answer: ApiAnswer) -> int:
    text = answer.headers.get("X-Consul-Index", "")
    if not (text.isascii() and text.isdigit()):
        raise BodyError("the answer has no header X-Consul-Index; is this the address of a Consul agent?")
    return int(text)
