"""A server that answers with bodies of a Nomad's API, as recorded or changed by a test; it can refuse and be stopped."""

import json
from typing import Any, Self

from tests.telemetry.watching.fake_nomad import FakeNomad


def member(name: str, address: str, status: str = "alive", region: str = "global") -> dict[str, Any]:
    """One entry of /v1/agent/members, with what is read of it."""
    tags = {"role": "nomad", "region": region, "dc": "dc1", "port": "4647"}
    return {"Name": f"{name}.{region}", "Addr": address, "Port": 4648, "Status": status, "Tags": tags}


def stub(number: int, status: str = "ready", **changes: Any) -> dict[str, Any]:
    """One entry of /v1/nodes."""
    return {
        "ID": f"{number:08d}-0000-0000-0000-000000000000",
        "Name": f"c{number}",
        "Address": f"127.0.0.{20 + number}",
        "Datacenter": "dc1",
        "Status": status,
        "CreateIndex": 10 + number,
        "ModifyIndex": 20 + number,
    } | changes


class RecordedNomad(FakeNomad):
    """Serves *members* and *nodes* on a free port of loopback within the block. *forbidden* paths get status 403."""

    def __init__(self, members: list[dict[str, Any]], nodes: list[dict[str, Any]]) -> None:
        super().__init__("s1")
        self.members, self.nodes = members, nodes
        self.replayed: list[dict[str, Any]] = []
        """The nodes that only a stale read lists."""
        self.http_port = 4646
        self.forbidden: set[str] = set()

    stop = FakeNomad.close

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    @property
    def address(self) -> str:
        """Its host:port."""
        return self.target.address

    def answer(self, path: str, query: dict[str, list[str]]) -> tuple[int, dict[str, str], bytes]:
        """Return status, headers and body."""
        if path in self.forbidden:
            return 403, {}, b"Permission denied"
        bodies = {
            f"/v1/node/{each['ID']}": each | {"HTTPAddr": f"{each['Address']}:{self.http_port}"} for each in self.nodes
        }
        bodies |= {
            "/v1/agent/members": {"Members": self.members},
            "/v1/nodes": self.nodes + self.replayed * ("stale" in query),
            "/v1/status/leader": self.leader,
        }
        return (200, {}, json.dumps(bodies[path]).encode()) if path in bodies else (404, {}, b"")
