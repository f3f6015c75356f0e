"""Which cause `why` names, where the evidence could mislead."""

import random

import pytest
from msgspec.structs import replace

from compose.inspection.why.answer import screen
from compose.inspection.why.job import explain
from telemetry.explaining.changes import changes_of
from telemetry.explaining.evidence import JobEvidence
from telemetry.jobs.groups import Group
from telemetry.jobs.statements import in_full
from telemetry.jobs.wording import outage_sentences
from telemetry.nomad.bodies import Node
from telemetry.nomad.check_results import CheckResult
from telemetry.nomad.job_bodies import (
    AllocationHealth,
    Check,
    Evaluation,
    Reschedules,
    Service,
    Strategy,
    Task,
    TaskLifecycle,
    Transition,
)
from tests.compose.why.bodies import NOW, NS, allocation, crash, diff, event, task, unplaced, version
from tests.places import FOR_NOMAD, PLACE

OLD = version(0, 90_000, stable=True)


def node(status, eligibility="eligible", *, is_draining=False, **more):
    return Node(status, eligibility, is_draining, "n1", "client-1", **more)


def why(versions, *allocations, diffs=None, **more):
    diffs = diffs or (diff(),) * (len(versions) - 1)
    evidence = JobEvidence(
        namespace="prod", name="web", now=NOW, versions=tuple(versions), diffs=diffs, allocations=allocations, **more
    )
    return explain(evidence, PLACE, lambda *_: ("", ""))


@pytest.mark.parametrize(
    ("events", "kind", "words"),
    [
        (crash(900, 20, Details={"oom_killed": "true"}), "out of memory", '"app"'),
        (crash(900, 20, Signal=11), "task failure", "signal 11"),
        (crash(25, 20, ExitCode=0), "task failure", "code 0"),
        (crash(900, 20, ExitCode=0), "waiting", "exited with code 0, and waits for the delay of its restart block"),
        ([event("Driver Failure", 20, "Failed to pull `web:9`: manifest unknown")], "failed pull", "web:9"),
        ([event("Template", 20, "Missing: vault.read(secret/db)")], "missing variable or secret", 'Vault secret "secret/db"'),
        ([event("Template", 20, "Missing: kv.block(a), kv.block(b)")], "missing variable or secret", "kv.block(b)"),
        ([event("Killing", 20, "Vault: failed to derive token", FailsTask=True)], "missing variable or secret", "derive"),
        ([event("Killing", 20, "Template failed: secrets/a: bad", FailsTask=True)], "template error", "bad"),
        ([event("Driver", 20, "Downloading image")], "waiting", "waits for the download of its image on client"),
        ([event("Task Setup", 20, "Building Task Directory")], "waiting", "has not started on client"),
    ],
)  # fmt: skip
def test_the_events_of_a_task_name_the_cause(events, kind, words):
    """An event that shows no failure gives no cause."""
    answer = why([OLD], allocation(1_000, events, "pending"))

    assert (kind, True, False) == (answer.kind, words in answer.cause, answer.is_well)


@pytest.mark.parametrize("is_collected", [False, True])
def test_the_start_of_an_outage_is_not_exact_if_earlier_failures_are_gone(is_collected):
    """The allocation that is left says that it replaced a failed one."""
    first = allocation(299, crash(298, 296), DesiredStatus="stop")
    second = allocation(99, crash(98, 96), RescheduleTracker=Reschedules())

    answer = why([version(1, 300), OLD], *[first] * (not is_collected), second)

    assert (is_collected,) * 2 == ("or earlier" in answer.state, "oldest known failure" in answer.changed[0])


@pytest.mark.parametrize(("submitted", "words"), [(900, "`auto_revert`"), (10, "Somebody")])
def test_a_stop_is_blamed_on_a_revert_or_on_a_person(submitted, words):
    """An automatic revert keeps the time of the old version."""
    assert words in why([replace(version(2, submitted), Stop=True), version(1, 100), OLD]).cause


