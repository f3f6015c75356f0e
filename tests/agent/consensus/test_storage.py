"""Storage alone, and the writes that go into it."""

import pytest

from agent.consensus.codec import CommandKind
from agent.consensus.engine.writes import Proposal, Writes
from agent.consensus.snapshot_store import Snapshot
from tests.agent.consensus.parts import context_and_storage


@pytest.mark.parametrize(("sent", "terms"), [([1], [1, 1, 1]), ([1, 2], [1, 2]), ([1, 1, 1, 2], [1, 1, 1, 2])])
def test_entries_are_dropped_only_from_the_first_that_differs(sent, terms):
    """A late, shorter append changes nothing."""
    _, storage = context_and_storage(1, 1, 1)

    storage.merge([(b"\0new", index, term) for index, term in enumerate(sent, 2)])

    assert terms == [term for _, _, term in storage.log.entries[1:]]


def test_a_committed_entry_is_never_replaced():
    """The server would rather stop."""
    _, storage = context_and_storage(1)
    storage.commit(2)

    with pytest.raises(RuntimeError, match="committed"):
        storage.merge([(b"\0new", 2, 2)])


@pytest.mark.parametrize(("term", "last_index"), [(1, 4), (2, 3)])
def test_a_snapshot_keeps_later_entries_only_of_a_log_that_matches(term, last_index):
    """They may have been acknowledged."""
    _, storage = context_and_storage(1, 1, 1)

    storage.install(Snapshot(3, term, b""))

    assert (3, 3, last_index) == (storage.applied_index, storage.commit_index, storage.log.last_index)


def test_a_write_is_appended_or_given_up_but_never_both():
    """Of two barriers in one batch only the first gives the cluster its id."""
    context, storage = context_and_storage()
    writes, answers = Writes(context, storage), []
    given_up, *others = (Proposal(CommandKind.NO_OP, b"", answers.append) for _ in range(3))
    writes.queue += [given_up, *others]

    assert given_up.claim()
    writes.append_queued()
    writes.commit(3)
    storage.apply(writes.answer)

    assert ([b"", b""], [False, False]) == (answers, [each.claim() for each in others])
    assert [CommandKind.IDENTITY, CommandKind.NO_OP] == [command[0] for command, _, _ in storage.log.entries[1:]]
