"""What a page looks like at the operator's own receivers, rendered by a real amtool."""

import json
import re
import subprocess

import pytest

from alert_rules.notifications.integrations import receiver_entry
from alert_rules.notifications.templates import message_templates
from compose.install.builder import generate, undo
from compose.install.builder.merged import ALERTMANAGER
from compose.install.builder.their_texts import default_files, merged_templates, own_templates, preview
from compose.settings.file import parse_settings
from tests.tools import find_or_explain

AMTOOLS, ABSENT = find_or_explain("amtool")
pytestmark = pytest.mark.skipif(not AMTOOLS, reason=ABSENT)
SETTINGS = """\
cluster: demo
servers: [{name: s1, address: "127.0.0.1:4646"}]
serve: {address: "127.0.0.1:4650"}
alert_labels: {alert_source: outrider}
receivers: [{name: ops, existing: {receiver: ops}}]
"""
THEIRS = """\
templates: ["*.tmpl"]
route: {receiver: ops}
receivers:
- name: ops
  slack_configs: [{api_url: "http://127.0.0.1:1/"}]
  pagerduty_configs: [{routing_key: k, description: "mine {{ .CommonLabels.alertname }}"}]
  opsgenie_configs: [{api_key: k}]
"""
OURS = "CRITICAL: shop is down"


def merged(folder, more=""):
    (folder / "alertmanager.yml").write_text(THEIRS)
    (folder / "own.tmpl").write_text('{{ define "opsgenie.default.message" }}their message{{ end }}')
    settings = parse_settings(SETTINGS + more)
    merge = generate.alertmanager_merge(settings, folder / "alertmanager.yml")
    generate.write(merge.files, folder / "out")
    return settings, merge


def test_the_preview_shows_the_default_title_and_offers_the_step(tmp_path):
    lines = list(preview(*merged(tmp_path), tmp_path / "out"))

    assert ["an example page at your receiver ops (slack):", "  text: (empty)"] == [lines[0], lines[3]]
    assert lines[1].startswith("  title: [FIRING:1] ")
    assert "`outrider_texts: true`" in lines[-1]


def test_the_setting_adds_our_texts_and_keeps_the_operators(tmp_path):
    lines = list(preview(*merged(tmp_path, "outrider_texts: true"), tmp_path / "out"))

    assert f"  title: {OURS}" == lines[1]
    assert "Version 3 has never worked." in lines[3]
    assert lines[2].startswith("  title_link: http://127.0.0.1:4650/incident?")
    assert {"  description: mine NomadJobDown", "  message: their message"} < set(lines)
    assert (2, False) == (sum("your own text" in each for each in lines), "outrider_texts" in lines[-1])


@pytest.mark.parametrize("amtool", AMTOOLS, ids=str)
@pytest.mark.parametrize("name", ["DiskFull", "NomadJobDown"])
def test_the_operators_own_alerts_look_as_before(tmp_path, amtool, name):
    merged(tmp_path, "outrider_texts: true")
    labels = {"alertname": name}
    data = {"status": "firing", "alerts": [{"status": "firing", "labels": labels}], "groupLabels": labels}
    (tmp_path / "data.json").write_text(json.dumps(data))
    calls = "".join(f'{{{{ template "slack.default.{each}" . }}}}|' for each in ("title", "titlelink", "text"))
    calls += "".join(f'{{{{ template "{kind}.default.message" . }}}}|' for kind in ("telegram", "discord", "pushover"))

    def rendered(file):
        words = [f"--template.glob={each}" for each in (*default_files(amtool.path), file)]
        words += [f"--template.data={tmp_path / 'data.json'}", f"--template.text={calls}"]
        return subprocess.run([amtool.path, "template", "render", *words], capture_output=True, check=True).stdout

    assert rendered(tmp_path / "own.tmpl") == rendered(tmp_path / "out/merged/outrider.tmpl")


@pytest.mark.parametrize(
    ("status", "severity", "priority"),
    [("firing", "critical", "2"), ("firing", "warning", "-1"), ("resolved", "critical", "0")],
)
def test_only_a_page_is_an_emergency_at_pushover(tmp_path, status, severity, priority):
    settings = parse_settings(SETTINGS.replace("existing: {receiver: ops}", "raw: {pushover_configs: [{sound: bike}]}"))
    [config] = receiver_entry(settings.rules.receivers[0])["pushover_configs"]
    (tmp_path / "data.json").write_text(json.dumps({"status": status, "commonLabels": {"severity": severity}}))
    words = [f"--template.data={tmp_path}/data.json", f"--template.text={config['priority']}", "--template.glob=none"]

    assert priority == subprocess.check_output([AMTOOLS[0].path, "template", "render", *words], text=True)


def test_undo_deletes_the_file_that_redefines_the_defaults(tmp_path):
    settings, merge = merged(tmp_path, "outrider_texts: true")
    merge.theirs.write_text(merge.text)
    (tmp_path / "outrider.tmpl").write_text(merge.beside["outrider.tmpl"])

    assert [tmp_path / "outrider.tmpl"] == undo.removal(settings, ALERTMANAGER, merge.theirs).files


WEBHOOK = 'cluster: c\nservers: [{name: s, address: "s:1"}]\nreceivers: [{name: a, webhook: {url: "http://a/"}}]'
DEFINED, CALLED = (re.compile(rf'{word} "(outrider[\w.]+)"') for word in ("define", "template"))


def test_one_webhook_gets_only_plain_text():
    text = own_templates(parse_settings(WEBHOOK))

    assert ["outrider.plain.jobs"] == [each for each in DEFINED.findall(text) if each.endswith(".jobs")]
    assert {"outrider.slack.text", "outrider.html", *CALLED.findall(text)} <= set(DEFINED.findall(text))


def test_the_file_for_one_webhook_is_small_and_keeps_the_names_that_an_unseen_file_may_call():
    text = own_templates(parse_settings(WEBHOOK))

    assert len(text.encode()) <= 45_000
    for name in ("pagerduty.severity", "opsgenie.priority", "firing", "html.silence_url"):
        assert f"outrider.{name}" in DEFINED.findall(text)


def test_every_template_that_an_operator_calls_is_written_with_all_that_it_needs(tmp_path):
    settings, theirs = parse_settings(WEBHOOK), tmp_path / "alertmanager.yml"
    theirs.write_text("templates: ['*.tmpl']")
    whole = message_templates(settings.rules)
    for name in DEFINED.findall(whole):
        (tmp_path / "own.tmpl").write_text(f'{{{{ template "{name}" . }}}}')

        text = merged_templates(settings, theirs)

        assert re.search(f'define "{name}".*', whole)[0] in text
        assert set(CALLED.findall(text)) <= set(DEFINED.findall(text)), name
