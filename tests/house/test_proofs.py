"""`make gate` reports every step that did not pass, and goes on where it stopped. No proof is forgotten."""

import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from tests import gate
from tests.drill.matrix import find

ROOT = Path(__file__).parents[2]
RECIPES = {
    "good": 'echo "$(ONLY)$(ARGS)7 of 7"',
    "bad": 'echo "a write was lost"; exit 1',
    "known": 'echo "limit: a late page"',
    "lunar": 'echo "cannot run: it needs the moon"; exit 1',
}
NOT_PROOFS = {
    "tests.agent.client.agent_process", "tests.agent.rpc.server_process", "tests.hostile.trapped", "tests.drill.simulated_clients",
    "tests.agent.jobs.test_bridge", "tests.releases.stored_jobs",
    "tests.agent.compatibility.record", "tests.alert_rules.detection.recordings", "tests.agent.jobs.runs",
    "tests.telemetry.watching.cron_questions", "tests.alert_rules.nomad_commands",
}  # fmt: skip
"""Programs that a test starts, and programs that record test data."""


@pytest.fixture
def run(tmp_path, capsys, monkeypatch):
    """Return a function that runs a gate, and returns its exit code, the steps that ran, and the table's rows."""
    monkeypatch.chdir(tmp_path)
    gate.PAGE.parent.mkdir(parents=True)
    for command in ("git init -q", "git -c user.name=a -c user.email=a@example.com commit -q --allow-empty -m a"):
        subprocess.run(command.split(), check=True)

    def run(*names, recipes=RECIPES, minutes=10, beside=None):
        Path("Makefile").write_text("".join(f"{name}:\n\t@{recipe}\n" for name, recipe in recipes.items()))
        steps = [gate.Step("all", name, 1, name, (beside or {}).get(name, "")) for name in recipes]
        code = gate.main(names, steps, minutes)
        out = capsys.readouterr().out
        rows = [re.split(r" *\| *", line) for line in out.splitlines() if line.startswith("|")][2:]
        return code, re.findall(r"^(\w+): make", out, re.MULTILINE), [(row[2], row[5]) for row in rows]

    return run


def test_a_failure_stops_no_other_step_and_reaches_the_scoreboard(run, monkeypatch):
    monkeypatch.setenv("MAKEFLAGS", " -- ONLY=all ARGS=x")
    rows = [
        ("ok", "7 of 7"),
        ("FAILED", "a write was lost"),
        ("limit", "a late page"),
        ("cannot run", "it needs the moon"),
    ]

    assert (1, list(RECIPES), rows) == run("all")
    assert "a write was lost" in gate.PAGE.read_text()


def test_the_scoreboard_names_each_limit_and_the_versions_that_ran(run):
    limit = "late page of shop, because " + "Nomad still reported the tasks of a lost client as running " * 2 + "(71 s)"
    lines = ["ran: Nomad 1.2", "ran: Prometheus 3.4, Alertmanager 0.5", f"limit: {limit}", "limit: known limits: 1"]

    code, _, rows = run(recipes={"random": "; ".join(f'echo "{line}"' for line in lines)})

    assert 0 == code
    assert [("limit", "Nomad 1.2, Prometheus 3.4, Alertmanager 0.5; known limits: 1"), ("limit", limit)] == rows


@pytest.mark.parametrize(("name", "code"), [("good,known", 0), ("bad", 1), ("lunar", 1), ("godo", 2)])
def test_a_part_has_its_own_exit_code_and_leaves_the_scoreboard_alone(run, name, code):
    assert (code, False) == (run(name)[0], gate.PAGE.exists())


def test_the_gate_goes_on_where_it_stopped_unless_the_code_changed(run):
    run("good bad lunar")

    assert (1, ["known", "lunar"]) == run()[:2]
    assert ["good"] == run("good")[1]
    Path("new.py").touch()
    assert list(RECIPES) == run()[1]


def test_the_gate_ends_when_its_time_is_up(run):
    code, _, rows = run(recipes={"endless": "sleep 20", "good": "true"}, minutes=gate.STOP_SECONDS / 60 + 0.005)

    assert (1, ["FAILED", "not run"]) == (code, [outcome for outcome, _ in rows])


