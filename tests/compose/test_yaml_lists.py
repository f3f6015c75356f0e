"""A list in an operator's YAML changes, and nothing else does."""

import json
import random

import pytest
import yaml

from compose.settings.yaml_lists import as_written, comments_in, node_of, text_at, with_list
from compose.settings.yaml_loader import load_nodes


def ours(*items):
    """Return the edit that replaces the items which begin with `ours` by *items*."""
    return lambda old: [*(node for node in old if not text_at(node).startswith("ours")), *map(node_of, items)]


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ("a:\n- x  # why\n\n# next\nz: 1\n", "a:\n- x  # why\n- ours\n\n# next\nz: 1\n"),
        ("a:\n    - x\n    # - y\nz: 1", "a:\n    - x\n    - ours\n    # - y\nz: 1\n"),
        ("a:  # none\n  # - y\nz: 1\n", "a:  # none\n  - ours\n  # - y\nz: 1\n"),
        ("a: ~ # none\n", "a: # none\n  - ours\n"),
        ("a: ['010', 17:30]  # two\nz: 1\n", "a:  # two\n  - '010'\n  - '17:30'\n  - ours\nz: 1\n"),
        ("---\nz: |\n  text\n# end\n...\n", "---\nz: |\n  text\na:\n- ours\n# end\n...\n"),
        ("a:\n# mine\n- ours-old\n- x\n", "a:\n# mine\n- x\n- ours\n"),
        ("z: 1", "z: 1\na:\n- ours\n"),
    ],
)
def test_other_lines_stay_as_they_are(before, after):
    """Comments, indentation and document markers stay, wherever the list is and however it is written."""
    assert after == with_list(before, ("a",), ours("ours"))
    assert set(comments_in(before)) <= set(comments_in(after))


def test_a_list_that_an_alias_shares_changes_in_one_place():
    """The document is written out then, and the loss of its comments is noticed."""
    before = "a: &same\n- x  # why\nb: *same\n"

    after = with_list(before, ("a",), ours("ours"))

    assert {"a": ["x", "ours"], "b": ["x"]} == yaml.safe_load(after)
    assert set(comments_in(before)) - set(comments_in(after))


def test_any_layout_gives_the_values_that_were_meant():
    """Editing again changes nothing, and block layouts keep every line."""
    for seed in range(300):
        draw = random.Random(seed)
        values = ["x", "two\nlines\n", "# no comment", {"k": ["v", {"deep": "é"}]}, ["n"], "a: b"]
        theirs = draw.sample(values, draw.randrange(4))
        parts = [("first", draw.choice(values)), ("p", {"q": theirs, "r": draw.choice(values)}), ("last", "z")]
        document = dict(draw.sample(parts, draw.randrange(1, 4)))
        style = draw.choice([False, False, None, True, "json"])
        text = json.dumps(document, indent=1) if style == "json" else yaml.safe_dump(
            document, default_flow_style=style, indent=draw.choice([2, 4]), sort_keys=False
        )  # fmt: skip
        text = f"# head\n{text}# foot\n"

        after = with_list(text, ("p", "q"), ours("ours-1", "ours-2"))

        inner = document.get("p", {})
        meant = document | {"p": inner | {"q": [*inner.get("q", []), "ours-1", "ours-2"]}}
        assert meant == as_written(load_nodes(after)), f"seed {seed}"
        assert after == with_list(after, ("p", "q"), ours("ours-1", "ours-2")), f"seed {seed}"
        if style is False:
            assert {line.removesuffix(" []") for line in text.splitlines()} <= {
                line.removesuffix(" []") for line in after.splitlines()
            }, f"seed {seed}"
