"""The judge of the random drill, on records written by hand: one job that runs from 0 s, in a drill of 600 s."""

from urllib.parse import quote

import msgspec
import pytest
from click.testing import CliRunner
from msgspec.structs import replace

from tests.drill.command import drill_command
from tests.drill.judge.violations import Breach
from tests.drill.randomized.findings import Flaw, Limit
from tests.drill.randomized.judgement import judge, limits
from tests.drill.randomized.message_judging import Fate
from tests.drill.randomized.record import (
    OPERATORS,
    OWNERS,
    PRIMARY,
    REPLICA,
    SIDECAR,
    TEAM,
    WARNING,
    Act,
    Group,
    Job,
    Kind,
    Life,
    Mark,
    Message,
    Notice,
    Record,
)
from tests.drill.randomized.truth import GroupTruth, Sight

END = 600
WEB = Job(namespace="prod", name='a&"b', groups=(Group(name="frontend"),))
MISSED, FALSE, RESOLVED = Breach.MISSED, Breach.FALSE_PAGE, Breach.FALSE_OVER


def life(start, end=END, *, job=WEB, **fields):
    fields = {"group": "frontend", "task": "app", "alloc": "one", "client": "client-1"} | fields
    return Life(job=job.key, start=start, end=end, **fields)


def act(kind, began, ended=None, **fields):
    ended = began if ended is None else ended
    return Act(kind=kind, began=began, made=began, undoing=ended, ended=ended, **fields)


def of_web(kind, began, ended=None, part="app"):
    return act(kind, began, ended, target=WEB.key, group="frontend", part=part)


def page(at, state="CRITICAL", *, job=WEB, group="frontend", receiver=OPERATORS, cause="Task app failed."):
    escaped = job.name.replace('"', '\\"')
    matchers = quote(f'{{namespace="{job.namespace}",exported_job="{escaped}"}}')
    links = [
        f"<http://serve/incident?namespace={job.namespace}&exported_job={quote(job.name)}|Incident>",
        f"<http://alertmanager/#/silences/new?filter={matchers}|Silence>",
    ]
    effect = "works again" if state == "RESOLVED" else "is down"
    title = f"{state}: {job.key.replace('&', '&amp;')} (group {group}) {effect}"
    return Message(at, receiver, title, f"{cause}\n{' '.join(links)}\nAlert: NomadJobDown")


def over(at, **fields):
    return page(at, "RESOLVED", **fields)


def record(lives, messages=(), acts=(), *, jobs=(WEB,), marks=(), leaderless=(0, 0)):
    writes = tuple(at for at in range(END + 1) if not leaderless[0] < at < leaderless[1])
    return Record(
        seed=1, seconds=END, jobs=jobs, lives=tuple(lives), messages=tuple(messages), acts=tuple(acts),
        marks=tuple(marks), writes=writes,
    )  # fmt: skip


def broken(*arguments, **fields):
    return findings(record(*arguments, **fields))


def findings(whole):
    """Return the broken promises, or else the known limits."""
    judgement = judge(whole)
    return [each.kind for each in judgement.violations] or [excuse for excuse, _ in limits(whole, judgement)]


OUTAGE = (life(0, 100, crashed=True), life(200))
TRUE_PAGE = (page(142), over(240))


def test_a_true_page_is_counted():
    """A page 42 s into an outage, resolved after 40 s of service, is no violation and is the proof."""
    judgement = judge(record(OUTAGE, TRUE_PAGE))

    assert ((), (Fate.STRICT,), (42,)) == (judgement.violations, judgement.fates, judgement.seconds_to_page)
    assert judgement.has_proof


@pytest.mark.parametrize(("at", "expected"), [(124, [FALSE]), (126, []), (150, []), (151, [MISSED])])
def test_a_page_comes_between_25_and_50_seconds(at, expected):
    """An earlier page is false, and a later one is missed."""
    assert expected == broken(OUTAGE, [page(at), over(240)])


@pytest.mark.parametrize(("seconds", "silent", "paged"), [(24, [], [FALSE]), (30, [], []), (41, [MISSED], [])])
def test_only_outages_of_25_to_40_seconds_are_left_open(seconds, silent, paged):
    """A shorter outage must not page, and a longer one must."""
    lives = [life(0, 100, crashed=True), life(100 + seconds)]

    assert (silent, paged) == (broken(lives), broken(lives, [page(142), over(180)]))


