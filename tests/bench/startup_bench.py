"""`outrider agent -dev`: from the command to the first answer that names a leader.

Baseline: a real Nomad 1.11.3, started in turns with this agent.
"""

import argparse
import json
import statistics
import subprocess
import tempfile
import time
import urllib.error
import urllib.request
from pathlib import Path

from compose.lab.local.settings import default_agent_command
from tests.bench.figures import progress, sized, spread
from tests.bench.servers import for_nomad, real_nomad
from tests.harness.agents import Ports

GIVE_UP_SECONDS = 120.0


def main() -> None:
    """Print the figures."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--starts", type=int, default=sized(11, 1))
    options = parser.parse_args()
    nomad = real_nomad()
    ours, theirs = zip(*((start(), start(nomad)) for _ in range(options.starts)), strict=True)
    print("\n".join(spread("startup.nomad_dev_leader", list(theirs), "s")))
    print("\n".join(spread("startup.dev_leader", list(ours), "s", statistics.median(theirs))))


def start(nomad: str = "") -> float:
    """Return the seconds from exec to the first answer that names a leader. With *nomad*, run that program."""
    progress(f"starting {nomad or 'this agent'}")
    with tempfile.TemporaryDirectory() as folder:
        config, ports = Path(folder) / "agent.hcl", Ports.free()
        config.write_text(for_nomad(str(ports)) if nomad else str(ports))
        command = [*([nomad] if nomad else default_agent_command()), "agent", "-dev", "-config", str(config)]
        began = time.monotonic()
        process = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        try:
            wait_leader(process, ports.http, began)
            return time.monotonic() - began
        finally:
            process.terminate()
            process.wait(GIVE_UP_SECONDS)


def wait_leader(process: subprocess.Popen[bytes], port: int, began: float) -> None:
    """Return once the agent names a leader."""
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    while time.monotonic() - began < GIVE_UP_SECONDS:
        if process.poll() is not None:
            raise SystemExit(f"the agent ended with status {process.returncode}")
        try:
            with opener.open(f"http://127.0.0.1:{port}/v1/status/leader", timeout=6) as answer:
                if json.load(answer):
                    return
        except urllib.error.URLError, OSError, ValueError:
            pass
        time.sleep(0.01)
    raise SystemExit(f"no leader within {GIVE_UP_SECONDS} s")


if __name__ == "__main__":
    main()
