"""An answer is a silence in Alertmanager. Each test judges by the notifications of the model."""

import pytest

from compose.alertmanager_api.api import Matcher
from compose.alertmanager_api.silence_words import coverage_of
from compose.serve.alertmanager.acknowledging import ENDS_SECONDS, VALID_SECONDS
from compose.serve.alertmanager.receipts import RECEIPT
from compose.serve.answering.answers import LINK_SECONDS, NotAnswered
from compose.serve.answering.links import SIGNATURE, query_in
from compose.serve.answering.silences import SilenceKind, new_silence
from compose.serve.web.forms import answer_incident
from compose.settings.file import parse_settings
from telemetry.alerting.alerts import AT_RISK, CLIENT_DOWN, CRASH_LOOPING, JOB_DOWN, QUORUM_LOST
from telemetry.alerting.records import Brief
from telemetry.alerting.results import Finding
from tests.compose.delivery.world import LOST, PAGE_SECONDS, SETTINGS, START, TURN, World

REPEAT = 300
SIGNED = SETTINGS.replace(':4650"}', ':4650", signed_links: true}') + f"repeat_interval: {REPEAT}s\n"


def paged(*jobs, serves=1, text=SIGNED, **fields):
    return World(serves=serves, text=text).wait(10).down(*jobs, **fields).wait(PAGE_SECONDS + 4)


def link_in(world, receiver="operators"):
    """Return the query of the link in the last notification."""
    flush = next(each.flush for each in reversed(world.alertmanager.notifications) if each.receiver == receiver)
    return query_in((flush.firing or flush.resolved)[0].annotations["incident_url"])


def answer(world, how="acknowledge", serve=None, receiver="operators"):
    answers = (serve or world.serve).answers
    query = link_in(world, receiver)
    getattr(answers, how)(answers.of_link(query).key, "ada")
    return query


def silences(world):
    return [each for each in world.alertmanager.silences() if not each.covers({"alertname": RECEIPT})]


@pytest.mark.parametrize("serves", [1, 2])
def test_an_acknowledged_page_does_not_repeat_and_gets_one_end(serves):
    world = paged("web", serves=serves)
    query = answer(world, serve=world.serves[-1])
    world.wait(REPEAT + 100)
    assert [serve.answers.of_link(query).acknowledgement.person for serve in world.serves] == ["ada"] * serves
    [silence] = silences(world)
    assert (silence.created_by, silence.comment[:22]) == ("ada", "Acknowledged by ada at")
    world.up("web").wait(REPEAT + 100)
    assert world.got() == ["web/", "/web"]
    assert not silences(world)
    assert {serve.answers.of_link(query).notified.end.title for serve in world.serves} == {"RESOLVED: web works again"}


def test_without_an_answer_the_page_repeats():
    assert paged("web").wait(REPEAT + 100).got() == ["web/", "web/"]


def test_the_silence_covers_no_other_alert():
    world = paged("web")
    answer(world)
    [silence], [alert] = silences(world), world.alertmanager.firing()
    others = [{"exported_job": "web2"}, {"namespace": "x"}, {"region": "eu"}]
    assert silence.covers(alert.labels)
    assert not any(silence.covers(alert.labels | other) for other in others)
    assert world.wait(30).down("api").wait(PAGE_SECONDS + 4).got() == ["web/", "api/"]


def test_one_answer_covers_the_groups_of_a_job_that_share_a_message():
    world = World(text=SIGNED).wait(10)
    for group in "gh":
        world.findings[JOB_DOWN][group] = Finding(("default", "web", group), "It failed.")
    query = answer(world.wait(PAGE_SECONDS + 4))
    assert len(world.wait(REPEAT + 50).serve.answers.of_link(query).records) == 2
    assert world.got() == ["web web/"]
    answer(world, "undo_acknowledgement")
    assert not silences(world)


