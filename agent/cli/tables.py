"""Columns and lists of values as Nomad's command line formats them. Pure.

Source: github.com/ryanuber/columnize as Nomad configures it: columns two spaces apart, the last one not padded.
"""

from collections.abc import Iterable, Sequence

from telemetry.shared.terminal import printable

NONE = "<none>"


def columns(rows: Iterable[Sequence[object]], glue: str = "  ", empty: str = NONE) -> str:
    """Format *rows* as aligned columns, with *empty* for an empty cell. Rows may differ in length."""
    cells = [[printable(str(cell).strip()) or empty for cell in row] for row in rows]
    width: dict[int, int] = {}
    for row in cells:
        for at, cell in enumerate(row):
            width[at] = max(width.get(at, 0), len(cell))
    return "\n".join(
        glue.join([*(cell.ljust(width[at]) for at, cell in enumerate(row[:-1])), *row[-1:]]) for row in cells
    )


def key_values(pairs: Iterable[tuple[str, object]]) -> str:
    """Format names and values with the equals signs aligned."""
    return columns(pairs, glue=" = ")
