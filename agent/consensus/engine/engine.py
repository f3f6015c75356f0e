"""The Raft engine of one server. It holds the parts, gives each message to its part, and runs them in `step`.

Everything belongs to one thread unless it says otherwise. Time and randomness come from the context, so a simulation
can replay a seed.
"""

import math
from collections import deque
from collections.abc import Callable

from agent.consensus import codec
from agent.consensus.calls import call_of
from agent.consensus.configuration import Configuration, encode_configuration
from agent.consensus.engine.elections import Elections
from agent.consensus.engine.following import Following
from agent.consensus.engine.full_disk import FullDisk
from agent.consensus.engine.membership import Membership
from agent.consensus.engine.progress import Progress
from agent.consensus.engine.reads import ReadRounds
from agent.consensus.engine.storage import Storage
from agent.consensus.engine.writes import Proposal, Writes
from agent.consensus.engine_parts import Context, Finish, Links
from agent.consensus.raft_log import RaftLog
from agent.consensus.replicator import (
    Fsm,
    Observer,
    Peer,
    PeerStatus,
    RaftState,
    RaftTotals,
    ReplicatorStatus,
    Standing,
)
from agent.consensus.snapshot_store import SnapshotStore
from agent.errors import NotLeader, OutriderError, Overloaded, UnknownOutcome
from telemetry.catalogue import raft

_COMMIT_SECONDS = 0.005
"""How long a new commit index waits to piggyback on a write. hashicorp/raft's `CommitTimeout` is 50 ms."""

_LOST = "leadership lost while committing log"  # hashicorp/raft's words


