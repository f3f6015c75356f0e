"""`ok-to-stop` about clients, in the simulated region."""

from datetime import UTC, datetime

import pytest

from compose.inspection.servers.failing_checks import FailingChecks
from compose.inspection.servers.verdict import Code
from telemetry.jobs.policies.stopping import Effect
from tests.telemetry.recovery.allocations import MIGRATED, Allocation, Deployment
from tests.telemetry.recovery.commands import ok_to_stop
from tests.telemetry.recovery.jobs import Job, always, never
from tests.telemetry.recovery.world import World

pytestmark = pytest.mark.slow

PROVIDERS = ("", "nomad", "consul")


class Pool:
    """Three clients. The questions are about the first, which has a job's first allocation."""

    def __init__(self, world):
        self.region, self.network = world.region, world.network
        self.first, self.second, self.third = (self.region.join(f"c{number}", "own") for number in (1, 2, 3))

    def job(self, kind="service", **options):
        job = Job(self.region, "web", kind, pool="own", **options).submit()
        self.region.advance(60)
        return job

    def ask(self, **options):
        """Return the exit code, and the effects that the answer names."""
        self.verdict = ok_to_stop(self.region, self.first, **options)
        text = " ".join((self.verdict.reason, *self.verdict.notes))
        return self.verdict.code, *(each for each in Effect if each.value in text)

    def wait(self):
        """Return the answer of a command that has asked again after 30 s."""
        failing = FailingChecks()
        self.ask(failing=failing)
        self.region.advance(30)
        return self.ask(failing=failing)

    def drain(self, job):
        self.first.drained_at.append(datetime.fromtimestamp(self.region.now, UTC))
        job.live()[0].migrate()
        self.region.change(self.first, is_eligible=False)


YES = (Code.YES,)


@pytest.fixture
def pool():
    world = World(1)
    with world.network.installed():
        yield Pool(world)


@pytest.mark.parametrize("provider", PROVIDERS)
@pytest.mark.parametrize(("count", "answer"), [(1, (Code.NO, Effect.GOES_DOWN)), (2, YES)])
def test_a_job_needs_a_second_allocation_unless_only_the_agent_restarts(pool, provider, count, answer):
    pool.job(count=count, provider=provider)

    assert (answer, YES) == (pool.ask(), pool.ask(is_restart=True))


@pytest.mark.parametrize("provider", ["nomad", "consul"])
@pytest.mark.parametrize(
    ("passing", "answer"),
    [({0}, (Code.NO, Effect.GOES_DOWN)), ({1}, YES), ({0, 1}, YES), ((), (Code.YES, Effect.ALREADY_DOWN))],
)
def test_only_allocations_with_passing_checks_count(pool, provider, passing, answer):
    job = pool.job(count=9, provider=provider)
    job.passes = lambda allocation: allocation.slot in passing

    assert answer == pool.wait()


@pytest.mark.parametrize("provider", ["nomad", "consul"])
@pytest.mark.parametrize("count", [1, 2])
def test_a_failing_check_counts_as_down_only_after_30_seconds_of_failures(pool, provider, count):
    job = pool.job(count=count, provider=provider)
    failing = FailingChecks()
    answers = []
    for passes in (never, always, never, never, never):
        job.passes = passes
        answers.append(pool.ask(failing=failing))
        pool.region.advance(20)

    assert [(Code.UNKNOWN, Effect.JUST_FAILING)] * 3 == [answers[0], answers[2], answers[3]]
    assert (Code.YES, Effect.ALREADY_DOWN) == answers[4]


def test_checks_that_cannot_be_read_matter_only_if_the_answer_depends_on_them(pool):
    job = pool.job(count=2, provider="consul")
    assert (Code.UNKNOWN, Effect.UNKNOWN) == pool.ask(consul=None)
    assert "`consul_checks`" in pool.verdict.reason

    pool.network.deny("consul")
    assert ((Code.UNKNOWN, Effect.UNKNOWN), YES) == (pool.ask(), pool.ask(ignores_consul=True))

    job.scale(1)
    assert (Code.NO, Effect.GOES_DOWN) == pool.ask()


