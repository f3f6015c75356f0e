"""Records of any kind as bytes. To add a kind, add its class to `KINDS` and its table to `state.store.Table`."""

import msgspec

from agent.model import acl, records
from agent.model.records import Record
from telemetry.shared.compiled import compiled

KINDS: dict[str, type[Record]] = {
    kind.table: kind
    for kind in (
        records.Deployment, records.ServiceRegistration, records.HostVolume, records.Launch, records.Namespace,
        records.NodePool, records.Variable, records.RootKey, records.SchedulerConfig, records.JobSource,
        acl.Policy, acl.Role, acl.Token, acl.AuthMethod, acl.BindingRule, acl.Bootstrapped, acl.ServerSecret,
    )
}  # fmt: skip

Packed = tuple[str, bytes]
"""A record of any kind: its table and its MessagePack."""


def pack(record: Record) -> Packed:
    """Encode *record* for the log or a snapshot."""
    return record.table, msgspec.msgpack.encode(record, order="deterministic")


def unpack(packed: Packed) -> Record:
    """Return the record; raises KeyError and msgspec.MsgspecError."""
    return msgspec.msgpack.decode(packed[1], type=compiled(KINDS[packed[0]]))
