"""The operator's rule files and dashboards arrive on every way of installing."""

import json

import pytest
import yaml
from click.testing import CliRunner
from outrider import api

from compose.commands.build import build_command
from compose.install.builder import carried, generate
from compose.install.deploy.prepare import configuration
from compose.settings.file import load_settings
from compose.settings.yaml_reader import SettingsError

SETTINGS = """\
cluster: shop
servers: [{name: s1, address: "10.0.0.11:4646"}]
serve: {}
receivers: [{name: ops, webhook: {url: "http://127.0.0.1:9095/"}}]
"""
NAMING = "rule_files: [own/rules.yml]\ndashboard_files: [own/board.json]\n"
RULES = """\
groups:
  - name: checkout
    limit: 10
    rules:
      - alert: CheckoutFailing
        expr: rate(checkout_errors_total[5m]) > 0.10
        for: 2m
        labels: {severity: critical, release: 1.10, paid: yes}
        annotations:
          summary: "{{ $value }} fail, ${HOME} %{x}"
"""
GROUP = {
    "name": "checkout",
    "limit": 10,
    "rules": [
        {
            "alert": "CheckoutFailing",
            "expr": "rate(checkout_errors_total[5m]) > 0.10",
            "for": "2m",
            "labels": {"severity": "critical", "release": "1.10", "paid": "yes"},
            "annotations": {"summary": "{{ $value }} fail, ${HOME} %{x}"},
        }
    ],
}
BOARD = {"id": 7, "uid": "checkout", "title": "Checkout", "panels": []}


def written(folder, rules=RULES, board=BOARD):
    (folder / "own").mkdir()
    (folder / "own/rules.yml").write_text(rules, newline="\r\n", encoding="utf-8-sig")
    (folder / "own/board.json").write_text(json.dumps(board), encoding="utf-8-sig")
    (folder / "outrider.yaml").write_text(SETTINGS + NAMING)
    return load_settings(folder / "outrider.yaml")


def last_group(text):
    document = yaml.safe_load(text)
    return document.get("spec", document)["groups"][-1]


@pytest.mark.usefixtures("prometheus_tools")
def test_build_and_the_merge_have_the_rules_as_they_are_written(tmp_path):
    written(tmp_path)
    (tmp_path / "prometheus.yml").write_text("scrape_configs: []\n")
    out = tmp_path / "out"

    done = CliRunner().invoke(
        build_command, f"-f {tmp_path}/outrider.yaml -o {out} --merge-prometheus {tmp_path}/prometheus.yml"
    )

    assert 0 == done.exit_code, done.output
    for name in ("rules/nomad.yml", "merged/outrider/shop/rules/nomad.yml", "kubernetes/prometheusrule.yml"):
        assert GROUP == last_group((out / name).read_text())
    board = json.loads((out / "dashboards/checkout.json").read_text())
    assert {"uid": "checkout", "title": "Checkout", "panels": [], "tags": ["outrider"]} == board


def test_the_deployed_job_has_both_without_the_files(tmp_path):
    text = carried.for_monitoring(written(tmp_path)).text

    files = configuration(text, {"serve": "h:1", "prometheus": "h:2", "alertmanager": "h:3", "grafana": "h:4"})

    assert GROUP == last_group(files["rules/nomad.yml"])
    assert "Checkout" == json.loads(files["dashboards/checkout.json"])["title"]


def test_the_settings_can_name_the_files_of_a_script_before_its_first_run(tmp_path):
    naming = "rule_files: own/rules/custom.yml\ndashboard_files: own/dashboards/outrider-custom.json\n"
    (tmp_path / "outrider.yaml").write_text(SETTINGS + naming)
    settings = load_settings(tmp_path / "outrider.yaml")
    with pytest.raises(
        SettingsError, match=r"outrider.yaml:5: rule_files has 'own/rules/custom.yml', but .* cannot be"
    ):
        generate.artefacts(settings)

    alert = api.Alert(name="AcmeDown", expr="acme_up == 0", severity="warning", summary="Acme is down.")
    api.build(settings, tmp_path / "own", alerts=[alert], panels=[api.Panel(title="Up", expr="acme_up")])

    files = generate.artefacts(settings)
    assert "AcmeDown" == last_group(files["rules/nomad.yml"])["rules"][0]["alert"]
    assert "acme_up" in files["dashboards/outrider-custom.json"]


@pytest.mark.parametrize(
    ("old", "new", "error"),
    [
        ("groups:", "rules:", ":1: this is no rule file"),
        ("name: checkout", "name: outrider-raft", ":2: Outrider also has a group 'outrider-raft'"),
        ("CheckoutFailing", "NomadJobDown", ":5: Outrider uses the name 'NomadJobDown'"),
        ("> 0.10", ">", ":5: the expr of CheckoutFailing is not valid PromQL"),
        ("for: 2m", "for: 2 min", ":5: for is '2 min'"),
        ("for: 2m", "wait: 2m", ":5: Prometheus knows no field 'wait'"),
        ('"{{ $value }} fail, ${HOME} %{x}"', "[a]", ":5: `annotations` must map names to texts"),
    ],
)
def test_a_rule_that_would_stop_ours_is_refused_with_its_line(tmp_path, old, new, error):
    settings = written(tmp_path, RULES.replace(old, new))

    with pytest.raises(SettingsError) as refusal:
        generate.artefacts(settings)

    assert f"own/rules.yml{error}" in str(refusal.value)


