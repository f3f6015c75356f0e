"""What a token may change, from its policies as Nomad returns them."""

import msgspec
import pytest

from telemetry.nomad.write_rights import PolicyRules, WriteRights

WRITE, READ, DENY = ["read-job", "submit-job"], ["read-job"], ["deny"]


def rights(*policies):
    return WriteRights(tuple(msgspec.convert(policy, PolicyRules) for policy in policies))


def namespaces(**capabilities):
    rules = [{"Name": name.replace("_", "*"), "Capabilities": each} for name, each in capabilities.items()]
    return {"Namespaces": rules}


@pytest.mark.parametrize(
    ("policies", "may_change"),
    [
        ([], False),
        ([namespaces(shop=WRITE)], True),
        ([namespaces(shop=READ)], False),
        ([namespaces(shopping=WRITE)], False),
        ([namespaces(_=WRITE)], True),
        ([namespaces(_=WRITE, shop=READ)], False),
        ([namespaces(_=WRITE), namespaces(sh_=READ)], False),
        ([namespaces(_=READ, s_p=WRITE)], True),
        ([namespaces(shop=READ), namespaces(shop=WRITE)], True),
        ([namespaces(shop=WRITE), namespaces(shop=DENY)], False),
    ],
)
def test_the_closest_rule_of_a_namespace_decides(policies, may_change):
    assert may_change == rights(*policies).changes_jobs("shop")


def test_clients_and_servers_need_their_own_rule_and_a_deny_wins():
    node, operator = {"Node": {"Policy": "write"}}, {"Operator": {"Policy": "write"}}

    assert (True, False) == (rights(node).changes_clients, rights(node).changes_servers)
    assert (False, True) == (rights(operator).changes_clients, rights(operator).changes_servers)
    assert not rights(node, {"Node": {"Policy": "deny"}}).changes_clients
    assert not rights({"Node": {"Policy": "read"}}).changes_clients