def test_a_requested_restart_is_no_failure():
    """The task exits with a signal then, too."""
    asked = [event("Restart Signaled", 9, "User requested"), event("Terminated", 9, Signal=9), event("Restarting", 9)]

    answer = why([OLD], allocation(1_000, [event("Started", 900), *asked, event("Started", 8)], "running"))

    assert (True, "") == (answer.is_well, answer.kind)


@pytest.mark.parametrize(
    ("new", "allocations", "changed", "kind"),
    [
        (version(1, 100), [allocation(99, crash(98, 96))], diff(), "new version"),
        (version(1, 100, deploys=False), [allocation(99, crash(98, 96))], diff(), "new version"),
        (version(1, 100, stable=True), [allocation(99, crash(98, 85))], diff(), "new version"),
        (version(1, 100, deploys=False), [allocation(99, crash(98, 20))], diff(), "task failure"),
        (version(1, 300, stable=True), [allocation(20, crash(19, 18))], diff(), "task failure"),
        (version(1, 100), [allocation(99, crash(98, 96))], diff("Count"), "task failure"),
        (version(1, 100), [allocation(900, crash(899, 110)), allocation(99, crash(98, 96))], diff(), "task failure"),
    ],
    ids=["deployed", "no deployment", "healthy for ten seconds", "it had worked", "its start is collected", "scaled", "a fix"],
)  # fmt: skip
def test_a_version_is_blamed_only_if_the_failures_began_with_it(new, allocations, changed, kind):
    """A revert would not help in the other cases."""
    answer = why([new, OLD], *allocations, diffs=(changed,))

    assert kind == answer.kind
    assert (kind == "new version") == (answer.next == (f"nomad job revert {FOR_NOMAD} -namespace prod web 0",))


def test_a_failing_canary_is_trouble_although_the_old_version_works():
    """The counts alone look healthy."""
    old = allocation(80_000, [event("Started", 79_000)], "running", JobVersion=0)

    answer = why([version(1, 100), OLD], old, allocation(99, crash(98, 96), JobVersion=1))

    assert ("new version", False, True) == (answer.kind, answer.is_well, "unstable since" in answer.state)


def test_a_failure_that_is_over_is_shown_as_earlier():
    """Somebody who comes late to a page still gets the cause, with the change before it."""
    back = allocation(400, [event("Started", 399)], "running", JobVersion=2)

    answer = why([version(2, 401, stable=True), version(1, 500), OLD], allocation(499, crash(498, 496)), back)

    assert (True, True, "new version") == (answer.is_well, answer.is_over, answer.kind)
    assert answer.changed[0].startswith("Version 1 was submitted")
    assert "revert" not in answer.next[0]


def test_the_time_is_that_of_the_first_of_consecutive_failures():
    """An earlier crash, after which the task ran for long, is another incident."""
    events = [*crash(9_000, 2_000), *crash(1_990, 600), *crash(590, 589), *crash(30, 29)]

    assert "down since 07:50:00 UTC (10m 0s ago). " in why([OLD], allocation(9_001, events, "pending")).state


@pytest.mark.parametrize(
    ("nodes", "kind"),
    [({"n1": node("down")}, "lost client"), ({}, "lost client"), (None, "lost client"),
     ({"n1": node("ready")}, "no room")],
)  # fmt: skip
def test_no_room_after_the_loss_of_a_client_is_blamed_on_the_client(nodes, kind):
    """Unless the client is back. Garbage collection removes it from the list, and a token may not read the list."""
    lost = allocation(900, [event("Started", 899)], "lost", changed=60, DesiredStatus="stop")

    answer = why([OLD], lost, evaluations=(unplaced(60, DimensionExhausted={"cpu": 1}),), queued={"g": 1}, nodes=nodes)

    assert (kind, True) == (answer.kind, "client fits: cpu exhausted." in answer.cause)


