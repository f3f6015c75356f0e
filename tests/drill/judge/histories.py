"""Short histories for the judge: jobs with the promise of NomadJobDown, in a run of 2,000 s."""

from tests.drill.judge.allowances import STEADY, of_job
from tests.drill.judge.notifications import Notification
from tests.drill.judge.promises import Judge
from tests.drill.judge.spans import Spans
from tests.drill.judge.truth import JOB_DOWN, Obstacles, Outage, Subject, SubjectTruth, Truth

END = 2_000
WEB, DB, API = (Subject(JOB_DOWN, f"default/{name}", "app") for name in ("web", "db", "api"))


def spans(*periods):
    return Spans(periods)


def job(*down, subject=WEB, released=(), **obstacles):
    """Return a job that is down in these periods. Each outage lasts until the job has served for 30 s, or is stopped."""
    stops = {start for start, _ in released}
    outages = [Outage(start, start, end if end in stops else end + STEADY, spans((start, end))) for start, end in down]
    return SubjectTruth(
        subject=subject,
        terms=of_job(50),
        certain=outages,
        possible=outages,
        released=Spans(released),
        obstacles=Obstacles(**{name: spans(period) for name, period in obstacles.items()}),
    )


def page(at, *down, incident="1", over=(), **fields):
    down = frozenset(down or [WEB])
    return Notification(at=at, incident=incident, title="", down=down, over=frozenset(over), is_page=True, **fields)


def shared(at, *down, **fields):
    return page(at, *down, is_shared=True, **fields)


def end(at, *over, incident="1", **fields):
    return Notification(at=at, incident=incident, title="", over=frozenset(over or [WEB]), is_end=True, **fields)


def breaches(subjects, notifications, **periods):
    truth = Truth(subjects=subjects, end=END, **{name: spans(period) for name, period in periods.items()})
    return [violation.breach for violation in Judge(truth, notifications).violations()]
