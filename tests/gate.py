"""Runs the proofs that a release needs, and prints one table: `make gate`.

Each step is a target of `tests/proofs.mk`. Its output and result stay in `.outrider/gate`, so that the gate can go on
where it stopped. The exit code is 0 only if every chosen step passed.
"""

import hashlib
import os
import random
import re
import shlex
import shutil
import signal
import subprocess
import sys
import time
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

import msgspec

from compose.lab.drill.judge import Grade
from compose.lab.drill.scoreboard import from_json
from compose.lab.drill.text import expected_text, received_text

ROOT = Path(__file__).parents[1]
FOLDER, PAGE = Path(".outrider/gate"), Path("docs/reference/scoreboard.md")
MINUTES = 120
STOP_SECONDS = 60
"""For a step to stop its clusters after an interrupt."""
OK, LIMIT, FAILED, CANNOT_RUN, NOT_RUN = "ok", "limit", "FAILED", "cannot run", "not run"
_HEAD = """\
# Scoreboard

The last result of [`make gate`](../contributing/tests.md#the-gate), which writes this page. Each fault ran once. "51/66 s" means
that the notification came 51 s after the fault, and was due after 66 s. "limit" marks a wrong result that a
[known limit](alerts.md#limits) predicts. Each version is what the program itself reported. A step that names no Nomad
ran Outrider's agent or a simulation.
"""


class Step(NamedTuple):
    """*command* has the arguments for make. The step fails if it takes longer than *minutes*."""

    part: str
    name: str
    minutes: float
    command: str


class Result(msgspec.Struct):
    """How a step ended. Each of *faults* has a name, a result and details."""

    outcome: str = NOT_RUN
    details: str = ""
    faults: list[tuple[str, str, str]] = []
    minutes: float = 0.0
    commit: str = ""
    code: str = ""


def _drill(faults, options="--servers 3", tools="stacks"):
    """Each lane needs a quarter of a core. With more lanes, the load causes real elections and alerts."""
    options += f" --clients 3 --lanes 5 --tools .outrider/{tools} --seed {{seed}} --out {{out}} --keep"
    return f"newer-tools drill-nomad ONLY='{faults}' ARGS='{options}'"


_WITH_SERVE = (
    "kill-follower pause-follower kill-majority pause-majority kill-all cut-leader cut-follower cut-all "
    "rolling-restart zone-lost kill-client scrapes-cut exporter-dead job-down deployment-failed"
)
_FIVE_SERVERS = "kill-follower kill-majority-with-leader cut-minority"
_WITHOUT_SERVE = "kill-leader kill-majority cut-all kill-client scrapes-cut"
_BOTH_PAGES = "job-down kill-majority"
STEPS = (
    Step("faults", "with-serve", 28, _drill(_WITH_SERVE)),
    Step("faults", "five-servers", 12, _drill(_FIVE_SERVERS, "--servers 5")),
    Step("faults", "without-serve", 10, _drill(_WITHOUT_SERVE, "--servers 3 --without-serve")),
    Step(
        "faults",
        "quorum",
        10,
        "quorum-proof AGENTS=nomad SEED={seed} ARGS='--states 10 --recoveries lost-3 --restarts'",
    ),
    Step("faults", "stops", 5, "stop-proof SEED={seed} STATES=5"),
    Step("random", "random", 51, "needs-firewall drill-random SEED={seed} ARGS='--out {out}'"),
    Step("others", "oldest", 8, _drill(_BOTH_PAGES, tools="tools") + " VERSION=1.3.14"),
    Step("others", "relay", 8, _drill(_BOTH_PAGES, "--servers 3 --relay")),
    Step("others", "victoriametrics", 10, _drill(_BOTH_PAGES, "--servers 3 --stack victoriametrics")),
    Step("installs", "compose-up", 10, "compose-up"),
    Step("installs", "standalone", 10, "install-standalone"),
    Step("installs", "existing", 10, "install-existing ARGS='--source wheel'"),
    Step("installs", "clusters", 10, "install-clusters"),
    Step("installs", "deploy", 15, "install-deploy DRIVERS=docker AGENTS=nomad ARGS='--parts pages'"),
    Step("code", "upgrade", 15, "upgrade"),
    Step("code", "sim", 5, "sim ARGS='--first {seed}'"),
    Step("code", "histories", 5, "histories SEED={seed} SECONDS=120 ARGS='--history {out}/history.json'"),
    Step("code", "properties", 8, "properties SEED={seed} SEEDS=60"),
)


