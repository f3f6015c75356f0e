"""Our rules and scrape jobs in an operator's prometheus.yml."""

import codecs
import difflib
import stat

import pytest
import yaml
from click.testing import CliRunner

from compose.commands.build import build_command
from compose.install.builder import generate
from compose.install.builder.merge_prometheus import merged_prometheus
from compose.settings.file import parse_settings
from compose.settings.yaml_reader import SettingsError
from tests.tools import find_or_explain

PROMTOOLS, ABSENT = find_or_explain("promtool")
SETTINGS = """\
cluster: demo
servers: [{name: s1, address: "10.0.0.11:4646"}]
clients: [{name: c1, address: "10.0.0.21:4646"}]
alertmanager: 10.0.0.1:9093
"""
THEIRS = """\
# my global config
global:
  scrape_interval: 1m # The default.
  scrape_timeout: 30s

alerting:
  alertmanagers:
    - static_configs:
        - targets:
          # - alertmanager:9093

rule_files:
  - "rules/*.yml"
  # - "second_rules.yml"

scrape_configs:
  # Prometheus itself.
  - job_name: "prometheus"
    static_configs: &here
      - targets: ["localhost:9090"]
  - job_name: node
    basic_auth: {username: 010, password: "${NOT_EXPANDED}"}
    static_configs: *here
"""
OUR_JOBS = ["outrider/demo/nomad-server", "outrider/demo/nomad-client", "outrider/demo/alertmanager"]
NOMAD_JOB = "  - job_name: nomad\n    metrics_path: /v1/metrics\n    scrape_interval: 5s\n"
BY_CONSUL = NOMAD_JOB + "    consul_sd_configs: [{services: [nomad, nomad-client]}]\n"
THEIR_WORDS = """labels: {cluster: "", region: ""}\nselectors: {servers: 'job="nomad"', clients: 'job="nomad"'}\n"""


@pytest.fixture
def merge(tmp_path):
    """A function that saves a prometheus.yml and merges settings into it."""

    def merged(theirs, settings=SETTINGS):
        file = tmp_path / "prometheus.yml"
        file.write_bytes(theirs if isinstance(theirs, bytes) else theirs.encode())
        built = dict.fromkeys(("rules/nomad.yml", "targets/nomad-server.json", "targets/nomad-client.json"), "")
        return merged_prometheus(parse_settings(settings), file, built)

    return merged


def jobs_of(merged):
    return [job["job_name"] for job in yaml.safe_load(merged.text)["scrape_configs"]]


def test_lines_are_only_added(merge):
    """Their job `prometheus` stays the only one, and a list of Alertmanagers without a target counts as none."""
    merged = merge(THEIRS)

    changes = {line[0] for line in difflib.ndiff(THEIRS.splitlines(), merged.text.splitlines())}
    config = yaml.safe_load(merged.text)
    assert {" ", "+"} == changes
    assert ["prometheus", "node", *OUR_JOBS] == jobs_of(merged)
    assert ["rules/*.yml", *merged.beside] == config["rule_files"]
    assert ["10.0.0.1:9093"] == config["alerting"]["alertmanagers"][1]["static_configs"][0]["targets"]


def test_merging_again_replaces_ours(merge):
    """Also after the settings have changed, and after the cluster got another name."""
    first = merge(THEIRS).text
    moved = SETTINGS.replace("10.0.0.1:", "10.0.0.2:").replace("10.0.0.21", "10.0.0.22")
    renamed = SETTINGS.replace("demo", "prod")

    assert first == merge(first).text
    assert merge(THEIRS, moved).text == merge(first, moved).text
    assert merge(THEIRS, renamed).text == merge(first, renamed).text


def test_a_second_cluster_stands_beside_the_first(merge):
    """Alertmanager is scraped once."""
    other = SETTINGS.replace("demo", "../e*u").replace("10.0.0.11", "10.1.0.11")

    both = merge(merge(THEIRS).text, other)

    assert [*OUR_JOBS, "outrider/../e*u/nomad-server", "outrider/../e*u/nomad-client"] == jobs_of(both)[2:]
    assert ["outrider/%2E%2E%2Fe%2Au/rules/nomad.yml"] == list(both.beside)
    assert both.text == merge(both.text).text


def test_their_alertmanagers_are_left_alone(merge):
    """A file that names an Alertmanager gets no second entry."""
    theirs = THEIRS.replace("# - alertmanager:9093", "- alertmanager:9093")

    assert yaml.safe_load(theirs)["alerting"] == yaml.safe_load(merge(theirs).text)["alerting"]


def static(labels):
    return NOMAD_JOB + f"    static_configs: [{{targets: ['10.0.0.11:4646'], labels: {{{labels}}}}}]\n"


@pytest.mark.parametrize(
    ("job", "settings", "added"),
    [
        (BY_CONSUL, THEIR_WORDS, []),
        (BY_CONSUL, "", ["nomad-server", "nomad-client"]),
        (static("cluster: demo, role: server"), "", ["nomad-client"]),
        (static("cluster: other, role: server"), "", ["nomad-server", "nomad-client"]),
        (NOMAD_JOB + "    file_sd_configs: [{files: [nomad.json]}]\n", "", []),
        (
            NOMAD_JOB + "    file_sd_configs: [{files: [nomad.json]}]\n",
            "discovery: file\n",
            ["nomad-server", "nomad-client"],
        ),
        ("  - {job_name: hosts, file_sd_configs: [{files: [hosts.json]}]}\n", "", ["nomad-server", "nomad-client"]),
    ],
)
def test_agents_get_a_job_unless_the_rules_select_one_of_theirs(merge, job, settings, added):
    """Twice would count each server twice, and never would leave the rules blind."""
    merged = merge(THEIRS + job, SETTINGS + settings)

    assert added == [name.rpartition("/")[2] for name in jobs_of(merged) if "/nomad-" in name]
    assert () == merged.dangers