def test_an_allocation_in_maintenance_does_not_count(pool):
    pool.job(count=2, provider="consul")
    mark = {"Node": "c2", "CheckID": "_node_maintenance", "Status": "critical", "ServiceName": ""}
    pool.network.more_consul_checks = [mark]

    assert (Code.NO, Effect.GOES_DOWN) == pool.ask()


@pytest.mark.parametrize("provider", PROVIDERS)
def test_an_allocation_on_a_dead_client_does_not_count_although_nomad_lists_it(pool, provider):
    pool.job(count=2, provider=provider)
    pool.region.kill_client(pool.second)

    assert (Code.NO, Effect.GOES_DOWN) == pool.ask()
    assert "client c2 does not answer" in pool.verdict.reason


@pytest.mark.parametrize(("passes", "answer"), [(never, (Code.NO, Effect.UNPROVEN)), (always, YES)])
@pytest.mark.parametrize("seconds", [40, 700])
def test_a_new_version_counts_only_if_nomad_has_marked_it_healthy(pool, passes, answer, seconds):
    job = pool.job(count=2)
    job._register("JobRegistered", {"passes": passes})
    job.deployment = Deployment(job, 0)
    job.live()[1].stop("alloc is being updated due to job update")
    Allocation(job, 1, pool.second)
    pool.region.advance(seconds)

    assert answer == pool.ask()


@pytest.mark.parametrize(("task", "delay"), [("main", 2), ("proxy", 20)])
def test_an_allocation_that_has_just_failed_does_not_count(pool, task, delay):
    job = pool.job(count=2, tasks=("main", "proxy"))
    job.live()[1].crash(task, delay=delay)
    pool.region.advance(15)
    assert (Code.NO, Effect.UNPROVEN) == pool.ask()

    pool.region.advance(40)
    assert YES == pool.ask()


def test_a_crash_looping_job_that_never_worked_never_blocks_a_stop(pool):
    pool.job("system", crashes=always, restarts=1_000)

    for _ in range(20):
        pool.region.advance(1)
        assert (Code.YES, Effect.ALREADY_DOWN) == pool.ask()


@pytest.mark.parametrize(("count", "answer"), [(1, (Code.NO, Effect.NEVER_PASSED)), (3, YES)])
def test_a_check_that_never_passed_is_ignored_after_the_first_deployment(pool, count, answer):
    pool.job(count=count, provider="nomad", passes=never)
    assert (Code.YES, Effect.ALREADY_DOWN) == pool.ask()

    pool.region.advance(600)
    assert answer == pool.wait()


def test_a_service_without_a_check_counts_although_another_one_fails(pool):
    job = pool.job(provider="consul")
    job.body["TaskGroups"][0]["Services"].append({"Name": "unchecked"})
    job.passes = never

    assert Code.NO is pool.ask()[0]


def test_a_service_that_is_named_after_its_client_needs_no_second_instance(pool):
    job = pool.job("system", provider="consul", is_registered=False)
    job.body["TaskGroups"][0]["Services"][0]["Name"] = "web-${node.unique.name}"
    for each in job.live():
        check = {"Node": each.client.name, "CheckID": each.id, "Status": "passing"}
        check |= {"ServiceID": f"_nomad-task-{each.id}-web", "ServiceName": f"web-{each.client.name}"}
        pool.network.more_consul_checks.append(check)

    assert YES == pool.ask()


def test_a_restarting_task_blocks_a_stop_if_the_other_allocation_is_on_a_dead_client(pool):
    pool.job(count=2).live()[0].crash()
    assert YES == pool.ask()

    pool.region.kill_client(pool.second)
    assert (Code.NO, Effect.STARTING) == pool.ask()


def test_a_restarted_task_blocks_a_stop_while_it_has_time_to_pass_its_check(pool):
    job = pool.job(provider="nomad")
    job.passes = never
    job.live()[0].crash()
    pool.region.advance(20)

    assert (Code.NO, Effect.STARTING) == pool.ask()


