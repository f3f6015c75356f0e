"""Every alert says which thing is affected."""

import re

import pytest

from alert_rules.alerts import SPECS
from alert_rules.choices.settings import SHIPPED
from alert_rules.rule_set import rule_set
from telemetry.alerting.advice import outline

RULES = rule_set(SHIPPED)
SUBJECTS = {
    "instance", "server", "client", "node_id", "datacenter", "namespace", "exported_job", "task_group", "task", "plugin",
    "disk", "driver", "scheduler",
}  # fmt: skip
"""Labels that say which thing an alert is about."""
ABOUT_A_REGION = {
    "NomadAclReplicationStalled", "NomadClusterShrunk", "NomadCommitSlow", "NomadEvalBrokerPaused",
    "NomadEvaluationBacklog", "NomadEvaluationsFailing", "NomadEvaluationsStuck", "NomadHeartbeatsStretched",
    "NomadLeaderFlapping", "NomadLeaseLost", "NomadNoSchedulerWorkers", "NomadPlanQueueBacklog", "NomadRegionCutOff",
    "NomadExpectedServersOutdated", "NomadNoLeader", "NomadServerCountUnwise", "NomadTwoLeaders", "NomadMetricsMissing",
    "NomadTestJobFailing",
}  # fmt: skip
"""The affected thing is the region itself, its leader, its scheduler or its number of servers."""
BY_COMMAND = {
    "NomadFollowersSlow", "NomadHeartbeatsMissed", "NomadEvaluationsBlocked", "NomadMemberFlapping", "NomadMemberFailed",
    "NomadMembersDisagree", "NomadConsulSyncFailing", "NomadVersionSkew", "OutriderBlind",
}  # fmt: skip
"""The description gives the command that names the affected things. An alert of `serve` names them in its cause."""

every_alert = pytest.mark.parametrize("spec", SPECS, ids=lambda spec: spec.alert)


def subjects_of(spec):
    """Return the labels that tell two alerts of *spec* apart."""
    labels = rule_set(SHIPPED).alert(spec.alert).surely_labelled & SUBJECTS
    # The series of a target may have the first two labels, but need not. A name makes an ID needless.
    return labels - (
        {"exported_job", "datacenter"} if "instance" in labels else {"node_id"} if "client" in labels else set()
    )


def description_of(spec):
    return RULES.alert(spec.alert).document(SHIPPED.links)["annotations"]["description"]


@every_alert
def test_a_summary_names_every_label_that_tells_two_alerts_apart(spec):
    """A pager may show nothing but the summary."""
    assert set() == subjects_of(spec) - spec.summary_labels


@every_alert
def test_an_alert_without_a_subject_label_says_how_to_find_the_subject(spec):
    """The exceptions are listed, so that a new alert needs a decision."""
    is_named = bool(subjects_of(spec)) or spec.judged or spec.alert in BY_COMMAND or "node_pool" in spec.description

    assert is_named or spec.alert in ABOUT_A_REGION
    assert "region" in spec.summary_labels or subjects_of(spec)


# `why` would only say that the jobs of these alerts are healthy.
OF_HEALTHY_JOBS = {"NomadJobCannotRestart", "NomadJobErrorBudgetSpent", "NomadJobExpectationInvalid"}
EXPLAINED = [spec for spec in SPECS if "exported_job" in spec.summary_labels and spec.alert not in OF_HEALTHY_JOBS]


@pytest.mark.parametrize("spec", EXPLAINED, ids=lambda spec: spec.alert)
def test_an_alert_about_a_job_names_outrider_why(spec):
    """It is the first command, with the job's names quoted."""
    commands = re.findall(r"`([^`]*)`", outline(spec.judged) if spec.judged else description_of(spec))

    first = next(each for each in commands if each.startswith(("nomad ", "outrider ")))
    namespace = "*namespace* *job*" if spec.judged else '{{ template "word" $labels.namespace }}'
    place = "" if spec.judged else " -address SERVER_URL -region REGION"
    assert first.startswith(f"outrider why{place} -namespace {namespace}")
