"""What Apprise sends for a notification. It has the real services' hosts built in, so no request may leave the process."""

import io
import json
import logging
import re
import socket
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from urllib.parse import parse_qsl

import pytest
import requests
from click.testing import CliRunner
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from compose.commands.alert import alert_group
from compose.serve.incidents.notifications import Notification, NotificationState, NotifiedAlert
from compose.serve.notify.fitting import Markup, fitted
from compose.serve.notify.heartbeat import Heartbeat
from compose.serve.notify.service import NotSent, SendOutcome, deliver
from compose.serve.notify.urls import given_urls, services_of
from compose.settings.yaml_reader import SettingsError
from tests.compose.notify.world import World
from tests.drill.randomized.firewall import own_network

NTFY = "ntfys://ntfy.invalid/s3cret"
TELEGRAM = "tgram://123456789:s3cret_hijklmnop/123"
DISCORD = f"discord://{'1' * 24}/s3cret{'t' * 58}"
SLACK = "slack://T1/B1/s3cret"
PAGERDUTY = "pagerduty://s3cret@key"
OPSGENIE = "opsgenie://s3cret"
JIRA = "jira://s3cret"
PUSHOVER = "pover://user@s3cret"
GOTIFY = "gotifys://gotify.invalid/s3cret"
PAGE = Notification(
    keys=("k1",), at=0, state=NotificationState.CRITICAL, subject="web", lines=("It failed.",), is_loud=True
)
WARNING = replace(PAGE, state=NotificationState.WARNING, is_loud=False)
HOSTILE = "<b>x</b> *y* [l](http://e) <!channel> <@123> @everyone"


class Wire:
    """Takes the place of the network. Each of *answers* is a status or an error."""

    def __init__(self):
        self.requests = []
        self.answers = []
        self.body = {}
        self.headers = {}
        self.seconds = 0.0

    def send(self, request, **_):
        self.requests.append(request)
        answer = self.answers.pop(0) if self.answers else 200
        time.sleep(self.seconds)
        if not isinstance(answer, int):
            raise answer(f"{request.url} timed out")
        response = requests.Response()
        response.status_code = answer
        response.request = request
        response.url = request.url
        response.headers.update(self.headers, Location=request.url)
        body = {"ok": answer == 200, "error": request.url, "description": request.url, "requestId": "r", **self.body}
        response.raw = io.BytesIO(b"ok" if "slack" in request.url else json.dumps(body).encode())
        return response

    def fields(self, name):
        """Return a header or a field of each request."""
        bodies = (
            json.loads(each.body) if each.body[:1] in {"{", b"{"} else dict(parse_qsl(each.body))
            for each in self.requests
        )
        return [request.headers.get(name, body.get(name)) for request, body in zip(self.requests, bodies, strict=True)]


@pytest.fixture
def wire(monkeypatch):
    wire = Wire()
    with own_network(), monkeypatch.context() as patch:
        patch.setattr(requests.adapters.HTTPAdapter, "send", wire.send)
        patch.setattr(socket, "getaddrinfo", lambda *_: pytest.fail("a request has left the mock"))
        yield wire


def send(url, *notifications):
    [service] = services_of(given_urls([url], None, {}))
    for notification in notifications:
        deliver(service, notification)


@pytest.mark.parametrize(
    ("url", "field", "loud", "quiet"),
    [
        (NTFY, "X-Priority", "max", "low"),
        (f"{NTFY}?priority=high", "X-Priority", "high", "low"),
        (TELEGRAM, "disable_notification", False, True),
        (DISCORD, "flags", None, 4096),
        (DISCORD.replace("discord://", "https://discord.com/api/webhooks/"), "flags", None, 4096),
        (PUSHOVER, "priority", "1", "-1"),
        (GOTIFY, "priority", 8, 3),
        (JIRA, "priority", "P1", "P3"),
        ("barks://bark.invalid/key", "level", "timeSensitive", "passive"),
        ("jsons://hook.invalid/", "type", "failure", "warning"),
    ],
)
def test_pages_are_loud_and_warnings_are_quiet(wire, url, field, loud, quiet):
    send(url, PAGE, WARNING)

    assert [loud, quiet] == wire.fields(field)


