"""The shared HTTP client for Nomad-compatible APIs: address, credentials, timeouts and errors.

Bodies are plain dictionaries in Nomad's JSON names. Proxies, .netrc and redirects are not followed: the token goes to
the address that was named and nowhere else.
Source: Nomad, api/api.go (environment variables, "Unexpected response code"), HTTP API.

    ApiFailure
    ├── ApiUnreachable    no answer: refused, unknown host, timed out, TLS refused
    │   └── ApiNotAsked   this process could not open a socket
    ├── ApiError          an error response; carries status and body
    └── ApiMalformed      a successful response that is not JSON, or too large
"""

import base64
import errno
import hashlib
import json
import os
import re
import socket
import ssl
import sys
import threading
from collections.abc import Callable, Collection, Generator, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager
from dataclasses import dataclass, field, fields, replace
from email.utils import parsedate_to_datetime
from functools import lru_cache
from http.client import LineTooLong
from typing import Any, BinaryIO, Self
from urllib.parse import urlencode, urlsplit

import urllib3

from telemetry.apis import answer_time
from telemetry.apis.endpoint import ClientTls, Endpoint
from telemetry.apis.tokens import can_be_sent, token_in, without_token
from telemetry.shared.clock import Clock, SystemClock
from telemetry.shared.shortage import shortage_behind

DEFAULT_ADDRESS = "http://127.0.0.1:4646"
_NOMAD_HEADER = "X-Nomad-Token"

TIMEOUT_SECONDS = 30.0
"""Timeout for one response. A server waits about five seconds for a leader, on each of up to two hops."""

TRANSFER_SECONDS = 150.0
"""Timeout for the next byte of a download, or for the response to an upload.

Servers take up to a minute for each half of a transfer.
"""

BODY_BYTES_MAX = 256 * 1024 * 1024
"""A list of 50,000 allocations is about 100 MB."""

RETRY_PAUSE_SECONDS = 0.25
_TOKEN_LETTERS_MAX = 1_000

Params = Mapping[str, str | int]

_Key = tuple[str, str]
"""Namespace and ID of an item of a list."""

_INDEX_AND_UUID = re.compile(r"\d+\.([0-9a-f-]{36})")


class ApiFailure(Exception):
    """Base class of all errors from requests to the API."""


class ApiUnreachable(ApiFailure):
    """No response arrived. The message gives the request and the reason in the format of Nomad's client."""

    @property
    def is_refused(self) -> bool:
        """Whether the host answered that nothing listens on the port."""
        return any(isinstance(cause, ConnectionRefusedError) for cause in answer_time.causes_of(self))

    @property
    def is_about_tls(self) -> bool:
        """Whether the port is open but TLS failed."""
        return any(
            isinstance(cause, ssl.SSLError) and not isinstance(cause, ssl.SSLEOFError)
            for cause in answer_time.causes_of(self)
        )


class ApiNotAsked(ApiUnreachable):
    """This process is short of descriptors or memory, so the failure says nothing about the agent."""

    def __init__(self, request: str, shortage: str) -> None:
        super().__init__(f"{request}: Outrider cannot open a socket: {shortage}")
        self.shortage = shortage


class ApiError(ApiFailure):
    """The API responded with an error status."""

    def __init__(self, status: int, body: str) -> None:
        super().__init__(f"Unexpected response code: {status} ({body.strip()})")
        self.status = status
        self.body = body


