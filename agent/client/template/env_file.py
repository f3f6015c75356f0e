"""Reads the file of a template with `env = true`."""

import json
import re

_ASSIGNMENT = re.compile(r"(?:export\s+)?([A-Za-z_][\w./-]*)\s*=\s*(.*)")
_PIECE = re.compile(r"""("(?:[^"\\]++|\\.)*+")|'([^']*)'|([^"'#]+)|#.*|(["'])""")


def read_env(text: str, name: str) -> dict[str, str]:
    """Parse the file *name* of a template with `env = true`; raises ValueError, which never quotes a value."""
    found = {}
    for number, line in enumerate(map(str.strip, text.removeprefix("\ufeff").split("\n")), start=1):
        if line and not line.startswith("#"):
            try:
                key, value = _assignment(line)
            except ValueError:
                raise ValueError(
                    f"{name}, line {number}: expected NAME=value with closed quotes; toJSON quotes any value"
                ) from None
            found[key] = value
    return found


def _assignment(line: str) -> tuple[str, str]:
    if (matched := _ASSIGNMENT.fullmatch(line)) is None:
        raise ValueError
    texts, ends_bare = [], False
    for piece in _PIECE.finditer(matched[2]):
        double, single, bare, unclosed = piece.groups()
        if unclosed:
            raise ValueError
        if piece.lastindex:
            texts.append(json.loads(double, strict=False) if double else single or bare or "")
            ends_bare = bool(bare)
    if ends_bare:
        texts[-1] = texts[-1].rstrip()
    return matched[1], "".join(texts)
