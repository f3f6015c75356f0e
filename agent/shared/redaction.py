"""Removes credentials from URLs: the user, the password, the query and the fragment. Pure."""

import re
from urllib.parse import unquote, unquote_plus

HIDDEN = "<redacted>"

_SCHEME = re.compile(r"(?:\w{1,16}::)?[\w+.-]{0,32}://")
_AFTER_SCHEME = re.compile(r'://[^\s"]*[^\s"\\]')
_QUERY = re.compile(r"[?#]")
_WORD = re.compile(r"[^:/?#&=@;\s]{4,}")
"""Shorter words also occur in addresses and status codes."""


def public_url(url: str) -> str:
    """Return *url* without credentials, also if it is malformed because a password contains `/`, `?` or `@`."""
    scheme = found[0] if (found := _SCHEME.match(url)) else ""
    user, at, rest = url.removeprefix(scheme).rpartition("@")
    if _QUERY.search(user):
        # The @ belongs either to the query or to a password with a question mark.
        return scheme + HIDDEN
    return f"{scheme}{HIDDEN if at else ''}{at}{_QUERY.split(rest, maxsplit=1)[0]}"


def without_credentials(text: str) -> str:
    """Return *text* with the credentials removed from every URL in it."""
    return _AFTER_SCHEME.sub(lambda found: public_url(found[0]), text)


def without_words(text: str, secrets: list[str]) -> str:
    """Return *text* without any word of *secrets*, whether it is percent-encoded or not."""
    forms = (form for each in secrets for form in (each, unquote(each), unquote_plus(each)))
    words = sorted({word for form in forms for word in _WORD.findall(form) if word in text}, key=len, reverse=True)
    return re.sub("|".join(map(re.escape, [HIDDEN, *words])), HIDDEN, text)
