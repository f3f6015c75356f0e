"""What has no meaning in a job is refused. What only Nomad refuses gets a warning."""

import pytest

from agent.endpoints.job import checked
from agent.errors import RequestRefused
from agent.http.jobs import posted_job
from agent.jobspec.parser import parse_job
from agent.model import leniency
from agent.model.canonical import canonicalize
from agent.model.job import Job, Task, TaskGroup
from agent.state.store import State


def registered(group="", task="", kind="service"):
    text = f'job "j" {{\ntype = "{kind}"\ngroup "g" {{\n{group}\ntask "t" {{\ndriver = "raw_exec"\n{task}\n}}\n}}\n}}'
    return checked(posted_job({"Job": parse_job(text, "j.hcl", {})}), State())


@pytest.mark.parametrize(
    ("group", "task", "text"),
    [
        ("count = 4\nscaling {\nmin = 1\nmax = 3\n}", "", "count is 4; the scaling block allows 1 to 3"),
        ("count = 0\nscaling {\nmin = 1\nmax = 3\n}", "", "count is 0; the scaling block allows 1 to 3"),
        ("count = 4\nscaling { max = 3 }", "", "min = 4 and max = 3"),
        ("scaling { min = 1 }", "", "it needs a max"),
        ('restart { mode = "dealy" }', "", 'restart.mode is "dealy"'),
        ('reschedule { delay_function = "linear" }', "", 'delay_function is "linear"'),
        ('migrate { health_check = "manual" }', "", 'migrate.health_check is "manual"'),
        ('constraint { operator = "~" }', "", 'affinity is "~"'),
        ('constraint { version = "new" }', "", 'The version "new" is invalid'),
        ('service { provider = "nomda" }', "", 'service.provider is "nomda"'),
        ("", 'kill_signal = "SIGTREM"', 'kill_signal is "SIGTREM"'),
    ],
)
def test_a_value_without_a_meaning_is_refused(group, task, text):
    """The refusal names the value."""
    with pytest.raises(RequestRefused, match=text):
        registered(group, task)


def test_a_template_signals_with_sighup_by_default():
    """As in Nomad."""
    task = Task(name="t", templates=[{"ChangeMode": "signal"}])

    job = canonicalize(Job(id="j", task_groups=[TaskGroup(name="g", tasks=[task])]))

    assert "SIGHUP" == job.task_groups[0].tasks[0].templates[0].change_signal


def test_count_and_the_minimum_of_scaling_default_to_each_other():
    """As in Nomad."""
    by_minimum = registered("scaling {\nmin = 3\nmax = 5\n}").task_groups[0]
    by_count = registered("count = 2\nscaling { max = 5 }").task_groups[0]

    assert (3, 2) == (by_minimum.count, by_count.scaling.min)


@pytest.mark.parametrize(
    ("parts", "reasons"),
    [
        *(({"kind": kind}, []) for kind in ("service", "batch", "system", "sysbatch")),
        ({"kind": "batch", "group": "update { max_parallel = 2 }"}, ["a batch job takes no update block"]),
        ({"task": "resources { disk = 5 }"}, ["resources.disk has no effect; set ephemeral_disk.size in the group"]),
    ],
)
def test_a_job_that_only_nomad_refuses_gets_a_warning(parts, reasons):
    """The defaults get none."""
    assert reasons == [text.rpartition(": ")[2] for text in leniency.warnings(registered(**parts))]
