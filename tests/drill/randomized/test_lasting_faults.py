"""The judge on faults that are easy to mistake for health, on the end of warnings, and on relapses."""

import msgspec
import pytest
from msgspec.structs import replace

from tests.drill.randomized.findings import Flaw, Limit
from tests.drill.randomized.judgement import judge
from tests.drill.randomized.pager_alerts import alerts_of
from tests.drill.randomized.pager_judging import still_open
from tests.drill.randomized.record import (
    CLIENTS,
    OPERATORS,
    OWNERS,
    SIDECAR,
    TEAM,
    WARNING,
    Group,
    JobType,
    Kind,
    Listing,
    Message,
    Record,
)
from tests.drill.randomized.test_cluster_promises import ENDLESS, MANY, lost, paged
from tests.drill.randomized.test_promises import (
    FALSE,
    MISSED,
    RESOLVED,
    WEB,
    act,
    findings,
    life,
    listed,
    of_web,
    over,
    page,
    record,
)

END = 1_200
TEXT = Flaw.TEXT
BATCH, SYSTEM = "NomadBatchJobFailed", "NomadSystemJobMissing"
PERIODIC, EVERYWHERE = replace(WEB, type=JobType.MINUTELY), replace(WEB, type=JobType.SYSTEM)
CHECKED = replace(WEB, groups=(Group(name="frontend", services=("web",)),))


def whole(job, lives, notices=(), acts=(), messages=(), **fields):
    short = record(lives, messages, acts, jobs=(job,))
    return replace(short, seconds=END, writes=tuple(range(END + 1)), notices=tuple(notices), **fields)


def broken(*arguments, **fields):
    return findings(whole(*arguments, **fields))


def warned(name, opened, closed=None, **fields):
    return paged(name, opened, closed, **{"severity": WARNING, "job": WEB.key} | fields)


def runs(results):
    """Return a run for each letter, a minute apart from 100 s: `f` fails, `s` succeeds and `k` is killed."""
    return [
        life(98 + 60 * number, 100 + 60 * number, run=str(number), crashed=each == "f", succeeded=each == "s")
        for number, each in enumerate(results)
        if each != " "
    ]


@pytest.mark.parametrize(
    ("notices", "expected"),
    [
        (warned(BATCH, 120, 440), []),
        ([], [MISSED]),
        (warned(BATCH, 135, 440), [MISSED]),
        (warned(BATCH, 120, 300), [RESOLVED]),
        (warned(BATCH, 120, 510), [ENDLESS]),
    ],
)
def test_a_failed_run_warns_until_the_next_success(notices, expected):
    """It fails at 100 s, Nomad collects it at 200 s, and the next run succeeds at 400 s."""
    assert expected == broken(PERIODIC, runs("f    s"), notices, [act(Kind.GC, 200)])


@pytest.mark.parametrize(("at", "expected"), [(120, []), (50, [MISSED])])
def test_a_message_that_names_the_job_reports_only_its_present_fault(at, expected):
    named = Message(at, OPERATORS, f"WARNING: NomadClientDown, with {WEB.key}", "")

    assert expected == broken(PERIODIC, runs("f    s"), messages=[named])


def test_a_run_that_a_drain_kills_has_failed_unless_nomad_runs_it_again():
    drain, killed = [act(Kind.DRAIN, 40, 110, target="client-1")], runs("k")

    assert [MISSED] == broken(PERIODIC, killed, acts=drain)
    assert [] == broken(PERIODIC, killed, warned(BATCH, 120), drain)
    assert [] == broken(PERIODIC, [*killed, life(111, 200, run="0", succeeded=True)], acts=drain)


@pytest.mark.parametrize(
    ("results", "notices", "expected"),
    [
        ("fssssssfs", warned(BATCH, 110, 190), []),
        ("fsssf", warned(BATCH, 110, 190), [MISSED]),
        ("ssssssfsss", [], [MISSED]),
        ("ssssssfsss", warned(BATCH, 470, 670), []),
        ("ssssssfsssss", warned(BATCH, 470, 790), [ENDLESS]),
        ("fsssssfffffsss", warned(BATCH, 110, 190), [MISSED]),
        ("fsssssfffffsss", warned(BATCH, 110, 190) + warned(BATCH, 710, 900), []),
    ],
)
def test_a_frequent_job_must_report_its_first_failure_and_each_streak(results, notices, expected):
    assert expected == broken(PERIODIC, runs(results), notices)


def test_nobody_can_report_a_run_that_was_collected_at_once():
    assert [] == broken(PERIODIC, runs("f"), acts=[act(Kind.GC, 102)])
    assert [MISSED] == broken(PERIODIC, runs("f"), acts=[act(Kind.GC, 120)])


