"""Runs generated sequences on a real Nomad and on this agent, and prints the differences that the manual does not list.

`python -m tests.agent.sequences.compare NOMAD --seed 1 --count 500`. Needs root. Many sequences share one pair of agents.
After each step it waits until both agents have nothing left to do and agree, so a slow machine only takes longer.
"""

import argparse
import contextlib
import random
import re
import shutil
import sys
import tempfile
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import psutil

from tests.agent.jobs.stage import stage
from tests.agent.sequences import listed, probes
from tests.agent.sequences.events import Follower
from tests.agent.sequences.generator import sequence
from tests.agent.sequences.side import Side, Unanswered, Unsettled

SEQUENCES_OF_A_PAIR = 100
"""Then new agents start, because ended allocations slow both down."""

SETTLE_SECONDS = 400
"""Only an agent that hangs needs this long, also on an overloaded machine."""

SCRAPE_SECONDS = 4
_TELEMETRY = f"""
telemetry {{ prometheus_metrics = true disable_hostname = true collection_interval = "{SCRAPE_SECONDS}s" publish_allocation_metrics = true }}
"""
_NO_CONSUL = "consul { auto_advertise = false server_auto_join = false client_auto_join = false }\n"
_SERIES = re.compile(
    r"^nomad_(nomad_job_summary_(?:queued|running|failed|complete)|client_allocs_restart)\{(.*)\} (\S+)$", re.MULTILINE
)


class Differs(Exception):
    """The agents disagree. The arguments are a description, and maybe their states."""


class Scraper:
    """Follows some series of an agent's jobs. It adds up the counter, whose idle series Nomad removes."""

    def __init__(self, agent, stack):
        self._agent, self._values, self._last = agent, {}, {}
        ended = threading.Event()
        thread = threading.Thread(target=self._follow, args=(ended,))
        thread.start()
        stack.callback(thread.join)
        stack.callback(ended.set)

    def _follow(self, ended):
        while not ended.wait(SCRAPE_SECONDS):
            now = {}
            for name, text, value in _SERIES.findall(self._agent.get("/v1/metrics?format=prometheus", 120).text):
                labels = dict(re.findall(r'(\w+)="([^"]*)"', text))
                of_job, key = self._values.setdefault(labels["job"], {}), f"{name} {labels['task_group']}"
                now[name, text] = float(value)
                is_counter = name.endswith("restart")
                of_job[key] = float(value) + (of_job.get(key, 0) - self._last.get((name, text), 0)) * is_counter
            self._last = now

    def of(self, job_id):
        """Return the values of a job by series and group."""
        return dict(self._values.get(job_id, {}))


class Comparison:
    """One sequence on both agents. `met` counts the listed differences."""

    def __init__(self, seed, agents, scrapers, followers, probers, folder, patience):
        self.seed, self.met, self.done = seed, Counter(), []
        self._sides = [
            Side(name, agent.ports.http, f"s{seed}-main", folder)
            for name, agent in zip(("Nomad", "ours"), agents, strict=True)
        ]
        self._scrapers, self._patience = scrapers, patience
        self._followers, self._probers = followers, probers

    def run(self):
        """Return the differences of the probe and the first one of the steps that are not listed, or ""."""
        return "\n    ".join(filter(None, (self.probe(), self._steps())))

    def probe(self):
        """As `run`, for the probe alone."""
        asked = probes.drawn(random.Random(self.seed))
        found = [each.run(f"s{self.seed}-probe", **asked) for each in self._probers]
        keys = listed.unlisted(*found)
        return "\n    ".join(_rows(["failure"] if "failure" in keys else keys, *found))

    def _steps(self):
        states = [{}, {}]
        try:
            for step in sequence(self.seed):
                self.done.append(step)
                if self._take(step, states[0]):
                    before = states if step.kind in {"signal", "restart"} else None
                    states = self._agreed(lambda: [side.state() for side in self._sides], before)
            if "job0/job/Status" in states[0]:
                self._agreed(self._metrics)
            self._agreed(lambda: [each.of(f"s{self.seed}-main") for each in self._followers])
        except (Differs, Unanswered) as difference:
            text, *found = difference.args
            reason = next(
                (reason for reason, applies in listed.ENDS.items() if found and applies(self.done, states[0], *found)),
                "",
            )
            self.met.update([reason] if reason else [])
            return "" if reason else text
        finally:
            for side in self._sides:
                side.close()
        return ""

    def _take(self, step, state):
        """Carry out *step*; return whether it was accepted."""
        nomad, ours = self._sides
        if reason := listed.before(step, state):
            self.met[reason] += 1
            return False
        status, text = getattr(nomad, step.kind)(**step.arguments)
        if status != 200 and (reason := listed.refused_by_nomad(step, text, ours)):
            self.met[reason] += 1
            return False
        our_status, our_text = getattr(ours, step.kind)(**step.arguments)
        if status == 200 and "no canaries to promote" in our_text:
            self.met[listed.PROMOTES] += 1
            return False
        if (
            our_status == 200
            and step.kind == "signal"
            and not step.arguments.get("task")
            and "Task not running" in text
        ):
            self.met[listed.SIGNALS] += 1
            return True
        if (status == 200) != (our_status == 200):
            raise Differs(f"Nomad: {status} {text[:300]!r}\n    ours: {our_status} {our_text[:300]!r}")
        self.met["accepted" if status == 200 else "refused"] += 1
        return status == 200

    def _metrics(self):
        found = [scraper.of(f"s{self.seed}-main") for scraper in self._scrapers]
        if not all(found):
            raise Unsettled("the job has no series")
        return [{key: value for key, value in each.items() if value} for each in found]

    def _agreed(self, look, before=None):
        """Return what *look* shows once it is the same for both agents twice in a row, and differs from *before*."""
        last, since, began, pause = None, time.monotonic(), time.monotonic(), 0.4
        while True:
            time.sleep(pause)
            pause = min(2.0, pause * 1.2)
            try:
                found = look()
                if before and any(now == then for now, then in zip(found, before, strict=True)):
                    raise Unsettled("the command has had no effect")  # noqa: TRY301
            except Unsettled as reason:
                last = None
                if time.monotonic() - began > SETTLE_SECONDS:
                    raise Differs(f"never settles: {reason}") from None
                continue
            differences = listed.unlisted(*found)
            if found != last:
                last, since, pause = found, time.monotonic(), 0.6
            elif not differences:
                return found
            elif time.monotonic() - since > self._patience:
                rows = _rows(differences, *found)
                raise Differs("\n    ".join([row for row in rows if "/env/" not in row][:8] or rows[:8]), *found)


