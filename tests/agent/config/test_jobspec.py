import json
from pathlib import Path

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from agent.hcl.ast import HclError
from agent.jobspec.parser import parse_job
from agent.jobspec.schema import GROUP, JOB, TASK

DATA = Path(__file__).parent / "data"
WEB = (DATA / "web.nomad.hcl").read_text()


def job_of(text: str, **variables: str) -> dict:
    return parse_job(text, "j.hcl", variables)


def task_of(text: str) -> dict:
    return job_of(f'job "j" {{\n group "g" {{\n task "t" {{\n{text}\n}}\n}}\n}}')["TaskGroups"][0]["Tasks"][0]


def test_a_job_of_everything_becomes_the_body_of_the_api():
    """
    Variables, locals, dynamic blocks, short constraints, static ports, services, templates: each in its API field.
    """
    job = parse_job(WEB, "web.nomad.hcl", {"count": "3", "image_tag": "2.0"})

    assert json.loads((DATA / "web.job.json").read_text()) == job


@pytest.mark.parametrize("text", ['{"Job": {"ID": "a", "TaskGroups": []}}', '\ufeff {"ID": "a", "TaskGroups": []}'])
def test_a_json_job_is_taken_as_it_is(text):
    """JSON may hold the job bare or below "Job"."""
    assert {"ID": "a", "TaskGroups": []} == job_of(text)


@pytest.mark.parametrize(
    ("block", "constraint"),
    [
        (
            'attribute = "${attr.os.name}"\n value = "debian"',
            {"LTarget": "${attr.os.name}", "Operand": "=", "RTarget": "debian"},
        ),
        ('attribute = "a"\n operator = "!="\n value = "b"', {"LTarget": "a", "Operand": "!=", "RTarget": "b"}),
        ('attribute = "a"\n version = "> 1"', {"LTarget": "a", "Operand": "version", "RTarget": "> 1"}),
        ('attribute = "a"\n regexp = "x.*"', {"LTarget": "a", "Operand": "regexp", "RTarget": "x.*"}),
        (
            'attribute = "a"\n set_contains_any = "x,y"',
            {"LTarget": "a", "Operand": "set_contains_any", "RTarget": "x,y"},
        ),
        ("distinct_hosts = true", {"Operand": "distinct_hosts"}),
        (
            'distinct_property = "${meta.rack}"\n value = "2"',
            {"Operand": "distinct_property", "LTarget": "${meta.rack}", "RTarget": "2"},
        ),
    ],
)
def test_constraints_have_short_forms(block, constraint):
    """The short forms become operator and operands, as the API has them."""
    assert [constraint] == job_of(f'job "j" {{\n constraint {{\n {block}\n }}\n}}')["Constraints"]


LONE = {"Name": "t", "Tasks": [{"Name": "t", "Driver": "raw_exec", "Vault": {"Role": "r"}}]}
PARTS = {
    "a lone task gets a group of its name, and the job's vault": (
        'vault { role = "r" }\n task "t" { driver = "raw_exec" }', {"TaskGroups": [LONE]},
    ),
    "a schedule is cron": (
        'periodic {\n cron = "*/5 * * * *"\n prohibit_overlap = true\n }',
        {"Periodic": {"Spec": "*/5 * * * *", "SpecType": "cron", "ProhibitOverlap": True}},
    ),
    "a group's vault is that of tasks without one": (
        'group "g" {\n vault { role = "r" }\n task "a" {}\n task "b" { vault { role = "own" } }\n }',
        {"TaskGroups": [{"Name": "g", "Tasks": [
            {"Name": "a", "Vault": {"Role": "r"}}, {"Name": "b", "Vault": {"Role": "own"}},
        ]}]},
    ),
    "scaling of a group is horizontal": (
        'group "g" {\n scaling {\n max = 3\n policy { cooldown = "1m" }\n }\n }',
        {"TaskGroups": [{"Name": "g", "Scaling": {"Type": "horizontal", "Max": 3, "Policy": {"cooldown": "1m"}}}]},
    ),
}  # fmt: skip


