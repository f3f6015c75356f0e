"""`serve` listens at its configured address and on loopback, and pages although it cannot open that address."""

import asyncio
import socket
import subprocess
import sys

import psutil
import pytest
import requests

from compose.serve.http import own_address
from compose.serve.http.own_address import OwnAddress
from compose.settings.serve import ServeSettings
from tests.compose.test_serve_pages import nomad  # noqa: F401
from tests.harness.ports import free_port
from tests.harness.waiting import wait_until

FOREIGN = "192.0.2.1"
OUTER, SECOND = "127.0.0.2", "127.0.0.3"
"""They stand for two addresses that other machines reach."""


@pytest.mark.parametrize(
    ("addresses", "loopback", "outer"),
    [
        (("127.0.0.5:1",), "127.0.0.5:1", ()),
        (("localhost:1", "10.0.0.1:1"), "localhost:1", ()),
        (("10.0.0.1:1", "[fd00::1]:1", "10.0.0.1:2"), "127.0.0.1:1", ("10.0.0.1:1", "[fd00::1]:1")),
    ],
)
def test_the_settings_never_give_all_interfaces(addresses, loopback, outer):
    serve = ServeSettings(addresses=addresses)

    assert (loopback, outer) == (serve.loopback_address, serve.outer_addresses)


def rounds(monkeypatch, *steps):
    """Return the open hosts and the problem after each step, which has the configured hosts and the known names."""
    port, found, remaining, hosts = free_port(), [], list(steps), set()
    monkeypatch.setattr(own_address, "is_loopback", lambda host: host == "127.0.1.1")

    def resolve(host, *_, **__):
        if not host[0].isdigit() and host not in remaining[0][1]:
            raise socket.gaierror(socket.EAI_AGAIN, "DNS is down")
        return [(0, 0, 0, "", (remaining[0][1].get(host, host), port))]

    async def accept(sock):
        hosts.add(host := sock.getsockname()[0])
        try:
            await asyncio.Event().wait()
        finally:
            hosts.remove(host)

    async def play():
        address = OwnAddress(lambda: [f"{host}:{port}" for host in remaining[0][0]])
        while remaining:
            await address._round(accept)
            await asyncio.sleep(0)
            found.append((set(hosts), address.problem.replace(f":{port}", "")))
            del remaining[0]

    monkeypatch.setattr(socket, "getaddrinfo", resolve)
    asyncio.run(play())
    return found


def test_of_a_pair_each_process_opens_its_own_address(monkeypatch):
    assert [({OUTER}, "")] == rounds(monkeypatch, ([FOREIGN, OUTER], {}))


def test_a_changed_setting_closes_the_old_address(monkeypatch):
    found = rounds(monkeypatch, ([OUTER], {}), ([SECOND], {}), ([FOREIGN], {}))

    assert [({OUTER}, ""), ({SECOND}, ""), (set(), f"{FOREIGN} is no address of this machine")] == found


def test_a_name_opens_once_it_resolves_and_stays_open_without_dns(monkeypatch):
    found = rounds(monkeypatch, (["own"], {}), (["own"], {"own": OUTER}), (["own"], {}))

    assert [(set(), "own cannot be resolved: DNS is down"), ({OUTER}, ""), ({OUTER}, "")] == found


def test_a_name_that_resolves_only_to_loopback_is_a_problem(monkeypatch):
    [(hosts, problem)] = rounds(monkeypatch, (["own"], {"own": "127.0.1.1"}))

    assert ({"127.0.1.1"}, True) == (hosts, "only to loopback" in problem)


@pytest.mark.slow
def test_serve_runs_on_loopback_and_warns_if_its_address_is_foreign(tmp_path, nomad):  # noqa: F811
    port, file = free_port(), tmp_path / "o.yaml"
    file.write_text(
        f"cluster: c\nalertmanager: 127.0.0.1:1\nservers: [{{name: s1, address: '{nomad.target.address}'}}]\n"
        f"serve: {{address: '{FOREIGN}:{port}'}}\nrules: {{OutriderNotListening: {{for: 1s}}}}\n"
    )
    command = [sys.executable, "-m", "outrider", "serve", "-f", file, "-state-dir", tmp_path, "-token", "serve"]

    def warns():
        try:
            return "is no address of this machine" in requests.get(f"http://127.0.0.1:{port}/state", timeout=30).text
        except requests.ConnectionError:
            return False

    with psutil.Popen(command, stderr=subprocess.DEVNULL) as serve:
        try:
            wait_until(warns, 90, "the warning opens")
            sockets = [tuple(each.laddr) for each in serve.net_connections() if each.status == psutil.CONN_LISTEN]
        finally:
            serve.terminate()

    assert [("127.0.0.1", port)] == sockets
