"""Asks running programs for their versions, because an image's tag or a folder's name can be wrong."""

import requests


def versions_line(prometheus, alertmanager, headers=None):
    """Return the line for the scoreboard of `make gate`. Both programs are given as HOST:PORT."""
    build = requests.get(f"http://{prometheus}/api/v1/status/buildinfo", headers=headers, timeout=30).json()
    status = requests.get(f"http://{alertmanager}/api/v2/status", headers=headers, timeout=30).json()
    return f"ran: Prometheus {build['data']['version']}, Alertmanager {status['versionInfo']['version']}"