@pytest.mark.parametrize(
    ("second", "expected"),
    [
        (warned(BATCH, 230, 560, is_flapping=True), []),
        (warned(BATCH, 230, 560), [ENDLESS]),
        (warned(BATCH, 230, 310) + warned(BATCH, 350, 560, is_flapping=True), [RESOLVED]),
        (warned(BATCH, 230, 630, is_flapping=True), [ENDLESS]),
    ],
)
def test_runs_that_fail_every_other_time_need_three_successes(second, expected):
    """The third success in a row is at 520 s."""
    assert expected == broken(PERIODIC, runs("fsfsfsss"), warned(BATCH, 110, 190) + second)


def test_a_first_failure_is_not_flapping():
    assert [TEXT] == broken(PERIODIC, runs("sssfs"), warned(BATCH, 290, 370, is_flapping=True))


DEAD_ON_ONE = [
    *(life(0, END, alloc=client, client=client) for client in CLIENTS[1:]),
    life(0, 100, crashed=True),
    life(500, END, alloc="new"),
]


@pytest.mark.parametrize(
    ("notices", "expected"),
    [
        (warned(SYSTEM, 170, 520), []),
        ([], [MISSED]),
        (warned(SYSTEM, 170, 260), [RESOLVED]),
        (warned(SYSTEM, 170, 260) + warned("NomadJobCrashLooping", 262, 520), []),
        (warned(SYSTEM, 170), [ENDLESS]),
    ],
)
def test_a_system_job_warns_until_it_runs_on_its_client(notices, expected):
    """It is dead there from 100 to 500 s, and Nomad collects the allocation at 240 s."""
    assert expected == broken(EVERYWHERE, DEAD_ON_ONE, notices, [act(Kind.GC, 240)])


def test_a_drain_of_that_client_may_end_the_warning():
    drains = [[act(Kind.DRAIN, 240, 300, target=client)] for client in CLIENTS[:2]]

    assert [[], [RESOLVED]] == [broken(EVERYWHERE, DEAD_ON_ONE, warned(SYSTEM, 170, 260), each) for each in drains]


@pytest.mark.parametrize(
    ("notices", "expected"),
    [
        (warned("NomadJobSidecarDown", 170, 320), []),
        (warned("NomadJobSidecarDown", 170, 250), [RESOLVED]),
        (warned("NomadJobSidecarDown", 170, 420), [ENDLESS]),
        (warned("NomadJobSidecarDown", 170, 320, is_flapping=True), [TEXT]),
        (warned("NomadJobCrashLooping", 170, 690), []),
        (warned("NomadJobCrashLooping", 170, 720), [ENDLESS]),
    ],
)
def test_a_warning_about_a_service_ends_with_the_repair(notices, expected):
    """The sidecar is dead from 100 to 300 s."""
    job = replace(WEB, groups=(Group(name="frontend", has_sidecar=True),))
    lives = [life(0, END), life(0, 100, task=SIDECAR, crashed=True), life(300, END, task=SIDECAR)]

    assert expected == broken(job, lives, notices)


def test_a_new_deployment_ends_the_warning_about_a_failed_one():
    failed = warned("NomadDeploymentFailed", 100)

    assert [] == broken(WEB, [life(0, END)], failed)
    assert [ENDLESS] == broken(WEB, [life(0, END)], failed, [of_web(Kind.DEPLOY, 300)])


def test_nothing_may_be_open_once_the_drill_has_settled():
    found = [
        broken(WEB, [life(0, END)], warned("NomadDeploymentFailed", 100, closed), is_settled=True)
        for closed in (900, None)
    ]

    assert [[], [ENDLESS]] == found


@pytest.mark.parametrize(
    ("more", "closed", "expected"),
    [
        ([], None, []),
        ([], 260, [RESOLVED]),
        ([Listing("a", "down", 200, 220, is_eligible=False)], 260, []),
        ([Listing("a", "down", 200, 220, is_eligible=False)], None, [ENDLESS]),
        ([Listing("b", "ready", 210, END)], 260, []),
    ],
)
def test_a_collected_client_is_still_down(more, closed, expected):
    """It is down from 100 s. Nomad collects it at 200 s, or after an operator has made it ineligible."""
    listings = [*lost("a")[:2], *more]

    assert expected == broken(WEB, [], warned("NomadClientDown", 120, closed, job="", client="a"), listings=listings)


def test_the_drill_waits_for_each_alert_whose_incident_is_open():
    client = warned("NomadClientDown", 120, job="", client="a", key="shared")

    assert alerts_of(client) == still_open(whole(WEB, [], client + warned(BATCH, 100, 200)))
    assert [] == still_open(whole(WEB, [], client + paged(MANY, 130, 200, key="shared")))


