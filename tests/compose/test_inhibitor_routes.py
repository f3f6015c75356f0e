"""The inhibitors of `serve` reach none of the operator's receivers."""

from dataclasses import replace
from unittest.mock import Mock

import pytest

from compose.alertmanager_api.notified import routing_in
from compose.install.builder import generate, leftovers, undo
from compose.install.builder.merged import ALERTMANAGER
from compose.settings.file import parse_settings

THEIRS = "route: {receiver: ops}\nreceivers: [{name: ops, webhook_configs: [{url: 'http://127.0.0.1:1'}]}]\n"
EXISTING = "receivers: [{name: ops, existing: {receiver: ops}}]\n"
INHIBITOR = {"alertname": "OutriderInhibitor", "inhibits_as": "NomadQuorumLost", "severity": "none", "cluster": "a"}


def settings(cluster, more=""):
    servers = f"servers: [{{name: s, address: '{cluster}:4646'}}]"
    return parse_settings(f"cluster: {cluster}\n{servers}\nserve: {{}}\n{more}")


@pytest.fixture
def theirs(tmp_path):
    file = tmp_path / "alertmanager.yml"
    file.write_text(THEIRS)
    return file


@pytest.mark.parametrize("receivers", ["", EXISTING])
def test_a_merge_drops_inhibitors(theirs, receivers):
    merged = generate.alertmanager_merge(settings("a", receivers), theirs)

    assert () == routing_in(merged.text, "").notified(INHIBITOR)


def test_the_removal_of_the_last_installation_silences_inhibitors(theirs, monkeypatch):
    """`serve` can post a new one just before the reload, so the silence must not depend on the listed alerts."""
    api = Mock(alerts=list)
    monkeypatch.setattr(leftovers, "Alertmanagers", lambda *_: api)
    installations = [settings("a", EXISTING), settings("b")]
    for each in installations:
        theirs.write_text(generate.alertmanager_merge(each, theirs).text)
    protections = []

    for each in reversed(installations):
        rest = undo.removal(each, ALERTMANAGER, theirs).rest
        with leftovers.silence_leftovers(each, rest, [], print):
            theirs.write_text(rest.text)
        is_silenced = any(call.args[0].covers(INHIBITOR) for call in api.add_silence.call_args_list)
        protections.append((routing_in(rest.text, "").notified(INHIBITOR), is_silenced))

    assert [((), False), (("ops",), True)] == protections
    api.silences.return_value = [replace(api.add_silence.call_args.args[0], id="1")]
    leftovers.end_silences(installations[0], rest, [])
    api.end_silence.assert_not_called()


def test_the_removal_of_the_last_installation_silences_notes_until_they_expire(theirs, monkeypatch):
    note = {"alertname": "OutriderInhibitor", "end_of": "1f", "severity": "none"}
    api = Mock(alerts=lambda: [{"labels": note}])
    monkeypatch.setattr(leftovers, "Alertmanagers", lambda *_: api)
    installation = settings("a", EXISTING)
    theirs.write_text(generate.alertmanager_merge(installation, theirs).text)
    rest = undo.removal(installation, ALERTMANAGER, theirs).rest

    with leftovers.silence_leftovers(installation, rest, [], print):
        theirs.write_text(rest.text)

    silences = [call.args[0] for call in api.add_silence.call_args_list]
    [long] = (silence for silence in silences if (silence.ends_at - silence.starts_at).days)
    assert long.covers(note)
    assert not long.covers(INHIBITOR)
