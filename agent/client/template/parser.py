"""Parses Go's template language. Source: the documentation of Go's package text/template."""

import re
from collections import deque
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

DEPTH_MAX = 50

_TOKEN = re.compile(
    r"""(?P<text>"(?:[^"\\\n]|\\.)*"|`[^`]*`)|(?P<letter>'(?:[^'\\\n]|\\.)')|(?P<sign>:=|[=|,(])"""
    r"|(?P<number>[-+]?(?:0[xXoObB]\w+|(?:\d[\d_]*(?:\.\d*)?|\.\d+)(?:[eE][-+]?\d+)?))"
    r"|(?P<close>\)(?:\.\w+)*)|(?P<path>\$\w*(?:\.\w+)*|(?:\.\w+)+|\.)|(?P<word>\w+(?:\.\w+)*)"
)
_SPACE = re.compile(r"\s*")
_ESCAPE = re.compile(r"\\(x[0-9a-fA-F]{2}|u[0-9a-fA-F]{4}|[0-3][0-7]{2}|.)")
_ESCAPED = dict(zip('abfnrtv\\"', '\a\b\f\n\r\t\v\\"', strict=True))
_CONSTANTS = {"true": True, "false": False, "nil": None}

Tokens = deque[tuple[str, str]]


class MissingError(Exception):
    """A template needs data that has not arrived. The message, if any, names the missing object or the error."""


class TemplateError(ValueError):
    """A template cannot be parsed or rendered; the message names the line."""


@dataclass(frozen=True, slots=True)
class Operand:
    """A "constant", a "variable" ("" for the dot), a "function" or a "pipeline", and the fields that follow it."""

    kind: str
    value: Any
    fields: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Pipeline:
    """A chain of commands, each passing its result to the next, and the variables that receive the last result."""

    commands: list[list[Operand]]
    variables: tuple[str, ...] = ()
    declares: bool = True


@dataclass(slots=True)
class Action:
    """The code between two delimiters. Without a `keyword` it prints its pipeline."""

    line: int
    keyword: str
    pipeline: Pipeline
    name: str = ""
    body: list[Action | str] = field(default_factory=list)
    otherwise: list[Action | str] = field(default_factory=list)