@pytest.mark.parametrize("url", [PAGERDUTY, f"{PAGERDUTY}?action=trigger&dedup=one"])
def test_pagerduty_closes_each_incident_that_it_has_opened(wire, url):
    raised = replace(PAGE, keys=("k1", "k2"))
    send(url, WARNING, raised, replace(raised, is_outdated=True), replace(raised, state=NotificationState.RESOLVED))

    assert ["trigger"] * 3 + ["resolve"] * 2 == wire.fields("event_action")
    assert ["k1", "k2", "k2", "k1", "k2"] == wire.fields("dedup_key")
    assert ["warning", "critical", "warning"] == [each["severity"] for each in wire.fields("payload")[:3]]


@pytest.mark.parametrize("url", [OPSGENIE, f"{OPSGENIE}?region=eu", JIRA])
def test_opsgenie_and_jira_close_by_alias_after_a_restart(wire, url):
    send(url, replace(PAGE, keys=("k1", "k/2")))
    send(url, replace(PAGE, keys=("k1", "k/2"), state=NotificationState.RESOLVED))

    opened, *closed = wire.requests
    assert "k/2" == json.loads(opened.body)["alias"]
    assert [f"{opened.url}/{alias}/close?identifierType=alias" for alias in ("k1", "k%2F2")] == [
        request.url for request in closed
    ]
    assert {"GenieKey s3cret"} == {request.headers["Authorization"] for request in wire.requests}


@pytest.mark.parametrize("url", [NTFY, TELEGRAM, DISCORD, SLACK, PAGERDUTY, PUSHOVER, GOTIFY, OPSGENIE])
@pytest.mark.parametrize("state", [NotificationState.CRITICAL, NotificationState.RESOLVED])
def test_a_redirect_fails_with_every_plugin(wire, url, state):
    wire.answers = [302]

    with pytest.raises(NotSent, match=r"redirects the request .* use the final address") as raised:
        send(url, replace(PAGE, state=state))

    assert (SendOutcome.UNCONFIRMED, 1) == (raised.value.outcome, len(wire.requests))


def test_two_messages_of_a_matrix_user_never_share_an_id(wire, tmp_path):
    wire.body = {"access_token": "t", "user_id": "@me:chat.invalid", "room_id": "!r:chat.invalid"}
    url = "matrixs://me:s3cret@chat.invalid/!r:chat.invalid?e2ee=no&discovery=no"
    [service] = services_of(given_urls([url], None, {}), tmp_path)
    service.send(PAGE)
    wire.requests.clear()
    wire.seconds = 0.1
    with ThreadPoolExecutor(2) as threads:
        list(threads.map(service.send, [PAGE, WARNING]))

    assert 2 == len({request.url for request in wire.requests if "/send/" in request.url})


@pytest.mark.parametrize(
    ("url", "active"),
    [
        (TELEGRAM, ["<b>x", "<!"]),
        (SLACK, ["<!", "<@"]),
        (DISCORD, ["*y*", "](", "@everyone", "<@1"]),
        (f"{DISCORD}?format=markdown", ["*y*", "](", "@everyone", "<@1"]),
        ("mmosts://chat.invalid/token", ["*y*", "](", "@everyone", "<!channel>"]),
        ("rockets://a/b@chat.invalid", ["*y*", "](", "@everyone"]),
        ("gchat://space/key/token", ["*y*", "](", "<!"]),
        ("workflows://teams.invalid:443/flow/signature", ["]("]),
    ],
)
def test_markup_in_names_is_escaped(wire, url, active):
    send(url, replace(PAGE, subject=HOSTILE, lines=(HOSTILE,)))

    [request] = wire.requests
    assert request.body.count("everyone") >= 2
    assert [] == [markup for markup in active if markup in request.body]


@pytest.mark.parametrize(
    ("url", "field", "limit"),
    [(NTFY, "message", 4095), (TELEGRAM, "text", 4096), (DISCORD, "content", 2000), (PUSHOVER, "message", 1024)],
)
def test_a_large_incident_is_one_request_that_keeps_its_last_line(wire, url, field, limit):
    send(url, replace(PAGE, lines=("Down: " + "üüüüüü_, " * 900, "New: " + "😀😀😀😀 " * 900, "Since: today")))

    [text] = wire.fields(field)
    assert len(text.encode()) <= limit
    assert text.endswith("Since: today")