@pytest.mark.parametrize(("is_draining", "words"), [(True, "is draining"), (False, "was drained")])
def test_a_drain_is_a_cause_only_if_the_allocation_has_no_new_place(is_draining, words):
    """Drains are routine."""
    fields = {"DesiredTransition": Transition(True), "DesiredDescription": "alloc is being migrated"}
    moved = allocation(900, [event("Started", 899)], "complete", changed=60, DesiredStatus="stop", **fields)
    nodes = {"n1": node("ready", "ineligible", is_draining=is_draining)}

    stuck = why(
        [OLD], moved, evaluations=(unplaced(60, ConstraintFiltered={"a = b": 2}),), queued={"g": 1}, nodes=nodes
    )
    placed = why([OLD], moved, allocation(59, [event("Started", 58)], "running"), nodes=nodes)

    assert ("drained client", "") == (stuck.kind, placed.kind)
    assert stuck.cause.startswith(f'Client "client-1" {words}.')


@pytest.mark.parametrize(("status", "words"), [("pending", "No scheduler has"), ("complete", "garbage-collected")])
def test_a_job_that_no_scheduler_has_seen_has_lost_no_evidence(status, words):
    """While the broker is paused, a new job has no allocation and none is queued."""
    answer = why([OLD], evaluations=(Evaluation("prod", "web", status, TriggeredBy="job-register"),))

    assert ("unknown", True) == (answer.kind, words in answer.cause)


@pytest.mark.parametrize(("ago", "gap"), [(60, "immediately"), (55, "5s")])
def test_the_time_between_a_version_and_its_failure_is_never_0s(ago, gap):
    """The scheduler finds no client within milliseconds."""
    answer = why([version(1, 60), OLD], evaluations=(unplaced(ago),), queued={"g": 1})

    assert f", {gap} before the failure." in answer.changed[0]


@pytest.mark.parametrize(("second", "kind"), [("failure", "failing check"), ("success", "")])
def test_a_check_is_the_cause_only_if_it_fails_on_every_allocation(second, kind):
    """A replica fails the primary's check by design, which is only noted. No deployment waits for such a check."""
    pair = [allocation(900, [event("Started", 899)], "running", slot=slot) for slot in (0, 1)]
    checks = {
        each.ID: (CheckResult("db", status, "primary"),) for each, status in zip(pair, ("failure", second), strict=True)
    }

    job = version(0, 1_000, stable=True, count=2, deploys=False, services=[Service("db", "nomad", [Check()])])
    answer = why([job], *pair, checks=checks)

    assert (kind, not kind) == (answer.kind, any("db" in note for note in answer.notes))


def test_a_hanging_prestart_task_is_named_and_not_the_crash_before_it():
    """The replacement of the crashed allocation is what keeps the job down."""
    job = version(0, 9_000, stable=True, tasks=[Task("migrate", TaskLifecycle("prestart"))])
    states = {"app": task([event("Received", 50)]), "migrate": task([event("Started", 49)])}

    answer = why([job], allocation(900, crash(899, 60)), allocation(50, status="running", TaskStates=states))

    assert ("unfinished prestart task", True) == (answer.kind, '"migrate"' in answer.cause)


def test_the_failures_of_a_purged_job_do_not_explain_its_successor():
    """The history has both under one name."""
    old = allocation(900, crash(899, 600))

    answer = why([version(0, 10, CreateIndex=NOW - 10)], old, collected=frozenset({old.ID}))

    assert "unknown" == answer.kind


def test_the_runs_of_earlier_versions_do_not_count_and_a_failed_run_is_called_that():
    versions = [version(number, 400 - 100 * number, kind="batch") for number in (2, 1, 0)]
    complete = [allocation(399 - 100 * number, status="complete", JobVersion=number) for number in (0, 1)]

    state = why(versions, *complete, allocation(199, crash(198, 190), JobVersion=2)).state
    assert state.startswith('The last run of job "web" in namespace "prod" failed at ')
    assert state.endswith("Running or complete allocations: 0 of 1.")
    assert " succeeded at " in why(versions[1:], *complete).state