@pytest.mark.parametrize("how", ["acknowledge", "quiet"])
@pytest.mark.parametrize("is_there_first", [True, False])
def test_the_end_of_another_warning_in_the_same_message_does_not_close_it(how, is_there_first):
    """Alertmanager would send "resolved" for the group, and then no end for the silenced warning."""
    world = World(text=SIGNED).wait(10)
    for name in "ab" if is_there_first else "a":
        world.findings[CLIENT_DOWN][name] = Finding((name,), "It does not answer.")
    answer(world.wait(120), how)
    world.wait(100).findings[CLIENT_DOWN]["b"] = Finding(("b",), "It does not answer.")
    del world.wait(100).findings[CLIENT_DOWN]["b"]
    assert all(each.firing for each in world.wait(150).alertmanager.notifications)

    del world.findings[CLIENT_DOWN]["a"]
    assert not world.wait(150).alertmanager.notifications[-1].firing


def by_hand(group_by):
    world = World(text=SIGNED)
    route = {"receiver": "operators", "group_by": group_by, "group_wait": "5s", "group_interval": "20s"}
    world.alertmanager.model.reload(route=route | {"repeat_interval": f"{REPEAT}s"})
    return world.wait(10)


def test_a_route_that_groups_two_jobs_is_acknowledged_as_a_whole():
    world = by_hand(["alertname"]).down("db", "web").wait(30)
    answer(world)

    assert world.wait(60).up("web").wait(REPEAT).got() == ["db web/"]
    assert world.up("db").wait(30).got() == ["db web/", "/db web"]


@pytest.mark.parametrize("how", ["acknowledge", "quiet"])
def test_a_route_that_takes_the_alerts_of_other_programs_has_no_buttons(how):
    world = by_hand(["cluster"]).down("db").wait(30)

    with pytest.raises(NotAnswered, match="`outrider check` prints the line to add"):
        answer(world, how)
    assert not silences(world)


def test_a_job_that_joins_pages_and_ends_the_acknowledgement():
    world = paged("a", "b", cause=LOST)
    query = answer(world)
    world.wait(60).down("c", cause=LOST).wait(60)
    assert world.got() == ["a b/", "a b c/"]
    assert world.serve.answers.of_link(query).acknowledgement is None
    assert world.wait(REPEAT).got()[2:] == ["a b c/"]


def test_a_recovery_keeps_the_acknowledgement_and_is_named_by_the_end():
    world = paged("a", "b", cause=LOST)
    query = answer(world)
    world.wait(70).up("a").wait(REPEAT + 50)
    assert world.got() == ["a b/"]
    assert world.serve.answers.of_link(query).acknowledgement.person == "ada"
    assert world.up("b").wait(60).got()[1:] == ["/a b"]


def test_the_end_of_a_teams_job_lifts_the_acknowledgement():
    world = World(text=SIGNED).wait(10).down("a", cause=LOST, team="shop").down("b", cause=LOST).wait(20)
    [link] = (each.annotations["incident_url"] for each in world.alertmanager.firing() if "team" not in each.labels)
    world.serve.answers.acknowledge(world.serve.answers.of_link(query_in(link)).key, "ada")

    world.wait(100).up("a").wait(TURN + round(ENDS_SECONDS))

    assert (world.got("shop"), world.got(), silences(world)) == (["a/", "/a"], ["a b/", "b/a"], [])


def test_a_rise_to_critical_pages():
    world = World(text=SIGNED).wait(10)
    world.findings[CRASH_LOOPING]["a"] = Finding(("default", "a", "g"), "It failed.", cause=LOST)
    world.findings[CRASH_LOOPING]["b"] = Finding(("default", "b", "g"), "It failed.", cause=LOST)
    answer(world.wait(30))
    world.wait(30).down("a", cause=LOST).wait(REPEAT + 50)
    severities = [
        {alert.labels["severity"] for alert in each.flush.firing} for each in world.alertmanager.notifications
    ]
    assert ["critical" in each for each in severities] == [False, True, True]


@pytest.mark.parametrize("serves", [1, 2])
def test_the_repeats_resume_when_serve_dies(serves):
    world = paged("web", serves=serves)
    answer(world)
    world.wait(REPEAT + 50)
    for serve in world.serves:
        serve.is_running = False
    assert world.got() == ["web/"]
    assert world.wait(int(VALID_SECONDS) + 15).got() == ["web/", "web/"]


