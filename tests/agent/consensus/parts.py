"""What one part of the engine needs around it."""

import logging
import random

from agent.consensus.configuration import first_configuration
from agent.consensus.engine.storage import Storage
from agent.consensus.engine_parts import Compaction, Context, Timing
from agent.consensus.raft_log import RaftLog
from agent.consensus.replicator import Peer
from telemetry.shared.clock import ManualClock
from tests.sim.crash_points import Commands
from tests.sim.raft_world import CountingRecorder, SimSnapshots

ME = Peer("id-s1", "s1", "s1", "s1")
VOTERS = ["s2", "s3", "s4", "s5"]
FIRST = first_configuration(ME, {name: f"id-{name}" for name in VOTERS})


def context_and_log(*terms):
    """Return a context, and a log whose entries from index 2 on have *terms*."""
    clock = ManualClock()
    log = RaftLog(clock)
    for index, term in enumerate(terms, 2):
        log.append(b"\0old", index, term)
        log.set_term_and_vote(term, None)
    return Context(ME, Timing(), Compaction(), clock, random.Random(1), CountingRecorder(), logging.getLogger()), log


def context_and_storage(*terms):
    context, log = context_and_log(*terms)
    return context, Storage(context, log, SimSnapshots(), Commands(), Commands(), FIRST)
