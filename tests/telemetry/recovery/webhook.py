"""The webhook of `serve --notify`, in place of the socket below Apprise. A request can hang on the simulated clock."""

import io
import json
import threading
from contextlib import contextmanager
from dataclasses import replace
from unittest.mock import patch

import requests
from requests.adapters import HTTPAdapter

from compose.serve.incidents.texts import DOWN_AGAIN
from compose.serve.notify.apprise_service import AppriseService
from tests.telemetry.recovery.person import Alert, Message, Mood

_URL = "json://192.0.2.210/hook"
_HOME = "http://192.0.2.210/"
_UNANSWERED = {Mood.HANGS, Mood.IS_SLOW, Mood.POINTS_TO_RESULT}
_sending = threading.local()


class _Killed(BaseException):
    """Ends the thread of a request whose process has died."""


class Request:
    """Runs *send* in a thread, but never at the same time as the simulation. So a seed replays every run."""

    def __init__(self, send):
        self.resumes_at = None
        """Set while it waits for an answer."""
        self._is_killed = False
        self._error = None
        self._may_run, self._has_paused = threading.Semaphore(0), threading.Semaphore(0)
        thread = threading.Thread(target=self._run, args=(send,), daemon=True)
        thread.request = self
        thread.start()
        self._wait()

    def resume(self, *, is_killed=False):
        self.resumes_at, self._is_killed = None, is_killed
        self._may_run.release()
        self._wait()

    def sleep_until(self, moment):
        """Called in the thread."""
        self.resumes_at = moment
        self._has_paused.release()
        self._may_run.acquire()
        if self._is_killed:
            raise _Killed

    def _wait(self):
        self._has_paused.acquire()
        if self._error:
            raise self._error

    def _run(self, send):
        try:
            send()
        except _Killed:
            pass
        except Exception as error:  # noqa: BLE001, raised again in the simulation's thread
            self._error = error
        finally:
            self._has_paused.release()


class WatchedService(AppriseService):
    """A webhook's request has no priority, so this tells the webhook whether a phone would ring."""

    def __init__(self):
        super().__init__(_URL, 1, None)

    def send(self, notification, *, is_short=False):
        _sending.is_loud = notification.is_loud
        super().send(notification, is_short=is_short)


class Webhook:
    """Answers as the mood of *service* says."""

    def __init__(self, clock, service, person):
        self._clock, self._service, self._person = clock, service, person
        self.attempts = []
        """Every message, whether or not the service has taken it."""
        self.unanswered = []
        """The messages of which the sender cannot know whether they have arrived."""
        self._last = {}
        """The last full text of each incident. A short form stands for it, because the person then runs `why`."""

    @contextmanager
    def installed(self):
        with patch.object(HTTPAdapter, "send", lambda _, request, timeout, **__: self._answer(request, timeout)):
            yield

    def _answer(self, request, timeout):
        if request.method == "GET":
            return _response(request, 200)
        body = json.loads(request.body)
        is_short = not body["alerts"] and body["key"] in self._last
        full = self._last[body["key"]] if is_short else self._message(body)
        message = replace(full, at=self._clock.wall(), written_at=self._clock.wall(), is_silent=not _sending.is_loud)
        self.attempts.append(message)
        self._last[body["key"]] = message
        mood = self._service.mood_for(message.alerts)
        if mood in _UNANSWERED:
            self.unanswered.append(message)
        if mood is Mood.IS_DOWN:
            return _response(request, 503)
        if mood is Mood.FAILS:
            return _response(request, 500)
        if mood is Mood.REDIRECTS:
            return _response(request, 301, Location=_HOME)
        if mood is Mood.REFUSES or (mood is Mood.REFUSES_LINKS and "http://" in body["message"]):
            return _response(request, 400)
        if mood is not Mood.HANGS:
            self._person.receive(message)
        if mood is Mood.POINTS_TO_RESULT:
            return _response(request, 302, Location=_HOME)
        if mood in {Mood.HANGS, Mood.IS_SLOW}:
            threading.current_thread().request.sleep_until(self._clock.wall() + timeout[1])
            raise requests.ReadTimeout("Read timed out.", request=request)
        return _response(request, 200)

    def _message(self, body):
        text = f"{body['title']}\n{body['message']}"
        alerts = tuple(
            Alert(frozenset(alert["labels"].items()), alert["status"] == "firing", f"{alert['cause']} {text}")
            for alert in body["alerts"]
        )
        is_past = "and the alert has ended" in text or DOWN_AGAIN in body["title"]
        link = text.partition("\nIncident: ")[2].partition("\n")[0]
        return Message(at=self._clock.wall(), key=body["key"], alerts=alerts, is_past=is_past, text=text, link=link)


def _response(request, status, **headers):
    response = requests.Response()
    response.status_code, response.request, response.url, response.raw = status, request, request.url, io.BytesIO()
    response.headers.update(headers)
    return response
