"""The system's CA certificates. Loading them takes 30 ms, and most agents never need them."""

import functools
import os
import ssl
from collections.abc import Iterator
from contextlib import contextmanager

_FILE = "SSL_CERT_FILE"


@contextmanager
def not_loaded() -> Iterator[None]:
    """Keep the certificates out of the contexts that the block creates. Call it before any thread starts.

    aiohttp loads them twice when it is imported. So in an agent, pass it `context()` instead of `ssl=True`.
    """
    given = os.environ.get(_FILE)
    os.environ[_FILE] = os.devnull
    try:
        yield
    finally:
        if given is None:
            del os.environ[_FILE]
        else:
            os.environ[_FILE] = given


@functools.cache
def context() -> ssl.SSLContext:
    """Return the context of an HTTPS client that trusts the certificates."""
    made = ssl.create_default_context()
    made.set_alpn_protocols(("http/1.1",))
    return made
