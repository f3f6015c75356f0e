"""`outrider dashboards`, against a stand-in for Grafana that refuses what Grafana refuses."""

import json

import pytest
from click.testing import CliRunner

from compose.cli import outrider
from compose.commands.dashboards import differences
from dashboards.render import DASHBOARDS
from tests.compose.fake_grafana import TOKEN, fake_grafana

pytestmark = pytest.mark.slow

SETTINGS = """
cluster: demo
region: global
expected_servers: 3
servers: [{name: server-1, address: "127.0.0.1:4646"}]
"""
UIDS = sorted(dashboard.uid for dashboard in DASHBOARDS)


@pytest.fixture
def grafana():
    with fake_grafana() as found:
        yield found


@pytest.fixture
def run(tmp_path, grafana):
    """Return what runs `outrider dashboards` with settings, address and token."""
    (tmp_path / "outrider.yaml").write_text(SETTINGS, encoding="utf-8")
    (tmp_path / "token").write_text(f"{TOKEN}\n", encoding="utf-8")

    def run(command, *options, holding="token", url=None):
        words = ["dashboards", command, "-f", str(tmp_path / "outrider.yaml")]
        if command != "build":
            words += ["--grafana", url or grafana.url, "--token-file", str(tmp_path / holding)]
        return CliRunner().invoke(outrider, [*words, *options])

    return run


def test_build_writes_and_lints_both_forms(run, tmp_path):
    """Fourteen files, each of which Grafana can read, and no finding."""
    result = run("build", "-o", str(tmp_path / "out"))

    assert (0, True) == (result.exit_code, "9 dashboards, 0 findings" in result.output), result.output
    written = sorted(path.relative_to(tmp_path / "out") for path in (tmp_path / "out").rglob("*.json"))
    assert UIDS == [path.stem for path in written if path.parent.name == "dashboards"]
    assert UIDS == [path.stem for path in written if path.parent.name == "dashboards-by-hand"]
    assert all(
        json.loads((tmp_path / "out" / path).read_text(encoding="utf-8"))["uid"] == path.stem for path in written
    )


def test_build_fails_for_a_dashboard_with_a_finding(run, tmp_path, monkeypatch):
    """A finding of the linter is an error, with its place."""
    monkeypatch.setattr("compose.commands.dashboards.lint", lambda document: [f"{document['uid']}: wrong"])

    result = run("build", "-o", str(tmp_path / "out"))

    assert 1 == result.exit_code
    assert "Error: outrider-fleet: wrong" in result.output


def test_import_puts_all_dashboards_in_a_folder_and_a_second_run_changes_nothing(run, grafana):
    """The folder and seven dashboards are made once; a second run writes nothing; a changed one is written again."""
    first = run("import")
    written = list(grafana.writes)
    second = run("import")
    grafana.dashboards["outrider-raft"]["dashboard"]["title"] = "Mine"
    third = run("import")

    assert [0, 0, 0] == [first.exit_code, second.exit_code, third.exit_code], first.output + second.output
    assert ("folder", "outrider") == written[0]
    assert UIDS == sorted(uid for kind, uid in written if kind == "dashboard") == sorted(grafana.dashboards)
    assert dict.fromkeys(UIDS, "outrider dashboards import") == grafana.messages
    assert "9 new, 0 changed, 0 unchanged" in first.output
    assert "0 new, 0 changed, 9 unchanged" in second.output
    assert "changed: outrider-raft, now version 2" in third.output
    assert [("dashboard", "outrider-raft")] == grafana.writes[len(written) :]


def test_import_and_diff_include_the_dashboards_that_the_settings_name(run, grafana, tmp_path):
    (tmp_path / "outrider.yaml").write_text(f"{SETTINGS}dashboard_files: [shop.json]\n", encoding="utf-8")
    (tmp_path / "shop.json").write_text('{"uid": "shop", "title": "Shop", "version": 3}', encoding="utf-8")

    assert "shop: is missing in Grafana" in run("diff").output
    assert "new: shop" in run("import").output
    assert "Shop" == grafana.dashboards["shop"]["dashboard"]["title"]
    assert "unchanged: shop" in run("import").output
    assert 0 == run("diff").exit_code


