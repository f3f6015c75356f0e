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

from tests.drill.grading import Grade
from tests.drill.scoreboard import from_json
from tests.drill.text import expected_text, received_text

ROOT = Path(__file__).parents[1]
FOLDER, PAGE = Path(".outrider/gate"), Path("docs/reference/scoreboard.md")
MINUTES = 120
STOP_SECONDS = 60
"""For a step to stop its clusters after an interrupt."""
POLL_SECONDS = 0.05
OK, LIMIT, FAILED, CANNOT_RUN, NOT_RUN = "ok", "limit", "FAILED", "cannot run", "not run"
FAULT = "· "
"""Begins the row of one fault of a step."""
HEAD = """\
# Scoreboard

The last result of each step of [`make gate`](../contributing/tests.md#the-gate), which writes this page. Each fault ran once. "51/66 s" means
that the notification came 51 s after the fault, and was due after 66 s. "limit" marks a wrong result that a
[known limit](alerts.md#limits) predicts. Each version is what the program itself reported. A step that names no Nomad
ran Outrider's agent or a simulation. Some steps run side by side, so the total is less than the sum of the minutes.
"""


class Step(NamedTuple):
    """*command* has the arguments for make. The step fails if it takes longer than *minutes*.

    A step waits for the earlier steps to end. It does not wait for the steps that *beside* lists.
    A step that *is_idle* gets only the processor time that the others leave, so it must not depend on a clock.
    """

    part: str
    name: str
    minutes: float
    command: str
    beside: str = ""
    is_idle: bool = False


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
    Step("code", "fixed-stories", 55, "stories-fixed", is_idle=True),
    Step("faults", "with-serve", 28, _drill(_WITH_SERVE), beside="fixed-stories"),
    Step("faults", "five-servers", 12, _drill(_FIVE_SERVERS, "--servers 5"), beside="fixed-stories"),
    Step("faults", "without-serve", 10, _drill(_WITHOUT_SERVE, "--servers 3 --without-serve"), beside="fixed-stories"),
    Step(
        "faults",
        "quorum",
        10,
        "quorum-proof AGENTS=nomad SEED={seed} ARGS='--states 10 --recoveries lost-3 --restarts'",
        beside="fixed-stories",
    ),
    Step("faults", "stops", 5, "stop-proof SEED={seed} STATES=5", beside="fixed-stories"),
    Step("installs", "standalone", 10, "install-standalone", beside="fixed-stories"),
    # It needs the whole machine, because load raises real alerts in it.
    Step("installs", "compose-up", 15, "compose-up"),
    Step("random", "random", 51, "needs-firewall drill-random SEED={seed} ARGS='--out {out}'"),
    # The random drill has a network of its own, and leaves enough CPU for the mixin, which mostly waits, and one light step.
    Step("others", "mixin", 25, "mixin", beside="random"),
    Step("others", "oldest", 10, _drill(_BOTH_PAGES, tools="tools") + " VERSION=1.3.14", beside="random mixin"),
    Step(
        "others",
        "victoriametrics",
        14,
        _drill(_BOTH_PAGES, "--servers 3 --stack victoriametrics"),
        beside="random mixin",
    ),
    Step("installs", "clusters", 15, "install-clusters", beside="random mixin"),
    Step("installs", "exposure", 10, "install-exposure", beside="random mixin"),
    # It has a network of its own too. It takes the place of the mixin, which has ended by now, and so adds no time.
    Step("others", "busy", 12, "busy SEED={seed}", beside="random"),
    Step("installs", "existing", 10, "install-existing ARGS='--source wheel'", beside="random busy"),
    Step("installs", "from-last-release", 15, "install-upgrade", beside="random busy"),
    Step(
        "installs",
        "deploy",
        15,
        "install-deploy DRIVERS=docker AGENTS=nomad ARGS='--parts pages'",
        beside="random busy",
    ),
    Step("code", "stories", 23, "stories SEED={seed} MINUTES=20", beside="deploy"),
    Step("code", "upgrade", 20, "upgrade", beside="stories deploy"),
    Step("code", "sim", 7, "sim ARGS='--first {seed}'", beside="stories"),
    Step(
        "code",
        "histories",
        5,
        "histories SEED={seed} SECONDS=120 ARGS='--history {out}/history.json'",
        beside="stories",
    ),
    Step("code", "properties", 20, "properties SEED={seed} SEEDS=60", beside="stories"),
)


