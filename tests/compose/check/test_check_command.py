"""`outrider check` against agents and a Prometheus on loopback, with real sockets."""

import json
import re
from contextlib import ExitStack
from urllib.parse import urlsplit

import pytest
from click.testing import CliRunner

from compose.commands.check import check_group
from compose.inspection.check.gather import ask_region
from compose.inspection.check.needed import series_of_agents, written_rules
from compose.settings.file import load_settings
from telemetry.apis.nomad_api import ApiSettings
from telemetry.shared.clock import SystemClock
from tests.certificates import Authority, plain_context
from tests.compose.check.fakes import Answer, agent_paths, exposition, rested, serving
from tests.facts_in_text import Says
from tests.telemetry.watching.fake_nomad import FakeNomad


def data(value):
    return Answer(json.dumps({"status": "success", "data": value}))


def target(url, name, role, interval):
    return {
        "scrapeUrl": f"{url}/v1/metrics?format=prometheus",
        "scrapePool": f"nomad-{role}",
        "labels": {"cluster": "demo", "region": "global", "instance": name, "role": role},
        "health": "up",
        "lastError": "",
        "scrapeInterval": interval,
    }


def prometheus_paths(targets, loaded):
    """Return the answers of a Prometheus with these targets; *loaded* returns the settings that its rules come from."""

    def query(form=None):
        if form is None:
            return data({"resultType": "scalar", "result": [0, str(SystemClock().wall())]})
        names = [] if form["query"][0].startswith("topk") else series_of_agents(loaded())
        series = [{"metric": {"__name__": name}, "value": [0, str(len(targets))]} for name in names]
        return data({"resultType": "vector", "result": series})

    def rules():
        bodies = [{"name": name, "query": expr, "health": "ok"} for name, expr in written_rules(loaded())]
        return data({"groups": [{"name": "g", "interval": 5, "rules": bodies}]})

    return {
        "/api/v1/targets": data({"activeTargets": targets, "droppedTargets": []}),
        "/api/v1/rules": rules,
        "/api/v1/query": query,
        "/api/v1/status/tsdb": data({"headStats": {"numSeries": 4000}}),
        "/api/v1/status/config": data({"yaml": "scrape_configs: [{job_name: nomad-server}, {job_name: nomad-client}]"}),
    }


class World:
    """Three servers and two clients on loopback, their Prometheus, and a settings file that names them, or *listed* alone."""

    def __init__(self, stack, folder, *, interval="5s", client=None, left_out=(), authority=None, listed=None, more=()):
        roles = {"s1": "follower", "s2": "leader", "s3": "follower", "c1": "client", "c2": "client"}
        self.urls = {}
        for name, role in roles.items():
            body = json.loads(agent_paths(role)["/v1/agent/self"].body)
            body["config"]["NodeName"] = name
            paths = client if name == "c1" and client else agent_paths(role, text=rested(role), body=body)
            word = "client" if name.startswith("c") else "server"
            context = authority and plain_context(authority.certificate(word), server_side=True)
            self.urls[name] = stack.enter_context(serving(paths, context))
        words = {name: "client" if name.startswith("c") else "server" for name in roles}
        targets = [target(self.urls[name], name, words[name], interval) for name in roles if name not in left_out]
        self.prometheus = stack.enter_context(serving(prometheus_paths(targets, lambda: self.rules)))
        lines = ["cluster: demo", f'prometheus: "{urlsplit(self.prometheus).netloc}"']
        for word in ("server", "client"):
            entries = [
                f'  - {{name: {name}, address: "{urlsplit(url).netloc}"}}'
                for name, url in self.urls.items()
                if words[name] == word and (listed is None or name in listed)
            ]
            lines += [f"{word}s:", *entries] if entries else []
        lines += more
        self.file = folder / "outrider.yaml"
        self.file.write_text("\n".join(lines) + "\n")
        self.rules = load_settings(self.file).rules

    def check(self, *flags):
        return CliRunner().invoke(check_group, ["-f", str(self.file), *flags])


@pytest.fixture
def world(tmp_path):
    """A function that makes such a world."""
    with ExitStack() as stack:
        yield lambda **wrong: World(stack, tmp_path, **wrong)


def test_a_healthy_cluster_has_no_finding(world):
    """One line that counts, and exit code 0."""
    done = world().check()

    assert 0 == done.exit_code, done.output
    [line] = done.stdout.splitlines()
    assert line.startswith("checked ")
    assert line.endswith(" things on 5 agents: no problems found")


