"""A variable counts as missing only if the token would list it."""

import pytest

from compose.install.builder.serve_files import policy_text
from tests.telemetry.recovery.jobs import Job
from tests.telemetry.recovery.world import living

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
