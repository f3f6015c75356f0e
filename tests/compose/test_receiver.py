import io
import json
import socket
import threading
from collections.abc import Iterator
from pathlib import Path

import msgspec
import pytest
import requests

from compose.lab.local.receiver import (
    BODY_LIMIT_BYTES,
    KEPT_NOTIFICATIONS,
    SHOWN_ALERTS,
    Alert,
    Notification,
    Receiver,
    ReceiverServer,
    describe,
    read_records,
)
from telemetry.shared.address import split_address
from telemetry.shared.clock import ManualClock
from tests.harness.waiting import wait_until

AT = 1_700_000_000.0  # 2023-11-14 22:13:20 UTC


def alert(name: str = "NomadQuorumLost", status: str = "firing", **annotations: str) -> dict[str, object]:
    return {
        "status": status,
        "labels": {"alertname": name, "severity": "critical", "cluster": "prod"},
        "annotations": {"summary": "No quorum.", "runbook_url": "https://runbooks/NomadQuorumLost"} | annotations,
        "startsAt": "2023-11-14T22:13:02.123Z",
        "endsAt": "2023-11-14T22:14:00Z" if status == "resolved" else "0001-01-01T00:00:00Z",
        "generatorURL": "http://127.0.0.1:9090/graph",
        "fingerprint": "0123456789abcdef",
    }


def body(*alerts: dict[str, object]) -> bytes:
    return json.dumps(
        {
            "version": "4",
            "status": "firing",
            "receiver": "screen",
            "groupKey": "{}",
            "groupLabels": {},
            "truncatedAlerts": 0,
            "alerts": list(alerts or [alert()]),
        }
    ).encode()


@pytest.fixture
def out() -> io.StringIO:
    return io.StringIO()


@pytest.fixture
def receiver(out, tmp_path) -> Iterator[Receiver]:
    receiver = Receiver(out, ManualClock(AT), tmp_path / "record.jsonl")
    yield receiver
    receiver.close()


@pytest.fixture
def url(receiver) -> Iterator[str]:
    """The address of a running receiver."""
    server = ReceiverServer(("127.0.0.1", 0), receiver)
    thread = threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.01})
    thread.start()
    yield f"http://127.0.0.1:{server.server_address[1]}"
    server.shutdown()
    thread.join()
    server.server_close()


def test_a_page_is_printed_once_as_a_phone_shows_it(receiver, out):
    link = "http://127.0.0.1:4650/incident?incident=1f&signature=ab"
    shared = {"effect_of_jobs": "%s are down", "incident_url": link}
    lead = alert(effect="db is down", job="db", cause="Exit code 1.", rank="11101", **shared)

    receiver.take(body(alert(effect="api is down", job="api", rank="11100", **shared), lead))

    assert out.getvalue().splitlines() == [
        "2023-11-14 22:13:20 UTC  CRITICAL: api and db are down",
        "    Exit code 1.",
        f"    {link}&fired=1699999982",
        "",
    ]
    assert f'<a href="{link.replace("&", "&amp;")}&amp;fired=1699999982">' in receiver.html_page()
    assert 2 == receiver.html_page().count("FIRING    CRITICAL  NomadQuorumLost")


@pytest.mark.parametrize(
    ("alerts", "expected"),
    [
        ([alert(title="Quorum lost"), alert()], "CRITICAL: Quorum lost, and 1 more\n    No quorum.\n\n"),
        ([alert(status="resolved")], "RESOLVED: NomadQuorumLost\n    It was: No quorum.\n\n"),
        ([alert("Watchdog", summary="Delivery works.")], "HEARTBEAT: Watchdog\n    Delivery works.\n\n"),
    ],
)
def test_an_alert_of_prometheus_is_printed_with_its_summary(receiver, out, alerts, expected):
    receiver.take(body(*alerts))

    assert out.getvalue() == f"2023-11-14 22:13:20 UTC  {expected}"


def test_only_a_web_address_becomes_a_link(receiver):
    receiver.take(body(alert(incident_url="javascript:alert(1)")))
    receiver.take(body(alert(incident_url='http://a/"><b>')))

    assert 1 == receiver.html_page().count("<a ")
    assert "<b>" not in receiver.html_page()


