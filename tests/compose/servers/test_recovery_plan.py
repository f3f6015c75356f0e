"""`recovery-plan`: its file, its steps, and each reason to refuse. tests/integration/quorum follows it on live servers."""

import errno
import json
import os
import re
import socket
import subprocess
from pathlib import Path

import pytest

from compose.inspection.servers.recovery import CannotTell, plan
from compose.inspection.servers.survey import survey
from telemetry.apis.nomad_api import ApiSettings
from telemetry.shared.whole_files import NotWritten
from tests.compose.servers.fakes import Fake, FakeRegion, resolve

LOST = ("recovery-plan", "--lost", "s2", "--lost", "s3")
FILE = Path("peers.json")


@pytest.fixture(autouse=True)
def _folder(monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)


def outage(*changes, **options):
    return FakeRegion(*(Fake(f"s{n}", **{"has_leader": False} | each) for n, each in enumerate(changes, 1)), **options)


DEAD = {"is_dead": True}


def written():
    return [(each["id"], each["address"], each["non_voter"]) for each in json.loads(FILE.read_text())]


@pytest.mark.parametrize(("version", "has_key_files"), [("1.3.14", False), ("1.5.6", True), ("1.11.3", False)])
def test_the_plan_has_this_clusters_values(version, has_key_files):
    with outage({}, DEAD, DEAD, version=version) as region:
        (code, text), first = region.run(*LOST), region.servers[0]

    assert (0, [(first.raft_id, first.address, False)]) == (code, written())
    assert text.splitlines()[1].startswith("Recent writes can be lost")
    assert text.index("must never run Nomad with their old data") < text.index("1. ")
    assert "node-id' && install -m 644 peers.json '/opt/s1 data/server/raft/peers.json'" in text
    assert (True, True, has_key_files) == ("Keep peers.info" in text, version in text, "nks.json" in text)


def test_a_read_only_folder_gets_the_steps_with_the_content_of_the_file(monkeypatch):
    def refuse(_):
        raise NotWritten(errno.EROFS, os.strerror(errno.EROFS), str(FILE))

    monkeypatch.setattr("compose.commands.servers.write_files", refuse)
    with outage({}, DEAD, DEAD) as region:
        code, text = region.run(*LOST)

    assert (0, True) == (code, "peers.json cannot be written here (Read-only file system)" in text)
    [peer] = json.loads(re.search(r"1\. Save this text as peers.json.(.*?)\n2\. ", text, re.DOTALL)[1])
    assert region.servers[0].raft_id == peer["id"]


@pytest.mark.parametrize(("word", "code"), [("s2.lan", 0), ("s2.staging.example", 2)])
def test_a_lost_server_in_an_unknown_domain_must_resolve_to_its_address(monkeypatch, word, code):
    monkeypatch.setattr(socket, "getaddrinfo", resolve)
    with outage({}, DEAD, DEAD) as region:
        assert code == region.run("recovery-plan", "--lost", word, "--lost", "s3")[0]


def test_servers_on_new_addresses_need_no_lost_one():
    with outage(*({"listed": f"127.0.0.1:{number}"} for number in (1, 2, 3))) as region:
        assert 0 == region.run("recovery-plan")[0]

    assert [(each.raft_id, each.address, False) for each in region.servers] == written()


@pytest.mark.parametrize(
    ("changes", "words", "reason"),
    [
        (({"has_leader": True}, DEAD, DEAD), LOST, "has a leader"),
        (({}, {}, DEAD), LOST, "s2 answers, so it is not lost"),
        (({}, {"suffrage": ""}, DEAD), LOST, "s2 answers, but has lost its data"),
        (
            ({}, DEAD, DEAD),
            LOST[:3],
            "s3 refuses connections: start Nomad there. If 1 of them can start, peers.json is not needed",
        ),
        (({}, DEAD, DEAD), LOST[:1], "add --lost s2 --lost s3"),
        (
            ({}, DEAD, {}),
            LOST[:3],
            "s1, s3 are a majority, and can elect a leader without peers.json. Open the TCP ports",
        ),
        (({}, DEAD, DEAD), (*LOST, "--lost", "s9"), "--lost s9 names no server"),
        (({}, DEAD, DEAD), (*LOST, "--lost", "127.0.0.1"), "names several servers"),
    ],
)
def test_an_unsafe_plan_is_refused_with_a_remedy(changes, words, reason):
    with outage(*changes) as region:
        code, text = region.run(*words)

    assert (1, True, False) == (code, reason in text, FILE.exists()), text