def test_a_folder_that_the_token_cannot_see_is_named(run, grafana):
    """Grafana answers as it does for a missing one, and then refuses to create it."""
    run("import")
    grafana.hidden.add("outrider")

    result = run("import")

    assert 1 == result.exit_code
    assert "give the service account the permission Edit on that folder" in result.output


def test_a_dashboard_in_another_folder_is_moved(run, grafana):
    """It counts as changed, though its content is the same."""
    run("import")
    grafana.dashboards["outrider-fleet"]["meta"]["folderUid"] = "elsewhere"

    assert "changed: outrider-fleet, now version 2" in run("import").output
    assert "outrider" == grafana.dashboards["outrider-fleet"]["meta"]["folderUid"]


def test_a_dry_run_writes_nothing(run, grafana):
    """It says what would be done, of a folder too."""
    result = run("import", "--dry-run", "--folder", "Nomad")

    assert 0 == result.exit_code
    assert "would be new: folder Nomad" in result.output
    assert all(f"would be new: {uid}" in result.output for uid in UIDS)
    assert [] == grafana.writes


def test_somebody_elses_dashboard_is_not_overwritten(run, grafana):
    """One of our uids without our tag stops the import before anything is written."""
    grafana.dashboards["outrider-fleet"] = {"dashboard": {"title": "Ships", "tags": [], "version": 1}, "meta": {}}

    result = run("import")

    assert 1 == result.exit_code
    assert "'outrider-fleet'" in result.output
    assert "lacks the tag 'outrider'" in result.output
    assert [] == grafana.writes


def test_our_dashboard_in_grafanas_newer_schema_is_overwritten(run, grafana):
    """Grafana 12 and 13 do not return it through the older API. `diff` says so, and `import` overwrites it if it is ours."""
    run("import")
    grafana.newer["outrider-raft"] = ["outrider"]
    told = run("diff")
    again = run("import")

    assert 1 == told.exit_code
    assert "outrider-raft: was saved in Grafana's newer format (dashboard.grafana.app/v2);" in told.output
    assert "1 of 9 dashboards differ" in told.output
    assert "changed: outrider-raft, now version 2" in again.output
    assert "0 of 9 dashboards differ\n" == run("diff").output


def test_a_foreign_dashboard_in_the_newer_schema_is_not_overwritten(run, grafana):
    """Without our tag nothing is written, whatever the form."""
    grafana.newer["outrider-raft"] = ["ships"]

    result = run("import")

    assert 1 == result.exit_code
    assert "'outrider-raft'" in result.output
    assert "lacks the tag 'outrider'" in result.output
    assert [] == grafana.writes


def set_up_same_title(grafana):
    grafana.folders["outrider"] = {"uid": "outrider", "title": "Outrider"}
    title = next(each.title for each in DASHBOARDS if each.uid == "outrider-fleet")
    grafana.dashboards["mine"] = {"dashboard": {"title": title, "version": 1}, "meta": {"folderUid": "outrider"}}


@pytest.mark.parametrize(
    ("set_up", "says"),
    [
        (set_up_same_title, "412: A dashboard with the same name in the folder already exists; another dashboard"),
        (
            lambda grafana: grafana.provisioned.add("outrider-raft"),
            "the dashboard is provisioned from files: change those",
        ),
        (lambda grafana: setattr(grafana, "is_viewer", True), "403: You'll need additional permissions"),
        (
            lambda grafana: setattr(grafana, "is_contended", True),
            "412: The dashboard has been changed by someone else; someone else saved",
        ),
        (
            lambda grafana: grafana.folders.update(x={"uid": "x", "title": "Outrider"}),
            "409: a folder with the same name already exists",
        ),
    ],
    ids=["same title", "provisioned", "viewer", "saved meanwhile", "folder of the same name"],
)
def test_a_refusal_of_grafana_is_reported_with_its_reason(run, grafana, set_up, says):
    """One sentence with the address, what Grafana said and what to do; no traceback."""
    set_up(grafana)

    result = run("import")

    assert 1 == result.exit_code
    assert says in result.output
    assert grafana.url in result.output
    assert isinstance(result.exception, SystemExit)


