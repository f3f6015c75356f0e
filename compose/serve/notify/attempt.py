"""Watches the connections of one attempt to notify. Apprise reports only whether a plugin thinks that it has succeeded.

Its plugins call `requests.post`, and take no session. So this module wraps `requests.Session.request`. The wrapper changes
nothing outside an attempt, or in another thread. Without it, pages would be lost:

- A redirect to a login page would count as delivered.
- Apprise's result has no status, so a text that the service refuses would be repeated forever, and never shortened.
- Some plugins sleep for as long as a 429 asks. Apprise's own time limit does not help: it runs all services on a few
  shared threads, which one hanging service would use up.
"""

import functools
import logging
import smtplib
import sys
import traceback
from collections.abc import Callable
from contextvars import ContextVar
from dataclasses import dataclass
from http import HTTPStatus
from typing import Any
from urllib.parse import urlsplit

import requests
from urllib3.connection import HTTPSConnection

from compose.serve.notify.failures import failure_of_answer, failure_of_error, unexplained
from compose.serve.notify.service import NotSent
from telemetry.apis.answer_time import causes_of
from telemetry.apis.redirects import LossyRedirect, refuse_lossy_redirect
from telemetry.apis.sessions import use_in


@dataclass(slots=True)
class _Attempt:
    earlier_error: BaseException | None
    """The exception that the caller was handling when the attempt began."""
    complete: Callable[[dict[str, Any]], None] | None
    accepts_redirects: bool
    failure: NotSent | None = None
    """The last one, because a plugin may recover from an earlier failure."""
    redirect: requests.Response | None = None
    """A redirect that was not followed. It decides the outcome, whatever the plugin reports."""


_CURRENT: ContextVar[_Attempt | None] = ContextVar("attempt", default=None)
_plain_request = requests.Session.request


def attempt(
    send: Callable[[], bool], complete: Callable[[dict[str, Any]], None] | None, *, accepts_redirects: bool
) -> None:
    """Call *send*, which returns whether the service has taken the message. Raises NotSent.

    *complete* may change the keyword arguments of each request.
    """
    current = _Attempt(earlier_error=sys.exception(), complete=complete, accepts_redirects=accepts_redirects)
    token = _CURRENT.set(current)
    try:
        is_taken = send()
    except Exception as error:  # noqa: BLE001
        is_taken = False
        current.failure = current.failure or unexplained(f"Apprise failed with {type(error).__name__}")
    finally:
        _CURRENT.reset(token)
    if current.redirect is not None:
        if failure := failure_of_answer(current.redirect, accepts_redirects=accepts_redirects):
            raise failure
    elif not is_taken:
        raise current.failure or unexplained()


@functools.wraps(_plain_request)
def _request(session: requests.Session, method: str, url: str, *args: Any, **options: Any) -> requests.Response:
    current = _CURRENT.get()
    if current is None:
        return _plain_request(session, method, url, *args, **options)
    use_in(session)  # It trusts the machine's CAs, and limits the time of the whole answer.
    if method.upper() == "GET" and urlsplit(url).path.startswith("/.well-known/"):
        # Such a look-up has no message, and may fail or redirect. Matrix finds its server this way.
        return _plain_request(session, method, url, *args, **options)
    if current.complete:
        current.complete(options)
    session.hooks["response"] = [refuse_lossy_redirect]
    try:
        answer = _plain_request(session, method, url, *args, **options)
    except LossyRedirect as error:
        current.redirect = error.response
        raise
    except OSError as error:
        current.failure = failure_of_error(error, may_be_sent=not _is_raised_in(error, HTTPSConnection.connect))
        raise
    if answer.is_redirect:  # The plugin follows no redirect.
        current.redirect = answer
    elif failure := failure_of_answer(answer, accepts_redirects=current.accepts_redirects):
        current.failure = failure
    if answer.status_code == HTTPStatus.TOO_MANY_REQUESTS:
        # Some plugins would sleep for as long as the answer asks, without a limit.
        raise requests.HTTPError
    return answer


def _is_raised_in(error: BaseException, function: Callable[..., object]) -> bool:
    """Return whether *error* or one of its causes has passed through *function*.

    The libraries raise the same exceptions before and after they send the text. The manual promises a retry in 5 s for
    the first case, and up to five minutes for the second.
    """
    frames = (frame for cause in causes_of(error) for frame, _ in traceback.walk_tb(cause.__traceback__))
    return any(frame.f_code is function.__code__ for frame in frames)


def _note_logged_error(_record: logging.LogRecord) -> bool:
    """Note the error of a plugin that does not use HTTP, such as e-mail. It logs while it handles the exception.

    Apprise's own capture of the log can miss a line while another thread notifies. A filter sees every line.
    """
    current, error = _CURRENT.get(), sys.exception()
    if current is None or error is current.earlier_error or isinstance(error, requests.RequestException):
        return True
    if isinstance(error, OSError) and error.filename is None:  # Apprise also logs the errors of its files.
        current.failure = failure_of_error(error, may_be_sent=_is_raised_in(error, smtplib.SMTP.data))
    return True


requests.Session.request = _request  # type: ignore[method-assign,assignment]
logging.getLogger("apprise").addFilter(_note_logged_error)
logging.getLogger("apprise").setLevel(logging.DEBUG)
