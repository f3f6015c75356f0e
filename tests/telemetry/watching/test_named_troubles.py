"""Common failures get a title that names them, and a quoted message of Nomad reveals no secret."""

import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from telemetry.alerting.alerts import JOBS_UNWATCHED
from telemetry.alerting.causes import Cause, CauseKind
from telemetry.jobs.unwatched import ReadAccess, evaluate_unwatched
from telemetry.jobs.visibility import Visibility
from telemetry.nomad import job_bodies as bodies
from telemetry.nomad.quoting import LETTERS_MAX, plain_words
from telemetry.nomad.templates import Template
from tests.telemetry.watching.test_culprits import Region, titles
from tests.telemetry.watching.workload_life import START, moment

CNI = 'failed to setup alloc: pre-run hook "network" failed: failed to find plugin "bridge" in path [/opt/cni/bin]'


def group_with(task=None, service=None, count=1):
    group = {
        "Name": "g",
        "Count": count,
        "Tasks": [{"Name": "t", **(task or {})}],
        "Services": [service] if service else None,
    }
    job = {"ID": "j", "Namespace": "default", "Type": "service", "TaskGroups": [group]}
    return bodies.decode_job(json.dumps(job).encode()).TaskGroups


def with_database(task=None, meta=None, service=None):
    region = Region({})
    region.job(name="d", TaskGroups=group_with(service=service or {"Name": "mysql"}))
    for name in "ab":
        region.job(name=name, meta=meta, TaskGroups=group_with(task))
    for name in "dab":
        region.allocation(1.0, "running", name=name, job=name)
    return region


def report(region, job, at, status, event, name=""):
    """Report an allocation whose task has *event*. With a *name*, it is a replacement that has never run."""
    region.index += 1
    nanoseconds = int((START + at) * 1e9)
    events = [bodies.TaskEvent(event[0], nanoseconds, DisplayMessage=event[1], FailsTask=status == "failed")]
    state = (
        bodies.TaskState("pending", Events=events) if name else bodies.TaskState("dead", moment(0), moment(at), events)
    )
    times = {
        "ModifyTime": nanoseconds,
        "CreateTime": int((START + (100 if name else 0)) * 1e9),
        "ModifyIndex": region.index,
    }
    allocation = bodies.Allocation(
        name or job, "default", job, "g", f"{job}.g[0]", status, "run", TaskStates={"t": state}, **times
    )
    region.workload.take([allocation], START + at)


@pytest.mark.parametrize(
    ("task", "meta", "is_found"),
    [
        ({"Env": {"DB": "mysql://root:hunter2@MySQL.service.consul:3306/blog"}}, None, True),
        ({"Config": {"args": ["--db=primary.mysql.service.dc1.consul", 7]}}, None, True),
        ({"Templates": [{"EmbeddedTmpl": "srv: _mysql._tcp.service.consul\npassword: hunter2"}]}, None, True),
        ({"Templates": [{"EmbeddedTmpl": '[[ service "mysql" ]]', "LeftDelim": "[[", "RightDelim": "]]"}]}, None, True),
        (
            {"Templates": [{"EmbeddedTmpl": '{{ service "mysql" }}', "LeftDelim": "[[", "RightDelim": "]]"}]},
            None,
            False,
        ),
        ({"Templates": [{"EmbeddedTmpl": "# mysql.service.consul"}]}, None, False),
        (
            {
                "Env": {
                    "A": "old-mysql.service.consul",
                    "B": "${X}-mysql.service.consul",
                    "C": "mysql.service.consulting",
                }
            },
            None,
            False,
        ),
        (None, {"outrider_depends_on": "redis, mysql"}, True),
        (None, {"outrider_depends_on": '["d"]'}, True),
        (None, {"outrider_depends_on": "default/d"}, True),
        (None, {"outrider_depends_on": "other/d"}, False),
    ],
)
def test_dependencies_are_found_in_env_config_templates_and_meta(task, meta, is_found):
    pages = with_database(task, meta).until(150, {"d": 100, "a": 103, "b": 104})

    named = "Job default/d is down, and 2 jobs that depend on it"
    assert {named if is_found else "3 jobs failed together, cause unknown"} == set(titles(pages).values())
    assert "hunter2" not in repr(group_with(task))


