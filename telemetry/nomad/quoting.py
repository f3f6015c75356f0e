"""Reduces a message of Nomad to its plain words, so that it can be compared and shown without a token. Pure.

A message can have a URL with a password, a rendered value, or an ID. Everything that is quoted, or is not an ordinary
word, is left out.
"""

import errno
import os
import re
from collections.abc import Collection

LETTERS_MAX = 110
_READ_MAX = 2_000
_WORDS_LEAST = 2
_GAP = "..."
_QUOTED = re.compile(r""""(?:[^"\\]|\\.)*"?|`[^`]*`?|(?<!\w)'[^']*'?|\[[^\]]*\]|<[^>]*>|\{.*\}""", re.DOTALL)
_WORD = re.compile(r"[A-Za-z][a-z]{0,15}(?:-[a-z]{1,10}|'t)?|[A-Z]{2,5}|[345]\d\d|x509|i/o")
_BEFORE_SECRET = re.compile(r"(?i)pass\w*|token|secret|key|bearer|basic|credentials?|value")
_GAPS = re.compile(r"\.\.\.(?:[:,]? \.\.\.)+")

SCRIPT_FAILED = "script failed"
_NO_PROGRAM = "executable file not found"
_NO_PROGRAM_OF_EXECUTOR = re.compile(r'binary "[^"]*" could not be found|not found under path')
_ROOT_ERRORS = (
    *(os.strerror(code) for code in errno.errorcode),
    SCRIPT_FAILED,
    _NO_PROGRAM,
    "bind source path does not exist",
    "certificate has expired",
    "certificate signed by unknown authority",
    "checksums did not match",
    "context deadline exceeded",
    "failed to find plugin",
    "i/o timeout",
    "no cluster leader",
    "no matching manifest",
    "no such host",
    "port is already allocated",
    "pull access denied",
    "pull rate limit",
    "unknown user",
)
_ROOT_ERROR = re.compile(
    "|".join(map(re.escape, sorted(_ROOT_ERRORS, key=len, reverse=True))) + r"|response code: [45]\d\d", re.IGNORECASE
)


def root_error(message: str) -> str:
    """Return the last well-known error in *message*, or "". It comes from a fixed list, so it reveals no value."""
    found: list[str] = _ROOT_ERROR.findall(_NO_PROGRAM_OF_EXECUTOR.sub(_NO_PROGRAM, message[-_READ_MAX:]))
    return found[-1].lower() if found else ""


def plain_words(message: str, names: Collection[str] = ()) -> str:
    """Return the end of *message*, where Go puts the root of an error; "" if too little is left. *names* are left out."""
    words = []
    previous = ""
    for token in _QUOTED.sub(_GAP, message[:_READ_MAX]).split():
        word = token.strip("().,:;")
        is_plain = _WORD.fullmatch(word) and word not in names and not _BEFORE_SECRET.fullmatch(previous)
        punctuation = token[-1] if token[-1] in ":," else ""
        words.append((word if is_plain else _GAP) + punctuation)
        previous = word
    text = _GAPS.sub(_GAP, " ".join(words)).rstrip(".:, ")
    while len(text) > LETTERS_MAX and ": " in text:
        text = text.partition(": ")[2]
    if len(text) > LETTERS_MAX:
        text = text[:LETTERS_MAX].rpartition(" ")[0]
    text = text.strip(".:, ")
    # A full stop before a space would end the cause in a notification's title.
    return text.replace(_GAP, "\N{HORIZONTAL ELLIPSIS}") if len(text.replace(_GAP, "").split()) >= _WORDS_LEAST else ""