def test_short_runs_do_not_end_an_outage():
    """A task that runs for 14 s between crashes must page, and its page must stay open."""
    lives = [life(0, 100, crashed=True), *(life(at, at + 14, crashed=True) for at in range(110, 300, 24)), life(330)]

    assert [MISSED] == broken(lives)
    assert [RESOLVED] == broken(lives, [page(142), over(220)])
    assert [] == broken(lives, [page(142), over(370)])


def test_every_main_task_must_run():
    """A live sidecar or a second main task does not hide a dead one; a dead sidecar is no outage."""
    job = replace(WEB, groups=(Group(name="frontend", tasks=("app", "helper"), has_sidecar=True),))
    helper = life(0, task="helper")

    assert [MISSED] == broken([*OUTAGE, helper, life(0, task=SIDECAR)], jobs=(job,))
    assert [FALSE] == broken([life(0), helper, life(0, 100, task=SIDECAR, crashed=True)], TRUE_PAGE, jobs=(job,))


def test_a_group_that_never_served_does_not_page():
    """Runs of two seconds are no service that could end."""
    lives = [life(at, at + 2, crashed=True) for at in range(0, END, 20)]

    assert ([], [FALSE]) == (broken(lives), broken(lives, [page(142), over(180)]))


def test_each_service_is_judged_by_itself():
    """A primary and a replica serve together. Without the primary, or with its check failing, they do not."""
    jobs = (replace(WEB, groups=(Group(name="frontend", count=2, services=(PRIMARY, REPLICA)),)),)
    replica = life(0, alloc="two", index=1)
    fails = [of_web(Kind.CHECK_FAILS, 100, 200, part=PRIMARY)]

    assert [FALSE] == broken([life(0), replica], TRUE_PAGE, jobs=jobs)
    assert [MISSED] == broken([*OUTAGE, replica], jobs=jobs)
    assert [MISSED] == broken([life(0), replica], acts=fails, jobs=jobs)
    assert [] == broken([life(0), replica], [page(154, cause=PRIMARY), over(245)], fails, jobs=jobs)


def test_a_slow_replacement_has_a_grace():
    """A replacement that needs 45 s must not page, and one that hangs must page after its deadline."""
    deploy = [of_web(Kind.SLOW_DEPLOY, 99)]
    slow = [life(0, 100), life(101, 145, task="migrate", alloc="two"), life(145, alloc="two")]
    hanging = [life(0, 100), life(101, task="migrate", alloc="two")]

    assert ([], [FALSE]) == (broken(slow, acts=deploy), broken(slow, [page(140), over(185)], deploy))
    assert ([MISSED], []) == (broken(hanging, [page(230)], deploy), broken(hanging, [page(202)], deploy))


def test_a_replacement_may_wait_for_a_leader():
    """It starts no task meanwhile, so the drill cannot see that it was placed."""
    drain = [act(Kind.DRAIN, 99, 300, target="client-1")]

    assert [] == broken([life(0, 100)], [page(202)], drain, leaderless=(103, 108))
    assert [MISSED] == broken([life(0, 100)], [page(260)], drain, leaderless=(103, 108))


@pytest.mark.parametrize(("stopped", "found"), [(108, [Limit.UNREAD_CHECK]), (115, [MISSED])])
def test_a_check_that_fails_just_before_a_replacement_can_go_unread(stopped, found):
    """It fails from 105 s, and the exporter reads it every 5 s."""
    jobs = (replace(WEB, groups=(Group(name="frontend", services=("web",)),)),)
    acts = [of_web(Kind.CHECK_FAILS, 100, END, part="web"), of_web(Kind.SLOW_DEPLOY, stopped - 1)]
    lives = [life(0, stopped), life(stopped + 1, 160, task="migrate", alloc="two"), life(160, alloc="two")]

    assert found == broken(lives, [page(210)], acts, jobs=jobs)


def test_a_grace_ends_with_a_failure_and_needs_a_replacement():
    """A bad deployment pages 50 s after its first crash, and a drain without a placement 50 s after the stop."""
    bad = [life(0, 100), life(101, 103, alloc="two", crashed=True)]

    assert [MISSED] == broken(bad, [page(160)], [of_web(Kind.BAD_DEPLOY, 99)])
    assert [] == broken(bad, [page(150)], [of_web(Kind.BAD_DEPLOY, 99)])
    assert [MISSED] == broken([life(0, 100)], [page(155)], [act(Kind.DRAIN, 99, 300, target="client-1")])