def _git(*arguments):
    return subprocess.check_output(["git", *arguments], text=True).strip()


def code_digest():
    """Return a digest of every file that can change a result."""
    names = _git("ls-files", "-zco", "--exclude-standard", ":!docs", ":!CHANGELOG.md", ":!.outrider").split("\0")
    files = (file for file in map(Path, sorted(names)) if file.is_file())
    return hashlib.sha256(b"\0".join(bytes(file) + file.read_bytes() for file in files)).hexdigest()


class Run:
    """A step whose command has started. It may take until *deadline*, and no longer than the step allows."""

    def __init__(self, step, seed, deadline):
        self.step, self.seed = step, seed
        self.folder = FOLDER / step.name
        self.log = self.folder / "log"
        if self.folder.exists():
            shutil.rmtree(self.folder)
        self.folder.mkdir(parents=True)

        is_changed = bool(_git("status", "--porcelain", f":!{PAGE}"))
        commit = _git("rev-parse", "--short", "HEAD") + "+changes" * is_changed
        self.result = Result(commit=commit, code=code_digest())
        self.began = time.monotonic()
        self.deadline = min(deadline, self.began + step.minutes * 60)

        command = step.command.format(seed=seed, out=self.folder)
        print(f"{step.name}: make {command}\n  its output is in {self.log}", flush=True)
        self.process = _start_make(command, self.log, is_idle=step.is_idle)

    def is_over(self):
        return self.process.poll() is not None or time.monotonic() >= self.deadline

    def finish(self):
        """Stop the command if it still runs. Store the result, and return it."""
        exit_code = self.process.poll()
        _stop([self.process])
        result = self.result
        result.minutes = (time.monotonic() - self.began) / 60
        _grade(result, self.step, self.folder, exit_code)
        result.details += f"; seed {self.seed}" * ("{seed}" in self.step.command)
        (self.folder / "result.json").write_bytes(msgspec.json.encode(result))
        print(f"  {self.step.name}: {result.outcome}", flush=True)
        return result


def run_steps(steps, seed, minutes):
    """Run *steps* in their order, for at most *minutes* in all. Yield each step with its result when it ends."""
    deadline = time.monotonic() + minutes * 60 - STOP_SECONDS
    waiting, running = list(steps), []
    next_progress = time.monotonic() + 60
    try:
        while True:
            for run in [run for run in running if run.is_over()]:
                yield run.step, run.finish()
                running.remove(run)

            has_more = waiting and time.monotonic() < deadline
            if has_more and all(run.step.name in waiting[0].beside.split() for run in running):
                running.append(Run(waiting.pop(0), seed, deadline))
            elif not running:
                return

            time.sleep(POLL_SECONDS)
            if time.monotonic() >= next_progress:
                next_progress = time.monotonic() + 60
                for run in running:
                    print(f"  {time.strftime('%H:%M')} {run.step.name}: {_last_line(run.log)}", flush=True)
    finally:
        _stop([run.process for run in running])


def _start_make(command, log, *, is_idle):
    # Variables of `make gate` must not change what a step proves.
    env = {name: value for name, value in os.environ.items() if name not in {"MAKEFLAGS", "ONLY", "ARGS", "FROM"}}
    env["PYTHONUNBUFFERED"] = "1"
    words = ["make", "--no-print-directory", *shlex.split(command)]
    if is_idle:
        # Linux first shares the processors among sessions, and each step has its own.
        words = ["sh", "-c", 'echo 19 >/proc/self/autogroup; exec chrt --idle 0 "$@"', "idle", *words]
    with log.open("w") as out:
        return subprocess.Popen(
            words, env=env, stdin=subprocess.DEVNULL, stdout=out, stderr=out, start_new_session=True
        )


def _stop(processes):
    """Interrupt those of *processes* that still run, and kill what is left of them after `STOP_SECONDS`."""
    alive = [process for process in processes if process.poll() is None]
    for process in alive:
        os.killpg(process.pid, signal.SIGINT)
    deadline = time.monotonic() + STOP_SECONDS
    for process in alive:
        with suppress(subprocess.TimeoutExpired):
            process.wait(deadline - time.monotonic())
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()


