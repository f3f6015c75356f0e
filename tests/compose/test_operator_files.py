"""The commands on a full disk, with secrets, and with files as people save them."""

import json
import os
import resource
import stat
from contextlib import contextmanager
from pathlib import Path
from unittest.mock import patch

import pytest
from click.testing import CliRunner

from compose.cli import outrider
from compose.inspection.check.gather import ask_alertmanager, ask_prometheus
from compose.settings.file import load_settings, parse_settings
from tests.compose.check.fakes import Answer, serving
from tests.compose.check.test_check_command import data, prometheus_paths
from tests.compose.configure.test_configure_command import own_agent
from tests.hostile.suite_files import BAD_YAML, SECRET, SETTINGS, THEIRS, contents


@pytest.fixture(autouse=True)
def nomad(tmp_path, monkeypatch):
    """The URL of an agent; the commands run in an empty folder and ask that agent."""
    monkeypatch.chdir(tmp_path)
    paths = {"/v1/operator/snapshot": Answer("x" * 100_000)}
    with serving(paths) as url:
        paths |= own_agent(url)
        monkeypatch.setenv("NOMAD_ADDR", url)
        monkeypatch.delenv("NOMAD_TOKEN", raising=False)
        yield url


def run(command):
    return CliRunner().invoke(outrider, command.split(), catch_exceptions=False)


@contextmanager
def files_up_to(size):
    """Stand in for a full disk."""
    before = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (size, before[1]))
    try:
        # An import under the limit would leave a truncated .pyc, which breaks later runs.
        with patch("sys.dont_write_bytecode", new=True):
            yield
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, before)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("command", "size"),
    [
        ("configure", 100),
        ("build", 30_000),
        ("dashboards build", 100),
        ("job init", 100),
        ("tls ca create", 400),
        ("operator snapshot save", 100),
        ("operator debug -duration 0s", 100),
    ],
)
def test_a_full_disk_changes_nothing(command, size):
    """With *size* bytes for each file, some files of a set fit and others do not."""
    run("configure")
    with Path("outrider.yaml").open("a") as file:
        file.write("\nrules:\n  NomadCommitSlow: {for: 5m}\n")
    Path("generated").mkdir()
    Path("generated/alertmanager.yml").write_text("old")
    before = contents(".")

    with files_up_to(size):
        done = run(command)

    assert (1, before) == (done.exit_code, contents("."))
    assert done.output.endswith("cannot be written: File too large; no file was changed; free some space\n")


def test_the_merged_file_is_no_more_readable_than_its_source():
    """The other files keep the usual mode, and a note says what Alertmanager needs."""
    Path("outrider.yaml").write_text(SETTINGS)
    Path("theirs.yml").write_text(THEIRS)
    Path("theirs.yml").chmod(0o600)

    umask = os.umask(0o022)
    try:
        done = run("build --merge-alertmanager theirs.yml")
    finally:
        os.umask(umask)

    modes = {path.name: stat.S_IMODE(path.stat().st_mode) for path in Path("generated/merged").iterdir()}
    assert {"alertmanager.yml": 0o600, "outrider.tmpl": 0o644} == modes
    assert "has mode 0600, because it contains the secrets from theirs.yml" in done.output


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_settings_are_read_as_windows_saves_them(encoding):
    """With a byte order mark and CRLF."""
    Path("outrider.yaml").write_text(SETTINGS, encoding, newline="\r\n")

    assert parse_settings(SETTINGS) == load_settings(Path("outrider.yaml"))


def test_check_and_configure_say_which_token_files_prometheus_cannot_use(nomad):
    """Those of scrapes and of discovery; the commands themselves read the token."""
    run("configure")
    Path("nomad-token").write_text(f"NOMAD_TOKEN={SECRET}\n")
    Path("http-token").write_text(SECRET, "utf-8-sig")
    with Path("outrider.yaml").open("a") as file:
        file.write("scrape: {token_file: nomad-token}\nhttp: {token_file: http-token}\n")

    configured, checked = run("configure"), run(f"check --json --prometheus {nomad}")

    expected = {
        "nomad-token": "the file holds more than the token",
        "http-token": "the file has a byte order mark, or is not UTF-8",
    }
    findings = json.loads(checked.stdout)["findings"]
    assert expected == {each["place"]: each["seen"] for each in findings if each["check"] == "token-files"}
    assert all(
        f"Prometheus cannot use the token file {name}: {why};" in configured.output for name, why in expected.items()
    )
    assert SECRET not in configured.output + checked.output


@pytest.mark.parametrize(
    "command",
    ["serve", "top", "check", "configure", "job status", "discovery write --once"],
)
def test_each_command_refuses_a_bad_token_without_repeating_it(command, monkeypatch):
    """From the environment here."""
    run("configure")
    monkeypatch.setenv("NOMAD_TOKEN", f"{SECRET}\nand more")

    done = run(command)

    assert "NOMAD_TOKEN: holds text that is not a token" in done.output
    assert (True, False) == (done.exit_code > 0, SECRET in done.output)


def test_a_token_in_place_of_its_file_is_not_repeated():
    """Neither from the option nor from the settings."""
    Path("outrider.yaml").write_text(SETTINGS + f"scrape: {{token_file: {SECRET}}}\n")

    for command in (f"serve --token-file {SECRET}", "serve -f outrider.yaml"):
        output = run(command).output
        assert (True, False) == ("<a token, not a path>" in output, SECRET in output)


def test_yaml_in_answers_has_the_same_limits():
    """The reason is kept for the operator, and the rest of the answers is still used."""
    bomb = BAD_YAML["a chain of aliases"][0]()
    paths = prometheus_paths([], lambda: parse_settings(SETTINGS).rules) | {
        "/api/v1/rules": data({"groups": []}),
        "/api/v1/status/config": data({"yaml": bomb}),
        "/api/v2/status": Answer(json.dumps({"versionInfo": {"version": "0.28.1"}, "config": {"original": bomb}})),
    }

    with serving(paths) as url:
        prometheus, alertmanager = ask_prometheus(url), ask_alertmanager(url)
        configured = run(f"configure --alertmanager {url}")

    assert ("", 4000) == (prometheus.error, prometheus.head_series)
    for said in (prometheus.relabelling_error, alertmanager.error, configured.output):
        assert "configuration cannot be read: line 100: the YAML is nested more than 100 levels" in said
