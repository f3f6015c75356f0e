"""Decides the outcome of an HTTP status, an SMTP code or an exception. No text of an exception is used: it can quote the URL."""

import smtplib
import socket
import ssl
from typing import NamedTuple

import requests
from urllib3.exceptions import ConnectTimeoutError, InvalidHeader, NewConnectionError, ProtocolError
from urllib3.util import Retry

from compose.serve.notify.service import NotSent, SendOutcome
from telemetry.apis.answer_time import causes_of


class _Meaning(NamedTuple):
    """What a code says about a message. In *reason*, `{}` stands for the code."""

    outcome: SendOutcome
    reason: str = "it answers with {}"
    if_repeated: SendOutcome | None = None
    if_redirects_accepted: SendOutcome | None = None


_CHECK_LOGIN = "check the user and the password or token in the URL"
_USE_FINAL_ADDRESS = "use the final address (for HTTPS, add an s to the scheme, as in ntfys://)"

_UNAVAILABLE = _Meaning(SendOutcome.TRY_AGAIN)
_FAULTY = _Meaning(SendOutcome.TRY_AGAIN, if_repeated=SendOutcome.REFUSED)
"""An error that usually passes. A service that cannot process one text gives it too."""
_NO_LOGIN = _Meaning(SendOutcome.TRY_AGAIN, "it refuses the login ({}); " + _CHECK_LOGIN)
_SEE_RESULT = _Meaning(
    SendOutcome.UNCONFIRMED,
    "it redirects the request ({}). If the message has arrived, add the parameter redirect=yes to the URL. If not, "
    + _USE_FINAL_ADDRESS,
    if_redirects_accepted=SendOutcome.DELIVERED,
)
"""A webhook points to its result in the same way as a proxy points to its login page."""

_HTTP, _SMTP = "HTTP status", "SMTP code"
_SMTP_TOO_LARGE = 552
_CODES = (
    (_HTTP, range(200, 300), _Meaning(SendOutcome.DELIVERED)),
    (_HTTP, (302, 303), _SEE_RESULT),
    (_HTTP, range(300, 400), _Meaning(SendOutcome.TRY_AGAIN, "it redirects the request ({}); " + _USE_FINAL_ADDRESS)),
    (_HTTP, (401,), _NO_LOGIN),
    # A web application firewall also answers 403, for the content.
    (_HTTP, (403,), _Meaning(SendOutcome.REFUSED, "it refuses the login or the message ({}); " + _CHECK_LOGIN)),
    (_HTTP, (407,), _Meaning(SendOutcome.TRY_AGAIN, "the proxy refuses the login ({})")),
    (_HTTP, (404, 405, 408, 410, 421, 425, 429, 502, 503), _UNAVAILABLE),
    (_HTTP, (409, 423, 424), _FAULTY),
    (_HTTP, range(400, 500), _Meaning(SendOutcome.REFUSED)),
    # A proxy has passed the request on, and got no answer. 524 is Cloudflare's code for that.
    (_HTTP, (504, 524), _Meaning(SendOutcome.UNCONFIRMED)),
    (_HTTP, range(500, 600), _FAULTY),
    (_SMTP, (421,), _Meaning(SendOutcome.TRY_AGAIN, "the mail server is not available ({})")),
    (_SMTP, range(400, 500), _FAULTY),
    (_SMTP, (530, 534, 535, 538), _NO_LOGIN),  # RFC 4954, section 6
    (_SMTP, range(500, 600), _Meaning(SendOutcome.REFUSED, "it refuses the message ({})")),
)
"""The first row that has a code applies."""

_REFUSED_BEFORE_THE_TEXT: dict[type[OSError], str] = {
    smtplib.SMTPAuthenticationError: _NO_LOGIN.reason,
    smtplib.SMTPSenderRefused: "it refuses the sender ({})",
    smtplib.SMTPRecipientsRefused: "it refuses the recipient ({})",
}
_DROPPED = (
    ProtocolError,
    ConnectionResetError,
    ConnectionAbortedError,
    BrokenPipeError,
    requests.exceptions.ChunkedEncodingError,
    smtplib.SMTPServerDisconnected,
)


def unexplained(reason: str = "it did not accept the message") -> NotSent:
    """Return a failure that has no code."""
    return NotSent(reason, _FAULTY.outcome, if_repeated=_FAULTY.if_repeated)