def scrape(authority, server_name):
    """Return the section of settings that reaches agents with certificates of *authority*."""
    own = authority.certificate("cli")
    return [
        "scrape:",
        "  scheme: https",
        f"  ca_file: {own.ca}",
        f"  cert_file: {own.certificate}",
        f"  key_file: {own.key}",
        f'  server_name: "{server_name}"',
    ]


def test_agents_are_asked_with_the_tls_settings(world, tmp_path):
    """Over https, with its certificate, and each under the name of its role and region; nothing is exported before."""
    authority = Authority(tmp_path / "tls")

    done = world(authority=authority, more=scrape(authority, "{role}.{region}.nomad")).check()

    assert 0 == done.exit_code, done.output
    assert done.stdout.endswith(" things on 5 agents: no problems found\n")


def test_an_agent_with_another_certificate_name_is_refused(world, tmp_path):
    """A certificate of the right authority for somebody else is an error that says so."""
    authority = Authority(tmp_path / "tls")

    done = world(authority=authority, more=scrape(authority, "server.{region}.nomad")).check()

    assert 1 == done.exit_code
    refused = [line for line in done.output.splitlines() if "the agent does not answer" in line]
    assert ["c1", "c2"] == [line.split()[1] for line in refused]
    assert "is not valid for 'server.global.nomad'" in refused[0]


def test_the_environment_overrides_the_settings(world, tmp_path, monkeypatch):
    """An authority in NOMAD_CACERT is trusted instead of that in the file."""
    authority, other = Authority(tmp_path / "tls"), Authority(tmp_path / "tls", "other")
    made = world(authority=authority, more=scrape(authority, "{role}.{region}.nomad"))
    monkeypatch.setenv("NOMAD_CACERT", str(other.file))

    done = made.check()

    assert 2 == done.exit_code
    assert "failed to verify certificate" in done.output


def test_agents_that_prometheus_has_discovered_are_checked_too(world):
    """With a discovery the settings list some of them, and say how many servers there should be."""
    made = world(listed=("s1",), more=["expected_servers: 3", "discovery: http"])

    done = made.check()

    assert 0 == done.exit_code, done.output
    assert done.stdout.endswith(" things on 5 agents: no problems found\n")


def test_the_catalogue_is_compared_with_the_agents_of_the_settings(world, tmp_path):
    """Over TLS, under the name of each; options before the word `catalogue`, which it does not read, are refused."""
    authority = Authority(tmp_path / "tls")
    made = world(authority=authority, more=scrape(authority, "{role}.{region}.nomad"))

    done = CliRunner().invoke(check_group, ["catalogue", "-f", str(made.file)])
    unread = made.check("catalogue")

    assert 0 == done.exit_code, done.output
    assert " things on 5 agents: no problems found" in done.output
    assert 2 == unread.exit_code
    assert "the options after `catalogue`" in unread.output


def test_without_any_agent_the_error_names_the_option_address(world):
    """It must not fall back to port 4646 of this machine."""
    everybody = ("s1", "s2", "s3", "c1", "c2")
    made = world(listed=(), left_out=everybody, more=["expected_servers: 3", "discovery: consul"])

    done = made.check()

    assert 2 == done.exit_code
    assert not re.search(r":4646\b", done.output)
    assert Says("lists no agent", "--address") == done.output


def test_an_agent_that_needs_tls_is_not_called_down(world, tmp_path):
    """The error for a plain HTTP request says how to use TLS."""
    done = world(authority=Authority(tmp_path / "tls")).check()

    assert 2 == done.exit_code
    assert (1, 1) == (done.output.count("`scheme`, `ca_file`"), done.output.count("and 1 more; `--json`"))


def test_serve_is_not_checked_as_an_agent(world):
    """It has no API of an agent and is not asked. That Prometheus does not scrape it is an error."""
    done = world(more=['serve: {address: "127.0.0.1:1"}']).check()

    assert 1 == done.exit_code, done.output
    assert "lists `serve` for region demo/global" in done.stdout
    assert done.stdout.endswith(" things on 5 agents: 1 error\n")


def test_two_wrong_settings_are_two_findings_with_their_places(world):
    """Errors and warnings say agent and field, or the target, and the exit code is 1."""
    body = json.loads(agent_paths("client")["/v1/agent/self"].body)
    body["config"]["Telemetry"]["DisableHostname"] = False
    made = world(interval="40s", client=agent_paths("client", text=exposition("client"), body=body))

    done = made.check()

    assert 1 == done.exit_code
    lines = done.stdout.splitlines()
    assert 2 == sum("scrape_interval of nomad-" in line for line in lines)
    [hostname] = [line for line in lines if "`disable_hostname` is false" in line]
    assert hostname.startswith(f"WARNING  c1 ({made.file}:8), telemetry.disable_hostname")
    assert lines[-1].endswith("on 5 agents: 2 errors, 1 warning")
    assert lines.index(hostname) > max(n for n, line in enumerate(lines) if line.startswith("ERROR"))


