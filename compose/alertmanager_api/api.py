"""A client for Alertmanager's API v2. It uses the first peer that responds, because peers replicate silences.

Source: Alertmanager's api/v2/openapi.yaml. The parts used here are the same in 0.25 and 0.33.
"""

import json
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any
from urllib.parse import quote, urlencode

import msgspec
import requests
import urllib3

from compose.alertmanager_api.conditions import Condition
from compose.settings.login_advice import login_remedy, tls_remedy
from telemetry.apis.answer_time import AnswerTooLarge, body_of, cause_of
from telemetry.apis.nomad_api import time_of_date_header
from telemetry.apis.prometheus_api import Credentials, PrometheusFailure
from telemetry.apis.redirects import LossyRedirect, refuse_lossy_redirect
from telemetry.shared.go_patterns import InvalidPattern

CONNECT_SECONDS = 3.0
"""How long to wait for a connection before trying the next Alertmanager."""
ANSWER_SECONDS = 10.0
ANSWER_BYTES_MAX = 64 * 1024 * 1024
"""Enough for 100,000 silences."""
_NO_CONTENT_TO_SHOW = 300
_LOGIN = "alertmanager_login"


class AlertmanagerError(Exception):
    """No Alertmanager responded, or a request was rejected. The message has the address, response and remedy."""


class AlertmanagerRefused(AlertmanagerError):
    """A response came, but not the expected one."""


class PostedAlert(msgspec.Struct, frozen=True, kw_only=True, rename="camel", omit_defaults=True):
    """An alert to send. It is resolved once *ends_at* has passed."""

    labels: dict[str, str]
    annotations: dict[str, str]
    starts_at: datetime
    ends_at: datetime
    generator_url: str = msgspec.field(default="", name="generatorURL")


class AlertStatus(msgspec.Struct, frozen=True, rename="camel"):
    """Why an alert does not notify."""

    inhibited_by: list[str] | None = None
    silenced_by: list[str] | None = None


