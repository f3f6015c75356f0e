"""Templates give the same text as on Nomad 1.11.3. `tests.agent.sequences.record` renews the recorded texts."""

import json

import msgspec

from agent.client.template.answers import Answers, Known, Query
from agent.client.template.consul import ConsulQuery
from agent.client.template.functions import FUNCTIONS
from agent.client.template.orders import Order, Place, carry_out
from agent.client.template.timestamp import timestamp
from agent.config.schema import TemplateLimits
from agent.model.blocks import Template
from agent.model.job import Job, Task, TaskGroup
from agent.model.node import Node
from agent.model.records import Variable
from agent.model.template_functions import NAMES, warnings
from agent.rpc import records as r
from agent.vault.query import VaultQuery
from tests.agent.sequences.record import RECORDED
from tests.agent.sequences.templates import ITEMS, SERVICES, whole

VARIABLES = [Variable("default", "nomad/jobs", ITEMS)]
INSTANCES = [
    {"ID": each["PortLabel"], "ServiceName": each["Name"], "Port": int(each["PortLabel"]), "JobID": "fixed", "Datacenter": "dc1", **each}
    for each in SERVICES
]  # fmt: skip
ANSWERS = {
    Query(r.VARIABLE_READ.name, "default", "nomad/jobs"): VARIABLES,
    **{Query(r.VARIABLE_LIST.name, "default", prefix=each): VARIABLES for each in ("nomad", "nomad/jobs")},
    Query(r.SERVICE_LIST.name, "default"): INSTANCES,
    **{
        Query(r.SERVICE_GET.name, "default", name): [each for each in INSTANCES if each["Name"] == name]
        for name in ("fixed-web", "fixed-db", "absent")
    },
}


def rendered(text, answers=ANSWERS):
    place = Place(b"/absent", "t", False, {"NOMAD_DC": b"dc1"}, Node(id="n", meta={"rack": "r1"}), "global")
    encoded = [(question, msgspec.json.encode(answer)) for question, answer in answers.items()]
    known = Known("global", "default", True, encoded, has_vault=True)
    result = carry_out(Order(TemplateLimits(), place, [Template(dest_path="o", embedded_tmpl=text)], known), id)
    return result.texts[0].decode(errors="replace") if result.texts else result.error or result.missing


def test_generated_templates_give_nomads_text():
    """They use variables, services, and the functions that need no data."""
    texts = json.loads(RECORDED.read_text())

    assert [] == [(line, text, ours) for line, text in texts.items() if text != (ours := rendered(whole(line)))]


def test_a_number_from_vault_is_a_text_that_also_counts_as_a_number():
    """Nomad has the text, and fails a template that compares it with a number."""
    answers = {VaultQuery("read", "a"): {"auth": None, "data": {"n": 12345678, "zero": 0}}}
    text = '{{ .n }} {{ eq .n "12345678" }} {{ not .zero }} {{ toJSON . }} {{ eq .n 12345678 }} {{ add 1 .zero }}'

    found = rendered('{{ with (secret "a").Data }}' + text + "{{ end }}", answers)

    assert '12345678 true false {"n":12345678,"zero":0} true 1' == found


def test_keys_of_consul_become_maps():
    """The safe functions wait while there is no key."""
    answers = {ConsulQuery("/v1/kv/p/", (("recurse", "true"),)): [{"Key": "p/a/b", "Value": "eA=="}]}

    assert "map[a:map[b:x]] x" == rendered('{{ safeTree "p" | explode }} {{ (tree "p" | byKey).a.b.Value }}', answers)
    assert "Missing: kv.list(p)" == rendered('{{ safeLs "p" }}', answers)


def test_a_time_has_gos_layout():
    """Go's reference time looks like the layout."""
    layout = "Monday Jan _2 2006-01-02 15:04:05.000 3PM"

    assert (layout.replace("_", " "), "1970-01-01T00:00:09Z", "9") == (
        timestamp(1136214245, layout),
        timestamp(9),
        timestamp(9.5, "unix"),
    )


def test_servers_warn_of_exactly_the_functions_that_clients_lack():
    """Words in texts, comments and fields are no functions."""

    def warned(text, **fields):
        task = Task(templates=[{"DestPath": "o", "EmbeddedTmpl": text, **fields}])
        return "".join(warnings(Job(task_groups=[TaskGroup(tasks=[task])])))

    assert NAMES.issuperset({*FUNCTIONS, *Answers(Known("", "", False)).functions})
    assert "" == rendered("{{ if false }}{{ " + " ".join(NAMES) + " }}{{ end }}")
    assert "" == "".join(warned(whole(line)) for line in json.loads(RECORDED.read_text()))
    assert 'calls "plugin", which' in warned('a {{/* b }} c */}}{{ "}} d" | plugin $e.f }} g')
    assert 'calls "b", which' in warned("{{ a }} [[ b ]]", LeftDelim="[[", RightDelim="]]")
