"""The judge on pages about the cluster, and on a pager's incidents. Each rule has a planted violation."""

import pytest
from msgspec.structs import replace

from tests.drill.judge.violations import Breach
from tests.drill.randomized.cluster_truth import ManyClients
from tests.drill.randomized.findings import Flaw, Limit
from tests.drill.randomized.record import CRITICAL, SERVES, WARNING, Host, Kind, Listing, Notice
from tests.drill.randomized.test_promises import (
    END,
    FALSE,
    MISSED,
    OUTAGE,
    RESOLVED,
    TRUE_PAGE,
    WEB,
    act,
    findings,
    life,
    of_web,
    record,
)

TWICE, ENDLESS, LABELS = Breach.PAGED_TWICE, Breach.NO_END, Flaw.LABELS
QUORUM, MANY, ZONE = "NomadQuorumLost", "NomadManyClientsDown", "NomadZoneDown"


def paged(name, opened, closed=None, **fields):
    key = " ".join([name, fields.get("job", ""), fields.get("client", "")])
    first = Notice(at=opened, alert=name, **{"key": key} | fields)
    return [first] if closed is None else [first, replace(first, at=closed, is_firing=False)]


def broken(notices=(), acts=(), *, leaderless=(), lives=(), messages=(), **fields):
    writes = tuple(at for at in range(END + 1) if not any(start < at < end for start, end in leaderless))
    whole = replace(record(lives, messages, acts), notices=tuple(notices), writes=writes, **fields)
    return findings(whole)


def ready(*names, since=0):
    return [Listing(name, "ready", since, END) for name in names]


def lost(*names, start=100, end=200, **fields):
    states = (("ready", 0, start), ("down", start, end), ("ready", end, END))
    return [Listing(name, *state, **fields) for name in names for state in states if state[1] < state[2]]


@pytest.mark.parametrize(
    ("notices", "expected"),
    [
        (paged(QUORUM, 139, 270), []),
        (paged("NomadNoLeader", 130, 200), []),
        ([], [MISSED]),
        (paged(QUORUM, 120, 200, severity=WARNING), [MISSED]),
        (paged(QUORUM, 140, 200), [MISSED]),
        (paged(QUORUM, 120, 160), [RESOLVED]),
        (paged(QUORUM, 120), [ENDLESS]),
        (paged(QUORUM, 120, 200) + paged(QUORUM, 150, 200, key="2"), [TWICE]),
        (paged("NomadNoLeader", 120, 200) + paged(QUORUM, 150, 200), [TWICE]),
        (paged(QUORUM, 120, 200) + paged(QUORUM, 400, 420), [FALSE]),
        (paged(QUORUM, 120, 200) + paged("NomadKeyringBroken", 120, 200), [FALSE]),
        (paged(QUORUM, 120, 200) + paged("OutriderRulesFailing", 120, 200, severity=WARNING), [Breach.FALSE_DOWN]),
        (paged(QUORUM, 120, 150) + paged(QUORUM, 150, 200), []),
    ],
)
def test_a_lost_quorum_is_one_page(notices, expected):
    """Writes fail from 100 to 180 s. In the last case, one webhook swaps two alerts of the same incident."""
    assert expected == broken(notices, leaderless=[(100, 180)])


@pytest.mark.parametrize("at", [175, 190])
def test_no_resolved_about_the_quorum_may_be_lost_in_a_restart(at):
    acts = [act(kind, at, at + 6) for kind in (Kind.PROMETHEUS_RESTARTED, Kind.ALERTMANAGER_RESTARTED)]

    assert [ENDLESS] == broken(paged(QUORUM, 120), acts, leaderless=[(100, 180)])


def test_the_page_about_the_leader_is_late_only_while_serve_and_the_rules_both_are():
    late, outage = paged(QUORUM, 158, 200), [(100, 180)]
    restart, dead = act(Kind.PROMETHEUS_RESTARTED, 110, 115), act(Kind.EXPORTER_KILLED, 100, 180)

    assert [MISSED] == broken(late, leaderless=outage, rules_slower=20)
    assert [MISSED] == broken(late, [restart], leaderless=outage)
    assert [MISSED] == broken(late, [dead], leaderless=outage)
    assert [] == broken(late, [dead], leaderless=outage, rules_slower=20)
    assert [] == broken(late, [dead, restart], leaderless=outage)


@pytest.mark.parametrize(("at", "expected"), [(121, []), (122, [MISSED])])
def test_a_dead_majority_has_the_shorter_promise(at, expected):
    assert expected == broken(paged(QUORUM, at, 200), [act(Kind.QUORUM_LOST, 100, 180)], leaderless=[(100, 180)])


