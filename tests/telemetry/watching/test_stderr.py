"""Messages quote a task's stderr only if the operator lets them, and then only its error."""

import random
import string
from contextlib import nullcontext
from pathlib import Path
from types import SimpleNamespace

import msgspec
import pytest
from msgspec.structs import replace

from compose.install.builder.serve_files import policy_text
from compose.settings.file import parse_settings
from telemetry.alerting.evidence import ClusterEvidence
from telemetry.apis.nomad_api import ApiError
from telemetry.jobs.owner import Default, problems
from telemetry.nomad import job_bodies as bodies
from telemetry.nomad.stderr_lines import TAIL_BYTES, stderr_line
from telemetry.watching.polling import stderr_reader
from telemetry.watching.polling.forwarding import Forwarding
from tests.telemetry.watching.batch_life import moment, nanoseconds
from tests.telemetry.watching.busy_batches import Batches
from tests.telemetry.watching.workload_life import START, Life

TAILS = [block.split("\n", 1) for block in Path(__file__).with_name("stderr_tails.txt").read_text().split("=== ")[1:]]
ON = (Default(settings={"quote_stderr": "on"}),)
HARMLESS = "could not load the optional theme\n"
LEAKS = (
    "Error: cannot connect to postgres://shop:{}@db:5432/shop",
    "fatal: login failed, password: {}",
    "ValueError: invalid literal for int() with base 10: '{}'",
    "error: request failed with Authorization: Bearer {}",
    '{{"level": "error", "msg": "login failed", "token": "{}"}}',
    'level=error msg="login failed for {}" err="denied"',
    "+ export API_KEY={}",
    "panic: bad key {}",
    "error: -----BEGIN PRIVATE KEY-----\n{}",
    "{}",
)
LABELS = (
    "password", "Passwort", "DB_PASSWORD", "PGPASSWORD", "DB_PASS", "pwd", "passphrase", "secret", "clientSecret", "token",
    "X-Auth-Token", "api key", "apiKey", "APIKEY", "credentials", "PIN", "Bearer", "db.password",
)  # fmt: skip
AFTER_LABEL = (
    " ",
    ": ",
    "=",
    " is ",
    " for admin: ",
    ": no ",
    " was not ",
    ": invalid ",
    ": 12: ",
    "\N{LINE SEPARATOR}",
    ":\r",
)
AROUND_LABEL = (
    "{}",
    "wrong {} rejected",
    "ERROR login failed: {}: Permission denied",
    "2027-01-04 08:00:00 FATAL {}",
    'level=error msg="bad {}"',
)
SECRET_WORDS = ("correct", "horse", "battery", "staple", "sunshine", "jose", "monkey", "dragon", "welcome")


class Reading:
    """A reader whose Nomad has one *tail* for every task. It may be a function of the time."""

    def __init__(self, monkeypatch, workload, defaults, tail):
        self.requests, self.now, self.evidence = 0, 0.0, ClusterEvidence()

        def stderr_of(*_):
            self.requests += 1
            if isinstance(tail, Exception):
                raise tail
            return tail(self.now) if callable(tail) else tail

        monkeypatch.setattr(stderr_reader, "stderr_of", stderr_of)
        monkeypatch.setattr(stderr_reader, "NomadApi", nullcontext)
        monkeypatch.setattr(stderr_reader, "answering_server", lambda *_: SimpleNamespace(name="s1"))
        clock = SimpleNamespace(monotonic=lambda: self.now, wall=lambda: START + self.now)
        self._workload = workload
        self._reader = stderr_reader.StderrReader(
            SimpleNamespace(job_defaults=defaults, api_of=lambda *_: None, timeout_seconds=1),
            SimpleNamespace(
                region_state=SimpleNamespace(workload=workload, evidence=self.evidence),
                clock=clock,
                forwarding=Forwarding(clock),
            ),
        )

    def run(self, first, last):
        for self.now in range(first, last):
            self._workload.evaluate(START + self.now, evidence=self.evidence)
            self._reader.step()
        return self._workload.alert_store.records()


def page(monkeypatch, tail, defaults=ON, meta=None):
    life = Life(defaults=defaults)
    life.job(meta=meta)
    life.allocation(1, "running")
    reading = Reading(monkeypatch, life.workload, defaults, tail)
    reading.run(1, 40)
    life.allocation(40, "failed", failed=(40,))
    [record] = reading.run(40, 72)
    return record, reading.requests


@pytest.mark.parametrize(("line", "tail"), TAILS, ids=[line for line, _ in TAILS])
def test_the_error_of_a_real_trace_is_chosen(line, tail):
    noise = "2027-01-04 08:00:00 ERROR retry failed\n" + "2027-01-04 08:00:01 INFO request served\n" * 400

    assert line == stderr_line(tail) == stderr_line((noise + tail)[-TAIL_BYTES:])


