"""`outrider build --apply` on a running Prometheus and Alertmanager, and what `check` says when they are behind."""

import stat
from contextlib import ExitStack
from functools import partial

import pytest
import requests
from click.testing import CliRunner

from compose.alertmanager_api.api import Alertmanagers
from compose.commands.build import build_command
from compose.commands.check import gathered
from compose.inspection.check.check import looked_at
from compose.inspection.check.outdated import OUTDATED_CHECKS
from compose.install.builder.apply import BACKUP, NotApplied, apply
from compose.install.builder.merged import PROMETHEUS, Merged
from compose.settings.file import load_settings
from telemetry.apis.nomad_api import ApiSettings
from tests.compose.check.fakes import Answer, serving
from tests.harness.monitoring import run_alertmanager, run_prometheus
from tests.harness.ports import free_port
from tests.harness.waiting import wait_until
from tests.tools import find

pytestmark = [pytest.mark.slow, pytest.mark.timeout(300)]

FILES = {
    "prometheus": "# mine\nglobal: {scrape_interval: 1m}\n",
    "alertmanager": "route:\n  receiver: ops  # mine\nreceivers:\n- name: ops\n",
}


@pytest.fixture(scope="module")
def running(tmp_path_factory):
    """The folder with the files of both programs, and their ports. Prometheus has no lifecycle API, as by default."""
    folder, ports = tmp_path_factory.mktemp("apply"), {}
    eager = partial(run_prometheus, flags=["--rules.alert.resend-delay=1s"])
    with ExitStack() as stack:
        for name, run in (("prometheus", eager), ("alertmanager", run_alertmanager)):
            if not find(name):
                pytest.skip(f"there is no {name} here: `make tools` brings it")
            (folder / f"{name}.yml").write_text(FILES[name])
            (folder / f"{name}.yml").chmod(0o640)
            ports[name] = stack.enter_context(run(find(name)[-1].path, folder / f"{name}.yml", folder / name)).port
        yield folder, ports


@pytest.fixture
def server():
    """The address of a Nomad server without metrics."""
    with serving({"/v1/metrics": Answer(headers={"Content-Type": "text/plain"})}) as url:
        yield url.removeprefix("http://")


def test_rules_are_not_loaded_if_no_server_can_be_scraped(running):
    """They would page for a healthy cluster."""
    folder, ports = running
    file, theirs = folder / "outrider.yaml", folder / "prometheus.yml"
    watchers = "".join(f"{name}: 127.0.0.1:{port}\n" for name, port in ports.items())
    file.write_text(
        f"cluster: demo\nscrape_interval: 1s\nservers: [{{name: s1, address: '127.0.0.1:{free_port()}'}}]\n{watchers}"
    )

    done = CliRunner().invoke(build_command, f"-f {file} -o {folder}/out --merge-prometheus {theirs} --apply")

    assert (1, True) == (done.exit_code, "scrapes no Nomad server" in done.output), done.output
    assert FILES["prometheus"] == theirs.read_text()


@pytest.mark.parametrize("name", FILES)
def test_a_missing_mount_is_named(running, tmp_path, name):
    """A hard link in another folder is what a container sees that mounts only this file."""
    (host := tmp_path / "host.yml").hardlink_to(running[0] / f"{name}.yml")
    before = host.read_text()
    merged = Merged(program=name.capitalize(), theirs=host, text='# "outrider.text"', beside={"ours/a": "b"}, sign="")

    with pytest.raises(NotApplied, match=f"{tmp_path}/ours:{running[0]}/ours:ro"):
        list(apply(merged, []))

    assert before == host.read_text()


def test_both_load_the_merge_and_check_notices_later_settings(running, server):
    """A new comment in the settings is no reason to build. The removal leaves nothing, and notifies nobody."""
    folder, ports = running
    file = folder / "outrider.yaml"
    settings = f"cluster: demo\nservers: [{{name: s1, address: '{server}'}}]\n"
    settings += "".join(f"{name}: 127.0.0.1:{port}\n" for name, port in ports.items())
    settings += "receivers: [{name: hook, webhook: {url: 'http://127.0.0.1:1/old'}}]\n"
    file.write_text(settings)
    merges = [f"--merge-{name}={folder}/{name}.yml" for name in ports]

    def outdated(text):
        file.write_text(text)
        facts = gathered(load_settings(file), file, ApiSettings(), (), ())
        return [each.seen for each in looked_at(OUTDATED_CHECKS, facts)[0]]

    done = CliRunner().invoke(build_command, ["-f", str(file), "-o", str(folder / "out"), *merges, "--apply"])

    assert (0, 2) == (done.exit_code, done.output.count("reloaded ")), done.output
    for name, text in FILES.items():
        assert text == (folder / f"{name}.yml{BACKUP}").read_text()
        assert "# mine" in (folder / f"{name}.yml").read_text()
        assert {0o640} == {stat.S_IMODE(path.stat().st_mode) for path in folder.glob(f"{name}.yml*")}
    assert [] == outdated(settings + "# a comment\n")
    assert ["the loaded rules are older than outrider.yaml. Outdated alerts: NomadVersionSkew"] == outdated(
        settings + "rules: {NomadVersionSkew: {enabled: false}}\n"
    )[:1]
    rules, routes = outdated(settings.replace("/old", "/new") + "rules: {NomadCommitSlow: {for: 30m}}\n")
    assert rules.startswith("the loaded rules are older than outrider.yaml. Outdated alerts: NomadCommitSlow")
    assert "the loaded routes and receivers are older than outrider.yaml" == routes

    api = Alertmanagers([f"127.0.0.1:{ports['alertmanager']}"])
    wait_until(api.alerts, 120, "Watchdog arrives")
    done = CliRunner().invoke(build_command, ["-f", str(file), *merges, "--undo"])

    assert 0 == done.exit_code, done.output
    assert FILES == {name: (folder / f"{name}.yml").read_text() for name in FILES}
    assert [file] == list(folder.glob("*outrider*"))
    assert {"suppressed"} == {each["status"]["state"] for each in api.alerts()}
    CliRunner().invoke(build_command, ["-f", str(file), "-o", str(folder / "out"), merges[1], "--apply"])
    # The silence of the inhibitors hides no message, and expires by itself.
    assert [["OutriderInhibitor"]] == [[each.value for each in silence.matchers] for silence in api.silences()]


def test_a_file_that_prometheus_refuses_is_taken_back(running):
    """It would keep Prometheus from starting."""
    folder, ports = running
    file, url = folder / "prometheus.yml", f"http://127.0.0.1:{ports['prometheus']}"
    before = file.read_text()

    with pytest.raises(NotApplied, match="so your old file was restored"):
        list(apply(Merged(program=PROMETHEUS, theirs=file, text="unknown: 1\n", beside={}, sign=""), [url]))

    assert before == file.read_text()
    assert "\nprometheus_config_last_reload_successful 1" in requests.get(f"{url}/metrics").text


@pytest.mark.parametrize(
    ("name", "said"),
    [("prometheus", " yourself, for example with `systemctl reload"), ("alertmanager", "is not using")],
)
def test_a_copy_of_the_file_is_not_reported_as_loaded(running, tmp_path, name, said):
    """No process gets a signal for a file that it does not read."""
    copy = tmp_path / "copy.yml"
    copy.write_text(FILES[name])
    merged = Merged(program=name.capitalize(), theirs=copy, text=FILES[name], beside={}, sign="only in the copy")

    with pytest.raises(NotApplied, match=said):
        list(apply(merged, [f"http://127.0.0.1:{running[1][name]}"]))
