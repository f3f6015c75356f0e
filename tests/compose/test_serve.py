"""`outrider serve`: its settings, the files that are built for it, and the process against servers on loopback."""

import json
import os
import re
import shlex
import shutil
import signal
import subprocess
import threading
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path

import pytest
import requests
import yaml
from click.testing import CliRunner

from alert_rules.rule_set import rule_set
from compose.commands.serve import serve_command
from compose.install.builder.serve_files import POLICY_FILE, UNIT_FILE, build_warnings, serve_files
from compose.lab.local.settings import default_agent_command
from compose.serve.http.server import ServePort
from compose.serve.running.plan import Options, read_plan
from compose.serve.running.service import WatchedRegions
from compose.serve.storage.state import default_folder
from compose.settings.file import parse_settings
from compose.settings.yaml_reader import SettingsError
from telemetry.alerting.records import AlertRecord, CauseDetails
from telemetry.apis.nomad_api import ApiSettings
from telemetry.catalogue.exporter import PEER_UNREACHABLE
from telemetry.scrape.configuration import scrape_configs
from telemetry.shared.clock import SystemClock
from telemetry.watching.polling.peers import FAILURES_MAX, PeerReader, with_peers
from telemetry.watching.polling.readers import Reading
from telemetry.watching.region_state import RegionState
from telemetry.watching.state.journal import Journal
from tests.harness.waiting import wait_until
from tests.telemetry.scrape.recorded_nomad import RecordedNomad, member, stub

ONE = 'cluster: c\nservers: [{name: s1, address: "10.0.0.1:4646"}]\n'
TWO = """
cluster: c
discovery: http
serve: {}
regions:
  - {name: east, servers: [{name: e1, address: "EAST"}]}
  - {name: west, servers: [{name: w1, address: "WEST"}]}
"""


def test_every_region_is_scraped_and_listed_by_each_process():
    """Two processes are two targets in each region, and two sources of its agents."""
    text = TWO.replace("EAST", "e:1").replace("WEST", "w:1").replace("{}", '{address: ["a:4650", "b:4650"]}')

    jobs = {job["job_name"]: job for job in scrape_configs(parse_settings(text).description)}

    assert [("serve-1", "a:4650", "west"), ("serve-2", "b:4650", "west")] == [
        (group["labels"]["instance"], *group["targets"], group["labels"]["__param_region"])
        for group in jobs["outrider-exporter-c-west"]["static_configs"]
    ]
    assert [f"http://{host}:4650/targets?cluster=c&region=east&role=client" for host in "ab"] == [
        each["url"] for each in jobs["nomad-client-c-east"]["http_sd_configs"]
    ]


def test_a_separate_discovery_still_applies():
    text = f'{ONE}serve: {{}}\ndiscovery: http\nhttp: {{url: "http://127.0.0.1:4651/targets"}}\n'

    [region] = parse_settings(text).description.regions

    assert "http://127.0.0.1:4651/targets" == region.lookup.url


@pytest.mark.parametrize(
    ("text", "targets"),
    [
        ("", ["127.0.0.1:4651"]),
        ("http: {url: 'http://d:1/targets', scrape: true}", ["d:1"]),
        ("http: {url: 'http://d:1/targets'}", []),
        ("serve: {}", []),
    ],
)
def test_a_discovery_that_runs_alone_is_scraped(text, targets):
    """Its series are how an alert learns of a revoked token. An operator's own endpoint has none."""
    jobs = scrape_configs(parse_settings(f"{ONE}discovery: http\n{text}").description)

    groups = [group for job in jobs for group in job.get("static_configs", ())]
    assert targets == [group["targets"][0] for group in groups if group["labels"].get("role") == "discovery"]


