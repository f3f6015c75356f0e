"""What `outrider configure` says: what changed in the file, what to know of the cluster, and what to do next; pure."""

import difflib
from collections.abc import Iterator, Mapping
from pathlib import Path

from compose.configure.found import Found
from compose.configure.renewal import Renewal, without_fingerprints
from compose.configure.text import LONGEST_INTERVAL_SECONDS
from telemetry.scrape.duration import format_duration

OLDEST_NOMAD = (1, 3)
"""The oldest on which the alerts were tried."""


def changes(file: Path, old: str, new: Renewal) -> Iterator[str]:
    """Yield the lines of *file* that changed, and what was found in place of what somebody edited."""
    if not old.strip():
        yield f"wrote {file}"
        return
    before, after = (without_fingerprints(text).strip().splitlines() for text in (old, new.text))
    lines = list(difflib.unified_diff(before, after, lineterm="", n=0))[2:]
    yield f"changed {file}:" if lines else f"{file} is up to date"
    yield from (f"  {line}" for line in lines if not line.startswith("@@"))
    for key, text in new.kept.items():
        yield f"kept your `{key}`; what was found now is"
        yield from (f"  {line}" for line in text.splitlines() if not line.startswith("#"))


def notes(found: Found) -> Iterator[str]:
    """Yield what would keep alerts from working, as far as it is known by now."""
    version = found.cluster.version
    numbers = tuple(int(part) for part in version.split(".")[:2] if part.isdecimal())
    if numbers < OLDEST_NOMAD:
        oldest = ".".join(map(str, OLDEST_NOMAD))
        yield f"note: this is Nomad {version}, and the alerts were tried on {oldest} and later; upgrade it"
    for server in found.cluster.servers:
        if server.problem:
            yield f"note: server {server.name}: {server.problem}"
    yield from _about_prometheus(found)
    if found.alertmanager is None or not found.alertmanager.notified:
        yield "note: nobody is notified yet; choose a receiver in the file, or name your Alertmanager with --alertmanager"


def token_notes(files: Mapping[str, str]) -> Iterator[str]:
    """Yield a note for each of Prometheus's token *files* that has a problem."""
    for path, problem in files.items():
        if problem:
            yield f"note: Prometheus cannot use {path}: {problem}; save only the token in it, as UTF-8 without a byte order mark"


def _about_prometheus(found: Found) -> Iterator[str]:
    prometheus = found.prometheus
    if prometheus is None or prometheus.scraping is None:
        return
    scraping = prometheus.scraping
    jobs = ", ".join(scraping.jobs)
    for server in found.cluster.servers:
        if server.address not in scraping.names:
            yield f"note: server {server.name} is no target of {prometheus.url}; add {server.address} to its job {jobs}"
    if scraping.interval_seconds > LONGEST_INTERVAL_SECONDS:
        most = format_duration(LONGEST_INTERVAL_SECONDS)
        yield (
            f"note: {prometheus.url} scrapes Nomad every {format_duration(scraping.interval_seconds)}; set "
            f"`scrape_interval: {most}` or less in its job {jobs}"
        )
    for name in prometheus.unscraped:
        yield f"note: {prometheus.url} does not scrape {name.capitalize()}; generated/fragments/scrape_configs.yml has a job"


def next_steps(found: Found, file: Path) -> Iterator[str]:
    """Yield the commands that lead from the file to alerts."""
    has_own = found.alertmanager is not None and bool(found.alertmanager.receivers)
    merge = " --merge-alertmanager YOUR_alertmanager.yml" if has_own else ""
    yield "next:"
    yield f"  outrider build -f {file} -o generated{merge}"
    yield f"  outrider serve -f {file}     # beside Prometheus, for as long as it runs"
    yield '  load what was generated, as the README says under "On a real Nomad"'
    yield f"  outrider check -f {file}"
