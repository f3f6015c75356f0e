"""Runs the targets of `tests/proofs.mk` one after the other, and prints one table of results: `make proofs`.

Each proof's output and last result stay in `.outrider/proofs`. The exit code is 0 only if every chosen proof passed.
"""

import argparse
import difflib
import json
import os
import re
import signal
import subprocess
import sys
import time
from contextlib import suppress
from dataclasses import asdict, dataclass
from pathlib import Path

ROOT = Path(__file__).parents[1]
LIMIT_SECONDS = 12 * 3600
"""For one proof, so that one which hangs does not keep the others from running."""
STOP_SECONDS = 120
"""For a proof to stop its clusters after an interrupt."""
PASSED, FAILED, CANNOT_RUN, STOPPED = "passed", "FAILED", "cannot run", "stopped"
_REMARK_WIDTH = 110


@dataclass(frozen=True)
class Result:
    """How a proof ended. *remark* is the last line of its output."""

    outcome: str = "never run"
    minutes: float = 0.0
    commit: str = ""
    remark: str = ""


def proofs_in(root):
    """Return the description of each proof by its name."""
    return dict(re.findall(r"^([a-z-]+):.* ## (.*)", (root / "tests/proofs.mk").read_text("utf-8"), re.MULTILINE))


def run(name, root, log, limit_seconds):
    """Run one proof with its output in *log*. Returns its result, and whether a person interrupted it."""
    commit = subprocess.run(
        ["git", "describe", "--always", "--dirty", "--exclude=*"], cwd=root, capture_output=True, text=True, check=False
    ).stdout.strip()
    began, is_interrupted = time.monotonic(), False
    with log.open("w") as out:
        # ONLY and ARGS were meant for this program; other variables, such as SEED, reach the proof.
        command = ["make", "--no-print-directory", name, "ONLY=", "ARGS="]
        process = subprocess.Popen(command, cwd=root, stdin=subprocess.DEVNULL, stdout=out, stderr=out, process_group=0)
    try:
        outcome = FAILED if process.wait(limit_seconds) else PASSED
    except (subprocess.TimeoutExpired, KeyboardInterrupt) as error:
        outcome, is_interrupted = STOPPED, isinstance(error, KeyboardInterrupt)
        _stop(process)
    lines = [line.strip() for line in log.read_text("utf-8", "replace").splitlines() if line.strip()]
    remark = next((line for line in reversed(lines) if not re.match(r"make(\[\d+\])?: ", line)), "")
    if outcome == FAILED and remark.startswith(f"{CANNOT_RUN}: "):
        outcome, remark = CANNOT_RUN, remark.removeprefix(f"{CANNOT_RUN}: ")
    return Result(outcome, (time.monotonic() - began) / 60, commit, remark[:_REMARK_WIDTH]), is_interrupted


def _stop(process):
    os.killpg(process.pid, signal.SIGINT)
    with suppress(subprocess.TimeoutExpired):
        process.wait(STOP_SECONDS)
    with suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGKILL)
    process.wait()


def table(results, last_column):
    """Return one line for each result, below a heading."""
    rows = [("proof", "result", "minutes", "commit", last_column)]
    rows += [
        (name, each.outcome, f"{each.minutes:.1f}" if each.commit or each.minutes else "", each.commit, each.remark)
        for name, each in results.items()
    ]
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    return "\n".join("  ".join(map(str.ljust, row, widths)).rstrip() for row in rows)


def main(arguments, root=ROOT, limit_seconds=LIMIT_SECONDS):
    """Run or list the proofs, and return the exit code."""
    parser = argparse.ArgumentParser(prog="make proofs")
    parser.add_argument("names", nargs="*")
    parser.add_argument("--list", action="store_true", help="list the proofs and their last results")
    options, known, folder = parser.parse_args(arguments), proofs_in(root), root / ".outrider/proofs"
    chosen = " ".join(options.names).replace(",", " ").split() or list(known)
    if unknown := [name for name in chosen if name not in known]:
        near = "".join(f" Did you mean {each}?" for each in difflib.get_close_matches(unknown[0], known, n=1))
        print(f"No proof is called {unknown[0]}.{near} `make proofs ARGS=--list` lists them.", file=sys.stderr)
        return 2
    if options.list:
        print(table({name: _last(folder / f"{name}.json", known[name]) for name in chosen}, "what it checks"))
        return 0
    folder.mkdir(parents=True, exist_ok=True)
    results = dict.fromkeys(chosen, Result("not started"))
    for name in results:
        log = folder / f"{name}.log"
        print(f"running {name}; its output is in {log.relative_to(root)}", flush=True)
        results[name], is_interrupted = run(name, root, log, limit_seconds)
        log.with_suffix(".json").write_text(json.dumps(asdict(results[name])))
        if is_interrupted:
            break
    passed = sum(each.outcome == PASSED for each in results.values())
    print(f"\n{table(results, 'last line of output')}\n\n{passed} of {len(results)} passed")
    return int(passed < len(results))


def _last(file, description):
    stored = json.loads(file.read_text()) if file.exists() else {}
    return Result(**stored | {"remark": description})


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
