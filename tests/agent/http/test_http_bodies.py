"""Bodies that cannot be decoded."""

import pytest

from agent.errors import RequestRefused
from agent.http.decode import read_json


@pytest.mark.parametrize("text", ['{"Name": "café"}', '{"é": 1}'])
def test_a_body_saved_as_latin_1_is_refused_by_its_cause(text):
    """In a value or in a key."""
    with pytest.raises(RequestRefused, match="UTF-8") as refusal:
        read_json(text.encode("latin-1"))

    assert 400 == refusal.value.status
