"""A `serve` that has only NOMAD_ADDR watches every federated region, and names those that it cannot read."""

from pathlib import Path

import msgspec
import pytest

from compose.install.standalone.following import ServerFinder
from compose.install.standalone.planning import StandalonePlans
from compose.serve.notify.region import Standalone
from compose.serve.running.plan import Options
from compose.settings.yaml_reader import SettingsError
from telemetry.apis import nomad_api
from telemetry.apis.nomad_api import ApiSettings, ApiUnreachable, NomadApi
from telemetry.shared.clock import SystemClock

HOSTS = {"eu": "192.0.2.1", "us": "192.0.2.2"}


class Federation:
    """One server in each region."""

    def __init__(self):
        self.unreachable, self.denying, self.outside_raft = set(), set(), set()
        self.listed = set(HOSTS)
        self.with_token = set()

    def send(self, api, path, query):
        region = next(name for name, host in HOSTS.items() if f"//{host}:4646" in api.settings.address)
        if region in self.unreachable:
            raise ApiUnreachable(f"{api.settings.address}: connection refused")
        if api.settings.token:
            self.with_token.add(region)
        if region in self.denying and path.startswith("/v1/agent/"):
            return nomad_api._Raw(403, {}, b"Permission denied", path)
        asked = api.settings.region or query.get("region") or region
        body = {
            "/v1/status/leader": f"{HOSTS[asked]}:4647",
            "/v1/status/peers": ["192.0.2.99:4647" if asked in self.outside_raft else f"{HOSTS[asked]}:4647"],
            "/v1/regions": sorted(self.listed),
            "/v1/agent/members": {"Members": [member(name) for name in sorted(self.listed)]},
            "/v1/agent/self": {
                "config": {"Region": region, "NodeName": "s1", "Version": {"Version": "1.11.3"}},
                "member": member(region),
            },
        }[path]
        return nomad_api._Raw(200, {}, msgspec.json.encode(body), path)


def member(region):
    tags = {"role": "nomad", "region": region, "id": f"id-{region}", "port": "4647", "build": "1.11.3"}
    return {"Name": f"s1.{region}", "Addr": HOSTS[region], "Status": "alive", "Tags": tags}


@pytest.fixture
def federation(monkeypatch):
    federation = Federation()
    monkeypatch.setenv("NOMAD_ADDR", f"https://{HOSTS['eu']}:4646")
    monkeypatch.setattr(ServerFinder, "start", lambda _: None)
    monkeypatch.setattr(NomadApi, "_send_once", lambda api, _, path, query, *__: federation.send(api, path, query))
    return federation


def started(folder, text="{}"):
    """Return the plans and the regions of a `serve` after its first round."""
    (folder / "own.yaml").write_text(text)
    plans = StandalonePlans(folder / "own.yaml", folder, "127.0.0.1", 4650, SystemClock())
    options = Options(file=Path("own.yaml"), api=ApiSettings(token="t"))
    plans.read(options, Standalone())
    plans._finder.round()
    plan = plans.read(options, Standalone())
    plans.remember()
    return plans, {region: each.exporter for (_, region), each in plan.regions.items()}


def test_each_region_is_watched_under_its_own_tls_name(federation, tmp_path):
    plans, regions = started(tmp_path)

    assert {"eu", "us"} == regions.keys()
    assert ["192.0.2.2:4646"] == [server.address for server in regions["us"].servers]
    assert ("server.us.nomad", "client.us.nomad") == (regions["us"].api.tls_server_name, regions["us"].client_tls_name)
    assert [True, False] == [each.warns_of_credentials for each in regions.values()]
    assert {} == plans.unwatched()


def test_a_dead_region_stays_watched_after_a_restart(federation, tmp_path):
    started(tmp_path)
    federation.unreachable, federation.listed = {"us"}, {"eu"}

    plans, regions = started(tmp_path)

    assert {"eu", "us"} == regions.keys()
    assert {} == plans.unwatched()
    assert not plans.is_outdated


@pytest.mark.parametrize(("trouble", "reason"), [("unreachable", "none of its servers answers"), ("denying", "token")])
def test_a_region_that_cannot_be_read_is_named(federation, tmp_path, trouble, reason):
    getattr(federation, trouble).add("us")

    plans, regions = started(tmp_path)

    assert {"eu"} == regions.keys()
    assert reason in plans.unwatched()["us"]


def test_the_warning_ends_only_when_the_region_is_watched(federation, tmp_path):
    federation.unreachable.add("us")
    plans, _ = started(tmp_path)

    federation.unreachable.clear()
    plans._finder.round()

    assert plans.is_outdated
    assert plans.unwatched() is None


def test_a_gossip_member_outside_raft_gets_no_token(federation, tmp_path):
    federation.outside_raft.add("us")

    plans, _ = started(tmp_path)

    assert {"eu"} == federation.with_token
    assert {"us"} == plans.unwatched().keys()


def test_the_setting_region_drops_the_others(federation, tmp_path):
    started(tmp_path)

    plans, regions = started(tmp_path, "region: eu")

    assert {"eu"} == regions.keys()
    assert {} == plans.unwatched()


def test_expected_servers_is_about_the_region_of_nomad_addr(federation, tmp_path):
    _, regions = started(tmp_path, "expected_servers: 3")

    assert {"eu": 3, "us": 1} == {name: each.expected_servers for name, each in regions.items()}


@pytest.mark.parametrize("text", ["", " \n"])
def test_an_empty_settings_file_is_refused(federation, tmp_path, text):
    with pytest.raises(SettingsError, match="the file is empty; restore it"):
        started(tmp_path, text)
