"""Short histories for the judge: jobs with the promise of NomadJobDown, in a run of 2,000 s."""

from dataclasses import replace

from tests.drill.judge.allowances import STEADY, of_job
from tests.drill.judge.notifications import Notification
from tests.drill.judge.promises import Judge
from tests.drill.judge.spans import Spans
from tests.drill.judge.truth import JOB_DOWN, Obstacles, Outage, Subject, SubjectTruth, Truth

END = 2_000
WEB, DB, API = (Subject(JOB_DOWN, f"default/{name}", "app") for name in ("web", "db", "api"))


def spans(*periods):
    return Spans(periods)


def job(*down, subject=WEB, released=(), joined=(), losses=(), interval=0.0, **obstacles):
    """Return a job that is down in these periods. Each outage lasts until the job has served for 30 s, or is stopped."""
    stops = {start for start, _ in released}
    outages = [Outage(start, start, end if end in stops else end + STEADY, spans((start, end))) for start, end in down]
    return SubjectTruth(
        subject=subject,
        terms=replace(of_job(50), interval=interval, is_page=True),
        certain=outages,
        possible=outages,
        released=Spans(released),
        joined=Spans(joined),
        obstacles=Obstacles(losses=losses, **{name: spans(period) for name, period in obstacles.items()}),
    )


def page(at, *down, incident="1", over=(), **fields):
    down = frozenset(down or [WEB])
    fields = {"is_page": True} | fields
    return Notification(at=at, incident=incident, title="", down=down, over=frozenset(over), **fields)


def shared(at, *down, **fields):
    return page(at, *down, is_shared=True, **fields)


def end(at, *over, incident="1", **fields):
    return Notification(at=at, incident=incident, title="", over=frozenset(over or [WEB]), is_end=True, **fields)


def breaches(subjects, notifications, restarts=(0, 0), **fields):
    truth = Truth(subjects=subjects, end=END, restarts=spans(restarts), has_calm_end=True, **fields)
    return [violation.breach for violation in Judge(truth, notifications).violations()]