class ApiMalformed(ApiFailure):
    """The response is not JSON, or is too large."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ApiSettings:
    """The API's address and connection settings. An empty string means unset.

    Raises ValueError if the address is not an http or https URL, the token is not a valid header value, or only one of
    `client_cert` and `client_key` is set.
    """

    address: str = DEFAULT_ADDRESS
    region: str = ""
    namespace: str = ""
    token: str = ""
    ca_cert: str = ""
    ca_path: str = ""
    client_cert: str = ""
    client_key: str = ""
    tls_server_name: str = ""
    tls_skip_verify: bool = False
    timeout_seconds: float = TIMEOUT_SECONDS
    retry_seconds: float = 0.0
    """How long to retry a read that got no response. 0 disables retries."""
    token_header: str = _NOMAD_HEADER
    http_auth: str = ""
    """USER:PASSWORD for a proxy in front of the agent, which asks for HTTP basic authentication."""

    def __post_init__(self) -> None:
        parts = urlsplit(self.address)
        if parts.scheme not in {"http", "https"} or not parts.hostname:
            raise ValueError(
                f"address {self.address!r} is not the URL of an agent; write a URL such as {DEFAULT_ADDRESS}"
            )
        if not can_be_sent(self.token):
            raise ValueError("the token has a space or a character outside ASCII; give only the token")
        if bool(self.client_cert) != bool(self.client_key):
            raise ValueError(
                f"client certificate {self.client_cert!r} and client key {self.client_key!r}: set both or neither"
            )

    def __repr__(self) -> str:
        public = (each.name for each in fields(self) if each.name not in {"token", "http_auth"})
        shown = (f"{name}={getattr(self, name)!r}" for name in public)
        return f"ApiSettings({', '.join(shown)}, token={'set' if self.token else 'unset'})"

    @property
    def chooses_tls(self) -> bool:
        """Whether any TLS option is set."""
        return bool(self.ca_cert or self.ca_path or self.client_cert or self.tls_server_name or self.tls_skip_verify)

    @property
    def credentials(self) -> dict[str, str]:
        """The headers with the token and the login."""
        headers = {self.token_header: self.token} if self.token else {}
        if self.http_auth:
            user, _, password = self.http_auth.partition(":")
            headers["Authorization"] = f"Basic {base64.b64encode(os.fsencode(f'{user}:{password}')).decode()}"
        return headers

    @classmethod
    def from_environment(cls, environment: Mapping[str, str] = os.environ) -> ApiSettings:
        """Return the settings from the NOMAD_* variables. Raises ValueError as the constructor does."""
        read = environment.get
        return cls(
            address=read("NOMAD_ADDR") or DEFAULT_ADDRESS,
            region=read("NOMAD_REGION", ""),
            namespace=read("NOMAD_NAMESPACE", ""),
            token=token_in(read("NOMAD_TOKEN", ""), "NOMAD_TOKEN") if read("NOMAD_TOKEN", "").strip() else "",
            http_auth=read("NOMAD_HTTP_AUTH", ""),
            ca_cert=read("NOMAD_CACERT", ""),
            ca_path=read("NOMAD_CAPATH", ""),
            client_cert=read("NOMAD_CLIENT_CERT", ""),
            client_key=read("NOMAD_CLIENT_KEY", ""),
            tls_server_name=read("NOMAD_TLS_SERVER_NAME", ""),
            tls_skip_verify=read("NOMAD_SKIP_VERIFY", "").lower() in {"1", "t", "true"},
        )


@dataclass(frozen=True, slots=True)
class ApiAnswer:
    """A successful response: the decoded body and the X-Nomad headers. Missing headers are zero or None."""

    value: Any
    status: int = 200
    index: int = 0
    known_leader: bool | None = None
    last_contact_seconds: float = 0.0
    next_token: str = ""
    served_at: float | None = None
    """The response time on the agent's clock, in whole Unix seconds. None without a Date header."""
    headers: Mapping[str, str] = field(default_factory=dict, compare=False, repr=False)


