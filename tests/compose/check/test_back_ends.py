"""`check`, `configure`, `top` and `runbook` against back ends that do not scrape, and so list no targets."""

import json
import re
from contextlib import ExitStack
from urllib.parse import urlsplit

import pytest
from click.testing import CliRunner

from alert_rules.choices.backend import Kind
from compose.commands.runbook import runbook_command
from compose.commands.top import top_command
from compose.inspection.check.needed import series_of_agents, written_rules
from compose.settings.file import load_settings
from telemetry.shared.clock import SystemClock
from tests.compose.check.fakes import Answer, serving
from tests.compose.check.test_check_command import World, data
from tests.compose.configure.test_configure_command import ALERTMANAGER, configure, own_agent
from tests.facts_in_text import Says

pytestmark = pytest.mark.slow

AGENTS = {"s1": "server", "s2": "server", "s3": "server", "c1": "client", "c2": "client"}
SERVE = "serve: {address: '127.0.0.1:4650'}"
NEEDS_NO_FLAG = "evaluation_interval: 30s"
LOGIN = {"X-Scope-OrgID": "team-a", "Authorization": "Bearer secret"}
NO_TARGETS = {"targets": {"activeTargets": []}}
PECULIAR = {
    Kind.PROMETHEUS: NO_TARGETS | {"status/buildinfo": {"version": "3.5.3", "revision": "1"}},
    Kind.VICTORIAMETRICS: NO_TARGETS
    | {"status/buildinfo": {"version": "2.24.0"}, "status/tsdb": {"totalSeries": 1}, "status/config": {"yaml": ""}},
    Kind.MIMIR: {"status/buildinfo": {"application": "Grafana Mimir", "version": "2.16.0"}},
}
"""The first two are as Prometheus 3.5 and VictoriaMetrics 1.145 answer. Mimir's is from its documentation."""


def back_end(kind, rules=None, agents=AGENTS, *, interval=5, ages=None):
    """Return the paths of a back end that has the series of *agents*; *rules* are the settings of its rules."""
    needed = series_of_agents(rules) if rules else ()
    ups = [
        {"job": f"nomad-{role}", "cluster": "demo", "region": "global", "instance": name, "role": role}
        for name, role in (agents | {"serve": "exporter"}).items()
    ]

    def vector(pairs):
        return data({"resultType": "vector", "result": [{"metric": one, "value": [0, str(n)]} for one, n in pairs]})

    def query(form=None):
        if form is None:
            now = SystemClock().wall()
            late = {"resultType": "vector", "result": [{"metric": {}, "value": [now - 0.5, str(now - 30)]}]}
            return data(late) if kind is Kind.VICTORIAMETRICS else vector([]) if rules is None else scalar(now)
        text = form["query"][0]
        if text.startswith("up{"):
            moments = [number * interval + 0.003 * (number % 2) for number in (0, 1, 2, 9, 10)]
            return data({"resultType": "matrix", "result": [{"metric": {}, "values": [[at, "1"] for at in moments]}]})
        if text.startswith("count by (__name__)"):
            return vector(({"__name__": name}, len(agents)) for name in needed)
        known = {
            "up": [(each | {"__name__": "up"}, 1) for each in ups],
            "time() - timestamp(up)": [(each, (ages or {}).get(each["instance"], 1)) for each in ups],
        }
        return vector(known.get(text, []))

    def loaded():
        bodies = [{"name": name, "query": expr} for name, expr in written_rules(rules)]
        return data({"groups": [{"name": "g", "interval": rules.times.evaluation_interval_seconds, "rules": bodies}]})

    paths = {name: data(body) for name, body in PECULIAR[kind].items()} | {"query": query}
    paths |= {"rules": loaded()} if rules else {}
    prefix = "/prometheus" if kind is Kind.MIMIR else ""
    return {f"{prefix}/api/v1/{name}": answer for name, answer in paths.items()} | {
        "/api/v1/status/buildinfo": paths["status/buildinfo"]
    }


