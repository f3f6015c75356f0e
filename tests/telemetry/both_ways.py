"""Compares the catalogue with a live cluster of our agents: `python -m tests.telemetry.both_ways`.

The cluster runs the steps of `tests.telemetry.life`. The exit code is 1 if a metric is unknown, missing or differs from
its entry, if it has not appeared by the end of its step, or if its value differs from the API, the system or the script.
"""

import os
import sys
import tempfile
from collections import Counter
from pathlib import Path

from telemetry.catalogue import CATALOGUE, find
from telemetry.catalogue.cardinality import ClusterSize, series
from telemetry.catalogue.comparison import Difference, Problem, find_scraped
from telemetry.shared.scraped import Scrape
from tests.harness.cluster import local_settings, watched
from tests.telemetry.life.checks import Lived
from tests.telemetry.life.judged import judged, unseen_by_step
from tests.telemetry.life.life import Life, Seen
from tests.telemetry.life.seen import ELSEWHERE, STEP_OF
from tests.telemetry.life.steps import STEPS
from tests.telemetry.life.values import CHECKS

SIZE = ClusterSize(
    servers=3,
    clients=2,
    # One is held by the script, and as many more as it takes if real workers are faster.
    jobs=24,
    # After a client's death all that runs is on the other one, the ended ones beside it.
    allocations=40,
    waiting=5,
    # A client that starts, is ready, and is kept from new work.
    node_states=3,
    cores=os.cpu_count() or 1,
    disks=8,
)
"""The cluster of `Life`, as large as it gets."""


def _counts(found: list[Difference]) -> str:
    return ", ".join(f"{sum(each.problem is problem for each in found)} {problem.value}" for problem in Problem)


def _list(found: list[Difference]) -> None:
    for (place, seen), many in sorted(Counter((d.finding.place, d.finding.seen) for d in found).items()):
        print(f"  {place}: {seen} ({many} times)")


def main() -> int:
    """Compare, print, and return the exit code."""
    with tempfile.TemporaryDirectory(prefix="both-ways-") as folder:
        # Elections that nobody asked for disturb what is counted, and take from the script what it holds.
        settings = local_settings(Path(folder), leave_on_interrupt=True, raft_multiplier=5)
        with watched(settings) as cluster:
            life = Life(cluster)
            life.run(STEPS)
            logs = {agent.name: cluster.log(agent.name).read_text("utf-8") for agent in settings.agents}
    print(f"live: {len(life.seen)} scrapes, {sum(len(s.samples) for _, s in life.seen)} samples: {_counts(life.found)}")
    _list(life.found)
    lived = Lived(tuple(life.records), tuple(life.moments), logs)
    # All of them are printed, whatever the first ones say.
    good = [not life.found, _predicted(life.seen), seen_by_their_steps(lived), values_are_right(lived)]
    return 0 if all(good) else 1


def _predicted(seen: Seen) -> bool:
    """Print the metrics that had more series in a scrape than `telemetry.catalogue.cardinality` predicts; say if none."""
    over: dict[str, tuple[int, int]] = {}
    for state, scrape in seen:
        for name, many in series_by_name(scrape).items():
            entry = find(name) or find(f"{name}_count")
            assert entry is not None, "series_by_name counts what the catalogue knows"
            most = series(entry.metric, SIZE, state.roles)
            if most is not None and many > most // max(1, len(entry.metric.expansions)):
                over[name] = (max(many, over.get(name, (0, 0))[0]), most)
    print(f"predicted: {len(over)} metrics had more series than predicted for {SIZE}")
    for name, (many, most) in sorted(over.items()):
        print(f"  {name}: {many}, predicted {most}")
    return not over


def series_by_name(scrape: Scrape) -> Counter[str]:
    """Return how many series each name of the catalogue has in a scrape, a summary with all its lines as one."""
    found = set()
    for sample in scrape.samples:
        entry, names_peer = find_scraped(sample.name)
        if entry is not None and not names_peer:
            labels = {name: value for name, value in sample.labels.items() if name not in {"quantile", "le"}}
            found.add((entry.metric.name.format(entry.expansion), tuple(sorted(labels.items()))))
    return Counter(name for name, _ in found)


def seen_by_their_steps(lived: Lived) -> bool:
    """Print which names were not seen by the end of their step, and say if none."""
    late = unseen_by_step(lived)
    print(
        f"seen: {len(STEP_OF) - len(late)} of {len(STEP_OF)} names by the end of their step, {len(ELSEWHERE)} left out"
    )
    for name, why in sorted(late.items()):
        print(f"  {name}: {why}")
    return not late


def values_are_right(lived: Lived) -> bool:
    """Print which values are wrong, and say if none."""
    wrong, exported = judged(lived), sum(metric.exported for metric in CATALOGUE)
    print(f"values: {len(CHECKS)} of {exported} metrics compared, {len(wrong)} wrong")
    for metric, verdicts in wrong.items():
        print(f"  {metric.name}: {len(verdicts)} wrong; {'; '.join(verdicts[:_VERDICTS_SHOWN])}")
    return not wrong


_VERDICTS_SHOWN = 3


if __name__ == "__main__":
    sys.exit(main())