@pytest.mark.parametrize("started", [25, 900])
@pytest.mark.parametrize(
    "message",
    [
        "Exit status unknown: the task ended while no agent watched",
        'Exit Code: 0, Exit Message: "executor: error waiting on process: rpc error: code = Unavailable"',
    ],
)
def test_an_unknown_exit_status_is_not_called_code_0(started, message):
    first, end, restart = crash(started, 20, ExitCode=0)

    answer = why([OLD], allocation(1_000, [first, replace(end, DisplayMessage=message), restart], "pending"))

    assert "ended with an unknown exit status" in answer.cause
    assert "code 0" not in str(screen(answer, PLACE))


def test_the_exits_of_a_worker_are_shown_although_it_is_healthy():
    events = [*crash(300, 200, ExitCode=0), *crash(195, 100, ExitCode=0), event("Started", 95)]
    answer = why([OLD], allocation(301, events, "running"))

    assert answer.is_well
    assert any("exited with code 0 at least 2 times" in note for note in answer.notes)


@pytest.mark.parametrize(
    ("preemptors", "words"),
    [
        ({"other": ("prod", "trino")}, 'Job "trino" has a higher priority'),
        ({"other": ("data", "trino")}, 'Job "trino" in namespace "data" has'),
        ({}, "A job with a higher priority"),
    ],
)
def test_a_preemption_names_the_job_that_the_reader_may_see(preemptors, words):
    evicted = {"DesiredStatus": "evict", "DesiredDescription": "Preempted by alloc ID other"}
    preempted = allocation(900, [event("Started", 899)], "complete", changed=20, **evicted)

    assert words in why([OLD], preempted, preemptors=preemptors).cause


def test_a_long_value_is_cut_around_its_first_difference():
    """A template differs in one line of many."""
    [change] = changes_of(diff("EmbeddedTmpl", "x" * 500 + "port=1" + "y" * 500, "x" * 500 + "port=2" + "y" * 500))

    assert (True, True, True) == ("port=1" in str(change), "port=2" in str(change), len(str(change)) < 160)


@pytest.mark.parametrize("seed", range(3))
def test_any_evidence_gives_one_screen_of_plain_text(seed):
    """Events in any order and with any characters raise nothing, and no control character reaches the terminal."""
    rng = random.Random(seed)
    kinds = [
        "Started",
        "Terminated",
        "Restarting",
        "Not Restarting",
        "Template",
        "Killing",
        "Driver Failure",
        "Restart Signaled",
    ]

    def text():
        return "".join(
            rng.choices(["Missing: ", "a.b(", ")", "\x1b[2J", "\n", "\r", "\x9b", "\u202e", "pull", "é"], k=6)
        )

    def events():
        return [
            event(rng.choice(kinds), rng.randrange(900), text(), FailsTask=rng.random() < 0.3)
            for _ in range(rng.randrange(12))
        ]

    for _ in range(200):
        statuses = rng.choices(["running", "pending", "failed", "lost", "unknown", "complete"], k=rng.randrange(4))
        allocations = [
            allocation(rng.randrange(999), events(), each, slot=at, NodeName=text()) for at, each in enumerate(statuses)
        ]
        kind = rng.choice(["service", "system", "batch"])
        evidence = JobEvidence(
            namespace="prod", name=text(), now=NOW, allocations=tuple(allocations), queued={"g": rng.randrange(2)},
            versions=(version(1, 500, kind=kind, deploys=rng.random() < 0.5), OLD)[: rng.choice((0, 2, 2))],
            diffs=(diff(text(), text(), text()),), evaluations=(unplaced(rng.randrange(999)),) * rng.randrange(2),
            collected=frozenset(each.ID for each in allocations if rng.random() < 0.3),
        )  # fmt: skip
        lines = list(screen(explain(evidence, PLACE, lambda *_: ("\n".join(text() for _ in range(40)), "")), PLACE))

        assert all(line.isprintable() for line in lines), f"seed {seed}"
        assert len(lines) <= 24


