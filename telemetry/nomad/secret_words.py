"""Cuts a line of a task's stderr after a word for a secret. A secret can consist of ordinary words. Pure."""

import re

from telemetry.nomad.quoting import GAP

_LONG_WORDS = (
    r"passwor[dt]|passwd|pass ?(?:phrase|code)|secret|token(?!i[sz])|credential|(?:api|access|private|license)key"
    r"|authorization|kennwort|wachtwoord|mot de passe|contraseña|hasło"
)
"""These count anywhere in a name, as in PGPASSWORD."""
_SHORT_WORDS = r"pass|pwd?|psk|key|pin|otp|bearer|creds|cookie|senha"
"""These count only as a whole part of a name, as in DB_PASS and apiKey, but not in "bypass" or "keyboard"."""
_SECRET_WORD = re.compile(
    rf"(?:(?i:{_LONG_WORDS})"
    rf"|(?:(?<![A-Za-z])|(?<=[a-z])(?=[A-Z]))(?!KeyError)(?i:(?:{_SHORT_WORDS})s?)(?![a-z])(?!(?<=[A-Z])[A-Z]))"
    r"""\w*['"]?"""
)
"""It ends with the name that has the word, and with the quote that closes the name."""
_FIXED_TEXT = re.compile(
    r":? (?:authentication failed|is not set|must be set|is required|is missing|unbound variable|has expired|not found)\b",
    re.IGNORECASE,
)
"""How programs go on after such a word, if no value follows."""


def has_secret_word(text: str) -> bool:
    """Return whether *text* has a word for a secret."""
    return _SECRET_WORD.search(text) is not None


def up_to_secret(line: str) -> str:
    """Return *line* with a gap in place of all that follows its first word for a secret."""
    word = _SECRET_WORD.search(line)
    if word is None:
        return line
    fixed = _FIXED_TEXT.match(line, word.end())
    end = fixed.end() if fixed else word.end()
    return f"{line[:end]} {GAP}" if line[end:].strip(" .:") else line
