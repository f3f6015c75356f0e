from pathlib import Path

import pytest
from click.testing import CliRunner

from compose.commands.local import dir_option, down_command, ps_command, up_command
from compose.lab.local.cluster import LocalCluster
from compose.lab.local.settings import LOCAL_FOLDER
from compose.tools import TOOLS_FOLDER


@pytest.fixture
def run(tmp_path, monkeypatch):
    """Call a command in an empty folder, with no program on PATH."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PATH", str(tmp_path))
    return lambda command, *arguments: CliRunner().invoke(command, list(arguments))


@pytest.mark.parametrize(
    ("arguments", "words"),
    [
        (["--servers", "0"], "--servers 0: write 1 to 9"),
        (["--port-base", "9090"], "both listen on port 9090"),
        (["--scrape-interval", "soon"], "'soon' is not a duration"),
    ],
)
def test_invalid_options_are_refused(run, arguments, words):
    """A wrong option gets one sentence with the remedy, and nothing is started."""
    result = run(up_command, *arguments)

    assert 2 == result.exit_code
    assert words in result.output


def test_missing_programs_name_the_remedy(run, tmp_path):
    """Without Prometheus nothing is started, and the message says how to get it."""
    result = run(up_command)

    assert 1 == result.exit_code
    assert "run `make up` or `outrider tools fetch` to download it" in result.output
    assert not (tmp_path / ".outrider/local/state.json").exists()


def test_down_and_ps_say_that_no_cluster_is_running(run, tmp_path):
    """If no cluster was ever started, `down` and `ps` say so and leave no folder behind."""
    results = [run(down_command), run(ps_command)]

    assert [0, 0] == [result.exit_code for result in results]
    assert "no cluster is running" in results[0].output
    assert "no cluster is running" in results[1].output
    assert not (tmp_path / ".outrider").exists()


def test_down_says_that_the_next_start_has_no_data(run, monkeypatch):
    monkeypatch.setattr(LocalCluster, "stop", lambda _: ["server-1"])

    assert "stopped server-1\nThe next start begins with an empty cluster" in run(down_command).output


def test_only_another_folder_than_the_default_one_is_named(tmp_path, monkeypatch):
    """The commands that `up` prints work as they are, whether the folder is relative or absolute."""
    monkeypatch.chdir(tmp_path)

    assert ["", ""] == [dir_option(LOCAL_FOLDER), dir_option(tmp_path / LOCAL_FOLDER)]
    assert " --dir other" == dir_option(tmp_path / "other")


def test_inside_the_demos_folder_the_commands_mean_that_demo(tmp_path, monkeypatch):
    (tmp_path / LOCAL_FOLDER).mkdir(parents=True)
    monkeypatch.chdir(tmp_path / LOCAL_FOLDER)

    options = up_command.make_context("up", []).params
    chosen = up_command.make_context("up", ["--tools", "bin"]).params

    assert [tmp_path / LOCAL_FOLDER, tmp_path / TOOLS_FOLDER] == [options["directory"], options["tools"]]
    assert Path("bin") == chosen["tools"]
    assert "" == dir_option(options["directory"])
    assert tmp_path / LOCAL_FOLDER == Path.cwd(), "the printed paths must work in the reader's shell"
