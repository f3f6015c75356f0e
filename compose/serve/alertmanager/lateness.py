"""Handles the alerts that reach Alertmanager only after their outage. Their message says that it is over. Pure."""

from collections.abc import Iterable

from compose.serve.alertmanager.audience import told_of
from compose.serve.incidents import news
from compose.serve.incidents.incident import Incident
from compose.serve.incidents.news import News
from telemetry.watching.present import Present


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


def after_late(incident: Incident, late: Iterable[Incident]) -> int:
    """Return the number that keeps the alerts of a new *incident* out of the group of a late one.

    In that group, a relapse would look like a repeat, and the late ends would call its other members over.
    """
    return max((each.after_late + 1 for each in late if each.group == incident.group), default=0)
