"""Runs panels through `@grafana/data` in Node.js.

`python -m tests.dashboards.grafana_data` installs the locked packages of `node/` into `.outrider/node`.
"""

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

SOURCE = Path(__file__).with_name("node")
LOCK = SOURCE / "package-lock.json"
FOLDER = Path(__file__).parents[2] / ".outrider/node"
OLDEST_NODE = 20
SECONDS_MAX = 1_800
INSTALLED = FOLDER / "installed-lock.json"
CONDA = FOLDER / "conda-forge"
PATH = f"{CONDA}/bin:{os.environ.get('PATH', '')}"


def find():
    """Return the program `node` if the locked packages are installed, else None."""
    is_current = INSTALLED.exists() and INSTALLED.read_bytes() == LOCK.read_bytes()
    return shutil.which("node", path=PATH) if is_current else None


def install():
    """Install the packages unless they are current, and conda-forge's Node.js if the machine has none."""
    if find():
        return
    shutil.copytree(SOURCE, FOLDER, dirs_exist_ok=True)
    node = shutil.which("node", path=PATH)
    if not node or not shutil.which("npm", path=PATH) or int(_run(node, "--version")[1:].split(".")[0]) < OLDEST_NODE:
        if shutil.which("micromamba") is None:
            sys.exit(
                f"install Node.js {OLDEST_NODE} or newer with npm, or micromamba, which fetches it from conda-forge"
            )
        channel = ("--override-channels", "--channel", "conda-forge")
        _run("micromamba", "create", "--yes", "--quiet", "--prefix", CONDA, *channel, f"nodejs>={OLDEST_NODE}")
    _run("npm", "ci", "--no-audit", "--no-fund", cwd=FOLDER, env=os.environ | {"PATH": PATH})
    shutil.copy(LOCK, INSTALLED)


def drawn(node, panels):
    """Return what Grafana shows of *panels*, each a panel's JSON and its results. `node/panels.cjs` has both formats."""
    environment = os.environ | {"NODE_PATH": str(FOLDER / "node_modules"), "TZ": "UTC"}
    return json.loads(_run(node, SOURCE / "panels.cjs", input=json.dumps(panels), env=environment))


def _run(*command, **options):
    done = subprocess.run(command, capture_output=True, text=True, timeout=SECONDS_MAX, check=False, **options)
    assert 0 == done.returncode, f"{command[0]} failed:\n{done.stderr[-3000:]}"
    return done.stdout


if __name__ == "__main__":
    install()
