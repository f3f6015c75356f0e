"""The page about a lost quorum says what is known, and advises only what can work."""

import pytest

from compose.inspection.why.cluster import outage_commands
from compose.install.builder.generate import artefacts
from compose.serve.messages.writer import Messages
from compose.settings.file import parse_settings
from telemetry.alerting.alerts import NO_LEADER, QUORUM_LOST
from telemetry.shared.commands import Place
from tests.telemetry.cluster.test_quorum import healthy


def settings(size, more=""):
    servers = [{"name": f"s{number}", "address": f"s{number}:4646"} for number in range(1, size + 1)]
    return parse_settings(f"cluster: c\nservers: {servers}\nserve: {{}}\n{more}")


def page(region):
    [record] = [*region.alert_store.open(QUORUM_LOST).values(), *region.alert_store.open(NO_LEADER).values()]
    return Messages(settings(region.expected).rules, "c", "global", {}).annotations(record, Place(), "")


@pytest.mark.parametrize(
    ("answer", "title"),
    [("r", "Nomad is not running on s1"), ("-", "Nomad does not answer on s1"), ("n", "Nomad has no leader on s1")],
)
def test_the_page_about_the_only_server(answer, title):
    found = page(healthy(1).see(answer, 30, clients="n"))

    assert title == found["title"]
    assert not any(word in found["summary"] + found["description"] for word in ("quorum", "majority", "servers"))


def test_a_nomad_that_does_not_return_from_a_reboot_pages():
    region = healthy(1).restart().see("r", 110)

    assert [] == region.titles(QUORUM_LOST, NO_LEADER)
    assert ["Nomad is not running on s1"] == region.see("r", 15).titles(QUORUM_LOST, NO_LEADER)


@pytest.mark.parametrize(("answers", "can_recover"), [("r", False), ("rrr", False), ("nrr", True)])
def test_a_recovery_plan_is_advised_only_with_a_survivor(answers, can_recover):
    region = healthy(len(answers)).see(answers, 30)

    assert can_recover == ("recovery-plan" in str(outage_commands(region.servers.quorum, Place())))
    assert can_recover == ("recovery-plan" in page(region.restart())["description"])


def test_the_fallback_knows_only_that_nomad_does_not_answer():
    rules = artefacts(settings(1))["rules/nomad.yml"]

    assert [True, False, False] == [text in rules for text in ("Nomad does not answer", "Quorum lost", "recovery-plan")]
