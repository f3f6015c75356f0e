"""`--dead-mans-switch`: a request every minute, for as long as a page would arrive."""

import logging
import threading
from collections.abc import Callable
from http import HTTPStatus
from urllib.parse import urlsplit

import requests

from compose.serve.notify.service import keep_urls_out_of_the_log
from compose.settings.yaml_reader import SettingsError
from telemetry.apis.redirects import LossyRedirect, refuse_lossy_redirect
from telemetry.apis.sessions import new_session

log = logging.getLogger("outrider.serve")

VARIABLE = "OUTRIDER_DEAD_MANS_SWITCH"
BEAT_SECONDS = 55.0
"""A little less than the minute that a switch is set to expect."""
RETRY_SECONDS = 5.0
FAILING_SECONDS = 120.0
"""A notification service that fails for this long stops the heartbeat."""
_ANSWER_SECONDS = 10.0


def checked_url(url: str) -> str:
    """Return *url* without spaces around it. Raises SettingsError."""
    try:
        parts = urlsplit(url.strip())
        is_valid = parts.scheme in {"http", "https"} and bool(parts.hostname) and parts.port != 0
    except ValueError:
        is_valid = False
    if not is_valid:
        raise SettingsError("--dead-mans-switch is not a URL; write one such as https://HOST/ping/KEY")
    return url.strip()


class Heartbeat:
    """Requests the secret *url* while *can_page* returns true."""

    def __init__(self, url: str, can_page: Callable[[], bool]) -> None:
        keep_urls_out_of_the_log()
        self.problem = ""
        self._url = url
        self._can_page = can_page
        self._stop = threading.Event()

    def start(self) -> None:
        """Beat in a thread until `stop`."""
        threading.Thread(target=self._run, name="heartbeat", daemon=True).start()

    def stop(self) -> None:
        """Send no more requests."""
        self._stop.set()

    def beat(self) -> float:
        """Send one request if all is well. Return the seconds until the next call."""
        if not self._can_page():
            return RETRY_SECONDS
        problem = self._request()
        if problem and problem != self.problem:
            log.warning("%s", problem)
        self.problem = problem
        return 3 * RETRY_SECONDS if problem else BEAT_SECONDS

    def _run(self) -> None:
        # A process that keeps crashing as it starts must not look alive.
        pause = RETRY_SECONDS
        while not self._stop.wait(pause):
            pause = self.beat()

    def _request(self) -> str:
        """Some switches take only GET, and some only POST."""
        for method in ("GET", "POST"):
            try:
                with new_session() as session:
                    session.trust_env = True  # It needs the same proxy as the notifications.
                    session.hooks["response"] = [refuse_lossy_redirect]
                    with session.request(method, self._url, timeout=_ANSWER_SECONDS, stream=True) as answer:
                        status = answer.status_code
            except LossyRedirect as error:
                return f"the dead man's switch {error}"
            except (requests.RequestException, ValueError) as error:
                return f"the dead man's switch cannot be reached ({type(error).__name__})"
            if status < HTTPStatus.MULTIPLE_CHOICES:
                return ""
        return f"the dead man's switch answers with HTTP status {status}"
