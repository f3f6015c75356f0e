"""The ACL policy of `serve`."""

import re

from compose.install.builder.serve_files import policy_text
from telemetry.nomad.source import Source


def test_the_policy_allows_every_source_and_nothing_else():
    policy = " ".join(re.sub(r"#.*", "", policy_text()).split())
    policy = policy.replace('variables { path "*" { capabilities = ["list"] } }', "")

    rules = {" ".join(rule.split()) for rule in re.findall(r'\w+(?: "[^"]+")? \{[^}]*\}', policy)}

    assert {source.policy for source in Source} - {"none"} == rules