def test_the_other_process_keeps_the_acknowledgement_and_the_link():
    world = paged("web", serves=2)
    query = answer(world)
    [decider] = (serve for serve in world.serves if serve.decides)
    [other] = (serve for serve in world.serves if not serve.decides)
    decider.is_running = False
    world.wait(REPEAT + 100)
    assert other.answers.of_link(query).acknowledgement.person == "ada"
    assert query_in(world.alertmanager.firing()[0].annotations["incident_url"]) == query
    assert world.up("web").wait(120).got() == ["web/", "/web"]


@pytest.mark.parametrize("keeps_state", [True, False])
def test_a_restart_keeps_the_acknowledgement_and_the_link(keeps_state):
    world = paged("web", brief=Brief(since=START, is_only_group=True))
    query = answer(world)
    world.serve.is_running = False
    world.wait(45).serve.start(keeps_state=keeps_state)
    assert world.wait(REPEAT + 50).serve.answers.of_link(query).acknowledgement.person == "ada"
    assert world.up("web").wait(60).got() == ["web/", "/web"]


def test_a_restart_of_alertmanager_keeps_the_acknowledgement():
    world = paged("web")
    answer(world)
    world.wait(50).alertmanager.restart()
    assert world.wait(REPEAT).up("web").wait(60).got() == ["web/", "/web"]


@pytest.mark.parametrize("is_in_alertmanager", [True, False])
def test_an_ended_silence_leaves_the_incident_unacknowledged(is_in_alertmanager):
    world = paged("web")
    query = answer(world)
    world.wait(100)
    if is_in_alertmanager:
        world.alertmanager.end_silence(silences(world)[0].id)
    else:
        answer(world, "undo_acknowledgement")
    assert world.wait(REPEAT).serve.answers.of_link(query).acknowledgement is None
    assert world.got() == ["web/", "web/"]


def test_the_end_arrives_although_alertmanager_has_forgotten_the_page():
    world = paged("web")
    answer(world)
    world.wait(1_900).up("web").wait(90)
    assert world.got() == ["web/", "web/", "/web"]
    assert "(late, now over)" in world.alertmanager.notifications[1].flush.firing[0].annotations["effect"]


def test_the_end_of_a_forgotten_warning_arrives_too():
    world = World(text=SIGNED).wait(10)
    world.findings[AT_RISK][""] = Finding((), "One more failure loses the quorum.")
    answer(world.wait(120))
    world.wait(1_900).findings[AT_RISK].clear()
    assert world.wait(400).got()[-2:] == ["NomadQuorumAtRisk/", "/NomadQuorumAtRisk"]


def test_an_acknowledgement_lasts_a_day_at_most():
    world = paged("web")
    answer(world)
    while world.got() == ["web/"]:
        world.advance(8)
        world.wait(1)
    assert 86_400 <= world.alertmanager.notifications[-1].at <= 86_500


def test_the_end_waits_if_the_silence_cannot_be_lifted():
    world = paged("web")
    query = answer(world)
    world.alertmanager.allows_expiry = False
    world.wait(50).up("web").wait(30)
    assert "405" in world.serve.answers.problem
    assert world.wait(int(VALID_SECONDS)).got() == ["web/", "/web"]
    with pytest.raises(NotAnswered, match="has ended"):
        world.serve.answers.acknowledge(world.serve.answers.of_link(query).key, "ada")


def test_an_answer_fails_aloud_while_alertmanager_is_away():
    world = paged("web")
    world.alertmanager.model.is_reachable = False
    with pytest.raises(NotAnswered, match="nothing was changed"):
        answer(world)
    assert "no Alertmanager answered" in world.serve.answers.problem


def test_both_processes_list_the_messages_and_the_acknowledgement():
    world = paged("a", "b", cause=LOST, serves=2)
    answer(world, serve=world.serves[-1])
    world.wait(60).up("a").wait(REPEAT + 50).up("b").wait(60)
    for serve in world.serves:
        exchanges = dict.fromkeys((each.at, each.kind.value) for each in serve.posting.feed.sent.hand_over_exchanges())
        assert [kind for _, kind in sorted(exchanges)] == ["first", "acknowledged", "update", "end"]


def test_a_silence_delays_the_end_and_a_quiet_hour_does_not():
    world = paged("web")
    query = answer(world, "quiet")
    assert not world.serve.answers.of_link(query).delays_end
    world.serve.answers.add(new_silence(SilenceKind.JOB, ("default", "web"), world.now, 600, "ada"))
    assert world.serve.answers.of_link(query).delays_end


