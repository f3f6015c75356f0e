"""The port of a real `outrider serve`: its password, and its limits under slow and large requests."""

import socket
import ssl
import stat
import subprocess
import sys
import threading
import time
from contextlib import ExitStack, contextmanager, suppress
from http import HTTPStatus
from pathlib import Path

import pytest
import requests
import yaml
from click.testing import CliRunner

from compose.commands.build import build_command
from compose.lab.local.settings import LocalSettings
from compose.lab.local.tls import files_of, make_certificates
from compose.serve.http.server import ServePort
from compose.serve.running.plan import Options, read_plan
from compose.serve.running.service import WatchedRegions
from compose.settings.yaml_reader import SettingsError
from telemetry.apis.job_login import FILE_VARIABLE
from telemetry.apis.nomad_api import ApiSettings
from telemetry.shared import http_server
from telemetry.shared.clock import SystemClock
from telemetry.watching.polling.peers import _read
from tests.compose.test_serve_pages import nomad  # noqa: F401
from tests.harness.ports import free_port
from tests.harness.waiting import wait_until

LOGIN = "outrider", "s3cret"
SIGN_IN = {"cluster": "c", "token": "root"}
GET = b"GET / HTTP/1.1\r\nHost: a\r\n"
UNFINISHED = {
    "nothing": b"",
    "a handshake": b"\x16\x03",
    "headers": GET + b"Cookie: " + b"a" * 32_000,
    "a form": b"POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 8000\r\n\r\nc",
}
TOO_LARGE = {
    "headers": GET + (b"Cookie: " + b"a" * 65_000 + b"\r\n") * 95,
    "fields": GET + b"Content-Length: 9\r\n" + b"".join(b"%x:\r\n" % each for each in range(5_000)) + b"\r\n",
    "a body": GET + b"Content-Length: 6000000\r\n\r\n" + b"a" * 6_000_000,
    "chunks": GET + b"Transfer-Encoding: chunked\r\n\r\n" + (b"1000\r\n" + b"a" * 4_096 + b"\r\n") * 99,
}


@pytest.fixture
def file(tmp_path, nomad):  # noqa: F811
    (tmp_path / "password").write_bytes(b"\xef\xbb\xbfs3cret\r\n")
    servers = f'servers: [{{name: s1, address: "{nomad.target.address}"}}]'
    (tmp_path / "o.yaml").write_text(
        f"cluster: c\nalertmanager: 127.0.0.1:1\n{servers}\nserve:\n  password_file: {tmp_path}/password\n"
    )
    return tmp_path / "o.yaml"


@contextmanager
def serving(server):
    with server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_address[1]}"
        finally:
            server.shutdown()


@pytest.fixture
def url(file):
    server = ServePort(("127.0.0.1", 0))
    server.service = WatchedRegions(
        read_plan(Options(file=file, api=ApiSettings(token="serve"))), file.parent, SystemClock()
    )
    with serving(server) as url:
        yield url
    server.service.stop()


def test_the_scrape_password_opens_only_the_metrics(file, url):
    done = CliRunner().invoke(build_command, f"-f {file} -o {file.parent}/out")
    jobs = yaml.safe_load((file.parent / "out/prometheus.yml").read_text())["scrape_configs"]
    [named] = (Path(each["basic_auth"]["password_file"]) for each in jobs if "basic_auth" in each)
    scraping = "outrider", named.read_text()

    def statuses(path, method="GET"):
        logins = None, ("outrider", ""), scraping, LOGIN
        return [requests.request(method, url + path, auth=each).status_code for each in logins]

    assert [401, 401, 200, 200] == statuses("/metrics")
    assert [401, 401, 401, 200] == statuses("/state")
    assert [401, 401, 401, 400] == statuses("/test-alert", "POST")
    assert [401, 401, 401, 200] == statuses("/?login=1")
    assert not named.stat().st_mode & stat.S_IRWXO
    assert f"Prometheus needs {named}" in done.output
    [region] = read_plan(Options(file=file, api=ApiSettings())).regions.values()
    assert _read(f"{url}/state", region.exporter.password_file, ApiSettings(), only="records").started_at
    assert requests.get(url).ok


def test_a_merge_needs_no_password_and_removes_that_of_an_earlier_merge(file):
    theirs, out = file.with_name("prometheus.yml"), file.with_name("out")
    job = "{job_name: outrider/c/outrider-exporter, basic_auth: {username: outrider, password: s3cret}}"
    theirs.write_text(f"scrape_configs:\n- {job}\n")
    file.with_name("password").unlink()
    words = f"-f {file} -o {out} --merge-prometheus {theirs}"

    first = CliRunner().invoke(build_command, words)
    theirs.write_text((out / "merged/prometheus.yml").read_text())
    second = CliRunner().invoke(build_command, words)

    assert (0, True) == (first.exit_code, "so change it" in first.output), first.output
    assert (0, False) == (second.exit_code, "so change it" in second.output)
    assert "password_file: outrider/c/scrape-password" in theirs.read_text()
    assert [] == [path for path in out.rglob("*") if path.is_file() and "s3cret" in path.read_text()]


