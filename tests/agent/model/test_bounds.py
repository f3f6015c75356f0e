"""The limits on the size of a job and on the work that it orders."""

import random
import zlib

import msgspec
import pytest

from agent.endpoints.job import checked
from agent.errors import RequestRefused
from agent.http.decode import read_json
from agent.http.jobs import posted_job
from agent.model import bounds, command, limits
from agent.model.alloc import Allocation
from agent.state.store import State
from tests.hostile.jobs import JOBS, job


def admitted(posted, count_max=50_000):
    """Return what a server makes of a posted job."""
    return checked(posted_job(read_json(msgspec.json.encode({"Job": posted}))), State(upgraded=False), count_max)


@pytest.mark.slow
@pytest.mark.parametrize("name", JOBS)
def test_a_job_beyond_a_limit_is_refused_with_the_limit(name):
    """Every number and list that multiplies work has one."""
    words, make = JOBS[name]

    with pytest.raises(RequestRefused) as refused:
        admitted(make())

    assert words in str(refused.value)


@pytest.mark.parametrize(("count", "count_max"), [(50_000, 50_000), (10**6, 10**6), (10**9, 0)])
def test_a_count_at_job_max_count_is_accepted(count, count_max):
    """Canaries do not count against it, a higher setting leaves room for the allocations, and 0 is no limit."""
    posted = job(group={"Count": count, "Update": {"Canary": 1}})

    assert count == admitted(posted, count_max).task_groups[0].count


def test_a_negative_count_hides_no_other():
    """Release 0.1.0 stored what a scheduler now reads."""
    stored = posted_job({"Job": job(TaskGroups=[{"Count": 10**9}, {"Count": -(10**9)}])})

    assert "job_max_count" in bounds.excess(stored, 50_000, list)


def test_a_system_job_counts_once_on_each_node():
    """100 groups fit into a cluster of 1,000 nodes, but not into one of 5,000."""
    system = admitted(job(100, Type="system"))

    assert "" == bounds.excess(system, 50_000, lambda: range(1_000))
    assert "bytes in all allocations" in bounds.excess(system, 50_000, lambda: range(5_000))


def test_a_job_that_does_not_compress_is_refused_before_it_is_written():
    """Validation says what the log would say."""
    rng = random.Random(1)
    posted = job(3)
    for group in posted["TaskGroups"]:
        group["Meta"] = {"a": rng.randbytes(200_000).hex()}

    with pytest.raises(RequestRefused, match="bytes after compression"):
        admitted(posted)


def test_reschedule_settings_that_are_corrected_get_a_warning():
    """Neither is ignored silently."""
    policy = {"Delay": 1, "Attempts": 10**9, "Interval": 10**15, "Unlimited": False}

    warnings = limits.warnings(admitted(job(group={"ReschedulePolicy": policy})))

    assert "the delay is 5s" in warnings
    assert "the attempts are unlimited" in warnings


def test_a_compressed_command_is_read_and_a_bomb_is_not():
    """Neither is a cut one."""
    written = command.RegisterJob("id", 1, admitted(job(3)))
    data = command.compressed(command.encode(written))
    huge = command.encode(command.Noop("x" * command.UNPACKED_BYTES_MAX, 1))

    assert written == command.decode(data)
    assert huge == command.compressed(huge)
    for damaged in (data[: len(data) // 2], data[:1] + zlib.compress(huge, 1)):
        with pytest.raises(ValueError, match="command"):
            command.decode(damaged)


def test_allocations_that_bring_the_same_job_share_it():
    """Otherwise the state would hold the job once for each of them."""
    allocs = [Allocation(name, name, "e", "n", "n", "j", "g0", job=admitted(job())) for name in "ab"]

    first, second = command.decode(command.encode(command.ApplyPlanResults("id", 1, "e", allocs))).updated

    assert allocs == [first, second]
    assert first.job is second.job
