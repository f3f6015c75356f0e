"""Whether a group serves, case by case: sidecars, checks, graces and pages of many jobs."""

from random import Random

import pytest
from msgspec.structs import replace

from telemetry.alerting.alerts import JOB_DOWN
from telemetry.alerting.evidence import ClusterEvidence
from telemetry.catalogue import workload as series
from telemetry.jobs.workload import Workload
from telemetry.nomad import job_bodies as bodies
from tests.telemetry.watching.simulated_group import DEADLINE, NEVER, START, SimulatedGroup
from tests.telemetry.watching.test_promises import KEY, Watcher
from tests.telemetry.watching.workload_life import Life, moment


class Stage:
    """A group of the given shape that has served for a minute, and its exporter."""

    def __init__(self, **shape):
        self.nomad = nomad = SimulatedGroup(Random(0))
        plain = {"count": 1, "mains": ["main"], "others": [], "has_check": False, "restart_delay": 1_000, "attempts": 9}
        vars(nomad).update(plain | shape)
        nomad.want(nomad.count)
        self.watcher = Watcher(nomad)
        self.after(60)

    def after(self, seconds):
        """Let time pass; return the last series by metric."""
        for _ in range(seconds):
            self.nomad.tick()
            self.results = self.watcher.tick()
        return self.results

    def state_after(self, seconds):
        """Return the state and the cause."""
        sample = self.after(seconds).get(series.STATE_SECONDS)
        return sample.labels[3:5] if sample else ("serving",)

    def crash(self, task="main"):
        self.nomad.crash(self.nomad.live()[0], task)


def test_a_sidecar_does_not_hide_a_dead_main_task():
    """Nomad calls the allocation running."""
    stage = Stage(others=["sidecar"])
    stage.crash()

    assert ("down", "Task main failed: exit code 1.") == stage.state_after(31)
    assert ("running", 0) == (stage.nomad.live()[0].status, stage.results[series.RUNNING].value)


def test_a_scrape_changes_nothing():
    """Not even when a page is overdue."""
    stage = Stage()
    stage.crash()
    stage.after(5)
    workload, before = stage.watcher.workload, stage.watcher.saved_state()

    assert workload.scraped(START + 65, None) == workload.scraped(START + 500, None)
    assert before == stage.watcher.saved_state()


def stopped_by_a_revert():
    """Nomad stores the stopped version again, with its old time and its flag `Stable`."""
    stage = Stage()
    nomad, watcher = stage.nomad, stage.watcher
    nomad.versions[-1] = replace(nomad.versions[-1], SubmitTime=20)
    watcher.start()
    stage.after(40)
    nomad.want(1, is_stopped=True)
    nomad.versions[-1] = job = replace(nomad.versions[-1], SubmitTime=10, Stable=True)
    nomad.events[0] = bodies.Event("DeploymentStatusUpdate", job.JobModifyIndex, bodies.Payload(job))
    return stage


def test_a_start_after_a_revert_that_stopped_the_job_gets_no_grace():
    """Its slow allocation is no replacement of a healthy one."""
    stage = stopped_by_a_revert()
    stage.after(20)
    stage.nomad.start_seconds = NEVER
    stage.nomad.want(1)

    assert "down" == stage.state_after(12)[0]


def test_a_revert_that_stops_the_job_is_an_outage_until_a_person_stops_it():
    """The exporter restarts meanwhile."""
    stage = stopped_by_a_revert()
    nomad, watcher = stage.nomad, stage.watcher

    state, cause = stage.state_after(65)
    assert ("down", True) == (state, cause.endswith("Nomad reverted it to a stopped version."))
    watcher.start(watcher.saved_state())
    assert "down" == stage.state_after(2)[0]
    nomad.want(1, is_stopped=True)
    nomad.versions[-1] = replace(nomad.versions[-1], SubmitTime=10)
    assert not watcher.fires(stage.after(35))


