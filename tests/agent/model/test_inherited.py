"""Blocks that a job writes once, or in part, are whole in each of its groups and tasks."""

import json
from pathlib import Path

import msgspec
import pytest

from agent.jobspec.parser import parse_job
from agent.model.canonical import canonicalize, with_shared_blocks
from agent.model.groups import rolling
from agent.model.job import SECOND_NS, Job

RECORDED = Path(__file__).parents[2] / "golden" / "nomad-2.0.5" / "api"

SPEC = """
job "x" {
  type = "TYPE"
  update {
    max_parallel = 3
    min_healthy_time = "2s"
  }
  reschedule {
    attempts = 7
    unlimited = false
  }
  migrate {
    max_parallel = 4
  }
  group "own" {
    update {
      min_healthy_time = "4s"
    }
    restart {
      attempts = 9
    }
    task "a" {
      driver = "raw_exec"
      restart {
        mode = "delay"
      }
    }
  }
  group "none" {
    task "b" {
      driver = "raw_exec"
    }
  }
}
"""


def read(posted):
    return canonicalize(with_shared_blocks(msgspec.convert(posted, Job), posted))


def groups(job_type="service"):
    return read(parse_job(SPEC.replace("TYPE", job_type), "x.hcl", {})).task_groups


def test_what_the_job_says_holds_for_its_groups():
    """An update block in the job is every group's, and a group's own words are stronger."""
    own, none = groups()

    assert (3, 4 * SECOND_NS) == (rolling(own).max_parallel, rolling(own).min_healthy_time)
    assert (3, 2 * SECOND_NS) == (rolling(none).max_parallel, rolling(none).min_healthy_time)
    assert (4, "checks") == (none.migrate.max_parallel, none.migrate.health_check)
    assert (7, False, 30 * SECOND_NS) == (
        none.reschedule_policy.attempts, none.reschedule_policy.unlimited, none.reschedule_policy.delay
    )  # fmt: skip


def test_what_is_left_out_is_the_types_default():
    """A block in part is filled with what jobs of its type have, not with what services have."""
    own, none = groups("batch")

    day = 86_400 * SECOND_NS
    assert (9, day, "fail") == tuple(getattr(own.restart_policy, name) for name in ("attempts", "interval", "mode"))
    assert (9, "delay") == (own.tasks[0].restart_policy.attempts, own.tasks[0].restart_policy.mode)
    assert (7, day, "constant") == (
        none.reschedule_policy.attempts, none.reschedule_policy.interval, none.reschedule_policy.delay_function
    )  # fmt: skip


@pytest.mark.parametrize("name", ["job-web", "job-once", "job-failing"])
def test_a_job_that_was_read_back_is_the_same(name):
    """What a Nomad shows of a job, posted again, changes nothing: its blocks of zeros are none."""
    posted = json.loads((RECORDED / f"{name}.json").read_text(encoding="utf-8"))

    assert msgspec.convert(posted, Job) == with_shared_blocks(msgspec.convert(posted, Job), posted)
