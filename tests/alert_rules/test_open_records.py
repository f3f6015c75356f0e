"""The named step on promtool: against the definition of an open record, and while its own series misbehaves."""

from dataclasses import replace
from random import Random

import pytest

from alert_rules.choices.settings import SHIPPED, Choice, Severity
from alert_rules.rule_set import NOMAD_FILE, rule_files
from tests.alert_rules.asking import Question, ask, rules_in
from tests.alert_rules.mutation_graph import name_of
from tests.tools import find_or_explain

PROMTOOLS, ABSENT = find_or_explain("promtool")
pytestmark = [pytest.mark.slow, pytest.mark.skipif(not PROMTOOLS, reason=ABSENT)]
each_promtool = pytest.mark.parametrize("promtool", PROMTOOLS, ids=str)

STEP, ALERT, FIRING = "outrider:open_jobs", "NomadJobDown", 'ALERTS{alertstate="firing"}'
JOB = 'cluster="demo",region="r",exported_job="web",text="Down."'
DEFINITION = """
group by (region, exported_job, incident) (
  last_over_time(outrider_alert[1d])
  unless last_over_time(outrider_alert[1d])
    < on (region) group_left () max by (region) (last_over_time(outrider_alert_judged_seconds[1d] offset 12s))
  or (outrider_alert and idelta(outrider_alert[22s]) > 0)
)"""
"""Which records are open, without any recorded series. It reads every sample of a day."""
SCRAPES, SEEDS = 1_100, range(12)


def rules(*names, settings=SHIPPED, more=()):
    chosen = [rule for rule in rules_in(rule_files(settings)[NOMAD_FILE]) if name_of(rule) in names]
    return [{"groups": [{"name": "g", "rules": [*({**each, "annotations": {}} for each in chosen), *more]}]}]


def history(seed):
    """Return what two processes export about failing jobs, while they die, stall, go blind and lose their state."""
    random, series = Random(seed), {}
    outages = [(random.choice("ab"), random.randrange(SCRAPES), random.choice((1, 9, 200, 900))) for _ in range(5)]
    for process in "ef":
        target, stamps, until = f'cluster="demo",region="r{seed}",alert="{ALERT}",instance="{process}"', {}, 0
        exported, skew = {}, random.randrange(4)
        for scrape in range(SCRAPES):
            if scrape >= until:
                state = random.choice(("judges", "judges", "blind", "dead", "stalls"))
                until = scrape + random.choice((1, 4, 30, 150, 800 if state == "dead" else 60))
            now, before = 100 + scrape * 5 - skew, exported
            if state == "judges":
                stamps |= {at: now for at, (_, start, span) in enumerate(outages) if 0 <= scrape - start < span}
                stamps = {at: stamp for at, stamp in stamps.items() if now - stamp <= 75}
            elif state == "dead":
                stamps = {}
            elif state == "stalls":
                continue
            exported = {f"outrider_alert_judged_seconds{{{target}}}": now} if state == "judges" else {}
            for at, stamp in stamps.items():
                labels = f'exported_job="{outages[at][0]}",incident="{at}",text="By {process * (at % 2)}."'
                exported[f"outrider_alert{{{target},{labels}}}"] = stamp
            for name, value in (dict.fromkeys(before, "stale") | exported).items():
                series.setdefault(name, ["_"] * SCRAPES)[scrape] = str(value)
    return {name: " ".join(values) for name, values in series.items()}


@each_promtool
def test_the_step_agrees_with_the_definition_at_every_evaluation(promtool):
    series = {name: values for seed in SEEDS for name, values in history(seed).items()}
    firing = f"group by (region, exported_job, incident) ({FIRING})"
    compared = {"due": DEFINITION, "missed": f"due unless {firing}", "needless": f"{firing} unless due"}
    files = rules(STEP, ALERT, more=[{"record": name, "expr": expr} for name, expr in compared.items()])

    due, missed, needless = ask(
        promtool, files, series, 5, [Question(f"count_over_time({name}[1d])", SCRAPES * 5) for name in compared]
    )

    assert len(due) > len(SEEDS)
    assert ([], []) == (missed, needless)


@each_promtool
@pytest.mark.parametrize(("written", "alerts"), [("3 8", 1), ("3 8 stale", 1), ("3 8 0", 0), ("3 8 0 stale", 0)])
def test_only_a_zero_resolves(promtool, written, alerts):
    """The step's writes fail on a full disk, and Grafana writes no staleness markers."""
    series = {f'{STEP}{{{JOB},alertname="{ALERT}"}}': written}

    found = ask(promtool, rules(ALERT), series, 60, [Question(FIRING, at) for at in (180, 80_040)])

    assert [alerts, alerts] == [len(each) for each in found]


@each_promtool
def test_new_defaults_replace_the_alert_in_one_evaluation(promtool):
    """`build --apply` looks after three evaluations which labels have ended, to withhold their "resolved"."""
    settings = replace(SHIPPED, choices={ALERT: Choice(severity=Severity.WARNING, labels={"team": "ops"})})
    series = {
        f'{STEP}{{{JOB},alertname="{ALERT}",severity="critical"}}': "3",
        f'outrider_alert{{{JOB},alert="{ALERT}",instance="e"}}': "_ 8",
        f'outrider_alert{{{JOB},alert="{ALERT}",instance="f",team="ops"}}': "_ 8",
    }

    [found] = ask(promtool, rules(STEP, ALERT, settings=settings), series, 5, [Question(FIRING, 5)])

    assert [("warning", "ops")] == [(each.labels["severity"], each.labels["team"]) for each in found]
