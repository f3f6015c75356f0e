"""The state of `outrider serve` follows a Nomad to its new cluster name, and never to another Nomad."""

from dataclasses import replace
from pathlib import Path

import pytest

from compose.serve.incidents.incident import Post, member_id
from compose.serve.notify import region as notifications
from compose.serve.notify.region import Standalone
from compose.serve.running.changes import with_successors
from compose.serve.running.plan import Options, plan_of
from compose.serve.running.renames import KnownRegions
from compose.serve.running.service import WatchedRegion, WatchedRegions
from compose.serve.storage import state_folder
from compose.settings.file import parse_settings
from telemetry.alerting.records import AlertRecord, Ending
from telemetry.apis.nomad_api import ApiSettings
from telemetry.shared.clock import SystemClock
from telemetry.shared.whole_files import NotWritten
from telemetry.watching.exporter import RegionExporter

ID = "11111111-1111-1111-1111-11111111111"


def plan(**servers):
    """Each cluster has one server: a port, and optionally the last digit of its ID."""
    lines = ["serve: {}", "alertmanager: 127.0.0.1:1", "clusters:"]
    for name, server in servers.items():
        port, _, digit = str(server).partition("/")
        more = f", id: {ID}{digit}" if digit else ""
        lines.append(f"- {{name: {name}, servers: [{{name: s, address: '127.0.0.1:{port}'{more}}}]}}")
    return plan_of(parse_settings("\n".join(lines)), Options(file=None, api=ApiSettings()))


def start(folder, **servers):
    """Return the server whose files each cluster has; "" for none. New files get the cluster's own server."""
    found = {}
    for (name, _), state in KnownRegions(folder).follow(plan(**servers)).items():
        files = (state.history_file, state.checks_file)
        [found[name]] = {file.read_text() if file.exists() else "" for file in files}
        for file in files:
            file.write_text(found[name] or str(servers[name]))
    return found


@pytest.mark.parametrize(
    ("starts", "expected"),
    [
        ([{"a": 1}, {"b": 1}], {"b": "1"}),
        ([{"a": 1}, {"b": 1}, {"a": 1}], {"a": "1"}),
        ([{"a": "1/1"}, {"b": "2/1"}], {"b": "1/1"}),
        ([{"a": "1/1"}, {"b": "1/2"}], {"b": ""}),
        ([{"a": 1}, {"a": 2}], {"a": "1"}),
        ([{"a": 1, "b": 2}, {"a": 2, "b": 1}], {"a": "2", "b": "1"}),
        ([{"a": 1}, {"a": 2, "b": 1}], {"a": "", "b": "1"}),
        ([{"a": 1, "b": 2}, {"b": 1}, {"b": 1, "c": 2}], {"b": "1", "c": "2"}),
        ([{"a": 1}, {"b": 1, "a": 1}], {"a": "1", "b": ""}),
    ],
)
def test_files_follow_their_nomad(tmp_path, starts, expected):
    assert expected == [start(tmp_path, **servers) for servers in starts][-1]


@pytest.mark.parametrize("error", [KeyboardInterrupt, OSError])
@pytest.mark.parametrize("step", range(6))
def test_an_interrupted_swap_mixes_nothing(tmp_path, monkeypatch, step, error):
    start(tmp_path, a=1, b=2)
    steps, rename = iter(range(99)), Path.rename

    def failing(path, target):
        if "@" in path.name and next(steps) == step:
            raise error
        return rename(path, target)

    monkeypatch.setattr(Path, "rename", failing)
    if error is OSError:
        assert {"a": "2", "b": "1"} == start(tmp_path, a=2, b=1)
    else:
        with pytest.raises(error):
            start(tmp_path, a=2, b=1)

    assert {"a": "2", "b": "1"} == start(tmp_path, a=2, b=1)
    assert "1" == (tmp_path / "checks@b@global.json").read_text()


def test_a_full_disk_leaves_the_files_in_use_under_their_old_name(tmp_path, monkeypatch):
    def refuse(_):
        raise NotWritten("full")

    start(tmp_path, a=1)
    monkeypatch.setattr(state_folder, "write_files", refuse)

    assert {"a": "", "b": "1"} == start(tmp_path, a=2, b=1)


def test_a_region_whose_name_begins_alike_keeps_its_files(tmp_path):
    start(tmp_path, a=1)
    (other := tmp_path / "checks@a@global.eu.json").touch()

    start(tmp_path, b=1)

    assert other.exists()


@pytest.mark.parametrize("standalone", [None, Standalone()])
def test_a_reload_ends_only_the_alerts_of_a_removed_nomad(tmp_path, monkeypatch, standalone):
    monkeypatch.setattr(RegionExporter, "watch", lambda *_: None)
    monkeypatch.setattr(WatchedRegion, "deliver", lambda *_: None)
    monkeypatch.setattr(notifications, "STOP_SECONDS", 0.0)
    service = WatchedRegions(replace(plan(a=1, b=2), standalone=standalone), tmp_path, SystemClock())
    for (cluster, _), watched in service.regions.items():
        record = AlertRecord(alert="NomadJobDown", subject=("default", "shop", "main"), number=1, opened_at=1.0)
        incident, _ = watched.delivery._feed.table.admit(record, 1.0)
        incident.group = cluster
        if not standalone:
            post = Post(labels={"cluster": cluster}, member=member_id(record), starts_at=1.0)
            watched.delivery._posting._keep(incident, post)
    [removed] = service.regions["b", "global"].delivery._feed.table.incidents.values()

    service.follow(replace(plan(b=1, c=3), standalone=standalone))
    service.stop()

    [kept] = service.regions["b", "global"].delivery._feed.table.incidents.values()
    assert ("a", [None]) == (kept.group, [member.record.ending for member in kept.members.values()])
    assert [Ending.EXPIRED] == [member.record.ending for member in removed.members.values()]
    assert {"a": "b"} == service.known.present_names
    if not standalone:
        [post] = kept.posts
        assert ({"cluster": "a"}, True) == (post.labels, post.is_firing)
        assert [False] == [each.is_firing for each in removed.posts]
        assert service.regions["c", "global"].delivery._posting.others.is_of_other_region(post.fingerprint)


def test_the_servers_of_one_nomad_do_not_succeed_those_of_another(tmp_path, monkeypatch):
    monkeypatch.setattr(WatchedRegion, "watch", lambda *_: None)
    monkeypatch.setattr(WatchedRegion, "deliver", lambda *_: None)
    monkeypatch.setattr(WatchedRegion, "discovery", object())
    service = WatchedRegions(plan(a=1, b=2), tmp_path, SystemClock())
    service.stop()

    assert plan(a=2, b=1).regions == with_successors(plan(a=2, b=1), service).regions