@pytest.mark.parametrize("part", PARTS)
def test_parts_of_a_job_stand_where_the_api_has_them(part):
    """What a job file leaves to be understood is said."""
    text, wanted = PARTS[part]

    assert {"ID": "j", "Name": "j", **wanted} == job_of(f'job "j" {{\n {text}\n}}')


def test_parts_of_a_task_stand_where_the_api_has_them():
    """An unnamed identity is the default; a task scales by cpu or mem; blocks that only the driver knows are lists."""
    task = task_of(
        'identity { env = true }\nidentity {\n name = "aws"\n aud = ["sts"]\n ttl = "1h"\n}\n'
        'scaling "cpu" { max = 500 }\n'
        'config {\n mount { a = 1 }\n mount { a = 2 }\n log "x" { b = true }\n}'
    )

    assert {"Name": "default", "Env": True} == task["Identity"]
    assert [{"Name": "aws", "Audience": ["sts"], "TTL": 3600 * 10**9}] == task["Identities"]
    assert [{"Type": "vertical_cpu", "Max": 500}] == task["ScalingPolicies"]
    assert {"mount": [{"a": 1}, {"a": 2}], "log": [{"x": {"b": True}}]} == task["Config"]


@pytest.mark.parametrize(
    ("declaration", "given", "value"),
    [
        ('default = "x"', {}, "x"),
        ('default = "x"', {"v": "[1]"}, "[1]"),
        ("type = number\n default = 1", {"v": "7"}, 7),
        ("default = 1", {"v": "7"}, 7),
        ("type = bool", {"v": "true"}, True),
        ("type = list(string)", {"v": '["a", 1]'}, ["a", "1"]),
        ("type = map(number)", {"v": '{a = "1"}'}, {"a": 1}),
        ("type = object({a = string, b = optional(number)})", {"v": '{a = "x"}'}, {"a": "x", "b": None}),
        ("", {"v": "text"}, "text"),
    ],
)
def test_variables_take_their_values_in_their_types(declaration, given, value):
    """A given value is read in the declared type, or in that of the default, or as a string."""
    text = f'variable "v" {{\n{declaration}\n}}\njob "j" {{\n meta {{ v = jsonencode(var.v) }}\n}}'

    assert value == json.loads(job_of(text, **given)["Meta"]["v"])


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("", 'j.hcl:1:1: found no job, expected job "name" { … }'),
        ("jobs {}", 'j.hcl:1:1: found "jobs", expected job "name" { … }; did you mean "job"?'),
        ("job {}", 'j.hcl:1:1: found 0 labels, expected job "name" { … }'),
        ('job "a" {}\njob "b" {}', "j.hcl:2:1: found a second job, expected one; the first is at j.hcl:1"),
        ('job "j" {\n tpye = "batch"\n}', 'j.hcl:2:2: found "tpye", which job "j" does not have; did you mean "type"?'),
        ('job "j" {\n grup "g" {}\n}', 'j.hcl:2:2: found "grup", which job "j" does not have; did you mean "group"?'),
        ('job "j" {\n priority = "high"\n}', 'j.hcl:2:13: priority: "high" is no number, expected a whole number'),
        ('job "j" {\n type = "a"\n type = "b"\n}', 'j.hcl:3:2: found type again in job "j", first set at j.hcl:2'),
        ('job "j" {\n group "g" {}\n group "g" {}\n}', 'j.hcl:3:2: found group "g" again, first at j.hcl:2'),
        ('job "j" {\n group {}\n}', 'j.hcl:2:2: found 0 labels, expected group "name" { … }'),
        ('job "j" {\n update "x" {}\n}', "j.hcl:2:2: found 1 labels, expected update { … }"),
        ('job "j" {\n update { stagger = "3 s" }\n}', 'j.hcl:2:21: stagger: "3 s" is no duration'),
        ('job "j" {\n multiregion {}\n}', 'j.hcl:2:2: found multiregion in job "j", but jobs over several regions'),
        ('job "j" {\n type = var.x\n}', 'j.hcl:2:9: found the variable "x", which is not declared'),
        ('variable "x" {}\njob "j" {}', 'j.hcl:1:1: the variable "x" has no value: give it with -var x=… or a default'),
        ('variable "n" { type = number }\njob "j" {}', "the value of variable n"),
        ('locals {\n a = local.b\n b = local.a\n}\njob "j" { type = local.a }', "j.hcl:3:6: found a circle: a → b → a"),
        ('job "j" {\n dynamic "group" {\n  labels = ["g"]\n }\n}', "j.hcl:2:2: found a dynamic block without for_each"),
        ('{"Job": [}', "j.hcl:1:10: found no JSON: expecting value"),
        ('{"a": 1}', 'j.hcl:1:1: found a JSON object without "ID"'),
    ],
)
def test_a_wrong_job_is_refused_with_its_place(text, message):
    """File, line, column, what was found, and the nearest name there is."""
    variables = {"n": "many"} if "number }" in text else {}

    with pytest.raises(HclError) as raised:
        job_of(text, **variables)

    assert str(raised.value).startswith(message)