def test_a_drain_that_has_not_reached_a_job_can_be_accepted(pool):
    pool.job(count=2)
    pool.region.change(pool.first, is_eligible=False, draining_since=pool.region.now)

    assert ((Code.NO, Effect.NOT_DRAINED), Code.YES) == (pool.ask(), pool.ask(accepted=["shop/web"])[0])


def test_a_restarting_task_blocks_until_its_outage_would_page(pool):
    pool.job().live()[0].crash(delay=100)
    pool.region.advance(5)
    assert (Code.NO, Effect.STARTING) == pool.ask()

    pool.region.advance(30)
    assert (Code.YES, Effect.ALREADY_DOWN) == pool.ask()


@pytest.mark.parametrize("provider", PROVIDERS)
def test_a_drain_is_over_when_the_replacement_serves(pool, provider):
    job = pool.job(provider=provider, migrates_data=True)
    [old] = job.live()
    old.write("PlanResult", DesiredStatus="stop", DesiredDescription=MIGRATED, DesiredTransition={"Migrate": True})
    job.waits_for = "a variable"
    pool.region.change(pool.first, is_eligible=False)
    moving = Code.NO, Effect.MOVING
    assert {moving} == {pool.ask(), pool.ask(is_restart=True), pool.ask(accepted=["shop/web"])}

    old.finish()
    assert moving == pool.ask()

    pool.region.advance(5)
    assert (Code.NO, Effect.NOT_UP) == pool.ask()

    job.live()[0].start()
    pool.region.advance(11)
    assert YES == pool.ask()


@pytest.mark.parametrize("count", [1, 2])
def test_a_drain_without_room_blocks_only_the_drained_client(pool, count):
    job = pool.job(count=count)
    job.has_room = False
    pool.drain(job)
    pool.region.advance(600)
    assert (Code.NO, Effect.UNPLACED) == pool.ask()
    assert Code.YES is ok_to_stop(pool.region, pool.third).code

    job.scale(0)
    assert YES == pool.ask()


def test_a_drain_does_not_wait_for_a_job_that_was_crashing_before(pool):
    job = pool.job(restarts=1_000)
    job.crashes = always
    job.live()[0].crash()
    pool.region.advance(60)
    pool.drain(job)
    pool.region.advance(5)

    assert YES == pool.ask()


def test_an_allocation_that_a_rolling_update_replaces_next_does_not_count(pool):
    job = pool.job(count=2)
    job._register("JobRegistered", {})
    job.deployment = Deployment(job, 0)
    job.live()[0].stop("alloc is being updated due to job update")
    Allocation(job, 0, pool.first)
    pool.region.advance(5)
    assert YES == pool.ask()

    pool.region.advance(10)
    assert (Code.NO, Effect.GOES_DOWN) == pool.ask()


@pytest.mark.parametrize(("name", "code"), [("shop/web", Code.YES), ("web", Code.NO), ("shop/we", Code.NO)])
def test_an_accepted_job_needs_its_namespace(pool, name, code):
    pool.job()

    assert (code, Effect.GOES_DOWN) == pool.ask(accepted=[name])
    assert (code is Code.NO) == any("matches no job" in note for note in pool.verdict.notes)


def test_a_batch_run_is_accepted_by_the_name_of_its_parent(pool):
    pool.job("batch", is_parameterized=True).run()
    pool.region.advance(5)

    assert ((Code.NO, Effect.KILLED), YES) == (pool.ask(), pool.ask(is_restart=True))
    assert (Code.YES, Effect.KILLED) == pool.ask(accepted=["shop/web"])


@pytest.mark.parametrize(
    ("provider", "count", "answer"), [("nomad", 1, (Code.NO, Effect.GOES_DOWN)), ("nomad", 2, YES), ("consul", 1, YES)]
)
def test_a_nomad_service_on_a_fragile_client_needs_a_second_allocation_for_a_restart(pool, provider, count, answer):
    pool.job(count=count, provider=provider)

    assert answer == pool.ask(is_restart=True, fragile={pool.first.id})