@given(st.lists(st.text("ab ü_@", max_size=300), max_size=6), st.sampled_from(Markup), st.integers(140, 3000))
def test_a_message_fits_its_limit_without_cutting_a_command(texts, markup, limit):
    lines = tuple(f"{text} `nomad job revert web 12` {text}" for text in texts)

    title, body = fitted(replace(PAGE, lines=lines), markup, limit)

    assert len((title + body).encode()) <= limit
    assert body.count("nomad") == body.count("nomad job revert web 12")


def test_a_rejected_text_is_sent_again_in_a_plain_form(wire):
    wire.answers = [400]
    send(NTFY, replace(PAGE, subject="wéb"))

    assert ["CRITICAL: wéb", "CRITICAL: w b"] == wire.fields("title")


def test_a_webhook_with_a_small_limit_gets_the_title_without_the_alerts(wire):
    wire.answers = [413]
    send("jsons://hook.invalid/", replace(PAGE, alerts=(NotifiedAlert(status="firing", labels={}, cause=""),)))

    assert [1, 0] == list(map(len, wire.fields("alerts")))


@pytest.mark.parametrize("url", [NTFY, TELEGRAM, DISCORD, SLACK, PAGERDUTY, PUSHOVER, GOTIFY])
@pytest.mark.parametrize(
    ("answer", "reason"), [(403, "status 403"), (requests.ReadTimeout, "in time"), (RuntimeError, "")]
)
def test_a_failure_has_a_reason_and_no_secret(wire, caplog, capsys, url, answer, reason):
    caplog.set_level(logging.DEBUG)
    wire.answers = [answer] * 2

    with pytest.raises(NotSent) as raised:
        send(url, PAGE)

    assert reason in str(raised.value)
    assert "s3cret" not in str(raised.value) + "".join(capsys.readouterr())


@pytest.mark.parametrize(
    "url",
    [
        "",
        "s3cret",
        "https://hook.invalid/s3cret",
        "tgram://s3cret",
        f"{NTFY}/other",
        "ntfy://[s3cret",
        "ntfys://ntfy.invalid",
    ],
)
def test_an_invalid_url_is_named_by_its_position(url):
    with pytest.raises(SettingsError, match=r"^--notify number 2 ") as raised:
        services_of(given_urls([GOTIFY, url], None, {}))

    assert "s3cret" not in str(raised.value)


@given(
    st.sampled_from(["\n", "\r\n", " ", ",", ", ", ";", "\n\n# a note\n", " # a note\r\n"]),
    st.sampled_from(["", '"', "'"]),
    st.sampled_from(["utf-8", "utf-8-sig", "utf-16"]),
)
def test_a_url_file_is_read_with_any_separator_quotes_and_encoding(tmp_path_factory, separator, quote, encoding):
    urls = [f"{NTFY}?actions=view,Open,https://x.invalid", f"{SLACK}/#alerts"]
    file = tmp_path_factory.getbasetemp() / "urls"
    file.write_bytes("".join(quote + url + quote + separator for url in urls * 2).encode(encoding))

    assert urls == [each.url for each in given_urls([], file, {"OUTRIDER_NOTIFY": GOTIFY})]


def test_alert_test_fails_if_a_service_refuses(wire):
    def run():
        return CliRunner().invoke(alert_group, ["test", "--severity", "critical"], env={"OUTRIDER_NOTIFY": NTFY})

    assert 0 == run().exit_code
    assert ["max", "low"] == wire.fields("X-Priority")
    wire.answers = [401]
    result = run()
    assert 1 == result.exit_code
    assert re.search(r"ntfy \(URL 1\) failed: .* 401", result.output)


@pytest.mark.parametrize(
    ("settings", "home"), [("", "http://127.0.0.1:4650"), ("serve: {url: 'https://o.invalid'}", "https://o.invalid")]
)
def test_alert_test_has_the_shape_of_a_real_message(wire, monkeypatch, tmp_path, settings, home):
    monkeypatch.chdir(tmp_path)
    if settings:
        (tmp_path / "outrider.yaml").write_text(settings)

    assert 0 == CliRunner().invoke(alert_group, ["test", "--notify", NTFY]).exit_code
    *lines, link = wire.fields("message")[0].splitlines()
    assert link.startswith(f"Incident: {home}/incident?alert=")
    assert "&test=yes&" in link
    assert "`nomad job status" in lines[-1]


