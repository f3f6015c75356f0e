"""Asks every query of the dashboards as Grafana would: `python -m tests.dashboards.live`.

A cluster of ours lives through a script (`lived.py`), and its Prometheus is asked afterwards about every part of that
life; so it does not matter how long the asking takes.

The exit code is 1 when a query is an error; when one that the catalogue says is always there has no answer; and
when any has none, or nothing but 0, that `NOT_LIVED` does not name.
"""

import contextlib
import sys
import threading
import time
from collections.abc import Iterator, Mapping, Sequence

from dashboards.render import DASHBOARDS
from tests.dashboards.asking import RANGE_SECONDS, Asked, Asker, report
from tests.dashboards.lived import SCRAPE_SECONDS, lived, lived_with_tls

LOOK_EVERY_SECONDS = float(RANGE_SECONDS)
"""How far apart the moments are at which the queries of our own cluster are asked for: ranges follow each other."""
ASKING_SECONDS_MAX = 900.0
"""The time limit for the queries about one life."""

NOT_LIVED: Mapping[str, str] = {
    "nomad_nomad_broker__failed_ready": "a leader puts off within a second what is given up",
    'triggered_by="failed-follow-up"': "it comes one to ten minutes after the failure, and a new leader is elected before",
    "outrider:raft_lag_entries": "a server catches up in milliseconds; a scrape that meets one behind is luck",
    "outrider:plan_queue": "a leader applies a plan in milliseconds; a scrape that meets one that waits is luck",
    "nomad_nomad_blocked_evals_total_escaped": "an agent of ours tries all that is blocked at each change, and counts none",
    "nomad_nomad_blocked_evals_total_quota_limit": "quotas are of Nomad Enterprise",
    "nomad_client_allocations_blocked": "a client of ours starts an allocation without waiting for an older one",
    "nomad_client_allocations_pending": "a task starts in milliseconds; a scrape that meets one that waits is luck",
    "nomad_client_allocations_migrating": "a client of ours moves no disks",
    "outrider_job_": "these need faults of jobs that this life lacks; `make dashboards-grafana` has a recording of some",
    "outrider:group_oom_kills": "the rule records nothing in a region with `serve`",
    "unless nomad_client_allocs_memory_rss": "a client of ours reports the RSS of every task",
    "outrider-job: Alerts": "the job that is asked about may have no alert",
    ": Critical alerts: ": "nothing may page in this life; `test_first_screens.py` has every page",
    ": Leader: -": "the life may have a leader whenever it is asked; `test_first_screens.py` has these tiles",
    "group(absent(": "this tile is for a Prometheus without the region",
    ": Servers alive: 0 *": "its value is 0, and the life loses no quorum",
    ": Clients alive: 0 *": "its value is 0",
    '"id", "$1"': "`serve` knows the name of each ID",
    "9 * group by (alertname)": "these bars need a page, too",
    "outrider_jobs_skipped": "no job is past a limit",
    "outrider_exporter_source_denied": "the cluster has no ACLs",
    "outrider_credential_expiration_seconds": "the exporter has no token or client certificate",
}
"""Queries that may have no answer, or none but 0, in a life of our cluster, by a part of their place; and why."""


def main() -> int:
    """Run the cluster, ask every query, and return the exit code."""
    bad = live()
    print("\n".join(bad) if bad else "all are valid and answered")
    return int(bool(bad))


def live() -> list[str]:
    """Ask about a life of our own cluster, print what came, and return what is wrong."""
    asker = Asker("", SCRAPE_SECONDS)
    late: list[str] = []
    for life in (lived(), lived_with_tls(threading.Event().wait)):
        with life as (address, began, ended):
            print(f"asking about {ended - began:.0f} s", flush=True)
            asker.url = address
            late += _ask(asker, "local", ("global",), moments(began, ended))
    print("\n".join(("our own cluster:", *report(asker.found))))
    return [*late, *wrong(asker.found), *unlived(asker.found, NOT_LIVED)]


def moments(began: float, ended: float) -> tuple[float, ...]:
    """Return the moments of a life up to which queries are asked for, the last its end: nothing of it is left out."""
    whole = int((ended - began) // LOOK_EVERY_SECONDS)
    return (*(began + LOOK_EVERY_SECONDS * number for number in range(1, whole + 1)), ended)


def _ask(asker: Asker, cluster: str, regions: Sequence[str], times: Sequence[float]) -> list[str]:
    """Ask every dashboard at all *times* for all *regions*; return what was not asked for in time."""
    deadline = time.monotonic() + ASKING_SECONDS_MAX
    wanted = [(at, region, dashboard) for at in times for region in regions for dashboard in DASHBOARDS]
    with contextlib.closing(asker):
        for place, (at, region, dashboard) in enumerate(wanted):
            if time.monotonic() > deadline:
                return [
                    f"not asked: {len(wanted) - place} of {len(wanted)} rounds, for {ASKING_SECONDS_MAX:.0f} s were over"
                ]
            asker.ask(dashboard, cluster, region, at)
    return []


def wrong(found: Mapping[str, Asked]) -> Iterator[str]:
    """Yield the queries that were refused, and those without an answer that are always to have one."""
    for each in found.values():
        if each.errors:
            yield f"refused: {each.place}"
        elif each.is_sure and not each.values:
            yield f"not answered: {each.place}"


def unlived(found: Mapping[str, Asked], excused: Mapping[str, str]) -> Iterator[str]:
    """Yield the queries that said nothing or 0 throughout and are not *excused*, and the excuses that are of no query.

    Those that are always to have an answer and have none are `wrong` already.
    """
    for each in found.values():
        is_told = each.moving or each.errors or (each.is_sure and not each.values)
        if not is_told and not any(part in each.place for part in excused):
            yield f"{'only 0' if each.values else 'not answered'}: {each.place}"
    for part in excused:
        if not any(part in each.place for each in found.values()):
            yield f"NOT_LIVED names {part!r}, of which there is no query"


if __name__ == "__main__":
    sys.exit(main())
