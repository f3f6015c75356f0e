"""Restarts that the job file or a person asks for, and the preemption of a job with a low priority."""

import pytest

from telemetry.alerting.alerts import ALLOCATIONS_MISSING, CRASH_LOOPING, JOB_DOWN
from telemetry.alerting.store import AlertStore
from telemetry.alerting.thresholds import Thresholds
from telemetry.history import intervals
from telemetry.jobs.intervals import OPEN
from telemetry.jobs.workload import Workload
from telemetry.nomad import job_bodies as bodies
from telemetry.nomad.diagnosis import Kind, diagnose
from telemetry.watching.state.saved_state import SavedState, decoded, encoded
from tests.telemetry.watching.test_quotes import event
from tests.telemetry.watching.test_restart_loops import TEMPLATE, VAULT
from tests.telemetry.watching.workload_life import START, Life, moment

PERSON = "User requested task to restart"
CHECK = 'healthcheck: check "alive" unhealthy'
SERVICE = '{{ range nomadService "api" }}{{ .Port }}{{ end }}'
VARIABLE = '{{ with nomadVar "nomad/jobs/web" }}{{ .key }}{{ end }}'
SECRET = '{{ with secret "database/creds/web" }}{{ .Data.password }}{{ end }}'
KEY = ("default", "web")


class Web:
    """A job with one task, which is evaluated every second. It has run for *age* seconds."""

    def __init__(self, template=SECRET, *, age=100, count=1, has_check=False, **job):
        self.life = Life()
        self.now = 0
        self.is_watched = True
        self.passes = True if has_check else None
        self.history = intervals.ALL_UP
        self.settled = []
        self.version = None
        task = bodies.Task("app", Templates=[bodies.Template("local/config", EmbeddedTmpl=template)])
        services = [bodies.Service("web", "consul", [bodies.Check()])] if has_check else None
        self.job = {"TaskGroups": [bodies.TaskGroup("g", count, Tasks=[task], Services=services)], **job}
        self.life.job(**self.job)
        self.place("a").wait(age)

    def place(self, name):
        self.name, self.created_at, self.events, self.desired = name, self.now, [], "run"
        return self.event("Started")

    def event(self, kind, message="", **more):
        self.events.append(event(kind, message, self.now + len(self.events) / 1e5, **more))
        if kind == "Started":
            self.started_at = self.now
        return self.report() if self.is_watched else self

    def report(self):
        status = {"Terminated": "pending", "Restarting": "pending", "Killed": "complete"}.get(
            self.events[-1].Type, "running"
        )
        restarts = sum(each.Type == "Restarting" for each in self.events)
        state = bodies.TaskState(status, moment(self.started_at), Events=self.events[-10:], Restarts=restarts)
        self.life.index += 1
        self.body = bodies.Allocation(
            self.name, *KEY, "g", "web.g[0]", status, self.desired, ModifyIndex=self.life.index,
            CreateTime=int((START + self.created_at) * 1e9), ModifyTime=self.events[-1].Time, TaskStates={"app": state},
            JobVersion=self.version,
        )  # fmt: skip
        self.life.workload.take([self.body], START + self.now)
        return self

    def wait(self, seconds):
        workload = self.life.workload
        for _ in range(seconds):
            self.now += 1
            if self.is_watched:
                if self.passes is not None:
                    workload.checked_in_consul({self.name: {"web": self.passes}}, START + self.now)
                workload.evaluate(START + self.now)
                self.history, settled, _ = intervals.of_job(workload._jobs[KEY], self.history, START + self.now)
                self.settled += settled
        return self

    def restart(self, gap, run, message=TEMPLATE):
        self.event("Restart Signaled", message).event("Terminated", Signal=2)
        self.event("Restarting", RestartReason="Restart within policy" if message == CHECK else "")
        return self.wait(gap).event("Started").wait(run)

    def exit(self, code, gap, run):
        self.event("Terminated", ExitCode=code).event("Restarting", RestartReason="Restart within policy")
        return self.wait(gap).event("Started").wait(run)

    def preempt(self):
        self.desired = "evict"
        return self.event("Killing").event("Terminated", Signal=2).event("Killed")

    def restart_serve(self, *, has_allocation=True):
        old = self.life.workload
        saved = decoded(encoded(SavedState(old.alert_store.records(), old.stored())))
        self.life.workload = Workload((), saved.groups, AlertStore(saved.records))
        index, self.life.index = self.life.index, 0
        self.life.job(**self.job)
        self.life.index = index
        return self.report() if has_allocation else self

    def records(self):
        return sorted(self.life.workload.alert_store.records(), key=lambda record: record.opened_at)

    def alerts(self):
        return [record.alert for record in self.records()]

    def open_severities(self):
        return [record.owner[1] for record in self.records() if not record.ended_at]

    def down_seconds(self):
        gaps = [each for each in (*self.settled, *self.history.intervals()) if each.kind.name == "DOWN"]
        assert all(gap.end != OPEN for gap in gaps)
        return round(sum(gap.end - gap.start for gap in gaps))