@pytest.mark.parametrize("how", ["acknowledge", "quiet"])
def test_the_command_names_the_jobs_of_an_answer(how):
    world = paged("a", "b", cause=LOST)
    answer(world, how)
    words = coverage_of(silences(world)[0], parse_settings(SIGNED)).words
    assert words == "NomadJobDown of jobs default/a, default/b"


def test_the_link_of_a_team_neither_shows_nor_acknowledges_the_jobs_of_others():
    world = World(text=SIGNED).wait(10).down("a", cause=LOST, team="shop").down("secret", cause=LOST).wait(20)
    query = link_in(world, "shop")

    assert "secret" not in str(world.serve.answers.of_link(query).notified)
    with pytest.raises(NotAnswered, match="another team"):
        answer(world, receiver="shop")
    assert world.up("a").wait(20).serve.answers.of_link(query).notified.end.title == "RESOLVED: a works again"


def test_a_quiet_hour_holds_back_no_page_of_a_team():
    world = paged("a", "b", cause=LOST)
    answer(world, "quiet")

    assert world.wait(100).down("c", cause=LOST, team="shop").wait(PAGE_SECONDS + 1).got("shop") == ["c/"]


@pytest.mark.parametrize("how", ["acknowledge", "quiet"])
def test_the_end_reaches_a_receiver_that_fails_for_two_minutes(how):
    world = paged("web")
    answer(world, how)
    world.wait(100).alertmanager.is_receiver_down = True
    world.up("web").wait(120).alertmanager.is_receiver_down = False

    assert world.wait(20).got() == ["web/", "/web"]


def test_a_quiet_hour_hides_joins_and_relapses_but_not_the_end():
    world = paged("a", "b", cause=LOST)
    query = answer(world, "quiet")
    world.wait(60).down("c", cause=LOST).wait(100).up("c").wait(100)
    assert world.got() == ["a b/"]
    world.up("a", "b").wait(100)
    assert world.got()[1:] == ["/a b"]
    world.down("a").down("other").wait(100)
    assert world.got()[2:] == ["other/"]
    state = world.serve.answers.of_link(query)
    assert ([record.job[1] for record in state.records], state.quiet_until > world.now) == (["a"], True)
    assert world.up("other").wait(3_200).got()[3:] == ["/other", "a/"]


def test_the_link_ends_its_quiet_hour_and_a_second_press_adds_none():
    world = paged("a", "b", cause=LOST)
    answers, query = world.serve.answers, link_in(world)
    key = answers.of_link(query).key
    answer_incident(answers, key, "quiet", "ada")
    first = [silence.id for silence in silences(world.wait(2))]
    answer_incident(answers, key, "quiet", "ada")
    assert first == [silence.id for silence in silences(world)]
    world.wait(60).up("a", "b").wait(100).down("a").wait(100)
    assert world.got() == ["a b/", "/a b"]

    answer_incident(answers, key, "end-quiet", "ada")

    assert (world.wait(100).got()[2:], answers.silences()) == (["a/"], [])


def test_a_quiet_hour_does_not_hide_the_next_lost_quorum():
    world = World(text=SIGNED).wait(10)
    world.findings[QUORUM_LOST][""] = lost = Finding((), "Two servers are down.")
    answer(world.wait(30), "quiet")
    world.wait(60).findings[QUORUM_LOST].clear()
    world.wait(200).findings[QUORUM_LOST][""] = lost
    assert world.wait(30).got() == ["NomadQuorumLost/", "/NomadQuorumLost", "NomadQuorumLost/"]


def test_a_quiet_hour_is_one_row_that_a_person_can_end():
    world = paged("a", "b", cause=LOST)
    answer(world, "quiet")
    answer(world, "quiet")
    [row] = world.serve.answers.silences()
    assert (row.kind, row.faults) == (SilenceKind.INCIDENT, (("NomadJobDown", "default"),))
    world.serve.answers.end(row.id, "ada")
    assert [each.comment[:12] for each in silences(world)] == ["Acknowledged"]


