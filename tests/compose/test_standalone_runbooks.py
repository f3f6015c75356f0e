"""With `serve --notify`, a runbook has the incident's names, and asks for nothing of the full installation."""

import html
import re

import pytest
import requests
from click.testing import CliRunner

from alert_rules.runbooks import Subject, runbook_page
from alert_rules.runbooks.pages import own_labels, runbook_names, source
from alert_rules.runbooks.standalone import REWORDED, is_sent, pattern_of
from compose.commands import runbook
from compose.inspection.why.history import HistorySource
from compose.inspection.why.open_alerts import OpenAlert, OpenAlerts
from compose.locating import local_serve
from compose.serve.notify.region import Standalone
from tests.compose.notify.test_standalone_port import serving

OF_THE_FULL_INSTALLATION = re.compile(
    r"prometheus|promtool|amtool|alertmanager|dashboard|scrape|outrider (?:build|check)|generated/|\$ADDRESS",
    re.IGNORECASE,
)


def page_of(alert):
    labels = {name: f"my-{name}" for name in own_labels(alert)}
    return runbook_page(alert, subject=Subject(labels=labels, servers=("http://s1:4646",), is_standalone=True))


@pytest.mark.parametrize("alert", list(filter(is_sent, runbook_names())))
def test_a_runbook_needs_only_nomad_and_outrider(alert):
    """If this fails, add the phrase to REWORDED in alert_rules/runbooks/standalone.py."""
    page = page_of(alert)

    assert [] == [line for line in page.splitlines() if OF_THE_FULL_INSTALLATION.search(line)]
    assert "Set these shell variables" not in page
    assert "```sh" in page.partition("## First look")[2].partition("## Remedy")[0]


def test_every_reworded_phrase_is_in_a_runbook():
    text = "\n".join(source(f"{alert}.md") for alert in filter(is_sent, runbook_names()))

    for phrase, replacement in REWORDED.items():
        text, count = pattern_of(phrase).subn(replacement, text)
        assert count, phrase


def test_a_run_is_chosen_by_hand_and_a_job_is_silenced_in_serve():
    page = page_of("NomadBatchJobFailed")

    assert "Set `RUN` to the ID of the run." in page
    assert (
        "outrider silence add --for 8h --cluster my-cluster --region my-region --job my-namespace/my-exported_job"
        in page
    )


def test_the_runbook_of_an_alert_on_metrics_says_that_it_cannot_fire():
    assert "This alert needs the full installation." in page_of("NomadCommitSlow")


@pytest.mark.parametrize(("standalone", "has_promtool"), [(Standalone(), False), (None, True)])
def test_serve_chooses_the_form(tmp_path, standalone, has_promtool):
    with serving(tmp_path, "{}", "127.0.0.1", standalone) as url:
        page = requests.get(f"{url}/runbooks/NomadJobDown.md?task_group=main", timeout=60).text

    assert has_promtool == ("promtool" in page)
    assert "Group <code>main</code>" in html.unescape(page)


def test_the_command_takes_the_thresholds_of_a_short_file(tmp_path, monkeypatch):
    monkeypatch.setattr(local_serve, "listening_sockets", lambda _: [])
    (tmp_path / "short.yaml").write_text("rules: {NomadJobCrashLooping: {failures: 7}}\n")

    done = CliRunner().invoke(runbook.runbook_command, ["NomadJobCrashLooping", "-f", str(tmp_path / "short.yaml")])

    assert "`rules.NomadJobCrashLooping.failures`: 7" in done.stdout
    assert not OF_THE_FULL_INSTALLATION.search(done.output)


def test_the_command_fills_in_the_open_alert_of_the_local_serve(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    alert = OpenAlert(name="NomadJobDown", since=1.0, effect="shop is down", job=("prod", "shop"), group="api")
    monkeypatch.setattr(HistorySource, "open_alerts", lambda *_: OpenAlerts(alerts=[alert]))
    with serving(tmp_path, "{}", "127.0.0.1", Standalone()) as url:
        monkeypatch.setattr(local_serve, "DEFAULT_PORT", int(url.rpartition(":")[2]))
        page = requests.get(f"{url}/runbooks/NomadJobDown.md", timeout=60).text
        address = re.search(r"-address</span> (\S+)", page)[1]

        done = CliRunner().invoke(runbook.runbook_command, ["NomadJobDown"], env={"NOMAD_ADDR": address})

    assert re.search(rf"outrider why -address {address} .* -namespace prod shop\n", done.stdout)
    assert "promtool" not in done.stdout
    assert "Group `api`" in done.stdout
    assert "$GROUP" not in done.stdout
