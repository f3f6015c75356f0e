"""The login that `outrider serve` requires, and sends to its peer: that of `outrider deploy`, or `serve.password_file`.

Prometheus gets a scrape password, which is derived from that one, and opens only /metrics.
"""

import base64
import hmac
import os
from pathlib import Path

from telemetry.shared.saved_text import NoText, read_saved

USER = "outrider"
FILE_VARIABLE = "OUTRIDER_PASSWORD_FILE"
"""Names the password of `outrider deploy`, which takes precedence."""
CHALLENGE = {"WWW-Authenticate": 'Basic realm="Outrider"'}

_BYTES_MAX = 4_096
_GUARDED = ("/metrics", "/state")
"""These paths show the causes of all namespaces."""
_GUARDED_IN_JOB = (*_GUARDED, "/targets", "/", "/incident", "/jobs", "/job", "/agents", "/week")
"""Without ACLs, the pages would show every job to anyone. The other paths show no job, or ask for a Nomad token."""


def password_in(path: str, setting: str = "serve.password_file") -> str:
    """Return the password in the file that *setting* names. Raises ValueError."""
    try:
        password = read_saved(Path(path), _BYTES_MAX).strip()
        if password and "\n" not in password:
            return password
        problem = "has several lines" if password else "is empty"
    except OSError as error:
        problem = f"cannot be read: {error.strerror}"
    except NoText as error:
        raise ValueError(f"{setting} is {path}, which {error}") from None
    raise ValueError(f"{setting} is {path}, which {problem}; save only the password in that file")


def own_login(password_file: str = "") -> str:
    """Return USER:PASSWORD, or "" if no login is set. Each call reads the password file. Raises ValueError."""
    if path := os.environ.get(FILE_VARIABLE):
        return f"{USER}:{password_in(path, FILE_VARIABLE)}"
    return password_file and f"{USER}:{password_in(password_file)}"


def scrape_password(password: str) -> str:
    """Return the password that can only scrape. It changes with *password*, and does not reveal a random one."""
    return hmac.new(password.encode(), b"outrider scrape", "sha256").hexdigest()


def admits(path: str, authorization: str, password_file: str = "") -> bool:
    """Return whether a request for *path* with this header may be answered. Raises ValueError."""
    login = own_login(password_file) if path in (_GUARDED_IN_JOB if os.environ.get(FILE_VARIABLE) else _GUARDED) else ""
    if not login or _is_login(authorization, login):
        return True
    password = login.removeprefix(f"{USER}:")
    return path == "/metrics" and _is_login(authorization, f"{USER}:{scrape_password(password)}")


def _is_login(authorization: str, login: str) -> bool:
    return hmac.compare_digest(authorization.encode(), b"Basic " + base64.b64encode(login.encode()))
