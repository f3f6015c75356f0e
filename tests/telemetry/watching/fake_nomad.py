"""A server's HTTP API as the exporter reads it, on a real socket of loopback: well, or in trouble of any kind."""

import contextlib
import copy
import json
import socket
import threading
import zlib
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qs, unquote, urlsplit

from telemetry.scrape.description import Target

GOLDEN = Path(__file__).parents[2] / "golden" / "nomad-2.0.5" / "api"
_SELF = json.loads((GOLDEN / "agent-self.json").read_text())
_PILOT = json.loads((GOLDEN / "operator-autopilot-health.json").read_text())
LISTS = {
    path: json.loads((GOLDEN / f"{path.rpartition('/')[2]}.json").read_text())
    for path in ("/v1/nodes", "/v1/jobs", "/v1/deployments", "/v1/evaluations")
} | {"/v1/plugins": [], "/v1/volumes": [], "/v1/namespaces": [{"Name": "default"}]}


def csi_plugin(name, *, controllers=(1, 1), nodes=(3, 3)):
    """Return a plugin as a Nomad 1.11.3 lists it, with how many are healthy and expected of each."""
    return {
        "ID": name,
        "Provider": "ebs.csi.aws.com",
        "ControllerRequired": True,
        "ControllersHealthy": controllers[0],
        "ControllersExpected": controllers[1],
        "NodesHealthy": nodes[0],
        "NodesExpected": nodes[1],
        "CreateIndex": 13,
        "ModifyIndex": 20,
    }


def csi_volume(name, plugin, *, namespace="default", schedulable=True):
    return {"ID": name, "Namespace": namespace, "Name": name, "PluginID": plugin, "Schedulable": schedulable}


class FakeNomad:
    """One server. Change its attributes at any time; `answers` goes before what it would say by itself.

    There a path has its status, headers if any, and body; with the status 0 the connection is closed without an answer.
    With a *context* it speaks TLS.
    """

    def __init__(self, name, *, leads=False, leader="10.0.0.1:4647", context=None):
        self.name = name
        self.leads = leads
        self.leader = leader
        self.last_contact = "0" if leads else "20ms"
        self.healthy = True
        self.index = 83
        self.behind = 0
        """How many entries of the log it lacks, which only stale reads show."""
        self.lists = copy.deepcopy(LISTS)
        self.answers = {}
        self.hangs = False
        self.events = None
        """Lines of the event stream once it offers one: a list that may grow; None in it ends the stream."""
        self.stream_status = b"HTTP/1.1 200 OK"
        self.jobs = {}
        self.earlier_versions = []
        """Whole jobs by their ID."""
        self.allowed = None
        """The namespaces that the token may read; None for all."""
        self.streams_silently = lambda namespace: False
        """Whether the stream of a namespace is refused as from Nomad 1.11.2 on: 200, and nothing more."""
        self.seen = []
        self.requests = []
        """Method, headers and body of each."""
        self._tokens = []
        self.asked = threading.Event()
        self._release = threading.Event()
        self.connections = []
        self._server = _Server(("127.0.0.1", 0), _Handler)
        self._server.fake = self
        if context is not None:
            self._server.socket = context.wrap_socket(self._server.socket, server_side=True)
        self._thread = threading.Thread(target=self._server.serve_forever, args=(0.01,), daemon=True)
        self._thread.start()

    @property
    def target(self):
        return Target(name=self.name, address=f"127.0.0.1:{self._server.server_address[1]}")

    @property
    def url(self):
        return f"http://{self.target.address}"

    def paths(self):
        """Return what was asked for, without options."""
        return [urlsplit(path).path for path in self.seen]

    def asked_with(self, token):
        """Return the paths that were asked for with *token*."""
        return {path for path, sent in list(self._tokens) if sent == token}

    def close(self):
        """End it; from then on its port refuses."""
        self._release.set()
        self._server.shutdown()
        self._server.server_close()
        self._thread.join()
        for connection in self.connections:
            with contextlib.suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)

    def wait_released(self):
        self._release.wait(30)

    def is_released(self):
        """Say whether it was closed, after a moment in which it may be."""
        return self._release.wait(0.05)

    def answer(self, path, query):
        """Return status, headers and body."""
        if path in self.answers:
            status, *headers, body = self.answers[path]
            return status, *(headers or [{}]), body
        if path == "/v1/status/leader":
            return 200, {}, json.dumps(self.leader).encode()
        if path == "/v1/agent/self":
            return 200, {}, json.dumps(self._self()).encode()
        if path == "/v1/operator/autopilot/health":
            body = _PILOT | {"Healthy": self.healthy, "Servers": self._healths()}
            return (200 if self.healthy else 429), {}, json.dumps(body).encode()
        if path == "/v1/evaluations/count":
            status = query["filter"][0].split('"')[1]
            count = sum(item["Status"] == status for item in self.lists["/v1/evaluations"])
            return 200, {}, json.dumps({"Count": count}).encode()
        if self.allowed is not None and query.get("namespace", ["*"])[0] not in {"*", *self.allowed}:
            return 403, {}, b"Permission denied"
        if path in self.lists:
            items = [each for each in self.lists[path] if self._shows(each.get("Namespace") or each.get("Name"), path)]
            return self._page(items, query)
        if path.startswith("/v1/job/") and (name := unquote(path[8:].removesuffix("/versions"))) != unquote(path[8:]):
            versions = [self.jobs.get(name), *self.earlier_versions]
            return (200, {}, json.dumps({"Versions": versions}).encode()) if name in self.jobs else (404, {}, b"")
        if path.startswith("/v1/job/") and unquote(path.removeprefix("/v1/job/")) in self.jobs:
            return 200, {}, json.dumps(self.jobs[unquote(path.removeprefix("/v1/job/"))]).encode()
        return 404, {}, b""

    def _shows(self, namespace, path):
        return self.allowed is None or path == "/v1/nodes" or namespace in self.allowed

    def _page(self, items, query):
        if "prefix" in query:
            items = [each for each in items if each["ID"].startswith(query["prefix"][0])]
        token = query.get("next_token", [""])[0]
        start = next((at for at, item in enumerate(items) if item["ID"] == token), len(items)) if token else 0
        end = start + int(query.get("per_page", ["1000000"])[0])
        more = {"X-Nomad-Nexttoken": items[end]["ID"]} if end < len(items) else {}
        index = self.index - self.behind * ("stale" in query)
        return 200, {"X-Nomad-Index": str(index), **more}, json.dumps(items[start:end]).encode()

    def _self(self):
        body = copy.deepcopy(_SELF)
        body["member"]["Name"] = f"{self.name}.global"
        body["stats"]["nomad"] |= {"leader": str(self.leads).lower(), "leader_addr": self.leader}
        body["stats"]["raft"]["last_contact"] = self.last_contact
        return body

    def _healths(self):
        template = _PILOT["Servers"][0]
        return [
            template | {"Name": f"{self.name}.global", "Leader": self.leads, "Healthy": True},
            template | {"Name": "other.global", "Leader": not self.leads, "Healthy": self.healthy},
        ]


