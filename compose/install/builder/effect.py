"""Loads a merge into the running programs, and verifies that it works there."""

import shlex
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, nullcontext
from dataclasses import replace
from typing import Any

from alert_rules.notifications.fragment import prefix_of
from alert_rules.queries.dialect import CLUSTER
from alert_rules.queries.promql import canonical
from alert_rules.rule_set import NOMAD_FILE
from compose.alertmanager_api.addresses import alertmanager_urls
from compose.install.builder.apply import (
    SCRAPED_SECONDS,
    NotApplied,
    apply,
    readers,
    wait_for_alertmanagers,
    wait_for_scrapes,
)
from compose.install.builder.handover import Handover
from compose.install.builder.installed import installed
from compose.install.builder.leftovers import end_silences, silence_leftovers
from compose.install.builder.merge_prometheus import folder_of
from compose.install.builder.merged import PROMETHEUS, Merged
from compose.install.builder.scrape_password import (
    MERGED_FILE,
    scrape_password_of,
    serve_connections,
    write_for_prometheus,
)
from compose.install.builder.switch import await_takeover, is_switch
from compose.settings.file import Settings
from compose.settings.topology import read_text
from compose.settings.yaml_loader import load_values
from telemetry.apis.prometheus_api import Prometheus
from telemetry.scrape.configuration import JOB_EXPORTERS, JOB_SERVERS
from telemetry.shared.address import watcher

_NO_RULES = "groups: []\n"


def urls_of(settings: Settings, program: str) -> list[str]:
    """Return the URLs of all instances of *program*."""
    if program == PROMETHEUS:
        return [watcher(each).url for each in settings.description.prometheus_servers]
    return alertmanager_urls(settings)


def load(settings: Settings, merged: Merged, on_wait: Callable[[str], object], *, verifies: bool) -> Iterator[str]:
    """Apply *merged*, and yield a line for each step. Raises NotApplied, NotWritten, and the APIs' errors."""
    urls, login = urls_of(settings, merged.program), settings.login.credentials()
    if merged.program != PROMETHEUS:
        with silence_leftovers(settings, merged, urls, on_wait):
            yield from apply(merged, urls, on_wait, settings.alertmanager_login.credentials())
        end_silences(settings, merged, urls)
        return
    if merged.password_file:
        _give_password(settings, merged, on_wait)
    original, rules = merged.original or b"", merged.theirs.parent / merged.sign
    has_rules = merged.sign.encode() in original and rules.exists() and rules.read_bytes() != _NO_RULES.encode()
    former_rules = [folder_of(prefix) + NOMAD_FILE for prefix in merged.former_prefixes]
    if verifies and not has_rules:
        with _handing_over(settings, merged, former_rules, on_wait) if former_rules else nullcontext():
            yield from _load_targets(settings, merged, _NO_RULES, settings.rules.clusters, on_wait)
            merged = replace(merged, original=merged.text.encode())
            list(apply(merged, urls, on_wait, login))
    else:
        if verifies and is_switch(settings, read_text(rules)):
            await_takeover(settings)
            yield "verified: `outrider serve` sends its alerts to Alertmanager"
        added = _added_clusters(settings, merged)
        if verifies and (added or _connects_differently(settings, merged)):
            yield from _load_targets(settings, merged, read_text(rules), added, on_wait)
            merged = replace(merged, original=merged.text.encode())
        with _handing_over(settings, merged, former_rules, on_wait):
            yield from apply(merged, urls, on_wait, login)
        yield from _scraped(settings, merged, urls) if verifies else ()
    yield from (_rules_loaded(Prometheus(url, credentials=login), merged) for url in urls if verifies)


def _give_password(settings: Settings, merged: Merged, on_wait: Callable[[str], object]) -> None:
    """Write the scrape password. Raises NotApplied, NotWritten."""
    path = merged.theirs.parent / merged.password_file
    try:
        password = scrape_password_of(settings)
    except ValueError as error:
        if path.exists():
            return
        raise NotApplied(f"Prometheus needs a password to scrape `outrider serve`: {error}") from None
    original = merged.original or b""
    if (
        write_for_prometheus(path, password, merged.theirs, readers(merged))
        and merged.password_file.encode() in original
    ):
        # Prometheus 3.5 keeps sending the old password until the configuration of its scrape job changes.
        changed = original.replace(merged.password_file.encode(), f"{merged.password_file}.old".encode())
        _load_text(settings, merged, changed, original, on_wait)
        _load_text(settings, merged, original, changed, on_wait)