class Engine:
    """*first* is the configuration of the bootstrap. Raises ConfigError if log or snapshot are damaged."""

    def __init__(
        self,
        context: Context,
        first: Configuration,
        log: RaftLog,
        snapshots: SnapshotStore,
        links: Links,
        fsm: Fsm,
        observer: Observer,
    ) -> None:
        self.context, self.log, self._links, self._observer = context, log, links, observer
        self.storage = Storage(context, log, snapshots, fsm, links, first)
        self.membership = Membership(context.me, links, first)
        self.elections = Elections(context, log, self._on_state, self._on_leader)
        self.progress = Progress(context, log, snapshots, links)
        self.following = Following(context, self.storage)
        self.writes = Writes(context, self.storage)
        self.reads = ReadRounds()
        self.disk = FullDisk(context, self.storage)
        self._tasks: deque[Callable[[], None]] = deque()
        self._replies: list[tuple[str, codec.AppendReply]] = []
        self._last_contact_at: float | None = None
        self._configure()
        if not self.votes_alone:
            self.elections.reset_deadline()

    @property
    def leads(self) -> bool:
        """Whether this server is the leader; thread-safe."""
        return self.elections.state is RaftState.LEADER

    @property
    def votes_alone(self) -> bool:
        """Whether this server is the only voter."""
        return self.membership.standing is Standing.VOTER and not self.membership.voters

    # Requests.

    def submit(self, proposal: Proposal) -> None:
        """Queue a write; thread-safe."""
        was_empty = not self.writes.queue
        self.writes.queued_at = self.context.now()
        self.writes.queue.append(proposal)
        if was_empty:
            self._links.wake()

    def confirm_read(self, finish: Finish) -> None:
        """Call *finish* once a linearizable read may be served here, or with NotLeader; thread-safe."""
        if self.reads.ask(finish):
            self._links.wake()

    def run_soon(self, task: Callable[[], None]) -> None:
        """Run *task* in the next step; thread-safe. It must return at once and not raise."""
        self._tasks.append(task)
        self._links.wake()

    def transfer_leadership(self, server_id: str = "") -> bool:
        """Ask a voter with the whole log, or only *server_id*, to campaign at once; return whether one was asked."""
        for node in self.membership.voters if self.leads else ():
            ready = node in self.progress.connected and self.progress.match_index[node] == self.log.last_index
            if ready and server_id in {"", self.membership.peer_of(node).server_id}:
                return self._links.send(node, codec.TimeoutNow(self.log.term))
        return False

    def reconfigure(self, change: Callable[[Configuration], Configuration], finish: Finish) -> None:
        """Append the configuration that *change* returns. *finish* is called on commit, or with the error."""
        try:
            changed = self._changed(change)
        except OutriderError as error:
            finish(error)
            return
        index, command = self.log.last_index + 1, bytes([codec.CommandKind.CONFIGURATION])
        self.storage.append([(command + encode_configuration(changed), index, self.log.term)])
        self.writes.wait_for(index, finish)
        self.membership.note_removals(changed, index)
        self._configure()
        self.context.recorder.set(raft.PEERS, len(changed.servers))
        self.progress.send_within(0.0)

    def _changed(self, change: Callable[[Configuration], Configuration]) -> Configuration:
        if not self.leads:
            raise self._not_leader()
        # A leader must commit in its own term first. Otherwise its change might share no majority with a change by the
        # previous leader that it has not seen. Source: Ongaro, "bug in single-server membership changes", raft-dev.
        storage = self.storage
        if not storage.has_committed_in_term() or storage.configurations.newest_index > storage.commit_index:
            raise Overloaded("a change of the Raft configuration is under way; try again")
        return self.membership.changed(change, self.progress.answering())

    def recover(self, configuration: Configuration) -> None:
        """Force *configuration* on the group, before the first step; raises ConfigError."""
        self.storage.recover(configuration)
        self._configure()

    def announce(self) -> None:
        """Report that this server starts as a follower, before the first step."""
        self._on_state(RaftState.FOLLOWER, "started")

    def close(self) -> None:
        """Answer all pending requests, and close the log."""
        self.writes.fail(UnknownOutcome(_LOST))
        self.reads.fail(NotLeader())
        self.writes.refuse_queued(NotLeader())
        self.log.close()

    # The step.

    def next_deadline(self) -> float:
        """Return when `step` has something to do, on the monotonic clock."""
        storage, progress, voters = self.storage, self.progress, self.membership.voters
        if self.writes.queue or self._tasks or self._replies or self._reads_are_due():
            return -math.inf
        if self.disk.trouble:
            return min(self.disk.retry_at, self.elections.deadline)
        if storage.applied_index < storage.commit_index:
            return -math.inf
        if not self.leads:
            return self.elections.deadline
        if voters:
            return min(progress.append_at, progress.lease_end(voters), progress.sample_at)
        idle_until = progress.append_at if self.membership.followers else math.inf
        return -math.inf if storage.commit_index < self.log.durable_index else idle_until

    def step(self) -> None:
        """Do everything that is due."""
        try:
            if self.disk.trouble:
                self.disk.retry()
            while self._tasks:
                self._tasks.popleft()()
            self._run_timers()
            if self.leads:
                self._lead()
            elif self.reads.waiting or self.writes.queue:
                self.reads.fail(self._not_leader())
                self.writes.refuse_queued(self._not_leader())
            self.storage.compact(self.context.compaction)  # on a full disk too: it may make room
            if not self.disk.trouble:
                self._sync_and_reply()
        except OSError as error:
            self._on_disk_error(error)

    def _run_timers(self) -> None:
        elections, voters = self.elections, self.membership.voters
        if self.leads:
            if not self.progress.check_lease(voters):
                elections.follow(None, "leader lease timeout")
        elif self.context.now() >= elections.deadline:
            if self._may_stand():
                self._ask_voters(elections.stand(voters))
            else:
                elections.reset_deadline()
                elections.set_leader(None)

    def _lead(self) -> None:
        storage, progress, voters, now = self.storage, self.progress, self.membership.voters, self.context.now()
        self.writes.commit(progress.committable(voters))
        if self.membership.tell_removed(storage.commit_index, progress.match_index, now):
            self._configure()
        if storage.apply(self.writes.answer):
            progress.send_within(_COMMIT_SECONDS)
        self.reads.settle(voters, storage.applied_index)
        if self.writes.append_queued() or self._reads_are_due() or now >= progress.append_at:
            if self.reads.waiting and storage.has_committed_in_term():
                self.context.totals.update(reads=self.reads.begin(storage.commit_index), read_rounds=1)
            # One append for all new writes. It leaves before our own sync, so that all disks work at the same time.
            progress.send_appends(storage.commit_index, self.reads.number)
            self.reads.settle(voters, storage.applied_index)

    def _sync_and_reply(self) -> None:
        self.storage.sync(leading=self.leads)
        self.storage.healing.remind(led=self.elections.leader is not None)
        for node, reply in self._replies:
            self._links.send(node, reply)
        self._replies.clear()
        began = self.context.now()
        if not self.leads and self.storage.apply(self.writes.answer):  # after the reply, which the leader waits for
            self.context.observe_since(raft.RPC_APPEND_ENTRIES_PROCESS_LOGS, began)

    def _reads_are_due(self) -> bool:
        return self.reads.is_due and (not self.leads or self.storage.has_committed_in_term())

    def _may_stand(self) -> bool:
        return self.membership.standing is Standing.VOTER and self.elections.may_vote() and not self.disk.trouble

    def _ask_voters(self, request: codec.Message | None) -> None:
        if request is not None:
            for node in self.membership.voters:
                self._links.send(node, request)

    # What the transport reports.

    def on_connected(self, node: str) -> None:
        """Send to *node* from now on."""
        self.progress.set_connected(node, connected=True)

    def on_disconnected(self, node: str) -> None:
        """Stop sending to *node*."""
        self.progress.set_connected(node, connected=False)

    def on_silent(self, node: str) -> None:
        """Note that *node* closed its connection: its process is probably gone."""
        self.elections.hurry(node)

    def admits(self, hello: codec.Hello) -> bool:
        """Return whether to accept a non-member's messages. Without a leader, our configuration may be stale."""
        unsure = self.membership.standing is Standing.NONE or not self.elections.hears_leader()
        return unsure and bool(hello.server_id)

    def on_message(self, node: str, message: codec.Message) -> None:
        """Take a message from *node*."""
        began = self.context.now()
        if self.disk.trouble:
            if isinstance(message, codec.AppendEntries | codec.InstallSnapshot) and self.disk.overhear(message.term):
                self.elections.hear(node)
                self._last_contact_at = began
            return
        try:
            if call := call_of(message):
                self._on_call(node, message)
                self.context.observe_since(raft.NET_RPC_RESPOND, began, (call,))
            elif self.membership.is_itself(node):  # ignore a new server that reuses a member's address
                self._on_reply(node, message)
        except OSError as error:
            self._on_disk_error(error)

    def _on_call(self, node: str, call: codec.Message) -> None:
        match call:
            case codec.AppendEntries() | codec.InstallSnapshot():
                if reply := self._follow(node, call):
                    self._replies.append((node, reply))  # sent when the log is durable
                if self.storage.configurations.newest is not self.membership.configuration:
                    self._configure()
            case codec.PreVote():
                self._links.send(node, self.elections.answer_pre_vote(call))
            case codec.RequestVote():
                self._links.send(node, self.elections.answer_vote(call))
            case codec.TimeoutNow() if (node, call.term) == (
                self.elections.leader,
                self.log.term,
            ) and self._may_stand():
                self._ask_voters(self.elections.stand(self.membership.voters, asked_by_leader=True))

    def _follow(self, node: str, call: codec.AppendEntries | codec.InstallSnapshot) -> codec.AppendReply | None:
        if not self.elections.accept_leader(node, call.term):
            return self.following.reply(call, self.log.last_index + 1)  # tells an old leader of the newer term
        self._last_contact_at = self.context.now()
        if isinstance(call, codec.AppendEntries):
            return self.following.append(node, call)
        return self.following.snapshot(node, call)

    def _on_reply(self, node: str, reply: codec.Message) -> None:
        match reply:
            case codec.AppendReply() if not self.elections.see_term(reply.term):
                # A reply from an earlier term would count entries that have been overwritten since.
                if self.leads and reply.term == self.log.term and node in self.membership.followers:
                    self.progress.acknowledge(node, self.membership.peer_of(node).server_id, reply)
                    self.reads.acknowledge(node, reply.read_round)
                else:
                    self.context.totals["stale_replies"] += 1
            case codec.PreVoteReply():
                self._ask_voters(self.elections.count_pre_vote(node, reply, self.membership.voters))
            case codec.VoteReply():
                self.elections.count_vote(node, reply, self.membership.voters)

    # Propagating changes between the parts.

    def _on_state(self, old: RaftState, reason: str) -> None:
        new, recorder = self.elections.state, self.context.recorder
        if old is RaftState.LEADER:
            self.writes.fail(UnknownOutcome(_LOST))
            self.reads.fail(NotLeader())
            self._last_contact_at = min(self.context.now(), self.progress.majority_heard_at(self.membership.voters))
        self._observer.state_changed(old, new, self.log.term, reason)
        if new is RaftState.FOLLOWER:
            recorder.add(raft.STATE_FOLLOWER)
        elif new is RaftState.LEADER:
            recorder.add(raft.STATE_LEADER)
            recorder.set(raft.PEERS, len(self.membership.configuration.servers))
            self.progress.lead(self.storage.commit_index)

    def _on_leader(self) -> None:
        self._observer.leader_changed(self._leader())
        if self.membership.forget_removed():
            self._configure()

    def _configure(self) -> None:
        membership = self.membership
        membership.configure(self.storage.configurations.newest, None if self.leads else self.elections.leader)
        self.progress.track(membership.followers, membership.linked)
        self._links.keep(membership.linked)

    def _on_disk_error(self, error: OSError) -> None:
        self.disk.begin(error)
        self._replies.clear()
        # Other voters may have the in-flight writes, and the next leader may commit them.
        withdrawn_from = math.inf if self.membership.voters else self.disk.withdraw()
        if self.storage.configurations.newest is not self.membership.configuration:
            self._configure()
        self.writes.fail(UnknownOutcome(f"{_LOST}, as {self.disk.trouble}"), withdrawn_from)
        self.writes.fail(NotLeader())
        if self.elections.state is not RaftState.FOLLOWER:
            self.elections.follow(None, "disk full")

    # The status.

    def _leader(self) -> Peer | None:
        node = self.elections.leader
        return None if node is None else self.context.me if self.leads else self.membership.peer_of(node)

    def _not_leader(self) -> NotLeader:
        leader = self._leader()
        return NotLeader(leader.rpc_address if leader else "")

    def status(self, tick_lateness_seconds: float) -> ReplicatorStatus:
        """Return a consistent snapshot of the status of all parts."""
        now, leads, leader, voters = self.context.now(), self.leads, self._leader(), self.membership.voters
        log, storage, progress, totals = self.log, self.storage, self.progress, self.context.totals
        peers = []
        for node, server in self.membership.others.items():
            known = (now - progress.contact_at[node], progress.match_index[node]) if leads else (None, None)
            peers.append(PeerStatus(self.membership.peer_of(node), server.voter, node in progress.connected, *known))
        return ReplicatorStatus(
            state=self.elections.state,
            term=log.term,
            leader=leader,
            last_index=log.last_index,
            commit_index=storage.commit_index,
            applied_index=storage.applied_index,
            last_term=log.last_term,
            snapshot_index=storage.snapshots.index,
            last_contact_seconds=0.0
            if leads
            else None
            if self._last_contact_at is None
            else now - self._last_contact_at,
            peers=tuple(peers),
            tick_lateness_seconds=tick_lateness_seconds,
            has_quorum=now <= progress.lease_end(voters) if leads else leader is not None,
            taken_at_seconds=now,
            snapshot_age_seconds=now - storage.snapshot_at,
            log_bytes=log.disk_bytes,
            totals=RaftTotals(totals["elections_won"], totals["lease_losses"]),
            standing=self.membership.standing,
            configuration_index=storage.configurations.newest_index,
            cluster_id=log.cluster_id,
            disk_trouble=self.disk.trouble,
        )