def test_runbook_links_point_to_serve_with_the_labels_of_the_alert():
    """The link has our names for the labels. The alert about a dead `serve` does not link to it."""
    rules = parse_settings(ONE + "serve: {url: 'https://o.example/x/'}\nlabels: {cluster: env, region: ''}\n").rules

    def link(alert):
        return rule_set(rules).alert(alert).document(rules.links, rules.dialect)["annotations"]["runbook_url"]

    query = "cluster={{ $labels.env | urlquery }}&instance={{ $labels.instance | urlquery }}"
    assert f"https://o.example/x/runbooks/NomadClientDown.md?{query}" == link("NomadClientDown")
    assert "runbooks/OutriderExporterDown.md" == link("OutriderExporterDown")


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("serve: {address: 'http://a:4650'}", "serve.address is 'http://a:4650'; write host:port, \"a:4650\""),
        ("serve: {address: '0.0.0.0:4650'}", "write an address at which Prometheus can reach `outrider serve`"),
        ("serve: {address: ['a:1', 'a:1']}", "list each address only once"),
        ("serve: {address: []}", "is empty; list at least one address"),
        ("serve: {url: 'a:4650'}", "serve.url is 'a:4650'; write a URL"),
        ("serve: {url: 'https://me:secret@a'}", "serve.url is 'a'; write a URL without a password"),
        ("serve: {url: 'https://a/{{.}}'}", "write a URL"),
        ("serve: {token: secret}", "put the secret into a file"),
        ("serve: {adress: 'a:1'}", "did you mean 'address'"),
    ],
)
def test_a_wrong_setting_is_one_error(text, message):
    """It names the line, the value and the remedy."""
    with pytest.raises(SettingsError, match=rf"outrider\.yaml:3: .*{re.escape(message)}"):
        parse_settings(ONE + text)


@pytest.mark.parametrize(
    ("environment", "folder"),
    [
        ({"STATE_DIRECTORY": "/var/lib/a:/var/lib/b", "HOME": "/h"}, "/var/lib/a"),
        ({"NOMAD_ALLOC_DIR": "/alloc", "HOME": "/h"}, "/alloc/data/outrider"),
        ({"XDG_STATE_HOME": "/x", "HOME": "/h"}, "/x/outrider/4650"),
        ({"HOME": "/h"}, "/h/.local/state/outrider/4650"),
    ],
)
def test_the_state_folder_has_a_default(environment, folder):
    """It is that of systemd or Nomad, else one for each port in the user's home."""
    assert Path(folder) == default_folder(environment, 4650)


@pytest.mark.parametrize(("mode", "is_warned"), [(0o600, True), (0o644, False)])
def test_build_warns_of_a_token_file_that_prometheus_cannot_read(tmp_path, mode, is_warned):
    """Prometheus has a user of its own, and fails every scrape if it cannot read the file."""
    token = tmp_path / "token"
    token.write_text("secret")
    token.chmod(mode)

    warnings = "".join(build_warnings(parse_settings(f"{ONE}scrape: {{token_file: {token}}}")))

    assert is_warned == (f"Prometheus probably cannot read {token}: it has mode 0600" in warnings)


class Running:
    """The service and its server in this process, for the two regions of `TWO`."""

    def __init__(self, folder, east, west):
        self.file, self.token, self.state = folder / "outrider.yaml", folder / "token", folder / "state"
        self.file.write_text(TWO.replace("EAST", east.address).replace("WEST", west.address))
        self.token.write_text("first-token")
        self.east, self.west = east, west
        self.plan = read_plan(Options(file=self.file, api=ApiSettings(), token_file=self.token))
        self.server = ServePort(("127.0.0.1", 0))
        self.server.service = WatchedRegions(self.plan, self.state, SystemClock())
        threading.Thread(target=self.server.serve_forever, args=(0.01,), daemon=True).start()

    def get(self, path):
        return requests.get(f"http://127.0.0.1:{self.server.server_address[1]}{path}", timeout=60)

    def clients(self, region):
        """Return the names of the region's clients, or None while there is no list."""
        answer = self.get(f"/targets?cluster=c&region={region}&role=client")
        return [group["labels"]["instance"] for group in answer.json()] if answer.ok else None

    def restart(self):
        self.server.service.stop()
        self.server.service = WatchedRegions(self.plan, self.state, SystemClock())

    def close(self):
        self.server.shutdown()
        self.server.server_close()
        self.server.service.stop()


