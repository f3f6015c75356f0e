"""What the receiver and `why` say about Docker's failures: a real engine, a real Nomad, and `serve`."""

import json
import select
import shutil
import socket
import socketserver
import subprocess
import tempfile
import threading
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

from compose.lab.local.receiver import read_records
from tests.drill.jobs import SECOND, job, with_group, with_job, with_task
from tests.harness.ports import free_ports
from tests.integration.quorum.lab import Lab, until
from tests.tools import newest_nomad

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]
IMAGE, ENGINE = "busybox:1.36", "/var/run/docker.sock"


class Registry(BaseHTTPRequestHandler):
    """Has no image, and never answers about the one called `slow`."""

    def do_GET(self):
        if "/slow/" in self.path:
            self.server.is_over.wait(300)
            return
        body = json.dumps({"errors": [{"code": "MANIFEST_UNKNOWN", "message": "manifest unknown"}]}).encode()
        self.send_response(200 if self.path == "/v2/" else 404)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def handle(self):
        if self.rfile.peek(1)[:1].isalpha():  # Docker tries TLS first
            super().handle()

    def log_message(self, *_):
        """Say nothing."""


class Relay(socketserver.BaseRequestHandler):
    """Forwards to the engine while `flows` is set."""

    def handle(self):
        with suppress(OSError), socket.socket(socket.AF_UNIX) as engine:
            engine.connect(ENGINE)
            other = {engine: self.request, self.request: engine}
            while data := (ready := select.select(list(other), [], [])[0][0]).recv(65_536):
                self.server.flows.wait()
                other[ready].sendall(data)


@contextmanager
def serving(server):
    server.daemon_threads, server.is_over, server.flows = True, threading.Event(), threading.Event()
    server.flows.set()
    threading.Thread(target=server.serve_forever, daemon=True).start()
    with server:
        try:
            yield server
        finally:
            server.is_over.set()
            server.flows.set()
            server.shutdown()


def run(lab, name, image=IMAGE, deadline=120, **config):
    body = with_task(
        job(name), Driver="docker", Config={"image": image, "args": ["sleep", "600"], "network_mode": "none"} | config
    )
    update = {"MaxParallel": 1, "MinHealthyTime": 11 * SECOND, "HealthyDeadline": deadline * SECOND}
    lab.put("/v1/jobs", with_job(with_group(body, Update=update), Datacenters=["dc1"]))


def page(lab, name):
    """Return the description of the page about a job, once it has come."""

    def found():
        alerts = (each for record in read_records(lab.cluster.record) for each in record.notification.alerts)
        own = (e for e in alerts if (e.labels["alertname"], e.labels.get("exported_job")) == ("NomadJobDown", name))
        return next((each.annotations["description"] for each in own), "")

    until(found, 180, f"page about {name}")
    return found()


def test_a_wrong_tag_a_slow_pull_and_a_hung_engine_are_named(tmp_path, prometheus_tools):
    has_image = shutil.which("docker") and not subprocess.call(["docker", "image", "inspect", "-f=.", IMAGE])
    if not (has_image and newest_nomad()):
        pytest.skip(f"it needs a real Nomad, and a Docker engine with {IMAGE}")
    ports = dict(
        zip(("prometheus_port", "alertmanager_port", "receiver_port", "exporter_port"), free_ports(4), strict=True)
    )
    with (
        tempfile.TemporaryDirectory() as short,
        serving(socketserver.ThreadingUnixStreamServer(f"{short}/docker.sock", Relay)) as relay,
        serving(ThreadingHTTPServer(("127.0.0.1", 0), Registry)) as registry,
        Lab(
            tmp_path,
            nomad=newest_nomad(),
            tools=prometheus_tools,
            port_base=free_ports(40)[0],
            servers=1,
            clients=1,
            has_watchers=True,
            acl_token="",
            docker_socket=Path(relay.server_address),
            **ports,
        ).running() as lab,
    ):
        host = f"127.0.0.1:{registry.server_port}"
        try:
            for name in ("blog", "shop"):
                run(lab, name)
            until(lambda: all(lab.get(f"/v1/job/{each}")["Stable"] for each in ("blog", "shop")), 120, "deployments")

            run(lab, "blog", f"{host}/blog:typo")
            run(lab, "slow", f"{host}/slow:1")
            waits = "waits for the download of its image on client client-1"
            until(lambda: waits in lab.outrider("why", "slow").stdout, 30, "word on the download")
            text = page(lab, "blog")
            assert f"Cause: Image {host}/blog:typo does not exist. Version 1 has never worked." in text
            assert ("-namespace default blog 0` reverts" in text, "alloc logs" in text) == (True, False), text

            relay.flows.clear()
            run(lab, "shop", deadline=25, hostname="changed")
            waits = "waits for the old one to stop on client client-1"
            assert waits in page(lab, "shop")
            assert waits in lab.outrider("why", "shop").stdout
        finally:
            relay.flows.set()
            for name in ("blog", "shop", "slow"):
                with suppress(Exception), lab.api() as api:
                    api.delete(f"/v1/job/{name}")
            until(lambda: all(each["ClientStatus"] != "running" for each in lab.get("/v1/allocations")), 30)