def test_a_second_outage_notifies_after_a_restart():
    """The page that is left over from the first outage is not enough."""
    restart = [act(Kind.PROMETHEUS_RESTARTED, 145, 160), act(Kind.ALERTMANAGER_RESTARTED, 145, 160)]
    twice = [(100, 150), (185, 285)]

    assert [MISSED] == broken(paged(QUORUM, 120, 300), restart, leaderless=twice)
    assert [] == broken(paged(QUORUM, 120) + paged(QUORUM, 230, 300), restart, leaderless=twice)


def test_a_page_that_waited_for_alertmanager_excuses_no_second_one():
    restart, twice = [act(Kind.ALERTMANAGER_RESTARTED, 105, 170)], [(100, 150), (185, 285)]
    two = paged(QUORUM, 190, 300) + paged(QUORUM, 210, 300, key="2")

    assert [TWICE] == broken(two, restart, leaderless=twice)


def test_a_long_loss_of_the_quorum_is_blindness():
    """The page about the quorum reports both."""
    assert [MISSED, MISSED] == broken(leaderless=[(100, 220)])
    assert [] == broken(paged(QUORUM, 120, 260), leaderless=[(100, 220)])


@pytest.mark.parametrize(
    ("kinds", "text", "expected"),
    [
        ([Kind.MONITORING_CUT], "or the monitoring is cut off", []),
        ([Kind.MONITORING_CUT], "the quorum is lost", [Flaw.TEXT]),
        ([Kind.SERVERS_HIDDEN], "cut off", [FALSE]),
        ([Kind.ANSWERS_DROPPED], "cut off", [FALSE]),
        ([Kind.SERVERS_HIDDEN, Kind.EXPORTER_KILLED], "cut off", [Limit.HIDDEN_SERVERS]),
    ],
)
def test_monitoring_that_is_cut_off_may_page_if_it_says_so(kinds, text, expected):
    """It must reach no agent, or no server while no serve runs."""
    assert expected == broken(paged(QUORUM, 120, 180, text=text), [act(kind, 100, 160) for kind in kinds])


@pytest.mark.parametrize(
    ("at", "severity", "expected"), [(115, "critical", []), (125, "critical", [MISSED]), (115, "warning", [MISSED])]
)
def test_the_first_message_of_a_shared_incident_pages_for_its_cause(at, severity, expected):
    key = '{}:{about="Clients are cut off"}'
    first = Notice(at=at, alert="NomadJobDown", key=key, severity=severity)
    update = Notice(at=at + 300, alert=MANY, key=key, is_firing=False)

    assert expected == broken([first, update], listings=lost("a", "b") + ready("c"))


def test_many_lost_clients_page_within_20_seconds():
    """The clock stands still while no serve sees."""
    two = lost("a", "b") + ready("c")

    assert [] == broken(paged(MANY, 120, 260), listings=two)
    assert [MISSED] == broken(listings=two)
    assert [MISSED] == broken(paged(MANY, 121, 260), listings=two)
    assert [RESOLVED] == broken(paged(MANY, 120, 180), listings=two)
    assert [] == broken(paged(MANY, 160, 260), [act(Kind.TOKEN_REVOKED, 90, 130)], listings=two)


@pytest.mark.parametrize(
    "listings",
    [
        pytest.param(ready("a", "b"), id="ready"),
        pytest.param(lost("a", "b") + ready(*"cdefghijk"), id="less than a fifth"),
        pytest.param(lost("a", "b", is_eligible=False), id="drained"),
        pytest.param(lost("a") + lost("b", start=20), id="dead before the monitoring"),
        pytest.param(lost("a", "b") + ready("c", since=60), id="one is replaced"),
    ],
)
def test_clients_that_do_not_count_as_lost_must_not_page(listings):
    """Silence is right, and a page is false."""
    assert [] == broken(listings=listings, watched=30)
    assert [FALSE] == broken(paged(MANY, 115, 200), listings=listings, watched=30)


def test_a_replacement_is_new_and_counts_once():
    """One new client does not replace three, and one that joined six minutes before replaces none."""
    assert [MISSED] == broken(listings=lost("a", "b", "c") + ready("d", since=60))
    assert [MISSED] == broken(listings=lost("a", "b", start=420, end=500) + ready("d", since=60))


@pytest.mark.parametrize(("second", "expected"), [(600, [(600, 900)]), (800, [])])
def test_losses_of_one_outage_are_ten_minutes_apart_at_most(second, expected):
    """The first client is lost at 100 s."""
    losses = replace(record([]), listings=lost("a", end=900) + lost("b", start=second, end=900))

    assert [expected] * 2 == [list(ManyClients(losses, is_certain=each).spans()) for each in (True, False)]


COLLECTED = [each for each in lost("a", "b") if each.start < 200]