class NomadApi:
    """A session with one agent. Several threads may read at once, and each then takes its own connection."""

    def __init__(
        self,
        settings: ApiSettings | None = None,
        *,
        clock: Clock | None = None,
        pause: Callable[[float], object] | None = None,
    ) -> None:
        self.settings = settings or ApiSettings.from_environment()
        self._clock = clock or SystemClock()
        self._pause = pause or threading.Event().wait
        self._endpoint = _endpoint(self.settings)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Close the connections."""
        self._endpoint.close()

    def get(
        self,
        path: str,
        params: Params | None = None,
        *,
        stale: bool = False,
        index: int = 0,
        wait_seconds: float = 0.0,
        accept: Collection[int] = (),
        decode: Callable[[bytes], Any] = json.loads,
    ) -> ApiAnswer:
        """Return the JSON at *path*, such as "/v1/jobs".

        With *index*, this is a blocking query that waits up to *wait_seconds*. A status in *accept* also counts as
        success. *decode* must raise ValueError for an invalid body. Raises ApiFailure.
        """
        query: dict[str, str | int] = dict(params or {})
        timeout = self.settings.timeout_seconds
        if stale:
            query["stale"] = ""
        if index:
            query["index"] = index
            query["wait"] = f"{round(wait_seconds * 1000)}ms"
            # Nomad adds jitter of up to 1/16 of the wait time.
            timeout += wait_seconds * 17 / 16
        return _answer(self._send("GET", path, query, None, timeout), accept, decode)

    def find(self, path: str, params: Params | None = None, **how: Any) -> Any:
        """Return the body at *path* as `get` does, or None on a 404."""
        try:
            return self.get(path, params, **how).value
        except ApiError as error:
            if error.status != 404:
                raise
            return None

    def get_text(self, path: str, params: Params | None = None) -> str:
        """Return the body at *path* as text, such as /v1/metrics for Prometheus. Raises ApiFailure."""
        response = self._send("GET", path, dict(params or {}), None, self.settings.timeout_seconds)
        if response.status != 200:
            raise ApiError(response.status, response.text)
        return response.text

    def put(self, path: str, body: Any, params: Params | None = None) -> ApiAnswer:
        """Send *body* as JSON, without retries. Raises ApiFailure."""
        data = json.dumps(body).encode()
        return _answer(self._send("PUT", path, dict(params or {}), data, self.settings.timeout_seconds))

    def post(self, path: str, body: Any, params: Params | None = None) -> ApiAnswer:
        """Send *body* as JSON, without retries. Raises ApiFailure."""
        data = json.dumps(body).encode()
        return _answer(self._send("POST", path, dict(params or {}), data, self.settings.timeout_seconds))

    def download(self, path: str, into: BinaryIO, *, stale: bool = False) -> None:
        """Stream the body at *path* to *into*. Raises ApiFailure, including on a Digest mismatch."""
        query: dict[str, str | int] = {"stale": ""} if stale else {}
        # Use a generator, so that a write error is not mistaken for a connection error.
        with closing(self._verified_parts(path, query)) as parts:
            into.writelines(parts)

    def _verified_parts(self, path: str, query: dict[str, str | int]) -> Generator[bytes]:
        with self._transfer("GET", path, query, None) as response:
            digest = hashlib.sha256()
            while part := response.read1(answer_time.PART_BYTES):
                yield part
                digest.update(part)
            stated = response.headers.get("Digest", "")
        if stated != f"sha-256={base64.b64encode(digest.digest()).decode()}":
            raise ApiMalformed(f"the answer does not match its checksum ({stated or 'no Digest header'})")

    def follow(
        self, path: str, params: Params | None = None, *, silence_seconds: float = TRANSFER_SECONDS
    ) -> Iterator[bytes]:
        """Yield chunks of the body at *path* until the stream ends.

        Raises ApiFailure during iteration if the request fails or no data arrives for *silence_seconds*.
        """
        with self._transfer("GET", path, dict(params or {}), None, silence_seconds) as response:
            # Nomad compresses a stream whose first part is large.
            while part := response.read1(answer_time.PART_BYTES, decode_content=True):
                yield part

    def follow_for(self, path: str, params: Params, seconds: float) -> Generator[bytes]:
        """Yield chunks of the stream at *path* for *seconds* in total, even if it is silent. Raises ApiFailure."""
        try:
            with self._transfer("GET", path, dict(params), None, seconds, is_total=True) as response:
                while part := response.read1(answer_time.PART_BYTES, decode_content=True):
                    yield part
        except ApiUnreachable as error:
            if not any(isinstance(cause, TimeoutError) for cause in answer_time.causes_of(error)):
                raise

    def upload(self, path: str, file: BinaryIO) -> None:
        """Send *file* as the body, without retries. Raises ApiFailure."""
        with self._transfer("PUT", path, {}, file):
            pass

    def delete(self, path: str, params: Params | None = None) -> ApiAnswer:
        """Send a DELETE request, without retries. Raises ApiFailure."""
        return _answer(self._send("DELETE", path, dict(params or {}), None, self.settings.timeout_seconds))

    def pages(
        self,
        path: str,
        params: Params | None = None,
        *,
        per_page: int = 1000,
        decode: Callable[[bytes], Any] = json.loads,
    ) -> Iterator[Any]:
        """Yield each item of a paginated list once. Raises ApiFailure during iteration.

        Items are dictionaries or objects with `ID` and optionally `Namespace`. Nomad compares page tokens as text,
        which differs from the list's order. A page can therefore start too early and loop forever, or start too late. A
        page is accepted only if it starts with the item that its token names. Otherwise one unpaginated read fetches
        the rest. The same happens if a token, which holds an ID, is too long for a header or a URL. Source: Nomad,
        nomad/state/paginator.
        """
        seen: set[_Key] = set()
        token = ""
        while True:
            paging: Params = {"per_page": per_page, "next_token": token} if token else {"per_page": per_page}
            try:
                answer = self.get(path, {**(params or {}), **paging}, decode=decode)
            except ApiUnreachable as error:
                if not any(isinstance(cause, LineTooLong) for cause in answer_time.causes_of(error)):
                    raise
                break
            items = _items(answer, path)
            if not token and not answer.next_token:
                yield from items
                return
            first = _key(items[0]) if items else None
            if first is None or first in seen or (token and not _names(token, first)):
                break
            yield from _unseen(items, seen)
            token = answer.next_token
            if not token:
                return
            if len(token) > _TOKEN_LETTERS_MAX:
                break
        timeout = max(self.settings.timeout_seconds, TIMEOUT_SECONDS)
        whole = _answer(self._send("GET", path, dict(params or {}), None, timeout), (), decode)
        yield from _unseen(_items(whole, path), seen)

    def _send(self, method: str, path: str, query: dict[str, str | int], data: bytes | None, timeout: float) -> _Raw:
        if self.settings.region:
            query.setdefault("region", self.settings.region)
        if self.settings.namespace:
            query.setdefault("namespace", self.settings.namespace)
        # Retry only reads, and only if no response arrived.
        deadline = self._clock.monotonic() + (self.settings.retry_seconds if method == "GET" else 0.0)
        while True:
            try:
                return self._send_once(method, path, query, data, timeout)
            except ApiUnreachable:
                if self._clock.monotonic() + RETRY_PAUSE_SECONDS > deadline:
                    raise
                self._pause(RETRY_PAUSE_SECONDS)

    def _send_once(
        self, method: str, path: str, query: Mapping[str, str | int], data: bytes | None, timeout: float
    ) -> _Raw:
        url = self.settings.address.rstrip("/") + path
        try:
            with self._endpoint.request(
                method, _with_query(path, query), data, answer_time.within(timeout)
            ) as response:
                body = self._body(response, f"{method} {url}")
                return _Raw(response.status, response.headers, body, f"{method} {url}")
        except (urllib3.exceptions.HTTPError, OSError) as error:
            raise self._unreachable(method, url, query, error) from error

    @contextmanager
    def _transfer(
        self,
        method: str,
        path: str,
        query: dict[str, str | int],
        file: BinaryIO | None,
        timeout_seconds: float = TRANSFER_SECONDS,
        *,
        is_total: bool = False,
    ) -> Iterator[urllib3.BaseHTTPResponse]:
        """Yield the streaming response of a successful file transfer. Raises ApiFailure."""
        if self.settings.region:
            query["region"] = self.settings.region
        url = self.settings.address.rstrip("/") + path
        timeout = answer_time.within(timeout_seconds) if is_total else timeout_seconds
        try:
            with self._endpoint.request(method, _with_query(path, query), file, timeout) as response:
                if response.status != 200:
                    body = self._body(response, f"{method} {url}")
                    raise ApiError(response.status, body.decode("utf-8", "replace"))
                if not is_total:
                    answer_time.read_slowly(response)
                yield response
        except (urllib3.exceptions.HTTPError, OSError) as error:
            raise self._unreachable(method, url, query, error) from error

    def _unreachable(self, method: str, url: str, query: Params, error: BaseException) -> ApiUnreachable:
        request = f'{method.capitalize()} "{_with_query(url, query)}"'
        if shortage := shortage_behind(answer_time.causes_of(error)):
            return ApiNotAsked(request, shortage)
        reason = without_token(_reason(error, url), self.settings.token) + self._hint(error)
        return ApiUnreachable(f"{request}: {reason}")

    def _body(self, response: urllib3.BaseHTTPResponse, request: str) -> bytes:
        try:
            body = answer_time.read_body(response, BODY_BYTES_MAX)
        except answer_time.AnswerTooLarge as error:
            raise ApiMalformed(f"{request}: {error}") from error
        if response.status == 200:
            return body
        # A proxy may echo the token in an error.
        return without_token(body.decode("latin-1"), self.settings.token).encode("latin-1")

    def _hint(self, error: BaseException) -> str:
        """Return a hint if a client certificate may be missing. Most servers just close the connection."""
        if self.settings.token_header != _NOMAD_HEADER:
            return ""
        is_bare = self.settings.address.startswith("https:") and not self.settings.client_cert
        ended = any(isinstance(cause, ConnectionError | ssl.SSLEOFError) for cause in answer_time.causes_of(error))
        if (
            not is_bare
            or not ended
            or any(isinstance(cause, ConnectionRefusedError) for cause in answer_time.causes_of(error))
        ):
            return ""
        return (
            " (no client certificate was sent: if the agent asks for one, set NOMAD_CLIENT_CERT and NOMAD_CLIENT_KEY)"
        )


@dataclass(frozen=True, slots=True)
class _Raw:
    """An undecoded response."""

    status: int
    headers: Mapping[str, str]
    body: bytes
    request: str

    @property
    def text(self) -> str:
        return self.body.decode("utf-8", "replace")


def with_overrides(settings: ApiSettings, overrides: Mapping[str, Any]) -> ApiSettings:
    """Return *settings* with *overrides* applied, ignoring None and "". Raises ValueError."""
    return replace(settings, **{name: value for name, value in overrides.items() if value not in {None, ""}})


def from_options(options: Mapping[str, Any], environment: Mapping[str, str] = os.environ) -> ApiSettings:
    """Return the settings from a command's *options*, falling back to the NOMAD_* variables. Raises ValueError."""
    if options.get("token"):
        environment = {**environment, "NOMAD_TOKEN": ""}
        options = {**options, "token": token_in(options["token"], "-token")}
    return with_overrides(ApiSettings.from_environment(environment), options)


