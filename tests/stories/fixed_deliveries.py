"""A story for each fault of the delivery that is fixed. Each has the name of its fault."""

from tests.stories.events import FOREVER, Event, Kind, Plan, Routes, Setup


def story(*events, setup=Setup.ONE_SERVE, routes=Routes.GENERATED, seed=1):
    return Plan(seed, setup, events, routes)


STORIES = {
    "reload_repeats_an_update_about_a_job_with_a_slow_route": story(
        Event(5, Kind.CRASH, "web", 70),
        Event(6, Kind.CRASH, "wiki", 150),
        Event(7, Kind.CRASH, "proxy", 350),
        Event(280, Kind.ALERTMANAGER_RELOADS, "", 1),
        routes=Routes.OWN_FOR_TEAM,
    ),
    "end_of_a_silence_pages_endlessly_after_the_clock_is_set_back": story(
        Event(5, Kind.CRASH, "web", 400),
        Event(60, Kind.QUIET, "web", 289),
        Event(85, Kind.QUORUM_LOST, "", 52),
        Event(95, Kind.CLOCK_WRONG, "+172800", 84),
        Event(106, Kind.SERVE_STOPS, "first", 5),
        setup=Setup.NOTIFY,
    ),
    "silenced_page_never_ends": story(Event(5, Kind.CRASH, "web", 80), Event(60, Kind.SILENCE_JOB, "web", 150)),
    "crash_of_alertmanager_leaves_the_page_open": story(
        Event(5, Kind.CRASH, "web", 80), Event(70, Kind.ALERTMANAGER_CRASHES, "", 80)
    ),
    "quiet_hour_and_failing_pager_lose_the_end": story(
        Event(5, Kind.CRASH, "web", 80),
        Event(60, Kind.QUIET, "web", 300),
        Event(100, Kind.SERVICE_FAILS, "IS_DOWN", 90),
    ),
    "quiet_hour_swallows_the_teams_end": story(
        Event(5, Kind.CRASH, "web", 80), Event(60, Kind.QUIET, "web", 450), routes=Routes.OWN_FOR_TEAM
    ),
    "acknowledgement_swallows_the_teams_page": story(
        Event(5, Kind.CRASH, "web", FOREVER),
        Event(80, Kind.CRASH, "gate", FOREVER),
        Event(150, Kind.ACKNOWLEDGE, "gate"),
        routes=Routes.OWN_FOR_TEAM,
    ),
    "acknowledged_job_is_resolved_with_its_neighbour": story(
        Event(5, Kind.CRASH, "gate", FOREVER),
        Event(6, Kind.CRASH, "web", 100),
        Event(70, Kind.ACKNOWLEDGE, "gate"),
        routes=Routes.OWN_FOR_TEAM,
    ),
    "relapse_after_a_failed_notification_is_not_reported": story(
        Event(30, Kind.CLIENTS_DIE, "edge-1", 166.8),
        Event(31.8, Kind.LEADER_DIES, "", 88.2),
        Event(43.4, Kind.BUILD, "build-fa070a65 fails", 28.6),
        Event(53, Kind.CRASH, "wiki", 163.6),
        Event(73.1, Kind.SERVICE_FAILS, "IS_DOWN", 181.3),
        Event(247, Kind.CRASH, "mail", 131.6),
        setup=Setup.TWO_SERVES,
        seed=31028,
    ),
    "end_of_an_inhibited_warning_is_lost": story(
        Event(133.1, Kind.LEADER_DIES, "", 91.6),
        Event(209.8, Kind.CRASH, "cart", 154.8),
        Event(301.1, Kind.QUORUM_LOST, "", 188.6),
        seed=1246,
    ),
    "page_that_ends_while_alertmanager_is_away_is_lost": story(
        Event(238.4, Kind.CLIENTS_CUT, " ".join(f"spot-{number}" for number in range(1, 13)), 106.6),
        Event(241.3, Kind.ALERTMANAGER_STOPS, "", 239.5),
        Event(250.6, Kind.CRASH, "encoder", 132.7),
        Event(394.9, Kind.SERVE_STOPS, "first", 148.3),
        routes=Routes.OWN,
        seed=5089,
    ),
    "end_of_the_fall_back_repeats_a_late_page": story(
        Event(337.4, Kind.CHECKS_FAIL, "mail", 94.6),
        Event(345.6, Kind.ALERTMANAGER_STOPS, "", 139.9),
        Event(359.5, Kind.QUORUM_LOST, "", 10.5),
        Event(362.9, Kind.CRASH, "proxy", 29.2),
        Event(389.1, Kind.BUILD, "build-77af5f08 fails", 19.1),
        Event(426.4, Kind.CRASH, "mail", 108.8),
        routes=Routes.OWN_FOR_TEAM,
        seed=640045,
    ),
    "team_does_not_hear_of_an_unseen_outage": story(
        Event(595.9, Kind.QUORUM_LOST, "", 109.7),
        Event(599.9, Kind.CRASH, "billing", 214.1),
        Event(624.4, Kind.CRASH, "search", 99.9),
        Event(629.7, Kind.CRASH, "render", 91.7),
        Event(646.2, Kind.SERVE_STOPS, "first", 65.1),
        Event(646.2, Kind.SERVE_STOPS, "second", 65.1),
        setup=Setup.TWO_SERVES,
        seed=1106,
    ),
    "adoption_of_a_late_alert_raises": story(
        Event(276.9, Kind.QUORUM_LOST, "", 193.6),
        Event(282.2, Kind.DISPATCH, "fails", 3.5),
        Event(297.5, Kind.CRASH, "db", 99.4),
        Event(305.3, Kind.CRASH, "api", 173.3),
        Event(497.4, Kind.CRASH, "api", 11.4),
        Event(510.1, Kind.STATE_LOST, "first", 9.5),
        setup=Setup.TWO_SERVES,
        seed=1210262,
    ),
    "inhibited_late_page_loses_its_end": story(
        Event(278.1, Kind.LEADER_DIES, "", 68.9),
        Event(537.5, Kind.ALERTMANAGER_CRASHES, "", 60.4),
        Event(544.2, Kind.QUORUM_LOST, "", 86.7),
        Event(571.8, Kind.SERVE_STOPS, "first", 64.5),
        Event(571.8, Kind.SERVE_STOPS, "second", 64.5),
        setup=Setup.TWO_SERVES,
        routes=Routes.OWN,
        seed=40418,
    ),
    "reload_repeats_the_ends_of_an_incident": story(
        Event(5, Kind.CRASH, "gate", FOREVER),
        Event(5, Kind.CRASH, "mail", 60),
        Event(5, Kind.CRASH, "wiki", 150),
        Event(330, Kind.ALERTMANAGER_RELOADS, "", 1),
    ),
    "page_after_a_silence_waits_for_its_group": story(
        Event(5, Kind.SILENCE_JOB, "db", 105),
        Event(10, Kind.CHECKS_FAIL, "db", FOREVER),
        Event(15, Kind.CRASH, "api", FOREVER),
    ),
    "replaced_alert_delays_the_end": story(
        Event(30, Kind.CHECKS_FAIL, "db", 77.6),
        Event(36.2, Kind.CHECKS_FAIL, "api", 201.2),
        Event(61, Kind.SERVICE_FAILS, "IS_DOWN", 213.7),
        Event(150, Kind.SILENCE_JOB, "db", 378.7),
        setup=Setup.TWO_SERVES,
        routes=Routes.OWN_FOR_TEAM,
        seed=20426,
    ),
    "blind_period_just_before_the_end_makes_it_late": story(
        Event(5, Kind.CHECKS_FAIL, "admin", 66.3),
        Event(5.7, Kind.CHECKS_FAIL, "gate", 169),
        Event(6.3, Kind.CHECKS_FAIL, "web", 169),
        Event(205.4, Kind.CUT_FROM_NOMAD, "first", 61.9),
        seed=30263,
    ),
    "recovery_during_a_clean_stop_is_sent_twice": story(
        Event(30, Kind.CRASH, "db", 94.2),
        Event(85.8, Kind.CRASH, "billing", 276.8),
        Event(140, Kind.ALERTMANAGER_STOPS, "", 138.6),
        seed=40040,
    ),
    "reload_drops_the_ends_that_wait_for_a_slow_group": story(
        Event(83.5, Kind.CRASH, "billing", 28.6),
        Event(92.4, Kind.UPDATE, "proxy", 400),
        Event(154.2, Kind.CLIENTS_DIE, " ".join(f"spot-{number}" for number in range(1, 13)), 230),
        Event(614.4, Kind.ALERTMANAGER_RELOADS, "", 52.7),
        routes=Routes.OWN,
        seed=61033,
    ),
    "lost_state_forgets_an_end_that_a_silence_has_swallowed": story(
        Event(30, Kind.CHECKS_FAIL, "db", 217.8),
        Event(105.5, Kind.SILENCE_BY_HAND, "db", 376.8),
        Event(288, Kind.STATE_LOST, "first", 1.7),
        routes=Routes.OWN_FOR_TEAM,
        seed=80038,
    ),
    "alert_that_waits_for_a_slow_group_does_not_say_that_it_is_over": story(
        Event(78.9, Kind.SILENCE_SERVER, "server-3", 168.5),
        Event(88.9, Kind.SERVER_DIES, "server-3", 148.5),
        Event(175.5, Kind.LEADER_DIES, "", 96.7),
        setup=Setup.TWO_SERVES,
        routes=Routes.OWN,
        seed=80192,
    ),
    "end_misses_the_first_message_after_a_crash_although_its_group_goes_on": story(
        Event(30, Kind.CLIENTS_DIE, " ".join(f"spot-{number}" for number in range(1, 13)), 215.3),
        Event(121.5, Kind.CHECKS_FAIL, "render", 399.1),
        Event(288.8, Kind.SERVE_STOPS, "second", 80.1),
        Event(289.8, Kind.SERVE_STOPS, "first", 79.7),
        Event(396.1, Kind.CRASH, "resizer", 124.5),
        Event(429.8, Kind.ALERTMANAGER_CRASHES, "", 11.8),
        setup=Setup.TWO_SERVES,
        routes=Routes.OWN_FOR_TEAM,
        seed=80402,
    ),
    "repeated_page_about_many_clients_names_one_that_is_back": story(
        Event(30, Kind.CLIENTS_DIE, "client-2", 250.3),
        Event(205.8, Kind.CLIENTS_DIE, " ".join(f"spot-{number}" for number in range(1, 13)), 206.8),
        Event(329.4, Kind.DISK_FULL, "first", 44.4),
        Event(339.8, Kind.SERVE_STOPS, "first", 39.9),
        setup=Setup.NOTIFY,
        seed=200130,
    ),
}