@pytest.fixture
def running(tmp_path):
    with ExitStack() as stack:
        east = stack.enter_context(
            RecordedNomad([member("e1", "127.0.0.1", region="east")], [stub(1), stub(2, "down")])
        )
        west = stack.enter_context(RecordedNomad([member("w1", "127.0.0.1", region="west")], [stub(3)]))
        found = Running(tmp_path, east, west)
        stack.callback(found.close)
        wait_until(lambda: found.clients("east") and found.clients("west"), 60, "both regions are listed")
        yield found


def test_one_port_has_the_series_and_agents_of_each_region_and_the_runbooks(running):
    """A scrape never mixes two regions, and a request without a region gets the list of paths."""
    east, unnamed = running.get("/metrics?cluster=c&region=east").text, running.get("/metrics")

    assert (["c1", "c2"], ["c3"]) == (running.clients("east"), running.clients("west"))
    assert {"e1"} == set(re.findall(r'outrider_exporter_server_reachable\{server="(\w+)"', east))
    assert {"east"} == set(re.findall(r'outrider_discovery_targets\{[^}]*region="(\w+)"', east))
    assert (400, True) == (unnamed.status_code, "/metrics?cluster=c&region=west" in unnamed.text)
    assert 404 == running.get("/metrics?region=north").status_code
    assert "NomadQuorumLost" in running.get("/runbooks/NomadQuorumLost.md?cluster=c").text
    assert "NomadQuorumLost.md" in running.get("/runbooks").text
    assert 404 == running.get("/runbooks/NomadNothing.md").status_code


def test_serve_identifies_itself_as_outrider(running):
    for path in ("/outrider", "/history?identify=1", "/report?identify=1"):
        assert running.get(path).text.startswith("Outrider: see /"), path


def test_a_restart_with_a_revoked_token_drops_no_target(running):
    """The list comes from the state, /healthz says why it is old, and /livez does not ask for another restart."""
    saved = running.state / "agents@c@east.json"
    wait_until(lambda: saved.exists() and "c2" in saved.read_text(), 60, "the agents are saved")
    running.east.forbidden = {"/v1/nodes", "/v1/agent/members"}

    running.restart()

    wait_until(lambda: "c/east: clients are not listed" in running.get("/healthz").text, 60, "it names the region")
    assert ["c1", "c2"] == running.clients("east")
    assert 200 == running.get("/livez").status_code


def test_a_second_process_gets_the_records_of_its_region_at_its_start_and_later(running, caplog):
    """An address that is no `serve` is logged once, and stops nothing."""
    alert_store = running.server.service.regions["c", "east"].exporter.region_state.alert_store
    first, second = (
        AlertRecord("NomadZoneDown", (zone,), 1.0, 3, ended_at=4e9, details=CauseDetails()) for zone in "ab"
    )
    wrong, url = running.get("/livez").url, running.get("/state?cluster=c&region=east").url
    settings = replace(running.server.service.plan.regions["c", "east"].exporter, peers=(wrong, url))

    alert_store.learn([first], 0.0)
    region_state = RegionState(replace(settings, saved_state=with_peers(settings)), 0.0)
    assert [first] == region_state.alert_store.records()

    alert_store.learn([second], 0.0)
    for reader in [
        PeerReader(each, Reading(region_state, Journal(), SystemClock())) for each in settings.peers
    ] * FAILURES_MAX:
        reader.step()
    assert [first, second] == region_state.alert_store.records()
    assert 1 == caplog.text.count("cannot compare alerts")
    assert [1, 0] == [value for metric, value, _ in region_state.sample(0.0) if metric is PEER_UNREACHABLE]


