"""Turns an HTTP status or an exception into a `NotSent`. An exception's text can quote the URL, so none is used."""

import smtplib
import socket
import ssl
from collections.abc import Sequence
from http import HTTPStatus
from traceback import walk_tb

import requests
from urllib3.exceptions import ProtocolError

from compose.serve.notify.service import NotSent, SendFailure
from telemetry.apis.answer_time import causes_of
from telemetry.apis.redirects import LossyRedirect

_CHECK_LOGIN = "check the password or token in the URL"
_UNAVAILABLE_STATUSES = {
    HTTPStatus.NOT_FOUND,
    HTTPStatus.REQUEST_TIMEOUT,
    HTTPStatus.TOO_MANY_REQUESTS,
    HTTPStatus.BAD_GATEWAY,
    HTTPStatus.SERVICE_UNAVAILABLE,
}
_SMTP_LOGIN_CODES = {530, 534, 535, 538}
"""Source: RFC 4954, section 6."""
_SMTP_CLOSING = 421
_DROPPED = (
    ProtocolError,
    ConnectionResetError,
    ConnectionAbortedError,
    BrokenPipeError,
    requests.exceptions.ChunkedEncodingError,
    smtplib.SMTPServerDisconnected,
)


def unexplained() -> NotSent:
    """Return the failure for which no reason is known."""
    return NotSent("it did not accept the message", SendFailure.REFUSED)


def failure_of_status(status: int) -> NotSent:
    """Return what the HTTP *status* of an unsuccessful request means."""
    if status < HTTPStatus.BAD_REQUEST:
        return failure_of_error(LossyRedirect(status))
    if status == HTTPStatus.UNAUTHORIZED:
        return NotSent(f"it refuses the login (HTTP status 401); {_CHECK_LOGIN}", SendFailure.UNAVAILABLE)
    if status == HTTPStatus.PROXY_AUTHENTICATION_REQUIRED:
        return NotSent("the proxy refuses the login (HTTP status 407)", SendFailure.UNAVAILABLE)
    if status == HTTPStatus.FORBIDDEN:
        # A web application firewall also answers 403, for the content.
        return NotSent(f"it refuses the login or the message (HTTP status 403); {_CHECK_LOGIN}", SendFailure.REFUSED)
    reason = f"it answers with HTTP status {status}"
    if status == HTTPStatus.GATEWAY_TIMEOUT:
        return NotSent(reason, SendFailure.UNANSWERED)
    return NotSent(reason, SendFailure.UNAVAILABLE if status in _UNAVAILABLE_STATUSES else SendFailure.REFUSED)


def failure_of_error(error: BaseException) -> NotSent:
    """Return what an exception of `requests`, of `smtplib` or of a socket means."""
    if isinstance(error, LossyRedirect):
        return NotSent(f"it {error} (for HTTPS, add an s to the scheme, as in ntfys://)", SendFailure.UNAVAILABLE)
    if isinstance(error, requests.TooManyRedirects):
        return NotSent("it redirects the request in a loop; use the final address", SendFailure.UNAVAILABLE)
    if isinstance(error, smtplib.SMTPException) and not isinstance(error, smtplib.SMTPServerDisconnected):
        return _of_mail_server(error)
    return _of_connection(error)


def _of_mail_server(error: smtplib.SMTPException) -> NotSent:
    code = getattr(error, "smtp_code", 0)
    if isinstance(error, smtplib.SMTPRecipientsRefused):
        code = min((each for each, _ in error.recipients.values()), default=0)
    detail = f" (SMTP code {code})" if code > 0 else ""
    functions = _functions_of([error])
    if code == _SMTP_CLOSING:
        return NotSent(f"the mail server is not available{detail}", SendFailure.UNAVAILABLE)
    if code in _SMTP_LOGIN_CODES or isinstance(error, smtplib.SMTPAuthenticationError) or "login" in functions:
        return NotSent(
            f"it refuses the login{detail}; check the user and the password in the URL", SendFailure.UNAVAILABLE
        )
    if "starttls" in functions:
        return NotSent("it does not offer TLS (for plain SMTP, write mailto://)", SendFailure.UNAVAILABLE)
    if isinstance(error, smtplib.SMTPConnectError | smtplib.SMTPHeloError):
        return NotSent(f"it refuses the connection{detail}", SendFailure.UNAVAILABLE)
    if isinstance(error, smtplib.SMTPRecipientsRefused):
        return NotSent(f"it refuses the recipient{detail}", SendFailure.REFUSED)
    if isinstance(error, smtplib.SMTPSenderRefused):
        return NotSent(f"it refuses the sender{detail}", SendFailure.REFUSED)
    return NotSent(f"it refuses the message{detail}", SendFailure.REFUSED)


def _of_connection(error: BaseException) -> NotSent:
    causes = [error, *causes_of(error)]

    def has(*kinds: type[BaseException]) -> bool:
        return any(isinstance(cause, kinds) for cause in causes)

    if has(ssl.SSLCertVerificationError):
        return NotSent("its TLS certificate is not accepted", SendFailure.UNAVAILABLE)
    if has(ssl.SSLError, requests.exceptions.SSLError):
        return NotSent(
            "TLS fails (for plain HTTP, drop the last s of the scheme, as in ntfy://)", SendFailure.UNAVAILABLE
        )
    if has(socket.gaierror):
        return NotSent("its host name is not found", SendFailure.UNAVAILABLE)
    silence = SendFailure.UNANSWERED if _was_sent(causes) else SendFailure.UNAVAILABLE
    if has(TimeoutError, requests.Timeout):
        return NotSent("it does not answer in time", silence)
    if has(*_DROPPED):
        return NotSent("it closes the connection without an answer", silence)
    if isinstance(error, ValueError):
        return unexplained()
    return NotSent("it cannot be reached", SendFailure.UNAVAILABLE)


def _was_sent(causes: Sequence[BaseException]) -> bool:
    """The libraries raise the same exceptions before and after the message, so only the traceback shows the step."""
    functions = _functions_of(causes)
    if isinstance(causes[0], smtplib.SMTPException):
        return "data" in functions
    is_connecting = not functions.isdisjoint({"connect", "create_connection", "do_handshake"})
    return not is_connecting and not isinstance(causes[0], requests.ConnectTimeout)


def _functions_of(errors: Sequence[BaseException]) -> set[str]:
    return {frame.f_code.co_name for error in errors for frame, _ in walk_tb(error.__traceback__)}
