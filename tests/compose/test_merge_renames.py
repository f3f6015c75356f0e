"""A merge after a rename: open alerts keep their routes, and nothing of the former name stays for ever."""

from unittest.mock import Mock

import pytest

from compose.alertmanager_api.api import Matcher
from compose.install.builder import effect, generate, leftovers, undo
from compose.install.builder.merge_prometheus import merged_prometheus
from compose.install.builder.merged import ALERTMANAGER, faithful
from compose.settings.file import parse_settings
from tests.releases.test_open_pages import SERVE, THEIRS, TWO, groups, load

pytestmark = pytest.mark.slow

PAGE = {"alertname": "NomadJobDown", "severity": "critical", "region": "eu", "exported_job": "web"}


def settings(**names):
    text = TWO + SERVE + "receivers: [{name: own, webhook: {url: 'http://127.0.0.1:1'}, clusters: [prod, test]}]"
    for old, new in names.items():
        text = text.replace(old, new)
    return parse_settings(text)


def apply(chosen, file, open_alerts=None):
    merged = faithful(file, lambda: generate.alertmanager_merge(chosen, file, open_alerts=lambda: open_alerts))
    file.write_text(merged.text)
    return load(merged.text)


@pytest.fixture
def theirs(tmp_path):
    file = tmp_path / "alertmanager.yml"
    file.write_text(THEIRS)
    return file


@pytest.mark.parametrize("old", ["prod", "test"])
def test_an_open_page_keeps_its_group_and_its_receiver_until_it_ends(theirs, old):
    page, renamed = PAGE | {"cluster": old}, settings(**{old: "fresh"})
    before = apply(settings(), theirs)

    # The first merge cannot trust an empty list, because `serve` may still use the former name.
    for open_alerts in ([], None, [page]):
        after = apply(renamed, theirs, open_alerts)
        assert groups(before["route"], page) == groups(after["route"], page)
        assert all(receiver in after["receivers"] for receiver in before["receivers"])
        assert 1 == len(groups(after["route"], {"alertname": "OutriderRulesFailing", "severity": "warning"}))
    apply(renamed, theirs, [PAGE | {"cluster": "fresh"}])

    assert not any(word in theirs.read_text() for word in (f'cluster="{old}"', f"/{old}/", f"cluster {old} "))


def test_a_rename_back_restores_the_routes_and_undo_removes_both_names(theirs):
    before = apply(settings(), theirs)
    apply(settings(prod="fresh"), theirs)

    after = apply(settings(), theirs)

    assert groups(before["route"], PAGE | {"cluster": "prod"}) == groups(after["route"], PAGE | {"cluster": "prod"})
    assert load(THEIRS) == load(rest := undo.removal(settings(), ALERTMANAGER, theirs).rest.text)
    assert "outrider" not in rest.lower()


def test_a_rename_back_ends_the_silence_of_the_old_watchdog(theirs, monkeypatch):
    labels = {"alertname": "Watchdog", "severity": "none", "cluster": "prod"}
    silence = Mock(created_by="outrider/fresh/", matchers=[Matcher(*pair) for pair in labels.items()])
    api = Mock(silences=lambda: [silence])
    monkeypatch.setattr(leftovers, "Alertmanagers", lambda *_: api)
    apply(settings(prod="fresh"), theirs)

    leftovers.end_silences(settings(), generate.alertmanager_merge(settings(), theirs), [])

    api.end_silence.assert_called_once_with(silence.id)


def test_the_rules_of_the_former_name_are_handed_over(tmp_path, monkeypatch):
    """The operator's job scrapes the servers, so only the records show the rename."""
    file = tmp_path / "prometheus.yml"
    file.write_text(
        "scrape_configs: [{job_name: mine, metrics_path: /v1/metrics, static_configs: [{targets: ['a:1']}]}]"
    )
    for name in ("old", "new"):
        chosen = parse_settings(
            f"cluster: {name}\nservers: [{{name: s, address: 'a:1'}}]\nlabels: {{cluster: ''}}\n"
            "selectors: {servers: 'job=\"mine\"'}"
        )
        merged = faithful(file, lambda chosen=chosen: merged_prometheus(chosen, file, {"rules/nomad.yml": "rules"}))
        file.write_text(merged.text)
    monkeypatch.setattr(effect, "Handover", handover := Mock())
    monkeypatch.setattr(effect, "apply", lambda *_: ())
    monkeypatch.setattr(effect, "_scraped", lambda *_: ())
    monkeypatch.setattr(effect, "_rules_loaded", lambda *_: "")

    list(effect.load(chosen, merged, print, verifies=True))

    assert "outrider/old/" not in merged.text
    assert "outrider/old/rules/nomad.yml" in handover.call_args.args[0]
    handover.return_value.finish.assert_called_once()