def test_light_steps_run_beside_the_long_one_in_turn_and_the_next_step_waits_for_it(run):
    recipes = {
        "long": "until [ -e second.done ]; do sleep 0.05; done; sleep 0.3; touch long.done",
        "first": "sleep 0.3; touch first.done",
        "second": "test -e first.done; seen=$$?; touch second.done; exit $$seen",
        "alone": "test -e long.done",
    }

    code, _, rows = run(recipes=recipes, beside={"first": "long", "second": "long"})

    assert (0, ["ok"] * 4) == (code, [outcome for outcome, _ in rows])


def test_only_an_idle_step_yields_the_processor(run):
    Path("Makefile").write_text("policy:\n\t@chrt -p $$$$ | grep -o 'SCHED_[A-Z]*'\n")
    steps = [gate.Step("all", "idle", 1, "policy", is_idle=True), gate.Step("all", "usual", 1, "policy")]

    assert ["SCHED_IDLE", "SCHED_OTHER"] == [result.details for _, result in gate.run_steps(steps, 1, 10)]


def test_the_total_counts_no_minute_twice():
    steps = [("long", 40, ""), ("light", 10, "long"), ("later", 35, "long"), ("alone", 5, "")]
    results = {gate.Step("all", name, 1, name, beside): gate.Result(minutes=took) for name, took, beside in steps}

    assert 50 == gate.elapsed_minutes(results)


def test_a_repeated_step_changes_only_its_own_row_also_in_a_new_clone(run):
    run()
    before = gate.PAGE.read_text()
    shutil.rmtree(gate.FOLDER)

    run("bad", recipes=RECIPES | {"bad": "echo no write was lost"})

    changed = [
        new for old, new in zip(before.splitlines(), gate.PAGE.read_text().splitlines(), strict=True) if old != new
    ]
    assert ["| bad", "3 of "] == [line[:5] for line in changed]
    assert ["good", "known", "lunar"] == run(recipes=RECIPES | {"bad": "echo no write was lost"})[1]


def test_the_gate_names_real_faults_and_the_manual_says_when_to_run_each_other_proof():
    proofs = set(re.findall(r"^([a-z-]+):.* ## ", (ROOT / "tests/proofs.mk").read_text(), re.MULTILINE))
    commands = " ".join(step.command for step in gate.STEPS)
    table = (ROOT / "docs/contributing/tests.md").read_text().partition("| after a change of |")[2].partition("\n\n")[0]

    assert all(find(name) for names in re.findall(r"ONLY='(.*?)'", commands) for name in names.split())
    assert proofs - set(commands.split()) <= set(re.findall(r"`make ([a-z-]+)", table)) <= proofs


def make(*arguments, **variables):
    environment = {"PATH": os.environ["PATH"], **variables}
    return subprocess.run(["make", *arguments], cwd=ROOT, env=environment, capture_output=True, text=True, check=False)


def test_one_target_lists_every_proof():
    proofs = re.findall(r"^([a-z-]+):.* ## ", (ROOT / "tests/proofs.mk").read_text(), re.MULTILINE)

    assert proofs == re.findall(r"^  (\S+) ", make("proof", NAME="my-laptop").stdout, re.MULTILINE)


def test_that_target_runs_a_proof_as_its_own_name_does():
    long, short = (make("--dry-run", *words, "SEED=77").stdout for words in (["proof", "NAME=month"], ["month"]))

    assert "--seed 77" in short
    assert long.endswith(short)


def test_that_target_refuses_another_name():
    refused = make("proof", "NAME=down")

    assert (2, True) == (refused.returncode, "no proof is called down" in refused.stderr)


def test_the_scoreboard_has_only_what_the_gate_writes():
    head, _, rest = (ROOT / gate.PAGE).read_text("utf-8").partition("\n| step ")
    _, _, total = rest.partition("\n\n")

    assert gate.HEAD == head
    assert re.fullmatch(r"\d+ of \d+ steps passed, in \d+ minutes on \d+ cores\.\n", total)


def test_every_program_among_the_tests_has_a_command():
    """A new simulation or comparison needs a target in tests/proofs.mk, or nobody would run it."""
    commands = "".join((ROOT / name).read_text() for name in ("Makefile", "tests/proofs.mk", "tests/bench/run.py"))
    programs = {
        ".".join(path.relative_to(ROOT).with_suffix("").parts).removesuffix(".__main__")
        for path in (ROOT / "tests").rglob("*.py")
        if '\nif __name__ == "__main__"' in path.read_text()
    }

    assert NOT_PROOFS == programs - set(re.findall(r"tests(?:\.\w+)+", re.sub(r"#.*", "", commands)))