def test_a_dead_sidecar_is_named_and_pages_nobody():
    """The main task goes on."""
    stage = Stage(others=["sidecar"])
    stage.crash("sidecar")

    assert ("serving",) == stage.state_after(100)
    assert (1, "sidecar") == (stage.results[series.SIDECARS_DOWN].value, stage.results[series.SIDECARS_DOWN].labels[3])


def test_a_sidecar_that_fails_every_allocation_causes_one_page_that_names_it():
    """With Nomad's default restarts, the main task of each replacement runs for a little over 30 s."""
    stage = Stage(others=["sidecar"], attempts=2, restart_delay=17)
    nomad, results = stage.nomad, []
    nomad.reschedule_delay, kill = 40, nomad._kill

    def kill_a_moment_later(*arguments):
        nomad.now += 1
        kill(*arguments)

    nomad._kill = kill_a_moment_later
    for _ in range(300):
        for allocation in nomad.live():
            nomad.crash(allocation, "sidecar")
        results.append(stage.state_after(1))

    paged = [each[0] in {"down", "recovering"} for each in results]
    assert all(paged[paged.index(True) :])
    assert "Task sidecar failed: exit code 1." in results[paged.index(True)][1]


def test_a_restarting_sidecar_delays_the_recovery_by_45_s():
    """From then on it is a warning."""
    stage = Stage(others=["sidecar"], attempts=99, restart_delay=40)
    stage.crash()
    assert "recovering" == stage.state_after(42)[0]
    stage.nomad.restart_delay, states = 10, []
    for _ in range(80):
        stage.crash("sidecar")
        states.append(stage.state_after(1)[0])

    assert ["recovering", "serving"] == [states[65], states[-1]]


def test_a_prestart_task_that_hangs_is_named_when_the_grace_ends():
    """The allocation counts as pending although Nomad calls it running."""
    stage = Stage(others=["prestart"])
    stage.nomad.start_seconds = NEVER
    stage.nomad.replace(is_drain=False)

    assert "replacing" == stage.state_after(DEADLINE - 1)[0]
    assert (
        "down",
        "Nomad stopped it for an update. Task main waits for the prestart task prestart.",
    ) == stage.state_after(32)
    assert 1 == stage.results[series.PENDING].value


def test_the_grace_ends_when_the_replacement_fails():
    """A bad deployment pages half a minute later, not at its deadline."""
    stage = Stage()
    stage.nomad.lifetime = 1
    stage.nomad.replace(is_drain=False)

    assert ["interrupted", "down"] == [stage.state_after(seconds)[0] for seconds in (30, 3)]


@pytest.mark.parametrize(("runs_seconds", "grace_left"), [(3, DEADLINE - 73), (23, DEADLINE)])
def test_a_replacement_that_is_replaced_in_turn_gets_a_new_grace_only_if_it_has_served(runs_seconds, grace_left):
    """A run of three seconds is a part of the same outage."""
    stage = Stage()
    stage.nomad.start_seconds = 70
    stage.nomad.replace(is_drain=False)
    stage.after(70 + runs_seconds)
    stage.nomad.start_seconds = NEVER
    stage.nomad.replace(is_drain=True)

    assert ["replacing", "down"] == [stage.state_after(seconds)[0] for seconds in (grace_left - 1, 32)]


def test_a_replacement_that_is_stopped_during_its_start_does_not_end_the_grace():
    """Nomad calls it unhealthy."""
    stage = Stage()
    nomad = stage.nomad
    nomad.start_seconds = NEVER
    nomad.replace(is_drain=True)
    stage.after(15)
    [first] = nomad.live()
    first.healthy, first.evaluated = False, nomad.now
    nomad.replace(is_drain=False)

    assert ["replacing", "down"] == [stage.state_after(seconds)[0] for seconds in (DEADLINE - 16, 32)]