def failure_of_answer(answer: requests.Response, *, accepts_redirects: bool) -> NotSent | None:
    """Return what an HTTP *answer* means, or None if it confirms the request."""
    meaning = _meaning_of(_HTTP, answer.status_code)
    outcome = meaning.outcome
    if accepts_redirects and meaning.if_redirects_accepted:
        outcome = meaning.if_redirects_accepted
    if outcome is SendOutcome.DELIVERED:
        return None
    reason = meaning.reason.format(f"{_HTTP} {answer.status_code}")
    wait_seconds = _retry_after(answer)
    if wait_seconds and outcome is SendOutcome.REFUSED:  # The header says that the refusal is temporary.
        return NotSent(reason, SendOutcome.TRY_AGAIN, if_repeated=outcome, wait_seconds=wait_seconds)
    return NotSent(reason, outcome, if_repeated=meaning.if_repeated, wait_seconds=wait_seconds)


def failure_of_error(error: BaseException, *, may_be_sent: bool) -> NotSent:
    """Return what an exception of `requests`, of `smtplib` or of a socket means.

    The libraries raise the same exceptions before and after they send the text. *may_be_sent* tells those apart.
    """
    if isinstance(error, requests.TooManyRedirects):
        return NotSent("it redirects the request in a loop; use the final address", SendOutcome.TRY_AGAIN)
    if isinstance(error, smtplib.SMTPException) and not isinstance(error, smtplib.SMTPServerDisconnected):
        return _of_mail_server(error)
    return _of_connection(error, may_be_sent=may_be_sent)


def _meaning_of(protocol: str, code: int) -> _Meaning:
    return next((meaning for name, codes, meaning in _CODES if name == protocol and code in codes), _FAULTY)


def _retry_after(answer: requests.Response) -> float:
    """Return the seconds that the header Retry-After asks for; 0 if it is missing or invalid."""
    try:
        return Retry().parse_retry_after(answer.headers.get("Retry-After", ""))
    except InvalidHeader, ValueError, OverflowError:
        return 0.0


def _of_mail_server(error: smtplib.SMTPException) -> NotSent:
    if isinstance(error, smtplib.SMTPRecipientsRefused):
        code = min((each for each, _ in error.recipients.values()), default=0)
    elif isinstance(error, smtplib.SMTPResponseException):
        code = error.smtp_code
    else:
        return NotSent(
            "it does not offer TLS, or no login (for plain SMTP, write mailto:// without a user and a password)",
            SendOutcome.TRY_AGAIN,
        )
    meaning = _meaning_of(_SMTP, code)
    # Before the command DATA, a server knows only the size of the text.
    is_about_the_text = isinstance(error, smtplib.SMTPDataError) or code == _SMTP_TOO_LARGE
    if SendOutcome.REFUSED in {meaning.outcome, meaning.if_repeated} and not is_about_the_text:
        reason = _REFUSED_BEFORE_THE_TEXT.get(type(error), "it refuses the connection ({})")
        meaning = _Meaning(SendOutcome.TRY_AGAIN, reason)
    return NotSent(meaning.reason.format(f"{_SMTP} {code}"), meaning.outcome, if_repeated=meaning.if_repeated)


def _of_connection(error: BaseException, *, may_be_sent: bool) -> NotSent:
    causes = [error, *causes_of(error)]

    def has(*kinds: type[BaseException]) -> bool:
        return any(isinstance(cause, kinds) for cause in causes)

    if has(ssl.SSLCertVerificationError):
        return NotSent("its TLS certificate is not accepted", SendOutcome.TRY_AGAIN)
    if has(ssl.SSLError, requests.exceptions.SSLError):
        return NotSent(
            "TLS fails (for plain HTTP, drop the last s of the scheme, as in ntfy://)", SendOutcome.TRY_AGAIN
        )
    if has(socket.gaierror):
        return NotSent("its host name is not found", SendOutcome.TRY_AGAIN)
    has_connected = not has(requests.ConnectTimeout, ConnectTimeoutError, NewConnectionError)
    silence = SendOutcome.UNCONFIRMED if may_be_sent and has_connected else SendOutcome.TRY_AGAIN
    if has(TimeoutError, requests.Timeout):
        return NotSent("it does not answer in time", silence)
    if has(*_DROPPED):
        return NotSent("it closes the connection without an answer", silence)
    if isinstance(error, ValueError):
        return unexplained()
    return NotSent("it cannot be reached", SendOutcome.TRY_AGAIN)
