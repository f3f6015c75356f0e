"""The loader of YAML: its limits, and that it reads what PyYAML reads."""

import random

import pytest
import yaml

from compose.settings import yaml_loader
from compose.settings.file import parse_settings
from compose.settings.yaml_loader import DEPTH_MAX, YamlError, load_nodes, load_values
from tests.hostile.suite_files import BAD_YAML


@pytest.mark.parametrize("name", BAD_YAML)
def test_yaml_beyond_a_limit_is_refused(name):
    """The sentence names the limit."""
    make, words = BAD_YAML[name]

    with pytest.raises(YamlError, match=words):
        load_nodes(make())


@pytest.mark.parametrize(
    ("text", "remedy"),
    [
        ("a: 1\nservers:\n  - {name: s1, address: x\n  - {name: s2}\n", "line 3 for a missing }"),
        ("a: 1\nb: [1, 2\nc: 3\n", "line 2 for a missing ]"),
        ('a: 1\nb: "x\nc: 3\n', "line 2 for a missing closing quote"),
        ("{a:[b]}", "a space after the colon"),
        ('a: "\\UFFFFFFFF"', "closing quote"),
        ("a:\n    b: 1\n  c: 2\n", "indentation"),
    ],
)
def test_a_syntax_error_names_its_likely_cause(text, remedy):
    """An unclosed bracket or quote is reported with the line in which it opens."""
    with pytest.raises(YamlError) as raised:
        load_nodes(text)

    assert remedy in raised.value.problem


def test_the_limits_are_exact(monkeypatch):
    """An alias counts as all that it stands for, in values and in depth."""
    monkeypatch.setattr(yaml_loader, "VALUES_MAX", 7)
    assert [[1, 2], [1, 2]] == load_values("[&a [1, 2], *a]")
    with pytest.raises(YamlError, match="line 2: the YAML has more than 7 values"):
        load_values("[&a [1, 2], 3,\n *a]")
    monkeypatch.undo()
    inner = "[" * (DEPTH_MAX - 1) + "]" * (DEPTH_MAX - 1)
    assert 2 == len(load_values(f"[&a {inner}, *a]"))
    with pytest.raises(YamlError, match="more than 100 levels"):
        load_values(f"[&a {inner}, [*a]]")


def test_anchors_and_merge_keys_work_in_the_settings():
    """A mapping's own keys win over merged ones."""
    settings = parse_settings(
        "cluster: c\nservers: [{name: s, address: 'h:1'}]\nreceivers:\n"
        "  - &first {name: a, webhook: {url: 'http://h/'}, severities: [critical]}\n"
        "  - {<<: *first, name: b}\n"
    )

    first, second = settings.rules.receivers
    assert ("b", first.channel, first.severities) == (second.name, second.channel, second.severities)


@pytest.mark.parametrize(
    ("text", "value"),
    [
        ("[10:30, 2026-13-45, !!int many, !!bool maybe, 0x_]", ["10:30", "2026-13-45", "many", "maybe", "0x_"]),
        pytest.param("9" * 5000, "9" * 5000, id="long number"),
    ],
)
def test_odd_values_are_read(text, value):
    """PyYAML's own constructor fails on them."""
    assert value == load_values(text)


def document(chance, anchors, depth=0):
    """Return random YAML with anchors, aliases and merge keys."""
    if depth > 3 or chance.random() < 0.3:
        return chance.choice(["1", "x", "true", "null", "1.5", "'q'", *(f"*{name} " for name in anchors)])
    if chance.random() < 0.3:
        return f"[{', '.join(document(chance, anchors, depth + 1) for _ in range(chance.randrange(3)))}]"
    merged = ", ".join(f"*{name} " for name in chance.sample(anchors, min(2, len(anchors))))
    pairs = [f"{key}: {document(chance, anchors, depth + 1)}" for key in chance.sample("abcd", chance.randrange(4))]
    pairs.insert(chance.randrange(len(pairs) + 1), f"<<: [{merged}]")
    anchors.append(name := f"m{len(anchors)}")
    return f"&{name} {{{', '.join(pairs)}}}"


def as_pyyaml_reads(text):
    """Write out the aliases first. If two merged mappings share a key through a third, PyYAML 6.0.5 picks the wrong value."""

    def copied(node):
        match node:
            case yaml.MappingNode():
                return yaml.MappingNode(node.tag, [(copied(key), copied(value)) for key, value in node.value])
            case yaml.SequenceNode():
                return yaml.SequenceNode(node.tag, list(map(copied, node.value)))
        return yaml.ScalarNode(node.tag, node.value)

    return yaml.constructor.SafeConstructor().construct_document(copied(yaml.compose(text)))


def test_random_documents_are_read_as_pyyaml_reads_them_or_refused_in_a_sentence():
    """Each is read whole, and once more with one character changed."""
    chance = random.Random(34)
    for _ in range(200):
        text = document(chance, [])
        assert as_pyyaml_reads(text) == load_values(text), text
        at = chance.randrange(len(text))
        damaged = text[:at] + chance.choice("[]{}*&!%:?\t\n\0'\"\\\ud800") + text[at + 1 :]
        try:
            load_values(damaged)
        except YamlError as error:
            said = str(error)
            assert "\n" not in said, damaged
