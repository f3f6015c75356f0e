"""A region of servers on loopback. Each answers with its own Raft state, and its RPC port follows its HTTP port."""

import json
import socket
from contextlib import ExitStack
from dataclasses import dataclass, field
from uuid import uuid4

from click.testing import CliRunner

from compose.cli import outrider
from tests.compose.check.fakes import Answer, serving

TOKEN = str(uuid4())
_ADDRESSES = {"127.0.0.1": "127.0.0.1", "s2.lan": "127.0.0.1", "s2.staging.example": "127.0.0.9"}
_getaddrinfo = socket.getaddrinfo


def resolve(host, *arguments):
    """Stands in for `socket.getaddrinfo`, so that no test asks a name server."""
    if host not in _ADDRESSES:
        raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")
    return _getaddrinfo(_ADDRESSES[host], *arguments)


@dataclass
class Fake:
    """*listed* is its address in Raft, if that differs. A server that *is_dead* refuses connections."""

    name: str
    raft_id: str = field(default_factory=lambda: str(uuid4()))
    suffrage: str = "Voter"
    status: str = "alive"
    zone: str = "dc1"
    is_dead: bool = False
    denies: bool = False
    has_leader: bool = True
    term: int = 2
    index: int = 100
    contact: str = "20ms"
    listed: str = ""
    unlisted: tuple = ()
    """The servers that its own Raft configuration is missing."""
    error: int = 0
    """The status of every response, if it is not 0."""
    data_dir: str = ""
    tags: dict = field(default_factory=dict)
    port: int = 0
    asked: list = field(default_factory=list)

    @property
    def url(self):
        return f"http://127.0.0.1:{self.port}"

    @property
    def address(self):
        return f"127.0.0.1:{self.port + 1}"


class _Paths:
    def __init__(self, region, server):
        self._region, self._server = region, server

    def get(self, path, missing):
        self._server.asked.append(path)
        if self._server.error:
            return Answer("failed", self._server.error)
        if self._server.denies and not path.startswith("/v1/status/"):
            return Answer("Permission denied", 403)
        bodies = self._region.bodies(self._server)
        return Answer(json.dumps(bodies[path])) if path in bodies else missing


class FakeRegion(ExitStack):
    """The first server is the leader. A server without `suffrage` is not in Raft."""

    def __init__(self, *servers, version="1.11.3"):
        super().__init__()
        self.servers, self._version = servers, version
        self.nodes = []
        for each in servers:
            while not each.port:
                self._listen(each)

    def _listen(self, server):
        """Hold the RPC port too, so that it refuses connections."""
        with ExitStack() as both:
            if server.is_dead:
                (held := both.enter_context(socket.socket())).bind(("127.0.0.1", 0))
                port = held.getsockname()[1]
            else:
                port = int(both.enter_context(serving(_Paths(self, server))).rpartition(":")[2])
            server.rpc = both.enter_context(socket.socket())
            try:
                server.rpc.bind(("127.0.0.1", port + 1))
            except OSError, OverflowError:
                return
            server.port = port
            self.enter_context(both.pop_all())

    def _member(self, server):
        tags = {"id": server.raft_id, "port": str(server.port + 1), "region": "global", "role": "nomad"}
        tags |= {"dc": server.zone, "build": self._version, "expect": str(len(self.servers))}
        tags |= server.tags
        return {"Name": f"{server.name}.{tags['region']}", "Addr": "127.0.0.1", "Status": server.status, "Tags": tags}

    def bodies(self, own):
        leader, peers = self.servers[0].address * own.has_leader, [each for each in self.servers if each.suffrage]
        peers = [each for each in peers if each.name not in own.unlisted]
        listed = (f"{{Suffrage:{e.suffrage} ID:{e.raft_id} Address:{e.listed or e.address}}}" for e in peers)
        raft = dict.fromkeys(("last_log_index", "commit_index", "applied_index"), str(own.index))
        raft |= {"term": str(own.term), "last_snapshot_index": "0", "latest_configuration": f"[{' '.join(listed)}]"}
        raft["last_contact"] = "0" if leader == own.address else own.contact
        nomad = {"server": "true", "leader": str(leader == own.address).lower(), "leader_addr": leader}
        config = {
            "Region": "global",
            "NodeName": own.name,
            "DataDir": own.data_dir or f"/opt/{own.name} data",
            "Server": {"Enabled": True},
        }
        return {
            "/v1/status/leader": leader,
            "/v1/status/peers": [each.listed or each.address for each in peers],
            "/v1/regions": ["global"],
            "/v1/agent/members": {"ServerRegion": "global", "Members": [self._member(each) for each in self.servers]},
            "/v1/agent/self": {
                "config": config,
                "member": self._member(own),
                "stats": {"nomad": nomad, "raft": raft, "serf": {"members": "3"}},
            },
            "/v1/nodes": self.nodes,
            **{f"/v1/node/{node['ID']}": node for node in self.nodes},
            "/v1/jobs": [],
        }

    def run(self, *words, through=None, token=TOKEN):
        """Return the exit code and the output of a command."""
        url = through or next(each.url for each in self.servers if not each.is_dead)
        done = CliRunner().invoke(
            outrider, words, env={"NOMAD_ADDR": url, "NOMAD_TOKEN": token}, catch_exceptions=False
        )
        return done.exit_code, done.output.strip()
