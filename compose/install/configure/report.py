"""The output of `outrider configure`: changes to the file, notes about the cluster, and next steps; pure."""

import difflib
import shlex
from collections.abc import Iterator, Mapping
from pathlib import Path

from alert_rules.choices.backend import RESEND_ADVICE, Kind
from compose.install.configure.found import Found
from compose.install.configure.renewal import Renewal, without_fingerprints
from compose.install.configure.text import LONGEST_INTERVAL_SECONDS, TOKEN_FILE
from compose.settings.file import Settings
from telemetry.scrape.description import DiscoveryMode
from telemetry.scrape.duration import format_duration

OLDEST_NOMAD = (1, 3)
"""The oldest Nomad version that the alerts were tested on."""


def changes(file: Path, old: str, new: Renewal) -> Iterator[str]:
    """Yield the diff of *file*, and the detected values that were not written because of the user's edits."""
    if not old.strip():
        yield f"wrote {file}"
        return
    before, after = (without_fingerprints(text).strip().splitlines() for text in (old, new.text))
    lines = list(difflib.unified_diff(before, after, lineterm="", n=0))[2:]
    yield f"changed {file}:" if lines else f"{file} is up to date"
    yield from (f"  {line}" for line in lines if not line.startswith("@@"))
    for key, text in new.kept.items():
        yield f"kept your edit of `{key}`; Outrider detected this value:"
        yield from (f"  {line}" for line in text.splitlines() if not line.startswith("#"))


def notes(found: Found, *, has_receivers: bool = False) -> Iterator[str]:
    """Yield the problems that would keep alerts from working. *has_receivers* is true if the file lists receivers."""
    version = found.cluster.version
    numbers = tuple(int(part) for part in version.split(".")[:2] if part.isdecimal())
    if numbers < OLDEST_NOMAD and not found.cluster.is_outrider:
        oldest = ".".join(map(str, OLDEST_NOMAD))
        yield (
            f"note: the cluster runs Nomad {version}, but Outrider's alerts were tested only on {oldest} and later;"
            " upgrade Nomad"
        )
    for region in found.cluster.denied:
        yield (
            f"note: the region {region} is not monitored, because it refused your ACL token. To add the region, run"
            " `outrider configure` again with a global token"
        )
    for server in found.cluster.servers:
        if server.problem:
            yield f"note: server {server.name}: {server.problem}"
    yield from _about_prometheus(found)
    for error in found.delivery.errors:
        yield f"note: `outrider serve` must reach every Alertmanager of Prometheus, but this host cannot: {error}"
    if (sending := found.prometheus and found.prometheus.sending) and any(sending.relabellings):
        yield (
            "note: the alerts of `outrider serve` do not pass Prometheus's `alert_relabel_configs`. `outrider check`"
            " prints any difference"
        )
    if found.others and found.alertmanager and not found.alertmanager.follows_routes:
        yield f"note: {', '.join(found.alertmanager.notified)} is notified for every cluster, as chosen with --receiver"
    if has_receivers or (found.alertmanager and found.alertmanager.notified):
        return
    if found.alertmanager and found.alertmanager.receivers:
        yield (
            "note: nobody is notified yet; use --receiver to choose one of these receivers: "
            f"{', '.join(found.alertmanager.receivers)}"
        )
    else:
        yield (
            "note: nobody is notified yet; add a receiver to the settings file, or give the URL of your Alertmanager "
            "with --alertmanager"
        )


