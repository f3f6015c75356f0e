"""A light HTTP client for hundreds of small reads per second. `requests` needs three times the CPU per read."""

import http.client
import socket
from contextlib import suppress
from urllib.parse import urlencode, urlsplit

from telemetry.apis.answer_time import TimedAnswer
from telemetry.apis.nomad_api import ApiUnreachable, NomadApi, Params
from telemetry.apis.tls import client_context

_BYTES_MAX = 1024 * 1024


class QuickReads:
    """A connection to the agent of *api*. A failed read is retried through *api*, which formats the error."""

    def __init__(self, api: NomadApi) -> None:
        self._api = api
        self._url = urlsplit(api.settings.address)
        self._connection = http.client.HTTPConnection(self._url.netloc)
        self._connection.response_class = TimedAnswer

    def close(self) -> None:
        """Close both connections."""
        self._connection.close()
        self._api.close()

    def get(self, path: str, params: Params) -> bytes:
        """Return the body at *path*. Raises ApiFailure."""
        with suppress(OSError, ValueError, http.client.HTTPException):
            try:
                if (body := self._get(f"{self._url.path.rstrip('/')}{path}?{urlencode(params)}")) is not None:
                    return body
            except TimeoutError as error:
                self._connection.close()
                raise ApiUnreachable(f'Get "{self._url.geturl()}{path}": context deadline exceeded') from error
        self._connection.close()
        return self._api.get(path, params, decode=bytes).value or b""

    def _get(self, target: str) -> bytes | None:
        settings, connection = self._api.settings, self._connection
        if connection.sock is None:
            self._connect()
        connection.request("GET", target, headers={"User-Agent": "outrider", **settings.credentials})
        with connection.getresponse() as answer:
            body = answer.read(_BYTES_MAX)
            return body if answer.status == http.client.OK and answer.isclosed() else None

    def _connect(self) -> None:
        api, url, is_tls = self._api.settings, self._url, self._url.scheme == "https"
        address = url.hostname, url.port or (http.client.HTTPS_PORT if is_tls else http.client.HTTP_PORT)
        self._connection.sock = plain = socket.create_connection(address, api.timeout_seconds)
        if is_tls:
            files = api.ca_cert or api.ca_path, api.client_cert, api.client_key
            context = client_context(*files, verifies=not api.tls_skip_verify)
            self._connection.sock = context.wrap_socket(plain, server_hostname=api.tls_server_name or url.hostname)
