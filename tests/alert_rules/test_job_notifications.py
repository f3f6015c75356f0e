"""Notifications about jobs: how they are grouped, and their texts as amtool fills them in."""

import html
import re
from dataclasses import replace
from urllib.parse import unquote

import pytest

from alert_rules.choices.settings import Times
from alert_rules.notifications import alertmanager_config
from telemetry.alerting.records import EXPIRED
from tests.alert_rules.receiver_set_ups import NONE, SET_UPS, hook
from tests.alert_rules.test_alertmanager_texts import (  # noqa: F401
    TELEGRAM_CHARACTERS_MAX,
    alert,
    amtool,
    notification,
    text,
)
from tests.drill.randomized.label_reader import alert_in_title
from tests.drill.randomized.record import Message

# ruff: noqa: F811
BODIES = ("text", "slack.text", "markdown", "telegram", "ntfy", "html", "firing")
ODD = 'a "b" <c> & `d` e/f\\ *ü*'


def job(name, group="web", status="firing", cause="Exit code 1.", **labels):
    """Return NomadJobDown for one group."""
    own = {"alertname": "NomadJobDown", "severity": "critical", "instance": "", "namespace": "prod"}
    return alert(
        status=status,
        labels=own | {"exported_job": name, "task_group": group} | labels,
        summary=f"Group {group} of Nomad job {name} is down.",
        description=f"{cause} `nomad job status {name}` shows its allocations.",
    )


def job_routes(settings):
    """Return the routes about jobs below that of the first receiver."""
    return alertmanager_config(settings)["route"]["routes"][1]["routes"][:-3]


def test_operators_get_incidents_and_lists_of_warnings_and_teams_get_each_page():
    """The route of an incident paces its updates."""
    shared, warnings, single = job_routes(replace(NONE, receivers=(hook("ops"),)))
    only_warnings = {"matchers": [*shared["matchers"], 'severity="warning"', 'alertname!="NomadJobDown"']}

    assert ["about", "cluster", "region", "incident"] == shared["group_by"]
    assert "40s" == shared["group_interval"]
    assert ["alertname", "cluster", "region"] == warnings["group_by"]
    assert [*warnings["group_by"], "namespace", "exported_job", "incident", "about"] == single["group_by"]
    assert [shared | only_warnings, single] == job_routes(replace(NONE, receivers=(hook("shop", teams=("shop",)),)))


@pytest.mark.parametrize(
    ("changes", "interval"), [({"times": Times(group_interval_seconds=2)}, "2s"), ({"alertmanagers": 2}, "18s")]
)
def test_the_interval_follows_the_settings(changes, interval):
    """A shorter one is kept, and that of a pair is longer than the second Alertmanager waits."""
    routes = job_routes(replace(NONE, receivers=(hook("ops"),), **changes))

    assert interval == routes[-1]["group_interval"]


def test_mute_times_hold_for_jobs_too():
    """Alertmanager does not pass them down to a route's children."""
    routes = alertmanager_config(SET_UPS["mute"][0])["route"]["routes"][1:]

    for route in routes:
        assert any('exported_job!=""' in each["matchers"] for each in route["routes"])
        assert all(route.get("mute_time_intervals") == each.get("mute_time_intervals") for each in route["routes"])


@pytest.mark.parametrize(
    ("alerts", "title"),
    [
        ([job("shop")], "CRITICAL: NomadJobDown prod/shop"),
        ([job("shop"), job("shop", "db")], "CRITICAL: NomadJobDown prod/shop (2 groups)"),
        ([job("shop"), job("shop", "db", "resolved")], "CRITICAL: NomadJobDown prod/shop"),
        ([job("shop", status="resolved")], "RESOLVED: NomadJobDown prod/shop (group web)"),
        ([job("a"), job("a", namespace="dev"), job("a", "db")], "CRITICAL: NomadJobDown 2 jobs (prod/a, dev/a)"),
        ([job("a", status="resolved"), job("b", severity="warning")], "WARNING: NomadJobDown prod/b"),
    ],
)
def test_the_title_names_the_job_or_counts_the_jobs(text, alerts, title):
    """Only the firing alerts count, as long as there are any."""
    assert f"{title} in demo/global" == text("title", notification(*alerts))


