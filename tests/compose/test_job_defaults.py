"""Defaults for the alerts of jobs, in outrider.yaml."""

import pytest

from compose.inspection.check.facts import Facts, PrometheusFacts
from compose.inspection.check.jobs import JOB_CHECKS
from compose.settings.file import parse_settings
from compose.settings.jobs import read_job_defaults
from compose.settings.yaml_reader import SettingsError, read_sections
from telemetry.jobs.owner import owner_of

REGION = "cluster: production\nservers: [{name: s1, address: '10.0.0.1:4646'}]\n"


def test_serve_gets_the_defaults_for_each_pattern_of_jobs(tmp_path):
    """Defaults apply by namespace and a pattern of the name. Other parts of the file are ignored."""
    file = tmp_path / "outrider.yaml"
    file.write_text(
        f"{REGION}jobs: [{{team: web}}, {{namespace: shop, job: 'pay-*', severity: page, down_after: 2m}}]\n"
    )

    owner = owner_of("shop", "pay-api", {}, read_job_defaults(read_sections(file.read_text(), file.name)))

    assert ("web", "critical", 120.0) == (owner.team, owner.severity, owner.down_after_seconds)


@pytest.mark.parametrize(
    ("line", "problem"),
    [
        ("jobs: [{severity: loud}]", "severity is 'loud': write critical, warning or info"),
        ("jobs: [{teem: web}]", "did you mean 'team'"),
    ],
)
def test_an_invalid_default_is_refused(line, problem):
    """With its line and what to write, by every command that reads the file."""
    with pytest.raises(SettingsError, match=problem):
        parse_settings(f"{REGION}{line}\n")


def test_check_names_settings_of_jobs_that_cannot_be_understood():
    """Once, however many Prometheus servers say it."""
    wrong = ("shop", "pay", "outrider_severity is 'loud': write critical, warning or info")
    facts = Facts(
        agents=(), regions=(), prometheus=tuple(PrometheusFacts(url=url, job_problems=(wrong,)) for url in "ab")
    )

    [finding] = [finding for check in JOB_CHECKS for finding in check.findings(facts)]

    assert ("job pay, namespace shop", wrong[2]) == (finding.place, finding.seen)
