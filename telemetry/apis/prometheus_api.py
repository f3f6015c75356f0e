"""A client for Prometheus' HTTP API: instant queries, range queries and label values.

Proxies, .netrc and redirects are not followed. Source: Prometheus, HTTP API, "Expression queries" and "Querying
metadata"; errors come as JSON with `errorType` and `error`, whatever the status.

    PrometheusFailure
    ├── PrometheusUnreachable    a timeout, a response that is not from Prometheus, or a rejected login
    ├── ResultTooLarge           the response exceeds the size limit
    └── QueryRefused             Prometheus returned an error, which is the message
"""

import json
import threading
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from http import HTTPStatus
from typing import Any
from urllib.parse import urlsplit

import requests
import urllib3

from telemetry.apis import answer_time, sessions

TIMEOUT_SECONDS = 10.0
"""Timeout for a query and its complete response. Users do not wait longer for a panel."""

BODY_BYTES_MAX = 64 * 1024 * 1024
"""A thousand series of 1,500 points are about 50 MB."""


class PrometheusFailure(Exception):
    """Base class of all errors from requests to Prometheus."""


class PrometheusUnreachable(PrometheusFailure):
    """No valid response arrived. The message gives the address, the reason and the fix."""


class ResultTooLarge(PrometheusFailure):
    """The answer has more bytes than `BODY_BYTES_MAX`; the message says what to ask for instead."""


class QueryRefused(PrometheusFailure):
    """Prometheus rejected the query or failed to run it. The message is Prometheus' error."""


@dataclass(frozen=True, slots=True)
class Result:
    """One result series: its labels, including `__name__`, and (Unix seconds, value) points, oldest first."""

    labels: Mapping[str, str]
    points: tuple[tuple[float, float], ...]

    @property
    def last(self) -> float:
        """The newest value."""
        return self.points[-1][1]


@dataclass(frozen=True, slots=True, kw_only=True)
class Credentials:
    """How requests identify themselves, and which CA they trust. An empty text means: not set.

    *headers* is called for each request, so that a renewed secret is used. It may raise PrometheusFailure.
    """

    headers: Callable[[], Mapping[str, str]] = dict
    ca_file: str = ""
    cert_file: str = ""
    key_file: str = ""

    def session(self) -> requests.Session:
        """Return a session with these TLS files."""
        return sessions.new_session(self.ca_file, self.cert_file, self.key_file)


class Prometheus:
    """A thread-safe Prometheus client. Raises ValueError unless *url* is an http or https URL."""

    def __init__(
        self, url: str, *, timeout_seconds: float = TIMEOUT_SECONDS, credentials: Credentials | None = None
    ) -> None:
        parts = urlsplit(url)
        if parts.scheme not in {"http", "https"} or not parts.hostname:
            raise ValueError(f"{url!r} is not a Prometheus URL; write a URL such as http://127.0.0.1:9090")
        self._url = url.rstrip("/")
        self._timeout_seconds = timeout_seconds
        self._credentials = credentials or Credentials()
        self._sessions = threading.local()
        self.shown = self._url.replace(f"{parts.netloc.rpartition('@')[0]}@", "")
        """The address without the password that it may hold."""

    def query(self, expr: str, at: float) -> list[Result]:
        """Evaluate *expr* at the Unix time *at*. Raises PrometheusFailure."""
        return self._results("query", {"query": expr, "time": f"{at:.3f}"})

    def query_now(self, expr: str) -> list[Result]:
        """Evaluate *expr* at the present time of Prometheus's own clock. Raises PrometheusFailure."""
        return self._results("query", {"query": expr})

    def query_range(self, expr: str, start: float, end: float, step_seconds: float) -> list[Result]:
        """Evaluate *expr* from *start* to *end*, every *step_seconds*. Raises PrometheusFailure."""
        return self._results(
            "query_range",
            {"query": expr, "start": f"{start:.3f}", "end": f"{end:.3f}", "step": f"{step_seconds:g}"},
        )

    def label_values(self, label: str, selector: str, start: float, end: float) -> list[str]:
        """Return the sorted values of *label* for *selector* ("" matches all series). Raises PrometheusFailure."""
        parameters = {"start": f"{start:.3f}", "end": f"{end:.3f}"} | ({"match[]": selector} if selector else {})
        return sorted(str(value) for value in self._ask("GET", f"label/{label}/values", parameters))

    def read(self, path: str, parameters: Mapping[str, str] | None = None) -> Any:
        """Return the data at *path* below /api/v1, such as "targets". Raises PrometheusFailure."""
        return self._ask("GET", path, parameters or {})

    def _results(self, path: str, parameters: Mapping[str, str]) -> list[Result]:
        data = self._ask("POST", path, parameters)
        try:
            return list(_results(data))
        except (KeyError, TypeError, ValueError, IndexError) as error:
            raise PrometheusUnreachable(
                f"{self.shown} sent an answer that is not in Prometheus's format: {error!r}"
            ) from error

    def _ask(self, method: str, path: str, parameters: Mapping[str, str]) -> Any:
        sent = {"params" if method == "GET" else "data": dict(parameters)}
        try:
            with self._session().request(
                method,
                f"{self._url}/api/v1/{path}",
                timeout=answer_time.within(self._timeout_seconds),
                headers=self._credentials.headers(),
                stream=True,
                allow_redirects=False,
                **sent,  # type: ignore[arg-type]
            ) as answer:
                status, text = answer.status_code, answer_time.body_of(answer, BODY_BYTES_MAX)
        except answer_time.AnswerTooLarge as error:
            raise ResultTooLarge(
                f"Prometheus at {self.shown}: {error}; ask for fewer series, or a shorter time"
            ) from error
        except (requests.Timeout, urllib3.exceptions.TimeoutError) as error:
            raise PrometheusUnreachable(
                f"Prometheus at {self.shown} did not answer within {self._timeout_seconds:g} s"
            ) from error
        except (requests.RequestException, urllib3.exceptions.HTTPError, OSError) as error:
            raise PrometheusUnreachable(
                f"no Prometheus at {self.shown}: {answer_time.cause_of(error)}; is it running there?"
            ) from error
        if status in {HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN}:
            raise PrometheusUnreachable(
                f"{self.shown} refused the request with status {status}; check the tenant and the login under `backend` "
                "in outrider.yaml"
            )
        try:
            body = json.loads(text)
            if body["status"] == "success":
                return body["data"]
            reason = f"{body['errorType']}: {body['error']}"
        except (ValueError, KeyError, TypeError, RecursionError) as error:
            raise PrometheusUnreachable(
                f"{self.shown} answered {status} but not with Prometheus's API; check the address"
            ) from error
        raise QueryRefused(reason)

    def _session(self) -> requests.Session:
        """Return the calling thread's session. `requests` sessions are not thread-safe."""
        session = getattr(self._sessions, "session", None)
        if session is None:
            session = self._sessions.session = self._credentials.session()
        return session


def _results(data: Mapping[str, Any]) -> Iterator[Result]:
    match data["resultType"]:
        case "matrix":
            for each in data["result"]:
                yield Result(each["metric"], tuple((float(at), float(value)) for at, value in each["values"]))
        case "vector":
            for each in data["result"]:
                at, value = each["value"]
                yield Result(each["metric"], ((float(at), float(value)),))
        case "scalar":
            at, value = data["result"]
            yield Result({}, ((float(at), float(value)),))
        case kind:
            raise ValueError(f"a result of type {kind}")
