"""Names the characters that a reader cannot see, such as a no-break space that was pasted from a web page. Pure.

A sentence quotes none of the text, which may be a secret.
"""

import unicodedata
from collections.abc import Iterable, Iterator, Mapping, Sequence

_CATEGORIES = frozenset({"Zs", "Zl", "Zp", "Cf", "Cc"})
"""Spaces, separators, format characters and control characters."""
_USUAL = " \t\r\n"
_BLANK_LETTERS = "\u034f\u115f\u1160\u2800\u3164\uffa0"
_OUR_VARIABLES = ("NOMAD_", "OUTRIDER_", "CONSUL_", "GRAFANA_")


def invisible_in(text: str, place: str) -> str:
    """Return a sentence that names the first invisible character of *text*, which *place* names; "" if it has none."""
    for character in text:
        if _is_invisible(character):
            name = unicodedata.name(character, "control character").lower()
            return (
                f"{place} has an invisible character, U+{ord(character):04X} ({name}); delete it, or type a plain space"
            )
    return ""


def with_invisible(refusal: str, texts: Iterable[tuple[str, str]]) -> str:
    """Return *refusal*, followed by the first invisible character in *texts*, which are pairs of place and text."""
    for place, text in texts:
        if found := invisible_in(text, place):
            return f"{refusal}. Also, {found}"
    return refusal


def numbered_lines(text: str) -> Iterator[tuple[str, str]]:
    """Yield the place and the text of each line that is no comment."""
    for number, line in enumerate(text.removeprefix("\ufeff").split("\n"), start=1):
        if not line.lstrip(" ").startswith("#"):
            yield f"line {number}", line


def invisible_in_command(arguments: Sequence[str], environment: Mapping[str, str]) -> list[str]:
    """Return a sentence for each argument, and each of Outrider's variables, that has an invisible character."""
    texts = {f"argument {number}": argument for number, argument in enumerate(arguments, start=1)}
    texts |= {name: value for name, value in environment.items() if name.startswith(_OUR_VARIABLES)}
    return [found for place, text in texts.items() if (found := invisible_in(text, place))]


def _is_invisible(character: str) -> bool:
    if character in _USUAL:
        return False
    return character in _BLANK_LETTERS or unicodedata.category(character) in _CATEGORIES