def _grade(result, step, folder, exit_code):
    """Fill in *result* from the log and the drill's scoreboard in *folder*. *exit_code* is None after a timeout."""
    last = _last_line(folder / "log")
    said, _, rest = last.partition(": ")
    result.details = rest if said in {OK, LIMIT, CANNOT_RUN, "failed"} else last
    if (folder / "scoreboard.json").exists() and (board := from_json((folder / "scoreboard.json").read_bytes())).runs:
        result.faults = [_fault(each) for each in board.runs]
        storage = "" if "--stack" in step.command else f"Prometheus {board.versions.prometheus}, "
        result.details = f"Nomad {board.runs[0].nomad}, {storage}Alertmanager {board.versions.alertmanager}"
        result.details += f"; {last}" * (said == "Error")
    if exit_code is None:
        result.details = f"stopped after {result.minutes:.0f} minutes"

    output = (folder / "log").read_text("utf-8", "replace")
    if versions := dict.fromkeys(re.findall(r"^ran: (.*)", output, re.MULTILINE)):
        result.details = f"{', '.join(versions)}; {result.details}"
    for limit in re.findall(r"^limit: (.*)", output, re.MULTILINE):
        is_summary = _brief(f"{LIMIT}: {limit}") == last
        if not is_summary:
            result.faults.append(("known limit", LIMIT, limit))

    outcomes = {said, *(outcome for _, outcome, _ in result.faults)}
    if exit_code == 0 and FAILED not in outcomes:
        result.outcome = LIMIT if LIMIT in outcomes else OK
    else:
        result.outcome = CANNOT_RUN if said == CANNOT_RUN else FAILED
    skips = re.findall(r"^SKIPPED \S+ \S+ (.*)", output, re.MULTILINE)
    result.faults += [("a test", "skipped", why) for why in skips]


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
            remark = "a side effect that Nomad logged" if line.verdict is Grade.OK else "not expected"
            due = f"/{line.within_seconds:.0f} s" if line.expected else f" s ({remark})"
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
        rows += [(FAULT + name, outcome, "", "", details) for name, outcome, details in each.faults]
    widths = [*(max(len(row[column]) for row in rows) for column in range(4)), 0]
    lines = [
        f"| {' | '.join(map(str.ljust, (cell.replace('|', '/') for cell in row), widths, strict=False))} |"
        for row in rows
    ]
    passed = sum(each.outcome in {OK, LIMIT} for each in results.values())
    minutes = elapsed_minutes(results)
    total = f"{passed} of {len(results)} steps passed, in {minutes:.0f} minutes on {os.cpu_count()} cores."
    return "\n".join([*lines, "", total])


def elapsed_minutes(results):
    """Return how long the steps take in one run, in which each begins as soon as it may."""
    ends, began = {}, 0.0
    for step, result in results.items():
        began = max([began, *(end for name, end in ends.items() if name not in step.beside.split())])
        ends[step.name] = began + result.minutes
    return max(ends.values(), default=0.0)


def _on_the_page():
    """Return the results that the scoreboard has, by the name of the step. They count for no code, so they are due."""
    lines = PAGE.read_text("utf-8").splitlines() if PAGE.exists() else []
    rows = [[cell.strip() for cell in line.split("|")[1:-1]] for line in lines if line.startswith("|")]
    results, last = {}, Result()
    for name, outcome, minutes, commit, details in rows[2:]:
        if name.startswith(FAULT):
            last.faults.append((name.removeprefix(FAULT), outcome, details))
        else:
            last = results[name] = Result(outcome=outcome, details=details, minutes=float(minutes), commit=commit)
    return results


def _stored(step):
    with suppress(FileNotFoundError, msgspec.DecodeError):
        return msgspec.json.decode((FOLDER / step.name / "result.json").read_bytes(), type=Result)
    return _on_the_page().get(step.name, Result())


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
    with suppress(KeyboardInterrupt):
        for step, result in run_steps(due, seed, minutes):
            results[step] = result
    print(f"\n{table({step: results[step] for step in chosen})}")
    if all(each.outcome != NOT_RUN for each in results.values()):
        PAGE.write_text(f"{HEAD}\n{table(results)}\n", "utf-8")
    if failed := [step.name for step in chosen if results[step].outcome not in {OK, LIMIT}]:
        print(f'The logs are in {FOLDER}. To repeat the steps that did not pass: make gate ONLY="{" ".join(failed)}"')
    return int(bool(failed))


if __name__ == "__main__":
    os.chdir(ROOT)
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, signal.default_int_handler)
    sys.exit(main(sys.argv[1:]))
