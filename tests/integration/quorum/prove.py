"""Proves `ok-to-stop` and `recovery-plan` on live clusters: `make quorum-proof`. Each has its own network namespace."""

import argparse
import shutil
import signal
import sys
import tempfile
import time
import traceback
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from compose.lab.local.receiver import read_records
from tests.drill.randomized.firewall import own_network
from tests.integration.quorum.lab import Lab, until
from tests.integration.quorum.recoveries import recover
from tests.integration.quorum.states import try_state

QUIET_SECONDS = 150


def roll(lab):
    """Restart every server, and wait for nothing but `ok-to-stop`."""
    until(lab.is_whole, 90, "healthy cluster")
    time.sleep(30)
    for name in lab.servers:
        done = lab.outrider("ok-to-stop", "--wait", "3m", name, through=name)
        assert done.returncode == 0, done.stdout + done.stderr
        lab.cluster.kill(name, signal.SIGINT)
        until(lambda name=name: not lab.cluster.pid(name), 60, f"end of {name}")
        lab.cluster.restart(name)
    time.sleep(QUIET_SECONDS)
    alerts = {
        each.labels["alertname"] for record in read_records(lab.cluster.record) for each in record.notification.alerts
    }
    assert alerts == {"Watchdog"}, f"the receiver got {sorted(alerts)}"
    return "only the Watchdog was sent"


def in_lab(trial, **options):
    """Return the result of *trial*, or the error. The folder of a failed trial is kept."""
    with own_network() as firewall:
        assert firewall, "cannot run: it needs a network namespace"
        folder = Path(tempfile.mkdtemp(prefix="quorum-"))
        try:
            with Lab(folder, can_cut=True, **options).running() as lab:
                result = trial(lab)
        except Exception as error:  # noqa: BLE001 - the other trials go on
            return RuntimeError(f"{''.join(traceback.format_exception(error, limit=-3))}see {folder}")
        if not getattr(result, "wrong", None):
            shutil.rmtree(folder)
        return result


def trials(arguments):
    """Yield each trial's name, function and cluster."""
    for seed in range(arguments.seed, arguments.seed + arguments.states):
        size = (3, 5)[seed // 4 % 2]
        yield f"seed {seed}, {size} servers", partial(try_state, seed=seed), {"servers": size, "tls": seed % 3 == 0}
    for each in arguments.recoveries:
        trial = partial(recover, moves=each.startswith("moved"), restarts=each.startswith("restarted"))
        yield f"recovery {each}", trial, {"servers": int(each[-1]), "tls": True}
        yield f"recovery {each} without ACLs", trial, {"servers": int(each[-1]), "acl_token": ""}
    for each in arguments.restarts:
        options = {"servers": int(each[-1]), "clients": 2, "has_watchers": True, "exporter_port": 4600, "acl_token": ""}
        yield f"rolling restart {each}", roll, options | {"leave_on_interrupt": each.startswith("leaving")}


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--nomad", type=Path, help="without it, Outrider's agent")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--states", type=int, default=100)
    parser.add_argument("--lanes", type=int, default=3)
    for name, kinds in {"recoveries": ("lost", "moved", "restarted"), "restarts": ("plain", "leaving")}.items():
        choices = [f"{kind}-{size}" for kind in kinds for size in (3, 5)]
        parser.add_argument(f"--{name}", nargs="*", choices=choices, default=choices)
    arguments, counts, slowest = parser.parse_args(), Counter(), 0.0
    chosen = list(trials(arguments))
    with ThreadPoolExecutor(arguments.lanes) as lanes:
        results = lanes.map(lambda each: in_lab(each[1], nomad=arguments.nomad, **each[2]), chosen)
        for (name, *_), result in zip(chosen, results, strict=True):
            wrong = [str(result)] if isinstance(result, Exception) else getattr(result, "wrong", [])
            counts["wrong"] += bool(wrong)
            text = getattr(result, "text", "" if wrong else result)
            if hasattr(result, "code"):
                counts[("yes", "no", "cannot tell")[result.code]] += 1
                counts["stops that lost the quorum"] += not result.keeps_quorum
                slowest = max(slowest, result.seconds)
                text += f" [{result.seconds:.1f} s; quorum {'kept' if result.keeps_quorum else 'lost'}]"
            text = "the plan gave a leader with all data" if name.startswith("recovery") and text else text
            print(f"{name}: {text}", *(f"\n  WRONG: {each}" for each in wrong), flush=True)
    figures = ", ".join(f"{count} {name}" for name, count in counts.items())
    print(f"{'failed' if counts['wrong'] else 'ok'}: {figures}; slowest answer {slowest:.1f} s")
    return int(bool(counts["wrong"]))


if __name__ == "__main__":
    sys.exit(main())
