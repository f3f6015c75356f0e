"""The first line of a message has Nomad's own reason, with the job's names and without any value."""

import errno
import json
import os
import random
import string
import time
from pathlib import Path

import pytest

from telemetry.alerting.causes import Cause, CauseKind
from telemetry.alerting.evidence import BadVersion, ClusterEvidence, RequiredVariables, Variable
from telemetry.jobs.alerts.briefs import brief_of
from telemetry.jobs.statements import Statement, check_statement
from telemetry.nomad import job_bodies as bodies
from telemetry.nomad.quoting import QUOTE_LETTERS_MAX, quote
from tests.telemetry.watching.workload_life import START, Life, moment

TEMPLATE = '{{ with secret "kv/data/shop" }}{{ end }}{{ with nomadVar "nomad/jobs/shop" }}{{ end }}'
TASK = {
    "Driver": "docker",
    "User": "www",
    "Config": {"image": "acme/shop:2", "command": "/bin/shop"},
    "Resources": {"MemoryMB": 32},
    "Templates": [{"EmbeddedTmpl": TEMPLATE}],
}
LIFECYCLES = {"init": {"Hook": "prestart", "Sidecar": True}}
PULL_DENIED = "Failed to pull `acme/shop:2`: pull access denied for acme/shop, repository does not exist"


def groups(*tasks, **more):
    group = {
        "Name": "g",
        "Tasks": [{"Name": name, **TASK, "Lifecycle": LIFECYCLES.get(name), **more} for name in tasks or ("app",)],
        "Volumes": {"data": {"Source": "pgdata"}},
        "Networks": [{"DynamicPorts": [{"Label": "http"}]}],
    }
    job = {"ID": "shop", "Namespace": "default", "Type": "service", "TaskGroups": [group]}
    return bodies.decode_job(json.dumps(job).encode()).TaskGroups


def event(kind, message="", at=100, **more):
    return bodies.TaskEvent(kind, int((START + at) * 1e9), DisplayMessage=message, **more)


def crash(**more):
    return event("Terminated", **more), event("Not Restarting", RestartReason="Policy allows no restarts")


def broken(*events, kind="service", tasks=("app",), status="failed", evidence=None, jobs=("shop",), until=135):
    """Return the life of jobs whose first task has *events* at second 100."""
    life = Life()
    for name in jobs:
        life.job(name=name, kind=kind, TaskGroups=groups(*tasks))
        state = bodies.TaskState("dead", moment(0), moment(100), list(events))
        if status == "pending":
            state = bodies.TaskState("pending", Events=list(events))
        states = dict.fromkeys(tasks, bodies.TaskState("dead", moment(0), moment(100))) | {tasks[0]: state}
        allocation = bodies.Allocation(
            name, "default", name, "g", f"{name}.g[0]", status, "run", NodeName="c1", ModifyIndex=9,
            CreateTime=int(START * 1e9), ModifyTime=int((START + 100) * 1e9), TaskStates=states,
        )  # fmt: skip
        life.workload.take([allocation], START + 100)
    for now in (101, until - 4, until):
        life.workload.evaluate(START + now, evidence=evidence or ClusterEvidence())
    return life


def record_of(life):
    [record] = life.workload.alert_store.records()
    return record


def real_errors():
    lines = Path(__file__).with_name("task_errors.txt").read_text().splitlines()
    lines = [line for line in lines if line and not line.startswith("#")]
    for report, first_line in zip(lines[::2], lines[1::2], strict=True):
        kind, _, message = report.partition(" | ")
        yield pytest.param(
            kind, message.replace("\\n", "\n").replace("\\t", "\t"), first_line.strip(), id=first_line[2:42]
        )


@pytest.mark.parametrize(("kind", "message", "first_line"), list(real_errors()))
def test_the_first_line_has_the_root_of_a_real_error(kind, message, first_line):
    assert first_line == record_of(broken(event(kind, message, FailsTask=True))).brief.cause


@pytest.mark.parametrize("kind", ["service", "batch"])
def test_a_missing_host_volume_is_named_with_its_client(kind):
    message = "volumes: host volume validation error: 1 error occurred:\n\t* missing pgdata\n\n"

    record = record_of(broken(event("Task hook failed", message, FailsTask=True), kind=kind))

    assert "Host volume validation error: missing pgdata (client c1)." == record.brief.cause
    assert ("Restore the volume on c1.", START + 100) == (record.brief.step, record.brief.since)
    assert "task hook failed (host volume validation error: missing pgdata)." in record.cause