class _Server(ThreadingHTTPServer):
    daemon_threads = True

    def handle_error(self, request, client_address):
        """Say nothing of a client that went away: ends in the middle of an answer are what is tested."""


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    # Header and body are written one after the other, and the second would wait 40 ms for an acknowledgement.
    disable_nagle_algorithm = True

    def setup(self):
        super().setup()
        self.server.fake.connections.append(self.connection)

    def do_GET(self):
        fake = self.server.fake
        body = self.rfile.read(int(self.headers.get("Content-Length") or 0))
        fake.requests.append((self.command, dict(self.headers), body))
        fake.seen.append(self.path)
        fake._tokens.append((urlsplit(self.path).path, self.headers.get("X-Nomad-Token")))
        fake.asked.set()
        if fake.hangs:
            fake.wait_released()
            self.close_connection = True
            return
        parts = urlsplit(self.path)
        if parts.path == "/v1/event/stream" and fake.events is not None:
            self._stream(fake)
            return
        status, headers, body = fake.answer(parts.path, parse_qs(parts.query, keep_blank_values=True))
        if status == 0:
            self.close_connection = True
            return
        self.send_response(status)
        for name, value in headers.items():
            self.send_header(name, value)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_PUT = do_POST = do_DELETE = do_GET  # noqa: N815 - the name http.server looks for

    def _stream(self, fake):
        """Send events as they come, and heartbeats, as a Nomad does that frames nothing."""
        self.close_connection = True
        self.wfile.write(fake.stream_status + b"\r\nContent-Type: application/json\r\n\r\n")
        packer = zlib.compressobj(wbits=31) if b"gzip" in fake.stream_status else None

        def send(line):
            self.wfile.write(packer.compress(line) + packer.flush(zlib.Z_SYNC_FLUSH) if packer else line)

        if fake.streams_silently(parse_qs(urlsplit(self.path).query)["namespace"][0]):
            fake.wait_released()
            return
        send(b"{}\n")
        sent = 0
        while not fake.is_released():
            lines = fake.events[sent:]
            sent += len(lines)
            for line in lines:
                if line is None:
                    return
                send(json.dumps(line).encode() + b"\n")
            if not lines:
                send(b"{}\n")

    def log_message(self, *args):
        pass
