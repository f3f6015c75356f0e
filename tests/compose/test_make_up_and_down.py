"""`make up` continues a running demo, and `make down` stops only what its own clone has started."""

import os
import subprocess
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2].resolve()
DOCKER = """#!/bin/sh
case "$*" in
  ps*"working_dir=$STARTED_IN") echo 0123abcd;;
  "compose down") echo removed;;
esac
"""


@pytest.mark.parametrize(("started_in", "said"), [(ROOT, "removed\n"), (ROOT.with_name("another"), "")])
def test_the_containers_of_another_clone_stay(tmp_path, started_in, said):
    """All clones have the same project name."""
    (tmp_path / "docker").write_text(DOCKER)
    (tmp_path / "docker").chmod(0o755)
    environment = {"PATH": f"{tmp_path}:{os.defpath}", "STARTED_IN": str(started_in)}

    # Without BIN, it would stop the developer's local cluster too.
    assert said == subprocess.check_output(["make", "down", f"BIN={tmp_path}"], cwd=ROOT, env=environment, text=True)


@pytest.mark.parametrize(
    ("listed", "target"),
    [
        ("NAME PID STATE ADDRESS ROLE\nserver-1 7 dead a server\nserver-2 8 running b leader", "up-local"),
        ("NAME PID STATE ADDRESS ROLE\nserver-1 7 paused a server", "up-local"),
        ("NAME PID STATE ADDRESS ROLE\nserver-1 7 dead a server", "up-docker"),
        ("no cluster is running in .outrider/local; start one with outrider up", "up-docker"),
    ],
)
def test_up_prefers_a_running_local_demo_to_docker(tmp_path, listed, target):
    for name, script in {"docker": DOCKER, "outrider": f"#!/bin/sh\necho '{listed}'\n"}.items():
        (tmp_path / name).write_text(script)
        (tmp_path / name).chmod(0o755)
    environment = {"PATH": f"{tmp_path}:{os.defpath}"}

    # With `echo` in place of the inner `make`, nothing starts.
    said = subprocess.check_output(["make", "up", f"BIN={tmp_path}", "MAKE=echo"], cwd=ROOT, env=environment, text=True)

    assert target == said.split()[-1]
