"""Alerts are held and kept, and a cause outlasts its consequences."""

from collections import defaultdict
from functools import cache

import pytest

from alert_rules.alerts import SPECS
from telemetry.alerting.alerts import OUTAGE
from tests.alert_rules.asking import ask
from tests.alert_rules.timeline import settings
from tests.alert_rules.trial import rules_of
from tests.alert_rules.yields import held_trial
from tests.tools import find_or_explain

PROMTOOLS, ABSENT = find_or_explain("promtool")
TRIALS = (held_trial(),)
ROWS = [(cause, spec.alert) for spec in SPECS for cause in spec.silenced_by]
NAMES = sorted({(stand.alert, stand.name) for trial in TRIALS for stand in trial.stands if stand.firing})


@cache
def problems(promtool):
    """Return what is wrong at each stand, by alert and name."""
    found = defaultdict(list)
    for trial in TRIALS:
        files = [{"groups": [{"name": "rules", "rules": list(trial.graph.documents)}]}]
        answers = ask(promtool, files, trial.series, trial.step, trial.questions({}))
        for stand, problem in trial.problems(answers):
            found[stand.alert, stand.name].append(problem)
    return found


@pytest.mark.slow
@pytest.mark.skipif(not PROMTOOLS, reason=ABSENT)
@pytest.mark.timeout(600)
@pytest.mark.parametrize("promtool", PROMTOOLS[-1:], ids=str)  # the oldest has the faults of test_rules_on_promtool
@pytest.mark.parametrize("name", NAMES, ids=" ".join)
def test_an_alert_is_held_and_kept(promtool, name):
    """To the evaluation."""
    assert [] == problems(promtool)[name]


def test_a_cause_is_kept_for_as_long_as_its_consequences():
    """Or Alertmanager would notify them. An alert that must outlast a worse fault is kept for longer than most causes."""
    kept = {rule.alert: rule.keep_firing_seconds for rule in rules_of(settings()).alerts}
    waits = {spec.alert: spec.hidden_by.seconds if spec.hidden_by else 0 for spec in SPECS}
    rows = [(cause, alert) for cause, alert in ROWS if cause not in (*OUTAGE, "NomadKeyringBroken")]
    rows = [(cause, alert) for cause, alert in rows if waits[cause] >= waits[alert]]

    assert [] == [(cause, alert) for cause, alert in rows if kept[cause] < max(kept[alert], 20)]
