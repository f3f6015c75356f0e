"""outrider.yaml after it was written, edited, and written again."""

import pytest

from compose.install.configure.renewal import NotOurs, command_in, first, renewed, without_fingerprints

COMMAND = "outrider configure --nomad http://10.0.0.11:4646"
FOUND = {
    "cluster": "# Its name.\ncluster: nomad",
    "servers": "servers:\n  - {name: s1, address: '10.0.0.11:4646'}",
    "discovery": "# Why.\ndiscovery: http",
}
GROWN = FOUND | {"servers": FOUND["servers"] + "\n  - {name: s2, address: '10.0.0.12:4646'}"}


def test_nothing_new_changes_nothing():
    """The same cluster gives the same bytes, as often as it is asked."""
    text = first(FOUND, COMMAND)

    assert text == renewed(text, FOUND, COMMAND).text
    assert COMMAND == command_in(text)


def test_what_nobody_edited_is_renewed():
    """A server joined."""
    new = renewed(first(FOUND, COMMAND), GROWN, COMMAND)

    assert first(GROWN, COMMAND) == new.text
    assert {} == new.kept


def test_what_somebody_edited_stays_and_the_news_are_told_once():
    """Values, comments and keys of their own; what was found in place of them is not lost."""
    text = first(FOUND, COMMAND).replace("name: s1", "name: first").replace("# Its name.", "# Ours.")
    text += "rules:\n  NomadVersionSkew: {enabled: false}   # on purpose\n"

    new = renewed(text, GROWN, COMMAND)

    assert {"servers": GROWN["servers"]} == new.kept
    for line in ("# Ours.", "name: first", "  NomadVersionSkew: {enabled: false}   # on purpose"):
        assert line in new.text
    assert "s2" not in without_fingerprints(new.text)
    assert {} == renewed(new.text, GROWN, COMMAND).kept


def test_what_somebody_deleted_stays_away():
    """And what is found for the first time comes in the place that it has in a new file."""
    text = first(FOUND, COMMAND).replace("# Why.\ndiscovery: http\n", "")
    more = {"cluster": FOUND["cluster"], "region": "region: eu", **FOUND}

    new = renewed(text, more, COMMAND).text

    assert "discovery: http" not in new
    assert new.index("cluster: nomad") < new.index("region: eu") < new.index("servers:")


@pytest.mark.parametrize("text", ["cluster: mine\n", "a: [\n# Fingerprints, used to detect your edits: a=1\n"])
def test_a_file_of_somebody_else_is_refused(text):
    """Written by hand, or broken since."""
    with pytest.raises(NotOurs):
        renewed(text, FOUND, COMMAND)
