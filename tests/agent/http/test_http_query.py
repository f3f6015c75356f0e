"""Query options become the fields of a request."""

import pytest

from agent.errors import RequestRefused
from agent.http.query import Query, parse_query
from agent.http.reply import by_index, by_namespace, paged


def test_nothing_asked():
    """
    Without options a read is consistent, of the default namespace, and does not wait; nor does a wait without an index.
    """
    assert Query(region="global") == parse_query({}, "global", 0.5) == parse_query({"wait": "5s"}, "global", 0.5)


@pytest.mark.parametrize(
    ("wait", "jitter", "seconds"),
    [
        ("2s", 0.0, 2.0),
        ("2s", 0.5, 2.0625),
        ("", 0.0, 300.0),
        ("0", 0.0, 300.0),
        ("-1s", 0.0, 300.0),
        ("1h", 0.0, 600.0),
    ],
)
def test_wait_has_jitter_and_bounds(wait, jitter, seconds):
    """A wait is five minutes when not said, ten at most, and up to a sixteenth longer."""
    query = parse_query({"index": "83", "wait": wait}, "global", jitter)

    assert (83, seconds) == (query.min_query_index, query.max_query_time_seconds)


@pytest.mark.parametrize(("text", "stale"), [("", True), ("true", True), ("1", True), ("false", False)])
def test_stale(text, stale):
    """Stale is true when named alone, and may be said in full."""
    assert stale == parse_query({"stale": text}, "global", 0.0).allow_stale


@pytest.mark.parametrize("index", ["1.5", "18446744073709551616", "\u0661", "+1", "9" * 5000])
def test_index_that_is_none(index):
    """An index is a 64-bit number in ASCII digits."""
    with pytest.raises(RequestRefused, match="Invalid index"):
        parse_query({"index": index}, "global", 0.0)


@pytest.mark.parametrize("descending", [False, True])
@pytest.mark.parametrize(
    ("place", "tokens"),
    [(by_namespace, ["prod.a", "prod.z", "prod-eu.a", "staging.a"]), (by_index, ["9.f", "98.b", "98.c", "102.a"])],
)
def test_token_of_an_item_that_is_gone(place, tokens, descending):
    """A page starts with its token's item, or with the next one if that was removed, although text sorts otherwise."""
    tokens = tokens[::-1] if descending else tokens
    for at, token in enumerate(tokens):
        query = Query(region="global", next_token=token)
        left = [each for each in tokens if each != token]

        assert tokens[at:] == paged(tokens, str, query, place=place, descending=descending).items
        assert tokens[at + 1 :] == paged(left, str, query, place=place, descending=descending).items
