"""Faults that the stories must find. Each function plants one with pytest's `monkeypatch`."""

from compose.serve.alertmanager.sender import AlertmanagerSender
from compose.serve.notify import attempt, notifier, schedule
from compose.serve.notify.backlog import Backlog
from compose.serve.notify.silences import LocalSilence
from compose.serve.outbox import timing
from compose.serve.outbox.feed import OutboxFeed
from compose.serve.outbox.outbox import Outbox
from telemetry.alerting.read_times import ReadTimes
from telemetry.jobs import job_table
from telemetry.jobs.intervals import OPEN
from telemetry.jobs.losses import losses_of
from telemetry.jobs.timeline.gaps import Gaps


def one_line_for_all_incidents(monkeypatch):
    waiting = Backlog.waiting
    monkeypatch.setattr(Backlog, "waiting", lambda *arguments: dict(list(waiting(*arguments).items())[:1]))


def no_short_form(monkeypatch):
    monkeypatch.setattr(notifier, "deliver", lambda service, notification, _: service.send(notification))


def no_backoff(monkeypatch):
    monkeypatch.setattr(schedule, "PAGE_BACKOFF_SECONDS_MAX", 0.0)
    monkeypatch.setattr(schedule, "BACKOFF_SECONDS_MAX", 0.0)


def redirect_counts_as_sent(monkeypatch):
    monkeypatch.setattr(attempt, "refuse_lossy_redirect", lambda *_, **__: None)


def ended_alerts_are_dropped(monkeypatch):
    def settle(outbox, _):
        for entry in outbox.entries.values():
            entry.is_owed = False

    monkeypatch.setattr(Outbox, "settle", settle)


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


def ends_go_out_before_the_jobs_are_read(monkeypatch):
    update = OutboxFeed.update

    def trusting(feed):
        update(feed)
        feed.outbox.knows_jobs = not feed.region_state.visibility.read_times.may_miss_failures(feed.clock.wall())

    monkeypatch.setattr(OutboxFeed, "update", trusting)


def updates_call_unread_jobs_over(monkeypatch):
    is_down = Outbox.is_down

    def trusting(outbox, entry):
        with monkeypatch.context() as inner:
            inner.setattr(outbox, "knows_jobs", True)
            return is_down(outbox, entry)

    monkeypatch.setattr(Outbox, "is_down", trusting)


def a_start_does_not_wait_for_the_clients(monkeypatch):
    monkeypatch.setattr(ReadTimes, "may_miss_failures", lambda *_: False)


def updates_call_unread_jobs_down(monkeypatch):
    monkeypatch.setattr(timing, "_awaits_jobs", lambda *_: False)


def peers_do_not_agree_on_an_incident(monkeypatch):
    monkeypatch.setattr(timing, "AGREED_SECONDS", 0.0)
    monkeypatch.setattr(Outbox, "_drop_renumbered", lambda *_: None)