def page(*allocations):
    """Return the exporter's group after it has seen *allocations*."""
    group = Group.first_seen(OLD, OLD.TaskGroups[0], floor=0)
    for each in allocations:
        group.observed.record_allocation(each, NOW)
    group.evaluate(NOW)
    return group


def cause_in_page(group):
    return " ".join(map(in_full, outage_sentences(group.timeline, group.status)))


def restarted(ago, message):
    return [event("Restart Signaled", ago, message), event("Terminated", ago, Signal=2), event("Restarting", ago)]


COUNTED = event("Restarting", 60, RestartReason="Restart within policy")
LOOP = [
    each for ago in (49, 39, 29, 19, 9) for each in (*restarted(ago, "Template hunter2"), event("Started", ago - 7))
]


@pytest.mark.parametrize(
    ("events", "status", "kind", "words"),
    [
        ([event("Killing", 60, "Template failed: hunter2", FailsTask=True)], "failed", "template error", "template error"),
        ([event("Task hook failed", 60, "template: hunter2"), COUNTED], "pending", "template error", "template error"),
        ([event("Setup Failure", 60, "hunter2", FailsTask=True)], "failed", "failed start", "setup failure"),
        ([event("Template", 60, "Missing: kv.block(hunter2)")], "pending", "missing variable or secret", "a template"),
        ([*restarted(60, "healthcheck: hunter2")[:2], COUNTED], "pending", "failing check", "check_restart, because a check failed"),
        ([*restarted(60, 'healthcheck: check "ready" unhealthy hunter2')[:2], COUNTED], "pending", "failing check", "check ready failed"),
        ([event("Driver Failure", 60, 'binary "/hunter2" could not be found'), COUNTED], "pending", "failed start", "(binary … could not be found)"),
        ([event("Driver Failure", 60, "file hunter2 not found under path /a"), COUNTED], "pending", "failed start", "(file … not found under path …)"),
        ([event("Driver Failure", 60, "bind source path does not exist: /hunter2"), COUNTED], "pending", "failed start", "(bind source path does not exist)"),
        (LOOP, "running", "repeated restarts", "restarted by a template"),
    ],
)  # fmt: skip
def test_the_page_and_why_name_the_same_cause(events, status, kind, words):
    """Only `why` shows values, because a page is readable without a token."""
    broken = allocation(900, [event("Started", 899), *events], status)

    answer, group = why([OLD], broken), page(broken)

    assert (kind, False, True) == (answer.kind, answer.is_well, "hunter2" in answer.cause)
    assert (True, True, False) == (
        group.status.state.is_paged,
        words in cause_in_page(group),
        "hunter2" in cause_in_page(group),
    )


def test_a_restart_loop_is_found_in_the_ten_events_that_nomad_keeps():
    """They do not reach back to the start of the outage."""
    answer = why([OLD], allocation(900, status="running", TaskStates={"app": task(LOOP[-10:])}))

    assert ("repeated restarts", False) == (answer.kind, answer.is_well)


def test_a_failure_counts_once_after_nomad_has_dropped_its_cause():
    """The event of the restart is still there."""
    events = crash(899, 60)
    views = (allocation(900, status="pending", TaskStates={"app": task(each)}) for each in (events, events[2:]))

    streak = page(*views).failures.worst_streak

    assert (1, "exit code 3") == (streak.failed, streak.last.reason)


