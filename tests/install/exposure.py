"""Installs in each of the README's four ways, and lists every listening port and every file with a secret.

`make install-exposure` runs it on a real Nomad with ACLs and TLS. The machine has a second address, which no setting names.
"""

import argparse
import os
import shutil
import subprocess
import sys
import tempfile
import uuid
from contextlib import ExitStack, contextmanager
from pathlib import Path

import psutil
import requests

from compose.install.builder.document import Document
from telemetry.apis.job_login import scrape_password
from tests import tools
from tests.harness.monitoring import run_alertmanager, run_prometheus
from tests.install.premises import HOOK, HOSTS, Premises, in_chroot

OWN, OTHER = "10.9.0.1", "10.8.0.1"
LOOPBACK = "127.0.0.1"
PROMETHEUS = f"http://{LOOPBACK}:9090"
PROMETHEUS_USER, STRANGER = 65534, 12345
MERGE = "--merge-prometheus etc/prometheus.yml --merge-alertmanager etc/alertmanager.yml"
THEIRS = {
    "prometheus": f"alerting: {{alertmanagers: [static_configs: [targets: ['{LOOPBACK}:9093']]]}}\n",
    "alertmanager": f"route: {{receiver: ops}}\nreceivers: [{{name: ops, webhook_configs: [url: '{HOOK}']}}]\n",
}


def listening():
    sockets = psutil.net_connections("inet")
    return {
        (*each.laddr, each.type.name)
        for each in sockets
        if each.status == psutil.CONN_LISTEN or (each.status == psutil.CONN_NONE and not each.raddr)
    }


def files_with(secrets, folder, user=0):
    """Return the files that *user* can read, and that have one of *secrets*. The programs are not searched."""
    skipped = [f"--exclude-dir={name}" for name in ("opt", "proc", "dev", "lib", "usr", ".pyenv")]
    every = subprocess.run(
        ["grep", "-rlsF", "-D", "skip", *skipped, "-f", "-", folder],
        input="\n".join(secrets),
        capture_output=True,
        text=True,
        check=False,
    )

    def is_readable(path):
        return not subprocess.run(["test", "-r", path], user=user, group=user, extra_groups=[], check=False).returncode

    return sorted(os.path.relpath(path, folder) for path in every.stdout.splitlines() if is_readable(path))