@pytest.mark.parametrize(
    ("exit_event", "tasks", "first_line"),
    [
        ({"ExitCode": 1}, ["app"], "Exit code 1."),
        ({"ExitCode": 1}, ["app", "logs"], "Exit code 1 (task app)."),
        ({"ExitCode": 0}, ["app"], "Exit code 0, but the task must keep running in the foreground."),
        ({"ExitCode": 127}, ["app"], "Exit code 127: a command or a script was not found."),
        ({"ExitCode": 137}, ["app"], "Exit code 137 (SIGKILL), possibly out of memory (limit 32 MiB)."),
        (
            {"ExitCode": 137, "Details": {"oom_killed": "true"}},
            ["app"],
            "Out of memory: killed at the limit of 32 MiB.",
        ),
    ],
)
def test_an_exit_is_explained(exit_event, tasks, first_line):
    assert first_line == record_of(broken(*crash(**exit_event), tasks=tasks)).brief.cause


@pytest.mark.parametrize(
    ("message", "revert_to"), [(PULL_DENIED, 0), ("Failed to pull `acme/shop:2`: i/o timeout", None)]
)
def test_a_mistyped_image_blames_the_version_and_not_the_registry(message, revert_to):
    evidence = ClusterEvidence()
    evidence.bad_versions = {("default", "shop"): {"g": BadVersion(1, 0, 1)}}

    record = record_of(broken(event("Driver Failure", message, FailsTask=True), evidence=evidence))

    assert revert_to == record.details.revert_to
    assert (revert_to is None, revert_to is None) == ("cannot be pulled" in record.cause, bool(record.brief.step))


def test_two_jobs_that_are_denied_their_images_share_an_incident():
    life = broken(event("Driver Failure", PULL_DENIED, FailsTask=True), jobs=("shop", "blog"))

    assert {"Images cannot be pulled from the default registry: 2 jobs"} == {
        record.about for record in life.workload.alert_store.records()
    }


@pytest.mark.parametrize("error", ["Exit code 1.", "It cannot read from Consul: 403."])
def test_consul_is_named_once_as_the_cause(error):
    brief = brief_of([Statement(error, error)], Cause(CauseKind.CONSUL), None, "default", may_revert=False)

    assert 1 == brief.cause.count("Consul")


def test_a_cause_outside_the_job_comes_before_the_error():
    evidence = ClusterEvidence()
    evidence.variables = {("default", "shop"): Cause(CauseKind.VARIABLE, "db", START + 99, namespace="default")}

    brief = record_of(broken(*crash(ExitCode=1), evidence=evidence)).brief

    assert "Variable db was changed at 08:01:39 UTC. Exit code 1." == brief.cause
    assert "Check the new value of db." == brief.step


@pytest.mark.parametrize(("kind", "until"), [("service", 700), ("batch", 4_000)])
def test_a_task_that_waits_for_a_secret_names_its_path(kind, until):
    life = broken(event("Template", "Missing: vault.read(kv/data/shop)"), kind=kind, status="pending", until=until)

    causes = [record.brief.cause for record in life.workload.alert_store.records() if record.job]

    assert ["Missing: vault.read(kv/data/shop)."] == causes


def test_a_memory_warning_begins_with_the_limit():
    life = Life()
    life.job(TaskGroups=groups("t"))
    life.allocation(101, "running", started=101, failed=[100], details={"oom_killed": "true"})
    for now in (140, 145):
        life.workload.evaluate(START + now)

    brief = record_of(life).brief

    assert ("Killed at its memory limit of 32 MiB.", START + 100) == (brief.cause, brief.since)
    assert "memory" in brief.step


def test_a_failed_deployment_begins_with_the_failure_and_dates_from_it():
    life = Life()
    life.job(TaskGroups=groups("t"))
    life.allocation(100, "failed", created=99, failed=[100])
    life.deployment(130, "failed")
    for now in (131, 135):
        life.workload.evaluate(START + now)

    brief = record_of(life).brief

    assert ("Exit code 1.", "Nomad has marked the deployment as failed.") == (brief.cause, brief.evidence)
    assert START + 100 == brief.since


