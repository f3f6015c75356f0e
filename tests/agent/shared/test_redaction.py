"""Credentials in URLs."""

import random

import pytest

from agent.cli.debug_bundle import _redacted
from agent.shared.redaction import public_url, without_credentials


@pytest.mark.parametrize(
    ("url", "shown"),
    [
        ("https://example.org/a.zip", "https://example.org/a.zip"),
        ("git::https://me:pw@example.org/a//b?ref=1#x", "git::https://<redacted>@example.org/a//b"),
        ("me:pw@example.org:a.git", "<redacted>@example.org:a.git"),
        ("https://example.org/a?mail=me@example.org&key=pw", "https://<redacted>"),
    ],
)
def test_a_url_keeps_its_host_and_path(url, shown):
    """The rest may be a credential."""
    assert shown == public_url(url)


@pytest.mark.parametrize("seed", range(2))
def test_no_character_of_a_credential_is_shown(seed):
    """Passwords and queries may contain any delimiter."""
    rng = random.Random(seed)
    for _ in range(2_000):
        password, query = ("".join(rng.choices([*"XX:/?#@&=%'", "://"], k=rng.randrange(8))) for _ in range(2))
        url = rng.choice([f"https://X:{password}@host/a", "https://host/a"]) + f"?{query}"

        assert "X" not in public_url(url) + without_credentials(f'Get "{url}": refused'), url


def test_the_debug_bundle_has_no_credentials_from_task_events():
    """Nomad and older agents quote an artifact's whole URL."""
    event = 'failed to download artifact "http://me:pw@host/x?token=pw": Get "http://me:***@host/x?token=pw": refused'

    assert [
        {"Message": 'failed to download artifact "http://<redacted>@host/x": Get "http://<redacted>@host/x": refused'}
    ] == _redacted([{"Message": event}])
