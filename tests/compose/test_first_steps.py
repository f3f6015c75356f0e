"""What the commands of docs/start/install.md say when a step goes wrong: a slow reload, a missing token, a second start."""

import json
import socket
import threading
from contextlib import closing
from pathlib import Path

import click
import pytest
from click.testing import CliRunner

from alert_rules.notifications.routes import start_delay
from compose.cli import outrider
from compose.commands.deploy import _carry_out
from compose.install.builder import apply, generate
from compose.install.builder.merged import ALERTMANAGER, Merged
from compose.install.deploy.errors import DeployError
from compose.install.deploy.steps import Step
from telemetry.scrape.duration import parse_duration
from tests.compose.check.fakes import Answer, serving
from tests.telemetry.watching.fake_nomad import FakeNomad

DENIED = Answer("Permission denied", 403)


@pytest.fixture(autouse=True)
def _empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for name in ("NOMAD_TOKEN", "NOMAD_ADDR"):
        monkeypatch.delenv(name, raising=False)


def run(command, **environment):
    return CliRunner().invoke(outrider, command.split(), env=environment, catch_exceptions=False)


def write_settings(url, more=""):
    address = url.removeprefix("http://")
    Path("outrider.yaml").write_text(
        f"cluster: demo\nservers: [{{name: s1, address: '{address}'}}]\n"
        f"prometheus: {address}\nalertmanager: {address}\n{more}"
    )


def test_a_reload_outlasts_the_start_delay_and_says_why_it_waits(monkeypatch):
    """This Alertmanager answers only after the wait was announced."""
    assert parse_duration(start_delay(has_serve=False).partition("=")[2]) < apply.RELOAD_SECONDS
    monkeypatch.setattr(apply, "SLOW_SECONDS", 0.0)
    file, said, announced = Path("alertmanager.yml"), [], threading.Event()
    file.write_text("old")
    merged = Merged(program=ALERTMANAGER, theirs=file, text="new", beside={}, sign="new")
    paths = {"/-/reload": lambda _: Answer("", 200 if announced.wait(30) else 500), "/api/v2/status": Answer("new")}

    with serving(paths) as url:
        lines = list(apply.apply(merged, [url], lambda line: (said.append(line), announced.set())))

    assert f"reloaded Alertmanager at {url}" == lines[-1]
    assert "--dispatch.start-delay" in said[0]


@pytest.mark.parametrize(
    ("answer", "state"),
    [
        (Answer("busy", 503), "merged, but Alertmanager may not have loaded the new file"),
        (Answer("failed to reload config", 500), "not changed"),
    ],
)
def test_an_apply_that_stops_names_the_state_of_each_file(answer, state, monkeypatch):
    """Alertmanager comes first, so Prometheus's file is untouched."""
    monkeypatch.setattr(generate, "check", lambda *_, **__: [])
    Path("p.yml").write_text("global: {}\n")
    Path("a.yml").write_text("route: {receiver: ops}\nreceivers:\n- name: ops\n")
    with serving({"/-/reload": answer}) as url:
        write_settings(url)
        done = run("build --apply --merge-prometheus p.yml --merge-alertmanager a.yml")

    *_, first, second, remedy = done.stderr.splitlines()
    assert (f"  a.yml: {state}", "  p.yml: not changed") == (first, second)
    assert (1, True) == (done.exit_code, "run the same command again" in remedy)
    assert "global: {}\n" == Path("p.yml").read_text()


@pytest.fixture
def nomad():
    """An agent that records tokens, named in outrider.yaml together with a token file."""
    with closing(FakeNomad("s1")) as agent:
        Path("token").write_text("saved\n")
        write_settings(agent.target.address, "serve: {token_file: token}\n")
        yield agent


@pytest.mark.parametrize("command", ["check", "top"])
@pytest.mark.parametrize(("given", "sent", "unsent"), [("", "saved", "own"), ("own", "own", "saved")])
def test_the_saved_token_is_used_unless_one_is_given(nomad, command, given, sent, unsent):
    """`configure --create-token` saves it."""
    run(command, NOMAD_ADDR=f"http://{nomad.target.address}", NOMAD_TOKEN=given)

    assert "/v1/agent/members" in nomad.asked_with(sent)
    assert not nomad.asked_with(unsent)


def test_top_keeps_the_saved_token_from_an_agent_that_the_file_does_not_list(nomad):
    """It may belong to another cluster."""
    with closing(FakeNomad("s2")) as other:
        for agent in (nomad, other):
            run(f"top --address http://{agent.target.address}")

        assert (True, False) == (bool(nomad.asked_with("saved")), bool(other.asked_with("saved")))


