"""Consistent reads for `ok-to-stop`. A follower's stale answer could miss an allocation that has just failed."""

from dataclasses import replace
from datetime import datetime
from urllib.parse import quote

import msgspec

from telemetry.alerting.causes import JobKey
from telemetry.apis.nomad_api import ApiFailure, ApiSettings, NomadApi
from telemetry.nomad.reader import read
from telemetry.nomad.refusals import is_refusal

LIST_SECONDS = 10.0


class NodeEvent(msgspec.Struct, frozen=True):
    """One of the last ten events of a client."""

    Message: str = ""
    Timestamp: datetime | None = None


class NodeDetails(msgspec.Struct, frozen=True):
    """The fields of a client that Nomad's list lacks."""

    HTTPAddr: str = ""
    Attributes: dict[str, str] | None = None
    Events: list[NodeEvent] | None = None


class Leader:
    """Reads through *api*, whose short timeout applies to the probe of a client. Every method raises ApiFailure."""

    def __init__(self, api: ApiSettings) -> None:
        self.api = api
        self._answers: dict[str, bool] = {}

    def get[T](self, path: str, kind: type[T], **params: str) -> T:
        """Return the body at *path*."""
        with NomadApi(replace(self.api, timeout_seconds=LIST_SECONDS)) as session:
            return read(session, path, kind, params, stale=False)

    def of_job[T](self, key: JobKey, part: str, kind: type[T]) -> T:
        """Return a sub-resource of a job."""
        namespace, job = key
        return self.get(f"/v1/job/{quote(job, safe='')}/{part}", kind, namespace=namespace)

    def details_of(self, node_id: str) -> NodeDetails:
        """Return the details of a client."""
        return self.get(f"/v1/node/{quote(node_id, safe='')}", NodeDetails)

    def reaches(self, node_id: str) -> bool:
        """Return whether a client answers. Nomad can list a dead client as ready for five minutes."""
        if node_id not in self._answers:
            self._answers[node_id] = self._probe(node_id)
        return self._answers[node_id]

    def _probe(self, node_id: str) -> bool:
        try:
            with NomadApi(self.api) as session:
                session.get("/v1/client/stats", {"node_id": node_id})
        except ApiFailure as error:
            if is_refusal(error):
                raise
            return False
        return True
