"""Lets the operator's routes choose the receivers for each cluster, region and severity; pure.

Our routes come first and do not set `continue`, so a route such as "staging goes to the chat" never sees our alerts.
The merge applies such routes to the `existing` receivers. A receiver stays as outrider.yaml lists it if the routes
treat it alike everywhere, or if it has `clusters` or `teams`.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from alert_rules.choices.receivers import Existing
from alert_rules.choices.settings import NOBODY, NOTIFYING, ExpectedRegion, Receiver, RuleSettings, Severity
from alert_rules.notifications.fragment import prefix_of, routed_clusters
from alert_rules.notifications.routes import equal_labels, label, place_labels
from alert_rules.queries.matchers import equal, one_of
from compose.alertmanager_api.notified import Routing
from compose.alertmanager_api.recipients import Recipients, probe
from compose.settings.file import Settings
from telemetry.scrape.lookup import escape_regex


@dataclass(frozen=True, slots=True)
class Scope:
    """A cluster or region: the *matchers* of its alerts, and the settings with its regions and receivers."""

    matchers: list[str]
    rules: RuleSettings


def scopes(settings: Settings, existing: Routing) -> Iterator[Scope]:
    """Yield a scope for each cluster, after those of its regions that notify other receivers.

    *existing* has the operator's routes, and ours from an earlier merge.
    """
    rules = settings.rules
    theirs = existing.without_ours()
    for clusters in _clusters_by_route(rules, existing):
        regions = [each for each in rules.regions if (each.cluster or rules.cluster) in clusters]
        whole = _narrowed(settings, theirs, regions) if regions else rules
        for region in regions:
            own = _narrowed(settings, theirs, [region])
            if own.receivers != whole.receivers:
                yield Scope(_region_matchers(rules, region), own)
        yield Scope(_cluster_matchers(rules, clusters), whole)


def _clusters_by_route(rules: RuleSettings, existing: Routing) -> list[list[str]]:
    """Return the clusters of each route.

    A route's matchers are part of Alertmanager's group key, by which a pager knows its open incidents. So a new cluster
    gets its own route, and clusters that already share a route keep it. Release 0.4.0 wrote one route for all.
    """
    clusters = routed_clusters(rules)
    cluster_label = label(rules, "cluster")
    if not cluster_label:
        return [clusters]
    by_pattern = {escape_regex(name): name for name in clusters}
    for condition in existing.conditions_to(prefix_of(rules) + NOBODY):
        patterns = condition.value.split("|")
        if condition.name == cluster_label and condition.sign == "=~" and by_pattern.keys() >= set(patterns):
            shared = [by_pattern[each] for each in patterns]
            others = [[name] for name in clusters if name not in shared]
            return [shared, *others]
    return [[name] for name in clusters]


def overruled(settings: Settings, theirs: Routing, in_effect: Sequence[Recipients]) -> Iterator[str]:
    """Yield a warning for each region whose pages miss a receiver of routes that tell clusters or regions apart."""
    rules = settings.rules
    if not settings.follow_routes or not theirs.reads(equal_labels(rules)):
        return
    for region, recipients in zip(rules.regions, in_effect, strict=True):
        routed = _routed(settings, theirs, region, Severity.CRITICAL)
        if missed := [name for name in routed if name not in recipients.by_severity[Severity.CRITICAL]]:
            yield (
                f"your routes send critical alerts of {recipients.place} to {', '.join(missed)}, but `receivers` in"
                " outrider.yaml does not. Run `outrider configure`, or correct `receivers`. If this is intended, set"
                " `follow_routes: false`"
            )


def _cluster_matchers(rules: RuleSettings, clusters: Sequence[str]) -> list[str]:
    name = label(rules, "cluster")
    return [one_of(name, clusters)] if name else []


def _region_matchers(rules: RuleSettings, region: ExpectedRegion) -> list[str]:
    labels = place_labels(rules.label_names, region.cluster or rules.cluster, region.name)
    return [equal(name, value) for name, value in labels.items()]


def _narrowed(settings: Settings, theirs: Routing, regions: Sequence[ExpectedRegion]) -> RuleSettings:
    """Return the settings of *regions*, with every receiver that one of them notifies."""
    rules = replace(settings.rules, regions=tuple(regions))
    if not settings.follow_routes or not any(map(followed_name, rules.receivers)):
        return rules
    chosen: dict[Severity, set[str]] = {severity: set() for severity in NOTIFYING}
    for severity, names in chosen.items():
        for region in regions:
            names.update(_chosen(settings, theirs, region, severity))
    return replace(rules, receivers=(*_kept(rules.receivers, chosen), *_added(rules, chosen)))


def _chosen(settings: Settings, theirs: Routing, region: ExpectedRegion, severity: Severity) -> set[str]:
    """Return the operator's receivers for the alerts of *region* that have *severity*."""
    rules = settings.rules
    listed = {followed_name(each) for each in rules.receivers if severity in each.severities} - {""}
    here = set(_routed(settings, theirs, region, severity))
    by_default = set(_routed(settings, theirs, None, severity))
    anywhere = by_default.union(*(_routed(settings, theirs, other, severity) for other in rules.regions))
    only_elsewhere = anywhere - here
    if listed & only_elsewhere:
        return (listed - only_elsewhere) | here
    return listed | (here - by_default)


def _routed(settings: Settings, theirs: Routing, region: ExpectedRegion | None, severity: Severity) -> tuple[str, ...]:
    return theirs.notified(probe(settings.rules, region, severity, settings.description.external_labels))


def followed_name(receiver: Receiver) -> str:
    """Return the operator's name for *receiver* if the operator's routes apply to it; otherwise an empty text."""
    if isinstance(receiver.channel, Existing) and receiver.severities and not (receiver.clusters or receiver.teams):
        return receiver.channel.receiver
    return ""


def _kept(receivers: Sequence[Receiver], chosen: Mapping[Severity, set[str]]) -> Iterator[Receiver]:
    """Yield *receivers* without the severities for which they are not *chosen*."""
    for receiver in receivers:
        name = followed_name(receiver)
        severities = tuple(each for each in receiver.severities if not name or name in chosen[each])
        can_be_muted = receiver.mute_critical or Severity.WARNING in severities
        if severities or receiver.watchdog:
            yield replace(receiver, severities=severities, mute=receiver.mute if can_be_muted else ())


def _added(rules: RuleSettings, chosen: Mapping[Severity, set[str]]) -> Iterator[Receiver]:
    """Yield the *chosen* receivers that outrider.yaml does not list for the clusters of *rules*."""
    listed = set()
    for receiver in rules.receivers:
        is_for_all = not receiver.teams and set(rules.clusters) <= set(receiver.clusters or rules.clusters)
        if is_for_all and isinstance(receiver.channel, Existing):
            listed |= {(receiver.channel.receiver, severity) for severity in receiver.severities}
    for name in sorted({name for names in chosen.values() for name in names}):
        severities = tuple(each for each in NOTIFYING if name in chosen[each] and (name, each) not in listed)
        if severities:
            yield Receiver(name=f"routed to {name}", channel=Existing(receiver=name), severities=severities)
