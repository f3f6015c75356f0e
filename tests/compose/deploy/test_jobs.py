"""The job files: what they may ask of the servers, and that the operator's text arrives as it was."""

import json
import random

import pytest

from agent.client.template.parser import Parser
from agent.client.template.render import render
from agent.jobspec.parser import parse_job
from compose.install.builder import carried
from compose.install.builder.document import Document
from compose.install.builder.hcl import Block, Lines
from compose.install.builder.job import job_files
from compose.install.builder.nomad_templates import literal
from compose.settings.file import parse_settings
from compose.settings.yaml_loader import load_values
from compose.settings.yaml_reader import SettingsError
from tests.compose.deploy.world import SETTINGS

JOBS = ("outrider.nomad.hcl", "outrider-serve.nomad.hcl")
HOSTILE = ["${x}", "$${x}", "%{ if }", "{{ x }}", "}}", "$", "%", "{", "EOT", "\n", "\\", '"', "'", "#", ": ", "é", "\U0001f600", "\t", " "]  # fmt: skip


def tasks_of(text, name, **variables):
    job = parse_job(job_files(parse_settings(text))[f"jobs/{name}"], name, {"client": "c1", **variables})
    [group] = job["TaskGroups"]
    return group, {task["Name"]: task for task in group["Tasks"]}


@pytest.mark.parametrize("name", JOBS)
@pytest.mark.parametrize("driver", ["docker", "exec"])
def test_nothing_in_a_running_job_needs_a_server(name, driver):
    """Only the first task has templates, they read nothing on Nomad, and no task that runs on is ever given up."""
    group, tasks = tasks_of(SETTINGS + f"deploy: {{driver: {driver}}}\n", name)
    lasting = [task for task in tasks.values() if not task.get("Lifecycle")]

    assert "delay" == group["RestartPolicy"]["Mode"]
    assert [] == [each for each in (group, *tasks.values()) if each.get("Services")]
    assert [] == [task["Name"] for task in lasting if task.get("Templates") or task.get("RestartPolicy")]
    assert [] == [task["Name"] for task in tasks.values() if task.get("Identities")]
    assert {"Name": "default", "File": True} == tasks["serve"]["Identity"]
    settings, variables = (each["EmbeddedTmpl"] for each in tasks["prepare"]["Templates"])
    assert "{{" not in settings
    assert "" == rendered(variables).strip()


def rendered(template):
    """Render as on Nomad; a function that asks the servers would raise."""
    return render(Parser(template, "{{", "}}"), {"env": lambda name: "", "nomadVar": None, "nomadVarExists": None})


def test_the_data_follows_the_variable_volume():
    """With a volume every task mounts it; without one the disk is sticky."""
    sticky, without = tasks_of(SETTINGS, JOBS[0])
    mounted, with_volume = tasks_of(SETTINGS, JOBS[0], volume="big")

    assert (True, False) == (sticky["EphemeralDisk"]["Sticky"], mounted["EphemeralDisk"]["Sticky"])
    assert "--storage.tsdb.path=/alloc/data/prometheus" in without["prometheus"]["Config"]["args"]
    assert "--storage.tsdb.path=/data/prometheus" in with_volume["prometheus"]["Config"]["args"]
    assert "big" == mounted["Volumes"]["data"]["Source"]
    assert all(task["VolumeMounts"] for task in with_volume.values())


def test_grafanas_image_keeps_its_own_folders():
    """Its entry point stops if the parent of the plugins' folder is missing."""
    env = tasks_of(SETTINGS, JOBS[0])[1]["grafana"]["Env"]

    assert ["GF_PATHS_PROVISIONING"] == [name for name in env if name.startswith("GF_PATHS")]


def test_a_job_with_only_serve_has_no_receiver():
    """Its variable needs only the TLS files."""
    _, tasks = tasks_of(SETTINGS, JOBS[1])

    assert ["prepare", "wait", "serve", "forget"] == list(tasks)
    assert ["ca_pem"] == tasks["prepare"]["Config"]["args"][3:]
    assert "slack" not in json.dumps(tasks)


def test_several_regions_use_a_token():
    """Another region would refuse the identity."""
    regions = "".join(f"  - {{name: r{each}, servers: [{{name: s{each}, address: 'h{each}:1'}}]}}\n" for each in (1, 2))
    _, tasks = tasks_of(f"cluster: c\nserve: {{}}\nregions:\n{regions}", JOBS[1])

    assert not tasks["serve"].get("Identity")
    assert "--token-file=/alloc/secrets/nomad_token" in tasks["serve"]["Config"]["args"]
    assert "nomad_token" in tasks["prepare"]["Config"]["args"]


