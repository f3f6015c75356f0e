"""Plays the stories from a seed on, for some minutes, and prints each new fault as a short story."""

import argparse
import logging
import sys
import time
from collections import Counter
from dataclasses import dataclass, field
from itertools import count

import pytest

from tests.stories.known_faults import known_fault, new_findings
from tests.stories.plan import draw
from tests.stories.planted import FAULTS
from tests.stories.shrinking import narration, shrunk
from tests.stories.situations import situations_of
from tests.stories.story import tell

STORIES_FOR_ALL_SITUATIONS = 300
"""A shorter run may miss a rare situation by chance."""
WITHOUT_DEADLINE_MAX = 0.02
SHRUNK_MAX = 3
"""To cut a busy story down takes about a minute. Further failures get one line."""


@dataclass
class Tally:
    """What the stories of one run have met. *known* has the seeds with each known fault."""

    situations: Counter = field(default_factory=Counter)
    known: dict = field(default_factory=dict)
    failed: list = field(default_factory=list)
    duties: int = 0
    without_deadline: int = 0
    excused: int = 0

    def add(self, verdict):
        self.situations.update(situations_of(verdict))
        for fault in filter(None, {known_fault(verdict, finding) for finding in verdict.findings}):
            self.known.setdefault(fault, []).append(verdict.plan.seed)
        self.failed += [verdict.plan.seed] if new_findings(verdict) else []
        self.duties += len(verdict.duties())
        self.without_deadline += len(verdict.without_deadline())
        self.excused += verdict.excused()

    def lines(self):
        yield "  times  situation"
        yield from (f"{number:7}  {name}" for name, number in self.situations.items() if number)
        for fault, seeds in self.known.items():
            yield f"known fault {fault.__name__}: first in seed {seeds[0]}, stories: {len(seeds)}"
        yield f"{self.duties} outages had to be reported, and {self.without_deadline} had no deadline within their story"
        yield f"{self.excused} other long outages were silenced, stopped or invisible until their end"

    def failures(self):
        if self.failed:
            yield f"new faults in the seeds {', '.join(map(str, self.failed))}"
        if self.without_deadline > WITHOUT_DEADLINE_MAX * self.duties:
            yield f"more than {WITHOUT_DEADLINE_MAX:.0%} of the outages had no deadline"
        never = [name for name, number in self.situations.items() if not number]
        if never and self.situations["story"] >= STORIES_FOR_ALL_SITUATIONS:
            yield f"the stories never met: {', '.join(never)}"


def failure_of(verdict, finding):
    """Return the few events that *finding* needs, with the messages, and as values for a test."""
    short, its_finding = shrunk(verdict, finding, new_findings)
    plan = short.plan
    events = "".join(f"    {event!r},\n" for event in plan.events)
    values = f"Plan({plan.seed}, Setup.{plan.setup.name}, (\n{events}), Routes.{plan.routes.name})"
    return f"{narration(short, its_finding)}\n{values}"


def verdicts(first_seed, minutes):
    """Yield at least one."""
    deadline = time.monotonic() + 60 * minutes
    for seed in count(first_seed):
        yield tell(draw(seed))
        if time.monotonic() >= deadline:
            return


def search(first_seed, minutes):
    """Return whether the stories have found nothing new."""
    tally = Tally()
    for verdict in verdicts(first_seed, minutes):
        if not minutes:
            print(narration(verdict))
        tally.add(verdict)
        if new := new_findings(verdict):
            print(f"seed {verdict.plan.seed} FAILED at the pager of the {new[0]}", flush=True)
            if len(tally.failed) <= SHRUNK_MAX:
                print(failure_of(verdict, new[0]), flush=True)
    failures = [f"FAILED: {failure}" for failure in tally.failures()]
    print(*tally.lines(), *failures, sep="\n")
    print(
        f"seeds {first_seed} to {verdict.plan.seed}: {len(tally.failed)} failed, and {len(tally.known)} kinds of known faults occurred"
    )
    return not failures


def caused_by(plant, plan):
    """Return the new findings that *plan* has only with the planted fault."""
    with pytest.MonkeyPatch.context() as monkeypatch:
        plant(monkeypatch)
        found = new_findings(tell(plan))
    anyway = {(each.breach, each.subject) for each in tell(plan).findings} if found else set()
    return [each for each in found if (each.breach, each.subject) not in anyway]


def search_planted(name, first_seed, minutes):
    """Return whether the stories find the fault in time."""
    began = time.monotonic()
    for seed in count(first_seed):
        found = caused_by(FAULTS[name], draw(seed))
        seconds = time.monotonic() - began
        if seconds > 60 * minutes:
            break
        if found:
            print(f"{name}: found after {seconds:.0f} s, by seed {seed}: {found[0].breach.value}", flush=True)
            return True
    print(f"{name}: FAILED, not found by the seeds {first_seed} to {seed}", flush=True)
    return False


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=0)
    parser.add_argument("--minutes", type=float, default=10.0, help="0 plays one seed, and prints its story")
    parser.add_argument("--planted", nargs="*", choices=FAULTS, metavar="FAULT", help="search for these, or for all")
    options = parser.parse_args()
    logging.disable(logging.ERROR)
    if options.planted is None:
        sys.exit(not search(options.seed, options.minutes))
    results = [search_planted(name, options.seed, options.minutes) for name in options.planted or FAULTS]
    sys.exit(not all(results))


if __name__ == "__main__":
    main()
