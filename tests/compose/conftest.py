"""Keeps the tests away from a Prometheus or an Alertmanager on this machine."""

import errno
import os

import pytest
from urllib3.util import connection

DEFAULTS = {("127.0.0.1", 9090), ("127.0.0.1", 9093)}


@pytest.fixture(autouse=True)
def _default_watchers_refuse(request, monkeypatch):
    """Settings that name neither program mean its default address, so the tests' alerts would reach a real person."""
    connect = connection.create_connection

    def guarded(address, *more, **options):
        if address in DEFAULTS:
            raise ConnectionRefusedError(errno.ECONNREFUSED, os.strerror(errno.ECONNREFUSED))
        return connect(address, *more, **options)

    if not request.node.get_closest_marker("proof"):
        monkeypatch.setattr(connection, "create_connection", guarded)
