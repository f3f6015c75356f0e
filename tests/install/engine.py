"""A Docker engine in the namespaces of `make year`. The job uses the host network, which is that of its engine."""

import subprocess

from compose.settings.deploy import ALERTMANAGER, PROMETHEUS
from tests import tools
from tests.harness.waiting import wait_until

IMAGES = {each.name: each.image for each in (PROMETHEUS, ALERTMANAGER)}


def docker(*words, check=True, **more):
    return subprocess.run(["docker", *words], check=check, stdout=subprocess.DEVNULL, **more).returncode


def start_engine(table, folder, release):
    """Build `outrider-year:old` and `:new` with the machine's engine, which has a network, and load them into a new one."""
    build, archive = ("build", "--quiet", "--file=compose/Dockerfile"), folder / "images.tar"
    source = subprocess.check_output(["git", "archive", release], cwd=tools.ROOT)
    docker(*build, "--tag=outrider-year:old", "-", input=source)
    listed = subprocess.check_output(["git", "ls-files", "--cached", "--others", "--exclude-standard"], cwd=tools.ROOT)
    source = subprocess.check_output(["tar", "-c", "-T", "-"], input=listed, cwd=tools.ROOT)
    docker(*build, "--tag=outrider-year:new", "-", input=source)
    for image in IMAGES.values():
        if docker("image", "inspect", image, check=False):
            docker("pull", image)
    docker("save", f"--output={archive}", "outrider-year:old", "outrider-year:new", *IMAGES.values())
    # In this mount namespace, the new engine takes the usual socket. Its data ends with the namespace.
    subprocess.run(["mount", "-t", "tmpfs", "run", "/run"], check=True)
    (folder / "docker.json").write_text('{"data-root": "/run/images", "bridge": "none", "iptables": false}')
    table.start("docker", ["dockerd", f"--config-file={folder}/docker.json"])
    wait_until(lambda: not docker("info", check=False, stderr=subprocess.DEVNULL), 120, "Docker answers")
    docker("load", f"--input={archive}")
    archive.unlink()
