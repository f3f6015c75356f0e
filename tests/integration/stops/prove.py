"""Proves `ok-to-stop` for clients on a real Nomad: `make stop-proof`. This folder imports nothing from the product.

Each state has a new cluster, in its own network and PID namespaces.
"""

import argparse
import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from tests.integration.stops.judge import NO, YES
from tests.integration.stops.states import TARGET, state_of
from tests.integration.stops.trial import Outcome, try_state


def run_isolated(seed, programs):
    """Return the outcome of one state. The folder of a wrong one is kept."""
    folder = Path(tempfile.mkdtemp(prefix=f"stop-{seed}-"))
    path = [*(str(program.absolute().parent) for program in programs), os.environ["PATH"]]
    # The caller's tokens, addresses and proxies must not reach the cluster.
    env = {"PATH": os.pathsep.join(path), "HOME": str(folder), "CHECKPOINT_DISABLE": "1"}
    command = ["unshare", "--net", "--pid", "--mount-proc", "--kill-child"]
    command += [sys.executable, "-m", __spec__.name, f"--seed={seed}", f"--inside={folder}"]
    done = subprocess.run(command, env=env, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    if done.returncode == 0:
        outcome = Outcome(**json.loads(done.stdout))
    else:
        (folder / "trial.log").write_text(done.stderr)
        error = done.stderr.strip().rpartition("\n")[2]
        outcome = Outcome(code=None, answer="", harms=[], mistake=f"the trial failed: {error}")
    if outcome.mistake:
        return outcome._replace(mistake=f"{outcome.mistake}; the logs are in {folder}")
    shutil.rmtree(folder)
    return outcome


def report(seed, outcome):
    state = state_of(seed)
    lines = [f"seed {seed}: ok-to-stop {TARGET} {' '.join(state.flags)}", *map(str, state.jobs)]
    if outcome.code is not None:
        lines.append(f"answer: {outcome.answer}")
        lines.append(f"harm: {', '.join(outcome.harms) or 'none'}")
    if outcome.mistake:
        lines.append(f"WRONG: {outcome.mistake}")
        lines.append(f"replay: make stop-proof SEED={seed} STATES=1")
    print("\n  ".join(lines), flush=True)


def _arguments():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", type=Path, nargs="*", help="nomad and consul, unless they are on PATH")
    parser.add_argument("--seed", type=int, default=1, help="the seed of the first state")
    parser.add_argument("--states", type=int, default=40)
    parser.add_argument("--lanes", type=int, default=3, help="how many states run at once")
    parser.add_argument("--inside", type=Path, help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    if arguments.states < 1 or arguments.lanes < 1:
        parser.error(f"--states is {arguments.states} and --lanes is {arguments.lanes}; both must be 1 or more")
    return arguments


def main():
    arguments = _arguments()
    if arguments.inside:
        outcome = try_state(state_of(arguments.seed), arguments.inside)
        print(json.dumps(outcome._asdict()))
        return 0
    began = time.monotonic()
    seeds = range(arguments.seed, arguments.seed + arguments.states)
    codes = []
    wrong = 0
    with ThreadPoolExecutor(arguments.lanes) as lanes:
        outcomes = lanes.map(partial(run_isolated, programs=arguments.programs), seeds)
        for seed, outcome in zip(seeds, outcomes, strict=True):
            report(seed, outcome)
            codes.append(outcome.code)
            if outcome.mistake:
                wrong += 1
    figures = f"{wrong} of {len(seeds)} wrong, {codes.count(YES)} yes, {codes.count(NO)} no"
    print(f"{'failed' if wrong else 'ok'}: {figures}, in {time.monotonic() - began:.0f} s")
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())
