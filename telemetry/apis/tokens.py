"""Extracts a token from a file or variable: a bare token, an assignment, or the output of `acl token create`.

Error messages never include the content.
"""

import codecs
import json
import re
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from telemetry.shared.invisible import with_invisible
from telemetry.shared.saved_text import NoText, read_saved

NOMAD_NAMES = ("NOMAD_TOKEN", "X-Nomad-Token")
CONSUL_NAMES = ("CONSUL_HTTP_TOKEN", "CONSUL_TOKEN", "X-Consul-Token")
GRAFANA_NAMES = ("GRAFANA_TOKEN", "GRAFANA_SERVICE_ACCOUNT_TOKEN", "key")
"""The names under which each program's token is saved. One file may hold the tokens of several programs."""
_COMMON = ("Secret ID", "SecretID", "token", "Authorization")

TOKEN_BYTES_MAX = 64 * 1024
"""A token is a UUID, or a JWT of a few kB."""
_HIDDEN_FROM = 8
"""Minimum length of a token that is redacted. A shorter token would also match ordinary words."""

_BLANK = " \t\r\n\x0b\x0c\x1a\x85\xa0\u200b\ufeff"
_QUOTES = {'"': '"', "'": "'", "`": "`", "\u201c": "\u201d", "\u2018": "\u2019"}
_HEADER_VALUE = re.compile(r"[!-~]*")
_NAMED = re.compile(r"(?i:export +|set +|\$env:)?(?P<name>Secret ID|[\w-]+)[ \t]*[=:](?P<value>.*)")
_NOT_A_TOKEN = re.compile(r"""[$<{\['"`]|.*['"`]\Z|null\Z|[A-Z]+(_[A-Z]+)+=(?!=)""")
"""Matches common mistakes: an unexpanded variable, a placeholder, truncated JSON or quotes, or another variable."""
_SECRET = re.compile(r"[0-9a-fA-F]{8}(-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}|(glsa_|eyJ)[\w.=-]{20,}")


class TokenError(ValueError):
    """There is no usable token; the message is one sentence with the place and the remedy."""


def read_token(path: Path, names: tuple[str, ...] = NOMAD_NAMES) -> str:
    """Return the token in the file at *path*. Raises TokenError, or OSError if the file cannot be read."""
    try:
        return token_in(read_saved(path, TOKEN_BYTES_MAX), str(path), names)
    except NoText as error:
        raise TokenError(f"{path}: {error}") from None


def token_or_remedy(path: Path, remedy: str, names: tuple[str, ...] = NOMAD_NAMES) -> str:
    """Return the token in the file at *path*. Raises TokenError, with *remedy* if the file cannot be read."""
    try:
        return read_token(path, names)
    except OSError as error:
        raise TokenError(f"{shown_path(path)}: the token cannot be read: {error.strerror}; {remedy}") from None


def token_in(text: str, place: str, names: tuple[str, ...] = NOMAD_NAMES) -> str:
    """Return the token in *text*, which came from *place*. Raises TokenError."""
    lines = [line for each in text.split("\n") if (line := each.partition(" #")[0].strip(_BLANK)) and line[0] != "#"]
    wanted = {name.lower() for name in (*names, *_COMMON)}
    named = [value for name, value in _fields(text, lines) if name.lower() in wanted]
    found = {_unwrapped(each) for each in named or lines} - {""}
    if not found:
        raise TokenError(f"{place}: holds no token; put the token there")
    if len(found) > 1 and named:
        raise TokenError(f"{place}: holds {len(found)} different tokens; keep one")
    token = found.pop()
    if found or not can_be_sent(token) or _NOT_A_TOKEN.match(token):
        refusal = f"{place}: holds text that is not a token; keep only the token"
        raise TokenError(with_invisible(refusal, [("the text", token)]))
    return token


def why_not_bare(path: Path) -> str:
    """Return why *path* is not a bare token, ignoring surrounding whitespace, or "" if it is. Raises OSError."""
    with path.open("rb") as file:
        trimmed = file.read(TOKEN_BYTES_MAX).strip()
    with suppress(TokenError):
        if trimmed == token_in(trimmed.decode("latin-1"), "", (*NOMAD_NAMES, *CONSUL_NAMES)).encode():
            return ""
    if not trimmed:
        return "the file is empty"
    if b"\0" in trimmed or trimmed.startswith(codecs.BOM_UTF8):
        return "the file has a byte order mark, or is not UTF-8"
    return "the file holds more than the token"


def can_be_sent(token: str) -> bool:
    """Return whether *token* is a valid header value. HTTP libraries would leak an invalid token in their errors."""
    return _HEADER_VALUE.fullmatch(token) is not None


def without_token(text: str, token: str) -> str:
    """Return *text*, an answer of a server or proxy, with *token* hidden."""
    return text.replace(token, "<token>") if len(token) >= _HIDDEN_FROM else text


def shown_path(path: str | Path) -> str:
    """Return *path* for an error message, redacted if the user passed a token instead of a path."""
    return "<a token, not a path>" if _SECRET.fullmatch(str(path)) else str(path)


def _fields(text: str, lines: list[str]) -> Iterator[tuple[str, str]]:
    """Yield the names and values of a JSON object, or else of the *lines* that have both."""
    try:
        document = json.loads(text.strip(_BLANK))
    except ValueError, RecursionError:
        document = None
    if isinstance(document, dict):
        yield from ((name, value) for name, value in document.items() if isinstance(value, str))
    else:
        yield from ((found["name"], found["value"]) for line in lines if (found := _NAMED.match(_unquoted(line))))


def _unwrapped(value: str) -> str:
    return _unquoted(value.strip(_BLANK)).removeprefix("Bearer ").strip(_BLANK)


def _unquoted(text: str) -> str:
    return text[1:-1] if len(text) > 1 and _QUOTES.get(text[0]) == text[-1] else text