def test_json_has_the_findings_as_objects(world):
    """Each has its check, weight, place, what was seen, why and remedy."""
    done = world(left_out=("c2",)).check("--json")

    body = json.loads(done.stdout)
    assert 1 == done.exit_code
    assert ["targets"] * len(body["findings"]) == [each["check"] for each in body["findings"]]
    assert {"check", "weight", "place", "seen", "why", "remedy", "metric"} == set(body["findings"][0])
    assert body["findings"][0]["seen"].endswith("is not among the targets of this Prometheus")


def test_addresses_alone_are_enough(world, tmp_path, monkeypatch):
    """Without settings, the named agents and Prometheus are checked. A missing Prometheus is reported."""
    monkeypatch.chdir(tmp_path)
    made = world()
    made.file.unlink()
    addresses = [word for name in ("s1", "s2", "s3") for word in ("--address", made.urls[name])]

    alone = CliRunner().invoke(check_group, addresses)
    both = CliRunner().invoke(check_group, [*addresses, "--prometheus", made.prometheus])

    assert 0 == alone.exit_code, alone.output
    assert "note: Prometheus was not checked" in alone.output
    assert 0 == both.exit_code, both.output
    assert "on 3 agents: no problems found" in both.output


def test_an_address_that_is_no_prometheus_is_one_error(world):
    """The error names the address that gave the unexpected answer."""
    made = world()

    done = made.check("--prometheus", made.urls["s1"])

    assert 1 == done.exit_code
    assert f"ERROR    {made.urls['s1']}: {made.urls['s1']} answered 404 but not with Prometheus's API" in done.output


def test_unreadable_settings_or_agents_give_exit_code_2(tmp_path):
    """Nobody who answers, and settings that cannot be read."""
    missing = CliRunner().invoke(check_group, ["-f", str(tmp_path / "no.yaml")])
    with serving({}) as url:
        pass
    nobody = CliRunner().invoke(check_group, ["--address", url])

    assert 2 == missing.exit_code
    assert "there is no such file" in missing.output
    assert 2 == nobody.exit_code
    assert "connection refused" in nobody.output


def test_members_of_other_regions_are_left_out():
    """Federated regions gossip together: a region has the size of its own servers."""
    body = json.loads(agent_paths("leader")["/v1/agent/members"].body)
    far = [{**member, "Tags": {**member["Tags"], "region": "far"}} for member in body["Members"]]
    body["Members"] += far
    with serving(agent_paths("leader") | {"/v1/agent/members": Answer(json.dumps(body))}) as url:
        region = ask_region("global", url, ApiSettings())

    assert 6 == len(body["Members"])
    assert 3 == len(region.members)
    assert () == region.errors


def test_a_denied_request_is_kept_as_an_error_with_its_remedy():
    """A token that may not read the operator's API leaves autopilot out, and says so."""
    with serving(agent_paths("leader") | {"/v1/operator/autopilot/health": Answer("Permission denied", 403)}) as url:
        region = ask_region("global", url, ApiSettings())

    assert {} == region.autopilot
    assert (
        (
            f"/v1/operator/autopilot/health of {url}: Unexpected response code: 403 (Permission denied); "
            "give a token with operator:read"
        ),
    ) == region.errors


def test_without_a_leader_only_stale_reads_are_sent():
    """It holds every question but a stale one for five seconds, autopilot's always, and then has no answer."""
    nomad = FakeNomad("s1", leader="")
    try:
        region = ask_region("global", f"http://{nomad.target.address}", ApiSettings())
    finally:
        nomad.close()

    assert "" == region.leader
    assert 2 == len(region.nodes)
    assert "/v1/operator/autopilot/health" not in nomad.paths()
    assert all("stale" in path for path in nomad.seen if path != "/v1/agent/self")


def test_alerts_that_cannot_fire_are_named_with_what_they_need(world):
    """It is only a note, because a cluster whose Nomad or exporter has fewer metrics is not broken."""
    done = world().check("--json")

    assert 0 == done.exit_code
    needed = {"alert": "NomadDrainStuck", "region": "demo/global", "needs": "`outrider serve`"}
    assert needed in json.loads(done.stdout)["cannot_fire"]
    assert re.search(r"Nomad 2\.0\.5: .*NomadDrainStuck.* cannot fire without `outrider serve`", world().check().stderr)
