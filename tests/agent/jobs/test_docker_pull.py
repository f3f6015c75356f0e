"""A real Docker engine pulls from a registry on loopback that asks for a password."""

import asyncio
import base64
import gzip
import hashlib
import json
import logging
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from agent.client.drivers.base import DriverError
from agent.client.drivers.docker import Docker
from agent.client.drivers.docker_config import DockerConfig
from agent.config.schema import DockerSettings

_KIND = "application/vnd.docker.distribution.manifest.v2+json"
_EMPTY_TAR = bytes(1024)


def _digest(content):
    return f"sha256:{hashlib.sha256(content).hexdigest()}"


def _described(kind, content):
    return {"mediaType": f"application/vnd.docker.{kind}", "size": len(content), "digest": _digest(content)}


_LAYER = gzip.compress(_EMPTY_TAR)
_CONFIG = json.dumps({"os": "linux", "rootfs": {"type": "layers", "diff_ids": [_digest(_EMPTY_TAR)]}}).encode()
_MANIFEST = {
    "schemaVersion": 2,
    "mediaType": _KIND,
    "config": _described("container.image.v1+json", _CONFIG),
    "layers": [_described("image.rootfs.diff.tar.gzip", _LAYER)],
}


class Registry(BaseHTTPRequestHandler):
    """Has one empty image under every name."""

    def do_GET(self):
        known = self.headers["Authorization"] == f"Basic {base64.b64encode(b'ops:right').decode()}"
        blobs = {_digest(each): each for each in (_CONFIG, _LAYER)}
        body = blobs.get(self.path.rpartition("/")[2], json.dumps(_MANIFEST).encode()) if known else b""
        self.send_response(200 if known else 401)
        self.send_header("WWW-Authenticate", 'Basic realm="test"')
        self.send_header("Content-Type", _KIND)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def handle(self):
        if self.rfile.peek(1)[:1].isalpha():  # Docker tries TLS first
            super().handle()


@pytest.mark.slow
def test_a_private_image_needs_the_right_password():
    """The error names the image and hides the password. An image that is there is not pulled again."""
    driver = Docker(logging.getLogger(), DockerSettings())
    if not driver.fingerprint("").healthy:
        pytest.skip("no Docker engine runs here")
    with ThreadingHTTPServer(("127.0.0.1", 0), Registry) as registry:
        threading.Thread(target=registry.serve_forever, daemon=True).start()
        image = f"127.0.0.1:{registry.server_port}/private:1"
        try:
            with pytest.raises(DriverError, match=f"Failed to pull `{image}`") as refusal:
                asyncio.run(driver._pull(DockerConfig(image, auth=[{"username": "ops", "password": "wrong"}])))
            asyncio.run(driver._pull(DockerConfig(image, auth=[{"username": "ops", "password": "right"}])))
        finally:
            registry.shutdown()
    asyncio.run(driver._pull(DockerConfig(image)))

    assert "wrong" not in str(refusal.value)
    assert image.encode() in asyncio.run(driver._ask("DELETE", f"/images/{image}"))
