"""`POST /test-alert`: `serve` sends the alert of `outrider alert test`, from its own host and with its own login."""

from collections.abc import Sequence
from dataclasses import replace
from http import HTTPStatus

import msgspec

from compose.alertmanager_api.alert_test import send_test
from compose.alertmanager_api.api import AlertmanagerError
from compose.serve.alertmanager.region import client_of
from compose.settings.file import Settings
from telemetry.shared.clock import Clock
from telemetry.shared.http_server import Request, Response

PATH = "/test-alert"


class AlertTestRequest(msgspec.Struct, frozen=True, kw_only=True):
    """The body of the request."""

    cluster: str
    severity: str
    labels: dict[str, str] = {}


def answer(request: Request, settings: Settings, urls: Sequence[str], clock: Clock) -> Response:
    """Send the alert to the Alertmanagers at *urls*. The answer maps each one's URL to its error, or to ""."""
    # Browsers add `Origin` to every POST, so that no web page can page anybody.
    if request.method != "POST" or "Origin" in request.headers:
        return Response(HTTPStatus.BAD_REQUEST, b"run `outrider alert test`\n")
    try:
        trial = msgspec.json.decode(request.body, type=AlertTestRequest)
    except (msgspec.MsgspecError, UnicodeDecodeError) as error:
        return Response(HTTPStatus.BAD_REQUEST, f"{error}\n".encode())
    errors = {}
    for url in urls:
        api = client_of(settings, [url])
        try:
            send_test(api, replace(settings.rules, cluster=trial.cluster), trial.severity, trial.labels, clock)
            errors[url] = ""
        except AlertmanagerError as error:
            errors[url] = str(error)
    return Response(HTTPStatus.OK, msgspec.json.encode(errors), "application/json")