@pytest.mark.parametrize(
    ("tail", "line"),
    [
        ("", ""),
        ("ERROR an old fault\n" + "INFO request served\n" * 30, ""),
        ("Error: no database\nINFO shutting down\n", "Error: no database"),
        ("the disk is gone\n", "the disk is gone"),
        ("\x1b[31mFATAL:  password authentication failed\x1b[0m\r\n", "password authentication failed"),
        ('{"level":"error","msg":"cannot connect","error":"timeout"}', "cannot connect: timeout"),
        ('level=error msg="cannot open the storage" err="locked"', "cannot open the storage: locked"),
        ('{"a":' * 900, ""),
        ("bash: ./run.sh: No such file or directory\n", "bash: …: No such file or directory"),
        ("cat: /etc/shop.conf: Permission denied\n", "cat: …: Permission denied"),
        ("listen EADDRINUSE: address already in use :::8080\n", "listen EADDRINUSE: address already in use port 8080"),
        (
            "tar: /srv/up: Cannot stat: No such file or directory\ntar: Exiting with failure status due to previous errors\n",
            "tar: Cannot stat: No such file or directory",
        ),
        ("open: Permission denied\nError: the schema is invalid\n", "Error: the schema is invalid"),
        ("urllib.error.URLError: <urlopen error [Errno 111] Connection refused>\n", "URLError: connection refused"),
        ("Ошибка подключения к базе db7\n", "Ошибка подключения к базе …"),
        ("错误\N{FULLWIDTH COLON}无法连接数据库\n", "错误: 无法连接数据库"),
        ("Неверный пароль: лошадь батарея\n", "Неверный пароль …"),
        ("Нет доступа для «лошадь батарея» и лЖиЗнь и жизнь7\n", "Нет доступа для … и … и …"),
        ("错误的密码是马电池\n", "错误的密码 …"),
        ("login failed, password: лошадь\n", "login failed, password …"),
        ("wrong password for admin: CorrectHorseBattery\n", "wrong password …"),
        ("password: no way jose\n", "password …"),
        ("DB_PASSWORD sunshine rejected\n", "DB_PASSWORD …"),
        ("KeyError: 'DB_PASSWORD'\n", "KeyError: DB_PASSWORD"),
        ("Error: SECRET_KEY is not set for sunshine\n", "Error: SECRET_KEY is not set …"),
        ("cannot read the token in /run/a: Permission denied\n", "cannot read the token …: permission denied"),
        ("Error: no keyboard has passed the mapping\n", "Error: no keyboard has passed the mapping"),
        ("copying 10%\rError: the disk is gone\n", "Error: the disk is gone"),
        ("listen: address already in use port 8080 hunter\n", "listen: address already in use"),
    ],
)
def test_a_log_without_a_trace_gives_its_error_line(tail, line):
    assert line == stderr_line(tail)


def test_a_page_begins_with_the_error_and_needs_one_request_after_its_marks(monkeypatch):
    record, requests = page(monkeypatch, lambda now: "KeyError: 'DATABASE_URL'\n" * (now >= 40))

    assert ("KeyError: DATABASE_URL. Exit code 1.", 3) == (record.brief.cause, requests)
    assert not record.brief.has_only_exit_code


@pytest.mark.parametrize("noise", ["", "INFO started\n" * 2_000], ids=["short", "long"])
@pytest.mark.parametrize(
    ("at_exit", "cause"),
    [
        ("", "Exit code 1."),
        ("the index is corrupt\n", "The index is corrupt. Exit code 1."),
        (HARMLESS, "Could not load the optional theme. Exit code 1."),
    ],
)
def test_only_a_line_from_shortly_before_the_exit_is_quoted(monkeypatch, noise, at_exit, cause):
    record, _ = page(monkeypatch, lambda now: (noise + HARMLESS + at_exit * (now >= 40))[-TAIL_BYTES:])

    assert cause == record.brief.cause


