"""Raft consensus among the servers, with the metric names of hashicorp/raft.

Only Nomad exports the BoltDB statistics at the end of the table.
"""

from functools import partial

from telemetry.catalogue.metric import (
    Absent,
    Kind,
    Metric,
    Presence,
    Role,
    Unit,
    server_event,
    server_gauge,
    server_timer,
)

_RAFT_GO = "hashicorp/raft raft.go"
_REPLICATION_GO = "hashicorp/raft replication.go"

_raft = partial(Metric, exporter=Role.SERVER, source=_RAFT_GO)
_event = partial(server_event, source=_RAFT_GO)
_timer = partial(server_timer, source=_RAFT_GO)
_fsm = partial(_timer, source="hashicorp/raft fsm.go")
_of_leader = partial(_timer, present=Presence.LEADER_ONLY)
_to_follower = partial(_of_leader, labels=("peer_id",), source=_REPLICATION_GO)
_of_follower = partial(_timer, present=Presence.FOLLOWER_ONLY)
_gauge = partial(server_gauge, source=_RAFT_GO)
_snapshot = partial(server_timer, source="hashicorp/raft snapshot.go")
_transport = partial(_of_follower, source="hashicorp/raft net_transport.go")
_bolt = partial(
    _raft, present=Presence.WHEN_CONFIGURED, source="hashicorp/raft-boltdb bolt_store.go", absent=Absent.BOLTDB
)
_bolt_gauge = partial(_bolt, kind=Kind.GAUGE)
_bolt_total = partial(_bolt, kind=Kind.COUNTER, unit=Unit.COUNT)
_bolt_time = partial(_bolt, kind=Kind.SAMPLE, unit=Unit.MILLISECONDS)
_bolt_size = partial(_bolt, kind=Kind.SAMPLE)

# Elections and leadership. These counters first appear at 1 and expire 60 s later.

STATE_LEADER = _event("nomad_raft_state_leader", "Times this server became the leader.")
STATE_CANDIDATE = _event(
    "nomad_raft_state_candidate",
    "Times this server became a candidate. The count keeps rising while there is no quorum.",
)
STATE_FOLLOWER = _event("nomad_raft_state_follower", "Times this server became a follower, including at startup.")
TRANSITION_HEARTBEAT_TIMEOUT = _event(
    "nomad_raft_transition_heartbeat_timeout",
    "Times this follower timed out waiting for the leader's heartbeat.",
    dots=3,
)
TRANSITION_LEADER_LEASE_TIMEOUT = _event(
    "nomad_raft_transition_leader_lease_timeout",
    "Times this leader stepped down because no quorum answered within its lease.",
    dots=3,
)
PEERS = _gauge(
    "nomad_raft_peers",
    "Servers in the Raft configuration, including dead servers. Updated only when a leader loads or changes the"
    " configuration.",
    present=Presence.AFTER_FIRST_EVENT,
)
CANDIDATE_ELECT_SELF = _timer(
    "nomad_raft_candidate_electSelf", "Time a candidate took to vote for itself and request the other servers' votes."
)
CANDIDATE_PRE_ELECT_SELF = _timer(
    "nomad_raft_candidate_preElectSelf",
    "Time to request pre-votes, which a server does before it raises its term. It repeats this while there is no"
    " quorum.",
)
RPC_REQUEST_VOTE = _timer("nomad_raft_rpc_requestVote", "Time to handle another server's vote request.")

# What the leader does.

LEADER_LAST_CONTACT = _of_leader(
    "nomad_raft_leader_lastContact",
    "Time since the leader last had contact with a follower. Each lease check adds one sample per voting follower.",
    source="hashicorp/raft raft.go:1070",
)
LEADER_DISPATCH_LOG = _of_leader(
    "nomad_raft_leader_dispatchLog", "Time to write a batch of new entries to the leader's own log."
)
LEADER_DISPATCH_NUM_LOGS = _gauge(
    "nomad_raft_leader_dispatchNumLogs", "Entries in the batch that was written last.", present=Presence.LEADER_ONLY
)
LEADER_OLDEST_LOG_AGE = _gauge(
    "nomad_raft_leader_oldestLogAge",
    "Age of the oldest entry that the leader's log still holds.",
    unit=Unit.MILLISECONDS,
    present=Presence.LEADER_ONLY,
    source="hashicorp/raft log.go",
)
APPLY = _event("nomad_raft_apply", "Writes that were handed to Raft on the leader.")
BARRIER = _event("nomad_raft_barrier", "Barriers that were handed to Raft on the leader.")
COMMIT_TIME = _of_leader(
    "nomad_raft_commitTime", "Time from when the leader dispatches an entry until a quorum commits it."
)
COMMIT_NUM_LOGS = _gauge(
    "nomad_raft_commitNumLogs", "Entries in the last committed batch.", present=Presence.LEADER_ONLY
)
REPLICATION_APPEND_ENTRIES_RPC = _to_follower(
    "nomad_raft_replication_appendEntries_rpc",
    "Round-trip time of an AppendEntries RPC to one follower.",
)
REPLICATION_APPEND_ENTRIES_LOGS = _event(
    "nomad_raft_replication_appendEntries_logs",
    "Entries sent to one follower.",
    present=Presence.LEADER_ONLY,
    labels=("peer_id",),
    source=_REPLICATION_GO,
)
REPLICATION_HEARTBEAT = _to_follower(
    "nomad_raft_replication_heartbeat", "Round-trip time of a heartbeat to one follower."
)

