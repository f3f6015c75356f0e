"""A client for Grafana's HTTP API: folders, dashboards and data sources, by uid.

Source: Grafana's HTTP API for folders and dashboards. Grafana 11, 12 and 13 all serve it; 13 deprecates `/api` but does
not change it. Grafana 12 can save dashboards in a newer format, and 13 does so. For such a dashboard, this API returns
406 and the URL to read it from.
"""

import re
from typing import Any
from urllib.parse import quote, urlencode

import requests

from dashboards.render import DataSource
from telemetry.apis.answer_time import cause_of
from telemetry.apis.sessions import new_session
from telemetry.apis.tokens import without_token

CONNECT_SECONDS = 3.0
ANSWER_SECONDS = 20.0
_FORBIDDEN, _NOT_FOUND, _NOT_ACCEPTABLE, _FIRST_REFUSAL = 403, 404, 406, 300
_EXISTS = (409, 412)
_SAID_MAX = 300
_NEWER_ADDRESS = re.compile(r"/apis/dashboard\.grafana\.app/[\w/.-]+")
_REMEDIES = {
    401: "the token is wrong or has expired: make a new one for a service account",
    403: "the token lacks permission: its service account needs the role Editor, or dashboards:write and folders:create",
    412: "another dashboard in the folder has the same title: rename or remove that dashboard",
    413: "a proxy in front of Grafana refuses requests of this size: raise its limit to 1 MB",
}
"""The remedy for each HTTP error status."""


class GrafanaError(Exception):
    """Grafana did not respond, or rejected a request. The message has the address, response and remedy."""


