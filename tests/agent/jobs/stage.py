"""One agent that is server and client, ours or a real Nomad, with what the jobs of the corpus expect of their node."""

import contextlib
import functools
import re
import shutil
import signal
import subprocess
import tempfile
import threading
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from tests.harness.agents import ACL, Agent, Ports
from tests.harness.cluster import running
from tests.harness.waiting import wait_until

_CONFIG = """
ports {{ http = {ports.http} rpc = {ports.rpc} serf = {ports.serf} {raft} }}
log_level = "INFO"
disable_update_check = true
limits {{ http_max_conns_per_client = 0 }}
client {{
  cpu_total_compute = 100000
  memory_total_mb   = 100000
  gc_max_allocs     = 1000
  network_interface = "lo"
  min_dynamic_port  = {low}
  max_dynamic_port  = {high}
  options {{ "fingerprint.denylist" = "env_aws,env_gce,env_azure,env_digitalocean,vault{no_consul}" }}
  meta {{ rack = "r1" files = "http://127.0.0.1:{files}" }}
  host_network "private" {{ cidr = "127.0.0.0/8" }}
  host_volume "shared" {{ path = "{folder}/shared" }}
  artifact {{ disable_filesystem_isolation = true }}
  chroot_env {{ {chroot} }}
}}
plugin "docker" {{ config {{ gc {{ image = false dangling_containers {{ enabled = false }} }} }} }}
"""
_NO_CONSUL = "consul { auto_advertise = false server_auto_join = false client_auto_join = false }\n"


class _Files(SimpleHTTPRequestHandler):
    def log_message(self, *_):
        pass


@contextlib.contextmanager
def stage(nomad=None, first_port=61_000, *, small_chroot=True, acl=False, more=""):
    """Yield the agent once its node is ready. Its tasks end with it. With *acl*, it is asked with the bootstrap token."""
    with contextlib.ExitStack() as stack:
        # Not below pytest's folder, which tasks that run as nobody cannot enter.
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(ignore_cleanup_errors=True)))
        folder.chmod(0o755)
        _make_files(folder)
        server = stack.enter_context(ThreadingHTTPServer(("127.0.0.1", 0), functools.partial(_Files, directory=folder)))
        threading.Thread(target=server.serve_forever, daemon=True).start()
        stack.callback(server.shutdown)
        ports = Ports.free()
        config = _CONFIG.format(
            ports=ports, raft="" if nomad else f"raft = {ports.raft}", files=server.server_port, folder=folder,
            no_consul="" if "consul {" in more else ",consul",
            low=first_port, high=first_port + 499, chroot=_chroot() if small_chroot else "",
        )  # fmt: skip
        config += ACL * acl + more + _NO_CONSUL * (bool(nomad) and "consul {" not in more)
        agent = Agent(folder, "dev", config, ports, "-dev")
        if nomad:
            agent.command = lambda: [str(nomad)]
        stack.enter_context(running(agent))
        stack.callback(agent.wait, 90)
        stack.callback(agent.kill, signal.SIGINT)
        if acl:
            agent.bootstrap()
        wait_until(lambda: any(node["Status"] == "ready" for node in agent.get("/v1/nodes").json()), 60, "a node")
        yield agent


def drivers_of(agent):
    """Return the drivers that work on the agent's node; docker only if the corpus' image is there."""
    found = {name for name, driver in agent.get("/v1/nodes").json()[0]["Drivers"].items() if driver["Healthy"]}
    has_image = "docker" in found and subprocess.check_output(["docker", "images", "--quiet", "busybox:1.36"])
    return found if has_image else found - {"docker"}


def _make_files(folder):
    (folder / "shared").mkdir()
    (folder / "shared").chmod(0o777)
    (folder / "note.txt").write_text('{{ "note" }}\n')
    (folder / "app/bin").mkdir(parents=True)
    (folder / "app/bin/run").write_text("#!/bin/sh\necho ran\n")
    (folder / "app/bin/run").chmod(0o755)
    for kind in ("gztar", "zip"):
        shutil.make_archive(str(folder / "app"), kind, folder / "app")
    for words in (
        "init",
        "add .",
        "-c user.name=t -c user.email=t@example.org commit -m app",
        "tag v1",
        "update-server-info",
    ):
        subprocess.run(["git", *words.split()], cwd=folder / "app", check=True, capture_output=True)


def _chroot():
    """A few programs with their libraries: a real Nomad copies its chroot, which is gigabytes by default."""
    programs = [f"/bin/{name}" for name in ("sh", "cat", "id", "tail", "sleep")]
    paths = {"/etc/passwd", *re.findall(r"/[^\s:]+", subprocess.check_output(["ldd", *programs], text=True))}
    return " ".join(f'"{Path(path).resolve()}" = "{path}"' for path in sorted(paths))