def _items(answer: ApiAnswer, path: str) -> Sequence[Any]:
    if not isinstance(answer.value, list | tuple):
        raise ApiMalformed(f"GET {path}: the answer is not a list; is this the address of an agent?")
    return answer.value


def _key(item: Any) -> _Key | None:
    """Return the namespace and ID of *item*, or None if it has no ID."""
    if isinstance(item, dict):
        namespace, id_ = item.get("Namespace"), item.get("ID")
    else:
        namespace, id_ = getattr(item, "Namespace", None), getattr(item, "ID", None)
    # One string for each namespace, because the keys of a whole list are kept.
    return (sys.intern(str(namespace or "")), id_) if isinstance(id_, str) else None


def _names(token: str, key: _Key) -> bool:
    """Return whether *token* names the item with *key*: Nomad writes ID, NAMESPACE.ID or INDEX.ID."""
    namespace, id_ = key
    by_index = _INDEX_AND_UUID.fullmatch(token)
    return token in {id_, f"{namespace}.{id_}"} or (by_index is not None and by_index[1] == id_)


def _unseen(items: Sequence[Any], seen: set[_Key]) -> Iterator[Any]:
    """Yield the *items* that are not in *seen*, and add them to it."""
    for item in items:
        key = _key(item)
        if key not in seen:
            yield item
        if key is not None:
            seen.add(key)