@pytest.mark.parametrize(
    ("board", "error"),
    [
        (BOARD | {"uid": "../x"}, "this is no dashboard"),
        ([], "this is no dashboard"),
        (BOARD | {"uid": "outrider-job"}, "Outrider also has a dashboard"),
        (BOARD | {"__inputs": [{"name": "DS"}]}, "export the dashboard without"),
    ],
)
def test_a_dashboard_that_grafana_cannot_provision_is_refused(tmp_path, board, error):
    with pytest.raises(SettingsError, match=error):
        generate.artefacts(written(tmp_path, board=board))


def test_a_target_in_the_settings_needs_the_history(tmp_path):
    text = SETTINGS.replace("serve: {}", "serve: {history: {enabled: false}}") + "jobs: [{target: 99.9}]\n"
    (tmp_path / "outrider.yaml").write_text(text)

    with pytest.raises(SettingsError, match="target needs the history"):
        load_settings(tmp_path / "outrider.yaml")


def build(folder, *options):
    return CliRunner().invoke(build_command, ["-f", f"{folder}/outrider.yaml", "-o", f"{folder}/out", *options])


def test_a_removed_dashboard_is_out_of_date_until_a_build_deletes_it(tmp_path):
    written(tmp_path)
    build(tmp_path)
    build(tmp_path)
    assert 0 == build(tmp_path, "--check").exit_code
    (tmp_path / "outrider.yaml").write_text(SETTINGS + NAMING.splitlines()[0])
    copy = tmp_path / "out/dashboards/checkout.json"

    assert f"out of date: {copy}\n" in build(tmp_path, "--check").output
    assert 0 == build(tmp_path).exit_code

    assert not copy.exists()
    assert 0 == build(tmp_path, "--check").exit_code


def test_a_build_keeps_edited_dashboards_sources_and_the_files_of_a_script(tmp_path):
    api.build(written(tmp_path), tmp_path / "out")
    folder = tmp_path / "out/dashboards"
    (folder / "source.json").write_text(json.dumps(BOARD | {"uid": "source"}))
    (folder / "by-hand.json").write_text((folder / "checkout.json").read_text())
    (tmp_path / "outrider.yaml").write_text(SETTINGS + "dashboard_files: [own/board.json, out/dashboards/source.json]")
    assert 0 == build(tmp_path).exit_code
    (folder / "checkout.json").write_text("{}")
    before = set(folder.iterdir())
    (tmp_path / "outrider.yaml").write_text(SETTINGS)

    assert 0 == build(tmp_path).exit_code

    assert before == set(folder.iterdir())
    assert folder / "outrider-custom.json" in before


@pytest.mark.usefixtures("prometheus_tools")
def test_a_broken_template_is_refused_with_its_rule_before_anything_is_written(tmp_path):
    written(tmp_path, RULES + '      - {alert: Typo, expr: up, labels: {severity: info, x: "{{ $lables.x }}"}}\n')

    done = build(tmp_path)

    assert 0 != done.exit_code
    assert 'own/rules.yml:11: Prometheus would refuse the rule Typo: label "x"' in done.output
    assert 'undefined variable "$lables"' in done.output
    assert not (tmp_path / "out").exists()


@pytest.mark.parametrize(
    ("labels", "problem"), [("severity: page, ", "has the severity 'page'"), ("", "has no label `severity`")]
)
def test_an_alert_that_no_generated_route_takes_is_refused(tmp_path, labels, problem):
    settings = written(tmp_path, RULES.replace("severity: critical, ", labels))

    with pytest.raises(
        SettingsError, match=f"own/rules.yml:5: the alert CheckoutFailing {problem}.*critical or warning"
    ):
        generate.artefacts(settings)


@pytest.mark.parametrize(
    "rules",
    [
        RULES.replace("critical", "info"),
        RULES.replace("critical", '"{{ $labels.level }}"'),
        RULES.replace("severity: critical, ", "").replace("limit: 10", "labels: {severity: warning}"),
        "groups: [{name: a, rules: [{record: 'a:b', expr: up}]}]",
    ],
)
def test_a_severity_can_be_quiet_a_template_or_a_label_of_the_group(tmp_path, rules, monkeypatch):
    monkeypatch.setattr(generate, "_promtool_refusal", lambda _: "")  # A group has labels only from Prometheus 3 on.

    assert generate.artefacts(written(tmp_path, rules))


@pytest.mark.parametrize("receivers", ["", "receivers: [{name: ops, existing: {receiver: ops}}]\n"])
def test_any_severity_is_accepted_for_the_routes_of_the_operator(tmp_path, receivers):
    written(tmp_path, RULES.replace("critical", "page"))
    (tmp_path / "outrider.yaml").write_text(SETTINGS.partition("receivers:")[0] + receivers + NAMING)

    assert "severity: page" in generate.artefacts(load_settings(tmp_path / "outrider.yaml"))["rules/nomad.yml"]


def test_a_dashboard_in_the_form_of_grafanas_api_is_unwrapped(tmp_path):
    files = generate.artefacts(written(tmp_path, board={"dashboard": BOARD, "meta": {"slug": "checkout"}}))

    board = json.loads(files["dashboards/checkout.json"])
    assert {"uid": "checkout", "title": "Checkout", "panels": [], "tags": ["outrider"]} == board


def test_invalid_promql_is_shown_and_called_invalid_once(tmp_path):
    settings = written(tmp_path, RULES.replace("> 0.10", "=== 1"))

    with pytest.raises(SettingsError) as refusal:
        generate.artefacts(settings)

    assert str(refusal.value).endswith("is not valid PromQL: `rate(checkout_errors_total[5m]) === 1`; correct it")
