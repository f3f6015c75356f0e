"""Stand-ins for two clusters with the same names. Each address records the tokens that it receives."""

import json
import threading
import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qs, urlsplit

import yaml

REGIONS = (("production", "eu"), ("production", "us"), ("staging", "eu"))


def server_id(cluster, region):
    return str(uuid.uuid5(uuid.NAMESPACE_DNS, f"{region}.{cluster}"))


class Address(ThreadingHTTPServer):
    """A server, or a load balancer in front of it. A token begins with the name of its cluster."""

    request_queue_size = 64

    def __init__(self, fleet, cluster, region):
        super().__init__(("127.0.0.1", 0), _Handler)
        self.fleet, self.cluster, self.region = fleet, cluster, region
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.is_down = False
        self.tokens = set()
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()

    def answer(self, path, region, token):
        """Return the status and the body, as Nomad does."""
        regions = [name for cluster, name in REGIONS if cluster == self.cluster]
        if self.is_down:
            return 502, "Bad Gateway"
        if path == "/v1/regions":
            return 200, regions
        if path == "/v1/agent/members" and token in {f"{self.cluster}-file", f"{self.cluster}-operator"}:
            tags = [{"role": "nomad", "region": name, "id": server_id(self.cluster, name)} for name in regions]
            members = [{"Name": f"nomad-1.{each['region']}", "Tags": each} for each in tags]
            return 200, {"ServerRegion": self.region, "Members": members}
        if region not in regions or (region != self.region and self.fleet.is_cut):
            return 500, "No path to region"
        if path == "/.well-known/jwks.json" and self.fleet.has_keys:
            return 200, {"keys": [{"kid": f"{self.cluster}-{region}"}]}
        network = 0 if self.fleet.has_same_networks else len(self.cluster)
        peer = f"127.{network}.{regions.index(region)}.9:1"
        return {"/v1/status/peers": (200, [peer]), "/v1/status/leader": (200, peer)}.get(
            path, (403, "Permission denied")
        )


class _Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        url, token = urlsplit(self.path), self.headers.get("X-Nomad-Token", "")
        if token:
            self.server.tokens.add(token)
        [region] = parse_qs(url.query).get("region", [self.server.region])
        status, value = self.server.answer(url.path, region, token)
        body = json.dumps(value).encode()
        self.wfile.write(b"HTTP/1.0 %d X\r\nContent-Length: %d\r\n\r\n%s" % (status, len(body), body))


class Fleet:
    """Each region has a server, which the settings list, and a load balancer, which they do not."""

    def __init__(self):
        self.is_cut = False
        self.has_keys = False
        self.has_same_networks = False
        self.servers = {key: Address(self, *key) for key in REGIONS}
        self.balancers = {key: Address(self, *key) for key in REGIONS}
        self.by_url = {each.url: each for each in (*self.servers.values(), *self.balancers.values())}

    def close(self):
        for address in self.by_url.values():
            address.shutdown()
            address.server_close()

    def leaks(self):
        """Return each token that another cluster has received."""
        return {token for each in self.by_url.values() for token in each.tokens if not token.startswith(each.cluster)}

    def write(self, name, *clusters, has_ids=True):
        """Write a settings file for *clusters*, and their tokens, into the current directory."""
        entries = []
        for cluster in clusters:
            Path(f"{cluster}-token").write_text(f"{cluster}-file")
            regions = [self._region(*key, has_ids) for key in REGIONS if key[0] == cluster]
            entries.append({"name": cluster, "token_file": f"{cluster}-token", "regions": regions})
        Path(name).write_text(yaml.safe_dump({"clusters": entries}))
        return Path(name)

    def _region(self, cluster, region, has_ids):
        server = {"name": "nomad-1", "address": self.servers[cluster, region].url.removeprefix("http://")}
        if has_ids:
            server["id"] = server_id(cluster, region)
        return {"name": region, "servers": [server]}