def test_a_failed_placement_begins_with_the_reason_of_the_scheduler():
    life = Life()
    life.job()
    failure = bodies.PlacementFailure(1, DimensionExhausted={"memory": 1})
    life.workload.take([bodies.Evaluation("default", "web", "complete", {"g": 1}, {"g": failure}, 5)], START + 1)
    for now in range(2, 1_000, 20):
        life.workload.evaluate(START + now)

    assert "No client fits: memory exhausted." == record_of(life).brief.cause


def test_the_common_errors_of_the_system_pass_unchanged():
    codes = (
        errno.EIO,
        errno.EROFS,
        errno.ENOSPC,
        errno.EACCES,
        errno.EMFILE,
        errno.EADDRINUSE,
        errno.ENOMEM,
        errno.EBUSY,
    )
    errors = [os.strerror(code).lower() for code in codes]

    assert errors == [quote(error) for error in errors]


SHAPES_OF_ANY_VALUE = (
    '"a {} b"', "'{}'", "`a {}`", '"cut {}', "[a {}]", "<{}>", '{{"k": "{}"}}', "https://me:{}@host/x", "/run/{}/x",
    "https://host/x?sig={}", "me:{}@host", "password={}", "DB_PASS = {}", "--token={}", "password: {}", "token: {}",
    "API_KEY: {}", "passphrase: my {} horse", "Authorization: Bearer {}", "secret {}", "password is {}",
    'parsing "x\\"{}": invalid syntax', "range can't iterate over {}", "invalid environment variable: {}",
    "-----BEGIN PRIVATE KEY-----\n{}\n", "vault.read(kv/{})", "kv.block({})", 'password: "a: {} b"', "hvs.{}",
    "token: password: {}", "plugin: '{}'", '{{"message":"bad password: {}"}}',
)  # fmt: skip


def planted(chance):
    """Return a secret, and a text that has it. A secret that looks like a word always has a label or quotes."""
    word = "zq" + "".join(chance.choice("bdklmt") + chance.choice("aeiou") for _ in range(4))
    token = "".join(chance.choices(string.ascii_letters + string.digits, k=chance.randint(20, 60)))
    secret = chance.choice([word, word.title(), token, f"{word}7", f"{chance.getrandbits(128):032x}"])
    shapes = SHAPES_OF_ANY_VALUE if secret.lower() == word else (*SHAPES_OF_ANY_VALUE, "{}", "({})", "{}:")
    return secret, chance.choice(shapes).format(secret)


@pytest.mark.parametrize("seed", range(4))
def test_no_finding_and_no_label_has_a_planted_secret(seed):
    chance = random.Random(seed)
    errors = [each.values[:2] for each in real_errors()]
    for _ in range(100):
        secret, text = planted(chance)
        kind, message = chance.choice([*errors, *[("Template", "Missing: data")] * 10])
        clauses = message.split(": ") if not {"{", "\\"} & set(message) else [message]
        clauses.insert(chance.randint(1, len(clauses)), chance.choice(["", "failed with "]) + text)
        is_waiting = kind == "Template"
        life = broken(
            event(kind, ": ".join(clauses), FailsTask=not is_waiting),
            kind=chance.choice(["service", "batch"]),
            status="pending" if is_waiting else "failed",
            jobs=chance.choice([["shop"], ["shop", "blog"]]),
            until=4_000 if is_waiting else 135,
        )

        records = life.workload.alert_store.records()
        shown = repr((records, [sample.labels for sample in life.workload.samples(START + 4_001)]))

        assert records
        assert secret.lower() not in shown.lower(), clauses


def test_no_label_of_a_failure_has_the_quote():
    life = broken(event("Driver Failure", "port is already allocated", FailsTask=True))

    assert "allocated" in record_of(life).cause
    assert "allocated" not in repr(life.results(136))


@pytest.mark.parametrize(
    "part", ["a", "a ", "a: ", "[", "{", "<", "'", '"', "\\", "a=", "(", "a.", "token ", " ", "… "]
)
def test_a_huge_message_gives_a_short_quote_at_once(part):
    began = time.process_time()

    text = quote(f"error {part * 1_000_000}")

    assert len(text) <= QUOTE_LETTERS_MAX
    assert time.process_time() - began < 0.5


@pytest.mark.parametrize(
    ("message", "quoted"),
    [
        ("listen tcp :80: bind: permission denied", "cannot bind port 80: permission denied"),
        ("listen udp6 [::1]:53: bind: address already in use", "cannot bind port 53: address already in use"),
        ("failed to bind host port for 0.0.0.0:80:172.17.0.2:8080/tcp: in use", "cannot bind port 80: in use"),
        ("dial tcp 10.0.0.5:4711: connection refused", "dial tcp …: connection refused"),
        ('bad input "listen tcp :4711: bind: x"', "bad input …"),
        ("bad token=listen tcp :4711: bind: denied", "bad …: bind: denied"),
    ],
)
def test_only_a_bind_error_keeps_its_port(message, quoted):
    assert quoted == quote(message)


