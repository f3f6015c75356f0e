"""The functions of job files that take a regular expression. Source: the function reference of Nomad's HCL2."""

from collections.abc import Iterator
from functools import partial

from agent.hcl.functions import MAX_TEXT_CHARACTERS, Function, Value, to_text
from agent.shared.patterns import Matcher, PatternError


def pattern_function(name: str, matcher: Matcher) -> Function | None:
    """Return the function *name*, or None. All calls of one file share *matcher*, which limits their work."""
    match name:
        case "regex":
            return Function(partial(_first, matcher), 2, 2)
        case "regexall":
            return Function(lambda pattern, text: list(_matches(matcher, pattern, text)), 2, 2)
        case "regex_replace":
            return Function(partial(_replace, matcher), 3, 3)
        case _:
            return None


def _first(matcher: Matcher, pattern: Value, text: Value) -> Value:
    for found in _matches(matcher, pattern, text):
        return found
    raise PatternError(to_text(pattern), "matches no part of the string; regexall() allows that")


def _matches(matcher: Matcher, pattern: Value, text: Value) -> Iterator[Value]:
    """Yield each match: a string without groups, a list of unnamed groups, or an object of named ones."""
    names = matcher.groups(to_text(pattern))
    if any(names) and not all(names):
        raise PatternError(to_text(pattern), "mixes named and unnamed groups; name all, or write (?:…) for the others")
    for whole, *groups in matcher.find(to_text(pattern), to_text(text)):
        yield dict(zip(names, groups, strict=True)) if any(names) else list[Value](groups) or whole


def _replace(matcher: Matcher, text: Value, pattern: Value, new: Value) -> Value:
    return matcher.replace(to_text(pattern), to_text(text), to_text(new), MAX_TEXT_CHARACTERS)
