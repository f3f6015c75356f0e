"""Slips in outrider.yaml that are valid YAML, and would silently mean something else."""

import pytest

from compose.settings.file import parse_settings
from compose.settings.yaml_reader import SettingsError

ONE = "servers: [{name: s1, address: 'a:1'}]"
HOOK = f"{ONE}\nreceivers:\n- name: r\n  webhook: {{url: 'http://a/'}}\n  "


@pytest.mark.parametrize(
    ("text", "said"),
    [
        (HOOK + "teams: shop, pay", r":6: receivers\[0\].teams is 'shop, pay'; write \[shop, pay\]"),
        (HOOK + "clusters: lab,eu", "clusters is 'lab,eu'"),
        (HOOK + "teams:\n  - shop\n    - pay", "'shop - pay' as one entry"),
        (HOOK + "teams: [shop\n    pay]", "'shop pay' as one entry"),
        (ONE + "\nserve:\n  elastic_node_pools: a, b", "elastic_node_pools is 'a, b'"),
        ("servers: [{name: s1, address: 'a:1'}, {name: s2, address: 'A:1'}]", "is 'A:1', as for s1"),
        (ONE + "\nclients: [{name: c1, address: 'b:1'}, {name: c2, address: 'b:1'}]", "as for c1"),
    ],
)
def test_a_slip_is_refused(text, said):
    """The error has the value."""
    with pytest.raises(SettingsError, match=said):
        parse_settings(f"cluster: lab\n{text}\n")


def test_a_quoted_comma_is_part_of_the_name():
    """That is the remedy which the error offers."""
    assert ("a, b",) == parse_settings(f"cluster: lab\n{HOOK}teams: 'a, b'").rules.receivers[0].teams
