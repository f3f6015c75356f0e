"""Lays out a table of texts for a terminal or a pipe. Pure."""

import textwrap
from collections.abc import Iterator, Sequence
from itertools import zip_longest

Row = Sequence[str]

_GAP = "  "
"""Precedes each column."""
_ALIGNED_MAX = 60
"""Without a limit on the width, a longer cell does not widen its column."""
_WRAPPED_MIN = 20
"""A narrower column is hard to read, and would split a date from its time."""


def wrapped(text: str, width: int | None) -> list[str]:
    """Return *text* as lines of at most *width* characters. None means no limit."""
    if width is None or len(text) <= width:
        return [text]
    return textwrap.wrap(text, max(width, 1), break_on_hyphens=False)


def table_lines(header: Row, rows: Sequence[Row], width: int | None) -> Iterator[str]:
    """Yield the table in lines of at most *width* characters. Without a *width*, each row is one line."""
    columns = list(zip(header, *rows, strict=True))
    if width is None:
        widths = [max(len(cell) for cell in column if len(cell) <= _ALIGNED_MAX) for column in columns]
        yield from (_line(row, widths) for row in (header, *rows))
        return
    widths = [max(map(len, column)) for column in columns]
    room = width - len(_GAP) * len(columns)
    while sum(widths) > room and max(widths) > _WRAPPED_MIN:
        widths[widths.index(max(widths))] -= 1
    if sum(widths) > room:
        yield from _as_blocks(header, rows, width)
        return
    for row in (header, *rows):
        cells = map(wrapped, row, widths, strict=False)
        yield from (_line(parts, widths) for parts in zip_longest(*cells, fillvalue=""))


def _as_blocks(header: Row, rows: Sequence[Row], width: int) -> Iterator[str]:
    """Yield each cell beside its column's name, for a terminal that is too narrow for the columns."""
    names_width = max(map(len, header))
    cells_width = width - names_width - 2 * len(_GAP)
    for number, row in enumerate(rows):
        if number:
            yield ""
        for name, cell in zip(header, row, strict=True):
            for parts in zip_longest([name], wrapped(cell, cells_width), fillvalue=""):
                yield _line(parts, (names_width, cells_width))


def _line(cells: Row, widths: Sequence[int]) -> str:
    return "".join(_GAP + cell.ljust(width) for cell, width in zip(cells, widths, strict=True)).rstrip()
