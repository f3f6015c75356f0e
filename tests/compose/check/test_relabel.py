"""The effect of metric_relabel_configs on metric names."""

import pytest

from compose.alertmanager_api.relabelling import name_after, rules_in

NAME = ["__name__"]


@pytest.mark.parametrize(
    ("configs", "after"),
    [
        ([], "nomad_up"),
        ([{"source_labels": NAME, "regex": "nomad_.*", "action": "drop"}], ""),
        ([{"source_labels": NAME, "regex": "nomad", "action": "drop"}], "nomad_up"),
        ([{"source_labels": NAME, "regex": "go_.*|process_.*", "action": "keep"}], ""),
        ([{"source_labels": NAME, "regex": "nomad_(.+)", "target_label": "__name__", "replacement": "n_${1}"}], "n_up"),
        ([{"source_labels": ["job"], "regex": ".*", "action": "drop"}], "nomad_up"),
        ([{"source_labels": NAME, "regex": r"\pL+_up", "action": "drop"}], ""),
    ],
    ids=["none", "dropped", "whole names alone", "not kept", "renamed", "by another label", "a pattern of Go's alone"],
)
def test_only_relabelling_by_name_changes_the_predicted_name(configs, after):
    """A step that reads other labels is assumed to change nothing."""
    assert after == name_after("nomad_up", rules_in(configs))
