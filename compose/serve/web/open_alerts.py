"""The answer to /history?alerts=open: the open alerts that the caller may see, for `outrider why`."""

from collections.abc import Mapping
from http import HTTPStatus

import msgspec

from compose.inspection.why.open_alerts import RECENT_SECONDS, OpenAlert, OpenAlerts
from compose.serve.evidence.recorded import RecordedIncident
from compose.serve.messages.fields import began_at, effect_of
from compose.serve.queries.callers import CallerRefused
from compose.serve.queries.history import region_of_caller
from compose.serve.running.service import WatchedRegions
from compose.serve.web.views import RegionView
from telemetry.alerting.alerts import GROUP
from telemetry.alerting.records import AlertRecord
from telemetry.apis.tokens import can_be_sent
from telemetry.cluster.leadership import leader_changes
from telemetry.shared.http_server import PLAIN, Response

ALERTS_MAX = 1_000
_HIDDEN = "`outrider serve` has open alerts that your token may not read."


def open_alerts_answer(
    service: WatchedRegions, query: Mapping[str, str], token: str, now: float, *, needs_token: bool
) -> Response:
    """Answer a request. *needs_token* is set if the login of the web pages is required and missing."""
    try:
        view = _view_of_caller(service, query, token, now, needs_token=needs_token)
    except CallerRefused as error:
        return Response(error.status, f"{error}\n".encode(), PLAIN)
    body = msgspec.json.encode(_open_alerts(view))
    return Response(HTTPStatus.OK, body, "application/json", {"Cache-Control": "no-store"})


def _view_of_caller(
    service: WatchedRegions, query: Mapping[str, str], token: str, now: float, *, needs_token: bool
) -> RegionView:
    """Raises CallerRefused if the caller may not even learn whether alerts are open."""
    if not can_be_sent(token):
        raise CallerRefused(HTTPStatus.BAD_REQUEST, "the X-Nomad-Token header has no valid token")
    view = RegionView(service, region_of_caller(service, query, token), token, now)
    if (needs_token and not view.rights.has_token()) or not view.is_readable:
        if view.rights.is_unverified:
            state = "does not answer"
            if view.region_state.is_blocked:
                state = "accepts no new connections and may be out of file descriptors"
            raise CallerRefused(HTTPStatus.BAD_GATEWAY, f"Nomad {state}, so `serve` cannot ask who may read the alerts")
        problem = view.rights.problem.rstrip(".") or "the alerts need an ACL token that Nomad accepts"
        raise CallerRefused(HTTPStatus.FORBIDDEN, problem)
    return view


def _open_alerts(view: RegionView) -> OpenAlerts:
    alerts = [alert for incident in view.incidents if not incident.ended_at for alert in _of_incident(view, incident)]
    alerts.sort(key=lambda alert: not alert.is_critical)
    notes = (_HIDDEN,) if view.hides_open_alerts else ()
    sightings = view.watched.incident_history.leaders if view.rights.reads_agents else []
    changes = tuple(leader_changes(sightings, view.now - RECENT_SECONDS))
    return OpenAlerts(
        alerts=alerts[:ALERTS_MAX], is_complete=not notes, notes=notes, leader_changes=changes, region=view.place.region
    )


def _of_incident(view: RegionView, incident: RecordedIncident) -> list[OpenAlert]:
    """Return the open alerts. `outrider why` explains the first one, so that is the lead."""
    shared = incident.first.shared_incident
    number_and_title = (incident.first.incident, view.title(incident)) if shared else None
    lead = view.summary(incident).lead
    records = [view.restated(record) for record in incident.records if not record.ended_at]
    records.sort(key=lambda record: record.key != lead.key)
    return [_alert(view, record, number_and_title) for record in records]


def _alert(view: RegionView, record: AlertRecord, incident: tuple[str, str] | None) -> OpenAlert:
    cause = view.rights.cause(record)
    return OpenAlert(
        name=record.alert,
        since=began_at(record),
        effect=effect_of(record),
        cause=cause and (record.brief.cause or cause),
        is_critical=view.is_page(record),
        job=(record.job[0], record.job[1]) if record.job else None,
        group=record.subject[-1] if record.definition.subject == GROUP else "",
        about="/".join(record.job or record.subject[:1]) or view.region,
        incident=incident,
        server_logs=view.server_logs([record]),
        works_again=view.works_again([record]),
    )
