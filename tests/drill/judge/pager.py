"""The pager of one audience, beside the truth. A message opens or updates the incident of its key, and an end closes it."""

import math
from collections import defaultdict
from collections.abc import Iterable, Sequence

from tests.drill.judge.deadlines import Deadlines
from tests.drill.judge.mentions import Mention, incidents_of
from tests.drill.judge.notifications import Notification
from tests.drill.judge.truth import Subject, Truth


class Pager:
    """*deadlines* has each subject whose truth is known."""

    def __init__(self, truth: Truth, notifications: Iterable[Notification]) -> None:
        self.truth = truth
        self.deadlines = {each.subject: Deadlines(each, truth.restarts) for each in truth.subjects}
        self._groups = defaultdict[Subject, list[Subject]](list)
        for subject in self.deadlines:
            self._groups[subject._replace(group="")].append(subject)
        self.incidents = incidents_of(notifications, self._groups_of)
        self.mentions = defaultdict[Subject, list[Mention]](list)
        for incident in self.incidents:
            for mention in incident.mentions:
                self.mentions[mention.subject].append(mention)

    def known(self, subjects: Iterable[Subject]) -> list[Deadlines]:
        """Return those of *subjects* whose truth is known, in order."""
        return [self.deadlines[subject] for subject in sorted(subjects) if subject in self.deadlines]

    def _groups_of(self, subject: Subject, at: float) -> Sequence[Subject]:
        groups = [] if subject.group else self._groups.get(subject, [])
        if len(groups) < 2:
            return groups or [subject]
        paging = [group for group in groups if self.deadlines[group].pageable.has(at)]
        failing = [group for group in groups if self.deadlines[group].callable_down.has(at)]
        likely = paging or failing
        certain = [group for group in likely if self.deadlines[group].certainly_down.has(at)]
        recent = sorted(groups, key=lambda group: -self.deadlines[group].callable_down.within(-math.inf, at).end)
        return certain or likely or recent[:1]
