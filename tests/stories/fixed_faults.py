"""A story for each fault that the stories have found, and that is fixed. `fixed_faults.jsonl` has the long ones."""

import json
from pathlib import Path

from tests.stories.cluster import SPOT_CLIENTS
from tests.stories.events import Event, Kind, Plan, Setup

DOZEN = " ".join(SPOT_CLIENTS)
ADMIN_RECOVERS_FIRST = (
    Event(30, Kind.CHECKS_FAIL, "admin", 60),
    Event(30, Kind.CHECKS_FAIL, "gate", 500),
    Event(30, Kind.CHECKS_FAIL, "mail", 500),
)
"""One incident. Its update about admin is due at about 365 s."""
WIKI_FAILS_AND_RECOVERS = (Event(40, Kind.CRASH, "wiki", 80),)
RECOVERY_STAYS_UNPROVEN = (
    Event(30, Kind.CHECKS_FAIL, "db", 145.9),
    Event(37.5, Kind.CHECKS_FAIL, "api", 501.9),
    Event(46, Kind.SILENCE_JOB, "db", 293),
    Event(206.8, Kind.SERVE_STOPS, "first", 52.2),
    Event(250.9, Kind.SILENCE_JOB, "billing", 130.9),
    Event(288.3, Kind.SERVE_STOPS, "first", 40),
)
"""The page of db is still open when its silence ends, at 339 s."""


def story(setup, *events, until, seed=1):
    return Plan(seed, setup, events).until(until)


def _long_stories():
    for line in Path(__file__).with_suffix(".jsonl").read_text().splitlines():
        stored = json.loads(line)
        events = (Event(at, Kind[kind], target, seconds) for at, kind, target, seconds in stored["events"])
        yield stored["name"], story(Setup[stored["setup"]], *events, until=stored["until"], seed=stored["seed"])


