"""Runs the regular expressions of Prometheus and Alertmanager. They are in Go's syntax, which is that of RE2."""

from typing import Any

lazy import re2  # It costs 3 MB, and `serve --notify` seldom needs it.


class InvalidPattern(ValueError):
    """A regular expression cannot be compiled. The message has the pattern and the remedy."""


def go_pattern(pattern: str) -> Any:
    """Return the compiled *pattern*, which has the methods of `re.Pattern`. Raises InvalidPattern."""
    options = re2.Options()
    options.log_errors = False
    try:
        return re2.compile(_as_utf8(pattern), options)
    except re2.error as error:
        problem = error.args[0].decode(errors="replace").partition(":")[0]
        raise InvalidPattern(
            f"the pattern {pattern!r} cannot be read ({problem}); write it in RE2's syntax, which has no lookaround and"
            " no backreferences"
        ) from None


def matches_whole(pattern: str, text: str) -> bool:
    """Return whether *pattern* matches all of *text*, as a label matcher does. Raises InvalidPattern."""
    return go_pattern(pattern).fullmatch(_as_utf8(text)) is not None


def _as_utf8(text: str) -> str:
    """RE2 takes only valid UTF-8, and an argument of a command can have any bytes."""
    return text.encode(errors="replace").decode()
