"""The first task of the job."""

import base64
import http.server
import json
import socket
import socketserver
import stat
import tempfile
import threading
from contextlib import contextmanager
from pathlib import Path

import pytest

from compose.install.builder import carried
from compose.install.builder.generate import artefacts
from compose.install.deploy import catching_up, deployment, guard
from compose.install.deploy.errors import DeployError
from compose.install.deploy.prepare import Task, Wanted, configuration, files_of, prepare
from compose.install.deploy.reloading import Follower
from compose.settings.deploy import DeploySettings
from compose.settings.file import parse_settings
from compose.settings.yaml_loader import load_values
from telemetry.apis import job_login
from tests.compose.check.fakes import Answer, serving
from tests.compose.deploy.test_plan import waiting
from tests.compose.deploy.world import SETTINGS
from tests.tools import find


@pytest.fixture
def folder():
    """An allocation of the job with `serve` alone; its path is short enough for a socket."""
    with tempfile.TemporaryDirectory(dir="/tmp") as name:
        for each in ("alloc", "local", "secrets", "data/secrets/earlier"):
            Path(name, each).mkdir(parents=True)
        Path(name, "local/outrider.yaml").write_text(SETTINGS)
        Path(name, "secrets/variables").write_text("\n")
        Path(name, "secrets/nomad_token").write_text("jwt")
        yield Path(name)


def run(folder, *items):
    prepare(task_in(folder), folder / "data", items)


def task_in(folder, **more):
    places = {"NOMAD_ALLOC_DIR": "alloc", "NOMAD_TASK_DIR": "local", "NOMAD_SECRETS_DIR": "secrets"}
    names = {"NOMAD_ALLOC_ID": "now", "NOMAD_JOB_ID": "j", "NOMAD_NAMESPACE": "ops"}
    return Task({name: str(folder / each) for name, each in places.items()} | names | more)


@contextmanager
def task_api(folder, variables, status=200):
    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            items = variables.get(self.path.removeprefix("/v1/var/").removesuffix("?namespace=ops"))
            self.send_response(403 if self.headers["X-Nomad-Token"] != "jwt" else status if items else 404)
            self.end_headers()
            self.wfile.write(json.dumps({"Items": items}).encode())

        def log_message(self, *_):
            pass

    with socketserver.UnixStreamServer(str(folder / "secrets/api.sock"), Handler) as server:
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        try:
            yield
        finally:
            server.shutdown()
            thread.join()


def test_secrets_are_read_once_and_kept_from_other_users(folder):
    """The operator's item wins, and a second run needs no server."""
    with task_api(
        folder, {"nomad/jobs/j/monitoring/prepare": {"a": "old", "b": "2"}, "nomad/jobs/j": {"a": "new\r\n"}}
    ):
        run(folder, "a", "b")

    run(folder, "a", "b")

    assert ["new", "2"] == [(folder / "alloc/secrets" / name).read_text() for name in "ab"]
    assert 0o600 == stat.S_IMODE((folder / "alloc/secrets/a").stat().st_mode)
    assert ["now"] == [each.name for each in (folder / "data/secrets").iterdir()]


def test_our_agent_renders_the_items(folder):
    """It has no Task API."""
    (folder / "secrets/variables").write_text("items\n\nYQ== b25lCnR3bw==\n")

    run(folder, "a")

    assert "one\ntwo" == (folder / "alloc/secrets/a").read_text()


@pytest.mark.parametrize(
    ("status", "said"),
    [(200, "nomad/jobs/j is missing these items: b"), (500, "cannot read the Nomad variable .*: status 500")],
)
def test_no_task_starts_without_its_secrets(folder, status, said):
    """Alertmanager would run and never notify."""
    with task_api(folder, {"nomad/jobs/j": {"a": "1"}}, status), pytest.raises(DeployError, match=said):
        run(folder, "a", "b")

    assert not (folder / "alloc/secrets").exists()


def test_the_job_loads_what_check_expects():
    """`check` compares the loaded files with outrider.yaml, which names the secrets as they are on the operator's machine."""
    settings = parse_settings(SETTINGS + "discovery: http\n")
    addresses = {"serve": "h:1", "prometheus": "h:2", "alertmanager": "h:3", "grafana": "h:4"}
    outside = artefacts(parse_settings(deployment.with_addresses(settings, addresses)))

    inside = configuration(carried.for_monitoring(settings).text, addresses)

    assert outside["rules/nomad.yml"] == inside["rules/nomad.yml"]
    assert (
        outside["alertmanager.yml"].replace("/secret/slack-url", "/alloc/secrets/slack_url")
        == inside["alertmanager.yml"]
    )
    assert outside["prometheus.yml"].replace("/tls/ca.pem", "/alloc/secrets/ca_pem") == inside["prometheus.yml"]
    assert "path: /alloc/config/dashboards\n" in inside["provisioning/dashboards/outrider.yml"]
    assert "dashboards/outrider-cluster.json" in inside
    held = catching_up.holding(inside["prometheus.yml"])
    assert ["alert_relabel_configs", "alertmanagers"] == list(load_values(held)["alerting"])
    assert inside["prometheus.yml"] == catching_up.sending(held)


