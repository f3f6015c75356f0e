"""The path /history of `outrider serve`. Nomad decides what a caller may read: it is asked with the caller's token."""

import threading
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from functools import partial
from http import HTTPStatus
from typing import Any
from urllib.parse import quote

import msgspec

from compose.inspection.why.history import HistorySource, noted
from compose.locating.local_serve import SOCKET_PARAMETER
from compose.serve.access.last_verified import NO_ACLS, own_token
from compose.serve.queries.callers import CallerRefused, asked_regions, cluster_of_caller, introduction, unclear_region
from compose.serve.queries.changes import changes_around
from compose.serve.running.plan import Key
from compose.serve.running.service import WatchedRegions
from telemetry.alerting.alerts import CANNOT_RESTART, RUN_OVERDUE
from telemetry.alerting.causes import sentence
from telemetry.alerting.records import AlertRecord, Subject
from telemetry.apis.nomad_api import ApiError, ApiFailure, ApiSettings, NomadApi
from telemetry.apis.tokens import can_be_sent
from telemetry.changes.change import OF_AGENTS
from telemetry.history.records import KEPT_SECONDS, History
from telemetry.history.store import StoreError
from telemetry.jobs.intervals import Interval
from telemetry.nomad.reader import Reader, stderr_of
from telemetry.nomad.refusals import is_refusal
from telemetry.shared.http_server import PLAIN

REQUESTS_MAX = 8
"""The limit on concurrent requests. Requests that wait for Nomad or the disk must leave connections for Prometheus."""
HIDDEN_CAUSE = "A job failed that your token may not read."
_DO_NOT_RESTART = "Do not restart or update this job: a variable that it needs is gone. NomadJobCannotRestart names it."
"""Without the path, because the variable can be in a namespace that the caller may not read."""
_PROBES_MAX = 3


class HistoryEndpoint:
    """Answers requests from any thread."""

    def __init__(self) -> None:
        self._slots = threading.BoundedSemaphore(REQUESTS_MAX)

    def answer(self, service: WatchedRegions, query: Mapping[str, str], token: str) -> tuple[HTTPStatus, bytes, str]:
        """Return the status, body and type of the answer about the job that *query* names."""
        if not self._slots.acquire(blocking=False):
            return HTTPStatus.SERVICE_UNAVAILABLE, b"too many requests for the history; try again\n", PLAIN
        try:
            found = (
                introduction(service, query)
                if SOCKET_PARAMETER in query
                else _history(service, query, token, with_changes=True)
            )
            return HTTPStatus.OK, msgspec.json.encode(found), "application/json"
        except CallerRefused as error:
            return error.status, f"{error}\n".encode(), PLAIN
        except StoreError:
            text = b"the history file cannot be read; the log of `outrider serve` has the reason\n"
            return HTTPStatus.SERVICE_UNAVAILABLE, text, PLAIN
        except ApiFailure as error:
            if is_refusal(error):
                return HTTPStatus.FORBIDDEN, b"Nomad does not let your token read this job\n", PLAIN
            return HTTPStatus.BAD_GATEWAY, f"`serve` cannot ask Nomad who may read this job: {error}\n".encode(), PLAIN
        finally:
            self._slots.release()


@dataclass(frozen=True, slots=True, kw_only=True)
class KeptHistory(HistorySource):
    """Reads the history in-process for the incident page, without an HTTP request to /history."""

    service: WatchedRegions
    region: str

    def read(self, nomad: ApiSettings, region: str, namespace: str, job: str) -> History:
        """Return what the token of *nomad* may read. If that fails, the history is empty and has a note."""
        query = {"cluster": self.cluster, "region": self.region or region, "namespace": namespace, "job": job}
        try:
            return _history(self.service, query, nomad.token)
        except StoreError:
            return noted("The job history was not read. The log of `outrider serve` has the reason.")
        except (CallerRefused, ApiFailure) as error:
            return noted(f"The job history was not read: {error}")


