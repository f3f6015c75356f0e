"""What the commands load. Imports are most of the time that a command takes."""

import json
import os
import subprocess
import sys

import pytest

from compose.entry.outrider.__main__ import SHORT_LIVED
from tests.bench.features.nomad import Region

AGENT_AND_DASHBOARDS = ("agent.", "dashboards.", "grafanalib")
RULE_GENERATOR = ("alert_rules.rule_set", "alert_rules.mixin", "alert_rules.notifications.", "promql_parser")
LIST_OF_COMMANDS = "agent.cli"
RUN = """
import atexit, pathlib, sys
from outrider.__main__ import main
atexit.register(lambda: pathlib.Path("loaded").write_text(" ".join([sys.get_lazy_imports(), *sys.modules])))
main()
"""


@pytest.fixture
def run(tmp_path):
    """Run a command beside a settings file. One mock is Nomad, Alertmanager and `serve`."""
    nomad = Region(jobs=4, seed=1)
    alert = {"labels": {"alertname": "NomadNoLeader", "severity": "critical", "cluster": "c", "region": "global"}}
    report = {"cluster": "c", "region": "global", "since": 0, "until": 60}
    report |= {name: [] for name in ("notes", "incidents", "teams", "jobs", "failed_runs", "alerts")}
    bodies = {"/api/v2/silences": [], "/api/v2/alerts": [alert], "/report": report}
    nomad.answers |= {path: (200, json.dumps(body).encode()) for path, body in bodies.items()}
    address = nomad.target.address
    settings = {"cluster": "c", "servers": [{"name": "s1", "address": address}], "serve": {"address": address}}
    settings["rules"] = {"NomadCommitSlow": {"limit": "900ms", "for": "20m"}, "NomadDrainStuck": {"enabled": False}}
    (tmp_path / "outrider.yaml").write_text(json.dumps(settings | {"alertmanager": address, "prometheus": address}))

    def run(words):
        """Return the output, the mode of imports, and the loaded modules."""
        command = [sys.executable, "-c", RUN, *words.split()]
        environment = {"PATH": os.environ["PATH"], "NOMAD_ADDR": nomad.url}
        done = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True, check=False)
        mode, *modules = (tmp_path / "loaded").read_text().split()
        assert "Traceback" not in done.stderr
        return done.stdout + done.stderr, mode, set(modules) - {LIST_OF_COMMANDS}

    yield run
    nomad.close()


@pytest.mark.parametrize(
    ("words", "expected"),
    [
        ("why job-00001", 'Job "job-00001"'),
        ("why", "NomadNoLeader"),
        ("ok-to-stop s1", "Asked cluster c"),
        ("ok-to-stop c0", "Asked cluster c"),
        ("recovery-plan", "No plan"),
        ("report", "Report for c/global"),
        ("top", "s1.global"),
        ("silence list", "Nothing is silenced"),
    ],
)
def test_a_command_for_the_person_on_call_loads_no_agent_dashboard_or_rule_generator(run, words, expected):
    output, _, modules = run(words)

    assert expected in output
    assert [] == sorted(name for name in modules if name.startswith(AGENT_AND_DASHBOARDS + RULE_GENERATOR))


def test_runbook_loads_no_agent_or_dashboard(run):
    """It needs the rules, because a page shows the alert's computed `for` and its labels."""
    output, _, modules = run("runbook NomadJobDown")

    assert "# NomadJobDown" in output
    assert [] == sorted(name for name in modules if name.startswith(AGENT_AND_DASHBOARDS))


def test_a_for_that_the_rules_refuse_stops_build_but_not_why(run, tmp_path):
    file = tmp_path / "outrider.yaml"
    file.write_text(file.read_text().replace('"20m"', '"1s"'))

    assert "rules.NomadCommitSlow cannot be used: `for` is 1s" in run("build")[0]
    assert 'Job "job-00001"' in run("why job-00001")[0]


def test_serve_loads_its_modules_at_the_start(run):
    _, mode, modules = run("serve --help")

    assert "normal" == mode
    assert {"compose.serve.web.incident", "telemetry.jobs.alerts.pages", "requests"} <= modules


def test_each_short_lived_command_exists():
    from compose.cli import outrider

    assert SHORT_LIVED <= set(outrider.list_commands(None))