def test_an_emptied_password_file_admits_nobody(file, url):
    file.with_name("password").write_text("\n")

    assert 500 == requests.get(f"{url}/metrics", auth=("outrider", "")).status_code
    with pytest.raises(SettingsError, match=r"serve\.password_file is .*, which is empty"):
        read_plan(Options(file=file, api=ApiSettings()))


def test_with_the_login_of_deploy_a_token_alone_opens_the_pages(file, url, monkeypatch):
    monkeypatch.setenv(FILE_VARIABLE, str(file.with_name("password")))
    wait_until(lambda: "WWW-Authenticate" not in requests.get(url).headers, 30, "serve sees the leader")

    with requests.Session() as phone:
        before, after = phone.get(url), phone.post(url, data=SIGN_IN)

        assert (403, True, False) == (before.status_code, "Secret ID" in before.text, "Ended in" in before.text)
        assert (200, True) == (after.status_code, "Ended in the last 30 days" in after.text)
        assert 401 == phone.get(f"{url}/metrics").status_code


class Large(http_server.HttpServer):
    def respond(self, request):
        return http_server.Response(HTTPStatus.OK, b"a" * int(request.query.get("size", 1)))


def sent(address, data, context=None):
    sock = socket.create_connection(address, 30)
    sock = context.wrap_socket(sock, server_hostname=address[0]) if context else sock
    with suppress(ConnectionError, ssl.SSLError):
        sock.sendall(data)
    return sock


def rest(sock):
    with sock, sock.makefile("rb") as stream, suppress(ConnectionError):
        return stream.read()
    return b""


@pytest.mark.parametrize(
    ("kinds", "seconds"), [(UNFINISHED, 0.1), (TOO_LARGE, 600.0)], ids=["in time", "without waiting"]
)
def test_a_request_beyond_a_limit_is_dropped(kinds, seconds, caplog):
    server = Large(("127.0.0.1", 0))
    server.client_seconds = seconds
    with serving(server):
        assert [] == [name for name, data in kinds.items() if b" 200 " in rest(sent(server.server_address, data))]
    assert "" == caplog.text


def test_unread_responses_are_dropped_to_make_room_for_a_new_one():
    server, size = Large(("127.0.0.1", 0)), http_server.UNSENT_BYTES_MAX * 2 // 3
    server.client_seconds = 600.0
    with serving(server) as url:
        unread = sent(server.server_address, b"GET /?size=%d HTTP/1.1\r\nHost: a\r\n\r\n" % size)
        unread.recv(1)

        assert size == len(requests.get(f"{url}/?size={size}").content)
        assert len(rest(unread)) < size


@pytest.mark.slow
def test_scrapes_and_signed_in_visitors_are_answered_during_a_flood_within_256_mb(file):
    local, address = LocalSettings(directory=file.parent, tls=True), ("127.0.0.1", free_port())
    make_certificates(local, time.time())
    files, place = files_of(local), f"127.0.0.1:{address[1]}"
    tls = f"{{cert_file: {files.certificate('server-1')}, key_file: {files.key('server-1')}}}"
    file.write_text(f"{file.read_text()}  address: {place}\n  tls: {tls}\n")
    command = [sys.executable, "-m", "outrider", "serve", "-f", file, "-state-dir", file.parent, "-token", "serve"]
    context, log = ssl.create_default_context(cafile=files.authority), file.with_name("log")
    with ExitStack() as stack:
        process = stack.enter_context(subprocess.Popen(command, stderr=stack.enter_context(log.open("w"))))
        stack.callback(process.terminate)
        visitor = stack.enter_context(requests.Session())

        def signs_in():
            with suppress(requests.ConnectionError):
                return visitor.post(f"https://{place}/", data=SIGN_IN, verify=files.authority).ok

        wait_until(signs_in, 60, "a visitor signs in")
        floods = [(each, 450, None) for each in UNFINISHED.values()] + [(each, 50, None) for each in TOO_LARGE.values()]
        strangers = GET + b"X-Forwarded-Proto: https\r\n\r\n"
        for data, count, how in (*floods, (UNFINISHED["headers"], 450, context), (strangers, 200, None)):
            with ExitStack() as flood:
                for number in range(1, count + 1):
                    flood.enter_context(sent(address, data, how))
                    if number % 150 == 0 or number == count:
                        assert requests.get(f"http://{place}/metrics", auth=LOGIN).ok
                        assert "Sign out" in visitor.get(f"https://{place}/", verify=files.authority).text

        peak = int(Path(f"/proc/{process.pid}/status").read_text().partition("VmHWM:")[2].split()[0]) // 1_024
        print(f"peak: {peak} MB")
        assert peak < 256
    assert "Traceback" not in log.read_text()


@pytest.mark.parametrize("login", [LOGIN, None])
@pytest.mark.parametrize("path", ["/", "/healthz", "/metrics", "/absent"])
def test_head_gets_the_status_of_get_without_a_body(url, path, login):
    head = requests.head(url + path, auth=login)

    assert (requests.get(url + path, auth=login).status_code, b"") == (head.status_code, head.content)