def _endpoint(settings: ApiSettings) -> Endpoint:
    if settings.tls_skip_verify:
        # The user turned verification off, so do not warn on every request.
        urllib3.disable_warnings(urllib3.exceptions.InsecureRequestWarning)
    tls = ClientTls(
        authorities=settings.ca_cert or settings.ca_path,
        cert_file=settings.client_cert,
        key_file=settings.client_key,
        server_name=settings.tls_server_name,
        verifies=not settings.tls_skip_verify,
    )
    return Endpoint(settings.address, settings.credentials, tls)


def _answer(raw: _Raw, accept: Collection[int] = (), decode: Callable[[bytes], Any] = json.loads) -> ApiAnswer:
    if raw.status not in {200, 204} and raw.status not in accept:
        raise ApiError(raw.status, raw.text)
    try:
        value = decode(raw.body) if raw.body else None
    except (ValueError, RecursionError) as error:
        raise ApiMalformed(f"{raw.request}: the answer is not JSON; is this the address of an agent?") from error
    known = raw.headers.get("X-Nomad-Knownleader")
    return ApiAnswer(
        value=value,
        status=raw.status,
        index=_number(raw.headers.get("X-Nomad-Index")),
        known_leader=None if known is None else known == "true",
        last_contact_seconds=_number(raw.headers.get("X-Nomad-Lastcontact")) / 1000,
        next_token=raw.headers.get("X-Nomad-Nexttoken", ""),
        served_at=time_of_date_header(raw.headers.get("Date")),
        headers=raw.headers,
    )


