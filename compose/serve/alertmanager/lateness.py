"""Handles the alerts that reach Alertmanager only after their outage. Their message says that it is over. Pure."""

from collections.abc import Mapping

from msgspec.structs import replace

from alert_rules.queries.dialect import AFTER_LATE
from compose.serve.alertmanager.audience import told_of
from compose.serve.incidents import news
from compose.serve.incidents.incident import Fingerprint, Incident, Post
from compose.serve.incidents.news import News
from telemetry.exporting.present import Present


def note_lateness(incident: Incident, present: Present) -> None:
    """If all is over before any Alertmanager has notified, the message must say so."""
    told = told_of(incident)
    firing = [post for post in incident.posts if post.is_firing and post.member in told.down]
    if told.is_late or not firing or not all(post.is_owed for post in firing):
        return
    down = news.members_of(incident, told.down)
    if all(news.is_good(incident, member, present) for member in down):
        told.is_late = True
        news.release(incident, News(over=down))


def after_late(post: Post, known: Mapping[Fingerprint, tuple[Incident, Post]], now: float) -> Post:
    """Return a new *post* with labels that no late alert has, and end the late alerts that it follows.

    With the same labels, Alertmanager would see no change, and the person's last word would be that the outage is over.
    """
    count = 0
    while post.fingerprint in known and (earlier := known[post.fingerprint][1]).is_late:
        earlier.resolved_at = earlier.resolved_at or now
        count += 1
        post = replace(post, labels=post.labels | {AFTER_LATE: str(count)})
    return post
