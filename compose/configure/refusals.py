"""What to do about a bad answer of a Nomad: one sentence with the place, what was said, and the remedy; pure."""

import re
from http import HTTPStatus

from telemetry.nomad_api import ApiError, ApiFailure, ApiMalformed

_SHOWN_MAX = 120
_OF_UNREACHABLE = (
    ("certificate is not valid for", "say which name it has with --tls-server-name, such as server.REGION.nomad"),
    ("failed to verify certificate", "name the file of the CA that signed it with --ca-cert"),
    ("CERTIFICATE_REQUIRED", "show one with --client-cert and --client-key"),
    ("no client certificate was shown", "show one with --client-cert and --client-key"),
    ("WRONG_VERSION_NUMBER", "it speaks no TLS: write http://"),
    ("RECORD_LAYER_FAILURE", "it speaks no TLS: write http://"),
    ("invalid path", "name files that are there with --ca-cert, --client-cert and --client-key"),
    ("EOF", "if it speaks TLS, write https://"),
    ("reset by peer", "if it speaks TLS, write https://"),
)
"""What stands in the reason, and the remedy; the first that is there counts."""
_OF_STATUS = {
    HTTPStatus.UNAUTHORIZED: "something in front of Nomad asks for a login; set NOMAD_HTTP_AUTH=USER:PASSWORD, or name the agent itself",
    HTTPStatus.FORBIDDEN: "give a token with agent:read and node:read with --token or NOMAD_TOKEN",
    HTTPStatus.NOT_FOUND: "no Nomad is there; name the HTTP address of an agent, with the path of a proxy if there is one",
}
_DENIALS = ("ACL token not found", "Permission denied")
_NOMAD_SPEAKS_TLS = "HTTP request to an HTTPS server"


def explained(place: str, error: ApiFailure) -> str:
    """Return what *error*, of a question to the URL *place*, means and what to do."""
    if isinstance(error, ApiMalformed):
        return f"{place} gives an answer that is not Nomad's; name the HTTP address of an agent, not of a proxy's page"
    if isinstance(error, ApiError):
        return f"{place} refuses with {error.status} ({_shown(error.body)}); {_remedy(error)}"
    reason = str(error).partition('": ')[2] or str(error)
    remedy = next((remedy for sign, remedy in _OF_UNREACHABLE if sign in reason), "is a Nomad agent running there?")
    return f"{place} cannot be asked ({_shown(reason.rpartition(': connect: ')[2])}); {remedy}"


def is_denied(error: ApiFailure) -> bool:
    """Return whether Nomad refused the token. Older versions answer 500 when another region did."""
    return isinstance(error, ApiError) and (
        error.status == HTTPStatus.FORBIDDEN or any(each in error.body for each in _DENIALS)
    )


def _remedy(error: ApiError) -> str:
    if _NOMAD_SPEAKS_TLS in error.body:
        return "it speaks TLS: write https://"
    if HTTPStatus.MULTIPLE_CHOICES <= error.status < HTTPStatus.BAD_REQUEST:
        return "something in front of Nomad leads elsewhere; name the agent itself"
    known = {int(status): remedy for status, remedy in _OF_STATUS.items()}
    return known.get(error.status, "look at the log of that agent")


def _shown(text: str) -> str:
    """Return the beginning of *text* on one line, and of a page of HTML only what it is."""
    if re.match(r"\s*<(?:!doctype|html)", text, re.IGNORECASE):
        return "a page of HTML"
    line = " ".join(text.split())
    return line if len(line) <= _SHOWN_MAX else f"{line[:_SHOWN_MAX]}…"