DRAINS = {"LeaveOnTerm": True, "Client": {"Drain": {"Deadline": "1m"}}}


@pytest.mark.parametrize(
    ("config", "cause"),
    [
        (DRAINS, "has drain_on_shutdown"),
        (DRAINS | {"LeaveOnTerm": False, "LeaveOnInt": True}, "has drain_on_shutdown"),
        ({"DevMode": True}, "runs with -dev"),
        ({"LeaveOnTerm": True, "Ports": {"Raft": 4649}}, "has leave_on_terminate"),
    ],
)
def test_a_restart_that_stops_the_tasks_is_judged_as_a_stop(pool, config, cause):
    job = pool.job()
    pool.first.config = config
    assert (Code.NO, Effect.GOES_DOWN) == pool.ask(is_restart=True, assumes_survival=True)
    assert [f"client c1 stops its tasks with its agent, because it {cause}"] == pool.verdict.notes

    job.scale(2)
    pool.region.advance(60)
    assert YES == pool.ask(is_restart=True)


@pytest.mark.parametrize("config", [{"LeaveOnTerm": True}, DRAINS | {"LeaveOnTerm": False}])
def test_nomad_drains_only_if_it_also_leaves(pool, config):
    pool.job()
    pool.first.config = config

    assert YES == pool.ask(is_restart=True)


def test_a_drain_on_shutdown_kills_a_batch_run(pool):
    pool.job("batch", is_parameterized=True).run()
    pool.region.advance(5)
    pool.first.config = DRAINS

    assert (Code.NO, Effect.KILLED) == pool.ask(is_restart=True)


@pytest.mark.parametrize("trouble", ["denied", "incomplete", "another agent"])
def test_an_unread_configuration_matters_only_if_a_stop_would_harm(pool, trouble):
    job = pool.job()
    if trouble == "denied":
        pool.network.deny("agent")
    elif trouble == "incomplete":
        pool.first.config = {"LeaveOnTerm": None}
    else:
        pool.region.clients = dict(reversed(pool.region.clients.items()))
        pool.first.host = pool.third.host
    assert (Code.UNKNOWN, Effect.MAY_STOP) == pool.ask(is_restart=True)
    assert YES == pool.ask(is_restart=True, assumes_survival=True)

    job.scale(2)
    pool.region.advance(60)
    assert YES == pool.ask(is_restart=True)


@pytest.mark.parametrize("count", [1, 2])
@pytest.mark.parametrize("is_drained_again", [False, True])
def test_a_collected_allocation_without_a_replacement_is_no_yes(pool, count, is_drained_again):
    job = pool.job(count=count)
    job.has_room = False
    pool.drain(job)
    pool.region.advance(60)
    pool.region.collect(is_forced=True)
    if is_drained_again:
        pool.first.drained_at.append(datetime.fromtimestamp(pool.region.now, UTC))

    assert (Code.UNKNOWN, Effect.MAY_BE_DRAINED) == pool.ask()
    assert Code.YES is pool.ask(accepted=["shop/web"])[0]


def test_a_collected_allocation_blocks_until_its_replacement_serves(pool):
    job = pool.job()
    job.waits_for = "a variable"
    pool.drain(job)
    pool.region.advance(60)
    pool.region.collect(is_forced=True)
    assert (Code.UNKNOWN, Effect.MAY_BE_DRAINED) == pool.ask()

    job.live()[0].start()
    pool.region.advance(11)
    assert YES == pool.ask()


def test_a_job_that_had_no_place_before_the_drain_does_not_block(pool):
    pool.job(has_room=False)
    pool.region.change(pool.first, is_eligible=False)
    pool.region.advance(60)
    pool.first.drained_at.append(datetime.fromtimestamp(pool.region.now, UTC))

    assert YES == pool.ask()
