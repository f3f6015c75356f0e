"""Which pages get the label `together`, and so are one list for operators."""

import pytest

from telemetry.catalogue import workload as series
from telemetry.nomad import job_bodies as bodies
from tests.telemetry.exporting.simulated_group import START
from tests.telemetry.exporting.workload_life import Life


@pytest.mark.parametrize(("jobs", "together"), [(10, ""), (11, "yes")])
def test_more_than_ten_jobs_that_go_down_together_say_so_until_each_is_back(jobs, together):
    """The label stays when the others recover, and a job that fails later does not get it."""
    life = Life()
    names = [f"job-{number}" for number in range(jobs)]
    for name in (*names, "later"):
        life.job(name=name)
        life.allocation(1.0, "running", name=name, job=name)
    for place, name in enumerate(names):
        life.allocation(100.0 + place, "failed", name=name, job=name)
    life.allocation(200.0, "failed", name="later", job="later")

    def down(at):
        return {
            labels[1]: labels[3]
            for metric, value, labels in life.workload.samples(START + at)
            if metric is series.DOWN and value
        }

    assert dict.fromkeys(names, together) | {"later": ""} == down(231.0)
    for name in names[1:]:
        life.job(240.0, name=name, stop=True)
    assert {names[0]: together, "later": ""} == down(250.0)


def test_a_job_with_a_page_of_its_own_does_not_join_a_list():
    """Its second group fails together with many jobs."""
    life = Life()
    names = [f"job-{number}" for number in range(11)]
    life.job(TaskGroups=[bodies.TaskGroup("g"), bodies.TaskGroup("db")])
    for name in names:
        life.job(name=name)
    for at, status, group in ((1.0, "running", "db"), (100.0, "failed", "db")):
        life.allocation(at, status, name="db", group=group)
    for at, status in ((1.0, "running"), (200.0, "failed")):
        life.workload.samples(START + at - 1)
        for name in ("web", *names):
            life.allocation(at, status, name=name, job=name)

    samples = life.workload.samples(START + 231.0)

    together = {labels[1:3]: labels[3] for metric, _, labels in samples if metric is series.DOWN}
    assert {("web", "g"): "", ("web", "db"): ""} | {(name, "g"): "yes" for name in names} == together


@pytest.mark.parametrize(("earlier", "quiet", "alone"), [(1, 100, 1), (1, 300, 0), (10, 100, 10), (11, 100, 0)])
def test_a_job_whose_own_page_has_just_ended_stays_out_of_the_list(earlier, quiet, alone):
    """The end of that page may arrive late, and would be the last word about the job. Too many such jobs are a list."""
    life = Life()
    names = [f"job-{number}" for number in range(22)]
    for name in names:
        life.job(name=name)
        life.allocation(1.0, "running", name=name, job=name)
    for place, name in enumerate(names[:earlier]):
        life.allocation(100.0 + 40 * place, "failed", name=name, job=name)
    life.workload.samples(START + 600.0)
    for name in names[:earlier]:
        life.allocation(601.0, "running", name=f"{name}-b", job=name)
    life.workload.samples(START + 640.0)
    for place, name in enumerate(names):
        life.allocation(640.0 + quiet, "failed", name=f"{name}-b" if place < earlier else name, job=name)

    samples = life.workload.samples(START + 671.0 + quiet)

    together = {labels[1]: labels[3] for metric, value, labels in samples if metric is series.DOWN and value}
    assert dict.fromkeys(names, "yes") | dict.fromkeys(names[:alone], "") == together