def test_an_interpolated_service_name_is_resolved_from_the_catalog():
    region = with_database(
        meta={"outrider_depends_on": "db-eu"}, service={"Name": "db-${meta.site}", "Provider": "nomad"}
    )
    region.workload.registered(("default", "d"), [bodies.Registration("d", "db-eu")], START + 90)

    assert "default/d is down" in region.until(150, {"d": 100, "a": 103})["a"].about


@pytest.mark.parametrize(
    "change", [{"stop": True}, {"TaskGroups": group_with(count=0)}], ids=["stopped", "scaled to zero"]
)
@pytest.mark.parametrize(("fails_at", "is_blamed"), [(104, True), (95, False), (750, False)])
def test_a_stopped_database_is_named(change, fails_at, is_blamed):
    region = with_database({"Env": {"DB": "mysql.service.consul"}})
    failures = dict.fromkeys("ab", fails_at)
    region.until(100, failures)
    region.job(100, name="d", **change)

    pages = region.until(800, failures)

    title = "Job default/d was stopped, and 2 jobs that depend on it fail"
    assert (dict.fromkeys("ab", title) if is_blamed else {}) == titles(pages)
    assert (("default", "d") if is_blamed else ()) == pages["a"].details.caused_by


def test_a_database_that_runs_again_is_not_blamed():
    region = with_database({"Env": {"DB": "mysql.service.consul"}})
    region.job(90, name="d", stop=True)
    region.job(91, name="d", TaskGroups=group_with(service={"Name": "mysql"}))
    region.allocation(92.0, "running", name="d2", job="d", created=92.0, CreateIndex=region.index + 1)

    assert {} == titles(region.until(300, {"a": 200, "b": 200}))


@pytest.mark.parametrize(
    ("kind", "message", "title"),
    [
        (
            "Killing",
            'Template failed: kv.block(JOB/conf): Get "http://127.0.0.1:8500/v1/kv": connection refused',
            "Nomad cannot read from Consul",
        ),
        (
            "Killing",
            "Template failed: health.service(db|passing): Unexpected response code: 500",
            "Nomad cannot read from Consul",
        ),
        (
            "Driver Failure",
            'Failed to pull `r.example/JOB:2`: error parsing HTTP 404 response body: "404 page not found"',
            "Images cannot be pulled from r.example",
        ),
        (
            "Driver Failure",
            "Failed to pull `r.example/JOB:2`: failed to resolve reference: r.example/JOB:2: not found",
            "Images cannot be pulled from r.example",
        ),
        (
            "Driver Failure",
            "Failed to pull `r.example/JOB:2`: manifest for r.example/JOB:2 not found: manifest unknown",
            None,
        ),
        (
            "Setup Failure",
            CNI,
            'Nomad reports "failed to setup alloc: pre-run hook … failed: failed to find plugin … in path"',
        ),
        (
            "Driver Failure",
            "task JOB: open /alloc/JOB/x: too many open files",
            'Nomad reports "task …: open …: too many open files"',
        ),
    ],
)
def test_jobs_that_fail_with_one_message_get_it_as_their_title(kind, message, title):
    region = Region({"blog": "", "wiki": "", "other": ""})
    region.until(100)
    for job in ("blog", "wiki"):
        report(region, job, 100, "failed", (kind, message.replace("JOB", job)))

    pages = region.until(140, {"other": 101} if title else None)

    assert (dict.fromkeys(("blog", "wiki"), f"{title}: 2 jobs") if title else {}) == titles(pages)
    assert (title is None) == ("does not exist" in pages["blog"].cause)


def test_an_error_message_is_no_shared_cause_for_a_single_job():
    region = Region({"a": "", "b": ""})
    for job, at in (("a", 100), ("b", 300)):
        region.until(at)
        report(region, job, at, "failed", ("Setup Failure", CNI))

    assert [False, False] == ["Nomad reports" in page.cause for page in region.until(340).values()]


