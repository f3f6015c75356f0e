"""The settings of a simulated `serve`, and the routes of its Alertmanager."""

from collections.abc import Mapping
from functools import cache
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

import yaml

from compose.install.builder.generate import MERGED_FILE, merged_alertmanager
from compose.serve.messages.writer import Messages
from compose.settings.file import Settings, parse_settings

TEAM = "shop"
"""The name of the team, and of its receiver. Every other receiver is that of the operators."""
_WITHOUT_RECEIVERS = """\
cluster: prod
serve: {address: "192.0.2.201:4650"}
servers:
  - {name: server-1, address: "192.0.2.1:4646"}
  - {name: server-2, address: "192.0.2.2:4646"}
  - {name: server-3, address: "192.0.2.3:4646"}
"""


class Installation(NamedTuple):
    """*sections* replace those of the generated `alertmanager.yml`."""

    settings: Settings
    messages: Messages
    sections: Mapping


@cache
def installed(receivers, merged_into=""):
    """Return the installation whose settings have the lines *receivers*, if need be merged into a user's file."""
    settings = parse_settings(_WITHOUT_RECEIVERS + receivers)
    sections = _merged(settings, merged_into) if merged_into else {}
    return Installation(settings, Messages(settings.rules, "prod", "global", {}), sections)


def _merged(settings, text):
    with TemporaryDirectory() as folder:
        file = Path(folder, "alertmanager.yml")
        file.write_text(text)
        merged = yaml.safe_load(merged_alertmanager(settings, file)[MERGED_FILE])
    return {name: merged[name] for name in ("route", "inhibit_rules", "receivers")}


ONE_RECEIVER = installed('receivers: [{name: operators, webhook: {url: "http://192.0.2.210/"}}]')