@pytest.mark.parametrize(
    ("content", "says"),
    [("wrong", "401: Invalid API key; the token is wrong"), ("", "holds no token"), ("two words", "not a token")],
)
def test_an_invalid_token_is_reported(run, tmp_path, content, says):
    """A wrong token, an empty file, and a file with something else in it."""
    (tmp_path / "other").write_text(content, encoding="utf-8")

    result = run("import", holding="other")

    assert (1, True) == (result.exit_code, says in result.output), result.output


@pytest.mark.parametrize("command", ["import", "diff"])
def test_an_unreachable_grafana_is_reported(run, command):
    """No answer, or no file with a token."""
    away = run(command, url="http://127.0.0.1:9")
    without = run(command, holding="none")

    assert (1, True) == (away.exit_code, "does not answer (Connection refused)" in away.output), away.output
    assert (1, True) == (without.exit_code, "the token cannot be read" in without.output), without.output


def test_an_address_that_is_no_grafana_is_reported(run, grafana):
    """An address without its beginning, and a server that knows nothing of dashboards."""
    bare = run("diff", url="grafana.example")
    grafana.is_something_else = True
    other = run("diff")

    assert (1, True) == (bare.exit_code, "'grafana.example' is not a Grafana URL" in bare.output), bare.output
    assert (1, True) == (other.exit_code, "does not answer like Grafana's API" in other.output), other.output


def test_diff_lists_the_differences_and_fails(run, grafana):
    """Nothing after an import; then a changed title, a panel that is gone, and a dashboard that is not there."""
    run("import")
    same = run("diff")
    grafana.dashboards["outrider-raft"]["dashboard"]["title"] = "Mine"
    del grafana.dashboards["outrider-fleet"]["dashboard"]["panels"][-1]
    del grafana.dashboards["outrider-review"]
    other = run("diff")

    assert (0, "0 of 9 dashboards differ\n") == (same.exit_code, same.output)
    assert 1 == other.exit_code
    assert (
        'outrider-raft: the field title is "Mine" in Grafana, but should be "Outrider: Raft & quorum"' in other.output
    )
    assert "outrider-fleet: the list panels has " in other.output
    assert "outrider-review: is missing in Grafana" in other.output
    assert "3 of 9 dashboards differ" in other.output


def test_a_difference_is_reported_with_its_place():
    """Keys that one side lacks, values at any depth, and lists of other lengths."""
    there = {"a": {"b": [1, {"c": "x" * 100}]}, "only": 1}
    ours = {"a": {"b": [1, {"c": "y"}, 3]}, "new": 1}

    assert [
        f'the field a.b[1].c is "{"x" * 76}... in Grafana, but should be "y"',
        "the list a.b has 2 items in Grafana, but should have 3",
        "new is missing in Grafana",
        "only is only in Grafana",
    ] == list(differences(there, ours))


def test_the_dashboards_open_on_the_data_source_with_our_series(run, grafana):
    """A choice survives later imports, also while its Prometheus is down or the token may not list data sources."""

    def imported(*options):
        output = run("import", *options).output
        [uid] = {each["dashboard"]["templating"]["list"][0]["current"]["value"] for each in grafana.dashboards.values()}
        return uid, "WARNING" in output

    assert ("nomad", False) == imported()
    assert "it has 'Apps', 'Broken'" in run("import", "--datasource", "Typo").output
    grafana.sources["Other"] = ["demo"]
    assert ("other", False) == imported("--datasource", "Other") == imported()
    grafana.sources["Other"] = None
    assert ("other", True) == imported()
    grafana.sources = None
    assert ("other", True) == imported()


def test_import_needs_no_settings_file(grafana, tmp_path, monkeypatch):
    """The default dashboards name no cluster, and open on a data source that has any."""
    grafana.sources["Nomad"] = ["production"]
    monkeypatch.chdir(tmp_path)
    (tmp_path / "token").write_text(TOKEN, encoding="utf-8")

    result = CliRunner().invoke(outrider, ["dashboards", "import", "--grafana", grafana.url, "--token-file", "token"])

    assert (0, UIDS) == (result.exit_code, sorted(grafana.dashboards))
    assert "data source: Nomad" in result.output
    assert "demo" not in json.dumps(grafana.dashboards)