def test_short_runs_never_count_as_serving_even_if_nomad_has_dropped_events():
    """The exporter starts at each second of a crash loop of a group that has never served."""
    for second in range(70, 110):
        nomad = SimulatedGroup(Random(0))
        vars(nomad).update(
            count=1, mains=["main"], others=[], has_check=False, lifetime=3, restart_delay=15, attempts=99
        )
        nomad.want(1)
        for _ in range(second):
            nomad.tick()
        watcher = Watcher(nomad)
        for _ in range(60):
            nomad.tick()
            assert "starting" == watcher.tick()[series.STATE_SECONDS].labels[3], second


def test_a_start_does_not_date_a_crash_loop_back_to_the_loss_of_an_earlier_allocation():
    """The replacement has served for five minutes, and Nomad has dropped the events of that run."""
    stage = Stage(restart_delay=5, attempts=99)
    nomad = stage.nomad
    nomad.lose(nomad.live()[0])
    stage.after(300)
    nomad.lifetime = 3
    stage.crash()
    for _ in range(60):
        nomad.tick()
    stage.watcher.start()

    sample = stage.after(20)[series.STATE_SECONDS]

    assert "down" == sample.labels[3]
    assert sample.value <= 80


def test_the_outage_of_a_replacement_that_served_begins_at_its_crash():
    """Not at the deadline, which passed while it ran."""
    stage = Stage()
    stage.nomad.start_seconds = DEADLINE - 5
    stage.nomad.replace(is_drain=False)
    stage.after(DEADLINE + 20)
    stage.crash()

    assert ["interrupted", "down"] == [stage.state_after(seconds)[0] for seconds in (29, 2)]


def test_a_drain_without_another_client_gets_no_grace():
    """Nothing is placed, so nothing is being replaced."""
    stage = Stage()
    stage.nomad.has_room = False
    stage.nomad.replace(is_drain=True)

    assert "down" == stage.state_after(31)[0]


@pytest.mark.parametrize("is_drain", [False, True])
def test_a_deployment_or_drain_does_not_end_a_page(is_drain):
    """Only half a minute of service does."""
    stage = Stage()
    stage.crash()
    stage.after(40)
    stage.nomad.start_seconds = 70
    stage.nomad.replace(is_drain=is_drain)

    assert ["down", "recovering", "serving"] == [stage.state_after(seconds)[0] for seconds in (69, 29, 3)]


def test_a_restarted_exporter_does_not_report_the_failures_of_a_past_page():
    """Not after a later deployment either."""
    stage = Stage(restart_delay=15)
    stage.nomad.lifetime = 1
    stage.after(40)
    stage.nomad.lifetime = NEVER
    stage.after(60)
    stage.nomad.replace(is_drain=False)
    stage.after(40)
    stage.watcher.start(stage.watcher.saved_state())

    assert series.FAILURES not in stage.after(1)


def test_an_allocation_on_a_disconnected_client_is_unknown():
    """It is neither down nor missing."""
    stage = Stage()
    stage.nomad.disconnect(stage.nomad.live()[0])

    assert ("unknown", "Its client is disconnected.") == stage.state_after(400)
    assert (1, set()) == (stage.results[series.UNKNOWN].value, stage.results.keys() & {series.DOWN, series.MISSING})


def test_the_outage_of_a_disconnected_allocation_begins_when_it_is_lost():
    stage = Stage()
    [allocation] = stage.nomad.live()
    stage.nomad.disconnect(allocation)
    stage.after(50)
    stage.nomad.has_room = False
    stage.nomad.lose(allocation)

    assert ["interrupted", "down"] == [stage.state_after(seconds)[0] for seconds in (28, 4)]


def test_a_restart_remembers_a_stop_that_nomad_has_forgotten():
    """The allocation from before the stop is still there."""
    stage = Stage()
    nomad = stage.nomad
    nomad.want(1, is_stopped=True)
    stage.after(10)
    nomad.has_room = False
    nomad.want(1)
    stage.after(10)
    del nomad.versions[:-1]
    stage.watcher.start(stage.watcher.saved_state())

    assert "starting" == stage.state_after(60)[0]


