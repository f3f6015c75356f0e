"""Inhibit rules. Source: inhibit/inhibit.go."""

from functools import cache

from tests.harness.alertmanager_model.routes import all_hold, conditions_of

COLLECTION_SECONDS = 900.0


class _Rule:
    def __init__(self, section, version):
        self.source = conditions_of(section, "source_")
        self.target = conditions_of(section, "target_")
        self._equal = section.get("equal", ())
        self._remembers_one_source = version.remembers_one_source
        # Both are keyed by the values of the `equal` labels.
        self._sources = {}
        self._remembered = {}

    def add_source(self, held):
        values = self._equal_values(held)
        sources = self._sources.setdefault(values, {})
        sources[held.identity] = held
        remembered = sources.get(self._remembered.get(values))
        if remembered is None or remembered.ends_at <= held.ends_at:
            self._remembered[values] = held.identity

    def inhibits(self, held, now):
        """Return whether a source inhibits the target *held*. Alerts that match both sides do not inhibit each other."""
        firing = [source for source in self._candidates(self._equal_values(held)) if source.fires(now)]
        if firing and all_hold(self.source, held.alert.labels):
            return any(not all_hold(self.target, source.alert.labels) for source in firing)
        return bool(firing)

    def collect(self, now):
        """Drop the resolved sources. The remembered source is forgotten with them, even if it fires."""
        for values, sources in list(self._sources.items()):
            firing = {identity: source for identity, source in sources.items() if source.fires(now)}
            if len(firing) < len(sources):
                self._remembered.pop(values, None)
            self._sources[values] = firing

    def _candidates(self, values):
        sources = self._sources.get(values, {})
        if not self._remembers_one_source:
            return sources.values()
        return [sources[self._remembered[values]]] if values in self._remembered else []

    def _equal_values(self, held):
        return tuple(held.alert.labels.get(name, "") for name in self._equal)


class Inhibitor:
    """A silenced or inhibited source still inhibits."""

    def __init__(self, sections, version):
        self._rules = [_Rule(section, version) for section in sections]
        # Matching takes most of the time of a large outage.
        self._rules_with_source = cache(self._match_sources)
        self._rules_with_target = cache(self._match_targets)

    def add(self, held):
        for rule in self._rules_with_source(held.identity):
            rule.add_source(held)

    def inhibits(self, held, now):
        return any(rule.inhibits(held, now) for rule in self._rules_with_target(held.identity))

    def collect(self, now):
        for rule in self._rules:
            rule.collect(now)

    def _match_sources(self, identity):
        labels = dict(identity)
        return [rule for rule in self._rules if all_hold(rule.source, labels)]

    def _match_targets(self, identity):
        labels = dict(identity)
        return [rule for rule in self._rules if all_hold(rule.target, labels)]