@pytest.mark.parametrize(
    ("message", "reason", "is_variable_blamed"),
    [
        (
            "Template failed: nomad.var.block(db): Unexpected response code: 403 (Permission denied)",
            "(Permission denied))",
            False,
        ),
        ("Template failed: error rendering: read /hunter2/c: is a directory", ": is a directory)", False),
        ("Template script failed, task is being killed", "script failed, task is being killed)", True),
        ("Template failed: cannot parse hunter2", "cannot parse …)", True),
    ],
)
def test_a_specific_template_error_outranks_a_changed_variable(message, reason, is_variable_blamed):
    region = Region({"a": ""})
    region.until(100)
    region.evidence.variables = {("default", "a"): Cause(CauseKind.VARIABLE, "db", START + 99, namespace="default")}
    report(region, "a", 100, "failed", ("Killing", message))

    cause = region.until(140)["a"].cause

    assert cause.endswith(f"{reason}.")
    assert (is_variable_blamed, False) == ("was changed" in cause, "hunter2" in cause)


def test_a_database_is_not_blamed_if_its_dependants_fail_with_its_message():
    region = with_database({"Env": {"DB": "mysql.service.consul"}})
    region.until(100)
    for job in "dab":
        report(region, job, 100, "failed", ("Setup Failure", "rpc error: Permission denied"))

    assert dict.fromkeys("dab", 'Nomad reports "rpc error: Permission denied": 3 jobs') == titles(region.until(140))


@given(
    st.sampled_from(
        [
            '"a {} b"',
            "'a {} b'",
            "`a {} b`",
            '"cut {}',
            "https://u:{}@h/x",
            "/p/{}",
            "key={}",
            "password: {}",
            "Bearer {}",
            "[a {} b]",
            "{}7",
        ]
    ),
    st.lists(st.sampled_from(["failed", "to", "open:", "can't", "(x)", '"q"', "\n", "done."]), max_size=40),
    st.integers(0, 40),
)
def test_a_quoted_message_is_short_and_hides_values(form, words, place):
    words.insert(place, form.format("swordfish"))

    text = plain_words(" ".join(words))

    assert "swordfish" not in text
    assert len(text) <= LETTERS_MAX
    assert set(text).isdisjoint('".\n`')


@pytest.mark.parametrize(
    ("text", "variables", "watches_consul"),
    [
        ('{{ with nomadVar "a" }}{{ .key }}{{ with nomadVar "b" }}{{ end }}{{ end }}', "ab", False),
        (
            '{{- if nomadVarExists "a" -}}{{ nomadVar "a" }}{{ else }}{{ nomadVar "b" }}{{ end }}{{ nomadVar `c` }}',
            "c",
            False,
        ),
        ('{{ if and (nomadVarExists "a") (nomadVar "a") }}{{ end }}{{/* nomadVar "b" */}}', "", False),
        ('{{ range service "x" }}{{ nomadVar "a" }}{{ end }}{{ nomadVar "b@other" }}', "", True),
        ('key {{ env "key" }}{{ $node := nomadService "service" }}{{ end }}{{ end }}', "", False),
        ('{{ keyOrDefault "a" "b" }}', "", True),
    ],
)
def test_a_template_reports_its_required_variables_and_its_use_of_consul(text, variables, watches_consul):
    template = Template(EmbeddedTmpl=text)

    assert (tuple(variables), watches_consul) == (template.variables, template.watches_consul)


def test_the_warning_about_consul_names_the_jobs_at_risk():
    workload = with_database({"Templates": [{"EmbeddedTmpl": '{{ key "k" }}'}]}).workload
    visibility = Visibility(is_consul_lost=True)
    visibility.confirm(frozenset({"default"}), START)

    [finding] = evaluate_unwatched(workload.view(START, visibility), visibility, ReadAccess(), workload.alert_store)[
        JOBS_UNWATCHED
    ]

    assert "their templates read it: default/a, default/b. " in finding.text


@pytest.mark.parametrize("is_written", [False, True])
def test_a_replacement_that_waits_for_a_variable_gets_no_grace(is_written):
    region = Region({"a": ""})
    region.until(100)
    region.allocation(100.0, "complete", name="a", job="a", desired="stop")
    report(region, "a", 103, "pending", ("Template", "Missing: nomad.var.block(nomad/jobs/a@default.global)"), "a2")
    assert {} == region.until(120)
    if is_written:
        report(region, "a", 120, "pending", ("Driver", "Downloading image"), "a2")

    pages = region.until(136)

    assert ([] if is_written else [True]) == [
        "waits for the variable nomad/jobs/a" in page.cause for page in pages.values()
    ]