@pytest.mark.parametrize(("served", "has_check", "fires"), [(40, False, False), (20, False, True), (40, True, True)])
def test_a_proven_unseen_recovery_ends_the_page_during_the_next_grace_period(served, has_check, fires):
    """Nomad's times prove it, unless it was short or depends on checks, of which Nomad keeps no history."""
    stage = Stage(has_check=has_check, restart_delay=50)
    nomad, watcher = stage.nomad, stage.watcher
    stage.crash()
    assert watcher.fires(stage.after(45))
    watcher.blind_until = nomad.now + served + 15
    stage.after(5 + served)
    nomad.start_seconds = NEVER
    nomad.replace(is_drain=True)

    assert fires == watcher.fires(stage.after(15))


def test_an_unseen_recovery_does_not_end_the_page_if_the_job_has_failed_again():
    """The replacement crashed a few seconds ago, so its own page is not due yet."""
    stage = Stage(restart_delay=50)
    nomad, watcher = stage.nomad, stage.watcher
    stage.crash()
    assert watcher.fires(stage.after(45))
    watcher.blind_until = nomad.now + 60
    stage.after(45)
    nomad.replace(is_drain=True)
    stage.after(10)
    stage.crash()

    assert all(watcher.fires(stage.after(1)) for _ in range(40))


def test_a_group_that_first_becomes_healthy_after_a_crash_loop_is_not_paged():
    """Nomad's healthy mark applies only to the present run."""
    stage = Stage(restart_delay=15, lifetime=1)
    stage.nomad.lifetime = NEVER
    stage.after(25)

    assert series.DOWN not in Watcher(stage.nomad).tick()


@pytest.mark.parametrize(("created", "is_known"), [(1, False), (0, True)])
def test_a_deregister_evaluation_alone_removes_the_job(created, is_known):
    """A job that was registered again afterwards stays."""
    life = Life()
    life.job()
    purge = bodies.Evaluation("default", "web", CreateIndex=created, TriggeredBy="job-deregister")

    life.workload.apply([bodies.Event("JobDeregistered", 9, bodies.Payload(evaluation=purge))], START)

    assert is_known == ("wanted" in life.results(1.0))


def test_a_lost_client_that_returns_does_not_move_the_start_of_an_outage():
    """It reports the end of its tasks with the time of its return."""
    life = Life()
    life.job()
    life.allocation(1.0, "running")
    life.allocation(100.0, "lost", desired="stop")
    life.allocation(112.0, "complete", desired="stop")

    assert {("yes",): 1.0} == life.results(116.0)["down"]


@pytest.mark.parametrize("status", ["complete", "running"])
def test_a_lost_allocation_gives_no_grace_when_only_its_late_report_is_seen(status):
    """Its client died at 85 s and returned at 112 s. The replacement was placed at 100 s and does not start."""
    life = Life()
    life.job()
    more = {"DesiredDescription": "alloc is lost since its node is down", "NextAllocation": "a2"}
    life.allocation(112.0, status, desired="stop", **more)
    life.allocation(112.0, "pending", name="a2", created=100.0)

    assert [0.0, {("yes",): 1.0}] == [life.results(at).get("down") for at in (114.0, 116.0)]


@pytest.mark.parametrize("is_restarted", [False, True])
def test_the_late_end_of_an_allocation_on_a_dead_client_does_not_end_a_page(is_restarted):
    """The client comes back 10 s after a replacement has started, and reports that the old one ran until now."""
    stage = Stage()
    nomad, [old] = stage.nomad, stage.nomad.live()
    old.desired, nomad.has_room = "stop", False
    nomad._changed(old)
    assert stage.watcher.fires(stage.after(45))
    nomad.has_room = True
    stage.watcher.fires(stage.after(10))
    nomad._stop(old, is_migrated=False)
    nomad._kill(old, "complete")
    nomad._changed(old)
    if is_restarted:
        stage.watcher.start(stage.watcher.saved_state())

    assert [True, False] == [stage.watcher.fires(stage.after(seconds)) for seconds in (19, 4)]


