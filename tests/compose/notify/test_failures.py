"""How an attempt fails, against servers on loopback."""

import socket
import socketserver
import ssl
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, suppress
from datetime import UTC, datetime
from http.server import BaseHTTPRequestHandler

import pytest
from msgspec.structs import replace

from compose.alertmanager_api.api import AlertmanagerRefused, Alertmanagers
from compose.serve.incidents.notifications import Notification, NotificationState
from compose.serve.notify.heartbeat import Heartbeat
from compose.serve.notify.service import NotSent, SendOutcome
from compose.serve.notify.urls import given_urls, services_of
from tests.certificates import Authority

PAGE = Notification(keys=("k1",), at=0, state=NotificationState.CRITICAL, subject="web", lines=("It failed.",))
HANG, DROP = "hang", "drop"


class Web(BaseHTTPRequestHandler):
    """Answers as `server.answer(body)` says: with a status, with a status and a location, or not at all."""

    def do_POST(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.server.seen.append((self.command, self.path, body))
        answer = self.server.answer(body)
        if answer == HANG:
            self.rfile.read()
        elif answer != DROP:
            status, location = answer if isinstance(answer, tuple) else (answer, "")
            self.send_response(status)
            self.send_header("Location", location)
            self.end_headers()

    def do_GET(self):
        self.do_POST()

    def do_CONNECT(self):
        """Be a proxy to the port in `server.answer`."""
        self.server.seen.append(self.command)
        with socket.create_connection(("127.0.0.1", self.server.answer)) as target:
            self.wfile.write(b"HTTP/1.0 200 OK\r\n\r\n")
            threading.Thread(target=copy, args=(self.connection, target), daemon=True).start()
            copy(target, self.connection)

    def log_message(self, *_):
        pass


def copy(source, target):
    with suppress(OSError):
        while data := source.recv(65_536):
            target.sendall(data)


class Mail(socketserver.StreamRequestHandler):
    """`server.answer` has the replies that differ from success, by command. The end of the message is "."."""

    def handle(self):
        replies = {"": "220 hello", "EHLO": "250-hello\r\n250 AUTH PLAIN", "AUTH": "235 ok", "DATA": "354 go on"}
        replies |= self.server.answer
        command = ""
        while (reply := replies.get(command, "250 ok")) not in {HANG, DROP}:
            self.wfile.write(f"{reply}\r\n".encode())
            line = self.rfile.readline()
            while command == "DATA" and line not in {b".\r\n", b""}:
                line = self.rfile.readline()
            if not line:
                return
            command = line[:4].decode().strip().upper()
        if reply == HANG:
            self.rfile.read()


class Server(socketserver.ThreadingTCPServer):
    daemon_threads = True
    request_queue_size = 32


@pytest.fixture
def listen(monkeypatch):
    for name in ("http_proxy", "https_proxy", "all_proxy", "no_proxy", "requests_ca_bundle", "curl_ca_bundle"):
        monkeypatch.delenv(name, raising=False)
        monkeypatch.delenv(name.upper(), raising=False)

    def start(handler, answer, context=None):
        server = stack.enter_context(Server(("127.0.0.1", 0), handler))
        if context:
            server.socket = context.wrap_socket(server.socket, server_side=True)
        server.answer, server.seen, server.port = answer, [], server.server_address[1]
        server.address = f"127.0.0.1:{server.port}"
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        stack.callback(server.shutdown)
        return server

    with ExitStack() as stack:
        yield start


def service_at(url):
    return services_of(given_urls([url], None, {}))[0]


def outcome(service, notification=PAGE):
    """Return the failure and its reason, or None and ""."""
    try:
        service.send(notification)
    except NotSent as error:
        reason = str(error)
        failure = error.outcome
    else:
        return None, ""
    assert "s3cret" not in reason
    assert "127.0.0.1" not in reason
    return failure, reason


@pytest.mark.parametrize(
    ("answer", "failure", "words"),
    [
        (401, SendOutcome.TRY_AGAIN, "refuses the login"),
        (403, SendOutcome.REFUSED, "password or token"),
        *((status, SendOutcome.TRY_AGAIN, str(status)) for status in (404, 408, 409, 429, 500, 502, 503, 520)),
        *((status, SendOutcome.REFUSED, str(status)) for status in (400, 413, 418, 422)),
        (504, SendOutcome.UNCONFIRMED, "504"),
        (HANG, SendOutcome.UNCONFIRMED, "in time"),
        (DROP, SendOutcome.UNCONFIRMED, "closes the connection"),
    ],
)
def test_each_http_error_is_classified(listen, answer, failure, words):
    server = listen(Web, lambda _: answer)

    found, reason = outcome(service_at(f"json://{server.address}/s3cret?rto={0.2 if answer == HANG else 10}"))

    assert failure is found
    assert words in reason


@pytest.mark.parametrize(
    ("replies", "failure", "words"),
    [
        ({}, None, ""),
        ({"": "421 busy"}, SendOutcome.TRY_AGAIN, "421"),
        ({"": HANG}, SendOutcome.TRY_AGAIN, "in time"),
        ({"AUTH": "535 no"}, SendOutcome.TRY_AGAIN, "refuses the login"),
        ({"MAIL": "530 log in first"}, SendOutcome.TRY_AGAIN, "refuses the login"),
        ({"RCPT": DROP}, SendOutcome.TRY_AGAIN, "closes the connection"),
        ({"RCPT": "550 unknown"}, SendOutcome.TRY_AGAIN, "refuses the recipient"),
        ({"": "554 not now"}, SendOutcome.TRY_AGAIN, "refuses the connection"),
        ({"EHLO": "250 hello"}, SendOutcome.TRY_AGAIN, "no login"),
        ({"RCPT": "451 greylisted"}, SendOutcome.TRY_AGAIN, "451"),
        ({".": "451 try later"}, SendOutcome.TRY_AGAIN, "451"),
        ({"MAIL": "552 too large"}, SendOutcome.REFUSED, "refuses the message"),
        ({".": "550 spam: connection timed out"}, SendOutcome.REFUSED, "refuses the message"),
        ({".": HANG}, SendOutcome.UNCONFIRMED, "in time"),
        ({".": DROP}, SendOutcome.UNCONFIRMED, "closes the connection"),
    ],
)
def test_each_smtp_reply_is_classified(listen, replies, failure, words):
    server = listen(Mail, replies)
    timeout = "&cto=0.5" if HANG in replies.values() else ""

    found, reason = outcome(service_at(f"mailto://ops:s3cret@mail.invalid:{server.port}?smtp=127.0.0.1{timeout}"))

    assert failure is found
    assert words in reason


@pytest.mark.parametrize(
    "url", ["jsons://127.0.0.1:{}/?cto=0.2", "mailto://a:b@mail.invalid:{}?smtp=127.0.0.1&cto=0.2"]
)
@pytest.mark.parametrize("listens", [False, True])
def test_a_failed_connection_counts_as_unavailable(listen, url, listens):
    with closing(socket.socket()) as port:
        port.bind(("127.0.0.1", 0))
        if listens:
            port.listen()

        assert SendOutcome.TRY_AGAIN is outcome(service_at(url.format(port.getsockname()[1])))[0]


@pytest.mark.parametrize(
    ("status", "path", "is_sent"),
    [(301, "/s3cret", False), (307, "/login", False), (307, "/s3cret", True), (308, "/s3cret/", True)],
)  # fmt: skip
def test_only_a_redirect_that_keeps_the_message_is_followed(listen, status, path, is_sent):
    target = listen(Web, lambda _: 200)
    proxy = listen(Web, lambda _: (status, f"http://{target.address}{path}"))

    failure, reason = outcome(service_at(f"json://{proxy.address}/s3cret"))

    assert (None if is_sent else SendOutcome.TRY_AGAIN) is failure
    assert is_sent != ("redirects" in reason)
    assert ([("POST", path, proxy.seen[0][2])] if is_sent else []) == target.seen


@pytest.mark.parametrize(
    ("status", "query", "expected"),
    [
        (302, "", SendOutcome.UNCONFIRMED),
        (303, "", SendOutcome.UNCONFIRMED),
        (302, "?redirect=no", SendOutcome.UNCONFIRMED),
        (302, "?redirect=yes", None),
        (303, "?redirect=yes", None),
        (301, "?redirect=yes", SendOutcome.TRY_AGAIN),
    ],
)
def test_a_url_can_accept_a_redirect_to_a_result(listen, status, query, expected):
    server = listen(Web, lambda _: (status, "/s3cret"))

    failure, reason = outcome(service_at(f"json://{server.address}/s3cret{query}"))

    assert (expected, 1) == (failure, len(server.seen))
    assert (expected is SendOutcome.UNCONFIRMED) == ("redirect=yes" in reason)


@pytest.mark.parametrize(("path", "is_ping"), [("/s3cret", True), ("/login?next=/s3cret", False)])
def test_a_redirect_to_a_login_page_fails_the_heartbeat(listen, path, is_ping):
    target = listen(Web, lambda _: 200)
    proxy = listen(Web, lambda _: (302, f"http://{target.address}{path}"))
    heartbeat = Heartbeat(f"http://{proxy.address}/s3cret", lambda: True)

    heartbeat.beat()

    problem = "the dead man's switch redirects the request (HTTP status 302); use the final address"
    assert ("" if is_ping else problem) == heartbeat.problem


@pytest.mark.parametrize("status", [302, 307])
def test_a_redirect_to_a_login_page_counts_as_a_refused_alert(listen, status):
    target = listen(Web, lambda _: 200)
    proxy = listen(Web, lambda _: (status, f"http://{target.address}/login"))

    with pytest.raises(AlertmanagerRefused, match="redirects the request"):
        Alertmanagers([proxy.address]).send_alert({}, {}, datetime.now(UTC), datetime.now(UTC))


@pytest.fixture
def secured(listen, tmp_path):
    """A server with TLS, and the file of its CA."""
    files = Authority(tmp_path).certificate("server")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(files.certificate, files.key)
    return listen(Web, lambda _: 200, context), str(files.ca)


@pytest.mark.parametrize(
    ("variable", "has_proxy"), [("SSL_CERT_FILE", False), ("SSL_CERT_FILE", True), ("REQUESTS_CA_BUNDLE", False)]
)
def test_a_ca_from_the_environment_is_trusted(listen, secured, monkeypatch, variable, has_proxy):
    server, authority = secured
    proxy = listen(Web, server.port)
    if has_proxy:
        monkeypatch.setenv("https_proxy", f"http://{proxy.address}")
    service = service_at(f"jsons://{server.address}/")
    heartbeat = Heartbeat(f"https://{server.address}/", lambda: True)
    assert (SendOutcome.TRY_AGAIN, "its TLS certificate is not accepted") == outcome(service)

    monkeypatch.setenv(variable, authority)
    heartbeat.beat()

    assert ("", (None, "")) == (heartbeat.problem, outcome(service))
    assert has_proxy == bool(proxy.seen)


def test_a_request_that_is_dropped_after_the_handshake_may_have_arrived(secured, monkeypatch):
    server, authority = secured
    monkeypatch.setenv("REQUESTS_CA_BUNDLE", authority)
    server.answer = lambda _: DROP

    assert SendOutcome.UNCONFIRMED is outcome(service_at(f"jsons://{server.address}/"))[0]


def test_a_redirect_never_drops_tls(listen, secured, monkeypatch):
    server, authority = secured
    monkeypatch.setenv("REQUESTS_CA_BUNDLE", authority)
    target = listen(Web, lambda _: 200)
    server.answer = lambda _: (308, f"http://{target.address}/")

    assert SendOutcome.TRY_AGAIN is outcome(service_at(f"jsons://{server.address}/"))[0]
    assert [] == target.seen


def test_each_thread_gets_its_own_failure(listen):
    statuses = [200, 400, 401, 404, 500, 503, 504, 200]
    all_have_arrived = threading.Barrier(len(statuses), timeout=10)

    def answer(body):
        all_have_arrived.wait()
        return int(body.partition(b"status ")[2][:3])

    service = service_at(f"json://{listen(Web, answer).address}/")
    with ThreadPoolExecutor(len(statuses)) as threads:
        found = threads.map(lambda status: outcome(service, replace(PAGE, subject=f"status {status}")), statuses)

    for status, (failure, reason) in zip(statuses, found, strict=True):
        assert failure is None if status == 200 else str(status) in reason