def test_alert_settings_reach_serve(tmp_path):
    """A default, and a setting of an alert that Prometheus decides, are left out."""
    rules = "{NomadManyClientsDown: {clients: 5, share: 0.2}, NomadJobDown: {for: 10s}, NomadCommitSlow: {for: 9m}}"
    file = tmp_path / "outrider.yaml"
    file.write_text(f"{ONE}rules: {rules}\nserve: {{address: ['a:1', 'b:1'], elastic_node_pools: spot}}")

    [plan] = read_plan(Options(file=file, api=ApiSettings())).regions.values()

    assert {("NomadManyClientsDown", "clients"): 5, ("NomadJobDown", "for"): 10} == plan.exporter.thresholds.chosen
    assert plan.exporter.thresholds == RegionState(plan.exporter, 0.0).alert_store.thresholds
    assert ("spot",) == plan.exporter.elastic_pools
    assert tuple(f"http://{host}:1/state?cluster=c&region=global" for host in "ab") == plan.exporter.peers


def test_state_that_can_be_neither_read_nor_written_stops_nothing(running):
    """The agents are listed, and the failure is counted for `outrider check`."""
    running.state = running.file

    running.restart()

    failed = re.compile(r'outrider_task_failures_total\{task="state"\} [1-9]')
    wait_until(lambda: failed.search(running.get("/metrics?region=west").text), 60, "the failure is counted")
    wait_until(lambda: running.clients("west"), 60, "the agents are listed")
    assert ["c3"] == running.clients("west")


def test_a_new_token_in_the_file_is_used_and_a_broken_one_is_not(running):
    """The exporter and the discovery both send it, and the list stays meanwhile."""
    running.token.write_text("")
    running.server.service.renew_token()
    assert {"first-token"} == {each.exporter.api.token for each in running.server.service.plan.regions.values()}

    running.token.write_text("second-token\n")
    running.server.service.renew_token()

    assert ["c3"] == running.clients("west")
    wait_until(
        lambda: {"/v1/agent/self", "/v1/agent/members"} <= running.west.asked_with("second-token"), 60, "both ask"
    )


@pytest.mark.parametrize(
    ("text", "message"),
    [
        (ONE + "serve: {token_file: absent}", "absent: the token cannot be read"),
        ("cluster: c\ndiscovery: consul\nexpected_servers: 3\n", "region global: no server to watch"),
        (
            "cluster: c\ndiscovery: consul\nexpected_servers: 3\nserve: {}",
            "serve is set, but region global lists no servers",
        ),
    ],
)
def test_a_startup_failure_is_one_error_message(tmp_path, text, message):
    """Nothing listens, and there is no traceback."""
    (tmp_path / "outrider.yaml").write_text(text)

    done = CliRunner().invoke(serve_command, ["-f", str(tmp_path / "outrider.yaml")], env={"NOMAD_TOKEN": ""})

    assert (1, True) == (done.exit_code, message in done.output), done.output


def test_systemd_accepts_the_unit(tmp_path):
    """`systemd-analyze verify` has no complaint, even if a path contains a specifier."""
    if shutil.which("systemd-analyze") is None:
        pytest.skip("there is no systemd-analyze here")
    scrape = "scrape: {scheme: https, ca_file: /ca 100%.pem, cert_file: a.pem, key_file: /a.key}\n"
    unit = serve_files(parse_settings(f"{ONE}{scrape}serve: {{token_file: /t}}"))[UNIT_FILE]
    (tmp_path / UNIT_FILE).write_text(unit)

    done = subprocess.run(
        ["systemd-analyze", "verify", tmp_path / UNIT_FILE], capture_output=True, text=True, check=False
    )

    assert (0, []) == (done.returncode, [line for line in done.stderr.splitlines() if UNIT_FILE in line])
    assert ["/t", "/ca 100%%.pem", "/etc/outrider/a.pem", "/a.key"] == re.findall(r"LoadCredential=.*?:(.*)", unit)