# What a follower does.

RPC_PROCESS_HEARTBEAT = _of_follower(
    "nomad_raft_rpc_processHeartbeat",
    "Time to handle a heartbeat from the leader. If `_count` stops rising, this server has no contact with a leader.",
)
RPC_APPEND_ENTRIES = _of_follower(
    "nomad_raft_rpc_appendEntries", "Time to handle an AppendEntries RPC from the leader, with or without entries."
)
RPC_APPEND_ENTRIES_STORE_LOGS = _of_follower(
    "nomad_raft_rpc_appendEntries_storeLogs", "Time to write the entries of an AppendEntries RPC to the log."
)
RPC_APPEND_ENTRIES_PROCESS_LOGS = _of_follower(
    "nomad_raft_rpc_appendEntries_processLogs", "Time to apply committed entries during an AppendEntries RPC."
)

# Every server.

APPLIED_INDEX = _gauge(
    "nomad_raft_appliedIndex",
    "Index of the last entry applied to the state. As a float32, it is rounded above 16.7 million. Nomad refreshes it"
    " every 10 s.",
    unit=Unit.INDEX,
)
LAST_INDEX = _gauge(
    "nomad_raft_lastIndex",
    "Index of the last entry in the log. As a float32, it is rounded above 16.7 million. Nomad refreshes it every 10"
    " s.",
    unit=Unit.INDEX,
)
FSM_APPLY = _fsm("nomad_raft_fsm_apply", "Time to apply a batch of committed entries to the state.")
FSM_ENQUEUE = _timer("nomad_raft_fsm_enqueue", "Time spent waiting for room in the queue of committed entries.")
THREAD_MAIN_SATURATION = _timer(
    "nomad_raft_thread_main_saturation",
    "Share of the last second in which the main Raft thread was busy.",
    unit=Unit.RATIO,
    present=Presence.ALWAYS,
)
THREAD_FSM_SATURATION = _fsm(
    "nomad_raft_thread_fsm_saturation",
    "Share of the last second that the FSM thread spent applying entries. Without a leader there is nothing to apply,"
    " and Nomad stops updating this metric.",
    unit=Unit.RATIO,
)

# Snapshots. Each series exists for 60 s after a snapshot is taken, restored or received.

SNAPSHOT_TAKE_SNAPSHOT = _snapshot(
    "nomad_raft_snapshot_takeSnapshot", "Total time to take a snapshot and compact the log. Failed attempts count too."
)
SNAPSHOT_CREATE = _snapshot("nomad_raft_snapshot_create", "Time to create a snapshot file.", absent=Absent.SNAPSHOT)
COMPACT_LOGS = _snapshot(
    "nomad_raft_compactLogs", "Time to remove the log entries that a snapshot covers.", absent=Absent.SNAPSHOT
)
SNAPSHOT_PERSIST = _snapshot(
    "nomad_raft_snapshot_persist",
    "Time to encode the state and write it to a snapshot file. Failed attempts count too.",
)
FSM_SNAPSHOT = _fsm(
    "nomad_raft_fsm_snapshot", "Time to capture the state for a snapshot. No entries are applied meanwhile."
)
FSM_RESTORE = _fsm(
    "nomad_raft_fsm_restore", "Time to restore the state from a snapshot, at startup or when the leader sends one."
)
FSM_LAST_RESTORE_DURATION = _gauge(
    "nomad_raft_fsm_lastRestoreDuration",
    "Duration of the last snapshot restore, in whole milliseconds. It is set once, so it expires 60 s after the"
    " restore.",
    unit=Unit.MILLISECONDS,
    present=Presence.AFTER_FIRST_EVENT,
    source="hashicorp/raft fsm.go",
)
RPC_INSTALL_SNAPSHOT = _timer(
    "nomad_raft_rpc_installSnapshot", "Time a follower took to receive and load a snapshot from the leader."
)

# The transport, which our agent measures in part, and Nomad's BoltDB log store.

