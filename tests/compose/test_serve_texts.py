"""How the web pages write titles, names, commands and code, and the runbooks' place among them."""

import re

import pytest
from msgspec.structs import replace

from compose.serve.http import runbooks
from compose.serve.web.markup import command_line, prose, without_default
from telemetry.alerting.records import AlertRecord, Ending
from telemetry.cluster.quorum import Server
from telemetry.cluster.quorum_texts import LastSeen, state
from telemetry.nomad.answers import Answer
from tests.compose.test_serve_pages import LINK, NOW, down, entry, names, nomad, serve, without_tags  # noqa: F401


def test_backticks_become_code_and_all_else_stays_text():
    assert "Run <code>a &lt;b&gt;</code> &lt;i&gt; `" == prose("Run `a <b>` <i> `")


def test_a_command_can_wrap_only_between_its_words():
    line = "nomad job revert -address http://a:1 '<b>-x' 0"

    html = command_line(line)

    assert ["-address", "&#39;&lt;b&gt;-x&#39;"] == re.findall('<span class="word">(.*?)</span>', html)
    assert line == without_tags(html)


def test_only_the_namespace_of_a_job_is_left_out():
    assert "Job db is down. Variable default/db" == without_default("Job default/db is down. Variable default/db")
    assert "Job default/db is down." == without_default("Job default/db is down.", "hr")


@pytest.mark.parametrize(
    ("record", "title"),
    [
        (down("wiki", 900, 60), "wiki (group g) was down"),
        (down("wiki", 900, 60, ending=Ending.EXPIRED), "wiki (group g) was down"),
        (AlertRecord("NomadClientDown", ("c1",), NOW - 900, 1, ended_at=NOW - 60), "Client c1 was down"),
        (replace(down("wiki", 900, 60), alert="NomadJobCrashLooping"), "wiki (group g) has stopped failing"),
        (
            replace(down("wiki", 900, 60, ending=Ending.STOPPED), alert="NomadJobCrashLooping"),
            "Ended: wiki (group g) keeps failing",
        ),
    ],
)
def test_the_title_of_an_ended_incident_is_not_about_the_present(serve, record, title):  # noqa: F811
    pages = serve()
    pages.store(record)

    assert [title] == names(pages.get(""))


def test_an_alert_with_severity_info_is_no_warning_and_comes_last(serve):  # noqa: F811
    pages = serve()
    pages.store(down("preview", 10, owner=("", "info", "")), down("wiki", owner=("", "warning", "")))

    cards = re.findall(r'(?s)<a class="card (\w+).*?"dim">(\w+) ·', pages.get(""))

    assert [("warning", "Warning"), ("expired", "Info")] == cards


@pytest.mark.parametrize("link", ["", LINK, "jobs", "job?namespace=default&job=bad", "agents", "week"])
def test_the_only_region_and_the_default_namespace_are_not_named(serve, link):  # noqa: F811
    pages = serve()
    pages.store(down())
    pages.has(entry("bad"))

    assert None is re.search('c/global|default/|namespace "default"|`', without_tags(pages.get(link)))


def test_a_log_index_can_be_left_out():
    server, seen = Server("s1", Answer.REFUSED), LastSeen(60.0, 556)

    assert "refuses connections (last answer 00:01:00 UTC)" == state(server, seen, has_index=False)
    assert state(server, seen).endswith(", log index 556)")


def test_the_runbooks_have_the_header_and_the_style_of_the_other_pages(serve):  # noqa: F811
    pages = serve()
    links = re.compile(r'href="(?:\.\./|\./)?([^"]*)"')
    runbook, _ = runbooks.page(pages.service.plan.settings, "NomadJobDown", {"exported_job": "<b>-x"})

    for page in (runbook, runbooks.index({})):
        assert links.findall(pages.get(""))[:6] == links.findall(page)[:6]
        assert ('href="../style.css"' in page, None) == (True, re.search("<style|<script|<b>-x", page))
    assert '<span class="word">-namespace</span>' in runbook
