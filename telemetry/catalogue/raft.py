"""Raft consensus among the servers, with the metric names of hashicorp/raft.

Every server exports the first half. Only a real Nomad exports the BoltDB statistics at the end.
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
    "Times this server stood for election; goes on growing for as long as there is no quorum.",
)
STATE_FOLLOWER = _event("nomad_raft_state_follower", "Times this server became a follower, its start included.")
TRANSITION_HEARTBEAT_TIMEOUT = _event(
    "nomad_raft_transition_heartbeat_timeout",
    "Times this follower heard no leader for so long that it gave up on it.",
    dots=3,
)
TRANSITION_LEADER_LEASE_TIMEOUT = _event(
    "nomad_raft_transition_leader_lease_timeout",
    "Times this leader stepped down because no quorum answered within its lease.",
    dots=3,
)
PEERS = _gauge(
    "nomad_raft_peers",
    "Servers in the Raft configuration, dead ones included; set only when a leader loads or changes it.",
    present=Presence.AFTER_FIRST_EVENT,
)
CANDIDATE_ELECT_SELF = _timer("nomad_raft_candidate_electSelf", "Asking the others for their votes, own vote included.")
CANDIDATE_PRE_ELECT_SELF = _timer(
    "nomad_raft_candidate_preElectSelf",
    "Asking the others whether they would vote, before the term is raised; repeats without a quorum.",
)
RPC_REQUEST_VOTE = _timer("nomad_raft_rpc_requestVote", "Answering another server's request for a vote.")

# What the leader does.

LEADER_LAST_CONTACT = _of_leader(
    "nomad_raft_leader_lastContact",
    "At each lease check, one sample per voting follower: time since the leader last had contact with it.",
    source="hashicorp/raft raft.go:1070",
)
LEADER_DISPATCH_LOG = _of_leader(
    "nomad_raft_leader_dispatchLog", "Writing a batch of new entries to the leader's own log."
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
    "nomad_raft_commitTime", "From the dispatch of an entry on the leader to its commit by a quorum."
)
COMMIT_NUM_LOGS = _gauge(
    "nomad_raft_commitNumLogs", "Entries that the last step of the commit index covered.", present=Presence.LEADER_ONLY
)
REPLICATION_APPEND_ENTRIES_RPC = _to_follower(
    "nomad_raft_replication_appendEntries_rpc",
    "A call that carries entries to one follower, from sending to its answer.",
)
REPLICATION_APPEND_ENTRIES_LOGS = _event(
    "nomad_raft_replication_appendEntries_logs",
    "Entries sent to one follower.",
    present=Presence.LEADER_ONLY,
    labels=("peer_id",),
    source=_REPLICATION_GO,
)
REPLICATION_HEARTBEAT = _to_follower(
    "nomad_raft_replication_heartbeat", "A heartbeat to one follower, from sending to its answer."
)

# What a follower does.

RPC_PROCESS_HEARTBEAT = _of_follower(
    "nomad_raft_rpc_processHeartbeat", "Handling a heartbeat of the leader; a rate of 0 says that no leader is heard."
)
RPC_APPEND_ENTRIES = _of_follower(
    "nomad_raft_rpc_appendEntries", "Handling a call of the leader that may carry entries."
)
RPC_APPEND_ENTRIES_STORE_LOGS = _of_follower(
    "nomad_raft_rpc_appendEntries_storeLogs", "The part of it that writes entries to the log."
)
RPC_APPEND_ENTRIES_PROCESS_LOGS = _of_follower(
    "nomad_raft_rpc_appendEntries_processLogs", "The part of it that applies what is committed."
)

# Every server.

APPLIED_INDEX = _gauge(
    "nomad_raft_appliedIndex",
    "Index of the last entry applied to the state; float32, so in steps of more than 1 above 16.7 million. A Nomad "
    "refreshes it every 10 s.",
    unit=Unit.INDEX,
)
LAST_INDEX = _gauge(
    "nomad_raft_lastIndex",
    "Index of the last entry in the log; float32, so in steps of more than 1 above 16.7 million. A Nomad refreshes "
    "it every 10 s.",
    unit=Unit.INDEX,
)
FSM_APPLY = _fsm("nomad_raft_fsm_apply", "Applying a batch of committed entries to the state.")
FSM_ENQUEUE = _timer("nomad_raft_fsm_enqueue", "Waiting for room in the queue of committed entries.")
THREAD_MAIN_SATURATION = _timer(
    "nomad_raft_thread_main_saturation",
    "Share of the last second in which the thread that runs Raft was busy.",
    unit=Unit.RATIO,
    present=Presence.ALWAYS,
)
THREAD_FSM_SATURATION = _fsm(
    "nomad_raft_thread_fsm_saturation",
    "Share of the last second in which the thread that applies entries was busy; a Nomad without a leader, which has "
    "nothing to apply, stops saying it.",
    unit=Unit.RATIO,
)

# Snapshots. Each series exists for 60 s after a snapshot is taken, restored or received.

SNAPSHOT_TAKE_SNAPSHOT = _snapshot(
    "nomad_raft_snapshot_takeSnapshot", "The whole of taking a snapshot and compacting the log; also when it failed."
)
SNAPSHOT_CREATE = _snapshot("nomad_raft_snapshot_create", "Beginning the file of a snapshot.", absent=Absent.SNAPSHOT)
COMPACT_LOGS = _snapshot(
    "nomad_raft_compactLogs", "Removing entries that a snapshot made superfluous.", absent=Absent.SNAPSHOT
)
SNAPSHOT_PERSIST = _snapshot(
    "nomad_raft_snapshot_persist", "Encoding the state and writing it to the file of a snapshot; also when it failed."
)
FSM_SNAPSHOT = _fsm("nomad_raft_fsm_snapshot", "Freezing the state for a snapshot; nothing is applied meanwhile.")
FSM_RESTORE = _fsm("nomad_raft_fsm_restore", "Loading the state from a snapshot, at the start or from the leader.")
FSM_LAST_RESTORE_DURATION = _gauge(
    "nomad_raft_fsm_lastRestoreDuration",
    "How long the last load from a snapshot took, in whole milliseconds; set once, so gone 60 s after it.",
    unit=Unit.MILLISECONDS,
    present=Presence.AFTER_FIRST_EVENT,
    source="hashicorp/raft fsm.go",
)
RPC_INSTALL_SNAPSHOT = _timer(
    "nomad_raft_rpc_installSnapshot", "On a follower, receiving and loading a snapshot of the leader."
)

# The transport, which our agent measures in part, and Nomad's BoltDB log store.

NET_GET_RPC_TYPE = _transport(
    "nomad_raft_net_getRPCType", "Waiting for and reading the first byte of a Raft call.", absent=Absent.TRANSPORT
)
NET_RPC_DECODE = _transport("nomad_raft_net_rpcDecode", "Decoding a Raft call.", labels=("rpcType",))
NET_RPC_ENQUEUE = _transport(
    "nomad_raft_net_rpcEnqueue", "Handing a Raft call to the main thread.", labels=("rpcType",), absent=Absent.TRANSPORT
)
NET_RPC_RESPOND = _transport(
    "nomad_raft_net_rpcRespond", "From a decoded Raft call to its answer, which is not sent yet.", labels=("rpcType",)
)

BOLTDB_FREE_PAGE_BYTES = _bolt_gauge("nomad_raft_boltdb_freePageBytes", "Bytes in free pages.", Unit.BYTES)
BOLTDB_FREELIST_BYTES = _bolt_gauge("nomad_raft_boltdb_freelistBytes", "Bytes that list free pages.", Unit.BYTES)
BOLTDB_NUM_FREE_PAGES = _bolt_gauge("nomad_raft_boltdb_numFreePages", "Free pages of the log store.", Unit.COUNT)
BOLTDB_NUM_PENDING_PAGES = _bolt_gauge(
    "nomad_raft_boltdb_numPendingPages", "Pages that become free when readers end.", Unit.COUNT
)
BOLTDB_OPEN_READ_TXN = _bolt_gauge("nomad_raft_boltdb_openReadTxn", "Read transactions that are open now.", Unit.COUNT)
BOLTDB_TOTAL_READ_TXN = _bolt_total("nomad_raft_boltdb_totalReadTxn", "Read transactions that were begun.")
BOLTDB_GET_LOG = _bolt_time("nomad_raft_boltdb_getLog", "Reading one entry.")
BOLTDB_STORE_LOGS = _bolt_time("nomad_raft_boltdb_storeLogs", "Writing one batch of entries.")
BOLTDB_LOG_BATCH_SIZE = _bolt_size("nomad_raft_boltdb_logBatchSize", "Size of a written batch.", Unit.BYTES)
BOLTDB_LOG_SIZE = _bolt_size("nomad_raft_boltdb_logSize", "Size of a written entry.", Unit.BYTES)
BOLTDB_LOGS_PER_BATCH = _bolt_size("nomad_raft_boltdb_logsPerBatch", "Entries in a written batch.", Unit.COUNT)
BOLTDB_WRITE_CAPACITY = _bolt_size(
    "nomad_raft_boltdb_writeCapacity", "Batches a second that could be written, by the last one.", Unit.COUNT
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
BOLTDB_TXSTATS_REBALANCE = _bolt_total("nomad_raft_boltdb_txstats_rebalance", "Tree nodes that were merged again.")
BOLTDB_TXSTATS_REBALANCE_TIME = _bolt_time("nomad_raft_boltdb_txstats_rebalanceTime", "Time spent merging tree nodes.")
BOLTDB_TXSTATS_SPILL = _bolt_total("nomad_raft_boltdb_txstats_spill", "Tree nodes that were moved to pages.")
BOLTDB_TXSTATS_SPILL_TIME = _bolt_time("nomad_raft_boltdb_txstats_spillTime", "Time spent moving tree nodes to pages.")
BOLTDB_TXSTATS_SPLIT = _bolt_total("nomad_raft_boltdb_txstats_split", "Tree nodes that were split.")
BOLTDB_TXSTATS_WRITE = _bolt_total("nomad_raft_boltdb_txstats_write", "Writes to the file that transactions made.")
BOLTDB_TXSTATS_WRITE_TIME = _bolt_time("nomad_raft_boltdb_txstats_writeTime", "Time spent writing to the file.")