class Grafana:
    """A client for the Grafana at *url*. It follows no redirects, because they could leak the token.

    Raises GrafanaError if *url* is not an HTTP or HTTPS URL.
    """

    def __init__(self, url: str, token: str) -> None:
        if not url.startswith(("http://", "https://")):
            raise GrafanaError(f"{url!r} is not a Grafana URL: write it as in a browser, such as https://host/")
        self._url = url.rstrip("/")
        self._token = token
        self._session = new_session()
        self._session.headers.update({"Authorization": f"Bearer {token}", "Accept": "application/json"})

    def has_folder(self, uid: str) -> bool:
        """Return whether the token can see the folder *uid*. For a missing folder, an Admin gets 404 and others 403."""
        path = f"/api/folders/{uid}"
        answer = self._send("GET", path, None)
        return answer.status_code != _FORBIDDEN and self._read(answer, "GET", path) is not None

    def make_folder(self, uid: str, title: str) -> None:
        """Create a top-level folder."""
        answer = self._send("POST", "/api/folders", {"uid": uid, "title": title})
        if answer.status_code in _EXISTS:
            raise GrafanaError(
                f"Grafana at {self._url} refused the new folder with {answer.status_code}: {self._shown(answer)}; if the "
                f"folder with the uid {uid!r} exists, give the service account the permission Edit on that folder; "
                "otherwise choose another --folder"
            )
        self._read(answer, "POST", "/api/folders")

    def dashboard(self, uid: str) -> dict[str, Any] | None:
        """Return the dashboard *uid* as `dashboard` and its metadata as `meta`; None if it does not exist.

        If it was saved in the newer format, `dashboard` has only the tags, and `newer_form` is the format's version.
        """
        path = f"/api/dashboards/uid/{uid}"
        answer = self._send("GET", path, None)
        newer = _NEWER_ADDRESS.search(_message_of(answer)) if answer.status_code == _NOT_ACCEPTABLE else None
        if newer is None:
            return self._read(answer, "GET", path)
        found = self._ask("GET", newer.group()) or {}
        spec = found.get("spec")
        tags = spec.get("tags") if isinstance(spec, dict) else None
        version = str(found.get("apiVersion") or newer.group().split("/")[3])
        return {"dashboard": {"tags": tags or []}, "meta": {}, "newer_form": version}

    def save(self, document: dict[str, Any], folder: str, message: str) -> int:
        """Save *document* in the folder, replacing the dashboard with its uid, and return the new version."""
        body = {"dashboard": document, "folderUid": folder, "message": message, "overwrite": True}
        return int(self._ask_or_raise("POST", "/api/dashboards/db", body).get("version", 0))

    def data_sources(self) -> list[DataSource]:
        """Return the Prometheus data sources, the default one first."""
        path = "/api/datasources"
        answer = self._send("GET", path, None)
        if answer.status_code >= _FIRST_REFUSAL:
            raise GrafanaError(f"Grafana refused GET {path} with {answer.status_code}: {self._shown(answer)}")
        try:
            listed = sorted(answer.json(), key=lambda each: (not each.get("isDefault"), each["name"]))
            return [DataSource(each["name"], each["uid"]) for each in listed if each["type"] == "prometheus"]
        except ValueError, LookupError, TypeError, AttributeError:
            raise self._stranger(path) from None

    def has_series(self, source: DataSource, selector: str) -> bool:
        """Return whether *source* has a current series that matches *selector*."""
        path = f"/api/datasources/proxy/uid/{quote(source.uid, safe='')}/api/v1/query?{urlencode({'query': selector})}"
        answer = self._send("GET", path, None)
        try:
            return bool(answer.json()["data"]["result"])
        except ValueError, LookupError, TypeError:
            raise GrafanaError(f"status {answer.status_code}: {self._shown(answer)}") from None

    def _ask_or_raise(self, method: str, path: str, body: Any) -> dict[str, Any]:
        answer = self._ask(method, path, body)
        if answer is None:
            raise self._stranger(path)
        return answer

    def _stranger(self, path: str) -> GrafanaError:
        return GrafanaError(
            f"{self._url}{path} does not answer like Grafana's API: check that this is Grafana's address"
        )

    def _ask(self, method: str, path: str, body: Any = None) -> dict[str, Any] | None:
        """Return the response, or None for 404; raise GrafanaError for other failures."""
        return self._read(self._send(method, path, body), method, path)

    def _send(self, method: str, path: str, body: Any) -> requests.Response:
        try:
            return self._session.request(
                method,
                self._url + path,
                json=body,
                timeout=(CONNECT_SECONDS, ANSWER_SECONDS),
                allow_redirects=False,
            )
        except requests.RequestException as error:
            raise GrafanaError(
                f"Grafana at {self._url} does not answer ({without_token(cause_of(error), self._token)}): is it running there?"
            ) from None

    def _shown(self, answer: requests.Response) -> str:
        return without_token(_message_of(answer), self._token)[:_SAID_MAX]

    def _read(self, answer: requests.Response, method: str, path: str) -> dict[str, Any] | None:
        message = self._shown(answer)
        if answer.status_code == _NOT_FOUND and method == "GET":
            if not _is_object(answer):
                raise self._stranger(path)
            return None
        if answer.status_code >= _FIRST_REFUSAL:
            raise GrafanaError(
                f"Grafana at {self._url} refused {method} {path} with {answer.status_code}: {message}{_remedy(answer, message)}"
            )
        if not _is_object(answer):
            raise self._stranger(path)
        found: dict[str, Any] = answer.json()
        return found


def _is_object(answer: requests.Response) -> bool:
    try:
        return isinstance(answer.json(), dict)
    except ValueError:
        return False


def _message_of(answer: requests.Response) -> str:
    """Return Grafana's message, or the body on one line."""
    try:
        found = answer.json()
    except ValueError:
        return " ".join(answer.text.split())
    return str(found.get("message") or "") if isinstance(found, dict) else ""


def _remedy(answer: requests.Response, message: str) -> str:
    if "provisioned" in message:
        return "; the dashboard is provisioned from files: change those files, or remove their provider from Grafana"
    if "changed by someone else" in message:
        return "; someone else saved the dashboard at the same moment: run this command again"
    if answer.is_redirect:
        return f"the request is redirected to {answer.headers.get('Location')}; use that address"
    remedy = _REMEDIES.get(answer.status_code, "")
    return f"; {remedy}" if remedy else ""