def test_files_of_one_name_get_different_items():
    """Two receivers must not share a secret by accident."""
    more = "  - {name: other, slack: {api_url_file: /elsewhere/slack.url}}\n"
    settings = parse_settings(SETTINGS + more + "alert_labels: {log_file: kept}\n")

    inside = carried.for_monitoring(settings)

    assert {"/tls/ca.pem", "/secret/slack-url", "/elsewhere/slack.url"} == set(inside.items.values())
    carried.use_items(document := Document(inside.text))
    files = [each.channel.api_url_file for each in parse_settings(document.bare()).rules.receivers]
    assert [f"/alloc/secrets/{name}" for name in inside.items if name.startswith("slack_url_")] == files
    assert "log_file: kept" in document.bare()


@pytest.mark.parametrize("seed", range(40))
def test_any_text_passes_through_hcl_and_the_template(seed):
    """A value of the operator's is never evaluated."""
    rng = random.Random(seed)
    text = "".join(rng.choices(HOSTILE, k=rng.randint(1, 12)))
    meta = Block("meta", {"quoted": text, "lines": Lines(text + "\n")})
    document = Document(SETTINGS)
    document.put("cluster", value=text)

    job = parse_job(str(Block('job "j"', blocks=(meta,))), "j.hcl", {})

    assert {"quoted": text, "lines": text + "\n"} == job["Meta"]
    assert (
        text == load_values(rendered(literal(document.bare())))["cluster"] == load_values(document.edited())["cluster"]
    )


def test_an_edit_keeps_comments_and_numbers_as_written():
    """Only the changed block is written again, and a new one goes above the last comment."""
    text = "# head\ncluster: 007 # why\n\n# about\nalertmanager_version: 0.30\ndeploy:\n  client: 010\n\n# end\n"
    document = Document(text)

    document.put("deploy", "driver", value="exec")
    document.put("prometheus", value="h:1")

    assert text.replace("010\n", "010\n  driver: exec\n\nprometheus: h:1\n") == document.edited()


@pytest.mark.parametrize(
    "text", ['{"deploy": {"client": "a"}, "other": {"client": "a"}}', "deploy: &x {client: a}\nother: *x\n"]
)
def test_an_edit_of_json_or_of_an_anchor_changes_one_place(text):
    """These files cannot be edited by lines."""
    document = Document(text)

    document.put("deploy", "client", value="b")

    assert {"deploy": {"client": "b"}, "other": {"client": "a"}} == load_values(document.edited())


@pytest.mark.parametrize(
    ("link", "expected"),
    [("http://old:3000/d/outrider-cluster", "http://new:1/d/outrider-cluster"), ("https://mine/d/x",) * 2],
)
def test_only_our_own_link_to_grafana_moves_with_the_job(link, expected):
    """An operator's link stays."""
    document = Document(f"prometheus: old:9090\nlinks: {{dashboard: '{link}'}}\n")

    carried.place(document, dict.fromkeys(("serve", "prometheus", "alertmanager", "grafana"), "new:1"))

    assert expected == document.text_at("links", "dashboard")


@pytest.mark.parametrize(
    ("section", "said"),
    [
        ("{driver: podman}", "deploy.driver is 'podman'"),
        ("{grafana: {port: 9090}}", "deploy.grafana.port is 9090, but prometheus already uses that port"),
        ("{client: a, second_client: a}", "set `client` to another client"),
        ("{copies: 3}", "deploy.copies is 3"),
        ("{addresses: [a, b]}", "two different IP addresses"),
        ("{cert_file: a}", "deploy.key_file is missing"),
        ("{serve: {port: 70000}}", "deploy.serve.port is 70000"),
        ("{prometheus: {memory: 4}}", "deploy.prometheus.memory is 4; write a number of megabytes"),
        ("{prometheus: {enabled: false}}", "deploy.prometheus.enabled"),
    ],
)
def test_a_wrong_setting_is_refused(section, said):
    """The error has the place and the value."""
    with pytest.raises(SettingsError, match=said):
        parse_settings(f"{SETTINGS}deploy: {section}\n")