class Exposure:
    """Judges what each installation adds to the machine."""

    def __init__(self, site):
        self.site, self.wrong = site, []
        self.hook_secret = uuid.uuid4().hex
        self.secrets = {site.operator["NOMAD_TOKEN"], self.hook_secret}

    def remember(self, *names):
        for name in names:
            secret = (self.site.folder / name).read_text().strip()
            self.secrets |= {secret, scrape_password(secret)}

    @contextmanager
    def judged(self, way, hosts, ports):
        """The block must open *ports*, and may listen only at *hosts*."""
        before = listening()
        yield
        opened = sorted(listening() - before)
        files = files_with(self.secrets, self.site.folder)
        print(f"== {way}", *(f"port {each}" for each in opened), *(f"secret in {each}" for each in files), sep="\n")
        self.wrong += [f"{way}: listens at {each}" for each in opened if each[0] not in hosts]
        self.wrong += [f"{way}: port {port} is not open" for port in ports - {each[1] for each in opened}]
        self.wrong += [
            f"{way}: everybody reads {each}" for each in files_with(self.secrets, self.site.folder, STRANGER)
        ]

    def serve(self, *options, **variables):
        site = self.site
        variables = site.operator | {"STATE_DIRECTORY": str(site.folder / f"state-{len(options)}")} | variables
        site.table.start("serve", ["env", "-C", str(site.folder), site.program, "serve", *options], variables)
        site.until(lambda: answers(f"http://{LOOPBACK}:4650/livez"), "serve runs")

    @contextmanager
    def theirs(self):
        """Run a Prometheus and an Alertmanager. They have a user of their own, as in every distribution."""
        etc = self.site.folder / "etc"
        setpriv = f"setpriv --reuid={PROMETHEUS_USER} --regid={PROMETHEUS_USER} --clear-groups"
        for name in ("NOMAD_CLIENT_CERT", "NOMAD_CLIENT_KEY"):
            os.chown(self.site.operator[name], PROMETHEUS_USER, -1)
        with ExitStack() as stack:
            for name, run, port in (("prometheus", run_prometheus, 9090), ("alertmanager", run_alertmanager, 9093)):
                data, config, script = etc / name, etc / f"{name}.yml", etc / f"{name}.sh"
                data.mkdir(parents=True)
                os.chown(data, PROMETHEUS_USER, PROMETHEUS_USER)
                config.write_text(THEIRS[name])
                script.write_text(f'#!/bin/sh\nexec {setpriv} {tools.find(name)[-1].path} "$@"\n')
                script.chmod(0o755)
                stack.enter_context(run(script, config, data, port))
            yield

    def edit(self, *path, value):
        document = Document(self.site.file.read_text())
        document.put(*path, value=value)
        self.site.file.write_text(document.edited())

    def one_command(self):
        with self.judged("one command", {LOOPBACK}, {4650}):
            self.serve("--notify", f"json://{LOOPBACK}:9095/{self.hook_secret}")
            self.site.until(lambda: answers(f"http://{LOOPBACK}:4650/healthz"), "serve watches")
            self.remember("state-2/local.key")
        self.site.table.stop(["serve"])

    def only_rules(self):
        (self.site.folder / "mixin.yaml").write_text("{}\n")
        with self.judged("only rules", set(), set()):
            self.site.run("build -f mixin.yaml -o mixin")

    def merge(self):
        """Begins with the last release, which writes the password into prometheus.yml."""
        site = self.site
        with self.theirs(), self.judged("your Prometheus", {LOOPBACK, OWN}, {4650}):
            site.release = "old"
            site.run(f"configure --prometheus {PROMETHEUS} --alertmanager http://{LOOPBACK}:9093 --create-token token")
            self.edit("serve", "address", value=f"{OWN}:4650")
            self.remember("token", "serve-password")
            site.release = "new"
            self.serve(NOMAD_TOKEN="")
            site.release = "old"
            site.run(f"build --apply {MERGE}")
            assert "etc/prometheus.yml" in files_with(self.secrets, site.folder, STRANGER)
            site.release = "new"
            assert "so change it" in site.run(f"build --apply {MERGE}").stdout
            self.assert_scraped()
            (site.folder / "serve-password").write_text(uuid.uuid4().hex)
            self.remember("serve-password")
            assert "WARNING" not in site.run(f"build --apply {MERGE}").stdout
            self.assert_scraped()
        assert "serve-password" not in files_with(self.secrets, site.folder, PROMETHEUS_USER)
        site.table.stop(["serve"])
        site.file.unlink()

    def assert_scraped(self):
        targets = requests.get(f"{PROMETHEUS}/api/v1/targets", timeout=30).json()["data"]["activeTargets"]
        assert [""] == [each["lastError"] for each in targets if "exporter" in each["scrapePool"]]

    def job(self):
        site = self.site
        site.run("configure")
        self.edit("deploy", value={name: {"program": in_chroot(name)} for name in THEIRS})
        with self.judged("a Nomad job", {HOSTS["c1"], HOSTS["c2"]}, {4650, 9090, 9093, 9094}):
            site.run(f"deploy -y --no-grafana {site.release_option} --webhook {HOOK}{self.hook_secret}")
            self.remember("outrider-password")


def answers(url):
    try:
        return requests.get(url, timeout=10).ok
    except requests.ConnectionError:
        return False


def main():
    ways = ["one_command", "only_rules", "merge", "job"]
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("nomad", type=Path)
    parser.add_argument("ways", nargs="*", choices=ways)
    given = parser.parse_args()
    if os.getppid() != 1:
        sys.exit("run it with `make install-exposure`, whose namespaces end every process and mount")
    os.umask(0o022)
    # Short, because the path of the Task API's socket may have 108 bytes.
    folder = Path(tempfile.mkdtemp(prefix="e", dir="/tmp"))
    folder.chmod(0o755)
    print(f"the logs stay in {folder}", flush=True)
    site = Premises(folder, given.nomad.resolve())
    site.release = "new"
    for address in (OWN, OTHER):
        subprocess.run(["ip", "addr", "add", f"{address}/32", "dev", "lo"], check=True)
    site.open("c1", "c2")
    exposure = Exposure(site)
    for way in given.ways or ways:
        getattr(exposure, way)()
    shutil.rmtree(folder / "opt")
    print(*exposure.wrong, f"{len(exposure.wrong)} faults", sep="\n")
    sys.exit(bool(exposure.wrong))


if __name__ == "__main__":
    main()