def scalar(value):
    return data({"resultType": "scalar", "result": [0, str(value)]})


@pytest.fixture
def stack():
    """Ends the servers of a test."""
    with ExitStack() as made:
        yield made


def watched(stack, folder, kind, *more, login=None, **peculiar):
    """Return five agents, and settings with the lines *more* that name such a back end."""
    made = World(stack, folder, more=[SERVE, *more])
    made.paths = back_end(kind, made.rules, **peculiar)
    made.url = stack.enter_context(serving(made.paths, login=login)) + "/prometheus" * (kind is Kind.MIMIR)
    made.file.write_text(re.sub(r"prometheus: .*", f"prometheus: {made.url}", made.file.read_text()))
    return made


def on_mimir(stack, folder):
    (folder / "token").write_text("secret\n")
    backend = f"backend: {{kind: mimir, tenant: team-a, token_file: {folder / 'token'}}}"
    return watched(stack, folder, Kind.MIMIR, backend, login=LOGIN)


@pytest.mark.parametrize(
    ("kind", "backend"), [(Kind.PROMETHEUS, "{remote_write: true}"), (Kind.VICTORIAMETRICS, "victoriametrics")]
)
def test_a_back_end_with_all_series_has_no_finding(stack, tmp_path, kind, backend):
    """The list of targets is empty, and VictoriaMetrics answers time() with a vector that is 30 s old."""
    done = watched(stack, tmp_path, kind, f"backend: {backend}", NEEDS_NO_FLAG).check()

    assert 0 == done.exit_code, done.output


@pytest.mark.parametrize(
    ("kind", "remedy"), [(Kind.PROMETHEUS, "remote_write: true"), (Kind.VICTORIAMETRICS, "backend: victoriametrics")]
)
def test_rules_for_another_back_end_are_the_only_finding(stack, tmp_path, kind, remedy):
    """Nothing advises to add the scrape jobs, which would collect everything twice."""
    done = watched(stack, tmp_path, kind).check()

    assert remedy in done.stdout
    assert 1 == done.stdout.count(" why: "), done.stdout


def test_an_agent_without_series_or_with_old_ones_is_named(stack, tmp_path):
    """After its scraper has died, `up` stays 1 for five minutes."""
    agents = {name: role for name, role in AGENTS.items() if name != "c2"}

    done = watched(stack, tmp_path, Kind.PROMETHEUS, "backend: {remote_write: true}", agents=agents, ages={"s1": 200})
    lines = done.check().stdout.splitlines()

    assert any(Says("s1 of job nomad-server", "200 s ago") == line for line in lines), lines
    assert any(Says("c2 (", "not among the targets") == line for line in lines), lines


@pytest.mark.parametrize(("written", "code"), [("1m", 0), ("30s", 1)])
def test_the_interval_is_measured_on_the_samples(stack, tmp_path, written, code):
    """A minute is fine if the rules were built for it. Jitter and a gap do not change the result."""
    more = "backend: {remote_write: true}", f"scrape_interval: {written}"

    done = watched(stack, tmp_path, Kind.PROMETHEUS, *more, interval=60).check()

    assert code == done.exit_code, done.output


def test_rules_are_read_from_vmalert_if_the_settings_name_it(stack, tmp_path):
    """Without -vmalert.proxyURL, VictoriaMetrics lists no rules, and the finding names the setting."""
    made = watched(stack, tmp_path, Kind.VICTORIAMETRICS, "backend: victoriametrics", NEEDS_NO_FLAG)
    vmalert = stack.enter_context(serving({"/api/v1/rules": made.paths["/api/v1/rules"]}))
    made.paths["/api/v1/rules"] = data({"groups": []})

    before = made.check()
    backend = f"backend: {{kind: victoriametrics, ruler: '{urlsplit(vmalert).netloc}'}}"
    made.file.write_text(made.file.read_text().replace("backend: victoriametrics", backend))
    after = made.check()

    assert Says("vmalert is missing", "backend.ruler") == before.stdout
    assert 0 == after.exit_code, after.output