def test_alert_test_says_that_only_the_short_form_arrives(wire):
    wire.answers = [400]

    result = CliRunner().invoke(alert_group, ["test", "--notify", NTFY])

    assert 0 == result.exit_code
    assert re.search(r"accepted only the short form .* 400", result.output)


def test_the_heartbeat_needs_working_notifications_and_reports_its_own_failure(wire):
    heartbeat = Heartbeat("https://switch.invalid/s3cret", iter([False, True, True]).__next__)
    wire.answers = [405, 200, requests.ConnectionError]

    heartbeat.beat()
    heartbeat.beat()
    assert (["GET", "POST"], "") == ([request.method for request in wire.requests], heartbeat.problem)
    heartbeat.beat()
    assert "the dead man's switch cannot be reached (ConnectionError)" == heartbeat.problem


LINK = "https://outrider.invalid/incident?alert=NomadJobDown&exported_job=a%2Fb"


@pytest.mark.parametrize(
    ("url", "field", "expected"),
    [
        (NTFY, "X-Click", LINK),
        (GOTIFY, "extras", {"client::notification": {"click": {"url": LINK}}}),
        (PUSHOVER, "url", LINK),
        ("barks://bark.invalid/key", "url", LINK),
        (PAGERDUTY, "links", [{"href": LINK}]),
    ],
)
def test_a_tap_opens_the_incident(wire, url, field, expected):
    send(url, replace(PAGE, link=LINK), PAGE)

    assert [expected, None] == wire.fields(field)


def test_a_link_in_the_url_of_the_service_wins(wire):
    send(f"{NTFY}?click=https://wiki.invalid", replace(PAGE, link=LINK))

    assert "wiki.invalid" in wire.fields("X-Click")[0]


def test_slack_has_the_title_and_the_cause_as_its_preview(wire):
    send(SLACK, replace(PAGE, lines=("It <!channel> failed.", "Fix it."), link=LINK))

    [[attachment]] = wire.fields("attachments")
    assert "CRITICAL: web. It &lt;!channel&gt; failed." == attachment["fallback"]
    assert LINK == attachment["title_link"]


def test_a_teams_workflow_gets_a_long_text_with_its_signed_link(wire):
    link = f"{LINK}&signature={'s' * 200}"
    send("workflows://teams.invalid:443/flow/signature", replace(PAGE, lines=("word " * 400,), link=link))

    assert 400 == wire.requests[0].body.count("word")
    assert "s" * 200 in wire.requests[0].body


@pytest.mark.parametrize(("url", "source"), [(PAGERDUTY, "demo"), (f"{PAGERDUTY}/mine", "mine")])
def test_the_source_in_pagerduty_is_the_cluster(wire, url, source):
    send(url, *World().down("web").wait(4).phone.got)

    assert source == wire.fields("payload")[0]["source"]


@pytest.mark.parametrize(
    ("status", "value", "seconds"),
    [
        (429, "40", 40),
        (413, "40", 40),
        (503, "Fri, 15 Jan 2027 08:01:30 GMT", 90),
        (503, "Fri Jan 15 08:01:30 2027", 90),
        *(
            (500, value, 0)
            for value in (
                "Fri, 15 Jan 2027 07:00:00 GMT",
                "",
                "-5",
                "nan",
                "soon",
                "9" * 5_000,
                "Fri, 15 Jan 99999999999 08:01:30 GMT",
            )
        ),
    ],
)
def test_retry_after_is_read_and_left_to_the_schedule(wire, monkeypatch, status, value, seconds):
    monkeypatch.setattr("time.time", datetime(2027, 1, 15, 8, tzinfo=UTC).timestamp)
    wire.answers = [status]
    wire.headers = {"Retry-After": value}

    with pytest.raises(NotSent) as raised:
        send(DISCORD, PAGE)

    assert (SendOutcome.TRY_AGAIN, seconds, 1) == (raised.value.outcome, raised.value.wait_seconds, len(wire.requests))


def test_alert_test_fails_and_ends_a_test_that_may_have_arrived(wire):
    wire.answers = [302]

    result = CliRunner().invoke(alert_group, ["test", "--notify", "jsons://hook.invalid/"])

    assert (1, ["warning", "success"]) == (result.exit_code, wire.fields("type"))
    assert "redirect=yes" in result.output