def test_a_lost_server_whose_raft_port_is_open_may_come_back():
    with outage({}, DEAD, DEAD) as region:
        region.servers[1].rpc.listen()

        assert "s2 is not lost" in region.run(*LOST)[1]


def test_a_survivor_that_knows_no_token_is_given_by_its_id():
    with outage({"denies": True}, DEAD, DEAD) as region:
        first, *dead = region.servers
        words = ["recovery-plan", *(f"--lost={each.address}" for each in dead)]

        assert region.run(*words)[1].endswith(f"--survivor {first.address}=ID")
        assert 2 == region.run(*words, f"--survivor={first.address}=ID")[0]
        assert 0 == region.run(*words, f"--survivor={first.address}={first.raft_id}")[0]

    assert [(first.raft_id, first.address, False)] == written()


def test_the_plan_overwrites_no_file():
    with outage({}, DEAD, DEAD) as region:
        assert [0, 0] == [region.run(*LOST)[0] for _ in range(2)]
        FILE.write_text("mine")

        assert (1, "mine") == (region.run(*LOST)[0], FILE.read_text())


def test_the_plan_needs_a_surviving_server():
    with outage(DEAD, DEAD, DEAD) as region:
        assert 2 == region.run(*LOST, through=region.servers[0].url)[0]


def planned(region, **options):
    """Return the plan without the dead servers. It is given the IDs of the servers that reject the token."""
    found = survey(ApiSettings(), {each.url: each.name for each in region.servers})
    lost = [each.name.upper() for each in region.servers if each.is_dead]
    ids = {each.address: each.raft_id for each in region.servers if each.denies}
    return "\n".join(plan(found, lost, ids, lambda _: False, **options).lines(0))


@pytest.mark.parametrize("denies", [True, False])
def test_survivors_that_do_not_list_each_other_are_no_majority(denies):
    with outage({"denies": True, "unlisted": ("s3",)}, DEAD, {"denies": denies}) as region:
        assert "not every survivor lists s3" in planned(region)


def test_removed_servers_must_not_outvote_the_newest_log():
    old = {"denies": True}
    newest = {"denies": True, "unlisted": ("s4", "s5")}
    with outage(newest, DEAD, DEAD, old, old) as region, pytest.raises(CannotTell, match="old data could win"):
        planned(region)


@pytest.mark.parametrize("changes", [({}, DEAD, {"error": 504}), ({}, DEAD, {"error": 401}), ({"error": 500},)])
def test_an_unreadable_server_gives_cannot_tell(changes):
    with outage(*changes) as region, pytest.raises(CannotTell):
        planned(region)


def test_commands_name_the_cluster_and_the_unit():
    with outage({"tags": {"raft": "127.0.0.1:4649"}}, DEAD, DEAD) as region:
        text = planned(region, cluster="prod")

    assert f"outrider top -address {region.servers[0].url} -region global -cluster prod" in text
    assert "systemctl start outrider-agent" in text


@pytest.mark.parametrize("is_right_machine", [True, False])
def test_commands_keep_volumes_and_change_nothing_in_another_cluster(tmp_path, is_right_machine):
    data = tmp_path / "data"
    (data / "server/raft").mkdir(parents=True)
    (data / "host_volumes").mkdir()
    with outage({"data_dir": str(data)}, DEAD, {"suffrage": "", "data_dir": str(data)}) as region:
        text = planned(region).replace("DATA_DIR", str(data))
    (data / "server/node-id").write_text(region.servers[2].raft_id if is_right_machine else "another")

    script = ['systemctl() { touch "data/$1"; }', *re.findall(r"   on .*?: (.*)", text)]
    subprocess.run(["sh", "-c", "\n".join(script)], check=False, capture_output=True)

    expected = {"server.19700101-000000", "stop", "start"} if is_right_machine else {"server"}
    assert {"host_volumes", *expected} == {path.name for path in data.iterdir()}
    assert "wipe" not in text.lower()