def _rows(keys, nomad, ours):
    return [f"{key}: Nomad {nomad.get(key)!r}, ours {ours.get(key)!r}" for key in keys]


def compare(nomad, seeds, at_once=12, patience=30, run=Comparison.run):
    """Yield each seed's `Comparison` with its difference, from one pair of agents."""
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        folder.chmod(0o1777)  # some tasks run as nobody
        for name in ("task.sh", "probe.sh"):
            shutil.copy(Path(__file__).with_name(name), folder)
        stack.callback(_stop_workers, folder)
        agents = [
            stack.enter_context(stage(nomad, 61_000, acl=True, more=_TELEMETRY + _NO_CONSUL)),
            stack.enter_context(stage(None, 62_000, acl=True, more=_TELEMETRY)),
        ]
        scrapers = [Scraper(agent, stack) for agent in agents]
        followers, probers = list(map(Follower, agents)), [probes.Prober(agent, nomad, folder) for agent in agents]
        comparisons = [Comparison(seed, agents, scrapers, followers, probers, folder, patience) for seed in seeds]
        # While a static port passes from one allocation to the next, Nomad places nothing on the node.
        alone = [each for each in comparisons if any(step.kind == "stop_rival" for step in sequence(each.seed))]
        for some, threads in (([each for each in comparisons if each not in alone], at_once), (alone, 1)):
            with ThreadPoolExecutor(threads) as pool:
                yield from zip(some, pool.map(run, some), strict=True)
        theirs, ours = (dict(each.fields) for each in followers)
        if lacking := [key for key in listed.unlisted(theirs, ours) if key in theirs]:
            yield Comparison("all", agents, (), (), (), folder, 0), "\n    ".join(_rows(lacking, theirs, ours))
        assert "Traceback" not in agents[1].text() + agents[1].errors(), agents[1].text()[-5000:]


def _stop_workers(folder):
    """Kill the workers of this run that an agent has left behind."""
    for process in psutil.process_iter():
        with contextlib.suppress(psutil.Error):
            if process.environ().get("SEQUENCES") == str(folder):
                process.kill()


def main():
    """Exit with 1 if a sequence has a difference that is not listed."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("nomad")
    parser.add_argument("--seed", type=int, default=1, help="the first seed")
    parser.add_argument("--count", type=int, default=500)
    parser.add_argument("--only", type=int, nargs="+", help="run these seeds")
    parser.add_argument("--at-once", type=int, default=12)
    parser.add_argument("--patience", type=float, default=30, help="seconds for which a difference must last")
    parser.add_argument("--probes", action="store_true", help="run only the probes: templates, folders and reads")
    options = parser.parse_args()
    run = Comparison.probe if options.probes else Comparison.run
    seeds = options.only or range(options.seed, options.seed + options.count)
    met, failed = Counter(), []
    for at in range(0, len(seeds), SEQUENCES_OF_A_PAIR):
        some = seeds[at : at + SEQUENCES_OF_A_PAIR]
        for comparison, difference in compare(options.nomad, some, options.at_once, options.patience, run):
            met += comparison.met
            print(".", end="", flush=True)
            if difference:
                failed.append(comparison.seed)
                print(f"\nseed {comparison.seed}:")
                for step in comparison.done:
                    print(
                        f"  {step.kind} {step.note} { {key: value for key, value in step.arguments.items() if key != 'job'} or '' }"
                    )
                print(f"    {difference}", flush=True)
        print(f"\n{at + len(some)} sequences, {len(failed)} with a difference: {failed}", flush=True)
    print(*(f"{count:6} {reason}" for reason, count in met.most_common()), sep="\n")
    return bool(failed)


if __name__ == "__main__":
    sys.exit(main())
