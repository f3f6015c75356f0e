"""A real Docker engine stops a container with the signal that its image names."""

import subprocess

import pytest

from tests.agent.jobs.runs import CORPUS, Run
from tests.agent.jobs.stage import stage

IMAGE = "outrider-test-stopsignal:1"
JOB = f"""
# step: run
# step: until output up
# step: stop
# step: until allocations 1 complete
# step: until output got
job "stop-signal" {{
  type = "batch"
  group "g" {{
    task "t" {{
      driver       = "docker"
      kill_timeout = "30s"
      config {{
        image   = "{IMAGE}"
        command = "/bin/sh"
        args    = ["-c", "for s in TERM USR1; do trap \\"echo got $s; exit\\" $s; done; echo up; sleep 600 & wait"]
      }}
    }}
  }}
}}
"""


@pytest.mark.slow
def test_a_stop_sends_the_stopsignal_of_the_image(monkeypatch):
    """The task sets no `kill_signal`."""
    if subprocess.run(["sh", "-c", "docker image inspect busybox:1.36"], capture_output=True, check=False).returncode:
        pytest.skip("no Docker engine with busybox:1.36 runs here")
    recipe = b"FROM busybox:1.36\nSTOPSIGNAL SIGUSR1\n"
    subprocess.run(["docker", "build", "--tag", IMAGE, "-"], input=recipe, capture_output=True, check=True)
    monkeypatch.setitem(CORPUS, "stop-signal", JOB)
    try:
        with stage() as agent:
            ((*_, tasks),) = Run(agent, "stop-signal").carry_out().result()["allocations"]
    finally:
        subprocess.run(["docker", "rmi", IMAGE], capture_output=True, check=False)

    assert "up\ngot USR1\n|" == tasks["t"][-1]
