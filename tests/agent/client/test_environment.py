"""A task's environment and the words in its configuration."""

import pytest
from msgspec.structs import replace

from agent.client.environment import TaskPaths, Words, task_env
from agent.model.alloc import Allocation, PortMapping
from agent.model.job import Job, Resources, Task, TaskGroup
from agent.model.node import Node

NODE = Node(id="n1", name="c1", attributes={"kernel.name": "linux"}, meta={"rack": "r1"}, node_class="big")
PATHS = TaskPaths(alloc="/a/alloc", local="/a/t/local", secrets="/a/t/secrets")
TASK = Task(name="t", env={"MINE": "${NOMAD_TASK_NAME}@${node.unique.name}", "PATH": "/mine"}, meta={"a-b": "task"})
ALLOC = Allocation(
    id="54624495-1c36-932a-c986-29d011b39632", name="web.app[3]", eval_id="e", node_id="n1", node_name="c1",
    job_id="web", task_group="app", task_resources={"t": Resources(cpu=50, memory_mb=32)},
    job=Job(id="web", name="Web", meta={"a-b": "job", "c": "job"}, task_groups=[TaskGroup(name="app", tasks=[TASK])]),
)  # fmt: skip


def test_the_environment_says_who_and_where_the_task_is():
    """Nomad's variables, the meta of job, group and task, and the task's own env, which wins."""
    env = task_env(ALLOC, TASK, NODE, "global", PATHS, {"PATH": "/bin", "VAULT_TOKEN": "s", "LANG": "C"})

    assert {
        "NOMAD_ALLOC_DIR": "/a/alloc", "NOMAD_TASK_DIR": "/a/t/local", "NOMAD_SECRETS_DIR": "/a/t/secrets",
        "NOMAD_ALLOC_ID": ALLOC.id, "NOMAD_SHORT_ALLOC_ID": "54624495", "NOMAD_ALLOC_NAME": "web.app[3]",
        "NOMAD_ALLOC_INDEX": "3", "NOMAD_GROUP_NAME": "app", "NOMAD_TASK_NAME": "t", "NOMAD_JOB_ID": "web",
        "NOMAD_JOB_NAME": "Web", "NOMAD_NAMESPACE": "default", "NOMAD_DC": "dc1", "NOMAD_REGION": "global",
        "NOMAD_CPU_LIMIT": "50", "NOMAD_MEMORY_LIMIT": "32", "NOMAD_META_a_b": "task", "NOMAD_META_A_B": "task",
        "NOMAD_META_c": "job", "NOMAD_META_C": "job", "LANG": "C", "MINE": "t@c1", "PATH": "/mine",
    } == env  # fmt: skip


@pytest.mark.parametrize(
    ("text", "filled"),
    [
        ("${attr.kernel.name}", "linux"),
        ('${meta.rack}/${meta["rack"]}', "r1/r1"),
        ("${node.class} ${node.datacenter} ${node.pool} ${node.unique.id} ${node.region}", "big dc1 default n1 eu"),
        ('${env["X"]} ${env.X} ${NOMAD_DC}', "x x dc9"),
        ("${attr.unknown} ${NOPE} $X {X}", "${attr.unknown} ${NOPE} $X {X}"),
    ],
)  # fmt: skip
def test_references_are_filled_in(text, filled):
    """Known references are replaced, unknown ones stay as they are."""
    words = Words({"X": "x", "NOMAD_DC": "dc9"}, NODE, "eu")

    assert filled == words.fill(text)


def test_configurations_are_filled_in_all_their_depth():
    """Strings in lists and maps are filled, numbers stay what they are."""
    words = Words({}, NODE, "eu")

    assert {"args": ["n1", 1, {"k": "linux"}]} == words.fill_all(
        {"args": ["${node.unique.id}", 1, {"k": "${attr.kernel.name}"}]}
    )


def env_of(task=TASK, alloc=ALLOC, **options):
    return task_env(alloc, task, NODE, "global", PATHS, {}, **options)


def test_meta_is_filled_in_and_env_sees_the_result():
    """Keys and values of meta take Nomad's variables and the node's. A name with a dot exists with and without it."""
    meta = {"shard": "s${NOMAD_ALLOC_INDEX}-${node.datacenter}", "${meta.rack}": "key", "a.b": "dot"}

    env = env_of(Task(name="t", meta=meta, env={"COPY": "${NOMAD_META_shard}", "${NOMAD_DC}": "kept"}))

    names = ("NOMAD_META_shard", "COPY", "NOMAD_META_r1", "NOMAD_META_a.b", "NOMAD_META_A_B", "${NOMAD_DC}")
    assert ["s3-dc1", "s3-dc1", "key", "dot", "dot", "kept"] == [env[name] for name in names]


def test_optional_meta_that_a_dispatch_leaves_out_is_empty():
    """Otherwise the task would get the text of the reference."""
    job = replace(ALLOC.job, dispatched=True, parameterized_job={"MetaOptional": ["size", "c"]})

    env = env_of(Task(name="t", env={"BOTH": "${NOMAD_META_size}/${NOMAD_META_c}"}), replace(ALLOC, job=job))

    assert "/job" == env["BOTH"]


def test_a_task_on_the_bridge_knows_its_own_address():
    """The port is the one inside the network."""
    alloc = replace(ALLOC, ports=(PortMapping("http", 20_001, 80, "10.0.0.1"),))

    assert "172.26.64.2:80" == env_of(alloc=alloc, bridge_address="172.26.64.2")["NOMAD_ALLOC_ADDR_http"]


def test_a_configuration_has_escapes_and_references_in_keys():
    """Two dollar signs keep a reference for the task's shell."""
    config = {"labels": {"${meta.rack}": "${node.attr.kernel.name}"}, "args": ["$${X} ${X} %%{ $$ 5%%"]}

    filled = Words({"X": "x"}, NODE, "eu").fill_all(config, escapes=True)

    assert {"labels": {"r1": "linux"}, "args": ["${X} x %{ $$ 5%%"]} == filled
