"""The logins with which `outrider serve` reaches Prometheus and Alertmanager."""

import os
from dataclasses import replace
from typing import Any

from compose.settings.backend import Login
from compose.settings.file import Settings
from compose.settings.topology import handed_over
from telemetry.apis.job_login import FILE_VARIABLE, USER


def in_this_process(login: Login, settings: Settings) -> Login:
    """Return *login* with the paths that systemd or the deployed job gives its files."""
    password_file = os.environ.get(FILE_VARIABLE)
    if password_file and login == settings.deploy.login:
        login = replace(login, username=USER, password_file=password_file)
    files: dict[str, Any] = {name: handed_over(path) for name, path in login.files.items()}
    return replace(login, **files)
