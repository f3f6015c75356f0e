"""Addresses as people write them: which are taken, and what is said of the others."""

import random

import pytest

from telemetry.shared.address import Watcher, is_host_port, remedy, watcher

EXAMPLE = "10.0.0.5:4646"


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("http://127.0.0.81:4646", 'write host:port, "127.0.0.81:4646"'),
        ("https://nomad.example.com/", 'write host:port, "nomad.example.com:4646"'),
        ("http://[fd00::5]:4647/v1/metrics", 'write host:port, "[fd00::5]:4647"'),
        ("fd00::5:4646", 'write "[fd00::5]:4646"'),
        ("fd00::6", 'write "[fd00::6]:4646"'),
        ("[fd00::6]", 'write "[fd00::6]:4646"'),
        ("server-1", 'write host:port, such as "10.0.0.5:4646"'),
        ("http://", 'write host:port, such as "10.0.0.5:4646"'),
        ("a:70000", 'write host:port, such as "10.0.0.5:4646"'),
    ],
)
def test_what_was_meant_is_suggested(text, said):
    """A URL and an IPv6 address without brackets are no host:port; the remedy says them as one."""
    assert not is_host_port(text)
    assert said == remedy(text, EXAMPLE)


def test_what_is_suggested_is_taken():
    """Whatever was written, the remedy names something that is host:port; the seed replays it."""
    for seed in range(3_000):
        chance = random.Random(seed)
        text = "".join(
            chance.choices(
                ["http://", "https://", ":", "::", "[", "]", "/", "@", "a", "fd00", "4646", "."],
                k=chance.randrange(1, 8),
            )
        )
        if not is_host_port(text):
            assert is_host_port(remedy(text, EXAMPLE).split('"')[1]), (seed, text)


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("127.0.0.1:9090", Watcher("127.0.0.1:9090")),
        ("http://127.0.0.1:9090/", Watcher("127.0.0.1:9090")),
        ("https://example.com/am/", Watcher("example.com:443", "https", "/am")),
        ("http://[::1]:9093/a/b", Watcher("[::1]:9093", "http", "/a/b")),
    ],
)
def test_a_watcher_is_an_address_or_a_url(text, expected):
    """The shortest form of what was read is read alike."""
    assert expected == watcher(text)
    assert expected == watcher(expected.shown)


@pytest.mark.parametrize(
    "text", ["here", "ftp://a/", "https://u:hunter2@a/", "http://a/?x=1", "http://", "http://a:b/", "http://[/"]
)
def test_what_is_no_watcher_is_refused(text):
    """A password has no place in the settings either."""
    with pytest.raises(ValueError, match=r".") as said:
        watcher(text)

    assert said.type is ValueError
