"""What `outrider silence` and `serve --notify` say to each other. Times are Unix seconds."""

import hmac
from enum import Enum

import msgspec

PATH = "/silences"
KEY_FILE = "local.key"
"""In the state folder. Reading it proves that a caller is local. An address does not, because a proxy is local too."""
PROOF = "proof"
PROOF_SECONDS = 300.0


class SilenceAction(Enum):
    """What a request asks for."""

    ADD = "add"
    LIST = "list"
    END = "end"


class SilenceOffer(msgspec.Struct, frozen=True):
    """The answer to a GET. Only a `serve` that keeps silences sends it."""

    key_file: str


class SilenceRequest(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The body of a POST. Without *name* and *job*, a new silence is about the whole *region*."""

    action: SilenceAction
    at: float
    cluster: str = ""
    region: str = ""
    name: str = ""
    job: tuple[str, str] | None = None
    is_pattern: bool = False
    """Whether the ID in *job* is a pattern."""
    with_risk: bool = False
    seconds: float = 0.0
    comment: str = ""
    created_by: str = ""
    id: str = ""


class ListedSilence(msgspec.Struct, frozen=True, kw_only=True):
    """An active silence. *subject* is in words, such as "job shop/db"."""

    id: str
    subject: str
    ends_at: float
    created_by: str
    comment: str


class SilenceAnswer(msgspec.Struct, frozen=True, kw_only=True):
    """The silences that were added, listed or ended."""

    silences: list[ListedSilence]
    notes: list[str] = []


def proof_of(body: bytes, key: bytes) -> str:
    """Return the proof that the sender of *body* has the *key*. It is valid for no other request."""
    return hmac.digest(key, body, "sha256").hex()