def test_a_stopped_allocation_does_not_count_towards_a_recovery():
    """Together they run for more than 30 s."""
    stage = Stage(count=2, restart_delay=40)
    nomad = stage.nomad
    first, second = nomad.live()
    for each in (first, second):
        nomad.crash(each, "main")
    assert "recovering" == stage.state_after(65)[0]
    nomad.has_room, second.desired = False, "stop"
    nomad._changed(second)
    nomad.crash(first, "main")

    assert "down" == stage.state_after(8)[0]


def test_a_stop_before_the_outage_does_not_end_the_page_when_it_is_read_late():
    """The versions are read only when a group is in trouble, here while the exporter waits for clients to report."""
    stage = Stage()
    nomad, watcher = stage.nomad, stage.watcher
    nomad.want(0)
    nomad.want(1)
    stage.after(60)
    watcher.start()
    stage.after(1)
    watcher.compare_at = NEVER
    stage.crash()
    assert watcher.fires(stage.after(35))

    watcher.compare()
    watcher.blind_until = nomad.now + 15

    assert watcher.fires(stage.after(1))


def test_a_stopped_allocation_on_a_dead_client_does_not_count_as_serving():
    """Nomad leaves it "running", also when the client is down."""
    life = Life()
    life.job()
    life.allocation(1.0, "running")
    life.allocation(100.0, "running", desired="stop")

    assert [0.0, 1.0] == [life.results(at)["down"] for at in (129.0, 131.0)]


@pytest.mark.parametrize(("healthy", "down"), [(True, 1.0), (None, None)])
def test_a_short_first_run_counts_as_serving_if_nomad_marked_it_healthy(healthy, down):
    """The job's `min_healthy_time` may be a second."""
    life = Life()
    life.job()
    life.allocation(2.0, "running", healthy=healthy)
    life.allocation(6.0, "failed", healthy=healthy, failed=(6.0,))

    assert down == life.results(37.0).get("down")


def test_time_on_a_disconnected_client_does_not_end_a_page():
    """Once the allocation is lost, Nomad's times look as if it had served until then."""
    stage = Stage(restart_delay=40)
    stage.crash()
    stage.after(45)
    [allocation] = stage.nomad.live()
    stage.nomad.disconnect(allocation)
    stage.after(200)
    stage.nomad.has_room = False
    stage.nomad.lose(allocation)

    assert "down" == stage.state_after(1)[0]


def test_the_labels_of_an_open_page_do_not_change():
    """If the team changed, the first team would get a "resolved"."""
    life = Life()
    life.job(meta={"outrider_team": "shop"})
    life.allocation(1.0, "running")
    life.allocation(100.0, "failed")
    life.results(131.0)

    life.job(140.0, meta={"outrider_team": "blog"})

    assert {("shop",): 1.0} == life.results(150.0)["down"]


def test_a_system_job_is_still_missing_after_its_failed_allocation_was_collected():
    """Nomad does not run it on that client again."""
    life = Life()
    life.job(kind="system")
    life.allocation(2.0, "failed", NodeID="n1")
    life.allocation(2.0, "running", name="a2", NodeID="n2")
    assert "missing" in life.results(3.0)

    other = bodies.Allocation("a2", "default", "web", "g", "", "running", "run")
    life.workload.load([], [bodies.JobStub("web")], [other], [], START + 30.0)

    assert (2, {("system",): 1.0}) == (life.results(31.0)["wanted"], life.results(31.0)["missing"])


def test_a_job_that_cannot_be_placed_has_nomads_reason():
    """Until an evaluation places everything."""
    life = Life()
    life.job()
    failure = bodies.PlacementFailure(1, DimensionExhausted={"memory": 1})

    life.workload.take([bodies.Evaluation("default", "web", "complete", {"g": 1}, {"g": failure})], START)
    assert {("memory exhausted",): 1.0} == life.results(1.0)["unplaced"]
    assert [(1.0, ("default", "web", "g", "memory exhausted"))] == [
        (value, labels[:4]) for metric, value, labels in life.workload.samples(START + 1.0) if metric is series.UNPLACED
    ]

    life.workload.take([bodies.Evaluation("default", "web", "complete", {"g": 0})], START)
    assert "unplaced" not in life.results(2.0)


