"""The steps of `outrider alert test`: it sends the alert the way of a real one, and waits for the receivers."""

import threading
from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from http import HTTPStatus

import msgspec

from compose.alertmanager_api.alert_test import Requests, requests_of
from compose.alertmanager_api.api import AlertmanagerError, Alertmanagers
from compose.alertmanager_api.notified import TEST_ALERT
from compose.commands.shared import note
from compose.serve.alertmanager.alert_test import PATH, AlertTestRequest
from compose.settings.file import Settings
from telemetry.apis.job_login import own_login
from telemetry.apis.nomad_api import ApiError, ApiMalformed, ApiSettings, ApiUnreachable, NomadApi
from telemetry.apis.serve_api import require_outrider
from telemetry.shared.clock import SystemClock
from telemetry.shared.terminal import printable

CONNECT_SECONDS = 3.0
SERVE_SECONDS = 30.0
RECEIVER_SECONDS = 30.0
"""The time for a receiver's answer, and for the second Alertmanager of a pair to take over."""


class NotDelivered(Exception):
    """The test has failed. The message says where, and what to do."""


def send_through_serve(settings: Settings, trial: AlertTestRequest) -> list[str]:
    """Return the Alertmanagers that got the alert; none if `serve` may not be asked. Raises NotDelivered."""
    assert settings.serve is not None
    try:
        login = own_login(settings.deploy.password_file or settings.serve.password_file)
    except ValueError as error:
        raise NotDelivered(str(error)) from None
    failures = []
    for address in settings.serve.addresses:
        try:
            reached = _send(settings.serve.api_at(address, login), trial, address)
        except ApiUnreachable as error:
            failures.append(str(error))
            continue
        for failure in failures:
            note(f"one `outrider serve` does not answer: {failure}")
        return reached
    raise NotDelivered(
        f"`outrider serve` does not answer ({'; '.join(failures)}), so no job can page. Start it, or add"
        " --alertmanager URL to test only the receivers"
    )


def _send(connection: ApiSettings, trial: AlertTestRequest, address: str) -> list[str]:
    """Return the Alertmanagers that got the alert from one process. Raises NotDelivered or ApiUnreachable."""
    # Ask who is there first, so that a dead machine does not cost the whole time of the request.
    require_outrider(replace(connection, timeout_seconds=CONNECT_SECONDS))
    try:
        with NomadApi(replace(connection, timeout_seconds=SERVE_SECONDS)) as api:
            errors = msgspec.convert(api.post(PATH, msgspec.to_builtins(trial)).value, dict[str, str])
    except ApiError as error:
        text = printable(error.body.strip()[:300])
        if error.status != HTTPStatus.FORBIDDEN:
            raise NotDelivered(f"`outrider serve` at {address} refused with {error.status}: {text}") from None
        note(f"this test leaves out the way from `outrider serve` to Alertmanager: {text}")
        return []
    except (ApiMalformed, msgspec.ValidationError) as error:
        raise NotDelivered(f"`outrider serve` at {address} sent an invalid answer: {error}") from None
    if all(errors.values()):
        raise NotDelivered(f"`outrider serve` at {address} cannot send alerts: {'; '.join(errors.values())}")
    for reason in filter(None, errors.values()):
        note(f"`outrider serve` at {address} cannot send to one Alertmanager: {reason}")
    return [url for url, reason in errors.items() if not reason]


class Confirmation:
    """Watches Alertmanager's counters, which are its only report on deliveries. Create it before the alert is sent."""

    def __init__(self, alertmanagers: Sequence[Alertmanagers]) -> None:
        self._readable = []
        self._before = Requests(Counter(), Counter(), Counter())
        self._problems = []
        for alertmanager in alertmanagers:
            try:
                counted = requests_of([alertmanager])
            except AlertmanagerError as error:
                self._problems.append(str(error))
                continue
            self._readable.append(alertmanager)
            self._before.made.update(counted.made)
            self._before.failed.update(counted.failed)
            self._before.begun.update(counted.begun)

    def wait(self, expected: Counter[str], earliest_seconds: float, latest_seconds: float) -> None:
        """Return once the *expected* requests have succeeded. Raises NotDelivered, or AlertmanagerError if unknown."""
        if not self._readable:
            raise AlertmanagerError("; ".join(self._problems))
        clock = SystemClock()
        deadline = clock.monotonic() + latest_seconds + RECEIVER_SECONDS
        pause = threading.Event().wait
        pause(earliest_seconds)
        alerts = self._readable[0].alerts_named(TEST_ALERT)
        if alerts and max(alerts, key=lambda alert: alert.starts_at).is_muted:
            raise NotDelivered("the test alert is silenced or inhibited; `outrider silence list` shows the silences")
        while True:
            pause(1.0)
            new = requests_of(self._readable).after(self._before)
            if refused := sorted(new.failed.keys() & expected.keys()):
                raise NotDelivered(
                    f"a receiver of the kind {' and '.join(refused)} refused a notification, or could not be reached."
                    " Alertmanager's log has the reason. Correct the receiver's address or key"
                )
            # A heartbeat to another receiver of the same kind must not stand for a request that hangs.
            missing = sorted(kind for kind in expected if new.made[kind] < max(expected[kind], new.begun[kind]))
            if not missing:
                return
            if clock.monotonic() > deadline:
                raise NotDelivered(
                    f"Alertmanager has not notified every receiver of the kind {' and '.join(missing)}. Look for"
                    " an active `mute` time, and read Alertmanager's log"
                )
