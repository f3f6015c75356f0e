"""Evaluates the `filter` parameter of list endpoints. Pure.

    Status == "running" and ("dc1" in Datacenters or Meta.team != ops) and not Stop

A field is named as the list's JSON names it, members of maps after a dot or in brackets. `matches` takes a regular
expression in RE2's syntax.
Source: github.com/hashicorp/go-bexpr; Nomad's API, "Filtering".
"""

import re
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from agent.errors import RequestRefused
from agent.shared.patterns import Matcher, PatternError

TEXT_MAX = 2000
DEPTH_MAX = 50
_WORK_PER_ITEM = 3000
"""The pattern work budget that each item adds, so that a long list can be searched with a simple pattern."""

Keeps = Callable[[Mapping[str, Any]], bool]
"""A predicate on an item's plain data."""

_TOKEN = re.compile(
    r"""\s*(?:
      (?P<text>"(?:[^"\\]|\\.)*"|`[^`]*`)
    | (?P<mark>==|!=|[()])
    | (?P<word>[^\s()"`=!\[]+(?:\["[^"]*"\][^\s()"`=!\[]*)*)
    )""",
    re.VERBOSE,
)
_KEYWORDS = frozenset({"and", "or", "not", "in", "contains", "is", "empty", "matches"})
_STEP = re.compile(r'\["([^"]*)"\]|\.?([^.\[]+)')


def keeps(text: str) -> Keeps:
    """Compile the expression *text* to a predicate; raises RequestRefused with the position of a syntax error."""
    if len(text) > TEXT_MAX:
        raise RequestRefused(f"the filter is longer than {TEXT_MAX} characters", 400)
    matcher = Matcher()
    parser = _Parser(text, matcher)
    found = parser.either(0)
    if parser.peek():
        raise parser.expected("and, or, or the end")

    def kept(item: Mapping[str, Any]) -> bool:
        matcher.work += _WORK_PER_ITEM
        return found(item)

    return kept


class _Parser:
    """Parses from left to right. `not` binds tightest, then `and`, then `or`."""

    def __init__(self, text: str, matcher: Matcher) -> None:
        self._matcher = matcher
        self._tokens = list(_tokens(text))
        self._at = 0

    def peek(self) -> str:
        """Return the next token, "" at the end."""
        return self._tokens[self._at] if self._at < len(self._tokens) else ""

    def expected(self, what: str) -> RequestRefused:
        """Return the error at the next token."""
        return RequestRefused(f"filter: found {self.peek() or 'the end'}, expected {what}", 400)

    def either(self, depth: int) -> Keeps:
        """Read terms between `or`."""
        parts = [self._both(depth)]
        while self._take("or"):
            parts.append(self._both(depth))
        return parts[0] if len(parts) == 1 else lambda item: any(part(item) for part in parts)

    def _both(self, depth: int) -> Keeps:
        parts = [self._negation_or_term(depth)]
        while self._take("and"):
            parts.append(self._negation_or_term(depth))
        return parts[0] if len(parts) == 1 else lambda item: all(part(item) for part in parts)

    def _negation_or_term(self, depth: int) -> Keeps:
        if depth > DEPTH_MAX:
            raise RequestRefused("filter: nested too deeply", 400)
        if self._take("not"):
            inner = self._negation_or_term(depth + 1)
            return lambda item: not inner(item)
        if self._take("("):
            inner = self.either(depth + 1)
            if not self._take(")"):
                raise self.expected(")")
            return inner
        return self._comparison()

    def _comparison(self) -> Keeps:
        left = self._operand()
        if self._take("is"):
            wanted = not self._take("not")
            if not self._take("empty") and not self._take("nil"):
                raise self.expected("empty")
            return lambda item: (not _value(item, left)) is wanted
        negated = self._take("not")
        if self._take("in"):
            right = self._operand()
            return lambda item: _holds(_value(item, right), _plain(left)) is not negated
        if self._take("contains"):
            right = self._operand()
            return lambda item: _holds(_value(item, left), _plain(right)) is not negated
        for mark in ("==", "!="):
            if not negated and self._take(mark):
                equal, text = mark == "==", _plain(self._operand())
                return lambda item: (_text(_value(item, left)) == text) is equal
        if self._take("matches"):
            pattern = _pattern(self._operand())
            self._matches(pattern, "", left)  # An invalid pattern is refused even if the list is empty.
            return lambda item: self._matches(pattern, _value(item, left), left) is not negated
        if negated or self.peek() not in {"", "and", "or", ")"}:
            raise self.expected("==, !=, in, contains, matches or is")
        return lambda item: _value(item, left) is True

    def _matches(self, pattern: str, value: Any, selector: str) -> bool:
        if not isinstance(value, str | None):
            raise RequestRefused(f"filter: matches needs a text, and {selector} is not one; use == or contains", 400)
        try:
            return value is not None and self._matcher.matches(pattern, value)
        except PatternError as error:
            raise RequestRefused(f"filter: {error}", 400) from None

    def _operand(self) -> str:
        token = self.peek()
        if not token or token in _KEYWORDS or token in {"(", ")", "==", "!="}:
            raise self.expected("a field or a value")
        self._at += 1
        return token

    def _take(self, token: str) -> bool:
        if self.peek() != token:
            return False
        self._at += 1
        return True


def _tokens(text: str) -> Sequence[str]:
    found, at = [], 0
    while text[at:].strip():
        matched = _TOKEN.match(text, at)
        if matched is None:
            raise RequestRefused(f"filter: cannot read {text[at:].strip()[:20]!r}", 400)
        found.append(matched[matched.lastgroup or 0])
        at = matched.end()
    return found


def _plain(token: str) -> str:
    """Return a token's value, without quotes."""
    if token[0] == '"':
        return re.sub(r"\\(.)", r"\1", token[1:-1])
    return token[1:-1] if token[0] == "`" else token


def _pattern(token: str) -> str:
    r"""Like `_plain`, but "\d" keeps its backslash: without it the pattern would silently mean something else."""
    return re.sub(r'\\([\\"])', r"\1", token[1:-1]) if token[0] == '"' else _plain(token)


def _value(item: Mapping[str, Any], selector: str) -> Any:
    """Return what *selector* names in *item*; None for a member that a map does not have.

    Raises RequestRefused for a field that no such item has.
    """
    value: Any = item
    for number, (quoted, name) in enumerate(_STEP.findall(_plain(selector))):
        key = quoted or name
        if number == 0 and key not in item:
            raise RequestRefused(f'filter: there is no field "{key}"; there are {", ".join(sorted(item))}', 400)
        value = value.get(key) if isinstance(value, dict) else None
    return value


def _holds(value: Any, wanted: str) -> bool:
    """Return whether a list contains an item, a map contains a key, or a string contains a substring."""
    if isinstance(value, str):
        return wanted in value
    return wanted in {_text(member) for member in value} if isinstance(value, list | dict) else False


def _text(value: Any) -> str:
    return "" if value is None else str(value).lower() if isinstance(value, bool) else str(value)
