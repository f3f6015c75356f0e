"""Loads a merge into the running programs, and verifies that it works there."""

from collections.abc import Callable, Iterator
from dataclasses import replace

from alert_rules.alertmanager.fragment import prefix_of
from alert_rules.queries.promql import canonical
from compose.install.builder.apply import SCRAPED_SECONDS, NotApplied, apply, wait_for_scrapes
from compose.install.builder.handover import Handover
from compose.install.builder.leftovers import end_silences, silence_leftovers
from compose.install.builder.merged import PROMETHEUS, Merged
from compose.settings.file import Settings
from compose.settings.yaml_loader import load_values
from telemetry.apis.prometheus_api import Prometheus
from telemetry.scrape.configuration import JOB_SERVERS
from telemetry.shared.address import watcher

_NO_RULES = "groups: []\n"


def urls_of(settings: Settings, program: str) -> list[str]:
    """Return the URLs of all instances of *program*."""
    description = settings.description
    return [
        watcher(each).url
        for each in (description.prometheus_servers if program == PROMETHEUS else description.alertmanagers)
    ]


def load(settings: Settings, merged: Merged, on_wait: Callable[[str], object], *, verifies: bool) -> Iterator[str]:
    """Apply *merged*, and yield a line for each step. Raises NotApplied, NotWritten, and the APIs' errors."""
    urls, login = urls_of(settings, merged.program), settings.login.credentials()
    if merged.program != PROMETHEUS:
        with silence_leftovers(settings, merged, urls, on_wait):
            yield from apply(merged, urls, on_wait)
        end_silences(settings, merged, urls)
        return
    original, rules = merged.original or b"", merged.theirs.parent / merged.sign
    has_rules = merged.sign.encode() in original and rules.exists() and rules.read_bytes() != _NO_RULES.encode()
    if verifies and not has_rules:
        # Load the targets before the rules: if the servers cannot be scraped, the rules would page for a healthy
        # cluster.
        yield from apply(replace(merged, beside={**merged.beside, merged.sign: _NO_RULES}), urls, on_wait, login)
        merged = replace(merged, original=merged.text.encode())
        try:
            yield from _scraped(settings, merged, urls)
        except NotApplied:
            list(apply(replace(merged, text=original.decode(), beside={}, sign=""), urls, on_wait, login))
            raise
        list(apply(merged, urls, on_wait, login))
    else:
        handover = Handover(merged.sign, on_wait)
        try:
            handover.begin(settings, merged.beside[merged.sign])
            yield from apply(merged, urls, on_wait, login)
        finally:
            handover.finish(settings)
        yield from _scraped(settings, merged, urls) if verifies else ()
    yield from (_rules_loaded(Prometheus(url, credentials=login), merged) for url in urls if verifies)


def _scraped(settings: Settings, merged: Merged, urls: list[str]) -> Iterator[str]:
    prefix, seconds = prefix_of(settings.rules), SCRAPED_SECONDS + settings.description.scrape_interval_seconds
    for url in urls:
        targets = wait_for_scrapes(url, prefix, merged, settings.login.credentials(), seconds)
        down = [each for each in targets if each["health"] != "up"]
        for each in down:
            yield f"WARNING: Prometheus cannot scrape {each['scrapeUrl']}: {each['lastError'] or 'not tried yet'}"
        servers = [each for each in targets if each["scrapePool"].startswith(prefix + JOB_SERVERS)]
        if prefix + JOB_SERVERS in merged.text and all(each in down for each in servers):
            raise NotApplied(
                f"Prometheus at {url} scrapes no Nomad server, which the rules take for an outage. Check the"
                " addresses, and that Prometheus can read the files under `scrape` in outrider.yaml. If the cluster is"
                " really down, add --no-verify"
            )
        yield f"verified: Prometheus at {url} scrapes {len(targets) - len(down)} of Outrider's {len(targets)} targets"


def _rules_loaded(prometheus: Prometheus, merged: Merged) -> str:
    written = [rule["expr"] for group in load_values(merged.beside[merged.sign])["groups"] for rule in group["rules"]]
    groups = [group for group in prometheus.read("rules")["groups"] if group["file"].endswith(merged.sign)]
    loaded = {canonical(rule["query"]) for group in groups for rule in group["rules"]}
    if missing := sum(canonical(str(expr)) not in loaded for expr in written):
        folder = merged.theirs.absolute().parent / merged.sign.partition("/")[0]
        raise NotApplied(
            f"Prometheus at {prometheus.shown} has not loaded {missing} of the {len(written)} rules. Mount or copy"
            f" {folder} beside the file in its --config.file flag, and let its user read that folder"
        )
    return f"verified: Prometheus at {prometheus.shown} has all {len(written)} rules"
