"""Watches the connections of one attempt to notify. Apprise reports only whether a plugin thinks that it has succeeded.

Its plugins call `requests.post`, and take no session. So this module wraps `requests.Session.request`. The wrapper
changes nothing outside an attempt, or in another thread.
"""

import functools
import logging
import sys
from collections.abc import Callable
from contextvars import ContextVar
from dataclasses import dataclass
from http import HTTPStatus
from typing import Any
from urllib.parse import urlsplit

import requests

from compose.serve.notify.failures import failure_of_error, failure_of_status, unexplained
from compose.serve.notify.service import NotSent, SendFailure
from telemetry.apis.answer_time import use_in
from telemetry.apis.redirects import LossyRedirect, refuse_lossy_redirect


@dataclass(slots=True)
class _Attempt:
    earlier_error: BaseException | None
    """The exception that the caller was handling when the attempt began."""
    complete: Callable[[dict[str, Any]], None] | None
    failure: NotSent | None = None
    """The last one, because a plugin may recover from an earlier failure."""
    redirect: NotSent | None = None
    """It fails the attempt even if the plugin reports success."""


_CURRENT: ContextVar[_Attempt | None] = ContextVar("attempt", default=None)
_plain_request = requests.Session.request


def attempt(send: Callable[[], bool], complete: Callable[[dict[str, Any]], None] | None = None) -> None:
    """Call *send*, which returns whether the service has taken the message. Raises NotSent.

    *complete* may change the keyword arguments of each request.
    """
    current = _Attempt(earlier_error=sys.exception(), complete=complete)
    token = _CURRENT.set(current)
    try:
        is_taken = send()
    except Exception as error:  # noqa: BLE001
        is_taken = False
        current.failure = current.failure or NotSent(f"Apprise failed with {type(error).__name__}", SendFailure.REFUSED)
    finally:
        _CURRENT.reset(token)
    if current.redirect or not is_taken:
        raise current.redirect or current.failure or unexplained()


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
        current.redirect = failure_of_error(error)
        raise
    except OSError as error:
        current.failure = failure_of_error(error)
        raise
    if answer.is_redirect:  # The plugin follows no redirect.
        current.redirect = failure_of_status(answer.status_code)
    elif answer.status_code >= HTTPStatus.BAD_REQUEST:
        current.failure = failure_of_status(answer.status_code)
    return answer


def _note_logged_error(_record: logging.LogRecord) -> bool:
    """Note the error of a plugin that does not use HTTP, such as e-mail. It logs while it handles the exception.

    Apprise's own capture of the log can miss a line while another thread notifies. A filter sees every line.
    """
    current, error = _CURRENT.get(), sys.exception()
    if current is None or error is current.earlier_error or isinstance(error, requests.RequestException):
        return True
    if isinstance(error, OSError) and error.filename is None:  # Apprise also logs the errors of its files.
        current.failure = failure_of_error(error)
    return True


requests.Session.request = _request  # type: ignore[method-assign,assignment]
logging.getLogger("apprise").addFilter(_note_logged_error)
logging.getLogger("apprise").setLevel(logging.DEBUG)