@pytest.mark.parametrize("kind", [Kind.STOP, Kind.PURGE, Kind.ZERO, Kind.REMOVE_GROUP, Kind.ALERTS_OFF])
def test_a_person_may_end_a_page(kind):
    """A page may end once nobody wants the group or its alerts."""
    assert [] == broken([life(0, 100, crashed=True)], [page(142), over(190)], [of_web(kind, 180, END)])


@pytest.mark.parametrize("kind", [Kind.DEPLOY, Kind.DRAIN, Kind.EXPORTER_KILLED, Kind.PROMETHEUS_RESTARTED])
def test_nothing_else_ends_a_page(kind):
    """Neither a replacement nor blindness is a reason to resolve."""
    assert [RESOLVED] == broken([life(0, 100, crashed=True)], [page(142), over(190)], [of_web(kind, 180, 200)])


def test_a_page_must_end():
    """A page that stays open after minutes of service is a violation."""
    assert [Breach.NO_END] == broken(OUTAGE, [page(142)])


def test_blind_time_extends_a_deadline():
    """40 s without the exporter, and 15 s after it, move the deadline by 55 s."""
    lives, dead = [life(0, 100, crashed=True)], [act(Kind.EXPORTER_KILLED, 110, 150)]

    assert ([], [MISSED]) == (broken(lives, [page(205)], dead), broken(lives, [page(206)], dead))
    assert (Fate.DELAYED,) == judge(record(lives, [page(205)], dead)).fates


@pytest.mark.parametrize(
    ("ran_until", "stopped_at", "is_down"), [(253, 119, False), (253, 121, True), (100, 119, True)]
)
def test_a_task_that_runs_until_its_job_is_stopped_is_not_lost_afterwards(ran_until, stopped_at, is_down):
    acts = [act(Kind.CLIENT_PAUSED, 100, 250, target="client-1"), of_web(Kind.STOP, stopped_at, END)]
    drill = record([life(0, ran_until)], acts=acts, marks=[Mark("client-1", 120, 252)])

    assert is_down == bool(GroupTruth(drill, WEB, WEB.groups[0], Sight(drill)).certain)


@pytest.mark.parametrize(("ran_until", "expected"), [(END, []), (260, [Breach.FALSE_OVER])])
def test_a_task_that_runs_on_after_its_client_returns_was_never_lost(ran_until, expected):
    paused = {"acts": [act(Kind.CLIENT_PAUSED, 100, 250, target="client-1")], "marks": [Mark("client-1", 120, 252)]}

    assert expected == broken([life(0, ran_until)], [page(150), over(300)], **paused)


def test_a_lost_allocation_is_down_and_a_disconnected_one_is_unknown():
    """The task lives on a paused client. It must page if it is lost, and may with a disconnect policy."""
    paused = {"acts": [act(Kind.CLIENT_PAUSED, 100, 250, target="client-1")], "marks": [Mark("client-1", 120, 252)]}
    jobs = (replace(WEB, disconnects=True),)

    assert ([MISSED], []) == (broken([life(0, 253)], **paused), broken([life(0, 253)], [page(150)], **paused))
    assert [] == broken([life(0)], jobs=jobs, **paused)
    assert [] == broken([life(0)], [page(150), over(290)], jobs=jobs, **paused)
    assert [FALSE] == broken([life(0)], [page(150), over(290)], jobs=jobs, marks=paused["marks"])


@pytest.mark.parametrize(("fails_until", "expected"), [(240, [Limit.DEAD_CLIENT]), (400, [MISSED])])
def test_no_check_fails_on_a_dead_client_whose_allocation_is_unknown(fails_until, expected):
    """After an election, Nomad lists the client as ready. The check must page once the client is back."""
    jobs = (replace(WEB, disconnects=True, groups=(Group(name="frontend", services=("web",)),)),)
    acts = [
        act(Kind.CLIENT_KILLED, 100, 250, target="client-1"),
        of_web(Kind.CHECK_FAILS, 130, fails_until, part="web"),
    ]

    assert expected == broken([life(0, 100), life(251)], acts=acts, jobs=jobs)


