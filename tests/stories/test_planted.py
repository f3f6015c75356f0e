"""The stories find each planted fault, without being told where it is."""

import pytest

from tests.drill.judge.violations import Breach
from tests.stories import planted
from tests.stories.events import Event, Kind, Plan, Setup
from tests.stories.known_faults import new_violations
from tests.stories.plan import draw
from tests.stories.story import tell
from tests.stories.test_known_faults import STORIES

PLANTED = [
    (planted.silences_never_end, 48, 400, Breach.MISSED),
    (planted.a_silenced_cause_never_ends, 111, 300, Breach.MISSED),
    (planted.one_line_for_all_incidents, 9, 450, Breach.MISSED),
    (planted.no_short_form, 54, 600, Breach.MISSED),
    (planted.no_backoff, 6, 100, Breach.NO_NEWS),
    (planted.redirect_counts_as_sent, 15, 400, Breach.MISSED),
    (planted.ended_alerts_are_dropped, 4, None, Breach.MISSED),
    (planted.alerts_follow_the_clock_of_the_host, 85, 500, Breach.MISSED),
    (planted.restore_counts_as_a_purge, 6, 450, Breach.MISSED),
    (planted.failed_replacement_keeps_the_grace, 3, 850, Breach.MISSED),
    (planted.a_named_job_is_no_member, 27, 300, Breach.MISSED),
    (planted.ends_go_out_before_the_jobs_are_read, 21, 700, Breach.FALSE_OVER),
    (planted.updates_call_unread_jobs_over, 21, 700, Breach.FALSE_OVER),
    (planted.a_start_does_not_wait_for_the_clients, 93, 700, Breach.FALSE_OVER),
    (planted.peers_do_not_agree_on_an_incident, 563, 900, Breach.PAGED_TWICE),
    (planted.both_processes_always_decide, 5, 900, Breach.PAGED_TWICE),
    (planted.the_follower_never_takes_over, 8, 200, Breach.MISSED),
]
"""Each fault, a seed that finds it, how many seconds to play, and what the judge then says.

None plays the whole story. A story that is cut off during an outage can have a later deadline for its page.
`make stories` with the fault finds more seeds.
"""


def violations_with(plant, plan, until, breach):
    with pytest.MonkeyPatch.context() as monkeypatch:
        plant(monkeypatch)
        return [violation for violation in new_violations(tell(plan, until)) if violation.breach is breach]


@pytest.mark.slow
@pytest.mark.parametrize(("plant", "seed", "until", "breach"), PLANTED, ids=[each[0].__name__ for each in PLANTED])
def test_a_story_finds_the_planted_fault(plant, seed, until, breach):
    found = violations_with(plant, draw(seed), until, breach)

    assert found, "this seed no longer finds the fault; choose another"
    assert [] == new_violations(tell(draw(seed), until)), "the story fails without the fault too"


@pytest.mark.slow
def test_a_written_story_finds_a_start_without_doubt():
    """No known seed finds it. A stop is unclean only on a full disk, which must also hide the end of a page."""
    plan, until = STORIES["full_disk_hides_the_next_outage"]

    assert violations_with(planted.no_doubt_after_an_unclean_stop, plan, until, Breach.MISSED)


@pytest.mark.slow
@pytest.mark.parametrize("name", ["job_dies_while_the_servers_are_away", "job_dies_while_serve_is_stopped"])
def test_a_written_story_demands_a_message_about_an_unseen_outage(name):
    assert violations_with(planted.unseen_outages_are_not_reported, *STORIES[name], Breach.MISSED)


@pytest.mark.slow
def test_a_written_story_finds_a_second_message_about_an_unseen_outage():
    plan, until = STORIES["job_dies_while_serve_is_stopped"]

    assert violations_with(planted.unseen_outages_are_reported_again, plan, until, Breach.PAGED_TWICE)


@pytest.mark.slow
def test_a_written_story_finds_an_update_that_calls_unread_jobs_down():
    """An update must be due just after a start, and before the jobs are read. Few seeds meet that moment."""
    plan, until = STORIES["update_after_a_start_calls_recovered_jobs_down"]

    assert violations_with(planted.updates_call_unread_jobs_down, plan, until, Breach.FALSE_DOWN)
    assert [] == new_violations(tell(plan, until)), "the story fails without the fault too"


@pytest.mark.slow
@pytest.mark.parametrize("setup", [Setup.ONE_SERVE, Setup.TWO_SERVES])
def test_a_written_story_finds_an_acknowledgement_that_hides_the_end(setup):
    plan = Plan(1, setup, (Event(30, Kind.CRASH, "wiki", 80), Event(90, Kind.ACKNOWLEDGE)))

    assert violations_with(planted.acknowledgements_outlast_the_end, plan, 300, Breach.NO_END)
    assert [] == new_violations(tell(plan, 300)), "the story fails without the fault too"