def test_a_long_batch_run_has_its_error(monkeypatch):
    cluster = Batches(ON)
    cluster.submit("backup")
    state = bodies.TaskState("running", StartedAt=moment(0))
    running = bodies.Allocation("a", "ci", "backup", "g", "g[0]", "running", "run", CreateTime=nanoseconds(0))
    cluster.workload.take([replace(running, TaskStates={"main": state})], START)
    reading = Reading(monkeypatch, cluster.workload, ON, lambda now: HARMLESS + "the disk is gone\n" * (now >= 600))
    reading.run(1, 600)
    assert reading.requests <= 30

    events = [
        bodies.TaskEvent("Terminated", nanoseconds(600), ExitCode=1),
        bodies.TaskEvent("Not Restarting", nanoseconds(600), RestartReason="Policy allows no restarts"),
    ]
    ended = {"ClientStatus": "failed", "ModifyIndex": 9, "ModifyTime": nanoseconds(600)}
    state = bodies.TaskState("dead", StartedAt=moment(0), FinishedAt=moment(600), Events=events)
    cluster.workload.take([replace(running, TaskStates={"main": state}, **ended)], START + 600)
    [record] = reading.run(600, 620)
    assert "The disk is gone. Exit code 1." == record.brief.cause


def test_a_cut_first_line_is_never_quoted_although_the_log_is_not_ascii():
    tail = "correct horse battery\n" + " é" * ((TAIL_BYTES - 22) // 3)

    assert "" == stderr_line(tail)


def test_a_key_that_began_before_the_recent_part_stays_hidden():
    earlier = "-----BEGIN PRIVATE KEY-----\n"

    assert "" == stderr_line(f"{earlier}horse battery\n", start=len(earlier))


def test_a_failed_run_of_a_family_has_its_error(monkeypatch):
    cluster = Batches(ON)
    cluster.run("build-101", code=2, seconds=2)
    [record] = Reading(monkeypatch, cluster.workload, ON, "make: no rule found\n").run(3, 20)

    assert "Make: no rule found. Exit code 2." == record.brief.cause == record.evidence.cause


@pytest.mark.parametrize(("status", "problem"), [(403, "lacks read-logs"), (500, "cannot be read")])
def test_a_log_that_cannot_be_read_delays_no_page_and_is_mentioned(monkeypatch, status, problem):
    record, _ = page(monkeypatch, ApiError(status, "Permission denied" * (status == 403)))

    assert START + 70 == record.opened_at
    assert problem in record.brief.cause


@pytest.mark.parametrize(
    ("defaults", "meta"),
    [((), None), ((), {"outrider_quote_stderr": "on"}), (ON, {"outrider_quote_stderr": "off"})],
    ids=["default", "a job cannot turn it on", "a job can turn it off"],
)
def test_no_log_is_read_and_no_secret_is_sent_unless_the_operator_allows_it(monkeypatch, defaults, meta):
    dice = random.Random(1)
    for leak in LEAKS:
        secret = "".join(dice.choices(string.ascii_lowercase, k=8))
        record, requests = page(monkeypatch, leak.format(secret), defaults, meta)

        assert (0, "Exit code 1.", True) == (requests, record.brief.cause, record.brief.has_only_exit_code)
        assert secret.encode() not in msgspec.json.encode(record)


def test_the_filter_removes_generated_secrets():
    dice = random.Random(2)
    for _ in range(2_000):
        letters = dice.choice((string.ascii_letters + string.digits + "+/=_-", string.hexdigits))
        secret = "".join(dice.choices(letters, k=dice.randint(16, 48)))
        line = stderr_line(dice.choice(LEAKS).format(secret))

        assert not any(secret[start : start + 8] in line for start in range(len(secret) - 8)), secret


def test_the_filter_removes_secrets_that_are_made_of_words():
    dice = random.Random(3)
    for _ in range(3_000):
        words = dice.sample(SECRET_WORDS, dice.randint(1, 3))
        secret = dice.choice((" ".join(words), "-".join(words), "_".join(words), "".join(map(str.title, words))))
        line = dice.choice(AROUND_LABEL).format(f"{dice.choice(LABELS)}{dice.choice(AFTER_LABEL)}{secret}")

        quoted = stderr_line(line).lower()

        assert not any(word in quoted for word in words), (line, quoted)


@pytest.mark.parametrize("letter", ["é", "\x85", "\N{LINE SEPARATOR}", "\f"])
def test_the_end_of_a_cut_first_line_is_not_quoted_with_one_unusual_letter(letter):
    log = f"password: {'x' * TAIL_BYTES} {letter}correct horse battery\n".encode()

    assert "" == stderr_line(log[-TAIL_BYTES:].decode())


def test_the_setting_gives_the_policy_its_right_and_a_job_is_told_that_it_cannot_set_it():
    text = "cluster: c\nservers: [{name: s, address: 's:1'}]\nserve: {address: '127.0.0.1:4650'}\n"

    assert "read-logs" not in policy_text(parse_settings(text).serve)
    assert "read-logs" in policy_text(parse_settings(text + "jobs: [{quote_stderr: on}]").serve)
    assert "only outrider.yaml" in problems({"outrider_quote_stderr": "on"})[0]