def test_an_alert_about_servers_has_its_own_title(text):
    """The drill still finds the alert's name in it."""
    page = {"alertname": "NomadQuorumLost", "severity": "critical", "instance": ""}
    lost = text("title", notification(alert(labels=page, title="Quorum lost: 2 of 3 servers are down")))
    two = notification(*(alert(number, title=f"Server <s{number}> is down") for number in (1, 2)))

    assert "CRITICAL: Quorum lost: 2 of 3 servers are down (NomadQuorumLost in demo/global)" == lost
    assert "WARNING: Server <s1> is down, and 1 more (NomadServerDown in demo/global)" == text("title", two)
    assert "Server &lt;s1&gt; is down" in text("html", two)
    assert "NomadQuorumLost" == alert_in_title(Message(1, "operators", lost, ""))


@pytest.mark.parametrize(
    "name", ["title", "slack.color", "text", "slack.text", "markdown", "telegram", "html", "resolved"]
)
@pytest.mark.parametrize("is_job", [True, False], ids=["job", "client"])
def test_an_expiry_does_not_read_like_a_recovery(text, name, is_job):
    """The PagerDuty field about a client has only its name and the time."""
    ended = job("shop", status="resolved", cause=EXPIRED) if is_job else alert(status="resolved", description=EXPIRED)
    said = {"title": "EXPIRED: ", "slack.color": "#57606a", "resolved": "Expired" if is_job else "until"}

    filled = text(name, notification(ended))

    assert said.get(name, "This is no recovery.") in filled
    assert not re.search("RESOLVED|Resolved|#1a7f37", filled)


def test_an_expiry_beside_a_firing_alert_says_so(text):
    groups = notification(job("shop"), job("shop", "db", "resolved", cause=EXPIRED))
    clients = notification(
        alert(labels={"instance": "a"}), alert(status="resolved", labels={"instance": "b"}, description=EXPIRED)
    )

    assert "Over: group db (expired, not recovered)" in text("text", groups)
    assert "Over: b (expired, not recovered)" in text("text", clients)


@pytest.mark.parametrize(
    ("status", "words"), [("firing", ["danger", "critical", "P1"]), ("resolved", ["warning", "warning", "P3"])]
)
def test_the_highest_firing_severity_decides(text, status, words):
    """It does so wherever it stands among the alerts."""
    data = notification(job("a", severity="warning"), job("b", status=status), job("c", severity="warning"))

    assert words == [text(name, data) for name in ("slack.color", "pagerduty.severity", "opsgenie.priority")]


@pytest.mark.parametrize("name", BODIES)
def test_every_group_is_named_with_its_cause(text, name):
    """A group that is back is over; one that ended only because its severity changed is not."""
    data = notification(
        job("shop", "api", "resolved"),
        job("shop", "db", "resolved", severity="warning"),
        job("shop", "db", cause="Out of memory."),
        job("shop"),
    )

    filled = text(name, data)

    assert "Group db of Nomad job shop is down. Out of memory." in filled
    assert "Group web of Nomad job shop is down. Exit code 1." in filled
    assert ["group api. A later outage has its own notification."] == re.findall(r"Over\b.*?(group [^<\n]*)", filled)
    assert 1 == filled.count("<code>nomad job status shop</code>" if name == "html" else "`nomad job status shop`")


@pytest.mark.parametrize("name", BODIES)
def test_a_list_names_each_job_once_and_offers_no_silence(text, name):
    """A job is over only when none of its groups is down."""
    data = notification(
        job("a"), job("a", namespace="dev"), job("a", "db"), job("a", "api", "resolved"), job("b", status="resolved")
    )

    filled = text(name, data)

    assert re.search(r"Jobs\b.*[ >]prod/a, dev/a(</p>)?\n", filled)
    assert ["prod/b"] == re.findall(r"Over\b.*?(prod/[^<\n]*)", filled)
    assert "ilence" not in filled


def incident(*alerts):
    """Return a shared incident as `serve` sends it after a proxy has refused its full text."""
    for each in alerts:
        each["annotations"] = {"summary": each["annotations"]["summary"]}
    return notification(*alerts) | {"groupLabels": {"about": "Zone b is down: 2 jobs", "incident": "1f"}}


@pytest.mark.parametrize("name", BODIES[:-1])
def test_an_incident_without_its_full_text_has_a_summary_and_names_what_still_fires(text, name):
    zone = alert(
        labels={"alertname": "NomadZoneDown", "instance": "", "datacenter": "b"}, summary="Zone b does not answer."
    )

    firing = text(name, incident(zone, job("blog"), job("shop", status="resolved")))
    ended = text(name, incident(job("shop", status="resolved")))

    assert re.search(r"(?s)Zone b does not answer.*Affected.*\bb, prod/blog(</p>)?(\n|$)", firing)
    assert "prod/shop" not in firing
    assert "has ended" in ended
    assert "Affected" not in ended