def test_the_maintenance_of_a_job_is_one_row_beside_other_silences():
    world = World(text=SIGNED).wait(10)
    answers = world.serve.answers
    answers.add(new_silence(SilenceKind.JOB, ("default", "web"), world.now, 600, "ada"))
    world.alertmanager.model.silence([Matcher("severity", "warning")], 900)
    world.alertmanager.model.silence([Matcher("alertname", "DiskFull")], 900)
    world.down("web").wait(60)
    job, other = answers.silences()
    assert (job.subject, other.subject) == (("default", "web"), ('severity="warning"',))
    assert world.got() == []
    answers.end(job.id, "ada")
    assert (len(silences(world)), world.wait(20).got()) == (2, ["web/"])


@pytest.mark.parametrize("name", ["alert", "exported_job", "namespace", "incident", "region", SIGNATURE])
@pytest.mark.parametrize("value", [" ", "x", "\udc80"])
def test_a_changed_link_opens_nothing(name, value):
    world = paged("web")
    query = link_in(world)
    assert world.serve.answers.of_link(query | {"fired": "1", "utm_source": "mail"})
    assert world.serve.answers.of_link(query | {name: value}) is None


def test_a_link_survives_a_new_key_of_its_incident():
    """After a split, a process takes the incidents of its peer, which has opened them under other keys."""
    world = paged("a", "b", cause=LOST)
    query = link_in(world)
    [incident] = world.serve.table.incidents.values()
    incident.key = "outrider-other"
    world.serve.table.incidents = {incident.key: incident}
    assert world.wait(20).serve.answers.of_link(query).key == incident.key


def test_the_link_of_an_ended_incident_names_the_jobs_that_recovered_earlier():
    world = paged("a", "b", cause=LOST)
    query = link_in(world)

    world.up("a").wait(1_000).up("b").wait(20)

    assert world.serve.answers.of_link(query).notified.end.title == "RESOLVED: a and b work again"


def test_a_link_expires_a_day_after_the_end():
    world = paged("web")
    query = link_in(world)
    world.up("web").wait(300).serve.start()
    assert world.wait(20).serve.answers.of_link(query).notified.end
    world.advance(LINK_SECONDS)
    assert world.wait(20).serve.answers.of_link(query) is None


def test_an_upgrade_signs_no_link_and_no_peer_can_read_a_signature():
    assert SIGNATURE not in link_in(paged("web", text=SETTINGS))
    world = paged("web")
    query = link_in(world)
    assert query[SIGNATURE].encode() not in bytes(world.serve.region_state.peers.standing().incidents)
    world.serve.start(text=SETTINGS)
    assert world.wait(5).serve.answers.of_link(query) is None


@pytest.mark.parametrize(("replicas", "is_forgotten"), [(2, False), (1, True)])
def test_an_acknowledgement_is_lifted_only_when_no_alertmanager_could_repeat_its_page(replicas, is_forgotten):
    """Silences are replicated, and alerts are not. A repeat is overdue, so the next turn of any replica sends it."""
    world = World(alertmanagers=replicas, text=SIGNED).wait(10).down("web").wait(PAGE_SECONDS + 4)
    answer(world)
    world.wait(3 * REPEAT if is_forgotten else REPEAT + 50)
    stale_at_lift = []
    end_silence = world.alertmanager.end_silence

    def lift(silence_id):
        firing = (alert for each in world.alertmanagers for alert in each.firing())
        stale_at_lift.append([alert for alert in firing if alert.annotations.get("change") != "over"])
        end_silence(silence_id)

    world.alertmanager.end_silence = lift
    world.up("web").wait(100)

    assert [[]] == stale_at_lift
    assert (["web/", "web/", "/web"] if is_forgotten else ["web/", "/web"]) == world.got()


def test_a_quiet_hour_does_not_cover_a_teams_job_that_was_over_before_it():
    world = World(text=SIGNED).wait(10).down("a", cause=LOST).down("b", team="shop", cause=LOST).wait(60)
    answer(world.up("b").wait(100), "quiet")

    assert ["b/", "/b", "b/"] == world.wait(30).down("b", team="shop").wait(30).got("shop")


def test_a_job_that_joins_as_another_one_ends_lifts_the_acknowledgement_at_once():
    world = paged("a", "b", cause=LOST)
    answer(world)

    world.wait(100).up("a").down("c", cause=LOST).wait(2)

    assert not silences(world)