STORIES = {
    "update_follows_alerts_and_not_news": story(
        Setup.ONE_SERVE,
        Event(30, Kind.CRASH, "db", 200),
        Event(30, Kind.CRASH, "admin", 200),
        Event(45, Kind.CRASH, "billing", 200),
        until=130,
    ),
    "a_page_that_has_waited_for_alertmanager_comes_twice": story(
        Setup.ONE_SERVE,
        Event(25, Kind.CUT_FROM_ALERTMANAGER, "first", 60),
        *(Event(30, Kind.CRASH, job, 200) for job in ("admin", "billing", "wiki")),
        until=130,
    ),
    "planned_restarts_whose_events_were_dropped_look_like_an_outage": story(
        Setup.NOTIFY,
        Event(175.6, Kind.TEMPLATE_RESTARTS, "proxy", 80),
        Event(176.6, Kind.QUORUM_LOST, "", 88.1),
        until=330,
        seed=475029,
    ),
    "one_outage_opens_two_incidents": story(
        Setup.ONE_SERVE,
        Event(23, Kind.CRASH, "render", 50),
        Event(30, Kind.CLIENTS_DIE, DOZEN, 100),
        Event(40, Kind.CRASH, "encoder", 600),
        until=220,
    ),
    "incident_ends_while_a_named_job_is_down_again": story(
        Setup.NOTIFY,
        Event(25, Kind.CRASH, "billing", 60),
        Event(30, Kind.CLIENTS_CUT, "client-2", 193.3),
        Event(196.2, Kind.CHECKS_FAIL, "db", 135.6),
        until=280,
        seed=69,
    ),
    "job_pages_in_two_incidents": story(
        Setup.NOTIFY,
        Event(30, Kind.CRASH, "render", 200),
        Event(31, Kind.CRASH, "encoder", 200),
        Event(55, Kind.CRASH, "resizer", 200),
        Event(58, Kind.CLIENTS_DIE, "spot-3", 200),
        until=110,
    ),
    "named_job_is_no_member": story(
        Setup.NOTIFY,
        Event(30, Kind.CHECKS_FAIL, "gate", 600),
        Event(30, Kind.CHECKS_FAIL, "mail", 600),
        Event(50, Kind.CHECKS_FAIL, "admin", 15),
        until=520,
    ),
    "first_message_names_working_jobs": story(
        Setup.TWO_SERVES,
        Event(30, Kind.CLIENTS_DIE, "client-1", 193.8),
        Event(39.6, Kind.CRASH, "admin", 578.7),
        until=104,
        seed=92,
    ),
    "recovered_job_is_still_blamed": story(
        Setup.TWO_SERVES,
        Event(30, Kind.CRASH, "db", 82.5),
        Event(34.4, Kind.CHECKS_FAIL, "api", 475.3),
        Event(281.4, Kind.STATE_LOST, "second", 154),
        Event(365.6, Kind.SERVE_STOPS, "first", 49.8),
        until=471,
        seed=212,
    ),
    "end_of_a_warning_reads_as_a_recovery": story(
        Setup.ONE_SERVE,
        Event(30, Kind.CHECKS_FAIL, "db", 160),
        Event(36.3, Kind.CRASH, "api", 548),
        Event(53.7, Kind.CHECKS_FAIL, "admin", 502),
        Event(113.5, Kind.UPDATE, "billing", 250),
        Event(157.2, Kind.CRASH, "billing", 429),
        Event(339.7, Kind.STATE_LOST, "first", 47.9),
        until=500,
        seed=160,
    ),
    "stopped_job_makes_the_first_page_late_and_over": story(
        Setup.TWO_SERVES,
        Event(30, Kind.CRASH, "wiki", 200),
        Event(33, Kind.CHECKS_FAIL, "gate", 200),
        Event(34, Kind.CHECKS_FAIL, "mail", 200),
        Event(40, Kind.CHECKS_FAIL, "admin", 200),
        Event(63, Kind.STOP, "wiki", 100),
        until=75,
    ),
    "stopped_job_delays_the_first_page": story(
        Setup.NOTIFY,
        Event(30, Kind.CRASH, "proxy", 200),
        Event(32.4, Kind.CRASH, "search", 200),
        Event(33.7, Kind.CRASH, "wiki", 200),
        Event(61, Kind.STOP, "proxy", 100),
        until=110,
        seed=2,
    ),
    "update_calls_a_job_over_while_blind": story(
        Setup.NOTIFY,
        *ADMIN_RECOVERS_FIRST,
        Event(210, Kind.TOKEN_DENIED, "", 260),
        Event(220, Kind.CHECKS_FAIL, "admin", 260),
        until=400,
    ),
    "update_after_a_start_calls_recovered_jobs_down": story(
        Setup.NOTIFY,
        Event(30, Kind.CRASH, "db", 160),
        Event(70, Kind.CRASH, "admin", 100),
        Event(120, Kind.CRASH, "billing", 500),
        Event(380, Kind.SERVE_STOPS, "first", 50),
        until=450,
    ),
    "wrong_clock_releases_ends_at_a_start": story(
        Setup.NOTIFY,
        *ADMIN_RECOVERS_FIRST,
        Event(300, Kind.CLOCK_WRONG, "+172800", 200),
        Event(310, Kind.SERVE_STOPS, "first", 80),
        Event(320, Kind.CHECKS_FAIL, "admin", 200),
        until=420,
    ),
    "full_disk_hides_the_next_outage": story(
        Setup.NOTIFY,
        Event(30, Kind.CRASH, "wiki", 70),
        Event(70, Kind.ACKNOWLEDGE),
        Event(85, Kind.DISK_FULL, "first", 400),
        Event(200, Kind.SERVE_STOPS, "first", 60),
        Event(210, Kind.CRASH, "wiki", 400),
        until=350,
    ),
    "queued_end_is_sent_as_written": story(
        Setup.NOTIFY,
        Event(30, Kind.CRASH, "admin", 60),
        Event(90, Kind.SERVICE_FAILS, "FAILS", 110),
        Event(178, Kind.CRASH, "admin", 100),
        until=230,
    ),
    "copy_repeats_an_outdated_text": story(
        Setup.NOTIFY,
        Event(30, Kind.CRASH, "db", 184.9),
        Event(121, Kind.CRASH, "admin", 122.5),
        Event(127, Kind.SERVICE_FAILS, "POINTS_TO_RESULT", 298.2),
        Event(181.6, Kind.STOP, "cart", 331.4),
        until=246,
        seed=66,
    ),
    "end_of_a_warning_arrives_in_the_next_one": story(
        Setup.NOTIFY, Event(30, Kind.LEADER_DIES, "", 70), Event(106, Kind.LEADER_DIES, "", 90), until=200
    ),
    "returning_peer_sends_outdated_alerts": story(
        Setup.TWO_SERVES,
        Event(20, Kind.CUT_FROM_ALERTMANAGER, "first", 260),
        Event(20, Kind.PEERS_SPLIT, "", 130),
        Event(30, Kind.CHECKS_FAIL, "admin", 60),
        Event(230, Kind.CUT_FROM_NOMAD, "first", 130),
        Event(245, Kind.CHECKS_FAIL, "admin", 200),
        until=310,
    ),
    "silence_hides_a_dependant_that_stays_down": story(
        Setup.NOTIFY,
        Event(30, Kind.CHECKS_FAIL, "db", 110),
        Event(35, Kind.CRASH, "cart", 400),
        Event(38, Kind.SILENCE_JOB, "db", 400),
        until=280,
    ),
    "silence_of_one_server_hides_another": story(
        Setup.NOTIFY,
        Event(20, Kind.SILENCE_SERVER, "server-2", 200),
        Event(30, Kind.SERVER_DIES, "server-3", 170),
        until=130,
    ),
    "job_is_not_named_after_its_silence": story(
        Setup.ONE_SERVE,
        Event(22.1, Kind.SILENCE_JOB, "render", 148.7),
        Event(31.6, Kind.CHECKS_FAIL, "render", 383.6),
        Event(32.1, Kind.CHECKS_FAIL, "admin", 54.1),
        Event(32.9, Kind.CRASH, "proxy", 454.2),
        until=271,
        seed=76,
    ),
    "warning_outlasts_its_silence": story(
        Setup.ONE_SERVE,
        Event(20, Kind.SILENCE_SERVER, "server-3", 165),
        Event(30, Kind.SERVER_DIES, "server-3", 150),
        until=230,
    ),
    "template_restarts_count_as_an_outage": story(
        Setup.NOTIFY, Event(30, Kind.TEMPLATE_RESTARTS, "proxy", 80), until=120
    ),
    "unseen_crash_loop_counts_as_service": story(
        Setup.NOTIFY,
        Event(30, Kind.PREVIEW, "pr-1 never-works", 250),
        Event(32.5, Kind.CUT_FROM_NOMAD, "first", 126),
        until=230,
    ),
    "end_waits_for_a_job_of_another_incident": story(
        Setup.NOTIFY,
        Event(30, Kind.CRASH, "db", 197.7),
        Event(34.9, Kind.CRASH, "worker", 211.6),
        Event(77.6, Kind.SILENCE_JOB, "db", 209.3),
        Event(123.7, Kind.CHECKS_FAIL, "admin", 239.7),
        Event(156.9, Kind.CRASH, "proxy", 114.9),
        Event(398.1, Kind.CUT_FROM_NOMAD, "first", 13.2),
        Event(418.7, Kind.SERVE_STOPS, "first", 61.1),
        Event(437.7, Kind.CRASH, "cart", 142.1),
        until=900,
        seed=60,
    ),
    "job_dies_while_the_servers_are_away": story(
        Setup.TWO_SERVES, Event(30, Kind.QUORUM_LOST, "", 150), *WIKI_FAILS_AND_RECOVERS, until=400
    ),
    "job_dies_while_serve_is_stopped": story(
        Setup.NOTIFY, Event(30, Kind.SERVE_STOPS, "first", 150), *WIKI_FAILS_AND_RECOVERS, until=400
    ),
    "slow_evaluation_restarts_the_wait_for_a_first_leader": story(
        Setup.NOTIFY,
        Event(1, Kind.QUORUM_LOST, "", 192.4),
        Event(9.1, Kind.SERVE_STOPS, "first", 5),
        Event(32.5, Kind.CRASH, "gate", 456),
        until=170,
        seed=110028,
    ),
    "planned_restarts_keep_a_flapping_page_open": story(
        Setup.NOTIFY,
        Event(34.1, Kind.CRASH, "proxy", 130.7),
        Event(466.2, Kind.CRASH, "proxy", 67.9),
        Event(573.2, Kind.TEMPLATE_RESTARTS, "proxy", 600),
        until=1_000,
    ),
    "end_of_a_silence_is_sent_after_its_job_has_recovered": story(
        Setup.TWO_SERVES,
        Event(30.2, Kind.SILENCE_JOB, "billing", 127.4),
        Event(30.6, Kind.CRASH, "render", 96.2),
        Event(32.5, Kind.CRASH, "billing", 147.8),
        Event(34.1, Kind.CRASH, "proxy", 168.1),
        Event(73.5, Kind.CRASH, "resizer", 383.1),
        Event(126.9, Kind.CHECKS_FAIL, "admin", 113.9),
        Event(159.9, Kind.STOP, "admin", 389),
        Event(172.8, Kind.SERVICE_FAILS, "IS_DOWN", 187.4),
        Event(205.8, Kind.CRASH, "render", 167.4),
        until=380,
        seed=110012,
    ),
    "relapse_before_the_update_keeps_the_incident_open": story(
        Setup.TWO_SERVES,
        Event(207.2, Kind.CRASH, "db", 155),
        Event(212.4, Kind.CRASH, "cart", 246.3),
        Event(214.1, Kind.CRASH, "worker", 491),
        Event(302.1, Kind.CRASH, "admin", 459.1),
        Event(308.5, Kind.ALERTMANAGER_STOPS, "", 166.6),
        Event(651.8, Kind.CRASH, "cart", 69.8),
        until=1_150,
        seed=231035,
    ),
    "end_after_a_restart_of_alertmanager_hides_a_relapse": story(
        Setup.ONE_SERVE,
        Event(30, Kind.CLIENTS_DIE, DOZEN, 78.5),
        Event(149.9, Kind.QUORUM_LOST, "", 181.2),
        Event(332.5, Kind.STOP, "wiki", 350.2),
        Event(350, Kind.SCALE_TO_ZERO, "gate", 332.6),
        Event(353.1, Kind.ALERTMANAGER_STOPS, "", 113.8),
        Event(388.7, Kind.CHECKS_FAIL, "render", 143.4),
        until=500,
        seed=420118,
    ),
    "end_of_the_warning_about_one_server_reads_as_that_of_the_next": story(
        Setup.TWO_SERVES,
        Event(31.3, Kind.LEADER_DIES, "", 85.2),
        Event(121.7, Kind.SERVER_DIES, "server-3", 202),
        until=260,
        seed=430199,
    ),
    "recovered_client_notifies_when_its_inhibitor_ends": story(
        Setup.ONE_SERVE,
        Event(30, Kind.CLIENTS_CUT, "edge-1", 271),
        Event(58.2, Kind.CHECKS_FAIL, "gate", 647.7),
        Event(80.2, Kind.STOP, "search", 376.8),
        Event(109.6, Kind.CLIENTS_DIE, DOZEN, 243.7),
        Event(311.7, Kind.SERVE_STOPS, "first", 89.8),
        until=480,
        seed=430204,
    ),
    "acknowledgement_leaves_only_an_end_for_a_receiver_that_returns": story(
        Setup.TWO_SERVES,
        Event(159.2, Kind.CRASH, "proxy", 98.6),
        Event(161.2, Kind.CRASH, "billing", 84.1),
        Event(178.8, Kind.CHECKS_FAIL, "mail", 99.2),
        Event(234.2, Kind.CLIENTS_DIE, "edge-1", 348.5),
        Event(425.6, Kind.ACKNOWLEDGE),
        Event(480.5, Kind.SERVICE_FAILS, "IS_DOWN", 78.8),
        until=600,
        seed=440066,
    ),
    "old_end_is_repeated_after_a_later_update": story(
        Setup.TWO_SERVES,
        Event(303.9, Kind.CHECKS_FAIL, "gate", 180),
        Event(307.2, Kind.CRASH, "billing", 425.9),
        Event(321.2, Kind.CRASH, "resizer", 29.4),
        Event(437.3, Kind.SERVE_STOPS, "second", 44.9),
        Event(520.5, Kind.CRASH, "gate", 134.7),
        Event(729.1, Kind.ALERTMANAGER_STOPS, "", 180.8),
        Event(779.3, Kind.CRASH, "resizer", 140.9),
        until=1_000,
        seed=440084,
    ),
    "stopped_job_uses_up_the_early_update": story(
        Setup.NOTIFY,
        Event(232.1, Kind.CHECKS_FAIL, "db", 325.7),
        Event(250.5, Kind.SERVE_STOPS, "first", 5),
        Event(254.2, Kind.TOKEN_DENIED, "", 9.5),
        Event(302, Kind.STOP, "worker", 447.2),
        Event(357.2, Kind.CRASH, "admin", 291.8),
        until=800,
        seed=440100,
    ),
    "copy_of_an_end_hides_a_relapse": story(
        Setup.NOTIFY,
        Event(31.7, Kind.CRASH, "resizer", 50),
        Event(33, Kind.CHECKS_FAIL, "render", 42.7),
        Event(36.8, Kind.CHECKS_FAIL, "web", 42.9),
        Event(76.5, Kind.TOKEN_DENIED, "", 79.1),
        Event(199.7, Kind.SERVICE_FAILS, "HANGS", 159.2),
        Event(214.9, Kind.SERVE_STOPS, "first", 70.9),
        Event(365.5, Kind.CRASH, "resizer", 142.9),
        until=460,
        seed=450078,
    ),
    "end_of_unseen_outages_hides_a_relapse": story(
        Setup.TWO_SERVES,
        Event(216.6, Kind.SERVE_STOPS, "first", 64.1),
        Event(217.1, Kind.SERVE_STOPS, "second", 61.1),
        Event(218, Kind.CHECKS_FAIL, "db", 84.8),
        Event(275.2, Kind.QUORUM_LOST, "", 62.7),
        Event(276.9, Kind.CRASH, "billing", 27.7),
        Event(375.2, Kind.CRASH, "cart", 27.4),
        until=430,
        seed=450119,
    ),
    "end_of_a_silence_pages_for_a_job_whose_recovery_two_restarts_have_left_unproven": story(
        Setup.ONE_SERVE,
        *RECOVERY_STAYS_UNPROVEN,
        until=420,
        seed=460060,
    ),
    "relapse_after_a_lost_state_seems_to_have_another_severity": story(
        Setup.ONE_SERVE,
        Event(305.2, Kind.CRASH, "db", 225.4),
        Event(393.6, Kind.CRASH, "billing", 197.7),
        Event(397.4, Kind.CRASH, "admin", 416.7),
        Event(684, Kind.STATE_LOST, "first", 81.6),
        Event(709, Kind.CRASH, "billing", 70.5),
        until=860,
        seed=460078,
    ),
    "silenced_end_of_a_named_job_sends_the_others_again": story(
        Setup.TWO_SERVES,
        Event(348.9, Kind.CLIENTS_DIE, DOZEN, 320.7),
        Event(364.2, Kind.SILENCE_JOB, "encoder", 328.2),
        Event(423.6, Kind.STOP, "encoder", 322.3),
        until=700,
        seed=710054,
    ),
    "client_that_is_back_notifies_when_its_inhibitor_ends_just_before_the_jobs": story(
        Setup.ONE_SERVE,
        Event(30, Kind.CLIENTS_DIE, "edge-1", 76.7),
        Event(39.2, Kind.CRASH, "gate", 190),
        Event(78.6, Kind.STOP, "wiki", 378.4),
        Event(124, Kind.CLIENTS_DIE, DOZEN, 328.1),
        Event(251, Kind.CRASH, "gate", 147.6),
        Event(389.6, Kind.SERVE_STOPS, "first", 195.8),
        Event(503.6, Kind.UPDATE, "search", 120),
        until=700,
        seed=710098,
    ),
    "unseen_outage_is_forgotten_in_a_second_restart": story(
        Setup.ONE_SERVE,
        Event(405.3, Kind.UPDATE, "search", 400),
        Event(468.9, Kind.SERVE_STOPS, "first", 73.5),
        Event(489.4, Kind.CRASH, "proxy", 57.7),
        Event(589, Kind.SERVE_STOPS, "first", 88.2),
        Event(627.6, Kind.TEMPLATE_RESTARTS, "proxy"),
        Event(652.8, Kind.SCALE_OUT, "encoder", 38.9),
        until=820,
        seed=710125,
    ),
    "copy_of_an_unconfirmed_reminder_lacks_its_reason": story(
        Setup.NOTIFY,
        Event(134.4, Kind.BUILD, "build-6743ddf4 fails", 25.8),
        Event(266.5, Kind.SERVICE_FAILS, "HANGS", 156.6),
        Event(287.9, Kind.SERVICE_FAILS, "FAILS", 184),
        Event(399.9, Kind.BUILD, "build-120fc6de fails", 24.5),
        Event(477.9, Kind.BUILD, "build-afc1f270 fails", 29.5),
        Event(518.8, Kind.SERVE_STOPS, "first", 46.5),
        until=600,
        seed=700173,
    ),
    "end_of_a_late_warning_calls_an_unseen_job_over": story(
        Setup.ONE_SERVE,
        Event(209.1, Kind.TOKEN_DENIED, "", 85.4),
        Event(228.3, Kind.CRASH, "admin", 145.7),
        Event(302.3, Kind.SERVE_STOPS, "first", 99.7),
        Event(438.3, Kind.SERVE_STOPS, "first", 91.1),
        Event(513.2, Kind.QUORUM_LOST, "", 61.8),
        Event(523.8, Kind.CRASH, "admin", 56.3),
        until=700,
        seed=720058,
    ),
    "page_that_opens_just_before_a_restart_is_never_sent": story(
        Setup.NOTIFY,
        Event(30.2, Kind.CRASH, "wiki", 135.5),
        Event(169.7, Kind.CRASH, "billing", 63.1),
        Event(177.4, Kind.CLIENTS_CUT, "client-1", 246.8),
        Event(190.5, Kind.ACKNOWLEDGE),
        Event(200, Kind.SERVE_STOPS, "first", 49.6),
        until=420,
        seed=720027,
    ),
    "task_fails_at_its_start_after_a_planned_restart": story(
        Setup.ONE_SERVE,
        Event(62.6, Kind.TEMPLATE_RESTARTS, "proxy", 80),
        Event(151.3, Kind.CRASH, "encoder", 165.2),
        Event(152.9, Kind.CRASH, "proxy", 65.9),
        Event(161.5, Kind.CHECKS_FAIL, "render", 103.3),
        until=200,
        seed=700042,
    ),
    "first_page_that_never_arrived_uses_up_the_early_update": story(
        Setup.NOTIFY,
        Event(1, Kind.QUORUM_LOST, "", 76.8),
        Event(30, Kind.CRASH, "db", 156.8),
        Event(49.8, Kind.SERVICE_FAILS, "HANGS", 84.4),
        Event(80, Kind.CHECKS_FAIL, "admin", 112.3),
        Event(160.2, Kind.CRASH, "billing", 260.4),
        until=430,
        seed=61341,
    ),
    "reminder_rings_for_a_flapping_job_that_works": story(
        Setup.NOTIFY,
        Event(30, Kind.CHECKS_FAIL, "db", 69.9),
        Event(35.7, Kind.CRASH, "cart", 145),
        Event(202.5, Kind.SERVE_STOPS, "first", 56.2),
        Event(252, Kind.CHECKS_FAIL, "api", 137.5),
        Event(410.2, Kind.CRASH, "encoder", 131.1),
        Event(413.3, Kind.QUORUM_LOST, "", 12.7),
        Event(483, Kind.SERVE_STOPS, "first", 82.9),
        Event(611.2, Kind.SERVE_STOPS, "first", 8.9),
        Event(614.5, Kind.QUORUM_LOST, "", 2.1),
        until=621,
        seed=5103,
    ),
    **{
        f"deployment_{seconds}_s_after_a_planned_restart_loses_its_grace": story(
            Setup.ONE_SERVE,
            Event(30, Kind.TEMPLATE_RESTARTS, "proxy"),
            Event(30 + seconds, Kind.UPDATE, "proxy", 120),
            until=110,
        )
        for seconds in (1.3, 9)
    },
    **{
        f"stop_and_scaling_around_a_quorum_lost_at_{at}_{setup.name}": story(
            setup,
            Event(30, Kind.CRASH, "web", 150),
            Event(100, Kind.STOP, "web", 20),
            Event(130, Kind.SCALE_TO_ZERO, "web", 40),
            Event(at, Kind.QUORUM_LOST, "", 40),
            until=400,
        )
        for at, setup in ((95, Setup.NOTIFY), (115, Setup.ONE_SERVE), (135, Setup.TWO_SERVES))
    },
    **{
        f"relapse_follows_a_late_page_about_{name}_and_{kind.name}": story(
            Setup.ONE_SERVE,
            Event(20, Kind.CUT_FROM_ALERTMANAGER, "first", 220),
            Event(40, Kind.CRASH, name, 100),
            Event(250, kind, "first", 45),
            Event(265, Kind.CRASH, name, 300),
            until=520,
        )
        for name in ("gate", "db")
        for kind in (Kind.SERVE_STOPS, Kind.STATE_LOST)
    },
    **{
        f"late_task_updates_look_like_a_recovery_with_{setup.name}_from_{at}": story(
            setup, Event(5, Kind.CRASH, "wiki", 400), Event(at, Kind.CLIENT_LAGS, "wiki", 80), until=450
        )
        for setup in (Setup.NOTIFY, Setup.ONE_SERVE)
        for at in (60, 100)
    },
    **dict(_long_stories()),
}
