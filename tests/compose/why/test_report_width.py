"""`outrider report` fits a terminal, and keeps one line for each row in a pipe."""

from collections import Counter

import pytest

from compose.commands import report as command
from compose.inspection.text_tables import table_lines
from tests.compose.why.test_report import report, serving

__all__ = ["serving"]

HEADER = ("Opened", "Incident", "Cause")
ROWS = [("2026-01-02 03:04:05", "backup has a failed run", "The task exits with code 2. " * 6 + "x" * 150)]


@pytest.mark.parametrize("width", [30, 60, 80, 120])
def test_a_table_fits_and_loses_no_letter(width):
    lines = list(table_lines(HEADER, ROWS, width))

    assert max(map(len, lines)) <= width
    assert Counter("".join((*HEADER, *ROWS[0])).replace(" ", "")) == Counter("".join(lines).replace(" ", ""))


def test_only_the_widest_column_is_wrapped():
    _, first, second, *_ = table_lines(HEADER, ROWS, 120)

    assert first.startswith("  2026-01-02 03:04:05  backup has a failed run  The task")
    assert first.index("The task") == len(second) - len(second.lstrip())


def test_a_pipe_gets_one_line_for_each_row():
    assert 2 == len(list(table_lines(HEADER, ROWS, None)))


def test_the_command_wraps_only_text_in_a_terminal(serving, monkeypatch):
    monkeypatch.setenv("COLUMNS", "50")
    assert max(map(len, report(serving).splitlines())) > 50

    monkeypatch.setattr(command, "_is_terminal", lambda: True)

    assert max(map(len, report(serving).splitlines())) <= 50
    assert max(map(len, report(serving, "--format", "markdown").splitlines())) > 50
