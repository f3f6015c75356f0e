"""Changes to the text of a PromQL expression, from which `alert_rules.portable` makes its form of the rules.

An expression is a list of tokens here, and each pair of parentheses a nested list. The parser cannot print what it
has read without loss: it drops escapes and milliseconds.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import TypeAlias

from alert_rules.dialect import token_texts
from telemetry.scrape.duration import format_duration, parse_duration

_Nest: TypeAlias = list["str | _Nest"]

_OPERATORS = ((",",), ("or",), ("and", "unless"))
"""By precedence, the weakest first. A function needs all of its arguments, as `and` needs both sides."""
_ANY_RANGE_WILL_DO = {"last_over_time", "present_over_time", "irate", "rate"}
"""Functions whose value does not grow with their range."""


def without(expr: str, series: Sequence[str]) -> str:
    """Return what is left of *expr* if the *series* never exist; empty if nothing is."""
    return _text(_without(_nested(expr), frozenset(series)))


def inlined(expr: str, recorded: Mapping[str, str]) -> str:
    """Return *expr* with the expression of each *recorded* series in place of its name, unless it has matchers or a range."""
    return _text(_inlined(_nested(expr), recorded))


def widened(expr: str, seconds: float) -> str:
    """Return *expr* with a range of at least *seconds* wherever it only needs to find samples of a scraped series."""
    nest = _nested(expr)
    for function, argument, place in _ranges(nest):
        if function in _ANY_RANGE_WILL_DO and _seconds(argument[place]) < seconds:
            argument[place] = f"[{format_duration(seconds)}]"
    return _text(nest)


def has_range_below(expr: str, seconds: float) -> bool:
    """Say whether *expr* reads less than *seconds* of a scraped series. `up` is exempt: its ranges time an outage."""
    return any(
        "up" not in argument and _seconds(argument[place]) < seconds for _, argument, place in _ranges(_nested(expr))
    )


def _nested(expr: str) -> _Nest:
    stack: list[_Nest] = [[]]
    for token in token_texts(expr):
        if token == "(":  # noqa: S105, a bracket
            stack.append([])
        elif token == ")":  # noqa: S105
            inner = stack.pop()
            stack[-1].append(inner)
        else:
            stack[-1].append(token)
    return stack[0]


def _text(nest: _Nest) -> str:
    return "".join(each if isinstance(each, str) else f"({_text(each)})" for each in nest)


def _following(nest: _Nest, place: int) -> str:
    """Return the token after the one at *place*; empty at the end and before parentheses."""
    found = next((each for each in nest[place + 1 :] if not (isinstance(each, str) and each.isspace())), "")
    return found if isinstance(found, str) else ""


def _in_braces(nest: _Nest, place: int) -> bool:
    return nest[:place].count("{") > nest[:place].count("}")


def _without(nest: _Nest, series: frozenset[str]) -> _Nest:
    for operators in _OPERATORS:
        places = [place for place, each in enumerate(nest) if each in operators and not _in_braces(nest, place)]
        if not places:
            continue
        place = operand = places[-1]
        if _following(nest, place) in {"on", "ignoring"}:
            operand = next(each for each in range(place, len(nest)) if isinstance(nest[each], list))
        left, right = _without(nest[:place], series), _without(nest[operand + 1 :], series)
        if left and right:
            return [*left, *nest[place : operand + 1], *right]
        return left or right if nest[place] == "or" else left if nest[place] == "unless" else []
    # Functions, aggregations, arithmetic and comparisons have no result without their operands.
    found: _Nest = []
    for each in nest:
        if isinstance(each, str):
            if each in series:
                return []
            found.append(each)
        elif (inner := _without(each, series)) or not each:
            found.append(inner)
        elif "absent" in nest or "absent_over_time" in nest:
            raise ValueError(f"{_text(nest).strip()} is always true without {', '.join(sorted(series))}")
        else:
            return []
    return found


def _inlined(nest: _Nest, recorded: Mapping[str, str]) -> _Nest:
    found: _Nest = []
    for place, each in enumerate(nest):
        after = _following(nest, place)
        if isinstance(each, list):
            found.append(_inlined(each, recorded))
        elif each in recorded and not after.startswith(("{", "[", "offset")):
            others = {name: expr for name, expr in recorded.items() if name != each}  # one may read itself
            found.append(_inlined(_nested(recorded[each]), others))
        else:
            found.append(each)
    return found


def _ranges(nest: _Nest) -> Iterator[tuple[str, _Nest, int]]:
    """Yield each function of a range of scraped samples, its argument, and the place of the range in that argument.

    Subqueries are left out: their steps lie in the past, and must not overlap.
    """
    for place, each in enumerate(nest):
        if isinstance(each, str) or _following(nest, place).startswith("["):
            continue
        words = [word for word in each if isinstance(word, str) and not word.isspace()]
        ranges = [number for number, word in enumerate(each) if isinstance(word, str) and word.startswith("[")]
        if ranges and ":" not in words[0] + str(each[ranges[0]]):
            yield str(nest[place - 1]), each, ranges[0]
        yield from _ranges(each)


def _seconds(token: "str | _Nest") -> float:
    return parse_duration(str(token)[1:-1])
