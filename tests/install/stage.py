"""What the proofs of the installations share: a Nomad with ACLs and TLS, an operator's shell, and a clean `check`."""

import json
import os
import re
import shutil
import signal
import subprocess
import sys
import uuid
from contextlib import suppress
from pathlib import Path

from compose.lab.local.tls import api_of
from tests.harness.cluster import local_settings, watched
from tests.harness.waiting import wait_until
from tests.integration.test_check import OF_THE_MACHINE

ROOT = Path(__file__).parents[2]
COMMAND_SECONDS = 600


def manual_commands(heading, page):
    """Return the commands of the first `sh` block below *heading* in *page*, without comments."""
    text = (ROOT / page).read_text(encoding="utf-8")
    block = re.search(rf"^#+ {re.escape(heading)}\n.*?```sh\n(.*?)```", text, re.DOTALL | re.MULTILINE)[1]
    lines = (re.sub(r"(^|\s+)# .*", "", line) for line in re.sub(r"\\\n\s*", "", block).splitlines())
    return [line for line in lines if line]


def secured_cluster(folder, nomad, **chosen):
    """Run three servers and a client with ACLs and mutual TLS, a Prometheus, an Alertmanager and a receiver.

    *nomad* is the program, or None for our agent; *chosen* are further `LocalSettings`.
    """
    usual = {"clients": 1, "tls": True, "acl_token": str(uuid.uuid4()), "raft_multiplier": 3}
    return watched(local_settings(folder, nomad=nomad, **usual | chosen))


class Operator:
    """A shell in an empty folder, with Nomad's variables and a management token. It knows nothing of the checkout.

    *examples* maps the manual's example addresses and paths to those of this run. Nothing else in a command changes.
    """

    def __init__(self, folder, cluster, examples):
        self.folder, self.examples = folder / "work", examples
        self.folder.mkdir(parents=True)
        self._home, self._background = folder, []
        api = api_of(cluster.settings, cluster.settings.server_agents[0], 30.0)
        path = [each for each in os.environ["PATH"].split(":") if not shutil.which("outrider", path=each)]
        self.env = {name: text for name, text in os.environ.items() if not name.startswith(("PYTHON", "NOMAD_"))} | {
            "PATH": ":".join([str(folder / "bin"), *path]),
            "PIPX_HOME": str(folder / "pipx"),
            "PIPX_BIN_DIR": str(folder / "bin"),
            "STATE_DIRECTORY": str(folder / "state"),
            "NOMAD_ADDR": api.address,
            "NOMAD_TOKEN": api.token,
            "NOMAD_CACERT": api.ca_cert,
            "NOMAD_CLIENT_CERT": api.client_cert,
            "NOMAD_CLIENT_KEY": api.client_key,
        }

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for process in self._background:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()

    def install(self, command, source="clone"):
        """Run *command* in a copy of the checkout, and delete the copy.

        With the *source* "wheel" or "git", the command gets a wheel of the copy, or the URL of the last commit, for its `.`.
        """
        clone = self._home / "clone"
        listed = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
        for name in subprocess.check_output(listed, cwd=ROOT, text=True).split("\0"):
            if (ROOT / name).is_file():
                (clone / name).parent.mkdir(parents=True, exist_ok=True)
                shutil.copy(ROOT / name, clone / name)
        if not shutil.which("pipx", path=self.env["PATH"]):
            venv = self._home / "pipx-itself"
            subprocess.run([sys.executable, "-m", "venv", venv], check=True)
            subprocess.run([venv / "bin/pip", "install", "--quiet", "pipx"], check=True)
            (self._home / "bin").mkdir(exist_ok=True)
            (self._home / "bin/pipx").symlink_to(venv / "bin/pipx")
        if source == "wheel":
            subprocess.run([sys.executable, "-m", "pip", "wheel", "--quiet", "--no-deps", "."], cwd=clone, check=True)
            self.run(command.replace(" .", f" {next(clone.glob('*.whl'))}"))
        elif source == "git":
            self.run(command.replace(" .", f" git+{ROOT.as_uri()}"))
        else:
            self.run(command, cwd=clone)
        shutil.rmtree(clone)

    def run(self, command, *, cwd=None, answer="", must_succeed=True):
        """Type *command*, and *answer* if it asks; one that ends with `&` runs until the operator leaves."""
        for example, real in self.examples.items():
            command = command.replace(example, str(real))
        print(f"$ {command}", flush=True)
        place = {"shell": True, "cwd": cwd or self.folder, "env": self.env}
        if command.endswith("&"):
            self._background.append(subprocess.Popen(command.removesuffix("&"), start_new_session=True, **place))
            return None
        done = subprocess.run(
            command, input=answer, capture_output=True, text=True, timeout=COMMAND_SECONDS, check=False, **place
        )
        print(done.stdout + done.stderr, flush=True)
        assert done.returncode == 0 or not must_succeed, f"`{command}` ended with {done.returncode}"
        return done


def prove_clean(operator, command="outrider check", expected=frozenset()):
    """Wait until `check` finds only *expected* and this machine's latencies, and has no note about missing rights."""

    def is_clean():
        said = json.loads(operator.run(f"{command} --json", must_succeed=False).stdout)
        return not said["unasked"] and {each["check"] for each in said["findings"]} - OF_THE_MACHINE == expected

    wait_until(is_clean, 120, "`check` finds nothing")
