"""No fault comes back that the stories have found."""

import pytest

from tests.stories import fixed_deliveries
from tests.stories.events import Event, Kind, Setup
from tests.stories.fixed_faults import RECOVERY_STAYS_UNPROVEN, STORIES, story
from tests.stories.known_faults import new_findings
from tests.stories.sampling import sampled
from tests.stories.shrinking import narration
from tests.stories.story import tell
from tests.telemetry.recovery import network


@pytest.mark.parametrize("name", sampled(STORIES))
def test_the_story_keeps_the_promises(name):
    verdict = tell(STORIES[name])

    assert [] == [narration(verdict, finding) for finding in new_findings(verdict)]


@pytest.mark.slow
@pytest.mark.parametrize("name", fixed_deliveries.STORIES)
def test_the_story_of_a_delivery_has_no_finding(name):
    verdict = tell(fixed_deliveries.STORIES[name])

    assert [] == [narration(verdict, finding) for finding in verdict.findings]


@pytest.mark.slow
def test_a_restart_after_an_unseen_outage_is_not_quoted_as_its_cause():
    events = (
        Event(30, Kind.SERVE_STOPS, "first", 73.5),
        Event(50.5, Kind.CRASH, "proxy", 50),
        Event(125, Kind.SERVE_STOPS, "first", 88.2),
        Event(150, Kind.TEMPLATE_RESTARTS, "proxy", 40),
    )

    verdict = tell(story(Setup.ONE_SERVE, *events, until=260))

    [report] = (text for _, text in verdict.texts if "WARNING: (late, now over) shop/proxy" in text)
    assert "template" not in report


@pytest.mark.slow
def test_a_job_whose_silenced_page_was_withdrawn_pages_if_it_fails_again():
    relapse = Event(310, Kind.CHECKS_FAIL, "db", 400)

    verdict = tell(story(Setup.ONE_SERVE, *RECOVERY_STAYS_UNPROVEN, relapse, until=360, seed=460060))

    assert any(text.startswith("CRITICAL: shop/db") for _, text in verdict.texts)


@pytest.mark.slow
@pytest.mark.parametrize("silenced_at", [195, 230], ids=["before its page", "after it"])
@pytest.mark.parametrize("setup", [Setup.NOTIFY, Setup.ONE_SERVE], ids=lambda setup: setup.name)
def test_the_end_of_a_silence_pages_for_a_flapping_job_only_when_it_fails_again(setup, silenced_at):
    crashes = (Event(at, Kind.CRASH, "wiki", 70) for at in (30, 180, 450))
    silence = Event(silenced_at, Kind.SILENCE_JOB, "wiki", 350 - silenced_at)

    verdict = tell(story(setup, *crashes, silence, until=520))

    assert [] == [text for at, text in verdict.texts if 300 < at < 450]
    assert [] == verdict.findings


@pytest.mark.slow
def test_a_proven_purge_ends_a_page_although_nomad_has_lost_another_job():
    events = (
        Event(10, Kind.PREVIEW, "pr-1 breaks", 190),
        Event(180, Kind.TOKEN_DENIED, "", 120),
        Event(175, Kind.RESTORE, "fresh", 300),
        Event(260, Kind.PREVIEW, "pr-1 never-works", 300),
    )

    verdict = tell(story(Setup.ONE_SERVE, *events, until=400))

    assert any(text.startswith("PURGED: shop/pr-1") for _, text in verdict.texts)


WIKI_FAILS = Event(30, Kind.CRASH, "wiki", 70)


@pytest.mark.slow
@pytest.mark.parametrize("setup", [Setup.NOTIFY, Setup.ONE_SERVE], ids=lambda setup: setup.name)
@pytest.mark.parametrize(
    ("events", "flapping"),
    [
        ((WIKI_FAILS, Event(380, Kind.CRASH, "wiki", 70)), [False, True]),
        ((Event(30, Kind.CRASH, "wiki", 250), Event(85, Kind.CLIENT_LAGS, "wiki", 80)), [False]),
        ((WIKI_FAILS, Event(90, Kind.SERVE_STOPS, "first", 300), Event(500, Kind.CRASH, "wiki", 70)), [False, False]),
    ],
    ids=["a relapse", "late task updates fake no recovery", "an old recovery is seen late"],
)
def test_only_a_relapse_is_called_flapping(setup, events, flapping):
    verdict = tell(story(setup, *events, until=600))

    titles = [text.partition("\n")[0] for _, text in verdict.texts if text.startswith("CRITICAL: shop/wiki")]
    assert flapping == ["(flapping)" in title for title in titles]


@pytest.mark.slow
@pytest.mark.parametrize("setup", [Setup.NOTIFY, Setup.ONE_SERVE], ids=lambda setup: setup.name)
@pytest.mark.parametrize(
    "faults",
    [
        (Event(5, Kind.CLIENTS_DIE, "edge-1", 130), Event(25, Kind.CRASH, "wiki", 400)),
        (Event(5, Kind.CRASH, "wiki", 115), Event(85, Kind.CLIENTS_DIE, "edge-1", 130)),
    ],
    ids=["the replacement fails", "the replacement serves"],
)
def test_a_process_without_state_does_not_blame_a_client_that_is_back(setup, faults):
    events = (*faults, Event(305, Kind.STATE_LOST, "first", 70))

    verdict = tell(story(setup, *events, until=430))

    assert [] == [narration(verdict, finding) for finding in verdict.findings]


@pytest.mark.slow
def test_a_page_ends_in_time_on_a_busy_client_with_a_long_collection_interval(monkeypatch):
    monkeypatch.setattr(network, "COLLECTION_SECONDS", 30)

    verdict = tell(story(Setup.NOTIFY, WIKI_FAILS, until=300))

    assert [] == [narration(verdict, finding) for finding in verdict.findings]
    assert any(text.startswith("RESOLVED: shop/wiki") and at < 200 for at, text in verdict.texts)


@pytest.mark.slow
def test_a_restart_posts_no_old_end_into_the_group_of_a_fall_back():
    """That end repeated the fall-back's page, and gave its "resolved" the text of the outage before."""
    events = Event(30, Kind.QUORUM_LOST, "", 30), Event(226, Kind.SERVE_STOPS, "first", 58)
    verdict = tell(fixed_deliveries.story(*events, Event(244, Kind.QUORUM_LOST, "", 42), seed=639219))

    assert [] == verdict.findings
    assert 1 == narration(verdict).count("RESOLVED: Nomad has a leader again")


def _serves_stop(at, seconds):
    return tuple(Event(at, Kind.SERVE_STOPS, name, seconds) for name in ("first", "second"))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("stops", "lost_again_at", "pages"),
    [(_serves_stop(110, 18), 137, 2), (_serves_stop(50, 55), 130, 2), ((), 120, 1)],
    ids=["serve has missed the recovery", "the fall-back delays the end", "the leader lasts for seconds"],
)
def test_a_second_loss_of_the_quorum_pages_while_the_first_page_is_open(stops, lost_again_at, pages):
    losses = (Event(30, Kind.QUORUM_LOST, "", 85), Event(lost_again_at, Kind.QUORUM_LOST, "", 60))

    verdict = tell(fixed_deliveries.story(*losses, *stops, setup=Setup.TWO_SERVES))

    during = [text.partition(":")[0] for at, text in verdict.texts if lost_again_at < at < lost_again_at + 60]
    afterwards = [text.partition("\n")[0] for at, text in verdict.texts if at > lost_again_at + 60]
    assert ["CRITICAL"] * (pages - 1) == during
    assert ["RESOLVED: Nomad has a leader again"] * pages == afterwards
    assert [] == verdict.findings
