"""Policies as people write them."""

import contextlib
import fnmatch

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from agent.acl.policy import RULES_BYTES_MAX, read_policy
from agent.acl.rights import matches
from agent.hcl.ast import HclError
from tests.agent.acl.matrix import POLICIES

CLEAN = 'namespace "web" {\n  policy = "read"\n}\n'


@pytest.mark.parametrize(
    "text",
    [
        "\ufeff" + CLEAN.replace("\n", "\r\n"),
        'Namespace web { Policy = "read", capabilities = [] } // note',
        '\ufeff {"namespace": {"web": {"policy": "read"}}}',
        '{"namespace": [{"web": [{"policy": "read", "capabilities": null}]}]}',
    ],
)
def test_other_spellings_grant_the_same(text):
    """Line ends, a byte order mark, case, and both shapes of JSON."""
    assert read_policy(CLEAN) == read_policy(text)


@pytest.mark.parametrize(
    ("text", "message"),
    [
        (CLEAN.replace("read", "denny"), 'rules:2.*"denny".*did you mean "deny"'),
        (CLEAN.replace("policy", "polcy"), 'did you mean "policy"'),
        (CLEAN.replace('"web"', ""), "write a name"),
        ('node "a" {}', "leave out the name"),
        ("#" * (RULES_BYTES_MAX + 1), "split it"),
    ],
    ids=range(5),
)
def test_a_mistake_is_named(text, message):
    """Nothing is skipped, because it might have been meant to deny."""
    with pytest.raises(HclError, match=message):
        read_policy(text)


@settings(derandomize=True, max_examples=300, deadline=None)
@given(
    st.sampled_from(sorted(POLICIES.values())),
    st.integers(0, 60),
    st.integers(0, 9),
    st.text('{}[]"=,:$\\\n1a*', max_size=4),
)
def test_a_damaged_policy_is_refused_or_grants_no_new_capability(text, at, length, noise):
    """No other error escapes."""
    before = {each for grant in read_policy(text) for each in grant.capabilities}
    with contextlib.suppress(HclError):
        assert all(grant.capabilities <= before for grant in read_policy(text[:at] + noise + text[at + length :]))


@settings(derandomize=True, max_examples=300, deadline=None)
@given(st.lists(st.text("ab", max_size=2), min_size=2, max_size=4).map("*".join), st.text("ab", max_size=6))
def test_patterns_match_as_in_a_shell(pattern, name):
    """The parts around a star may not overlap."""
    assert fnmatch.fnmatchcase(name, pattern) == matches(pattern, name)
