"""Zeros in a job's own `update` and `reschedule` reach its groups, as on Nomad."""

import msgspec

from agent.model import canonical
from agent.model.canonical import with_shared_blocks
from agent.model.job import Job


def group_of(**blocks):
    posted = {"ID": "a", "TaskGroups": [{"Name": "g"}], **blocks}
    return with_shared_blocks(msgspec.convert(posted, Job), posted).task_groups[0]


def test_zeros_turn_deployments_and_rescheduling_off():
    """The defaults would turn both on."""
    group = group_of(Update={"MaxParallel": 0}, Reschedule={"Attempts": 0, "Unlimited": False})

    assert (0, False) == (group.update.max_parallel, group.reschedule_policy.unlimited)


def test_the_empty_block_of_an_inspected_job_changes_nothing():
    """A batch job gets no update block from zeros either."""
    assert 1 == group_of(Update=canonical.job_update("batch")).update.max_parallel
    assert group_of(Type="batch", Update={"MaxParallel": 0}).update is None
