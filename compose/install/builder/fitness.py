"""Checks whether the rules work correctly with the configured back end and intervals."""

from collections.abc import Iterator

from alert_rules.alerts.monitoring import RULES_FAILING
from alert_rules.choices.backend import FAST_SECONDS, RESEND_ADVICE, SLOWEST_SECONDS, Kind
from alert_rules.choices.settings import RuleSettings
from alert_rules.rule_set import reliable_seconds, rule_set
from compose.settings.file import Settings
from compose.settings.serve import DEFAULT_ADDRESS
from telemetry.scrape.description import DiscoveryMode
from telemetry.scrape.duration import format_duration

_ADD_SERVE = f'add `serve: {{address: "{DEFAULT_ADDRESS}"}}` and run `outrider serve`'
_PAGES = ("NomadQuorumLost", "NomadJobDown")


def refusal(settings: Settings) -> str:
    """Return why the rules would miss outages, with the remedy; empty if they would not."""
    rules = settings.rules
    if not rules.needs_verdicts:
        return ""
    if rules.times.evaluation_interval_seconds > SLOWEST_SECONDS:
        return (
            f"{_interval(rules)}, so the rules would miss outages. Set `evaluation_interval` to"
            f" {format_duration(SLOWEST_SECONDS)} or less. `evaluation_interval` applies only to Outrider's rule"
            " groups, so your other rules are not affected."
        )
    unserved = [region for region in settings.description.regions if not region.has_exporter]
    if not unserved:
        return ""
    region = unserved[0]
    reason, otherwise = _reason(rules)
    return (
        f"{reason}, so Nomad's own metrics are not enough to detect an outage reliably. The rules need `outrider"
        f" serve`, which is not configured for region {region.name} of cluster {region.cluster or rules.cluster}. To"
        f" fix this, {_ADD_SERVE}.{otherwise}"
    )


def discovery_warnings(settings: Settings) -> Iterator[str]:
    """Yield a sentence for each region in which `discovery: dns` has no effect."""
    description = settings.description
    for region in description.regions:
        if description.discovery is DiscoveryMode.DNS and region.lookup is None:
            yield (
                f"`discovery` is dns, but region {region.name} has no `dns` section, so only its listed agents are"
                " scraped. Add that section with the DNS names"
            )


def form_warnings(rules: RuleSettings) -> Iterator[str]:
    """Yield a sentence for each setting that has no effect on this back end, or lets the rules miss outages."""
    if not rules.needs_verdicts and rules.times.evaluation_interval_seconds > FAST_SECONDS:
        yield _slow_evaluations(rules)
    kind, choice = rules.backend.kind, rules.choices.get(RULES_FAILING.alert)
    if kind is not Kind.PROMETHEUS and choice and choice.enabled:
        yield (
            f"`rules.{RULES_FAILING.alert}` has no effect, because that alert reads the metrics of Prometheus. Use the"
            f" alerts that come with {kind.title}."
        )


def form_notes(rules: RuleSettings) -> Iterator[str]:
    """Yield the time to page if the back end or slow intervals change it. For vmalert, also recommend a flag."""
    if not rules.needs_verdicts:
        return
    times = [
        f"{rule.alert} within {reliable_seconds(rule, rules):.0f} s"
        for rule in rule_set(rules).alerts
        if rule.alert in _PAGES
    ]
    promise = f" Time until you are paged: {', '.join(times)}." if times else ""
    yield f"Outrider built the rules for {rules.backend.kind.title}.{promise} For the limits, see docs/operate/back-ends.md."
    if rules.backend.kind is Kind.VICTORIAMETRICS:
        yield RESEND_ADVICE


def _interval(rules: RuleSettings) -> str:
    return f"`evaluation_interval` is {format_duration(rules.times.evaluation_interval_seconds)}"


def _slow_evaluations(rules: RuleSettings) -> str:
    """Describe the effect of slow evaluations with `backend.form: standard`, and both remedies."""
    is_expired = rules.times.evaluation_interval_seconds > SLOWEST_SECONDS
    expired = " Series can expire between two evaluations, so some alerts may never fire." if is_expired else ""
    return (
        f"{_interval(rules)}, so the rules can miss an outage of several minutes, and the promised detection times do"
        f" not hold.{expired} Set `evaluation_interval` to {FAST_SECONDS:g}s or less; it applies only to Outrider's rule"
        f" groups. For an interval up to {format_duration(SLOWEST_SECONDS)}, it is enough to have a section `serve`, run"
        " `outrider serve` and leave `backend.form` unset."
    )


def _reason(rules: RuleSettings) -> tuple[str, str]:
    """Return the setting that requires verdicts from `serve`, and an alternative to `serve` if there is one."""
    backend = rules.backend
    if backend.remote_write:
        return f"{backend.kind.title} receives the metrics by remote write", ""
    if not backend.is_plain_prometheus:
        return f"{backend.kind.title} does not guarantee the order in which rules are evaluated", ""
    faster = f" Alternatively, keep both `scrape_interval` and `evaluation_interval` at {FAST_SECONDS:g}s or less."
    if rules.times.scrape_interval_seconds <= FAST_SECONDS:
        return _interval(rules), faster
    return f"`scrape_interval` is {format_duration(rules.times.scrape_interval_seconds)}", faster