class Parser:
    """Reads one template: `body`, the templates that it `defines`, and the `functions` that it calls with their lines."""

    def __init__(self, text: str, left: str = "{{", right: str = "}}") -> None:
        """Parse *text*; raises TemplateError."""
        self.defines: dict[str, list[Action | str]] = {}
        self.functions: dict[str, int] = {}
        self._line = 1
        self._parts = self._scan(text, left, right)
        self.body, end = self._block(0)
        if end:
            raise self._error(f"unexpected {end[0][1]}")

    def _scan(self, text: str, left: str, right: str) -> Iterator[str | Tokens]:
        at = counted = 0
        closing = re.compile(rf"(?<=\s)-{re.escape(right)}\s*|{re.escape(right)}")
        while (begin := text.find(left, at)) >= 0:
            self._line += text.count("\n", counted, begin)
            counted, inside = begin, begin + len(left)
            trims = text[inside : inside + 1] == "-" and text[inside + 1 : inside + 2].isspace()
            yield text[at:begin].rstrip() if trims else text[at:begin]
            at = _after_space(text, inside + trims)
            if is_comment := text.startswith("/*", at):
                end_of_comment = text.find("*/", at + 2)
                at = _after_space(text, end_of_comment + 2) if end_of_comment >= 0 else len(text)
            tokens: Tokens = deque()
            while (end := closing.match(text, at)) is None:
                if (token := _TOKEN.match(text, at)) is None:
                    raise self._error(
                        f"unexpected {text[at]!r}" if at < len(text) else f"{left} is not closed by {right}"
                    )
                tokens.append((token.lastgroup or "", token[0]))
                at = _after_space(text, token.end())
            at = end.end()
            if tokens or not is_comment:
                yield tokens
        yield text[at:]

    def _block(self, depth: int) -> tuple[list[Action | str], Tokens]:
        """Return everything up to an `else` or `end`, and the tokens of that closing action."""
        body: list[Action | str] = []
        for part in self._parts:
            if not isinstance(part, str) and part and part[0][1] in {"else", "end"}:
                return body, part
            body.append(part if isinstance(part, str) else self._action(part, depth + 1))
        return body, deque()

    def _action(self, tokens: Tokens, depth: int) -> Action:
        keywords = {"if", "with", "range", "define", "block", "template", "break", "continue"}
        keyword = tokens.popleft()[1] if tokens and tokens[0][1] in keywords else ""
        name = ""
        if keyword in {"define", "block", "template"}:
            if not tokens or tokens[0][0] != "text":
                raise self._error(f"{keyword} needs a name in quotes")
            name = self._unquoted(tokens.popleft()[1])
        if not tokens and keyword not in {"", "if", "with", "range"}:
            tokens.append(("word", "nil"))
        action = Action(self._line, keyword, self._pipeline(tokens, depth), name)
        if tokens:
            raise self._error("unexpected )")
        if keyword in {"if", "with", "range", "define", "block"}:
            self._branches(action, depth)
        if keyword in {"define", "block"}:
            self.defines[name] = action.body
        return action

    def _branches(self, action: Action, depth: int) -> None:
        action.body, end = self._block(depth)
        if end and end[0][1] == "else":
            end.popleft()
            if end and end[0][1] in {"if", "with"}:
                action.otherwise = [self._action(end, depth + 1)]
                return
            action.otherwise, end = self._block(depth)
        if list(end) != [("word", "end")]:
            raise TemplateError(f"line {action.line}: {action.keyword} has no end")

    def _pipeline(self, tokens: Tokens, depth: int) -> Pipeline:
        if depth > DEPTH_MAX:
            raise self._error(f"nested more than {DEPTH_MAX} deep")
        length = next((at + 1 for at in (1, 3) if at < len(tokens) and tokens[at][1] in {":=", "="}), 0)
        head = [tokens.popleft()[1] for _ in range(length if tokens and tokens[0][1].startswith("$") else 0)]
        commands: list[list[Operand]] = [[]]
        while tokens and tokens[0][0] != "close":
            if tokens[0][1] == "|":
                tokens.popleft()
                commands.append([])
            else:
                commands[-1].append(self._operand(tokens, depth))
        if not all(commands):
            raise self._error("missing value for command")
        return Pipeline(commands, tuple(head[::2]), "=" not in head)

    def _operand(self, tokens: Tokens, depth: int) -> Operand:
        kind, text = tokens.popleft()
        first, *fields = text.rstrip(".").split(".")
        match kind:
            case "text":
                return Operand("constant", self._unquoted(text))
            case "number" if len(text) < 25:
                return Operand("constant", self._number(text))
            case "letter":
                return Operand("constant", ord("'" if text[-2] == "'" else self._unquoted(text)))
            case "path":
                return Operand("variable", first, tuple(fields))
            case "word" if text in _CONSTANTS:
                return Operand("constant", _CONSTANTS[text])
            case "word":
                self.functions.setdefault(first, self._line)
                return Operand("function", first, tuple(fields))
            case _ if text == "(":
                inner = self._pipeline(tokens, depth + 1)
                if not tokens:
                    raise self._error("( is not closed")
                return Operand("pipeline", inner, tuple(tokens.popleft()[1].split(".")[1:]))
            case _:
                raise self._error(f"unexpected {text[:25]}")

    def _number(self, text: str) -> int | float:
        for base in (0, 8):  # Python refuses a leading zero, which means octal in Go.
            with suppress(ValueError):
                return int(text, base)
        with suppress(ValueError):
            return float(text)
        raise self._error(f"{text} is not a number")

    def _unquoted(self, text: str) -> str:
        def unescaped(found: re.Match[str]) -> str:
            if len(found[1]) == 1 and found[1] not in _ESCAPED:
                raise self._error(f"unknown escape {found[0]}; write a backslash twice")
            return _ESCAPED.get(found[1]) or chr(int(found[1], 8) if found[1].isdigit() else int(found[1][1:], 16))

        return text[1:-1] if text[0] == "`" else _ESCAPE.sub(unescaped, text[1:-1])

    def _error(self, text: str) -> TemplateError:
        return TemplateError(f"line {self._line}: {text}")


def _after_space(text: str, at: int) -> int:
    found = _SPACE.match(text, at)
    return found.end() if found else at
