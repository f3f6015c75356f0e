"""Errors as in Nomad's API: a status and one line of text/plain.

Source: Nomad, command/agent/http.go (wrap); bodies recorded from Nomad 2.0.5.
"""

from aiohttp import web

from agent.errors import (
    NoClusterLeader,
    NotLeader,
    OutriderError,
    Overloaded,
    RequestRefused,
    UnknownOutcome,
    Unreachable,
)
from agent.http.reply import Reply, text_reply

INVALID_METHOD = "Invalid method"
_UUID_CHARACTERS = 36


def failure_reply(error: OutriderError) -> Reply:
    """Return the answer for *error*."""
    match error:
        case RequestRefused():
            return text_reply(str(error), error.status)
        case NoClusterLeader():
            return text_reply(str(error), 500)
        case NotLeader():
            return text_reply(str(NoClusterLeader()), 500)
        case Unreachable():
            return text_reply(f"rpc error: failed to get conn: {error}", 500)
        case Overloaded():
            return text_reply(str(error), 429)
        case UnknownOutcome():
            # Nomad sends only the first half, which looks like a failed write. A retry could then apply the write
            # twice.
            return text_reply(f"{error}: the outcome is not known, and it may still be carried out", 500)
        case _:
            return text_reply(str(error), 500)


def id_in_path(request: web.Request, kind: str) -> str:
    """Return the "node", "alloc" or "eval" id in the path; refuses a malformed id."""
    text = request.match_info[f"{kind}_id"]
    require_uuid(kind, text)
    return text


def require_uuid(kind: str, text: str) -> None:
    """Refuse an id that no *kind* ("node", "alloc", "eval") can have."""
    if len(text) != _UUID_CHARACTERS:
        raise RequestRefused(f"{kind} lookup failed: index error: UUID must be 36 characters", 500)