@lru_cache(maxsize=8)
def time_of_date_header(text: str | None) -> float | None:
    """Return a Date header as Unix seconds, or None if it is missing or invalid."""
    try:
        return parsedate_to_datetime(text).timestamp() if text else None
    except ValueError:
        return None


def _number(text: str | None) -> int:
    return int(text) if text and text.isascii() and text.isdigit() else 0


def _with_query(url: str, query: Params) -> str:
    if not query:
        return url
    separator = "&" if "?" in url else "?"
    return url + separator + urlencode(query)


def _reason(error: BaseException, url: str) -> str:
    """Return why there was no answer, in the words of Nomad's client."""
    # urllib3 counts every failure to connect as a timeout.
    has_failed_to_connect = isinstance(error, urllib3.exceptions.NewConnectionError)
    if isinstance(error, urllib3.exceptions.TimeoutError) and not has_failed_to_connect:
        return "context deadline exceeded"
    parts = urlsplit(url)
    port = parts.port or (443 if parts.scheme == "https" else 80)
    for cause in answer_time.causes_of(error):
        match cause:
            case socket.gaierror():
                return f"dial tcp: lookup {parts.hostname}: no such host"
            case TimeoutError():
                return "context deadline exceeded"
            case ssl.SSLCertVerificationError():
                return f"tls: failed to verify certificate: {cause.verify_message}"
            case ssl.SSLError():
                return f"tls: {cause.reason or cause}"
            case OSError(errno=errno.ECONNREFUSED):
                return f"dial tcp {parts.hostname}:{port}: connect: connection refused"
            case OSError(errno=errno.ECONNRESET):
                return f"read tcp {parts.hostname}:{port}: connection reset by peer"
            case OSError(errno=code) if code is not None:
                return f"dial tcp {parts.hostname}:{port}: connect: {os.strerror(code).lower()}"
            case _:
                continue
    return "EOF" if "RemoteDisconnected" in repr(error) else str(error)