@pytest.mark.parametrize(("closed", "expected"), [(490, []), (520, [ENDLESS]), (None, [ENDLESS])])
def test_the_end_of_an_inhibited_warning_waits_for_its_inhibitor(closed, expected):
    """The first client is back at 200 s, and the others at 400 s."""
    notices = warned("NomadClientDown", 120, closed, job="", client="a") + paged(MANY, 165, 410)
    listings = lost("a") + lost("b", "c", start=150, end=400)

    assert expected == broken(
        WEB, [], notices, listings=[replace(each, end=END) if each.end == 600 else each for each in listings]
    )


def test_a_canary_that_waits_does_not_serve():
    """The live allocation is dead from 100 to 200 s."""
    lives = [life(0, 100, crashed=True), life(200, 310), life(60, END, alloc="canary", release=7)]
    waits = [of_web(Kind.CANARY_WAITS, 58, 300, part="7")]

    assert [MISSED] == broken(CHECKED, lives, acts=waits)
    assert [] == broken(CHECKED, lives, acts=waits, messages=[page(142), over(240)])
    assert [FALSE] == broken(CHECKED, lives, messages=[page(142), over(240)])


@pytest.mark.parametrize(("live_at", "is_false"), [({"moved": 151}, False), ({"moved": 301}, True), ({}, True)])
def test_the_canarys_release_serves_before_the_promotion_only_with_the_live_tag(live_at, is_false):
    """Seed 644987: a drain replaced the crashing allocation with the new release, and not as a canary."""
    canary = life(60, END, alloc="canary", release=7)
    lives = [life(0, 100, crashed=True), canary, life(150, 320, alloc="moved", release=7)]
    waits = [of_web(Kind.CANARY_WAITS, 58, 300, part="7")]

    found = broken(CHECKED, lives, acts=waits, messages=[page(135), over(190)], live_at=live_at)

    assert ([RESOLVED] if is_false else []) == found


@pytest.mark.parametrize(("release", "is_false"), [(7, False), (0, True)])
def test_a_failing_check_spares_the_canarys_release_also_on_a_live_allocation(release, is_false):
    """Seed 190208: Nomad replaced a lost allocation with the new release, whose checks the drill lets pass."""
    canary = life(60, END, alloc="canary", release=7)
    lives = [life(0, 150), canary, life(150, 320, alloc="moved", release=release)]
    acts = [of_web(Kind.CANARY_WAITS, 58, 300, part="7"), of_web(Kind.CHECK_FAILS, 100, 250, part="web")]

    found = broken(CHECKED, lives, acts=acts, messages=[page(140), over(195)], live_at={"moved": 151})

    assert ([RESOLVED] if is_false else []) == found


def test_an_instance_that_leaves_consul_does_not_serve():
    left = [of_web(Kind.LEAVES_CONSUL, 100, 200, part="web")]

    assert [MISSED] == broken(CHECKED, [life(0, END)], acts=left)
    assert [] == broken(CHECKED, [life(0, END)], acts=left, messages=[page(145), over(245)])


@pytest.mark.parametrize(
    ("leader_dies", "at", "expected"),
    [(100, 199, [Limit.DEAD_CLIENT]), (100, 201, [MISSED]), (115, 201, [Limit.DEAD_CLIENT])],
)
def test_a_job_that_dies_with_the_leader_pages_within_100_seconds(leader_dies, at, expected):
    """Nomad never marks the client. The page is still later than the usual promise."""
    acts = [act(Kind.CLIENT_KILLED, 100, END, target="client-1"), act(Kind.LEADER_KILLED, leader_dies, END)]

    assert expected == broken(WEB, [life(0, 100)], acts=acts, messages=[page(at)])


def test_a_dead_client_is_no_recovery():
    """The task runs again at 200 s, and dies with its client at 205 s. Nomad never marks the client."""
    lives, dead = [life(0, 100, crashed=True), life(200, 205)], [act(Kind.CLIENT_KILLED, 205, END, target="client-1")]

    found = judge(whole(WEB, lives, acts=dead, messages=[page(142), over(240)])).violations

    assert [RESOLVED] == [each.kind for each in found]


def relapse(start, closed, *, says_so=True, acts=()):
    """Judge an outage from 100 to 160 s, and one of a minute from *start* whose page ends at *closed*."""
    lives = [life(0, 100, crashed=True), life(160, start, crashed=True), life(start + 60, END)]
    about = {"job": WEB.key, "group": "frontend"}
    notices = paged("NomadJobDown", 142, 200, **about)
    notices += paged("NomadJobDown", start + 42, closed, is_flapping=says_so, **about)
    return broken(WEB, lives, notices, acts, [page(142), over(200), page(start + 42), over(closed)])