def test_the_page_has_the_alerts_in_full(receiver):
    """It has what a person needs: when, what, how urgent, since when and where to read on."""
    receiver.take(body())

    printed = receiver.page()
    for expected in (
        "2023-11-14 22:13:20 UTC  FIRING    CRITICAL  NomadQuorumLost",
        "summary      No quorum.",
        "since        2023-11-14 22:13:02 UTC",
        "runbook      https://runbooks/NomadQuorumLost",
        "labels       cluster=prod",
    ):
        assert expected in printed


@pytest.mark.parametrize(
    ("status", "end", "expected"),
    [
        ("firing", {}, ["CRITICAL: api and db are down", "    Exit code 1.", "    Fix db first."]),
        (
            "resolved",
            {"ending": "STOPPED", "outcome": "db was stopped, not fixed", "ended": "This is no recovery."},
            ["STOPPED: db was stopped, not fixed", "    This is no recovery."],
        ),
        (
            "resolved",
            {"ending": "STOPPED", "outcome": "db was stopped", "silenced": "web (over)"},
            ["STOPPED: db was stopped", "    Silenced: web (over)"],
        ),
        ("resolved", {}, ["EXPIRED: db is down"]),
    ],
)
def test_a_message_of_serve_begins_as_on_a_phone(status, end, expected):
    labels = {"alertname": "NomadJobDown", "severity": "critical"}
    api = {"effect": "api is down", "job": "api", "rank": "0", "ending": "RESOLVED"}
    db = {"effect": "db is down", "effect_of_jobs": "%s are down", "job": "db", "rank": "1"}
    alerts = [
        Alert(status, labels, api),
        Alert(status, labels, db | {"cause": "Exit code 1.", "next_step": "Fix db first."} | end),
    ]

    message, _, _ = describe(Notification(status, alerts), AT).partition("UTC  ")[2].partition("\n2023")

    assert expected == message.splitlines()


def test_a_resolved_alert_says_until_when(receiver):
    """A resolved alert is printed as such, with its end."""
    receiver.take(body(alert(status="resolved")))

    assert "RESOLVED" in receiver.page()
    assert "until 2023-11-14 22:14:00 UTC" in receiver.page()


def test_recorded_notifications_can_be_read_again(receiver, tmp_path):
    """Each notification is a line with its time of arrival, on the disk before it is acknowledged."""
    receiver.take(body())
    receiver.take(body(alert("NomadNoLeader")))

    records = read_records(tmp_path / "record.jsonl")

    assert [AT, AT] == [record.received_at for record in records]
    names = [record.notification.alerts[0].labels["alertname"] for record in records]
    assert ["NomadQuorumLost", "NomadNoLeader"] == names


def test_an_unfinished_last_line_is_left_out(receiver, tmp_path):
    """A record that was being written is not read; the finished ones are."""
    receiver.take(body())
    with (tmp_path / "record.jsonl").open("ab") as record:
        record.write(b'{"received_at": 1')

    assert 1 == len(read_records(tmp_path / "record.jsonl"))


def test_a_storm_is_cut_short(receiver):
    """A notification with very many alerts shows some, and counts the rest."""
    receiver.take(body(*[alert(f"Alert{number}") for number in range(SHOWN_ALERTS + 7)]))

    assert SHOWN_ALERTS == receiver.page().count("FIRING")
    assert "and 7 more alerts" in receiver.page()


def test_control_characters_do_not_reach_the_terminal(receiver, out):
    """A label or annotation cannot move the cursor or colour the screen."""
    receiver.take(body(alert(summary="\x1b[2Jgone")))

    assert "\x1b" not in out.getvalue()
    assert "?[2Jgone" in out.getvalue()


def test_only_the_last_notifications_are_kept(receiver):
    """The page shows the newest notifications and forgets older ones."""
    for number in range(KEPT_NOTIFICATIONS + 1):
        receiver.take(body(alert(f"Alert{number}.")))

    page = receiver.page()

    assert f"Received: {KEPT_NOTIFICATIONS + 1}. Below: the last {KEPT_NOTIFICATIONS}," in page
    assert "Alert0." not in page
    assert page.index(f"Alert{KEPT_NOTIFICATIONS}.") < page.index("Alert1.")


@pytest.mark.parametrize("bad", [b"", b"{", b'{"alerts": 1}', b"\xff\xfe", b'{"status": "firing"}'])
def test_a_bad_body_is_refused_with_one_line(url, out, bad):
    """An invalid notification gets status 400 and one log line, and is not recorded."""
    answer = requests.post(url, data=bad, timeout=5)

    assert 400 == answer.status_code
    assert 1 == out.getvalue().count("\n")
    assert "refused" in out.getvalue()


