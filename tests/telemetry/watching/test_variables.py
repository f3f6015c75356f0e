"""A variable counts as missing only if the token would list it."""

import pytest

from compose.install.builder.serve_files import policy_text
from telemetry.alerting.evidence import ClusterEvidence, RequiredVariables, Variable
from tests.telemetry.recovery.jobs import Job
from tests.telemetry.recovery.world import living
from tests.telemetry.watching.test_quotes import groups
from tests.telemetry.watching.workload_life import START, Life

WITHOUT_LIST = 'namespace "*" { policy = "read" }'


@pytest.mark.parametrize(
    ("rules", "is_warned"),
    [
        (policy_text(), True),
        (WITHOUT_LIST, False),
        (policy_text() + WITHOUT_LIST.replace("*", "shop"), False),
        (policy_text().replace('path "*"', 'path "team/*"'), False),
    ],
    ids=["the shipped policy", "no right to list", "a closer namespace", "other paths"],
)
def test_a_missing_variable_warns_only_if_the_token_could_list_it(rules, is_warned):
    with living(1) as world:
        world.region.policy = rules
        Job(world.region, "web", variable="nomad/jobs/web").submit()
        world.run(150)

        assert is_warned == bool(world.alerts({"alert": "NomadJobCannotRestart"}))


@pytest.mark.parametrize(
    ("secret", "is_required"),
    [
        ({}, True),
        ({"Config": {"namespace": "default"}}, True),
        ({"Config": {"namespace": "other"}}, False),
        ({"Provider": "vault"}, False),
        ({"Path": "jobs/${NOMAD_JOB_NAME}"}, False),
    ],
)
def test_a_secret_block_needs_its_variable(secret, is_required):
    life = Life()
    life.job(TaskGroups=groups(Templates=None, Secrets=[{"Provider": "nomad", "Path": "db", **secret}]))
    life.allocation(1, "running")
    missing = Variable("default", "db")
    evidence = ClusterEvidence()
    evidence.required_variables = RequiredVariables(missing={missing}, jobs={("default", "web")})

    for now in range(100, 200, 5):
        life.workload.evaluate(START + now, evidence=evidence)

    assert is_required == (missing in life.workload.required_variables())
    causes = [record.brief.cause for record in life.workload.alert_store.records()]
    assert (["Variable db does not exist, and a secret block needs it."] if is_required else []) == causes