@pytest.mark.parametrize(
    ("variables", "message"),
    [
        ({"image_tga": "1"}, 'the variable "image_tga", which is not declared; did you mean "image_tag"'),
        ({"count": "0"}, "The count must be positive"),
    ],
)
def test_a_value_that_cannot_be_is_refused(variables, message):
    """A typing error in -var with the nearest declared name, and what a validation block forbids in its own words."""
    with pytest.raises(HclError, match=message):
        parse_job(WEB, "web.nomad.hcl", variables)


DOUBLING = "\n".join(f"a{n} = [local.a{n - 1}, local.a{n - 1}]" for n in range(1, 25))


@pytest.mark.parametrize(
    ("values", "use", "message"),
    [
        (f'a0 = ["x", "y"]\n{DOUBLING}', "meta { a = jsonencode(local.a24) }", "levels or 100000 parts"),
        (
            "bad = var.nothing\n a = try(local.bad, 1)", "priority = local.a\n type = local.bad",
            'the variable "nothing", which is not declared',
        ),
    ],
    ids=["values that double at each step", "an error that try() caught is no circle"],
)  # fmt: skip
def test_a_local_value_that_cannot_be_is_refused(values, use, message):
    """Before it fills the memory, and with the same error however often it is asked for."""
    with pytest.raises(HclError, match=message):
        job_of(f'locals {{\n{values}\n}}\njob "j" {{\n{use}\n}}')


WORDS = sorted(
    {*JOB.fields, *JOB.blocks, *GROUP.fields, *GROUP.blocks, *TASK.fields, *TASK.blocks, "dynamic", "content"}
)
VALUES = ['"x"', "1", "true", "null", "[]", '["a"]', "{}", "{ a = 1 }", "[{ a = 1 }]", "var.v", '"${local.l}"', '"30s"']


def items(inner):
    attribute = st.builds("{} = {}".format, st.sampled_from(WORDS), st.sampled_from(VALUES))
    block = st.builds(
        lambda name, label, body: f"{name}{label} {{\n" + "\n".join(body) + "\n}",
        st.sampled_from(WORDS),
        st.sampled_from(["", ' "l"', ' "l" "m"']),
        st.lists(inner, max_size=3),
    )
    return attribute | block


@settings(max_examples=200, deadline=None)
@given(st.recursive(st.just("# nothing"), items, max_leaves=12))
@example("all_at_once = []")
def test_no_job_raises_anything_but_an_hcl_error(body):
    """Whatever blocks and values stand where, the end is a job that JSON can carry, or an HclError with a place."""
    text = f'variable "v" {{ default = [1] }}\nlocals {{ l = var.v }}\njob "j" {{\n{body}\n}}'

    try:
        ended = json.dumps(job_of(text))
    except HclError as error:
        ended = str(error)

    assert ended.startswith(("{", "j.hcl:"))
