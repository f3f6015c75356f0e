"""Sizes of files and functions, and words that have no place in the source."""

import ast
import re
from pathlib import Path

ROOT = Path(__file__).parents[2]
PACKAGES = ("agent", "telemetry", "alert_rules", "dashboards", "compose")
LINES_MAX = 600
FUNCTION_LINES_MAX = 70

SOURCES = sorted(path for package in PACKAGES for path in (ROOT / package).rglob("*.py"))
DRILL = sorted(path for path in (ROOT / "tests/drill").rglob("*.py") if not path.match("test_*"))
TESTS = sorted((ROOT / "tests").rglob("*.py"))


def _relative(path: Path) -> str:
    return str(path.relative_to(ROOT))


def _with(pattern: str) -> list[str]:
    """Return the names of the sources in which *pattern* is found; `^` is the beginning of a line."""
    found = re.compile(pattern, re.MULTILINE)
    return [_relative(path) for path in SOURCES if found.search(path.read_text(encoding="utf-8"))]


def test_no_file_is_too_long():
    """A file has one reason to exist and can be read in one sitting."""
    lengths = {_relative(path): len(path.read_text(encoding="utf-8").splitlines()) for path in (*SOURCES, *TESTS)}

    assert {} == {name: length for name, length in lengths.items() if length > LINES_MAX}


def test_no_function_is_too_long():
    """A function can be seen whole."""
    lengths = {
        f"{_relative(path)}: {node.name}": node.end_lineno - node.lineno + 1
        for path in (*SOURCES, *DRILL)
        for node in ast.walk(ast.parse(path.read_text(encoding="utf-8")))
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)
    }

    assert {} == {name: length for name, length in lengths.items() if length > FUNCTION_LINES_MAX}


def test_only_the_clock_module_imports_time():
    """Time comes from a clock that is handed in."""
    assert ["telemetry/shared/clock.py"] == _with(r"^\s*(import time|from time import)\b")


def test_nothing_is_left_for_later_in_the_source():
    """Open work belongs in an issue."""
    assert [] == _with(r"\b(TODO|FIXME|XXX|NotImplementedError)\b")


def test_pickle_is_imported_nowhere():
    """A format that can carry code is neither sent nor stored."""
    assert [] == _with(r"^\s*(import|from) (pickle|marshal|shelve)\b")