@pytest.mark.slow
def test_the_command_of_the_systemd_unit_starts_reloads_and_stops(tmp_path):
    """It runs with the folders that systemd gives it. A wrong file changes nothing, and a new region is watched."""
    file, log = tmp_path / "outrider.yaml", tmp_path / "log"
    with RecordedNomad([], [stub(1)]) as nomad, log.open("wb") as out:
        regions = [{"name": name, "servers": [{"name": "s1", "address": nomad.address}]} for name in ("east", "west")]
        settings = {"cluster": "c", "regions": regions[:1], "serve": {"token_file": "/absent"}}
        settings["alertmanager"] = "127.0.0.1:1"
        file.write_text(yaml.safe_dump(settings))
        (tmp_path / "token-file").write_text("the-token")
        line = re.findall(
            r"ExecStart=/usr/bin/env outrider (.*)", serve_files(parse_settings(file.read_text()))[UNIT_FILE]
        )
        words = shlex.split(re.sub(r"/etc/outrider|\$\{CREDENTIALS_DIRECTORY\}", str(tmp_path), line[0]))
        environment = {**os.environ, "STATE_DIRECTORY": str(tmp_path / "state")}
        command = [*default_agent_command(), *words, "--listen", "127.0.0.1:0"]
        with subprocess.Popen(command, stdout=out, stderr=out, env=environment) as process:
            try:
                url = wait_until(lambda: re.findall(r"at (http://\S+)/", log.read_text()), 90, "it listens")[1][0]
                wait_until(lambda: "the-token" in json.dumps([each[1] for each in nomad.requests]), 60, "it asks")
                for text, logged in (
                    ("[", "not reloaded"),
                    (yaml.safe_dump(settings | {"regions": regions}), "c/west"),
                ):
                    file.write_text(text)
                    process.send_signal(signal.SIGHUP)
                    wait_until(lambda logged=logged: logged in log.read_text(), 60, logged)
                assert requests.get(f"{url}/metrics?region=west", timeout=60).ok
                process.terminate()
                assert 0 == process.wait(60)
            finally:
                process.kill()
    assert f"state={tmp_path / 'state'}" in log.read_text()
    assert "Traceback" not in log.read_text()


@pytest.mark.parametrize("test_job", ["", ", test_job: {namespace: probe, driver: docker, image: busybox}"])
def test_only_the_test_job_gets_write_permission(tmp_path, test_job):
    """It is off by default. The policy then allows jobs in its namespace, and in no other."""
    file = tmp_path / "outrider.yaml"
    file.write_text(f"{ONE}serve: {{name: s{test_job}}}")

    plan = read_plan(Options(file=file, api=ApiSettings()))

    [job] = [region.exporter.synthetic_job for region in plan.regions.values()]
    policy = serve_files(plan.settings)[POLICY_FILE]
    assert (("probe", "docker", "busybox") if test_job else None) == (job and (job.namespace, job.driver, job.image))
    assert ["probe"] * bool(test_job) == re.findall(r'namespace "(\S+)" {[^}]*submit-job', policy)
    assert bool(test_job) != ("None of them can change anything" in policy)


@pytest.mark.parametrize(
    ("fields", "problem"),
    [
        ("driver: exec", "test_job.namespace"),
        ('namespace: "*", driver: exec', "write a single namespace"),
        ("namespace: a, driver: docker", "the driver docker needs an image"),
        ("namespace: a, driver: exec, command: []", "write a program"),
        ("namespace: a, driver: exec, datacenters: []", "name a datacenter"),
        ("namespace: a, driver: exec, pool: b", "pool"),
    ],
)
def test_a_wrong_test_job_is_refused(fields, problem):
    """The error names the setting, before Nomad would refuse the job every minute."""
    with pytest.raises(SettingsError, match=problem):
        parse_settings(f"{ONE}serve: {{test_job: {{{fields}}}}}")