def _git(*arguments):
    return subprocess.check_output(["git", *arguments], text=True).strip()


def code_digest():
    """Return a digest of every file that can change a result."""
    names = _git("ls-files", "-zco", "--exclude-standard", ":!docs", ":!CHANGELOG.md", ":!.outrider").split("\0")
    files = (file for file in map(Path, sorted(names)) if file.is_file())
    return hashlib.sha256(b"\0".join(bytes(file) + file.read_bytes() for file in files)).hexdigest()


def run(step, seed, minutes):
    """Run *step* for at most *minutes*, and return its result."""
    out = FOLDER / step.name
    if out.exists():
        shutil.rmtree(out)
    out.mkdir(parents=True)
    log, command = out / "log", step.command.format(seed=seed, out=out)
    print(f"{step.name}: make {command}\n  its output is in {log}", flush=True)
    is_changed = bool(_git("status", "--porcelain", f":!{PAGE}"))
    result = Result(commit=_git("rev-parse", "--short", "HEAD") + "+changes" * is_changed, code=code_digest())
    began = time.monotonic()
    code = _make(command, log, began + minutes * 60)
    result.minutes, last = (time.monotonic() - began) / 60, _last_line(log)
    said, _, rest = last.partition(": ")
    result.details = rest if said in {OK, LIMIT, CANNOT_RUN, "failed"} else last
    if (out / "scoreboard.json").exists() and (board := from_json((out / "scoreboard.json").read_bytes())).runs:
        result.faults = [_fault(each) for each in board.runs]
        storage = "" if "--stack" in command else f"Prometheus {board.versions.prometheus}, "
        result.details = f"Nomad {board.runs[0].nomad}, {storage}Alertmanager {board.versions.alertmanager}"
        result.details += f"; {last}" * (said == "Error")
    if code is None:
        result.details = f"stopped after {minutes:.0f} minutes"
    output = log.read_text("utf-8", "replace")
    if versions := dict.fromkeys(re.findall(r"^ran: (.*)", output, re.MULTILINE)):
        result.details = f"{', '.join(versions)}; {result.details}"
    for limit in re.findall(r"^limit: (.*)", output, re.MULTILINE):
        is_summary = _brief(f"{LIMIT}: {limit}") == last
        if not is_summary:
            result.faults.append(("known limit", LIMIT, limit))
    outcomes = {said, *(outcome for _, outcome, _ in result.faults)}
    if code == 0 and FAILED not in outcomes:
        result.outcome = LIMIT if LIMIT in outcomes else OK
    else:
        result.outcome = CANNOT_RUN if said == CANNOT_RUN else FAILED
    result.details += f"; seed {seed}" * ("{seed}" in step.command)
    skips = re.findall(r"^SKIPPED \S+ \S+ (.*)", output, re.MULTILINE)
    result.faults += [("a test", "skipped", why) for why in skips]
    (out / "result.json").write_bytes(msgspec.json.encode(result))
    return result


def _make(command, log, deadline):
    """Return make's exit code, or None after the *deadline*. Prints a line of progress every minute."""
    # Variables of `make gate` must not change what a step proves.
    env = {name: value for name, value in os.environ.items() if name not in {"MAKEFLAGS", "ONLY", "ARGS", "FROM"}}
    with log.open("w") as out:
        words, env["PYTHONUNBUFFERED"] = ["make", "--no-print-directory", *shlex.split(command)], "1"
        process = subprocess.Popen(
            words, env=env, stdin=subprocess.DEVNULL, stdout=out, stderr=out, start_new_session=True
        )
    try:
        while (left := deadline - time.monotonic()) > 0:
            with suppress(subprocess.TimeoutExpired):
                return process.wait(min(left, 60))
            print(f"  {time.strftime('%H:%M')} {_last_line(log)}", flush=True)
        return None
    finally:
        if process.poll() is None:
            os.killpg(process.pid, signal.SIGINT)
            with suppress(subprocess.TimeoutExpired):
                process.wait(STOP_SECONDS)
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()


