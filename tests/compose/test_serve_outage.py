"""The web pages and the report while Nomad is down."""

import json
import re
from datetime import UTC, datetime

import pytest

from compose.serve.access.last_verified import KEPT_SECONDS, LastVerified, Right, Token
from compose.serve.web.open_alerts import open_alerts_answer
from compose.serve.web.pages import Visit
from compose.serve.web.report import ReportEndpoint
from telemetry.scrape.endpoint import query_of
from tests.compose.test_serve_pages import DENIED, LINK, NOW, down, entry, names, nomad, serve  # noqa: F401
from tests.harness.waiting import wait_until

# ruff: noqa: F811

LINKS = ("", "jobs", "job?namespace=default&job=bad", LINK)


def with_jobs(pages):
    pages.has(entry("bad"), entry("payroll", namespace="hr"))
    pages.store(down())
    pages.watched.exporter.region_state.visibility.confirm(frozenset({"default", "hr"}), NOW)
    return pages


def sign_in(pages, token):
    visit = Visit("/", {}, "", NOW, is_secure=True, form={"cluster": "c", "token": token})
    return pages.site.answer(pages.service, visit).headers["Set-Cookie"]


def get(pages, link, cookie="", later=0.0, **more):
    path, _, query = link.partition("?")
    visit = Visit(f"/{path}", query_of(query), cookie, NOW + later, is_secure=True, **more)
    return pages.site.answer(pages.service, visit).body.decode()


def reported(pages, token=""):
    status, body, _ = ReportEndpoint().answer(pages.service, {}, token, needs_token=False)
    return [job["job"] for job in json.loads(body)["jobs"]] if status == 200 else status


def without_acls(pages, nomad, answer=(400, {}, b"ACL support disabled")):
    nomad.answer = lambda *_: answer
    pages.watched.exporter.region_state.candidates = lambda: ["s1"]
    pages.service.tend()
    wait_until(pages.watched.state.acls_file.exists, 30, "the ACL mode is saved")
    return pages


@pytest.mark.parametrize(
    "answer", [(400, {}, b"ACL support disabled"), (200, {}, b'{"AccessorID": "acls-disabled", "Type": "client"}')]
)
def test_without_acls_the_first_visitor_needs_no_token_even_after_a_restart(serve, nomad, answer):
    without_acls(serve(), nomad, answer).service.stop()
    nomad.close()

    pages = with_jobs(serve())

    for page in (get(pages, link) for link in LINKS):
        assert (bool(re.search(r"\bbad\b(?!\")", page)), "token" in page) == (True, False)
    assert ["bad", "payroll"] == reported(pages)
    locked = get(pages, "jobs", needs_token=True)
    assert ("bad" in locked, "token" in locked) == (False, False)


def test_acls_that_were_turned_on_stay_on(serve, nomad):
    pages = with_jobs(without_acls(serve(), nomad))
    del nomad.answer
    assert "Sign in" in get(pages, "jobs")
    nomad.close()

    assert [] == names(get(pages, "jobs"))
    assert 502 == reported(with_jobs(serve()))


def test_pages_show_no_jobs_and_no_sign_in_if_nomad_never_answered(serve, nomad):
    nomad.close()

    page = get(with_jobs(serve()), "jobs")

    assert ([], False) == (names(page), "Sign in" in page)


@pytest.mark.parametrize("has_proxy", [False, True])
@pytest.mark.parametrize(("token", "jobs"), [("hr", ["hr/payroll"]), ("root", ["bad", "hr/payroll"])])
def test_a_visitor_keeps_the_verified_rights_for_the_stated_time(serve, nomad, token, jobs, has_proxy):
    pages = with_jobs(serve())
    cookie = sign_in(pages, token)
    nomad.answer = lambda *_: (502, {}, b"Bad Gateway")
    if not has_proxy:
        nomad.close()

    page = get(pages, "jobs", cookie, KEPT_SECONDS - 1)

    assert (jobs, True) == (names(page), "in the last 4 hours" in page)
    assert [job.rpartition("/")[2] for job in jobs] == reported(pages, token)
    assert [] == names(get(pages, "jobs", cookie, KEPT_SECONDS))
    assert [502, 502] == [reported(pages), reported(pages, "default")]


@pytest.mark.parametrize("answer", [(0, {}, b""), (429, {}, b""), (500, {}, b"rpc error: failed to get conn: EOF")])
def test_why_does_not_blame_a_valid_token_if_nomad_does_not_answer(serve, nomad, answer):
    pages = with_jobs(serve())
    sign_in(pages, "hr")
    nomad.answer = lambda *_: answer

    response = open_alerts_answer(pages.service, {}, "hr", NOW, needs_token=True)

    assert (502, False) == (response.status, b"token" in response.body)
    assert pages.watched.last_verified.knows("hr", NOW)


def test_an_outage_does_not_revive_a_rejected_token(serve, nomad):
    pages = with_jobs(serve())
    cookie = sign_in(pages, "hr")
    nomad.answer = lambda *_: DENIED
    get(pages, "", cookie)
    nomad.close()

    assert [] == names(get(pages, "jobs", cookie))


def test_rights_end_when_the_token_expires_or_any_right_is_revoked(tmp_path):
    last = LastVerified(tmp_path / "acls")
    last.note_token("secret", Token("a", "client", datetime.fromtimestamp(NOW + 60, UTC)), NOW)
    for path in "ab":
        last.note_right("secret", Right(path), is_granted=True)

    assert [True, False] == [last.allows("secret", Right("a"), NOW + later) for later in (59, 60)]
    last.note_right("secret", Right("b"), is_granted=False)
    assert not last.allows("secret", Right("a"), NOW)