def _history(service: WatchedRegions, query: Mapping[str, str], token: str, *, with_changes: bool = False) -> History:
    namespace, job, chosen = query.get("namespace", ""), query.get("job", ""), service.plan.history
    if not chosen.enabled:
        raise CallerRefused(
            HTTPStatus.NOT_FOUND, "the job history is disabled; see serve.history.enabled in outrider.yaml"
        )
    if not namespace or not job or not can_be_sent(token):
        raise CallerRefused(
            HTTPStatus.BAD_REQUEST, "request /history?namespace=NAME&job=ID, with a token in the X-Nomad-Token header"
        )
    key = region_of_caller(service, query, token)
    watched, own = service.regions[key], service.plan.regions[key].exporter
    # Always use the caller's token, even if it is empty, and never the token of `serve`.
    theirs = replace(own, api=replace(own.api, token=token)).reader()
    # This request tests whether the token may read the namespace. It also works for a purged job, for which Nomad
    # returns an empty list.
    path = f"/v1/job/{quote(job, safe='')}/allocations"
    theirs.ask(lambda api: api.get(path, {"namespace": namespace}, stale=True, decode=len))
    if (own.api.client_cert or own.api.http_auth) and not chosen.anonymous and not theirs.ask(own_token).is_known:
        raise CallerRefused(
            HTTPStatus.FORBIDDEN,
            "This cluster requires a client certificate or a proxy login, but `outrider serve` can verify only ACL"
            " tokens. Use an ACL token, or set serve.history.anonymous in outrider.yaml",
        )
    history = watched.history.read(namespace, job)
    if history.logs and (note := why_no_logs(theirs, namespace)):
        history.logs.clear()
        history.notes.append(note)
    if with_changes:
        now = watched.history.now()
        period = Interval(now - KEPT_SECONDS, now)
        history.changes.extend(changes_around(watched, [(namespace, job)], period, partial(_may_read, theirs, path)))
    records = watched.exporter.region_state.alert_store.records()
    open_alerts = {record.alert for record in records if record.job == (namespace, job) and not record.ended_at}
    history = msgspec.structs.replace(history, open_alerts=tuple(sorted(open_alerts)))
    history.notes.extend(_unmet_expectations(records, (namespace, job)))
    workload = watched.exporter.region_state.workload
    if workload is None:
        return history
    history.groups.extend(workload.stored_of((namespace, job)))
    if any(record.job == (namespace, job) for record in workload.alert_store.open(CANNOT_RESTART).values()):
        history.notes.append(_DO_NOT_RESTART)
    culprit = workload.cause((namespace, job))
    if culprit is None:
        return history
    if not all(_may_read(theirs, path, other) for other in set(culprit.namespaces) - {namespace}):
        return msgspec.structs.replace(history, culprit=HIDDEN_CAUSE)
    return msgspec.structs.replace(history, culprit=sentence(culprit), needed_job=culprit.job or culprit.through)


def _may_read(theirs: Reader, path: str, namespace: str) -> bool:
    """Return whether Nomad lets the caller read *path* in *namespace*, or the clients. Raises ApiFailure."""
    try:
        theirs.get(
            "/v1/nodes" if namespace == OF_AGENTS else path, list[object], {"namespace": namespace, "per_page": 1}
        )
    except ApiFailure as error:
        if not is_refusal(error):
            raise
        return False
    return True


def region_of_caller(service: WatchedRegions, query: Mapping[str, str], token: str) -> Key:
    """Return the one region that *query* means. Guessing would send the token to another cluster."""
    cluster = cluster_of_caller(service, query)
    found = asked_regions(service, {**query, "cluster": cluster})
    needs_cluster = bool(token or query.get("peers"))
    if len(found) > 1 or (needs_cluster and not cluster):
        raise unclear_region(service)
    return found[0]


def why_no_logs(theirs: Reader, namespace: str) -> str:
    """Return why the caller gets no log lines of *namespace*; "" if the caller may read them."""
    try:
        if theirs.ask(lambda api: _reads_logs(api, namespace)):
            return ""
    except ApiFailure as error:
        if is_refusal(error):
            return (
                "The log lines in the job history are hidden, because your token does not have `read-logs` in"
                f' namespace "{namespace}".'
            )
    return (
        "The log lines in the job history are hidden, because Outrider cannot check whether your token has `read-logs`."
        f' Outrider tests your token by reading a task log, but no task in namespace "{namespace}" has a log.'
        " To see the hidden log lines, use a management token."
    )


def _reads_logs(api: NomadApi, namespace: str) -> bool:
    """Return whether the token may read logs in *namespace*. Raises ApiFailure if Nomad refuses.

    The capability applies to the whole namespace, but Nomad checks it only for an allocation that still exists.
    """
    if own_token(api).Type == "management" or _has_no_acls(api):
        return True

    def having(status: str) -> list[Any]:
        params: dict[str, str | int] = {"namespace": namespace, "per_page": 50, "filter": f'ClientStatus == "{status}"'}
        return api.get("/v1/allocations", params, stale=True).value or []

    # In an outage, nothing may run. An allocation is pending between the restarts of its task.
    allocations = having("running") or having("pending") or having("failed")
    tasks = [(each["ID"], task) for each in allocations for task in list(each.get("TaskStates") or ())[:1]]
    for allocation, task in tasks[:_PROBES_MAX]:
        try:
            stderr_of(api, namespace, allocation, task, size=1)
        except ApiFailure as error:
            if is_refusal(error):
                raise
        else:
            return True
    return False


def _has_no_acls(api: NomadApi) -> bool:
    try:
        api.get("/v1/acl/policies", stale=True, decode=len)
    except ApiError as error:
        return NO_ACLS in error.body
    return False


def _unmet_expectations(records: Iterable[AlertRecord], job: Subject) -> Iterator[str]:
    """Nomad's own data shows neither a late success nor which values are failing."""
    for record in records:
        is_expectation = record.alert == RUN_OVERDUE.name or bool(record.evidence.each)
        if is_expectation and record.job == job and not record.ended_at:
            yield f"{record.title}. {record.evidence.cause} {record.brief.evidence}".strip()