def _last_line(log):
    lines = [line for line in log.read_text("utf-8", "replace").splitlines() if line.strip()]
    last = next((line for line in reversed(lines) if not re.match(r"make(\[\d+\])?: ", line)), "")
    return _brief(last.strip("= "))


def _brief(text):
    words = " ".join(text.replace(f"{Path.cwd()}/", "").split())
    return words if len(words) <= 100 else words[:100].rpartition(" ")[0] + " …"


def _fault(run):
    """Return the row of one fault. A skipped fault has proved nothing, so it fails."""
    told = []
    for line in run.judgement.lines:
        if line.trace and line.trace.received_at:
            due = f"/{line.within_seconds:.0f} s" if line.expected else " s (not expected)"
            told.append(f"{received_text(line)} {line.trace.received_at[0]:.0f}{due}")
        else:
            told.append(f"no {expected_text(line)}")
    note = run.note if run.verdict is Grade.LIMIT else _brief(run.note)
    details = "; ".join(filter(None, [", ".join(told) or "no notification", note]))
    if run.verdict in {Grade.OK, Grade.LIMIT}:
        return run.fault, run.verdict.value, details
    return run.fault, FAILED, f"{run.verdict.value}: {details}"


def table(results):
    """Return the table in Markdown, aligned for a terminal, and the totals."""
    rows = [("step", "result", "minutes", "commit", "details"), ("---",) * 5]
    for step, each in results.items():
        rows.append((step.name, each.outcome, f"{each.minutes:.1f}", each.commit, each.details))
        rows += [(f"· {name}", outcome, "", "", details) for name, outcome, details in each.faults]
    widths = [*(max(len(row[column]) for row in rows) for column in range(4)), 0]
    lines = [f"| {' | '.join(map(str.ljust, (cell.replace('|', '/') for cell in row), widths))} |" for row in rows]
    passed = sum(each.outcome in {OK, LIMIT} for each in results.values())
    minutes = sum(each.minutes for each in results.values())
    total = f"{passed} of {len(results)} steps passed, in {minutes:.0f} minutes on {os.cpu_count()} cores."
    return "\n".join([*lines, "", total])


def _stored(step):
    with suppress(FileNotFoundError, msgspec.DecodeError):
        return msgspec.json.decode((FOLDER / step.name / "result.json").read_bytes(), type=Result)
    return Result()


def main(arguments, steps=STEPS, minutes=MINUTES):
    """Run the named parts and steps. Without names, run the steps that have no result for this code."""
    names = " ".join(arguments).replace(",", " ").split()
    known = dict.fromkeys(name for step in steps for name in (step.part, step.name))
    if unknown := [name for name in names if name not in known]:
        print(f"ONLY: no part or step is called {unknown[0]}. Choose from {', '.join(known)}.", file=sys.stderr)
        return 2
    chosen = [step for step in steps if not names or {step.part, step.name} & set(names)]
    results, code = {step: _stored(step) for step in steps}, code_digest()
    due = [step for step in chosen if names or results[step].code != code or results[step].outcome == CANNOT_RUN]
    results |= dict.fromkeys(due, Result())
    seed = os.environ.get("SEED") or random.SystemRandom().randrange(1_000_000)
    minutes -= STOP_SECONDS / 60
    with suppress(KeyboardInterrupt):
        for step in due:
            if minutes > 0:
                results[step] = run(step, seed, min(step.minutes, minutes))
                minutes -= results[step].minutes
                print(f"  {results[step].outcome}", flush=True)
    print(f"\n{table({step: results[step] for step in chosen})}")
    if all(each.outcome != NOT_RUN for each in results.values()):
        PAGE.write_text(f"{_HEAD}\n{table(results)}\n", "utf-8")
    if failed := [step.name for step in chosen if results[step].outcome not in {OK, LIMIT}]:
        print(f'The logs are in {FOLDER}. To repeat the steps that did not pass: make gate ONLY="{" ".join(failed)}"')
    return int(bool(failed))


if __name__ == "__main__":
    os.chdir(ROOT)
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, signal.default_int_handler)
    sys.exit(main(sys.argv[1:]))
