"""No job file takes long to read, or much memory."""

import json
import random

import pytest

from agent.hcl import evaluation, lexer
from agent.hcl.ast import HclError
from agent.jobspec.parser import parse_job
from tests.hostile.jobs import FILES


@pytest.mark.slow
@pytest.mark.parametrize("name", sorted(FILES.keys() - {"loops in a long file"}))
def test_a_file_beyond_a_limit_is_refused_with_the_limit(name, monkeypatch):
    """The limits on tokens and steps are lower here, to save time; `make hostile` has the real ones."""
    words, make = FILES[name]
    if "tokens" in words:
        monkeypatch.setattr(lexer, "MAX_TOKENS", 2_000)
    if "steps" in words:
        monkeypatch.setattr(evaluation, "MAX_STEPS", 20_000)

    with pytest.raises(HclError) as refused:
        parse_job(make(), "f.hcl", {})

    assert words.removeprefix("200000") in str(refused.value)


def test_a_thousand_groups_may_look_into_one_large_map():
    """Picking a part of a value does not count as much as the whole value."""
    text = """
    locals {
      all = {for i in range(1000) : "g${i}" => {count = i, tags = range(20)}}
    }
    job "j" {
      dynamic "group" {
        for_each = keys(local.all)
        labels   = [group.value]
        content {
          count = lookup(local.all, group.value).count
        }
      }
    }
    """

    assert sum(range(1000)) == sum(group["Count"] for group in parse_job(text, "f.hcl", {})["TaskGroups"])


def test_any_text_survives_a_string_and_a_heredoc():
    """Escapes, $ and % are joined with the text around them, and only the name alone ends a heredoc."""
    rng = random.Random(34)
    for _ in range(200):
        text = "".join(rng.choices(["a", "$ ", "%", "\n", "\\", '"', "é", "😀", "EOTa", " "], k=rng.randrange(12)))
        file = f'job "j" {{\n meta {{\n a = {json.dumps(text)}\n b = <<EOT\n{text}\n  EOT\n }}\n}}'

        assert {"a": text, "b": f"{text}\n"} == parse_job(file, "f.hcl", {})["Meta"], file