# Requested restarts.


@pytest.mark.parametrize("message", [TEMPLATE, PERSON])
@pytest.mark.parametrize("runs", [(12,) * 12, (5,) * 30, (0, 11, 1, 9) * 5, (25,) * 8])
def test_short_gaps_do_not_add_up_to_a_page_and_are_the_only_down_time(message, runs):
    web = Web()
    for run in runs:
        web.restart(2, run, message)

    assert [] == web.wait(60).alerts()
    assert 2 * len(runs) == web.down_seconds()


def test_a_check_that_fails_while_the_task_starts_is_part_of_the_gap():
    web = Web(has_check=True)
    for _ in range(8):
        web.restart(1, 1)
        web.passes = False
        web.wait(3)
        web.passes = True
        web.wait(15)

    assert [] == web.wait(60).alerts()


def test_a_check_that_does_not_pass_after_a_restart_pages():
    web = Web(has_check=True).restart(1, 1)
    web.passes = False

    assert [JOB_DOWN.name] == web.restart(1, 12).restart(1, 17).alerts()


def test_a_long_gap_among_short_ones_pages_30_s_after_its_start():
    web = Web().restart(2, 12).restart(2, 12)
    web.event("Restart Signaled", TEMPLATE).event("Terminated").event("Restarting")

    assert [] == web.wait(29).alerts()
    assert [JOB_DOWN.name] == web.wait(2).alerts()
    assert [""] == web.wait(9).event("Started").wait(29).open_severities()
    assert [] == web.wait(3).open_severities()
    assert 44 == web.down_seconds()


def test_a_task_that_crashes_between_requested_restarts_pages():
    web = Web()
    for _ in range(2):
        web.exit(1, 5, 8).restart(1, 8)

    assert JOB_DOWN.name in web.exit(1, 5, 0).alerts()


def test_check_restart_is_a_failure():
    assert JOB_DOWN.name in Web().restart(2, 15, CHECK).restart(2, 15, CHECK).restart(2, 15, CHECK).alerts()


@pytest.mark.parametrize("message", [TEMPLATE, PERSON, VAULT])
def test_a_task_that_is_down_for_longer_than_it_runs_pages_until_that_ends(message):
    web = Web()
    for _ in range(4):
        web.restart(8, 2, message)
    assert [JOB_DOWN.name] == web.alerts()

    for _ in range(20):
        assert [""] == web.restart(8, 2, message).open_severities()


def test_a_page_ends_although_short_restarts_go_on():
    web = Web().exit(1, 60, 15)
    assert [""] == web.open_severities()

    assert [] == web.restart(1, 15).restart(1, 15).open_severities()
    assert 62 == web.down_seconds()


@pytest.mark.parametrize("run", range(3, 16))
@pytest.mark.parametrize("is_in_gap", [False, True])
def test_a_new_process_does_not_page_in_the_middle_of_restarts(run, is_in_gap):
    web = Web()
    for _ in range(6):
        web.restart(2, run)
    if is_in_gap:
        web.event("Restart Signaled", TEMPLATE).event("Terminated").event("Restarting").wait(1)
        web.restart_serve().wait(1).event("Started").wait(run)
    else:
        web.restart_serve().wait(1)
    for _ in range(6):
        web.restart(2, run)

    assert [] == web.alerts()


