"""What a dev agent exports after the requests of `families`. `make catalogue` makes the same requests to a real Nomad."""

import time

import pytest

from telemetry.catalogue import acl, calls, client, fsm, job, rpc, state
from tests.telemetry.families import played

pytestmark = pytest.mark.slow

ONCE = {
    calls.ALLOC: "get_service_registrations stop",
    calls.DEPLOYMENT: "allocations fail pause promote set_alloc_health",
    calls.HOST_VOLUME: "create delete",
    calls.JOB: "dispatch evaluate get_job_submission revert scale stable",
    calls.KEYRING: "list_public rotate",
    calls.NAMESPACE: "delete_namespaces get_namespace upsert_namespaces",
    calls.NODE_POOL: "delete_node_pools get_node_pool upsert_node_pools",
    calls.PERIODIC: "force",
    calls.SCALING: "get_policy",
    calls.SEARCH: "fuzzy_search",
    calls.SERVICE_REGISTRATION: "delete_id get_service",
    calls.VARIABLES: "read",
    calls.VARIABLES_APPLY: "delete lock_acquire set",
    calls.APPLY: "acl_auth_method_upsert acl_auth_method_delete acl_binding_rule_upsert acl_binding_rule_delete "
    "acl_role_upsert acl_role_delete_by_id acl_policy_delete acl_token_delete deployment_alloc_health "
    "deployment_promotion job_stability namespace_upsert namespace_delete node_pool_upsert node_pool_delete",
    acl.APPLY: "policy_upsert token_bootstrap token_upsert",
    acl.CALLS: " ".join(word for word in acl.WORDS.values() if word.startswith(("list", "upsert", "delete", "get"))),
    client.ALLOCATIONS_CHANGE: "restart signal",
    client.FILE_SYSTEM_READ: "logs stat",
}
"""The timers of the requests that are made once."""


@pytest.fixture(scope="module")
def scene():
    """The scene after all requests."""
    return played()


def test_each_request_is_counted_once_under_nomads_name(scene):
    """An agent that is server and client makes no call over the network, and counts its calls all the same."""
    names = [f"{metric.name.format(word)}_count" for metric, words in ONCE.items() for word in words.split()]
    names += [f"{each.name}_count" for each in (client.ALLOCATIONS_CHECKS, client.CLIENT_STATS_STATS, fsm.APPLY_SCHEDULER_CONFIG)]  # fmt: skip
    names += [each.name for each in (rpc.RPC_JOB_SUBMISSION_READ, rpc.RPC_NAMESPACE_READ, rpc.RPC_NODE_POOL_READ, rpc.RPC_PERIODIC_WRITE)]  # fmt: skip
    often = [rpc.RPC_QUERY.name, rpc.RPC_HOST_VOLUME_READ.name, client.TASK_HOOK_PRESTART_FAILED.name]
    often += [f"{name}_count" for name in (calls.REMOVE.name.format("delete_eval"), fsm.APPLY_WRAPPED_ROOT_KEY_UPSERT.name)]  # fmt: skip

    assert {} == {name: scene.values(name) for name in names if scene.values(name) != [1]}
    assert [] == [name for name in often if not any(scene.values(name))]
    assert [3] == scene.values(f"{calls.APPLY.name.format('sv_operation')}_count")
    assert [1] == scene.values(f"{calls.CLIENT.name.format('deregister')}_count")


@pytest.mark.parametrize("name", [job.SUMMARY_RUNNING.name, client.ALLOCS_MEMORY_RSS.name])
def test_children_have_nomads_labels(scene, name):
    """The value of `dispatch_id` or `periodic_id` is what follows `dispatch-` or `periodic-` in the job's id."""
    found = {each["parent_id"]: each for each in (dict(own) for series, own in scene.seen if series == name) if "parent_id" in each}  # fmt: skip

    assert found["part"]["job"] == f"part/dispatch-{found['part']['dispatch_id']}"
    assert found["cron"]["job"] == f"cron/periodic-{found['cron']['periodic_id']}"
    assert ("periodic_id" in found["part"], "dispatch_id" in found["cron"]) == (False, False)


def test_a_delayed_replacement_is_announced(scene):
    """The job may be rescheduled twice, each time after an hour."""
    attempted, limit, (until,) = (
        scene.values(each.name, job="failing")
        for each in (job.RESCHEDULE_ATTEMPTED, job.RESCHEDULE_LIMIT, job.RESCHEDULE_WAIT_UNTIL)
    )

    assert ([0], [2]) == (attempted, limit)
    assert until == pytest.approx(time.time() + 3600, abs=900)


def test_locks_are_counted(scene):
    """One lock is held, and none has expired."""
    gauges = (state.VARIABLES_LOCKS_TTL_TIMER_NUM, state.VARIABLES_LOCKS_DELAY_TIMER_NUM)

    assert [[1], [0]] == [scene.values(each.name) for each in gauges]


def test_the_peak_of_an_isolated_task_is_within_its_limit(scene):
    """A raw_exec task has no such figures."""
    peak = client.ALLOCS_MEMORY_DETAILS.name.format("max_usage")
    if not scene.values(client.ALLOCS_MEMORY_RSS.name, job="isolated"):
        pytest.skip("the exec driver does not work on this machine")

    (cache,) = scene.values(client.ALLOCS_MEMORY_DETAILS.name.format("cache"), job="isolated")
    assert all(cache <= each <= 32 << 20 for each in scene.values(peak, job="isolated"))
    assert [] == scene.values(peak, job="web")