@pytest.mark.parametrize(
    ("command", "path", "shown"),
    [
        ("/opt/shop/run", "/opt/shop/run", "/opt/shop/run"),
        ("sleep", "/hunter2/bin/sleep", "…/sleep"),
        ("sleep", "/usr/bin/hunter2", "…"),
    ],
)
def test_a_path_passes_only_as_far_as_it_is_the_command(command, path, shown):
    names = bodies.Task("app", Config={"command": command}).names

    assert f"fork/exec {shown}: permission denied" == quote(f"fork/exec {path}: permission denied", names)


def test_a_command_with_arguments_is_masked_as_one_piece():
    quoted = quote("fork/exec /bin/sh --pin 4711: permission denied")

    assert "command with spaces in its name: permission denied" == quoted


def test_a_port_label_that_only_the_task_names_passes():
    names = bodies.Task("app", Config={"ports": ["admin", "a b"]}).names

    assert "Port admin not found" == quote('Port "admin" not found', names)
    assert "a b" not in names


def test_a_kill_by_check_restart_says_how_long_the_task_had_run():
    signal = event("Restart Signaled", 'healthcheck: check "alive" unhealthy')

    brief = record_of(broken(event("Started", at=60), signal, *crash(ExitCode=137))).brief

    assert "Killed by check_restart 40s after its start, because check alive failed." == brief.cause
    assert "grace" in brief.step


def test_a_task_that_never_started_is_not_asked_for_its_log():
    brief = record_of(broken(event("Driver Failure", "volumes are not enabled", FailsTask=True))).brief

    assert "The task could not start, so it has no log. Fix this error in the job file or on c1." == brief.step


@pytest.mark.parametrize(
    ("path", "listed_at", "first_words"),
    [
        ("nomad/jobs/shop", 110, "Variable nomad/jobs/shop exists, but the task cannot read it."),
        ("nomad/jobs/shop", -10, "Missing: nomad.var.block(nomad/jobs/shop)."),
        ("other", 110, "Missing: nomad.var.block(nomad/jobs/shop)."),
    ],
)
def test_a_variable_that_was_listed_during_the_wait_is_not_called_missing(path, listed_at, first_words):
    variables = RequiredVariables(existing={Variable("default", path)}, listed_at=START + listed_at)
    waits = event("Template", "Missing: nomad.var.block(nomad/jobs/shop@default.global)")

    life = broken(waits, status="pending", until=700, evidence=ClusterEvidence(required_variables=variables))

    assert record_of(life).brief.cause.startswith(first_words)


@pytest.mark.parametrize("kind", ["service", "batch"])
def test_a_sidecar_that_finishes_is_named_as_a_sidecar(kind):
    brief = record_of(broken(*crash(ExitCode=0), tasks=("init", "app"), kind=kind)).brief

    assert "Exit code 0, but the task is a sidecar, so it must keep running (task init)." == brief.cause
    assert "sidecar = false" in brief.step


@pytest.mark.parametrize(
    ("error", "advice"),
    [
        ("tar archive contains too many files: 4097 > 4096", "decompression_file_count_limit on c1"),
        ("zip archive larger than limit: 1000", "decompression_size_limit on c1"),
        ("Checksums did not match for /tmp/archive.", "checksum"),
        ("dial tcp 10.0.0.5:80: i/o timeout", "can reach it"),
    ],
)
def test_only_a_download_that_did_not_arrive_blames_the_way_to_the_source(error, advice):
    message = f'failed to download artifact "https://files.example/a": getter subprocess failed: exit status 1: {error}'

    assert advice in record_of(broken(event("Failed Artifact Download", message, FailsTask=True))).brief.step


@pytest.mark.parametrize(
    ("error", "advice"),
    [
        ("tls: x509: certificate signed by unknown authority", "certificate"),
        ("x509: certificate has expired or is not yet valid", "certificate"),
        ("connection refused", "port and path"),
    ],
)
def test_a_check_that_rejects_the_certificate_does_not_blame_the_port(error, advice):
    assert advice in check_statement("", ["web"], {"web": error}).step
