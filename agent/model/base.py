"""What every struct of the model shares: Nomad's JSON names, immutability, and the types of ids.

Field names are snake case here and Nomad's on the wire (`create_index` is `CreateIndex`, `node_id` is `NodeID`);
the few that Nomad spells otherwise name themselves with `msgspec.field(name=...)`.
"""

from typing import NewType

import msgspec

NodeID = NewType("NodeID", str)
JobID = NewType("JobID", str)
AllocID = NewType("AllocID", str)
EvalID = NewType("EvalID", str)

JobKey = tuple[str, str]
"""(namespace, job id): a job's unique key."""

DEFAULT_NAMESPACE = "default"

_UPPER = {
    "id": "ID", "cpu": "CPU", "http": "HTTP", "mb": "MB", "iops": "IOPS", "tls": "TLS", "csi": "CSI", "gc": "GC",
    "ui": "UI", "numa": "NUMA", "ttl": "TTL", "ip": "IP", "cidr": "CIDR", "dns": "DNS", "tg": "TG", "rpc": "RPC",
    "acl": "ACL", "oidc": "OIDC", "uri": "URI", "grpc": "GRPC",
}  # fmt: skip


def nomad_name(field: str) -> str:
    """Return Nomad's JSON name of a snake-case *field*."""
    return "".join(_UPPER.get(word, word.capitalize()) for word in field.split("_"))


class Model(msgspec.Struct, frozen=True, kw_only=True, rename=nomad_name, gc=False):
    """The base of every value in the state: immutable, decoded and encoded under Nomad's names.

    Unknown fields are dropped; the HTTP server warns of them. Values never change, so none is part of a cycle, and the garbage
    collector need not look at them.
    """
