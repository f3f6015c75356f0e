"""Runs the manual's restart script, unchanged, on agents that listen on loopback."""

import json
import os
import re
import subprocess
import sys
from pathlib import Path

PAGE = Path(__file__).parents[2] / "docs/on-call/restart.md"
SSH = '#!/bin/sh\necho "ssh $1"\nread -r restarted\n'
"""Asks the test to restart an agent, and waits for its reply."""


class Operator:
    """A shell in *folder*, with an outrider.yaml for the *servers*, and with *token*."""

    def __init__(self, folder, servers, token):
        folder.mkdir()
        listed = [{"name": server.name, "address": f"127.0.0.1:{server.ports.http}"} for server in servers]
        (folder / "outrider.yaml").write_text(json.dumps({"cluster": "upgraded", "servers": listed}))
        (folder / "restart.sh").write_text(re.search(r"```sh\n(.*?)```", PAGE.read_text("utf-8"), re.DOTALL)[1])
        (folder / "ssh").write_text(SSH)
        (folder / "ssh").chmod(0o755)
        path = os.pathsep.join([str(folder), str(Path(sys.executable).parent), os.environ["PATH"]])
        env = {"PATH": path, "HOME": str(folder), "NOMAD_TOKEN": token}
        self._folder = folder
        self._options = {"cwd": folder, "env": env, "text": True, "stdout": subprocess.PIPE}

    def ask(self, *words):
        """Print the answer of `ok-to-stop`, and return its exit code."""
        done = subprocess.run(["outrider", "ok-to-stop", "-f", "outrider.yaml", *words], check=False, **self._options)
        print(f"ok-to-stop {' '.join(words)}: {done.stdout}", end="", flush=True)
        return done.returncode

    def run_loop(self, agents, restart):
        """Run the script for *agents*. Its `ssh` calls *restart* with the agent."""
        by_name = {agent.name: agent for agent in agents}
        routes = [f'connect-to = "{agent.name}:4646:127.0.0.1:{agent.ports.http}"\n' for agent in agents]
        (self._folder / ".curlrc").write_text("".join(routes))
        restarted = []
        with subprocess.Popen(["sh", "restart.sh", *by_name], stdin=subprocess.PIPE, **self._options) as loop:
            for line in loop.stdout:
                print(line, end="", flush=True)
                if line.startswith("ssh "):
                    agent = by_name[line.split()[1]]
                    restart(agent)
                    restarted.append(agent)
                    print(file=loop.stdin, flush=True)
        assert (0, agents) == (loop.returncode, restarted), "the loop stopped early"