@pytest.mark.parametrize(
    ("kind", "warning"),
    [(Kind.EXPORTER_KILLED, "OutriderExporterDown"), (Kind.TOKEN_REVOKED, "OutriderJobsUnwatched")],
)
def test_blindness_is_reported_within_90_seconds(kind, warning):
    """A warning after 89 s is in time, and one after 91 s is not."""
    blind = record([life(0)], acts=[act(kind, 100, 220)])
    warnings = [(Notice(at=at, alert=warning, severity=WARNING),) for at in (189, 191)]

    assert [[], [MISSED]] == [findings(replace(blind, notices=notices)) for notices in warnings]


DEAD_CLIENT = record(
    [life(0, 100)],
    [page(430)],
    [act(Kind.CLIENT_KILLED, 100, END, target="client-1")],
    marks=[Mark("client-1", 400, END)],
)


def test_a_page_that_waits_until_nomad_marks_a_dead_client_is_a_limit():
    assert [Limit.DEAD_CLIENT] == findings(DEAD_CLIENT)


def test_an_old_resolved_after_a_new_page_is_false():
    assert RESOLVED in broken(OUTAGE, [page(142), listed(170, (), over=[WEB]), over(240)])


@pytest.mark.parametrize(
    ("wrong", "lack"),
    [
        (
            replace(
                page(142),
                title="CRITICAL: A job is down",
                text=f"Affected: {WEB.key} (group frontend)\n{page(142).text}",
            ),
            "the title does not name the job",
        ),
        (replace(page(142), title=page(142).title.replace(" (group frontend)", "")), "does not name the group"),
        (replace(page(142), text=page(142).text.replace("exported_job%3D", "region%3D")), "the silence link"),
        (page(142, cause="Something failed."), "the cause, app"),
    ],
)
def test_the_text_names_what_broke(wrong, lack):
    """Each missing part is a violation that names it. The job has a second group, and the group has a second task."""
    jobs = (replace(WEB, groups=(Group(name="frontend", has_sidecar=True), Group(name="backend"))),)
    lives = [*OUTAGE, life(0, task=SIDECAR), life(0, group="backend", alloc="two")]
    crash = [of_web(Kind.CRASH, 100, 190)]

    found = judge(record(lives, [wrong, over(240)], crash, jobs=jobs)).violations

    assert [True] == [lack in each.what for each in found if each.kind is Flaw.TEXT]
    assert [] == broken(lives, TRUE_PAGE, crash, jobs=jobs)


def test_a_page_counts_for_its_namespace_group_and_receiver():
    """A page about `prod-eu` does not count for `prod`, nor one group's page for another. An owner needs its own page."""
    twin = replace(WEB, namespace="prod-eu")
    both = replace(WEB, groups=(*WEB.groups, Group(name="backend")))
    owned = replace(WEB, team=TEAM)
    of_twin = [page(142, job=twin), over(240, job=twin)]

    assert [FALSE, MISSED] == broken([*OUTAGE, life(0, job=twin)], of_twin, jobs=(WEB, twin))
    assert [MISSED] == broken([*OUTAGE, life(0, 100, group="backend", crashed=True)], TRUE_PAGE, jobs=(both,))
    assert [MISSED] == broken(OUTAGE, TRUE_PAGE, jobs=(owned,))
    assert [] == broken(OUTAGE, [*TRUE_PAGE, page(142, receiver=OWNERS), over(240, receiver=OWNERS)], jobs=(owned,))


def listed(at, down, *, over=(), title="Jobs failed together"):
    """Return a message about a shared incident. It ends the incident if no job is *down*."""
    lists = {"Affected": down, "Over": over}
    lines = [f"*{label}:* {', '.join(job.key for job in jobs)}" for label, jobs in lists.items() if jobs]
    lines = ["The cause is unknown.", *lines, "<http://s/incident?incident=0123abcd|Incident>", "Alert: NomadJobDown"]
    return Message(at, OPERATORS, f"{'CRITICAL' if down else 'RESOLVED'}: {title}", "\n".join(lines))