class ListedAlert(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """An alert that fires in Alertmanager."""

    labels: dict[str, str]
    annotations: dict[str, str] = {}
    starts_at: datetime
    status: AlertStatus = AlertStatus()

    @property
    def is_muted(self) -> bool:
        """Whether it is silenced or inhibited."""
        return bool(self.status.inhibited_by or self.status.silenced_by)


class _Configuration(msgspec.Struct, frozen=True):
    original: str = ""


class _Replica(msgspec.Struct, frozen=True):
    name: str = ""


class _Replicas(msgspec.Struct, frozen=True):
    name: str = ""
    peers: list[_Replica] | None = None


class ProcessStatus(msgspec.Struct, frozen=True):
    """A running Alertmanager. It loses its alerts when it restarts."""

    started_at: str = msgspec.field(name="uptime")
    config: _Configuration = _Configuration()
    cluster: _Replicas = _Replicas()

    @property
    def lead(self) -> float:
        """The share of the other replicas that wait for this one to notify. They take turns in the order of their names."""
        others = [peer.name for peer in self.cluster.peers or () if peer.name != self.cluster.name]
        return sum(name > self.cluster.name for name in others) / max(1, len(others))


class _ListedMatcher(msgspec.Struct, frozen=True, rename="camel"):
    name: str
    value: str
    is_regex: bool
    is_equal: bool = True


class _SilenceStatus(msgspec.Struct, frozen=True):
    state: str


class _ListedSilence(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    id: str
    status: _SilenceStatus
    matchers: list[_ListedMatcher] | None = None
    starts_at: datetime
    ends_at: datetime
    created_by: str
    comment: str


class _AddedSilence(msgspec.Struct, frozen=True):
    id: str = msgspec.field(name="silenceID")


_SILENCES = msgspec.json.Decoder(list[_ListedSilence])
_ADDED = msgspec.json.Decoder(_AddedSilence)
_ALERTS = msgspec.json.Decoder(list[ListedAlert])
_PROCESS = msgspec.json.Decoder(ProcessStatus)


@dataclass(frozen=True, slots=True)
class Matcher:
    """A condition on one label: equal to *value*, or different when *is_equal* is False; *is_regex* makes it a pattern."""

    name: str
    value: str
    is_regex: bool = False
    is_equal: bool = True

    @property
    def sign(self) -> str:
        """The operator."""
        signs = {(False, True): "=", (False, False): "!=", (True, True): "=~", (True, False): "!~"}
        return signs[self.is_regex, self.is_equal]

    def holds(self, text: str) -> bool:
        """Return whether a label with the value *text* matches. An invalid pattern does not, so it hides no alert."""
        try:
            return Condition(self.name, self.sign, self.value).holds(text)
        except InvalidPattern:
            return False

    def __str__(self) -> str:
        return f'{self.name}{self.sign}"{self.value}"'


@dataclass(frozen=True, slots=True, kw_only=True)
class Silence:
    """A silence. *id* and *state* are empty until Alertmanager assigns them."""

    matchers: tuple[Matcher, ...]
    starts_at: datetime
    ends_at: datetime
    created_by: str
    comment: str
    id: str = ""
    state: str = ""

    def is_active(self, now: float) -> bool:
        """Return whether it applies at this time of Alertmanager's clock."""
        return self.starts_at.timestamp() <= now < self.ends_at.timestamp()

    def covers(self, labels: Mapping[str, str]) -> bool:
        """Return whether the matchers select an alert with *labels*."""
        return all(each.holds(labels.get(each.name, "")) for each in self.matchers)


class Alertmanagers:
    """The Alertmanagers of one configuration, tried in order until one responds.

    *last* is the address that responded most recently, and *served_at* is the time on its clock then.
    """

    def __init__(self, urls: Iterable[str], credentials: Credentials | None = None) -> None:
        self._credentials = credentials or Credentials()
        # Users may omit the scheme, but the HTTP client needs it.
        self._urls = [(url if "://" in url else f"http://{url}").rstrip("/") for url in urls]
        self.last = self._urls[0]
        self.served_at: float | None = None

    def send_alert(
        self, labels: Mapping[str, str], annotations: Mapping[str, str], start: datetime, end: datetime
    ) -> None:
        """Post one alert that resolves at *end*."""
        self.post_alerts(
            [PostedAlert(labels=dict(labels), annotations=dict(annotations), starts_at=start, ends_at=end)]
        )

    def post_alerts(self, alerts: list[PostedAlert]) -> None:
        """Post *alerts* in one request."""
        self._ask("POST", "/api/v2/alerts", msgspec.to_builtins(alerts))

    def alerts_named(self, pattern: str) -> list[ListedAlert]:
        """Return the firing alerts whose name matches *pattern*, the silenced and inhibited ones included."""
        query = urlencode({"filter": f'alertname=~"{pattern}"'})
        return self._read(f"/api/v2/alerts?{query}", _ALERTS)

    def process(self) -> ProcessStatus:
        """Return when the process started, and its configuration."""
        return self._read("/api/v2/status", _PROCESS)

    def add_silence(self, silence: Silence) -> str:
        """Post a silence and return its id. With an id, it replaces that silence, which may give it another id."""
        body: dict[str, Any] = {
            "matchers": [
                {"name": each.name, "value": each.value, "isRegex": each.is_regex, "isEqual": each.is_equal}
                for each in silence.matchers
            ],
            "startsAt": silence.starts_at.isoformat(),
            "endsAt": silence.ends_at.isoformat(),
            "createdBy": silence.created_by,
            "comment": silence.comment,
        }
        if silence.id:
            body["id"] = silence.id
        return self._decoded(self._ask("POST", "/api/v2/silences", body), _ADDED).id

    def silences(self) -> list[Silence]:
        """Return the active and pending silences, sorted by end time."""
        listed = self._read("/api/v2/silences", _SILENCES)
        found = (_silence(each) for each in listed if each.status.state != "expired")
        return sorted(found, key=lambda each: (each.ends_at, each.id))

    def has_silence(self, silence_id: str) -> bool:
        """Return whether it knows this silence, even as expired. A refusal of any kind counts as no."""
        try:
            self._ask("GET", f"/api/v2/silence/{quote(silence_id, safe='')}")
        except AlertmanagerRefused:
            return False
        return True

    def alerts(self) -> Any:
        """Return the firing alerts as the API gives them, the silenced and inhibited ones included."""
        return self._json("/api/v2/alerts")

    def end_silence(self, silence_id: str) -> None:
        """End a silence now."""
        self._ask("DELETE", f"/api/v2/silence/{silence_id}")

    def validity_seconds(self, alert: str) -> float | None:
        """Return the shortest time from last update to expiry among the alerts named *alert*; None if none fires."""
        query = urlencode({"filter": f'alertname="{alert}"'})
        found = json.loads(self._ask("GET", f"/api/v2/alerts?{query}"))
        spans = (_moment(each["endsAt"]) - _moment(each["updatedAt"]) for each in found)
        return min((span.total_seconds() for span in spans), default=None)

    def metrics(self) -> str:
        """Return Alertmanager's own metrics."""
        return self._ask("GET", "/metrics").decode(errors="replace")

    def singly(self) -> list[Alertmanagers]:
        """Return a client for each address."""
        return [Alertmanagers([url], self._credentials) for url in self._urls]

    def status(self) -> Any:
        """Return the API's status (version, peers, loaded configuration); None for an unexpected response."""
        return self._json("/api/v2/status")

    def _read[T](self, path: str, decoder: msgspec.json.Decoder[T]) -> T:
        return self._decoded(self._ask("GET", path), decoder)

    def _decoded[T](self, answer: bytes, decoder: msgspec.json.Decoder[T]) -> T:
        try:
            return decoder.decode(answer)
        except (msgspec.MsgspecError, RecursionError) as error:
            raise AlertmanagerRefused(
                f"{self.last} does not answer like an Alertmanager ({error}); is this its address?"
            ) from None

    def _json(self, path: str) -> Any:
        answer = self._ask("GET", path)
        try:
            return json.loads(answer)
        except ValueError, RecursionError:
            return None

    def _ask(self, method: str, path: str, body: Any = None) -> bytes:
        """Return the first response; raise AlertmanagerError if none arrives or the request is rejected."""
        failures = []
        remedy = "is it running there?"
        for url in self._urls:
            try:
                with self._credentials.session() as session:
                    session.trust_env = True  # An operator's Alertmanager may need a proxy, or a login from .netrc.
                    if method != "GET":
                        session.hooks["response"] = [refuse_lossy_redirect]
                    answer = session.request(
                        method,
                        url + path,
                        json=body,
                        headers=self._credentials.headers(),
                        timeout=(CONNECT_SECONDS, ANSWER_SECONDS),
                        stream=True,
                        verify=session.verify,
                    )
                    with answer:
                        data = body_of(answer, ANSWER_BYTES_MAX)
            except PrometheusFailure as error:
                raise AlertmanagerError(str(error)) from None
            except LossyRedirect as error:
                raise AlertmanagerRefused(f"{url} {error}") from None
            except AnswerTooLarge as error:
                raise AlertmanagerRefused(f"Alertmanager at {url}: {error}; is this its address?") from None
            except (requests.RequestException, urllib3.exceptions.HTTPError, OSError) as error:
                failures.append(f"{url}: {cause_of(error)}")
                remedy = tls_remedy(error, _LOGIN) or remedy
                continue
            self.last = url
            self.served_at = time_of_date_header(answer.headers.get("Date"))
            if answer.status_code >= _NO_CONTENT_TO_SHOW:
                excerpt = " ".join(data.decode("utf-8", "replace").split())[:300]
                if answer.status_code == requests.codes.unauthorized:
                    excerpt += f"; {login_remedy(_LOGIN)}"
                raise AlertmanagerRefused(f"Alertmanager at {url} refused with {answer.status_code}: {excerpt}")
            return data
        raise AlertmanagerError(f"no Alertmanager answered ({'; '.join(failures)}): {remedy}")


def _silence(listed: _ListedSilence) -> Silence:
    return Silence(
        id=listed.id,
        state=listed.status.state,
        matchers=tuple(Matcher(each.name, each.value, each.is_regex, each.is_equal) for each in listed.matchers or ()),
        starts_at=listed.starts_at.astimezone(UTC),
        ends_at=listed.ends_at.astimezone(UTC),
        created_by=listed.created_by,
        comment=listed.comment,
    )


def _moment(text: str) -> datetime:
    return datetime.fromisoformat(text).astimezone(UTC)