def test_a_flapping_page_ends_five_minutes_later():
    """The second outage is over at 340 s."""
    assert [[RESOLVED], [], [ENDLESS]] == [relapse(250, closed) for closed in (350, 650, 760)]


def test_only_a_relapse_that_says_so_stays_open():
    assert [ENDLESS] == relapse(250, 650, says_so=False)
    assert [TEXT, ENDLESS] == relapse(600, 1_000)


@pytest.mark.parametrize(("crashed", "healthy", "is_relapse"), [(100, 33, True), (100, 20, False), (155, 33, False)])
def test_a_recovery_within_the_margin_allows_a_relapse(crashed, healthy, is_relapse):
    """Nobody was notified of the first outage."""
    lives = [life(0, crashed, crashed=True), life(160, 160 + healthy, crashed=True), life(300, END)]
    notices = paged("NomadJobDown", 240, 640, is_flapping=True, job=WEB.key, group="frontend")

    assert is_relapse == (TEXT not in broken(WEB, lives, notices))


@pytest.mark.parametrize(
    ("start", "closed", "says", "expected"),
    [
        (250, 650, " is flapping", []),
        (250, 760, " is flapping", [ENDLESS]),
        (250, 650, "", [ENDLESS]),
        (600, 1_000, " is flapping", [ENDLESS]),
    ],
)
def test_a_team_may_learn_of_a_relapse_before_the_pager(start, closed, says, expected):
    lives = [life(0, 100, crashed=True), life(160, start, crashed=True), life(start + 60, END)]
    second = page(start + 42)
    got = (
        page(142),
        over(200),
        replace(second, title=second.title.replace(" is down", says or " is down")),
        over(closed),
    )
    messages = [replace(each, receiver=OWNERS) for each in got]

    found = judge(whole(replace(WEB, team=TEAM), lives, messages=messages)).violations

    assert expected == [each.kind for each in found if each.receiver == OWNERS]


def test_a_restart_of_serve_restarts_the_five_minutes():
    restart = [act(Kind.EXPORTER_RESTARTED, 500, 502)]

    assert [[], [ENDLESS]] == [relapse(250, closed, acts=restart) for closed in (830, 930)]


def test_a_flapping_job_in_a_list_needs_no_new_page():
    """The third outage begins while the page about the second is open."""
    lives = [life(start, end, crashed=True) for start, end in ((0, 100), (160, 250), (310, 400))] + [life(470, END)]
    about = {"job": WEB.key, "group": "frontend"}
    messages = [page(142), over(200), listed(292, [WEB]), listed(860, ())]

    found = [
        broken(WEB, lives, paged("NomadJobDown", 292, 860, is_flapping=each, **about), messages=messages)
        for each in (True, False)
    ]

    assert ([], True) == (found[0], ENDLESS in found[1])


def test_a_record_without_the_newer_fields_is_read():
    """It has only services, and no runs."""
    job = {"namespace": "n", "name": "j", "groups": [{"name": "g"}]}
    ran = {"job": "n/j", "group": "g", "task": "app", "alloc": "a", "client": "client-1", "start": 0, "end": 2}
    old = {
        "seed": 1,
        "seconds": 2,
        "jobs": [job],
        "lives": [ran],
        "notices": [{"at": 1, "alert": "A", "severity": WARNING}],
    }

    assert () == judge(msgspec.convert(old, Record)).violations


@pytest.mark.parametrize(
    ("lives", "is_true"), [([life(200, 235, crashed=True), life(300, END)], True), ([life(300, END)], False)]
)
def test_a_repeat_may_be_the_first_to_tell_of_a_relapse(lives, is_true):
    first, *rest = paged("NomadJobDown", 142, 640, job=WEB.key, group="frontend")
    notices = [first, replace(first, at=290, is_flapping=True), *rest]

    assert is_true == (TEXT not in broken(WEB, [life(0, 100, crashed=True), *lives], notices))


@pytest.mark.parametrize(
    ("lives", "closed", "expected"),
    [
        ([life(200, 235, crashed=True), life(300, END)], 640, []),
        ([life(200, 235, crashed=True), life(300, END)], 760, [ENDLESS]),
        ([life(300, END)], 640, [ENDLESS]),
    ],
)
def test_the_end_may_be_the_first_to_tell_of_a_relapse(lives, closed, expected):
    first, end = paged("NomadJobDown", 142, closed, job=WEB.key, group="frontend")
    notices, messages = [first, replace(end, is_flapping=True)], [page(142), over(closed)]

    assert expected == broken(WEB, [life(0, 100, crashed=True), *lives], notices, messages=messages)
