"""Runbooks: each page keeps the rules, follows the settings, and has real samples of output."""

import json
import re
from dataclasses import replace
from pathlib import Path

import pytest

from alert_rules.choices.settings import SHIPPED, Choice, Severity
from alert_rules.rule_set import rule_set
from alert_rules.runbooks import RunbookError, Subject, parse_runbook, runbook_page, runbook_pages, runbooks
from alert_rules.runbooks.pages import SAMPLES, source
from compose.install.builder.generate import artefacts
from compose.settings.file import load_settings
from tests.alert_rules import runbook_rules
from tests.alert_rules.runbook_outputs import OUTPUTS
from tests.alert_rules.runbook_rules import problems
from tests.integration.runbook_faults import FAULTS

ROOT = Path(__file__).parents[2]
PAGES = runbooks()


def test_every_page_is_where_the_annotation_points():
    """`runbook_url` of each alert is a file that `outrider build` writes."""
    settings = load_settings(ROOT / "compose/outrider.yaml")

    urls = {rule.document(settings.rules.links)["annotations"]["runbook_url"] for rule in rule_set(SHIPPED).alerts}
    linked = {re.search(r"(runbooks/\w+\.md)", url)[1] for url in urls}

    assert {f"runbooks/{alert}.md" for alert in PAGES} == linked
    assert set() == linked - artefacts(settings).keys()


@pytest.mark.parametrize(
    "settings",
    [
        SHIPPED,
        replace(SHIPPED, has_serve=not SHIPPED.has_serve, times=replace(SHIPPED.times, scrape_interval_seconds=15.0)),
        replace(SHIPPED, choices={"NomadQuorumLost": Choice(hold_seconds=300), "NomadNoLeader": Choice(enabled=False)}),
    ],
)
def test_one_page_has_the_same_numbers_as_in_the_set_of_all_pages(settings):
    """One page builds only the rules that it needs."""
    assert runbook_pages(settings) == {alert: runbook_page(alert, settings) for alert in PAGES}


def test_every_page_keeps_the_rules():
    """One failure names all problems."""
    found = [problem for alert in PAGES for problem in problems(alert)]

    assert not found, "\n".join(found)


@pytest.mark.parametrize(
    ("old", "new", "problem"),
    [
        (" region='$REGION',", "", "does not select the alert's cluster and region"),
        ("cluster='$CLUSTER'", "cluster='production'", "does not select the alert's cluster and region"),
        ("outrider_job_state_seconds", "outrider_job_mood", "a query is wrong"),
        ('-namespace "$NAMESPACE" -p', "-p", "would use the default namespace"),
        ('revert -address "${SERVER:?}"', "revert", "would go where the reader's shell points"),
        ("restore a snapshot", "wipe its data directory", "can destroy host volumes"),
        (' -task "$NAME"', "", "fails in a group with several tasks"),
        ("OutriderBlind", "OutriderDeaf", "there is no alert OutriderDeaf"),
        ('group="$GROUP"', 'group="$PLUGIN"', "the alert has no label plugin"),
        ('group="$GROUP"', 'group="$TEAM"', "nothing sets $TEAM"),
        ("### Health checks", "### Checks", "no test judges the check 'Checks'"),
        ("## Silence\n", "## Silence\n```sh\namtool silence add -d 1h\n```\n", "give no command that silences it"),
        ("nomad job history", "nomad job future", "has `nomad job future`: correct it"),
        ("nomad job history", "nomad job restart", "needs Nomad 1.5.6: add a sentence 'Before Nomad 1.5"),
        ("nomad alloc checks", "nomad alloc checks -bogus", "Outrider's agent lacks"),
    ],
)
def test_a_broken_rule_is_named(monkeypatch, old, new, problem):
    """Each rule notices a page that breaks it."""
    page = parse_runbook("NomadJobDown", PAGES["NomadJobDown"].text.replace(old, new))
    monkeypatch.setattr(runbook_rules, "page_of", lambda _: page)

    assert [each for each in problems("NomadJobDown") if problem in each]