def test_a_preemption_is_named_before_the_lack_of_room():
    """The page says the same."""
    evicted = allocation(900, [event("Started", 899)], "complete", changed=60, DesiredStatus="evict")

    answer = why([OLD], evicted, evaluations=(unplaced(60, DimensionExhausted={"memory": 1}),), queued={"g": 1})

    assert ("preempted", True) == (answer.kind, "memory" in answer.cause)
    assert all("higher priority" in each for each in (answer.cause, cause_in_page(page(evicted))))


@pytest.mark.parametrize(
    ("client", "is_named"),
    [({"Datacenter": "dc1"}, True), ({"Datacenter": "dc-one", "NodePool": "gpu"}, True), (None, True),
     ({"Datacenter": "dc-one"}, False)],
)  # fmt: skip
def test_a_system_job_without_a_client_names_its_datacenters(client, is_named):
    """Nomad records no placement failure for it. A token may not read the clients."""
    job = version(0, 60, kind="system", Datacenters=["dc-o*"], NodePool="default")
    nodes = client and {"n1": node("ready", **client)}

    answer = why([job], evaluations=(Evaluation("prod", "web", "complete"),), nodes=nodes, was_placed=False)

    assert (is_named, is_named) == (answer.kind == "no matching client", "dc-o*" in answer.cause)


def test_a_run_that_a_drain_has_killed_names_the_drain():
    """Nomad marks its allocation as complete."""
    events = [event("Started", 90), event("Killing", 21), event("Killed", 20)]
    killed = allocation(100, events, "complete", DesiredStatus="stop", DesiredTransition=Transition(Migrate=True))

    answer = why([version(0, 200, kind="batch")], killed)

    assert ("drained client", False) == (answer.kind, answer.is_well)
    assert 'killed the run on client "client-1"' in answer.cause


@pytest.mark.parametrize(("limit", "is_well"), [("1m", False), ("2m", True)])
def test_a_run_past_its_limit_is_not_healthy(limit, is_well):
    job = version(0, 200, kind="batch", Meta={"outrider_max_runtime": limit})

    answer = why([job], allocation(100, [event("Started", 99)], "running"))

    assert (is_well, not is_well) == (answer.is_well, "outrider_max_runtime" in answer.cause)


@pytest.mark.parametrize(("signal", "is_hinted"), [(9, True), (11, False)])
def test_a_kill_that_nomad_did_not_send_points_to_memory(signal, is_hinted):
    """With cgroups v1, Nomad does not flag an out-of-memory kill of `raw_exec`."""
    broken = allocation(900, crash(899, 60, Signal=signal), "pending")

    answer, text = why([OLD], broken), cause_in_page(page(broken))

    assert ("task failure", is_hinted, is_hinted) == (answer.kind, "memory" in answer.cause, "memory" in text)


@pytest.mark.parametrize(
    ("deadline", "health", "is_blamed"),
    [(300, None, True), (300, AllocationHealth(Healthy=True), False), (20, None, False)],
    ids=["never healthy", "was healthy", "ran beyond the deadline"],
)
def test_a_run_that_only_waited_for_check_restart_does_not_clear_its_version(deadline, health, is_blamed):
    new = version(1, 100)
    group = replace(new.TaskGroups[0], Update=Strategy(HealthyDeadline=deadline * NS))
    killed = [event("Started", 99), *restarted(60, 'healthcheck: check "alive" unhealthy')[:2], COUNTED]

    answer = why([replace(new, TaskGroups=[group]), OLD], allocation(99, killed, "pending", DeploymentStatus=health))

    assert is_blamed == ("The failures began with version 1." in answer.cause)


@pytest.mark.parametrize(("ran", "kind"), [(40, "task failure"), (5, "new version")])
def test_a_version_has_worked_if_it_ran_steadily_until_a_template_restarted_it(ran, kind):
    """A changed variable broke it, so a revert would not help."""
    events = [event("Started", 99), *restarted(99 - ran, "Template with change_mode restart"), *crash(50, 49)]

    answer = why([version(1, 100, stable=True), OLD], allocation(99, events), diffs=(diff(),))

    assert kind == answer.kind