def addition_notes(found: Found, before: Settings, after: Settings) -> Iterator[str]:
    """Yield what the operator must know when the file gets another cluster."""
    if len(after.description.clusters) == len(before.description.clusters):
        return
    yield (
        "note: if systemd runs `outrider serve`, run `outrider build`, install the new unit, and restart it. The unit"
        " names the token and TLS files of each cluster"
    )
    for name, regions in found.others.items():
        token_file = before.token_file_of(regions[0])
        if before.description.has_separate_credentials or (token_file and token_file != TOKEN_FILE):
            continue
        yield (
            "note: with several clusters, `outrider serve` ignores NOMAD_TOKEN and --token-file. If cluster"
            f" {name} has ACLs, its token must be in {token_file or 'the `token_file` of its entry'}"
        )
    is_scraped = found.prometheus is not None and found.prometheus.scraping is not None
    if after.description.discovery is DiscoveryMode.STATIC and not is_scraped:
        yield f"note: `discovery` is static, so list the clients of cluster {found.name}, or set `discovery: http`"


def token_notes(files: Mapping[str, str]) -> Iterator[str]:
    """Yield a note for each of Prometheus's token *files* that has a problem."""
    for path, problem in files.items():
        if problem:
            yield (
                f"note: Prometheus cannot use the token file {path}: {problem}; the file must contain only the token,"
                " in UTF-8 without a byte order mark"
            )


def _about_prometheus(found: Found) -> Iterator[str]:
    prometheus = found.prometheus
    if prometheus is None or prometheus.scraping is None:
        return
    scraping = prometheus.scraping
    jobs = ", ".join(scraping.jobs)
    for server in found.cluster.servers:
        if server.address not in scraping.names:
            yield (
                f"note: Prometheus at {prometheus.url} does not scrape the server {server.name}; add {server.address}"
                f" to the scrape job {jobs}"
            )
    if scraping.interval_seconds > LONGEST_INTERVAL_SECONDS:
        most = format_duration(LONGEST_INTERVAL_SECONDS)
        yield (
            f"note: Prometheus at {prometheus.url} scrapes Nomad every {format_duration(scraping.interval_seconds)};"
            f" set `scrape_interval: {most}` or less in the scrape job {jobs}"
        )
    if not scraping.interval_seconds:
        yield (
            f"note: Outrider cannot detect the scrape interval yet, because the scrape job {jobs} has too few samples;"
            " run this command again in two minutes"
        )
    adds = (
        "`outrider build --merge-prometheus` adds"
        if prometheus.takes_merged_file
        else "generated/fragments/scrape_configs.yml contains"
    )
    for name in prometheus.unscraped:
        yield f"note: Prometheus at {prometheus.url} does not scrape {name.capitalize()}; {adds} the missing scrape job"


def next_steps(found: Found, file: Path, *, is_deployed: bool = False) -> Iterator[str]:
    """Yield the commands to run next to get working alerts."""
    by_hand = found.prometheus is not None and not found.prometheus.takes_merged_file
    merges = " --merge-prometheus YOUR_prometheus.yml" if found.prometheus and not by_hand else ""
    merges += " --merge-alertmanager YOUR_alertmanager.yml" if found.alertmanager else ""
    named = shlex.quote(str(file))
    if is_deployed and not merges:
        yield from ("next:", f"  outrider deploy -f {named}", f"  outrider check -f {named}")
        return
    if found.cluster.has_acl and not found.token_file:
        yield (
            "note: `outrider serve` needs a token. To create the token, run `outrider configure` again with"
            " --create-token FILE. Creating a token needs a management token"
        )
    if found.prometheus and found.prometheus.backend.get("kind") == Kind.VICTORIAMETRICS.value:
        yield f"note: {RESEND_ADVICE}"
    yield "next:"
    # NOMAD_TOKEN holds the management token that created the read-only one, and would override it.
    yield f"  {'env -u NOMAD_TOKEN ' if found.token_file else ''}outrider serve -f {named}     # keep this running next to Prometheus"
    yield f"  outrider build -f {named}{merges}{' --apply' if merges else ''}"
    if by_hand:
        yield "  # load generated/rules/nomad.yml into your ruler"
        yield "  # add any missing jobs from generated/fragments/scrape_configs.yml to your scraper"
    yield f"  outrider check -f {named}"
