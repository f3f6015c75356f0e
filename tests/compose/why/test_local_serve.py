"""The commands find a `serve` on this machine, guard the token, and accept the short file of `serve --notify`."""

import socket
from contextlib import closing
from dataclasses import replace

import pytest
from click.testing import CliRunner

from compose.commands.report import report_command
from compose.commands.why import why_command
from compose.inspection.consul import consul_of
from compose.locating import local_serve
from compose.locating.identity import Agents, Match
from compose.locating.locate import locate
from compose.locating.request import NotLocated, Request
from compose.settings.file import load_settings
from compose.settings.yaml_reader import SettingsError
from telemetry.apis.nomad_api import ApiSettings
from tests.compose.why.test_report import serving
from tests.harness.ports import free_ports
from tests.telemetry.watching.fake_nomad import FakeNomad

__all__ = ["serving"]

SHORT = "jobs:\n  - {job: importer, down_after: 5m}\n"


@pytest.fixture
def local(serving, monkeypatch):
    """`serving` has the default port, and `local.tokens` are those that it has received."""
    monkeypatch.setattr(local_serve, "DEFAULT_PORT", serving.server.server_address[1])
    serving.nomad.answers["/v1/status/peers"] = 200, b'["10.0.0.1:4647"]'
    serving.tokens, serving.paths = set(), set()
    respond = serving.server.respond

    def recorded(request):
        serving.tokens.add(request.headers.get("X-Nomad-Token", ""))
        serving.paths.add((request.path, request.query.get("alerts") or request.query.get("job")))
        return respond(request)

    serving.server.respond = recorded
    return serving


def run(command, nomad_url, *words, caller="mine"):
    environment = {"NOMAD_ADDR": nomad_url, "NOMAD_TOKEN": caller, "OUTRIDER_HISTORY": None}
    return CliRunner().invoke(command, words, env=environment, catch_exceptions=False)


def change_sockets(monkeypatch, **fields):
    real = local_serve.listening_sockets
    monkeypatch.setattr(local_serve, "listening_sockets", lambda port: [replace(one, **fields) for one in real(port)])


def test_report_and_why_read_the_local_serve(local):
    assert "prod/web" in run(report_command, local.nomad.url).stdout

    run(why_command, local.nomad.url, "-cluster", "c", "-address", local.nomad.url)
    run(why_command, local.nomad.url, "-namespace", "prod", "web")

    assert {("/history", "open"), ("/history", "web")} <= local.paths
    assert "mine" in local.tokens


@pytest.mark.parametrize("fields", [{"user_id": 61_184}, {"inode": "1"}], ids=["another user", "a tunnel"])
def test_a_socket_of_another_program_gets_no_token(local, monkeypatch, fields):
    change_sockets(monkeypatch, **fields)

    assert f"add `--history {local.url}`" in run(report_command, local.nomad.url).stderr
    assert f"--history {local.url}" in " ".join(run(why_command, local.nomad.url, "web").output.split())
    assert "prod/web" in run(report_command, local.nomad.url, caller="").stdout
    assert {""} == local.tokens


def test_the_serve_of_another_cluster_is_not_used(local):
    with closing(FakeNomad("other", leads=True)) as other:
        other.answers["/v1/status/peers"] = 200, b'["10.9.9.9:4647"]'

        assert "no `outrider serve` for this cluster" in run(report_command, other.url).stderr
        run(why_command, other.url, "web")

    assert ({""}, {("/history", None)}) == (local.tokens, local.paths)


def test_a_token_of_an_unknown_cluster_is_not_sent(local):
    [unused] = free_ports(1)

    assert "has not sent your token" in run(report_command, f"http://127.0.0.1:{unused}").stderr
    assert {""} == local.tokens


def test_without_a_fingerprint_the_address_of_a_server_identifies_the_cluster(local):
    local.nomad.answers["/v1/status/peers"] = 500, b"No cluster leader"

    assert Match.SAME is local_serve.find_local_serve([Agents([ApiSettings(address=local.nomad.url)])]).match


def test_without_a_listener_nothing_is_asked():
    with closing(FakeNomad("s1")) as nomad:
        assert local_serve.find_local_serve([Agents([ApiSettings(address=nomad.url)])], *free_ports(1)) is None
        assert not nomad.paths()


def test_another_listening_address_is_found(monkeypatch):
    with socket.create_server(("127.0.0.7", 0)) as listener:
        port = listener.getsockname()[1]
        monkeypatch.setattr(local_serve, "DEFAULT_PORT", port)

        assert f"http://127.0.0.7:{port}" == local_serve.local_serve()


@pytest.mark.parametrize("text", [SHORT, "", "cluster: home\nserve: {url: 'http://127.0.0.1:1', address: 'ADDRESS'}\n"])
@pytest.mark.parametrize("words", [(), ("-f", "outrider.yaml")])
def test_report_accepts_a_short_file(local, text, words):
    (local.folder / "outrider.yaml").write_text(text.replace("ADDRESS", local.url.removeprefix("http://")))

    done = run(report_command, local.nomad.url, *words)

    assert (0, "") == (done.exit_code, done.stderr)


def test_the_address_in_a_short_file_gets_the_token_only_with_f(local):
    (local.folder / "outrider.yaml").write_text(
        f"serve: {{url: '{local.url}', address: '127.0.0.1:{free_ports(1)[0]}'}}"
    )

    assert "add `-f outrider.yaml`" in run(report_command, local.nomad.url).stderr
    assert not local.tokens
    assert "prod/web" in run(report_command, local.nomad.url, "-f", "outrider.yaml").stdout


def test_a_short_file_means_the_shells_cluster_and_gives_its_consul(local, monkeypatch):
    monkeypatch.setenv("NOMAD_ADDR", local.nomad.url)
    file = local.folder / "short.yaml"
    file.write_text("consul_checks: {server: '127.0.0.1:8501'}\n")

    found = locate(Request(file=file))

    assert ([local.nomad.url], ()) == (list(found.agents), found.notes)
    assert "127.0.0.1:8501" == consul_of(found).server
    with pytest.raises(NotLocated, match="leave out --cluster"):
        locate(Request(file=file, cluster="staging"))


def test_a_mistake_in_a_short_file_is_named(tmp_path):
    (tmp_path / "short.yaml").write_text(f"{SHORT}rulez: {{}}\n")

    with pytest.raises(NotLocated, match=r"short\.yaml:3: rulez is not a known setting"):
        locate(Request(file=tmp_path / "short.yaml"))


def test_the_other_commands_ask_for_the_full_installation(tmp_path):
    (tmp_path / "short.yaml").write_text(SHORT)

    with pytest.raises(SettingsError, match="this command needs the full installation"):
        load_settings(tmp_path / "short.yaml")