@pytest.mark.parametrize(
    ("old", "new", "problem"),
    [
        ("# NomadJobDown", "# B", "the title is '# B'; write '# NomadJobDown'"),
        ("## Remedy", "## Cure", "its sections are Meaning, Impact, First look, Cure"),
        ("- Bad:", "- Worse:", "'Groups that are down' must end with the lines"),
        ("```sh", "```", "'Most likely cause' has 0 commands"),
        ("### Task logs", "### Task events", "it has the check 'Task events' twice"),
    ],
)
def test_a_malformed_page_is_refused(old, new, problem):
    """The error names the file and the remedy."""
    with pytest.raises(RunbookError, match=rf"^NomadJobDown\.md: .*{re.escape(problem)}"):
        parse_runbook("NomadJobDown", PAGES["NomadJobDown"].text.replace(old, new))


def test_every_command_is_run_by_make_test():
    """A title stands for one command. It runs on the healthy cluster, or during a quick fault."""
    quick = {title for fault in FAULTS if fault.is_quick for page in fault.pages for title in page.shows}
    commands = {(look.title, look.command) for page in PAGES.values() for look in page.runnable}

    assert sorted(OUTPUTS) == sorted(title for title, _ in commands)
    assert [] == [title for title, output in OUTPUTS.items() if "good" not in output.kinds and title not in quick]


def test_a_sample_matches_the_output_of_its_command():
    """A change of a check or its pattern needs a new recording, unless the sample still fits."""
    samples = json.loads(source(SAMPLES))

    wrong = [
        (title, key)
        for title, each in samples.items()
        for key, text in each.items()
        if OUTPUTS[title].judged(text) not in ({key} & {"good", "bad"} or {"good", "bad"})
    ]

    assert [] == wrong
    assert "/tmp/" not in source(SAMPLES)
    assert f"Example:\n  ```text\n  {samples['Groups that are down']['bad']}\n" in PAGES["NomadJobDown"].text


def test_pages_use_the_labels_and_selectors_of_the_settings():
    """A renamed label is renamed in queries and silences, and a missing one is left out."""
    selectors = {"server": "job='nomad', tier!~'a$'", "prometheus": 'job="self"'}
    settings = replace(SHIPPED, label_names={"instance": "node", "region": ""}, selectors=selectors)
    subject = Subject(labels={"cluster": "eu", "instance": "n1"})

    filled, unfilled = runbook_pages(settings, subject), runbook_pages(settings)

    assert """'max by (node) (up{cluster="eu", job="nomad", tier!~"a$"}) == 0'""" in filled["NomadQuorumLost"]
    assert """(up{cluster='$CLUSTER', job='nomad', tier"'!'"~'a\\$'})""" in unfilled["NomadQuorumLost"]
    assert 'up{job="self"}' in filled["OutriderPrometheusDown"]
    assert "alertname=NomadScrapeSlow cluster=eu node=n1\n" in filled["NomadScrapeSlow"]


def test_a_page_has_the_values_of_the_settings():
    """Numbers, `for` and severity are in the text and in the queries, also on the page of another alert."""
    choices = {
        "NomadCommitSlow": Choice(numbers={"limit": 50.0}, hold_seconds=300.0, severity=Severity.CRITICAL),
        "NomadCertificateExpiring": Choice(numbers={"left": 30 * 86_400.0}),
    }

    pages = runbook_pages(replace(SHIPPED, choices=choices))

    assert pages["NomadCommitSlow"].splitlines()[3].startswith("**Critical.** ")
    assert "`rules.NomadCommitSlow.limit`: 50 ms\n- `rules.NomadCommitSlow.for`: 5m\n" in pages["NomadCommitSlow"]
    assert "more than 50 ms" in pages["NomadEvaluationBacklog"]
    assert '< 30"' in pages["NomadCertificateExpiring"]


def test_a_page_lists_the_inhibitions_in_both_directions():
    """They come from the alerts, so no page can be out of date."""
    assert "inhibited by NomadRaftSaturated." in runbook_page("NomadCommitSlow")
    assert re.search(r"This alert inhibits .*NomadCommitSlow", runbook_page("NomadRaftSaturated"))