@pytest.mark.parametrize("run", [4, 20])
def test_endless_restarts_warn(run):
    web = Web()
    for _ in range(340 // (run + 1)):
        web.restart(1, run)

    assert [CRASH_LOOPING.name] == web.alerts()


def test_restarts_hide_no_other_warning():
    web = Web(count=2, age=20)
    for _ in range(8):
        web.restart(2, 15)

    assert [ALLOCATIONS_MISSING.name] == web.alerts()


@pytest.mark.parametrize("between", ["Killing", "Waiting for shutdown delay"])
def test_a_restart_is_recognised_despite_the_events_of_its_shutdown(between):
    web = Web().event("Restart Signaled", TEMPLATE).event(between).event("Terminated").event("Restarting")

    assert [Kind.RESTART] == [fault.kind for fault in diagnose(web.body)]


# Loops.


@pytest.mark.parametrize(
    ("template", "every", "warns"),
    [(VARIABLE, 150, False), (VARIABLE, 60, True), (SECRET, 150, True), (VARIABLE + SECRET, 150, True)],
)
def test_only_an_occasional_change_of_a_variable_is_no_loop(template, every, warns):
    web = Web(template)
    for _ in range(10):
        web.restart(1, every)

    assert [CRASH_LOOPING.name] * warns == web.alerts()


@pytest.mark.parametrize(("deployed", "warns"), [("api", False), ("other", True), ("", True)])
@pytest.mark.parametrize("runs", [(10, 40, 70), (10, 230)])
def test_restarts_that_follow_deployments_of_the_service_are_no_loop(deployed, warns, runs):
    web = Web(SERVICE)

    def submit(name):
        group = bodies.TaskGroup("g", 0, Services=[bodies.Service(name, "nomad")])
        web.life.job(web.now, name=name, TaskGroups=[group])

    submit("api")
    for _ in range(7):
        if deployed:
            submit(deployed)
        for run in runs:
            web.restart(1, run)

    assert [CRASH_LOOPING.name] * warns == web.alerts()


# Tasks that end by design.


@pytest.mark.parametrize(("gap", "run"), [(1, 40), (5, 150), (17, 31)])
def test_a_task_that_works_and_exits_with_0_does_not_fail(gap, run):
    web = Web()
    for _ in range(8):
        web.exit(0, gap, run)

    assert [] == web.alerts()
    assert 8 * gap == web.down_seconds()
    assert [] == web.restart_serve().exit(0, gap, run).exit(0, gap, run).exit(0, gap, run).alerts()


@pytest.mark.parametrize(("code", "run", "alert"), [(0, 1, JOB_DOWN), (0, 20, JOB_DOWN), (1, 45, CRASH_LOOPING)])
def test_an_early_exit_and_an_error_still_fail(code, run, alert):
    web = Web()
    for _ in range(6):
        web.exit(code, 5, run)

    assert [alert.name] == web.alerts()


def quitting_after_a_change():
    web = Web(VARIABLE, age=600).restart(2, 33).exit(0, 10, 33).exit(0, 10, 33)
    assert [] == web.alerts()
    return web.exit(0, 10, 33)


def test_a_service_that_begins_to_exit_with_0_after_a_change_warns_until_it_stays():
    web = quitting_after_a_change()
    [record] = web.records()
    assert record.brief.cause.startswith("Exited with code 0 since a change, 3 times")

    for number in range(40):
        web = web.restart_serve() if number == 35 else web
        assert [""] == web.exit(0, 10, 33).open_severities()
    assert [""] == web.wait(200).open_severities()
    assert ([], [CRASH_LOOPING.name]) == (web.wait(120).open_severities(), web.alerts())


def test_a_service_that_begins_to_exit_with_0_in_a_new_version_warns():
    web = Web(age=600)
    web.life.job(web.now, Version=1, **web.job)
    web.desired = "stop"
    web.event("Killing").event("Terminated", Signal=2).event("Killed")
    web.version = 1
    web.place("b").wait(33).exit(0, 5, 33).exit(0, 5, 33).exit(0, 5, 33)

    assert [CRASH_LOOPING.name] == web.alerts()


@pytest.mark.parametrize(("age", "has_exited"), [(600, True), (40, False)])
def test_a_change_makes_no_fault_of_a_worker_that_has_exited_or_was_not_due_to(age, has_exited):
    web = Web(VARIABLE, age=age)
    if has_exited:
        web.exit(0, 5, 600)
    web.restart(2, 45)
    for _ in range(40):
        web.exit(0, 5, 45)

    assert [] == web.alerts()


def test_a_long_restart_delay_pages():
    [record] = Web().exit(0, 31, 0).records()

    assert (JOB_DOWN.name, "Exited with code 0, and its restart is delayed.") == (record.alert, record.brief.cause)


def test_rare_crashes_of_a_worker_do_not_add_up():
    web = Web()
    for code in (1, 0, 0, 0) * 4:
        web.exit(code, 5, 100)

    assert [] == web.alerts()


def test_the_warning_about_a_worker_ends_when_it_exits_with_0_again():
    web = Web().exit(1, 5, 45).exit(1, 5, 45).exit(1, 5, 45)
    assert [""] == web.open_severities()

    for _ in range(7):
        web.exit(0, 5, 45)

    assert [] == web.open_severities()


def test_a_setting_reports_every_series_of_restarts():
    web = Web()
    web.life.workload.alert_store.thresholds = Thresholds({(CRASH_LOOPING.name, "restarts"): 3})
    assert [] == web.exit(0, 5, 45).exit(0, 5, 45).alerts()

    [record] = web.exit(0, 5, 45).records()
    assert record.brief.cause.startswith("Restarted after it exited with code 0, 3 times")
    assert [] == web.wait(320).open_severities()


def test_a_run_whose_end_nomad_has_dropped_does_not_show_that_a_job_has_worked():
    web = Web(age=1)
    web.is_watched = False
    for _ in range(10):
        web.exit(1, 12, 2)
    web.is_watched = True

    assert [CRASH_LOOPING.name] == web.report().exit(1, 12, 2).exit(1, 12, 2).exit(1, 12, 2).alerts()


# Preemption.


@pytest.mark.parametrize(("taker", "is_named"), [("of-trino", True), ("in-another-namespace", False)])
def test_a_page_names_the_job_of_its_namespace_that_took_the_room(taker, is_named):
    life = Life()
    life.job()
    life.allocation(1, "running")
    life.workload.evaluate(START + 99)
    life.job(100, name="trino")
    life.allocation(100, "running", name="of-trino", job="trino", created=100)
    life.allocation(100, "complete", desired="evict", DesiredDescription=f"Preempted by alloc ID {taker}")
    for at in range(100, 140):
        life.workload.evaluate(START + at)

    [record] = life.workload.alert_store.records()
    assert is_named == record.brief.cause.startswith("Job trino took its room. Nomad preempted it")


@pytest.mark.parametrize(
    ("job", "severity"),
    [
        ({"Priority": 49}, "warning"),
        ({"Priority": 50}, ""),
        ({}, ""),
        ({"Priority": 10, "meta": {"outrider_severity": "critical"}}, "critical"),
    ],
)
def test_the_preemption_of_a_job_with_a_low_priority_is_a_warning(job, severity):
    web = Web(**job).preempt().wait(31)
    assert (severity != "warning") == bool(web.records()), "a warning waits for two minutes"
    [record] = web.wait(90).records()

    assert (JOB_DOWN.name, severity) == (record.alert, record.owner[1])
    assert "preempted" in record.brief.cause


def test_the_warning_lasts_for_the_whole_outage_and_the_next_outage_pages():
    web = Web(Priority=10).preempt().wait(5).place("b").wait(2).exit(1, 120, 2).exit(1, 20, 0)
    assert ["warning"] == web.open_severities()
    assert "preempted" in web.records()[0].brief.cause

    assert [] == web.wait(40).open_severities()
    assert [""] == web.exit(1, 31, 0).open_severities()


def test_a_preemption_does_not_lower_an_outage_that_a_crash_began():
    web = Web(Priority=10).exit(1, 5, 2).preempt()

    assert [""] == web.wait(31).open_severities()


def test_the_preemption_outlasts_a_restart_of_serve_and_the_collection_of_the_allocation():
    web = Web(Priority=10).preempt().wait(10).restart_serve(has_allocation=False)

    assert ["warning"] == web.wait(130).open_severities()


def test_a_restart_of_serve_does_not_replace_the_open_warning_about_a_preemption():
    web = Web(Priority=10).preempt().wait(130)
    [before] = web.records()

    assert [before.opened_at] == [each.opened_at for each in web.restart_serve().wait(60).records()]


def test_an_outage_after_an_unseen_recovery_replaces_the_warning_with_a_page():
    web = Web(Priority=10).preempt().wait(130)
    web.is_watched = False
    web.place("b").wait(100).event("Terminated", ExitCode=1).event("Restarting", RestartReason="Restart within policy")
    web.is_watched = True

    assert [""] == web.report().wait(65).open_severities()
