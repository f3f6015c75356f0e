"""Faults that the stories must find. Each function plants one with pytest's `monkeypatch`."""

from dataclasses import replace

from msgspec import structs

from compose.serve.alertmanager.acknowledging import Acknowledging
from compose.serve.alertmanager.difference import _Difference
from compose.serve.alertmanager.mutes import Mutes
from compose.serve.alertmanager.posting import Posting
from compose.serve.alertmanager.sender import AlertmanagerSender
from compose.serve.alertmanager.wanted import Wanted
from compose.serve.answering.silences import LocalSilence
from compose.serve.incidents.table import IncidentTable
from compose.serve.notify import attempt, notifier, pacing, reminders, schedule
from compose.serve.notify.schedule import RetrySchedule
from telemetry.alerting.health import BAD, UNKNOWN, Good
from telemetry.alerting.read_times import ReadTimes
from telemetry.jobs import job_table
from telemetry.jobs.intervals import OPEN
from telemetry.jobs.losses import losses_of
from telemetry.jobs.timeline.gaps import Gaps
from telemetry.jobs.visibility import Visibility
from telemetry.watching import present
from telemetry.watching.present import Present
from telemetry.watching.state.peer_views import PeerViews


def an_unknown_member_holds_no_end(monkeypatch):
    monkeypatch.setattr(pacing, "_holds_the_end", lambda *_: False)


def a_record_from_before_a_restart_never_pages(monkeypatch):
    is_news = IncidentTable._is_news

    def only_own(table, record, view):
        return record.opened_at >= table.followed_from and is_news(table, record, view)

    monkeypatch.setattr(IncidentTable, "_is_news", only_own)


def a_recovered_job_is_blamed(monkeypatch):
    monkeypatch.setattr(Present, "restated", lambda _, record: record)


def no_page_rings(monkeypatch):
    news_of = pacing._news

    def silent(*arguments):
        found = news_of(*arguments)
        return found and replace(found, is_loud=False)

    monkeypatch.setattr(pacing, "_news", silent)


def one_line_for_all_incidents(monkeypatch):
    begin = RetrySchedule.begin

    def oldest_only(retries, waiting, now):
        return begin(retries, dict(list(waiting.items())[:1]), now)

    monkeypatch.setattr(RetrySchedule, "begin", oldest_only)


def no_short_form(monkeypatch):
    monkeypatch.setattr(notifier, "deliver", lambda service, notification, _: service.send(notification))


def no_backoff(monkeypatch):
    monkeypatch.setattr(schedule, "PAGE_BACKOFF_SECONDS_MAX", 0.0)
    monkeypatch.setattr(schedule, "BACKOFF_SECONDS_MAX", 0.0)


def redirect_counts_as_sent(monkeypatch):
    monkeypatch.setattr(attempt, "refuse_lossy_redirect", lambda *_, **__: None)


def ended_alerts_are_dropped(monkeypatch):
    standings_of = pacing.standings_of

    def without_missed(*arguments):
        standings = standings_of(*arguments)
        standings.missed.clear()
        return standings

    monkeypatch.setattr(pacing, "standings_of", without_missed)
    late_post = Wanted._late_post
    monkeypatch.setattr(Wanted, "_late_post", lambda *both: structs.replace(late_post(*both), is_unheard=True))


def alerts_follow_the_clock_of_the_host(monkeypatch):
    writer = AlertmanagerSender._writer

    def without_date(sender):
        sender.api.served_at = None
        return writer(sender)

    monkeypatch.setattr(AlertmanagerSender, "_writer", without_date)


def restore_counts_as_a_purge(monkeypatch):
    def all_purged(seen, listed, _, **options):
        return losses_of(seen, listed, lambda *_: True, **options)

    monkeypatch.setattr(job_table, "losses_of", all_purged)


def failed_replacement_keeps_the_grace(monkeypatch):
    monkeypatch.setattr(Gaps, "_replacement_failed_at", lambda *_: OPEN)


def silences_never_end(monkeypatch):
    monkeypatch.setattr(LocalSilence, "is_active", lambda *_: True)


def a_silenced_cause_never_ends(monkeypatch):
    monkeypatch.setattr(Present, "is_cause_over", lambda *_: False)


def no_doubt_after_an_unclean_stop(monkeypatch):
    monkeypatch.setattr(reminders, "_is_surely_down", lambda *_: False)


def ends_go_out_before_the_jobs_are_read(monkeypatch):
    def trusting(region_state, now):
        return not region_state.visibility.read_times.may_miss_failures(now)

    monkeypatch.setattr(present, "sees_jobs", trusting)


def updates_call_unread_jobs_over(monkeypatch):
    _guess_for_unread_jobs(monkeypatch, lambda record: Good(record.ended_at))


def updates_call_unread_jobs_down(monkeypatch):
    _guess_for_unread_jobs(monkeypatch, lambda _: BAD)


def _guess_for_unread_jobs(monkeypatch, guess):
    """Replace the unknown health of a job that had recovered, and cannot be seen now. Updates do not wait to see."""
    monkeypatch.setattr(pacing, "_waits_to_see", lambda *_: False)
    health = Present.health

    def guessing(view, record):
        found = health(view, record)
        is_unread = found is UNKNOWN and record.ended_at and record.job and not view.is_seen(record.job)
        return guess(record) if is_unread else found

    monkeypatch.setattr(Present, "health", guessing)


def a_start_does_not_wait_for_the_clients(monkeypatch):
    monkeypatch.setattr(ReadTimes, "may_miss_failures", lambda *_: False)
    monkeypatch.setattr(Visibility, "note_missed_election", lambda _: None)


def unseen_outages_are_not_reported(monkeypatch):
    monkeypatch.setattr(Present, "missed_outages", lambda _: [])


def unseen_outages_are_reported_again(monkeypatch):
    monkeypatch.setattr(Present, "note_reported", lambda *_: None)


def peers_do_not_agree_on_an_incident(monkeypatch):
    monkeypatch.setattr(Posting, "_copy", lambda *_: None)


def both_processes_always_decide(monkeypatch):
    monkeypatch.setattr(PeerViews, "_must_stop", lambda *_: False)
    monkeypatch.setattr(PeerViews, "_begin_if_free", lambda views, _: setattr(views, "decides", True))


def the_follower_never_takes_over(monkeypatch):
    begin_if_free = PeerViews._begin_if_free
    followers = set()

    def staying(views, now):
        if any(view.decides for view in views.answering(now)):
            followers.add(views)
        if views not in followers:
            begin_if_free(views, now)

    monkeypatch.setattr(PeerViews, "_begin_if_free", staying)


def acknowledgements_outlast_the_end(monkeypatch):
    monkeypatch.setattr(Acknowledging, "applies", lambda *_: True)


def a_swallowed_end_is_not_posted_again(monkeypatch):
    monkeypatch.setattr(Mutes, "cover", lambda *_: False)
    monkeypatch.setattr(_Difference, "_is_end_due", lambda self, post: self._url in post.holders or post.is_owed)


def a_restarted_alertmanager_gets_only_the_end(monkeypatch):
    monkeypatch.setattr(_Difference, "_needs_page", lambda *_: False)


FAULTS = {name: plant for name, plant in dict(globals()).items() if getattr(plant, "__module__", "") == __name__}
del FAULTS["_guess_for_unread_jobs"]
