"""The code of `serve` has one class for each name, and the words of docs/contributing/glossary.md."""

import ast
import re
from collections import defaultdict
from pathlib import Path

ROOT = Path(__file__).parents[2]
FOLDERS = ("alerting", "cluster", "explaining", "history", "jobs", "nomad", "watching")
SOURCES = {
    str(path.relative_to(ROOT)): ast.parse(path.read_text(encoding="utf-8"))
    for folder in (ROOT / "compose/serve", *(ROOT / "telemetry" / name for name in FOLDERS))
    for path in folder.rglob("*.py")
}
REPLACED = {
    "basis", "blindness", "board", "book", "chronicle", "facts", "freshness", "judge", "judgement", "keeper", "ledger",
    "logbook", "origin", "sight", "signs", "span", "spans", "stretch", "trial", "witness",
}  # fmt: skip


def test_no_two_classes_share_a_name():
    files = defaultdict(list)
    for file, tree in SOURCES.items():
        for node in ast.walk(tree):
            if isinstance(node, ast.ClassDef):
                files[node.name].append(file)

    assert {} == {name: found for name, found in files.items() if len(found) > 1}


def test_no_class_function_or_parameter_has_a_replaced_word():
    found = set()
    for file, tree in SOURCES.items():
        for node in ast.walk(tree):
            if isinstance(node, ast.ClassDef | ast.FunctionDef | ast.arg):
                name = node.arg if isinstance(node, ast.arg) else node.name
                if REPLACED.intersection(word.lower() for word in re.findall("[A-Z]?[a-z]+", name)):
                    found.add(f"{file}: {name}")

    assert set() == found