@pytest.mark.parametrize(("ends", "is_found"), [("12:00:20", True), ("12:04:00", False)])
def test_alerts_that_expire_during_a_restart_of_vmalert_are_a_finding(stack, tmp_path, ends, is_found):
    """With its default flags, vmalert makes an alert valid for four evaluations."""
    watchdog = [{"updatedAt": "2026-01-01T12:00:00.000Z", "endsAt": f"2026-01-01T{ends}.000Z"}]
    alertmanager = stack.enter_context(serving(ALERTMANAGER | {"/api/v2/alerts": Answer(json.dumps(watchdog))}))

    done = watched(stack, tmp_path, Kind.VICTORIAMETRICS, "backend: victoriametrics", f"alertmanager: {alertmanager}")

    assert is_found == (Says("resend it within 20 s", "-rule.resendDelay=1m") == done.check().stdout)


@pytest.mark.parametrize(("interval", "code"), [("5s", 1), ("30s", 0)])
def test_a_flag_of_vmalert_that_cannot_be_verified_is_a_finding(stack, tmp_path, interval, code):
    """The settings name no Alertmanager. Four evaluations of 30 s outlast a restart without the flag."""
    more = "backend: victoriametrics", f"evaluation_interval: {interval}"

    done = watched(stack, tmp_path, Kind.VICTORIAMETRICS, *more).check()

    assert code == done.exit_code, done.output
    assert bool(code) == (Says("cannot verify", "-rule.resendDelay=1m", "Set `alertmanager`") == done.stdout)


def test_commands_log_in_to_the_address_in_the_settings_and_to_no_other(stack, tmp_path):
    """The other address would accept the same login."""
    made = on_mimir(stack, tmp_path)
    other = stack.enter_context(serving(made.paths, login=LOGIN)) + "/prometheus"
    file = ["-f", str(made.file)]

    def outputs(url):
        top = CliRunner().invoke(top_command, ["--prometheus", url, "--address", made.urls["s2"], *file])
        runbook = CliRunner().invoke(runbook_command, ["NomadQuorumLost", "--prometheus", url, *file])
        return [each.output for each in (made.check("--prometheus", url), top, runbook)]

    assert 0 == made.check().exit_code
    assert [False] * 3 == ["status 401" in " ".join(output.split()) for output in outputs(made.url)]
    assert [True] * 3 == ["status 401" in " ".join(output.split()) for output in outputs(other)]


def test_a_missing_token_file_is_a_finding(stack, tmp_path):
    """It names the setting."""
    made = on_mimir(stack, tmp_path)
    (tmp_path / "token").unlink()

    assert Says("ERROR", "backend.token_file", "cannot be read") == made.check().stdout


@pytest.mark.parametrize("kind", PECULIAR)
def test_configure_finds_the_back_end_and_the_interval(stack, tmp_path, kind):
    """Mimir's prefix is added. A second run needs no options, and changes nothing."""
    paths = {}
    nomad = stack.enter_context(serving(paths))
    paths |= own_agent(nomad)
    url = stack.enter_context(serving(back_end(kind, agents={"s2": "server"}, interval=60), login=LOGIN))
    (tmp_path / "token").write_text("secret")
    login = "--prometheus-tenant", "team-a", "--prometheus-token-file", str(tmp_path / "token")

    done = configure(tmp_path, "--nomad", nomad, "--prometheus", url, *login, "--external-labels", "none")

    assert 0 == done.exit_code, done.output
    settings = load_settings(tmp_path / "outrider.yaml")
    backend = settings.rules.backend
    assert (kind, True, 60) == (backend.kind, backend.remote_write, settings.rules.times.scrape_interval_seconds)
    assert LOGIN == settings.login.headers()
    assert (kind is Kind.MIMIR) == settings.description.prometheus.endswith("/prometheus")
    assert "--merge-prometheus" not in done.output
    assert (kind is Kind.VICTORIAMETRICS) == ("-rule.resendDelay=1m" in done.output)
    assert "is up to date" in configure(tmp_path).output