def test_the_title_of_an_incident_without_its_full_text_is_its_label(text):
    assert "CRITICAL: Zone b is down: 2 jobs (demo/global)" == text("title", incident(job("blog"), job("shop")))


@pytest.mark.parametrize("letters", ["job", "<&" * 100, "ü*" * 9])
@pytest.mark.parametrize("name", ["markdown", "telegram"])
def test_a_large_incident_fits_the_smallest_receivers(text, name, letters):
    kinds = ({}, {"status": "resolved"}, {"alertname": "NomadJobCrashLooping"})
    jobs = [job(f"{letters}{number}", cause=letters * 200, **kinds[number % 3]) for number in range(300)]

    filled = text(name, incident(*jobs))

    assert (True, 1) == (len(filled) < TELEGRAM_CHARACTERS_MAX, filled.count("and more"))


@pytest.mark.parametrize("name", ["markdown", "telegram"])
def test_a_long_list_fits_the_smallest_receivers(text, name):
    """At least 50 names are given, and the others are counted."""
    jobs = [job(f"a-job-with-quite-a-long-name-{number:03}") for number in range(200)]
    back = [job(f"<{number}>", status="resolved") for number in range(200)]

    filled = text(name, notification(*jobs, *back))

    named = filled.count("prod/a-job")
    assert named >= 50
    assert f" and {200 - named} more\n" in filled
    assert len(filled) < TELEGRAM_CHARACTERS_MAX


def test_a_job_far_down_a_long_list_is_counted_once_and_is_not_over(text):
    """Beyond the first hundred jobs the templates take a faster way to the same answers."""
    alerts = [job(f"j{number:03}", group) for number in range(250) for group in ("db", "web")]
    data = notification(*alerts, job("j249", "api", "resolved"), job("z", status="resolved"))

    assert "CRITICAL: NomadJobDown 250 jobs in demo/global" == text("title", data)
    assert "prod/j149 and 100 more\n" in text("text", data)
    assert "\nOver: prod/z\n" in text("text", data)


def test_many_groups_fit_and_are_all_named(text):
    """Those for whose cause there is no room are named without it."""
    filled = text("telegram", notification(*(job("shop", f"g{number}x", cause="<&> " * 30) for number in range(40))))

    assert 40 == len(set(re.findall(r"g\d+x", filled)))
    assert len(filled) < TELEGRAM_CHARACTERS_MAX


@pytest.mark.parametrize("others", [0, 2])
def test_a_very_long_name_fits_telegram(text, others):
    """Telegram refuses a message that was cut, and with it the other jobs of a list. Half a command is left out."""
    name = "x" * 5_000
    long = job(name, name)
    long["annotations"]["dashboard"] += f"?var-job={name}"

    filled = text("telegram", notification(long, *(job(f"j{number}") for number in range(others))))

    assert len(filled) < TELEGRAM_CHARACTERS_MAX
    assert others == len(set(re.findall(r"prod/j\d", filled)))
    assert "`" not in filled


@pytest.mark.parametrize("name", ["silence_url", "text", "slack.text", "markdown", "telegram", "html"])
def test_the_silence_covers_the_whole_job_and_no_other(text, name):
    """It names no group, severity or incident, and not the job that is over."""
    data = notification(job("back", status="resolved"), job(ODD, incident="2", team="shop", together="yes"))

    [url] = re.findall(r'http://am[^\s"|>)]*/silences/[^\s"|>)]*', text(name, data))

    assert (
        '{alertname="NomadJobDown",cluster="demo",region="global",namespace="prod",'
        r'exported_job="a \"b\" <c> & `d` e/f\\ *ü*"}'
    ) == unquote(html.unescape(url).partition("?filter=")[2])


def test_the_silence_uses_the_operators_label_names(text):
    """A label that the alerts lack is left out."""
    settings = replace(NONE, label_names={"cluster": "nomad_cluster", "region": ""})

    url = text("silence_url", notification(job("a", cluster="", region="", nomad_cluster="eu")), settings)

    assert unquote(url).endswith('{alertname="NomadJobDown",nomad_cluster="eu",namespace="prod",exported_job="a"}')
