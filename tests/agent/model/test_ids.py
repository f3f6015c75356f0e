"""Ids look like Nomad's, are never given twice, and belong to what they are derived from."""

import re
from concurrent.futures import ThreadPoolExecutor

from agent.model.ids import derived_id, random_id

SHAPE = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")


def test_threads_never_get_the_same_id():
    """Ids are drawn in advance, and handed out from a common store."""
    with ThreadPoolExecutor(4) as pool:
        drawn = [id_ for ids in pool.map(lambda _: [random_id() for _ in range(5_000)], range(4)) for id_ in ids]

    assert len(drawn) == len(set(drawn))
    assert all(SHAPE.fullmatch(id_) for id_ in drawn)


def test_an_id_that_is_derived_stays():
    """A repeated request makes the same evaluation, on whichever server it ends."""
    assert "1f58b914-5b24-d108-d7ac-38887338b3ea" == derived_id("request")
    assert derived_id("request") != derived_id("another")
    assert SHAPE.fullmatch(derived_id("request"))
