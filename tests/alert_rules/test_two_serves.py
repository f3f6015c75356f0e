"""Every rule that reads a series of `serve` gives the same result if two processes export that series."""

from functools import cache

import pytest

from alert_rules.queries.parsing import parse
from alert_rules.queries.series import KNOWN
from alert_rules.queries.tree import Matcher, selectors
from telemetry.catalogue.metric import Role
from tests.alert_rules.collection import answers_of, case_trials
from tests.alert_rules.mutation_graph import name_of
from tests.alert_rules.trial import case_settings, documents_of, rule_graph
from tests.tools import find_or_explain

PROMTOOLS, ABSENT = find_or_explain("promtool")
SECOND = "second-"


def labels_of(selector):
    return {matcher.label: matcher.value for matcher in selector.matchers}


def is_of_serve(selector):
    if role := labels_of(selector).get("role"):
        return role == "exporter"
    entry = KNOWN.find(selector.name)
    return selector.name.startswith("outrider_") and entry is not None and Role.EXPORTER in entry.metric.exporter


@cache
def series_of_serve(number):
    return [text for text in case_trials()[number].series if is_of_serve(parse(text))]


def of_second_process(text):
    selector = parse(text)
    labels = labels_of(selector)
    labels["instance"] = SECOND + labels.get("instance", "")
    return f"{selector.name}{{{','.join(str(Matcher(name, '=', value)) for name, value in labels.items())}}}"


def without_second_process(answers):
    kept = ([each for each in answer if not each.labels.get("instance", "").startswith(SECOND)] for answer in answers)
    return [sorted((sorted(sample.labels.items()), sample.value) for sample in answer) for answer in kept]


WITH_SERVE = [number for number in range(len(case_trials())) if series_of_serve(number)]


@pytest.mark.slow
@pytest.mark.skipif(not PROMTOOLS, reason=ABSENT)
@pytest.mark.parametrize("number", WITH_SERVE, ids=lambda number: case_trials()[number].name)
def test_a_second_serve_changes_no_result(number):
    trial = case_trials()[number]
    copies = {of_second_process(text): trial.series[text] for text in series_of_serve(number)}

    with_one = answers_of(PROMTOOLS[-1], trial, trial.series)
    with_two = answers_of(PROMTOOLS[-1], trial, trial.series | copies)

    assert without_second_process(with_one) == without_second_process(with_two)


@pytest.mark.slow
def test_each_series_of_serve_that_a_rule_reads_is_in_a_case_of_that_rule():
    tried = set()
    for number in WITH_SERVE:
        trial = case_trials()[number]
        rules = rule_graph(case_settings(), trial.given).ancestors(trial.subjects) - trial.given
        tried.update((rule, parse(text).name) for rule in rules for text in series_of_serve(number))

    read = {
        (name_of(rule), selector.name)
        for rule in documents_of(case_settings())
        for selector in selectors(parse(rule["expr"]))
        if is_of_serve(selector)
    }

    assert set() == read - tried
