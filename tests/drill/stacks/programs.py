"""Finds the programs of the stacks. Run as a module, it downloads them into a folder."""

import os
import shutil
import sys
from pathlib import Path

from compose.tools import Tool, ToolError, fetch_release, find_tool, version_of

_RELEASE = "forky"
"""The first Debian with Prometheus 3, Alertmanager 0.30 and a current VictoriaMetrics."""
_PACKAGES = ("victoria-metrics", "prometheus", "promtool", "prometheus-alertmanager")
_PROGRAMS = ("victoria-metrics", "vmagent", "vmalert", "prometheus", "promtool", "prometheus-alertmanager")
_REMEDY = "`make drill-stacks` downloads the programs of all stacks and runs the drill with them"
_OLDEST_PROMETHEUS = (3, 0)
"""This version has `--agent` and `rule_query_offset`."""


def find_program(name: str, folder: Path) -> Path:
    """Return the path of a program: from PATH, else from *folder*. Raises ToolError if it is missing or too old."""
    if name == "alertmanager":
        return find_tool(Tool.ALERTMANAGER, folder)
    found = shutil.which(name) or shutil.which(name, path=folder.absolute() / "usr" / "bin")
    if found is None:
        raise ToolError(f"{name} is neither on PATH nor in {folder}/usr/bin. {_REMEDY}.")
    if name == "prometheus" and (version_of(Path(found)) or _OLDEST_PROMETHEUS) < _OLDEST_PROMETHEUS:
        raise ToolError(f"--stack needs Prometheus 3, and {found} is older. {_REMEDY}.")
    return Path(found)


if __name__ == "__main__":
    _folder = Path(sys.argv[1])
    try:
        if not all(os.access(_folder / "usr" / "bin" / each, os.X_OK) for each in _PROGRAMS):
            fetch_release(_RELEASE, _PACKAGES, _folder)
    except ToolError as error:
        sys.exit(str(error))
