"""Patterns of Prometheus and Alertmanager mean what they mean in Go, and an invalid one matches nothing."""

import pytest

from compose.alertmanager_api.api import Matcher
from compose.alertmanager_api.conditions import Condition
from compose.alertmanager_api.relabelling import name_after, rules_in
from telemetry.shared.go_patterns import InvalidPattern, matches_whole


@pytest.mark.parametrize(
    ("pattern", "matching", "other"),
    [
        (r"\pL+", "café", "web-1"),
        (r"[[:alpha:]]+", "web", "a]"),
        (r"\Qa.b\E\z", "a.b", "axb"),
        (r"(?<name>w)(?i)eb", "wEB", "WEB"),
        (r"\w+", "web", "café"),
        (r"(a+)+b", "aab", "a" * 100),
        (r"w.b", "w\udcffb", "webs"),
    ],
)
def test_a_pattern_has_the_meaning_that_it_has_in_go(pattern, matching, other):
    assert (True, False) == (matches_whole(pattern, matching), matches_whole(pattern, other))


@pytest.mark.parametrize("pattern", ["(", "(?!web).*", r"(a)\1"])
@pytest.mark.parametrize("sign", ["=~", "!~"])
def test_an_invalid_pattern_is_an_error_in_a_route_and_silences_nothing(pattern, sign, capfd):
    with pytest.raises(InvalidPattern, match=r"cannot be read .* RE2's syntax"):
        Condition("team", sign, pattern).holds("web")

    assert not Matcher("team", pattern, is_regex=True, is_equal=sign == "=~").holds("web")
    assert "" == capfd.readouterr().err


def test_a_relabel_rule_in_the_syntax_of_go_drops_its_metric():
    assert "" == name_after(
        "nomad_up", rules_in([{"source_labels": ["__name__"], "regex": r"\Qnomad_\E.*", "action": "drop"}])
    )
