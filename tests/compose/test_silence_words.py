"""The words for a silence in Alertmanager, and the regions that it affects."""

import json
import random
from dataclasses import replace
from datetime import UTC, datetime

import pytest

from compose.alertmanager_api.api import Matcher, Silence
from compose.alertmanager_api.job_patterns import is_pattern
from compose.alertmanager_api.maintenance import Where, plan_agent, plan_job, plan_region, plan_unlisted
from compose.alertmanager_api.silence_words import CoverageKind, affects, coverage_of
from compose.settings.file import parse_settings

THREE = """\
cluster: demo
servers: [{name: s1, address: "a:1"}, {name: s2, address: "a:2"}, {name: s3, address: "a:3"}]
clients: [{name: c1, address: "a:4"}]
"""
TWO_REGIONS = """\
cluster: demo
regions:
  - {name: eu, servers: [{name: a, address: "a:1"}]}
  - {name: us, servers: [{name: b, address: "b:1"}], clients: [{name: a, address: "b:2"}]}
"""
VARIANTS = (
    "",
    "labels: {cluster: nomad_cluster, region: nomad_region, instance: node}\n",
    "labels: {cluster: null, region: null}\n",
)
SETTINGS = parse_settings(THREE)
PLACE = {"cluster": "demo", "region": "global"}
API = {"namespace": "shop", "exported_job": "api"}
PIECES = (*"ab1-_./|\\()[]{}^$+*?!\"' é", ".*", "[a-c]", "[!x]", " is down, and ", "(?:")


def silence_of(matchers, comment=""):
    now = datetime(2027, 1, 1, tzinfo=UTC)
    return Silence(matchers=tuple(matchers), starts_at=now, ends_at=now, created_by="ann", comment=comment)


def equal(**labels):
    return [Matcher(name, value) for name, value in labels.items()]


def words_of(plan, settings=SETTINGS):
    return [coverage_of(silence_of(matchers), settings).words for _, matchers in plan.silences]


def test_planned_silences_have_plain_words():
    assert words_of(plan_agent(SETTINGS, "c1", Where(), with_risk=False)) == ["client c1"]
    assert words_of(plan_agent(SETTINGS, "s1", Where(), with_risk=True)) == [
        "server s1",
        "the risk to the quorum from server s1",
    ]
    assert words_of(plan_unlisted(SETTINGS, "x:1", Where())) == ["instance x:1"]
    assert words_of(plan_job(SETTINGS, "shop", "api", Where())) == ["job shop/api", "the outages that shop/api causes"]
    assert words_of(plan_job(SETTINGS, "ci", "pr-*", Where())) == ["jobs ci/pr-*", "the outages that ci/pr-* causes"]
    assert words_of(plan_region(SETTINGS, "global")) == ["the warnings of region global"]


def test_the_words_name_the_place_if_it_is_in_doubt():
    two = parse_settings(TWO_REGIONS)
    other = parse_settings(THREE.replace("demo", "prod"))

    assert words_of(plan_agent(two, "a", Where(region="us"), with_risk=False), two) == ["client a in region us"]
    assert words_of(plan_unlisted(two, "x", Where()), two) == ["instance x in every region"]
    assert words_of(plan_region(two, "eu"), two) == ["the warnings of region eu"]
    assert words_of(plan_job(other, "shop", "api", Where()))[0] == "job shop/api of cluster prod"


def planned_silences(chance, variant):
    """Return settings with odd names, and each planned silence with its kind and subject."""
    server = "s" + "".join(chance.choices("ab.-_1", k=4)) + "z"
    settings = parse_settings(THREE.replace("s1", json.dumps(server)) + variant)
    plans = [
        (plan_agent(settings, server, Where(), with_risk=True), (CoverageKind.AGENT, CoverageKind.RISK), (server,)),
        (plan_region(settings, "global"), (CoverageKind.REGION,), ()),
    ]
    for _ in range(30):
        name = "".join(chance.choices(PIECES, k=chance.randint(1, 6)))
        namespace = chance.choice(("default", "a-b", "a.b"))
        job = plan_job(settings, namespace, name, Where())
        plans.append((job, (CoverageKind.JOB, CoverageKind.CAUSED), (namespace, name)))
        plans.append((plan_unlisted(settings, name, Where()), (CoverageKind.AGENT,), (name,)))
    silences = []
    for plan, kinds, subject in plans:
        silences += [(matchers, kind, subject) for (_, matchers), kind in zip(plan.silences, kinds, strict=True)]
    return settings, silences


@pytest.mark.parametrize("variant", VARIANTS)
@pytest.mark.parametrize("seed", range(3))
def test_each_planned_silence_is_read_back(seed, variant):
    chance = random.Random(seed)
    settings, silences = planned_silences(chance, variant)
    for matchers, kind, subject in silences:
        silence = silence_of(chance.sample(matchers, len(matchers)))

        coverage = coverage_of(silence, settings)

        assert (coverage.kind, coverage.subject) == (kind, subject)
        assert coverage.is_pattern == (len(subject) == 2 and is_pattern(subject[1]))
        assert affects(silence, settings, "demo", "global")
        assert affects(silence, settings, "prod", "global") == ("null" in variant)


