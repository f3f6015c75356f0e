"""`outrider serve` follows its files and its servers without a signal."""

import re
from types import SimpleNamespace

from compose.install.builder.serve_files import UNIT_FILE, serve_files
from compose.serve.running.changes import Changes, successors
from compose.serve.running.plan import ServePlan
from compose.settings.file import load_settings
from compose.settings.topology import load_consuls
from telemetry.scrape.description import Region, Target


def test_a_changed_file_is_reloaded_once_it_has_settled(tmp_path):
    """It is due only once, even if it is wrong."""
    changes, service = Changes(tmp_path / "a"), SimpleNamespace(plan=ServePlan(None, {}))
    (tmp_path / "a").write_text("new")

    assert [False, True, False] == [changes.are_due(service) for _ in range(3)]
    (tmp_path / "a").write_text("read on SIGHUP")
    changes.note_reload()
    assert not any(changes.are_due(service) for _ in range(3))


def test_a_server_leaves_the_list_only_when_it_is_replaced():
    """A server that is merely gone must keep counting as lost."""
    known = {name: Target(name=name, address=f"{name}:1") for name in "abcd"}
    region = Region(name="r", expected_servers=3, servers=tuple(known.values())[:3])

    for members, watched in {"ac": "abc", "abcd": "abc", "acd": "adc", "ad": "adc", "": "abc"}.items():
        assert watched == "".join(each.name for each in successors(region, {name: known[name] for name in members}))


def test_the_systemd_unit_passes_consuls_files_as_credentials(tmp_path, monkeypatch):
    """`serve` reads the copy, and a change of the original restarts it."""
    file = tmp_path / "outrider.yaml"
    file.write_text("cluster: c\nservers: [{name: s, address: 'a:1'}]\nserve: {}\nconsul_checks: {token_file: /t}\n")
    units = serve_files(load_settings(file))
    (copy := tmp_path / re.search(r"LoadCredential=(.+):/t\n", units[UNIT_FILE])[1]).touch()
    monkeypatch.setenv("CREDENTIALS_DIRECTORY", str(tmp_path))

    assert str(copy) == load_consuls(file)["c", "global"].access.token_file
    assert "PathChanged=/t\n" in units["outrider-renew.path"]
