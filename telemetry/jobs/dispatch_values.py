"""The value of one `meta` key in each dispatch of a job. Pure."""

from collections.abc import Container
from typing import NamedTuple

from telemetry.jobs.attempts import Result
from telemetry.jobs.work import digest_of, is_plain
from telemetry.nomad.job_bodies import Job
from telemetry.nomad.masking import names_secret

HIDDEN = "#"
"""Begins the name of a value that no message may show. No plain value has this character."""
NO_VALUE = "(none)"
"""Stands for the dispatches that lack the key."""
UNTRACKED = "(untracked)"
"""Stands for the values past the limit, and for those that Nomad collected before they were read."""


def name_of_value(key: str, value: str) -> str:
    """Return the name under which a value is stored. It is the value itself only if a message may show that."""
    if not value:
        return NO_VALUE
    if names_secret(key) or not is_plain(value):
        return HIDDEN + digest_of(value)
    return value


class DispatchNews(NamedTuple):
    """A dispatch that has been read, or has ended with a *result*."""

    run: str
    value: str
    result: Result | None


class DispatchValues:
    """Pairs each run's result with its value. Either can be known first."""

    def __init__(self, key: str) -> None:
        self.key = key
        self._values: dict[str, str] = {}
        self._unread: dict[str, Result] = {}
        self._news: list[DispatchNews] = []

    @property
    def has_unread_results(self) -> bool:
        """Whether a run has ended whose value is not known yet."""
        return bool(self._unread)

    def value_of(self, run: str) -> str | None:
        """Return None if the dispatch has not been read."""
        return self._values.get(run)

    def note_job(self, job: Job) -> None:
        """Apply a dispatched job."""
        if job.ID not in self._values:
            value = name_of_value(self.key, (job.Meta or {}).get(self.key, ""))
            self._values[job.ID] = value
            self._news.append(DispatchNews(job.ID, value, self._unread.pop(job.ID, None)))

    def note_result(self, run: str, result: Result) -> None:
        """Apply the end of a run. Repeats are harmless."""
        if run in self._values:
            self._news.append(DispatchNews(run, self._values[run], result))
        else:
            self._unread[run] = result

    def keep_only(self, listed: Container[str], unsettled: Container[str]) -> None:
        """Forget the runs that Nomad has collected, unless their result is still to come."""
        self._values = {run: value for run, value in self._values.items() if run in listed or run in unsettled}
        for run in [run for run in self._unread if run not in listed]:
            self._news.append(DispatchNews(run, UNTRACKED, self._unread.pop(run)))

    def take_news(self) -> list[DispatchNews]:
        """Return what has happened since the last call."""
        news = self._news
        self._news = []
        return news