def test_an_oversized_body_is_refused_unread(url):
    """A body beyond the limit is refused by its announced length."""
    answer = requests.post(url, headers={"Content-Length": str(BODY_LIMIT_BYTES + 1)}, timeout=5)

    assert 413 == answer.status_code


def test_a_body_without_a_length_is_refused(url, out):
    answer = requests.post(url, data=iter([]), timeout=5)

    assert 411 == answer.status_code
    assert "refused: a body without Content-Length" in out.getvalue()


def test_a_body_of_the_largest_size_is_accepted(url):
    assert 200 == requests.post(url, data=body().ljust(BODY_LIMIT_BYTES), timeout=30).status_code


def test_a_body_that_breaks_off_is_reported(url, out):
    with socket.create_connection(split_address(url.removeprefix("http://")), 5) as client:
        client.sendall(b"POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 100\r\n\r\n{")

    wait_until(lambda: "refused: connection from 127.0.0.1 broke off" in out.getvalue(), 5, "the line")


def test_a_good_body_is_acknowledged(url, receiver):
    """A notification that was taken is answered 200."""
    answer = requests.post(url, data=body(), timeout=5)

    assert 200 == answer.status_code
    assert "Received: 1." in receiver.page()


def test_the_page_escapes_what_it_shows(url, receiver):
    """A browser gets a page in which labels are text, a terminal gets plain text."""
    receiver.take(body(alert(summary="<script>alert(1)</script>")))

    page = requests.get(url, headers={"Accept": "text/html"}, timeout=5)
    text = requests.get(url, headers={"Accept": "*/*"}, timeout=5)

    assert "<script>alert" not in page.text
    assert "&lt;script&gt;" in page.text
    assert text.headers["Content-Type"].startswith("text/plain")
    assert "<script>" in text.text


def test_the_health_path_answers_and_unknown_paths_do_not(url):
    """/healthz answers 200 and an unknown path 404."""
    assert [200, 404] == [requests.get(url + path, timeout=5).status_code for path in ("/healthz", "/nope")]


def test_it_listens_on_ipv6_too(receiver):
    """An address in brackets is taken apart and listened on."""
    if not socket.has_ipv6 or not Path("/proc/net/if_inet6").exists():
        pytest.skip("this machine has no IPv6")

    server = ReceiverServer((split_address("[::1]:1")[0], 0), receiver)
    server.server_close()

    assert "::1" == server.server_address[0]


def test_the_runbook_of_each_alert_can_be_read(url):
    """The link in a notification leads here in a local cluster; the list links to every page."""
    listed = requests.get(f"{url}/runbooks", timeout=5).text
    page = requests.get(f"{url}/runbooks/NomadQuorumLost.md", timeout=5)

    assert 'href="/runbooks/NomadQuorumLost.md"' in listed
    assert "## First look" in page.text
    assert page.headers["Content-Type"].startswith("text/plain")
    assert 404 == requests.get(f"{url}/runbooks/NomadNothing.md", timeout=5).status_code


@pytest.mark.parametrize("address", ["9095", "localhost", "127.0.0.1:x", "127.0.0.1:70000"])
def test_an_invalid_address_is_named(address):
    """A listen address that cannot be is an error that shows a good one."""
    with pytest.raises(ValueError, match=r"127\.0\.0\.1:9095"):
        split_address(address)


def test_a_missing_record_is_empty(tmp_path):
    """Reading a record that was never written gives no notification."""
    assert [] == read_records(tmp_path / "none.jsonl")


def test_an_invalid_record_is_an_error(tmp_path):
    """A finished line that is no record is not passed over."""
    (tmp_path / "record.jsonl").write_text('{"x": 1}\n', encoding="utf-8")

    with pytest.raises(msgspec.ValidationError):
        read_records(tmp_path / "record.jsonl")


def test_the_heartbeat_is_shown_once_and_always_recorded(receiver, out, tmp_path):
    """Its end is news."""
    for each in (alert("Watchdog"), alert(), alert("Watchdog"), alert("Watchdog", "resolved")):
        receiver.take(body(each))

    assert 2 == out.getvalue().count("Watchdog") == receiver.page().count(": Watchdog")
    assert 4 == len(read_records(tmp_path / "record.jsonl"))