@pytest.mark.parametrize("command", ["check", "top"])
def test_a_token_file_that_cannot_be_read_is_a_note(nomad, command):
    """The command goes on without it."""
    Path("token").unlink()

    done = run(command, NOMAD_ADDR=f"http://{nomad.target.address}")

    assert "note: The token_file of cluster demo is not used (token: No such file or directory)" in done.stderr
    assert done.stdout


@pytest.mark.parametrize(
    ("command", "needed"),
    [
        ("check", "a token with agent:read"),
        ("top", "a token (in NOMAD_TOKEN) that has the policy from generated/policy.hcl"),
        ("configure", "a token with agent:read and node:read"),
        ("configure --create-token token", "a management token"),
        ("deploy", "a management token"),
    ],
)
@pytest.mark.parametrize(("token", "remedy"), [("", "give"), ("wrong", "the token was refused; use")])
def test_a_403_names_the_token_that_the_command_needs(command, needed, token, remedy):
    """Nomad's answer is the same for a wrong token and for none."""
    paths = {"/v1/agent/self": DENIED, "/v1/agent/members": DENIED, "/v1/status/leader": Answer(json.dumps(""))}
    with serving(paths) as url:
        done = run(command, NOMAD_ADDR=url, NOMAD_TOKEN=token)

    assert f"{remedy} {needed}" in " ".join(done.output.split())


def test_a_second_serve_asks_whether_the_first_is_running():
    """Another port is rarely the remedy."""
    with socket.create_server(("127.0.0.1", 0)) as first:
        address = f"127.0.0.1:{first.getsockname()[1]}"
        write_settings(address)
        done = run(f"serve --listen {address}")

    assert (1, True) == (done.exit_code, "is `outrider serve` already running?" in done.output)


def test_answering_no_to_a_plan_is_not_an_error_message():
    """Only a missing answer gets the advice to add --yes."""
    ran = []
    command = click.command()(lambda: _carry_out([Step("+ job", lambda: ran.append(1))], [], asks=True))

    refused, unanswered = (CliRunner().invoke(command, input=text) for text in ("n\n", ""))

    assert (1, "Cancelled. Nothing was changed.", []) == (refused.exit_code, refused.output.splitlines()[-1], ran)
    assert isinstance(unanswered.exception, DeployError)
    assert "add --yes" in str(unanswered.exception)


@pytest.mark.parametrize("command", ["alert list", "alert defaults"])
def test_the_alerts_are_listed_without_a_settings_file(command):
    done = run(command)

    assert (0, True) == (done.exit_code, "NomadJobDown" in done.stdout)
    assert "the default settings apply" in done.stderr


def test_the_defaults_do_not_replace_a_named_or_a_broken_file():
    assert 1 == run("alert list -f outrider.yaml").exit_code

    Path("outrider.yaml").write_text("cluster: [")

    assert 1 == run("alert list").exit_code


@pytest.mark.parametrize(("namespaces", "option"), [(["shop"], "`--job shop/web`"), ([], "`--job web`")])
def test_a_silence_for_the_name_of_a_job_suggests_the_option(namespaces, option):
    def query(form):
        known = namespaces if 'exported_job="web"' in form["query"][0] else []
        series = [{"metric": {"namespace": namespace}, "value": [0, "1"]} for namespace in known]
        return Answer(json.dumps({"status": "success", "data": {"resultType": "vector", "result": series}}))

    with serving({"/api/v1/query": query}) as url:
        write_settings(url)
        done = run("silence web --for 1h")

    assert (1, True) == (done.exit_code, option in done.stderr)


@pytest.mark.parametrize(
    ("option", "section"), [("alertmanager a.yml", "alertmanager_login"), ("prometheus p.yml", "backend")]
)
def test_an_apply_without_a_login_names_the_setting(option, section, monkeypatch):
    monkeypatch.setattr(generate, "check", lambda *_, **__: [])
    Path("p.yml").write_text("global: {}\n")
    Path("a.yml").write_text("route: {receiver: ops}\nreceivers:\n- name: ops\n")
    with serving({}, login={"Authorization": "Basic right"}) as url:
        write_settings(url)
        done = run(f"build --apply --merge-{option}")

    assert (1, True, False) == (done.exit_code, f"under `{section}`" in done.stderr, "yourself" in done.stderr)
