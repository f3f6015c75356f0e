"""The login that protects the ports of `outrider deploy`. `outrider serve` requires it and sends it to its peer."""

import base64
import hmac
import os
from pathlib import Path

USER = "outrider"
FILE_VARIABLE = "OUTRIDER_PASSWORD_FILE"
_GUARDED = ("/", "/incident", "/jobs", "/job", "/metrics", "/state", "/targets")
"""The paths that require the login. Without ACLs, they would show every job to anyone.

The other paths show no job, or ask for a Nomad token.
"""


def own_login() -> str:
    """Return USER:PASSWORD, or "" if no login is set. Each call reads the password file. Raises ValueError."""
    path = os.environ.get(FILE_VARIABLE)
    try:
        return f"{USER}:{Path(path).read_text(encoding='utf-8').strip()}" if path else ""
    except OSError as error:
        raise ValueError(f"{FILE_VARIABLE} is {path}, which cannot be read: {error.strerror}") from None


def admits(path: str, authorization: str) -> bool:
    """Return whether a request for *path* with this header may be answered. Raises ValueError."""
    login = own_login() if path in _GUARDED else ""
    return not login or hmac.compare_digest(authorization.encode(), b"Basic " + base64.b64encode(login.encode()))
