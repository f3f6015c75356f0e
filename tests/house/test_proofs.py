"""`make proofs` runs what it is asked for, and reports every proof that did not pass."""

import re
from pathlib import Path

import pytest

from tests import proofs

ROOT = Path(__file__).parents[2]
TARGETS = """\
needs-moon:
\t@echo "cannot run: it needs the moon"; exit 1
good: ## Passes.
\t@echo "$(ONLY)$(ARGS)7 of 7"
bad: ## Fails.
\t@echo "a write was lost"; exit 1
lunar: needs-moon ## Cannot run.
\t@echo fine
endless: ## Hangs.
\t@echo waiting; sleep 60
"""
NOT_PROOFS = {
    "tests.agent.client.agent_process", "tests.agent.rpc.server_process", "tests.hostile.trapped",
    "tests.jobs.test_bridge", "tests.releases.stored_jobs",
    "tests.compatibility.record", "tests.detection.recorded_runs", "tests.detection.recordings", "tests.jobs.runs",
    "tests.telemetry.exporting.cron_questions", "tests.alert_rules.nomad_commands",
}  # fmt: skip
"""Programs that a test starts, and programs that record test data."""


@pytest.fixture
def run(tmp_path, capsys):
    """Return a function that runs the proofs of `TARGETS`, and returns the exit code and the table's rows by proof."""
    (tmp_path / "tests").mkdir()
    (tmp_path / "tests/proofs.mk").write_text(TARGETS)
    (tmp_path / "Makefile").write_text("include tests/proofs.mk\n")

    def run(*arguments, limit_seconds=60):
        code = proofs.main(arguments, tmp_path, limit_seconds)
        rows = [re.split(r"  +", line) for line in capsys.readouterr().out.splitlines()]
        return code, {row[0]: (row[1], row[-1]) for row in rows if len(row) > 1 and row[0] != "proof"}

    return run


def test_a_failure_stops_no_other_proof(run):
    """The table has each result with its reason."""
    expected = {"bad": ("FAILED", "a write was lost"), "lunar": ("cannot run", "it needs the moon")}

    assert (1, expected | {"good": ("passed", "7 of 7")}) == run("bad,lunar", "good")


@pytest.mark.parametrize(("name", "code"), [("good", 0), ("bad", 1), ("lunar", 1), ("godo", 2)])
def test_only_a_proof_that_passed_is_a_success(run, name, code):
    """A proof that cannot run has proved nothing."""
    assert code == run(name)[0]


def test_the_choice_of_proofs_does_not_reach_a_proof(run, monkeypatch):
    """`make proofs ONLY=drill` must not become `make drill ONLY=drill`."""
    monkeypatch.setenv("MAKEFLAGS", " -- ONLY=good ARGS=x")

    assert (0, {"good": ("passed", "7 of 7")}) == run("good")


def test_a_proof_that_hangs_is_stopped(run):
    """It counts as not passed."""
    code, rows = run("endless", limit_seconds=0.2)

    assert (1, "stopped") == (code, rows["endless"][0])


def test_the_list_has_the_last_result_of_each_proof(run):
    """A proof that nobody ran stands out."""
    run("bad")

    code, rows = run("--list")

    assert (0, ["good", "bad", "lunar", "endless"]) == (code, list(rows))
    assert (("FAILED", "Fails."), ("never run", "Passes.")) == (rows["bad"], rows["good"])


def test_every_program_among_the_tests_has_a_command():
    """A new simulation or comparison needs a target in tests/proofs.mk, or nobody would run it."""
    commands = "".join((ROOT / name).read_text() for name in ("Makefile", "tests/proofs.mk", "tests/bench/run.py"))
    programs = {
        ".".join(path.relative_to(ROOT).with_suffix("").parts)
        for path in (ROOT / "tests").rglob("*.py")
        if '\nif __name__ == "__main__"' in path.read_text()
    }

    assert NOT_PROOFS == programs - set(re.findall(r"tests(?:\.\w+)+", re.sub(r"#.*", "", commands)))
