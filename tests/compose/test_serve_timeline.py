"""The timeline of an incident has its messages and answers, and its pages show whether somebody has answered."""

import re

import pytest

from compose.serve.evidence.exchanges import StoredExchange
from compose.serve.evidence.recorded import IncidentHistory
from compose.serve.notify.service import NotSent, SendOutcome
from compose.serve.web.timeline import timeline_of
from tests.compose.test_serve_pages import NOW, down, section, without_tags
from tests.compose.test_serve_present import IN_OTHER_NAMESPACE, STRANGER, heading, start  # noqa: F401
from tests.telemetry.recovery.world import Delivery

READER = "a reader of the message"


def lines(page, *styles):
    rows = re.findall(r'<tr class="(\w+)"><td.*?<td>([^<\n]*)', section(page, "timeline"))
    return [text for style, text in rows if style in styles]


def restart(outage, folder):
    outage.watched.keep_incidents()
    outage.watched.incident_history = IncidentHistory(folder / "incidents@prod@global.json")


def test_the_messages_and_answers_outlast_the_incident_and_a_restart(start, tmp_path):  # noqa: F811
    outage = start().run(900)
    link = outage.first_link()
    for action in ("acknowledge", "acknowledge", "undo-acknowledgement", "quiet"):
        outage.run(1).answer(outage.link, STRANGER, {"action": action})
    before = [
        "Critical notification sent",
        "Reminder sent",
        f"Acknowledged by {READER}",
        f"Acknowledgement undone by {READER}",
        f"Quiet for 1 hour, set by {READER}",
    ]
    assert before == lines(outage.get(link), "message", "answer")

    restart(outage.repair("db", "api", "worker").run(120), tmp_path)

    assert [*before, "Update sent", "Notification of the end sent"] == lines(outage.get(link), "message", "answer")
    assert 4 == len(outage.world.webhook.attempts)


def test_the_messages_to_alertmanager_are_in_the_timeline(start, tmp_path):  # noqa: F811
    outage = start(Delivery.DIRECT)
    outage.watched.delivery._feed = outage.world.first.delivery.feed
    link = outage.first_link()

    restart(outage.repair("db").run(400).repair("api", "worker").run(400), tmp_path)

    names = ("Critical notification", "Update", "Notification of the end")
    assert [f"{name} sent to Alertmanager" for name in names] == lines(outage.get(link), "message")


def test_the_timeline_names_no_hidden_job(start):  # noqa: F811
    outage = start(**IN_OTHER_NAMESPACE)

    page = outage.get(outage.first_link(), "shop")

    assert (["Critical notification sent"], False) == (lines(page, "message"), "worker" in section(page, "timeline"))


def test_the_alerts_of_a_large_incident_share_a_line():
    records = [down(f"j{number}", 100 - number / 10) for number in range(200)]

    [entry] = timeline_of(records, [], is_standalone=True)

    assert "NomadJobDown fired for j0 (group g), j1 (group g), j2 (group g) and 197 more" == entry.text


def test_a_rise_to_critical_is_no_reminder_and_a_kind_of_a_newer_release_is_left_out():
    kinds = (("first", False), ("escalated", False), ("reminder", True), ("reminder", True))
    exchanges = [StoredExchange(records=(), kind=kind, at=NOW, is_page=is_page) for kind, is_page in kinds]

    texts = [entry.text for entry in timeline_of([], exchanges, is_standalone=True)]

    assert ["Warning sent", "Critical notification sent", "Reminder sent"] == texts


def test_an_acknowledged_incident_looks_different_and_has_no_large_button(start):  # noqa: F811
    outage = start()

    def pages():
        return outage.get(""), outage.get(outage.first_link()), outage.get(outage.link, STRANGER)

    def looks(page):
        return re.search(r'<(?:a|div) class="card (critical[^"]*)', page)[1], re.search(
            r'class="badge [^>]*>([^<]*)', page
        )[1]

    assert {("critical unanswered", "Not acknowledged")} == set(map(looks, pages()))

    outage.answer(outage.link, STRANGER, {"action": "acknowledge"})

    assert {("critical", "Acknowledged")} == set(map(looks, pages()))
    assert not any('<button class="action"' in page for page in pages())


@pytest.mark.parametrize("is_refused", [True, False])
def test_the_link_of_an_ended_incident_claims_no_message(start, is_refused):  # noqa: F811
    outage = start()
    if is_refused:
        outage.world.first.delivery.service.send = _refuse

    page = outage.repair("db", "api", "worker").run(120).get(outage.link, STRANGER)

    assert (True, False) == (heading(page).endswith("work again"), "message" in without_tags(page))
    assert is_refused == (["Critical notification sent"] == lines(outage.get(outage.first_link()), "message"))


def _refuse(*_, **__):
    raise NotSent("it answers with HTTP status 500", SendOutcome.TRY_AGAIN)


def test_an_acknowledgement_through_alertmanager_is_shown_and_outlasts_the_incident(start, tmp_path):  # noqa: F811
    outage = start(Delivery.DIRECT)
    outage.watched.delivery._feed = outage.world.first.delivery.feed
    outage.watched.delivery.answers = outage.world.first.delivery.answers
    link = outage.first_link()
    assert "critical unanswered" in outage.get(link)

    outage.answer(link, "root", {"action": "acknowledge"})

    assert all("badge acknowledged" in outage.get(page) for page in ("", link))
    restart(outage.repair("db", "api", "worker").run(400), tmp_path)
    assert ["Acknowledged by a Nomad token"] == lines(outage.get(link), "answer")