@pytest.mark.parametrize(("deadline", "age"), [(None, 500.0), (moment(800.0), 300.0)])
def test_a_deployment_keeps_its_age_when_the_exporter_restarts(deadline, age):
    """Nomad lists it without `ModifyTime`: the age is that of its creation, or of the step that moved its deadline."""
    spec = bodies.TaskGroup("g", Update=bodies.Strategy(ProgressDeadline=600 * 10**9))
    job = bodies.Job("web", "default", "service", JobModifyIndex=1, TaskGroups=[spec])
    groups = {"g": bodies.DeploymentGroup(1, RequireProgressBy=deadline)}
    listed = bodies.Deployment("d", "default", "web", "running", TaskGroups=groups, CreateTime=START * 10**9)
    workload = Workload()

    workload.load([job], [bodies.JobStub("web")], [], [listed], START + 490.0)

    assert [age] == [
        value for metric, value, _ in workload.samples(START + 500.0) if metric is series.DEPLOYMENT_SECONDS
    ]


def test_a_poststop_task_of_an_earlier_version_is_no_main_task():
    """A restarted exporter learns that from the versions of the job."""
    tasks = [bodies.Task("t"), bodies.Task("cleanup", bodies.TaskLifecycle("poststop"))]
    old, new = (
        bodies.Job(
            "web",
            "default",
            "service",
            JobModifyIndex=1 + version,
            Version=version,
            TaskGroups=[bodies.TaskGroup("g", Tasks=its)],
        )
        for version, its in enumerate((tasks, tasks[:1]))
    )
    states = {"t": bodies.TaskState("running", moment(-500.0)), "cleanup": bodies.TaskState("pending")}
    allocation = bodies.Allocation("a", "default", "web", "g", "web.g[0]", "running", "run", TaskStates=states)
    life = Life()
    life.workload.load([new], [bodies.JobStub("web")], [allocation], [], START)

    assert [KEY[:2]] == life.workload.without_versions(START)
    assert life.workload.versions(KEY[:2], [new, old])
    life.workload.take([allocation], START)

    assert {"outrider_jobs_left_out": 0.0, "wanted": 1, "running": 1, "pending": 0} == life.results(1.0)


@pytest.mark.parametrize("is_drained", [False, True])
@pytest.mark.parametrize(("silent", "stays_open"), [("a1", True), ("a2", False), ("nobody", False)])
def test_a_service_that_passes_only_on_a_silent_client_does_not_end_a_page(silent, stays_open, is_drained):
    """Seed 749068: the primary `a1` died with the leader, so Nomad still listed it. There are two replicas."""
    life = Life()
    names = ("a1", "a2", "a3")
    services = [bodies.Service(name, "nomad", [bodies.Check("ignore")]) for name in ("primary", "replica")]
    life.job(TaskGroups=[bodies.TaskGroup("g", 3, Services=services)])
    for slot, name in enumerate(names):
        life.allocation(1.0, "running", name=name, slot=slot, NodeID=name)

    def is_paged_after(start, end, primary="a1", silent="nobody"):
        results = {name: {"primary": name == primary, "replica": name != primary} for name in names if name != silent}
        for at in range(start, end):
            while due := life.workload.next_check(KEY, START + at):
                life.workload.checked(KEY, due[0], results.get(due[0]), START + at)
            life.workload.evaluate(START + at, evidence=ClusterEvidence(silent={silent}))
        return bool(life.workload.alert_store.open(JOB_DOWN))

    assert not is_paged_after(5, 100)
    assert is_paged_after(100, 150, primary="nobody")
    assert is_paged_after(150, 170)

    if is_drained and silent in names:
        slot = names.index(silent)
        life.allocation(170.0, "running", name=silent, slot=slot, NodeID=silent, desired="stop", migrate=True)

    assert stays_open == is_paged_after(170, 210, silent=silent)
    assert not is_paged_after(210, 260, primary="a3" if is_drained else "a1")
