"""The inhibit rules do what the 60 rules of release 0.7.0 did."""

from itertools import product
from pathlib import Path
from types import SimpleNamespace

import pytest
import yaml

from alert_rules.alerts import INHIBITING, SPECS
from alert_rules.notifications.fragment import fragment
from compose.serve.alertmanager.inhibitors import Inhibitors
from compose.settings.file import parse_settings
from tests.harness.alertmanager_model.routes import all_hold, conditions_of

RELEASED = Path(__file__).parent / "67a2f9de/written/alertmanager.yml"
OWN_LABEL = {"alert_source": "outrider"}
HERE = {"cluster": "demo", "region": "eu"}
SUBJECT = dict.fromkeys(("instance", "datacenter", "client", "namespace", "exported_job", "task_group"), "same")
PLACES = [HERE, HERE | SUBJECT, *(HERE | SUBJECT | {name: "other"} for name in HERE | SUBJECT)]


def inhibitors_of(labels):
    """Return the inhibitors that `serve` posts for its alert with *labels*."""
    others = SimpleNamespace(fallbacks_of=lambda _: [])
    posting = SimpleNamespace(firing_labels=lambda _: [labels], others=others)
    return [dict(inhibitor) for inhibitor in Inhibitors().lacking(posting, 0.0)]


def all_forms(own):
    """Yield each alert as `serve` or a plain rule sends it, its inhibitor, its fall-back, and the operator's namesake."""
    for spec, place in product(SPECS, PLACES):
        labels = {"alertname": spec.alert, **place, **own}
        yield labels
        if spec.alert in INHIBITING:
            yield from inhibitors_of(labels)
        if spec.fallback:
            yield labels | {"decided_by": "prometheus"}
        if own:
            yield {"alertname": spec.alert, **place}


def behaviour(rules, alerts):
    """Return each inhibited alert with a set of sources that inhibits it. Of each set, Alertmanager 0.33 remembers one."""
    found = set()
    for rule in rules:
        sources, targets = (
            {number for number, labels in enumerate(alerts) if all_hold(conditions_of(rule, side), labels)}
            for side in ("source_", "target_")
        )
        assert sources.isdisjoint(targets), "Alertmanager treats an alert on both sides differently"
        for target in targets:
            same = (
                each for each in sources if all(alerts[each].get(n) == alerts[target].get(n) for n in rule["equal"])
            )
            if rivals := frozenset(same):
                found.add((target, rivals))
    return found


@pytest.mark.parametrize("own", [{}, OWN_LABEL], ids=["by name", "with alert_source"])
def test_each_alert_is_inhibited_by_the_same_sources(own):
    """The inhibitors are those of this `serve`, so it also inhibits in an Alertmanager that has the released rules."""
    released = yaml.safe_load(RELEASED.read_text())["inhibit_rules"]
    for rule, side in product(released, ("source_matchers", "target_matchers")):
        rule[side] += [f'{name}="{value}"' for name, value in own.items()]
    settings = parse_settings(f"cluster: demo\nservers: [{{name: s, address: 's:1'}}]\nalert_labels: {own}\n")
    alerts = list(all_forms(own))

    expected = behaviour(released, alerts)

    assert len(expected) > 1000
    assert expected == behaviour(fragment(settings.rules, {})["inhibit_rules"], alerts)
