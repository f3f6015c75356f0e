"""The stories find each planted fault, without being told where it is. `make stories-planted` times that search."""

import pytest

from tests.drill.judge.violations import Breach
from tests.stories.plan import draw
from tests.stories.planted import FAULTS
from tests.stories.run import caused_by
from tests.stories.sampling import sampled

FOUND_BY = {
    "an_unknown_member_holds_no_end": (31, Breach.FALSE_OVER),
    "a_record_from_before_a_restart_never_pages": (22, Breach.MISSED),
    "a_recovered_job_is_blamed": (36, Breach.FALSE_CAUSE),
    "no_page_rings": (1, Breach.SILENT_PAGE),
    "one_line_for_all_incidents": (10, Breach.MISSED),
    "no_short_form": (11, Breach.MISSED),
    "no_backoff": (13, Breach.NO_NEWS),
    "redirect_counts_as_sent": (12, Breach.MISSED),
    "ended_alerts_are_dropped": (7, Breach.MISSED),
    "alerts_follow_the_clock_of_the_host": (20, Breach.MISSED),
    "restore_counts_as_a_purge": (21, Breach.MISSED),
    "failed_replacement_keeps_the_grace": (45, Breach.MISSED),
    "silences_never_end": (1, Breach.MISSED),
    "a_silenced_cause_never_ends": (3, Breach.MISSED),
    "no_doubt_after_an_unclean_stop": (24, Breach.MISSED),
    "ends_go_out_before_the_jobs_are_read": (27, Breach.FALSE_OVER),
    "updates_call_unread_jobs_over": (27, Breach.FALSE_OVER),
    "updates_call_unread_jobs_down": (26, Breach.FALSE_DOWN),
    "a_start_does_not_wait_for_the_clients": (30, Breach.FALSE_OVER),
    "unseen_outages_are_not_reported": (7, Breach.MISSED),
    "unseen_outages_are_reported_again": (7, Breach.MISSED),
    "peers_do_not_agree_on_an_incident": (40, Breach.PAGED_TWICE),
    "the_follower_never_takes_over": (14, Breach.NO_END),
    "acknowledgements_outlast_the_end": (8, Breach.NO_END),
    "both_processes_always_decide": (38, Breach.PAGED_TWICE),
    "a_swallowed_end_is_not_posted_again": (2, Breach.NO_END),
    "a_restarted_alertmanager_gets_only_the_end": (17, Breach.NO_END),
}
"""A seed that finds each fault, and what the judge then says. `make stories-planted SEED=0` prints them."""


@pytest.mark.parametrize("name", sampled(FAULTS))
def test_a_story_finds_the_planted_fault(name):
    seed, breach = FOUND_BY[name]

    found = caused_by(FAULTS[name], draw(seed))

    assert breach in [finding.breach for finding in found], "this seed no longer finds the fault; choose another"