@pytest.mark.parametrize("variant", VARIANTS)
def test_one_matcher_more_or_fewer_changes_the_words(variant):
    settings, silences = planned_silences(random.Random(0), variant)
    for matchers, *_ in silences[:15]:
        planned = coverage_of(silence_of(matchers), settings)
        edits = [(*matchers, Matcher("team", "a")), (*matchers, Matcher("alertname", "NomadJobDown", is_equal=False))]
        for index, matcher in enumerate(matchers):
            others = (*matchers[:index], *matchers[index + 1 :])
            edits += [others, (*others, replace(matcher, is_equal=not matcher.is_equal))]
        for edited in edits:
            coverage = coverage_of(silence_of(edited), settings)

            assert coverage.words != planned.words
            assert coverage.kind is CoverageKind.OTHER or coverage.words == f"{planned.words} in every region"


@pytest.mark.parametrize(
    ("edit", "kind"),
    [
        (lambda names: [*names[:-8], "NomadOfAnEarlierRelease"], CoverageKind.JOB),
        (lambda names: [name for name in names if name != "NomadJobDown"], CoverageKind.OTHER),
        (lambda names: [*names, "NomadQuorumLost"], CoverageKind.OTHER),
        (lambda names: [*names, "KubePodCrashLooping"], CoverageKind.OTHER),
        (lambda _: ["NomadJobDown", "NomadJobCrashLooping"], CoverageKind.OTHER),
    ],
)
def test_the_list_of_alerts_may_differ_only_as_releases_do(edit, kind):
    [(_, (*others, alerts)), _] = plan_job(SETTINGS, "shop", "api", Where()).silences
    edited = replace(alerts, value="|".join(edit(alerts.value.split("|"))))

    assert coverage_of(silence_of([*others, edited]), SETTINGS).kind is kind


def test_a_star_in_a_silence_of_release_0_6_is_part_of_the_name():
    [(_, (namespace, _, *others)), _] = plan_job(SETTINGS, "ci", "a", Where()).silences

    coverage = coverage_of(silence_of([namespace, Matcher("exported_job", "a*"), *others]), SETTINGS)

    assert (coverage.words, coverage.is_pattern) == ("job ci/a*", False)


@pytest.mark.parametrize(
    ("matchers", "words"),
    [
        (equal(alertname="NomadJobDown", **PLACE, **API), "NomadJobDown of job shop/api"),
        (equal(alertname="NomadJobDown", **API), "NomadJobDown of job shop/api in every cluster"),
        (equal(alertname="NomadJobDown", **PLACE, **API, team="a"), 'NomadJobDown of job shop/api, only with team="a"'),
        (
            equal(alertname="NomadServerDown", **PLACE, instance="s1", severity="warning"),
            "NomadServerDown of server s1",
        ),
        (equal(alertname="NomadQuorumAtRisk", **PLACE), "NomadQuorumAtRisk of region global"),
        (equal(incident="1f"), "incident 1f"),
        (equal(incident="1f", **PLACE, team="a"), 'incident 1f, only with team="a"'),
        (equal(alertname="DiskFull", host="db1"), 'alertname="DiskFull", host="db1"'),
        ([Matcher("host", "a|b|c|d", is_regex=True, is_equal=False)], "host is not one of 4 (a, b, …)"),
    ],
)
def test_words_of_links_and_foreign_silences(matchers, words):
    coverage = coverage_of(silence_of(matchers), SETTINGS)

    assert (coverage.kind, coverage.subject, coverage.words) == (CoverageKind.OTHER, (), words)


@pytest.mark.parametrize(("group", "suffix"), [("api", ""), ("web", " (group web)")])
def test_an_acknowledgement_is_named_by_its_alert(group, suffix):
    matchers = equal(alertname="NomadJobDown", **PLACE, **API, task_group=group, incident="2", team="a", env="x")

    coverage = coverage_of(silence_of(matchers, "Acknowledged by ann"), SETTINGS)

    assert (coverage.kind, coverage.words) == (CoverageKind.OTHER, f"NomadJobDown of job shop/api{suffix}")


@pytest.mark.parametrize(
    ("matchers", "is_affected"),
    [
        (equal(incident="1f"), True),
        (equal(severity="critical"), True),
        (equal(alertname="NomadServerDown", rack="r1"), True),
        ([Matcher("alertname", ".+", is_regex=True)], True),
        ([Matcher("service", "mysql", is_equal=False)], True),
        (equal(alertname="DiskFull", **PLACE), False),
        (equal(alertname="Watchdog"), False),
        (equal(service="mysql"), False),
        ([Matcher("alertname", ".+", is_regex=True), Matcher("service", "mysql")], False),
        (equal(severity="page"), False),
        (equal(alertname="NomadJobDown", region="eu"), False),
        ([Matcher("cluster", "demo", is_equal=False)], False),
    ],
)
def test_only_a_silence_that_can_match_our_alerts_affects_a_region(matchers, is_affected):
    assert affects(silence_of(matchers), SETTINGS, "demo", "global") is is_affected