def _load_text(
    settings: Settings, merged: Merged, text: bytes, present: bytes, on_wait: Callable[[str], object]
) -> None:
    """Replace the *present* prometheus.yml with *text*, and leave the files beside it alone."""
    alone = replace(merged, text=text.decode(), original=present, beside={}, sign="")
    list(apply(alone, urls_of(settings, PROMETHEUS), on_wait, settings.login.credentials()))


def _connects_differently(settings: Settings, merged: Merged) -> bool:
    prefixes = [prefix_of(settings.rules)]
    return serve_connections(merged.text, prefixes) != serve_connections(read_text(merged.theirs), prefixes)


def _refuse_lockout(merged: Merged, target: Mapping[str, Any]) -> None:
    """Raise NotApplied if the new password file or TLS keeps Prometheus from scraping this *target* of `serve`."""
    error = target["lastError"]
    if MERGED_FILE in error:
        path = merged.theirs.absolute().parent / merged.password_file
        raise NotApplied(
            f"Prometheus cannot read {path}, which it needs to scrape `outrider serve` ({error}). Give that file to"
            f" Prometheus's user, for example with `{shlex.join(['chown', 'prometheus', str(path)])}`"
        )
    if "x509" in error:
        raise NotApplied(
            f"Prometheus does not accept the certificate of `outrider serve` ({error}). Write its CA in"
            " serve.tls.ca_file, and a name that it has in serve.url"
        )


@contextmanager
def _handing_over(
    settings: Settings, merged: Merged, former_rules: Sequence[str], on_wait: Callable[[str], object]
) -> Iterator[None]:
    """Keep the block from resolving open alerts. *former_rules* are the rule files from before a rename."""
    handover = Handover((merged.sign, *former_rules), on_wait)
    try:
        handover.begin(settings, merged.beside[merged.sign])
        yield
    finally:
        handover.finish(settings)


def _added_clusters(settings: Settings, merged: Merged) -> list[str]:
    """Return the clusters that join the installation; none if one also leaves, because the old rules would miss it."""
    watched = {record.cluster for record in installed(merged.theirs, prefix_of(settings.rules))}
    if not watched or not watched <= set(settings.rules.clusters):
        return []
    return [cluster for cluster in settings.rules.clusters if cluster not in watched]


def _load_targets(
    settings: Settings, merged: Merged, rules: str, added: Sequence[str], on_wait: Callable[[str], object]
) -> Iterator[str]:
    """Load *merged* with the present *rules*. Put the old file back unless the *added* clusters are scraped.

    The targets come before the new rules, which would page for a healthy cluster whose servers are not scraped.
    """
    urls = urls_of(settings, PROMETHEUS)
    login = settings.login.credentials()
    yield from apply(replace(merged, beside={**merged.beside, merged.sign: rules}), urls, on_wait, login)
    try:
        yield from _scraped(settings, merged, urls, added)
    except NotApplied as error:
        _load_text(settings, merged, merged.original or b"", merged.text.encode(), on_wait)
        raise NotApplied(f"{error}. Your old {merged.theirs.name} was restored") from None


def _unscraped_cluster(settings: Settings, servers: Sequence[Mapping[str, Any]], clusters: Sequence[str]) -> str:
    """Return the first of *clusters* that has no working target among *servers*; empty if there is none."""
    label = settings.rules.dialect.label(CLUSTER)
    if not label or len(settings.rules.clusters) == 1:
        return ""
    scraped = {server["labels"].get(label) for server in servers if server["health"] == "up"}
    return next((cluster for cluster in clusters if cluster not in scraped), "")


def _scraped(settings: Settings, merged: Merged, urls: list[str], added: Sequence[str] = ()) -> Iterator[str]:
    prefix, seconds = prefix_of(settings.rules), SCRAPED_SECONDS + settings.description.scrape_interval_seconds
    for url in urls:
        targets = wait_for_scrapes(url, prefix, merged, settings.login.credentials(), seconds)
        down = [each for each in targets if each["health"] != "up"]
        for each in down:
            if each["scrapePool"].startswith(prefix + JOB_EXPORTERS):
                _refuse_lockout(merged, each)
            yield f"WARNING: Prometheus cannot scrape {each['scrapeUrl']}: {each['lastError'] or 'not tried yet'}"
        servers = [each for each in targets if each["scrapePool"].startswith(prefix + JOB_SERVERS)]
        missing = _unscraped_cluster(settings, servers, added)
        if prefix + JOB_SERVERS in merged.text and (missing or all(each in down for each in servers)):
            where = f" of cluster {missing}" if missing else ""
            raise NotApplied(
                f"Prometheus at {url} scrapes no Nomad server{where}, which the rules take for an outage. Check the"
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
    wait_for_alertmanagers(prometheus)
    return f"verified: Prometheus at {prometheus.shown} has all {len(written)} rules"