def test_a_collection_does_not_end_the_page_about_clients():
    """Nomad no longer lists them from 200 s."""
    assert [] == broken(paged(MANY, 115), listings=COLLECTED)
    assert [RESOLVED] == broken(paged(MANY, 115, 240), listings=COLLECTED)


@pytest.mark.parametrize(
    "listings",
    [
        pytest.param(lost("a", "b", end=END) + ready("c", since=200), id="replaced"),
        pytest.param(
            [*COLLECTED, *(Listing(name, "down", 200, 220, is_eligible=False) for name in "ab")], id="retired"
        ),
    ],
)
def test_the_page_about_clients_ends_without_their_return(listings):
    """At 200 s, fewer than two are missing."""
    assert [] == broken(paged(MANY, 115, 240), listings=listings)
    assert [ENDLESS] == broken(paged(MANY, 115), listings=listings)


def test_a_zone_is_down_when_all_its_agents_are_dead():
    """Its page also reports its clients. A client that never joined does not keep the zone alive."""
    hosts = (Host("s", "dc1", is_server=True), Host("a", "dc1"), Host("b", "dc1"), Host("unused", "dc1"))
    dead = [act(Kind.SERVER_KILLED if name == "s" else Kind.CLIENT_KILLED, 100, 200, target=name) for name in "sab"]
    zone = {"hosts": hosts, "listings": ready("a", "b")}

    assert [] == broken(paged(ZONE, 135, 260), dead, hosts=hosts, listings=lost("a", "b", start=115))
    assert [MISSED] == broken([], dead, **zone)
    assert [MISSED] == broken(paged(ZONE, 136, 260), dead, **zone)
    assert [ENDLESS] == broken(paged(ZONE, 130), dead, **zone)
    assert [FALSE] == broken(paged(ZONE, 130, 200), dead[:2], **zone)
    assert [FALSE] == broken(paged(ZONE, 130, 200), [dead[0], act(Kind.CLIENTS_HIDDEN, 100, 200)], **zone)


def test_one_dead_serve_warns_and_excuses_nothing():
    """Only the death of both stops the clock."""
    one, other = (act(Kind.ONE_SERVE_KILLED, 100, 200, target=name) for name in SERVES)
    warned = paged("OutriderExporterDown", 150, severity=WARNING)

    assert [MISSED] == broken(acts=[one])
    assert [MISSED] == broken(warned, [one], lives=OUTAGE)
    assert [] == broken(warned, [one, other], lives=OUTAGE)


def of_job(opened, severity=CRITICAL, **fields):
    return paged("NomadJobDown", opened, 240, job=WEB.key, group="frontend", severity=severity, **fields)


@pytest.mark.parametrize(
    ("lowered", "notices", "expected"),
    [
        (50, of_job(142, WARNING), []),
        (50, of_job(142), [LABELS]),
        (150, of_job(142), []),
        (150, of_job(142, WARNING), [LABELS]),
        (150, of_job(142, team="other"), [LABELS]),
        (150, of_job(142) + of_job(170, WARNING), [LABELS]),
        (150, of_job(142) + of_job(170, WARNING, key="2"), [TWICE]),
    ],
)
def test_meta_applies_from_the_next_page(lowered, notices, expected):
    """The job is down from 100 s, and its severity is lowered before or after the page."""
    change = [of_web(Kind.SEVERITY, lowered, END, part=WARNING)]

    assert expected == broken(notices, change, lives=OUTAGE, messages=TRUE_PAGE)


def test_an_old_incident_may_not_report_an_outage_that_has_its_own_page():
    key, lives = '{}:{about="Clients are lost"}', [life(0, 20, crashed=True), life(30, 100, crashed=True), life(200)]
    notices = paged("NomadClientDown", 25, key=key, severity=WARNING) + of_job(142) + of_job(170, key=key)

    assert [TWICE] == broken(notices, lives=lives, messages=TRUE_PAGE)


def test_meta_can_make_a_warning_critical():
    """Without that `meta`, or for a job that never had trouble, the severity is wrong."""
    looping = paged("NomadJobCrashLooping", 180, 240, job=WEB.key)
    raised = [of_web(Kind.SEVERITY, 150, END, part=CRITICAL)]

    assert [] == broken(looping, raised, lives=OUTAGE, messages=TRUE_PAGE)
    assert [LABELS] == broken(looping, lives=OUTAGE, messages=TRUE_PAGE)
    assert [LABELS] == broken(looping, raised, lives=[life(0)])


def test_a_job_that_broke_before_the_monitoring_may_page():
    """Its next outage must page."""
    again = [OUTAGE[0], life(200, 300, crashed=True)]

    assert [] == broken(lives=OUTAGE, watched=110)
    assert [] == broken(lives=OUTAGE, messages=TRUE_PAGE, watched=110)
    assert [MISSED] == broken(lives=again, watched=110)