def test_jobs_in_scrape_config_files_count(merge, tmp_path):
    """A pattern that matches nothing here is named."""
    (tmp_path / "jobs").mkdir()
    (tmp_path / "jobs/nomad.yml").write_text("scrape_configs:\n" + BY_CONSUL)

    merged = merge(THEIRS + "scrape_config_files: [jobs/*.yml, /nowhere/*.yml]\n", SETTINGS + THEIR_WORDS)

    assert OUR_JOBS[2:] == jobs_of(merged)[2:]
    assert ["/nowhere/*.yml matches no file here" in each for each in merged.warnings] == [True]
    assert merged.text.endswith("scrape_config_files: [jobs/*.yml, /nowhere/*.yml]\n")


def test_a_job_that_is_too_slow_for_the_rules_is_a_danger(merge):
    """Without its own interval it has the global one."""
    [danger] = merge(THEIRS + BY_CONSUL.replace("    scrape_interval: 5s\n", ""), SETTINGS + THEIR_WORDS).dangers

    assert "your job nomad scrapes Nomad every 1m, but the rules need an interval of 5s" in danger


def test_target_files_move_with_the_rules(merge):
    """Their paths are relative to the merged file, below our folder."""
    merged = merge(THEIRS, SETTINGS + "discovery: file\n")

    listed = yaml.safe_load(merged.text)["scrape_configs"][2]["file_sd_configs"][0]["files"]
    assert ["outrider/demo/targets/nomad-server.json"] == listed
    assert listed[0] in merged.beside


@pytest.mark.parametrize(
    "saved",
    [
        codecs.BOM_UTF8 + THEIRS.encode(),
        THEIRS.replace("\n", "\r\n").encode(),
        THEIRS.encode("utf-16"),
        THEIRS.rstrip(),
    ],
    ids=["bom", "crlf", "utf-16", "no last line feed"],
)
def test_a_file_as_editors_save_it_gives_the_same(merge, saved):
    """Encoding and line ends make no difference."""
    assert merge(THEIRS).text == merge(saved).text


@pytest.mark.parametrize(
    ("theirs", "said"),
    [
        ("", ":1: this is not a Prometheus configuration"),
        ("global: {}\nroute: {receiver: a}\n", ":1: this is not a Prometheus configuration"),
        ("global: {}\nrule_files: rules.yml\n", ":2: rule_files must be a list"),
        ("scrape_configs:\n- static_configs: []\n", ":2: this scrape job has no job_name"),
        ("rule_files: [old.yml]\n", ": rule_files already loads Outrider's rules from "),
    ],
)
def test_what_cannot_be_merged_is_refused(merge, tmp_path, theirs, said):
    """One sentence names the place and the reason."""
    rules = "groups: [{name: outrider-nomad, rules: [{record: x, expr: '1', labels: {cluster: demo}}]}]\n"
    (tmp_path / "old.yml").write_text(rules)

    with pytest.raises(SettingsError) as error:
        merge(theirs)

    assert f"prometheus.yml{said}" in str(error.value)


@pytest.fixture(scope="module")
def built(tmp_path_factory):
    """A folder after `build --merge-prometheus`, and what the command printed."""
    folder = tmp_path_factory.mktemp("built")
    (folder / "outrider.yaml").write_text(SETTINGS)
    (folder / "theirs.yml").write_text(THEIRS)
    (folder / "theirs.yml").chmod(0o640)
    words = ["-f", folder / "outrider.yaml", "-o", folder / "out", "--merge-prometheus", folder / "theirs.yml"]
    done = CliRunner().invoke(build_command, list(map(str, words)))
    assert 0 == done.exit_code, done.output
    return folder, done.output


def test_the_command_prints_a_summary_and_keeps_secrets_closed(built):
    """It only reads their file, and the merged one has the same mode."""
    folder, said = built

    assert len(said.splitlines()) <= 10, said
    assert said.splitlines()[-1].startswith("next: run this command again with --apply")
    assert THEIRS == (folder / "theirs.yml").read_text()
    assert 0o640 == stat.S_IMODE((folder / "out" / generate.MERGED_PROMETHEUS_FILE).stat().st_mode)


@pytest.mark.skipif(not PROMTOOLS, reason=ABSENT)
@pytest.mark.parametrize("promtool", PROMTOOLS, ids=str)
def test_promtool_accepts_the_merge_and_the_pasted_fragment(built, promtool):
    """The fragment's jobs have other names than the job `prometheus` that nearly everybody has."""
    folder, _ = built
    fragment = yaml.safe_load((folder / "out/fragments/scrape_configs.yml").read_text())["scrape_configs"]
    (folder / "pasted.yml").write_text(yaml.safe_dump({"scrape_configs": [{"job_name": "prometheus"}, *fragment]}))

    merged = promtool.run("check", "config", str(folder / "out/merged/prometheus.yml"))
    pasted = promtool.run("check", "config", str(folder / "pasted.yml"))

    assert (0, 0) == (merged.returncode, pasted.returncode), merged.stderr + pasted.stderr
    assert "outrider/demo/rules/nomad.yml" in merged.stdout