NET_GET_RPC_TYPE = _transport(
    "nomad_raft_net_getRPCType",
    "Time to read the first byte of a Raft RPC, including the wait for it.",
    absent=Absent.TRANSPORT,
)
NET_RPC_DECODE = _transport("nomad_raft_net_rpcDecode", "Time to decode a Raft RPC.", labels=("rpcType",))
NET_RPC_ENQUEUE = _transport(
    "nomad_raft_net_rpcEnqueue",
    "Time to pass a Raft RPC to the main thread.",
    labels=("rpcType",),
    absent=Absent.TRANSPORT,
)
NET_RPC_RESPOND = _transport(
    "nomad_raft_net_rpcRespond",
    "Time from decoding a Raft RPC until its response is ready to send.",
    labels=("rpcType",),
)

BOLTDB_FREE_PAGE_BYTES = _bolt_gauge("nomad_raft_boltdb_freePageBytes", "Bytes in free pages.", Unit.BYTES)
BOLTDB_FREELIST_BYTES = _bolt_gauge("nomad_raft_boltdb_freelistBytes", "Size of the freelist.", Unit.BYTES)
BOLTDB_NUM_FREE_PAGES = _bolt_gauge("nomad_raft_boltdb_numFreePages", "Free pages of the log store.", Unit.COUNT)
BOLTDB_NUM_PENDING_PAGES = _bolt_gauge(
    "nomad_raft_boltdb_numPendingPages", "Pages that become free when the open read transactions finish.", Unit.COUNT
)
BOLTDB_OPEN_READ_TXN = _bolt_gauge("nomad_raft_boltdb_openReadTxn", "Read transactions that are open now.", Unit.COUNT)
BOLTDB_TOTAL_READ_TXN = _bolt_total("nomad_raft_boltdb_totalReadTxn", "Read transactions that were begun.")
BOLTDB_GET_LOG = _bolt_time("nomad_raft_boltdb_getLog", "Time to read one entry.")
BOLTDB_STORE_LOGS = _bolt_time("nomad_raft_boltdb_storeLogs", "Time to write one batch of entries.")
BOLTDB_LOG_BATCH_SIZE = _bolt_size("nomad_raft_boltdb_logBatchSize", "Size of a written batch.", Unit.BYTES)
BOLTDB_LOG_SIZE = _bolt_size("nomad_raft_boltdb_logSize", "Size of a written entry.", Unit.BYTES)
BOLTDB_LOGS_PER_BATCH = _bolt_size("nomad_raft_boltdb_logsPerBatch", "Entries in a written batch.", Unit.COUNT)
BOLTDB_WRITE_CAPACITY = _bolt_size(
    "nomad_raft_boltdb_writeCapacity",
    "Log entries that could be written per second, estimated from the last batch.",
    Unit.COUNT,
)
BOLTDB_TXSTATS_CURSOR_COUNT = _bolt_total("nomad_raft_boltdb_txstats_cursorCount", "Cursors that transactions made.")
BOLTDB_TXSTATS_NODE_COUNT = _bolt_total(
    "nomad_raft_boltdb_txstats_nodeCount", "Tree nodes that transactions allocated."
)
BOLTDB_TXSTATS_NODE_DEREF = _bolt_total(
    "nomad_raft_boltdb_txstats_nodeDeref", "Tree nodes that were copied off the mapped file."
)
BOLTDB_TXSTATS_PAGE_ALLOC = _bolt_gauge(
    "nomad_raft_boltdb_txstats_pageAlloc", "Bytes of pages that transactions allocated.", Unit.BYTES
)
BOLTDB_TXSTATS_PAGE_COUNT = _bolt_gauge(
    "nomad_raft_boltdb_txstats_pageCount", "Pages that transactions allocated.", Unit.COUNT
)
BOLTDB_TXSTATS_REBALANCE = _bolt_total("nomad_raft_boltdb_txstats_rebalance", "Tree nodes that were rebalanced.")
BOLTDB_TXSTATS_REBALANCE_TIME = _bolt_time(
    "nomad_raft_boltdb_txstats_rebalanceTime", "Time spent rebalancing tree nodes."
)
BOLTDB_TXSTATS_SPILL = _bolt_total("nomad_raft_boltdb_txstats_spill", "Tree nodes that were moved to pages.")
BOLTDB_TXSTATS_SPILL_TIME = _bolt_time("nomad_raft_boltdb_txstats_spillTime", "Time spent moving tree nodes to pages.")
BOLTDB_TXSTATS_SPLIT = _bolt_total("nomad_raft_boltdb_txstats_split", "Tree nodes that were split.")
BOLTDB_TXSTATS_WRITE = _bolt_total("nomad_raft_boltdb_txstats_write", "Disk writes by transactions.")
BOLTDB_TXSTATS_WRITE_TIME = _bolt_time("nomad_raft_boltdb_txstats_writeTime", "Time spent writing to the file.")