def test_only_an_update_that_works_stays(folder):
    """One for another revision, a wrong one, a refused one and the loss of the servers leave the files as they are."""
    items, metrics = {"a": "1"}, Answer()
    with serving({"/metrics": metrics}) as url, task_api(folder, {"nomad/jobs/j": items}):
        task = task_in(
            folder, REVISION="r1", NOMAD_IP_alertmanager="127.0.0.1", NOMAD_PORT_alertmanager=url.rpartition(":")[2]
        )
        follower = Follower(task, folder / "data", ["a"], waiting())
        for revision, name, works in (("r1", "good", 1), ("r1", "[", 1), ("r1", "refused", 0)):
            metrics.body = f"a_config_last_reload_successful {works}\na_config_last_reload_success_timestamp_seconds {1e12 if works else -1}"
            update = carried.Update(revision, name, SETTINGS.replace("prod", name), ["a"])
            items |= {"a": name, carried.UPDATE_ITEM: str(update)}
            follower.look()
    follower.look()

    assert "cluster: good" in (task.config / "outrider.yaml").read_text()
    assert "good" == (folder / "alloc/secrets/a").read_text()
    assert None is carried.update_in(items, "r")


def test_serve_shows_jobs_only_with_the_password(folder, monkeypatch):
    """Runbooks stay open, because pages link to them."""
    assert job_login.admits("/metrics", "")
    monkeypatch.setenv(job_login.FILE_VARIABLE, str(folder / "secrets/nomad_token"))

    assert [False, False, True] == [
        job_login.admits("/metrics", each) for each in ("", "Basic é", "Basic b3V0cmlkZXI6and0")
    ]
    assert job_login.admits("/runbooks/", "")


def test_grafana_signs_in_with_a_password_that_has_a_dollar_sign(folder):
    """Grafana expands variables in the text that it reads from a file."""
    places = {"IP": "127.0.0.1", "PORT": "1"}
    env = {f"NOMAD_{key}_{name}": places[key] for key in places for name in ("prometheus", "alertmanager", "serve")}
    found = Wanted("", SETTINGS + "deploy: {password_file: pw}\n", {"pw": "a$HOME$$"})
    task = task_in(folder, **env)
    files = {each.path: each.content for each in files_of(task, found, Path(carried.SECRETS))}

    [source] = load_values(files[task.config / "provisioning/datasources/outrider.yml"])["datasources"]
    header = files[Path(source["secureJsonData"]["httpHeaderValue1"].removeprefix("$__file{").removesuffix("}"))]
    assert "Authorization" == source["jsonData"]["httpHeaderName1"]
    assert b"outrider:a$HOME$$" == base64.b64decode(header.removeprefix("Basic "))


def test_a_new_password_changes_prometheus_yml():
    """Otherwise Prometheus keeps scraping with the old one, and no job pages."""
    (old, _), (new, files) = (guard.versioned("password_file: /alloc/secrets/p", {"p": each}, "a") for each in "12")

    assert old != new
    assert {Path(new).name: "2"} == files


def test_a_returned_copy_holds_its_alerts_only_while_it_is_behind_and_the_other_runs():
    """Its last judgement is from second 50."""
    body = {"status": "success", "data": {"resultType": "scalar", "result": [0, "50"]}}
    deploy = DeploySettings(addresses=("127.0.0.1", "127.0.0.2"))
    with serving({"/api/v1/query": Answer(json.dumps(body))}) as url:
        own = {"prometheus": url.removeprefix("http://")}
        with socket.create_server(("127.0.0.2", int(url.rpartition(":")[2]))):
            assert [True, False, False] == [
                catching_up.is_behind(deploy, own, *times) for times in ((60, 70), (40, 70), (60, 999))
            ]
        assert not catching_up.is_behind(deploy, own, 60, 70)


@pytest.mark.slow
def test_a_new_copy_sends_alerts_once_the_other_one_stops(folder):
    """Also if its first task has crashed meanwhile. Prometheus must accept the file that holds them back."""
    (folder / "local/outrider.yaml").write_text(SETTINGS + "deploy: {addresses: [127.0.0.1, 127.0.0.2]}\n")
    with socket.create_server(("127.0.0.2", 0)) as other:
        place = {"IP": "127.0.0.1", "PORT": str(other.getsockname()[1])}
        task = task_in(
            folder,
            **{
                f"NOMAD_{key}_{name}": text
                for key, text in place.items()
                for name in ("serve", "prometheus", "alertmanager")
            },
        )
        prepare(task, folder / "data", [])
    file, stamp = task.config / "prometheus.yml", (task.config / "reload").read_text()
    assert "alert_relabel_configs" in file.read_text()
    assert not any(each.run("check", "config", "--syntax-only", str(file)).returncode for each in find("promtool"))

    Follower(task, folder / "data", ["needs_a_server"], waiting()).look()

    assert "alert_relabel_configs" not in file.read_text()
    assert stamp != (task.config / "reload").read_text()
