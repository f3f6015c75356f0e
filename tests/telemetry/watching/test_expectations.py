"""The values of the expectations, and the ones that are reported as unusable."""

from random import Random

import msgspec
import pytest

from telemetry.alerting.alerts import EXPECTATION_INVALID
from telemetry.alerting.records import Ending
from telemetry.jobs.expectations import KEYS
from telemetry.jobs.intervals import Interval, at_least
from telemetry.jobs.owner import owner_of, problem_of
from telemetry.jobs.unusable_expectations import unusable_expectations
from telemetry.nomad.job_bodies import Job, Parameters
from tests.telemetry.watching.expected_batches import LIMIT, MINUTE, ExpectedBatches


@pytest.mark.parametrize(("text", "count", "least"), [(" 8 ", 3, 8), ("50%", 5, 3), ("70 %", 10, 7), ("0,5%", 10, 1)])
def test_a_share_is_rounded_up(text, count, least):
    assert least == owner_of("n", "j", {"outrider_min_serving": text}).min_serving.of(count)


@pytest.mark.parametrize("text", ["99.9", "99.9%", "99,9 %"])
def test_a_target_is_a_percentage(text):
    assert 99.9 == owner_of("n", "j", {"outrider_target": text}).target_percent


@pytest.mark.parametrize(
    ("kind", "key", "value", "problem"),
    [
        ("service", "min_serving", "8", ""),
        ("service", "min_serving", "0", "write a number from 1"),
        ("service", "min_serving", "0.5", "write a number from 1"),
        ("service", "min_servng", "8", "write outrider_min_serving"),
        ("service", "target", "0.999", "write a percentage"),
        ("service", "target", "100", "write a percentage"),
        ("service", "succeeds_within", "26h", "does not apply to a service job"),
        ("service", "teem", "shop", ""),
        ("service", "down_after", "never", ""),
        ("system", "min_serving", "50%", "write a number"),
        ("batch", "min_serving", "2", "does not apply to a batch job"),
        ("batch", "each", "customer", "needs a parameterized job"),
        ("batch", "succeeds_within", "26", "is '26'"),
    ],
)
def test_only_an_unusable_expectation_is_reported(kind, key, value, problem):
    job = msgspec.convert({"ID": "j", "Namespace": "n", "Type": kind}, Job)

    found = unusable_expectations(job, {f"outrider_{key}": value})

    assert [True] * bool(problem) == [problem in sentence for sentence in found]


@pytest.mark.parametrize(("key", "is_usable"), [("customer", True), ("day", True), ("custmer", False)])
def test_each_must_name_a_key_of_the_dispatches(key, is_usable):
    job = Job("j", "n", "batch", ParameterizedJob=Parameters(MetaRequired=["customer"], MetaOptional=["day"]))

    assert is_usable == (not unusable_expectations(job, {"outrider_each": key}))


@pytest.mark.parametrize("key", ["succeeds_within", "each", "target"])
@pytest.mark.parametrize("place", ["group", "task"])
def test_a_key_for_the_whole_job_is_reported_in_a_group_or_task(key, place):
    meta = {"Meta": {f"outrider_{key}": "1m", "other": "x"}}
    group = {"Name": "g", "Tasks": [{"Name": "t"} | (meta if place == "task" else {})]}
    body = {"ID": "j", "Namespace": "n", "Type": "batch", "TaskGroups": [group | (meta if place == "group" else {})]}

    [problem] = unusable_expectations(msgspec.convert(body, Job), {})

    assert problem.startswith(f"outrider_{key} has no effect in {place} ")


def one_off(cluster, meta):
    cluster.run("export", Meta=meta)


@pytest.mark.parametrize("submit", [one_off, ExpectedBatches.parent])
def test_the_warning_about_a_batch_job_stays_until_its_meta_is_corrected(submit):
    cluster = ExpectedBatches()
    submit(cluster, {"outrider_succeeds_within": "26"})
    cluster.wait(5 * MINUTE)
    assert "open" == cluster.state(EXPECTATION_INVALID)
    assert [] == list(cluster.workload.alert_store.ended(EXPECTATION_INVALID, 0))

    submit(cluster, LIMIT)
    cluster.wait(MINUTE)
    assert Ending.RECOVERED is cluster.state(EXPECTATION_INVALID)


def test_the_warning_stays_when_nomad_collects_the_job():
    cluster = ExpectedBatches()
    one_off(cluster, {"outrider_succeeds_within": "26"})
    cluster.wait(MINUTE)
    cluster.collect()
    cluster.wait(5 * MINUTE)
    assert "open" == cluster.state(EXPECTATION_INVALID)

    one_off(cluster, LIMIT)
    cluster.wait(MINUTE)
    assert Ending.RECOVERED is cluster.state(EXPECTATION_INVALID)


def test_any_text_is_understood_or_refused():
    random = Random(1)
    for _ in range(3_000):
        text = "".join(random.choices("0123456789.,% hmd-e\xa0٣", k=random.randint(0, 8)))
        key = random.choice(KEYS)
        owner = owner_of("n", "j", {f"outrider_{key}": text})

        assert owner.min_serving.of(10) >= 1
        assert 0 <= owner.target_percent < 100
        assert not problem_of(key, text) or owner == owner_of("n", "j", {})


def test_at_least_agrees_with_counting():
    random = Random(1)
    for _ in range(500):
        starts = [[random.randrange(20) for _ in range(random.randrange(4))] for _ in range(random.randrange(6))]
        owners = [[Interval(start, start + random.randint(1, 9)) for start in own] for own in starts]
        number = random.randint(1, 4)

        def seconds(intervals):
            return {second for start, end in intervals for second in range(start, end)}

        counted = {second for second in range(30) if sum(second in seconds(own) for own in owners) >= number}
        assert counted == seconds(at_least(number, owners))