def test_a_job_that_joins_an_incident_is_named_by_the_next_update():
    """The incident must then stay open until the job is back."""
    other = replace(WEB, name="other")
    lives, jobs = [*OUTAGE, *(replace(each, job=other.key) for each in OUTAGE)], (WEB, other)
    zone = listed(142, [other], title="Zone b is down")

    assert [] == broken(lives, [listed(142, jobs), listed(240, ())], jobs=jobs)
    assert [] == broken(lives, [zone, listed(190, jobs), listed(240, ())], jobs=jobs)
    assert [MISSED] == broken(lives, [zone, listed(240, ())], jobs=jobs)
    assert MISSED in broken(lives, [zone, listed(230, jobs), listed(240, ())], jobs=jobs)
    assert RESOLVED in broken(lives, [listed(142, jobs), listed(170, ())], jobs=jobs)


def test_many_jobs_come_in_one_list():
    """A list pages each job in it while it names it, and eleven single pages are the wrong form."""
    jobs = tuple(replace(WEB, name=f"job{number}") for number in range(11))
    lives = [replace(each, job=job.key) for job in jobs for each in OUTAGE]
    mass = [act(Kind.MASS_CRASH, 100, 190)]

    shrunk, early, last = listed(240, jobs[:1], over=jobs[1:]), listed(180, jobs[:-1], over=jobs[-1:]), listed(250, ())
    singles = [message for job in jobs for message in (page(142, job=job), over(240, job=job))]

    assert [] == broken(lives, [listed(142, jobs), shrunk, last], mass, jobs=jobs)
    assert [MISSED] == broken(lives, [listed(142, jobs[:-1]), shrunk, last], mass, jobs=jobs)
    assert [RESOLVED] == broken(lives, [listed(142, jobs), early, shrunk, last], mass, jobs=jobs)
    assert [Flaw.TEXT] == broken(lives, singles, mass, jobs=jobs)


@pytest.mark.parametrize(("again", "is_missed"), [(295, False), (700, True)])
def test_an_open_list_covers_the_next_outage_only_until_its_end_is_due(again, is_missed):
    """The job serves from 200 s."""
    lives = [life(0, 100, crashed=True), life(200, again, crashed=True)]
    whole = replace(record(lives, [listed(142, [WEB])]), seconds=1_200, writes=tuple(range(1_201)))

    assert is_missed == (MISSED in findings(whole))


def test_a_list_is_read_as_a_person_reads_it():
    """A line `Over` is false while the job has another page open."""
    other = replace(WEB, name="other")
    lives = [*OUTAGE, *(replace(each, job=other.key) for each in OUTAGE)]
    stale = replace(page(170, job=other), text=f"{page(170, job=other).text}\nOver: {WEB.key}")

    assert [RESOLVED] == broken(
        lives, [page(142), page(142, job=other), stale, over(240), over(240, job=other)], jobs=(WEB, other)
    )


@pytest.mark.parametrize(
    ("judged", "code", "line"),
    [
        (record(OUTAGE, TRUE_PAGE), 0, "seconds to page: median 42, max 42, of 1 pages"),
        (record(OUTAGE), 1, "    100.0  frontend.app one crashes\n    150.0  VIOLATION: missed page"),
        (DEAD_CLIENT, 0, "limit: job outages that had to page: 1, violations: 0, known limits: 1"),
        (record([life(0)]), 1, "This drill proves nothing"),
        (replace(record(OUTAGE, TRUE_PAGE), failure="at 5 s: no leader"), 1, "The drill broke off at 5 s"),
    ],
)
def test_a_record_is_judged_again(tmp_path, judged, code, line):
    """The exit code is 0 only for a whole drill with proof and without a violation."""
    (tmp_path / "record.json").write_bytes(msgspec.json.encode(judged))

    result = CliRunner().invoke(drill_command, ["--judge", str(tmp_path / "record.json")])

    assert code == result.exit_code
    assert line in result.output


@pytest.mark.parametrize(
    ("arguments", "error"),
    [
        (["--random", "1", "--fast"], "--fast cannot be combined with --random"),
        (["--random", "1", "kill-leader"], "FAULT cannot be combined with --random"),
        (["--minutes", "5"], "--minutes needs --random SEED"),
        (["--judge", __file__], "give the record.json"),
    ],
)
def test_options_that_would_be_ignored_are_refused(arguments, error):
    """The message names the option and the remedy."""
    result = CliRunner().invoke(drill_command, arguments)

    assert 2 == result.exit_code
    assert error in result.output


@pytest.mark.parametrize(
    ("own_page_ends", "line", "expected"),
    [(440, "", []), (440, "Over: prod/web\n", [RESOLVED]), (170, "", [Flaw.TEXT])],
)
def test_an_update_may_leave_out_only_a_job_that_stays_in_its_own_page(own_page_ends, line, expected):
    web = replace(WEB, name="web")
    lives = [life(0, 100, job=web, crashed=True), life(400, job=web)]

    def typed(at, title, lines, incident=""):
        return Message(at, OPERATORS, title, f"{lines}Incident: http://s/?incident={incident}\nAlert: NomadJobDown")

    messages = [
        typed(142, "CRITICAL: prod/web is down", ""),
        typed(165, "CRITICAL: 2 clients are down", "Affected: prod/web\n", "0123abcd"),
        typed(own_page_ends, "RESOLVED: prod/web works again", ""),
        typed(200, "CRITICAL: 2 clients are down", line, "0123abcd"),
    ]
    whole = record(lives, sorted(messages, key=lambda message: message.at), jobs=(web,))

    found = judge(replace(whole, is_standalone=True)).violations

    assert expected == [each.kind for each in found if each.name and each.at == 200]


@pytest.mark.parametrize(("removed_at", "expected"), [(110, set()), (400, {Flaw.TEXT})])
def test_a_page_need_not_name_the_only_group_that_is_left(removed_at, expected):
    web = replace(WEB, name="web", groups=(Group(name="frontend"), Group(name="backend")))
    lives = [
        life(0, 100, job=web, crashed=True),
        life(200, job=web),
        life(0, removed_at, job=web, group="backend", alloc="two"),
    ]
    removal = act(Kind.REMOVE_GROUP, removed_at, END, target=web.key, group="backend")
    titles = {138: "CRITICAL: prod/web is down", 240: "RESOLVED: prod/web works again"}
    messages = [Message(at, OPERATORS, title, "Task app failed.\nAlert: NomadJobDown") for at, title in titles.items()]
    whole = replace(record(lives, messages, [removal], jobs=(web,)), copies=tuple(messages))

    found = judge(replace(whole, is_standalone=True)).violations

    assert expected == {each.kind for each in found if each.at == 138}


@pytest.mark.parametrize(
    ("announced_at", "other_page_at", "broken"),
    [((142,), 170, []), ((142,), 230, [Flaw.TEXT]), ((142, 155), 170, []), ((142, 155), 230, [Flaw.TEXT])],
)
def test_an_update_may_leave_out_a_job_that_a_later_page_has_taken(announced_at, other_page_at, broken):
    web = replace(WEB, name="web")
    lives = [life(0, 100, job=web, crashed=True), life(400, job=web)]
    said = [
        *((at, "CRITICAL: 2 clients are down", "Affected: prod/web\n", "0123abcd") for at in announced_at),
        (other_page_at, "CRITICAL: prod/web is down", "", ""),
        (200, "CRITICAL: 2 clients are down", "", "0123abcd"),
        (440, "RESOLVED: prod/web works again", "", ""),
    ]
    messages = [
        Message(at, OPERATORS, title, f"{lines}Incident: http://s/?incident={incident}\nAlert: NomadJobDown")
        for at, title, lines, incident in sorted(said)
    ]

    found = judge(replace(record(lives, messages, jobs=(web,)), is_standalone=True)).violations

    assert broken == [each.kind for each in found if each.name and each.at == 200]


@pytest.mark.parametrize(("has_sidecar", "expected"), [(False, []), (True, [Flaw.TEXT])])
def test_a_page_need_not_name_the_only_task_of_a_group(has_sidecar, expected):
    web = replace(WEB, name="web", groups=(replace(WEB.groups[0], has_sidecar=has_sidecar),))
    lives = [life(0, 100, job=web, crashed=True), life(400, job=web)]
    crash = replace(of_web(Kind.CRASH, 100, 390), target=web.key)
    messages = [Message(138, OPERATORS, "CRITICAL: prod/web is down", "Exit code 3.\nAlert: NomadJobDown")]

    found = judge(replace(record(lives, messages, [crash], jobs=(web,)), is_standalone=True)).violations

    assert expected == [each.kind for each in found if each.name and each.at == 138]
