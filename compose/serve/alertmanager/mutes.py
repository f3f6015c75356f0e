"""What one Alertmanager silences and inhibits, as of its last answers. Pure."""

from collections.abc import Collection, Mapping, Sequence

from compose.alertmanager_api.api import ListedAlert, Silence
from compose.alertmanager_api.grouping import Fingerprint, Grouping, Inhibited, fingerprint_of
from compose.serve.answering.silenced import answer_in, as_held_back


class Mutes:
    """Alertmanager's clock is *ahead_seconds* ahead. The *lifted* silences have been ended since it *listed* its alerts.

    Unless the *silences* have just been read, and so *are_current*, they hold back no page.
    """

    def __init__(
        self,
        grouping: Grouping,
        listed: Sequence[ListedAlert] = (),
        silences: Sequence[Silence] = (),
        *,
        ahead_seconds: float = 0.0,
        lifted: Collection[str] = (),
        are_current: bool = False,
    ) -> None:
        self.grouping = grouping
        self._inhibited = Inhibited(grouping, [alert.labels for alert in listed])
        self._silences = silences
        self._ahead_seconds = ahead_seconds
        answers = {each.id: answer for each in silences if (answer := answer_in(each))}
        self._quiet_hours = [answer.silence for answer in answers.values() if answer.is_quiet]
        self._of_persons = [each for each in silences if each.id not in answers] if are_current else []
        self.listed: set[Fingerprint] = set()
        """The firing alerts that Alertmanager calls muted."""
        self.by_person: set[Fingerprint] = set()
        """The part of *listed* that is silenced, and not only acknowledged."""
        self.acknowledged: set[Fingerprint] = set()
        """The part of *listed* that is only acknowledged."""
        for alert in (each for each in listed if each.is_muted):
            silence_ids = set(alert.status.silenced_by or ()).difference(lifted)
            if silence_ids or alert.status.inhibited_by:
                self.listed.add(fingerprint_of(alert.labels))
            if silence_ids - answers.keys():
                self.by_person.add(fingerprint_of(alert.labels))
            elif silence_ids and not alert.status.inhibited_by:
                self.acknowledged.add(fingerprint_of(alert.labels))

    def cover(self, labels: Mapping[str, str], now: float) -> bool:
        """Return whether a known silence or inhibition mutes an alert with *labels*, even if that does not fire."""
        return self._any_covers(self._silences, labels, now) or self._inhibited.has(labels)

    def silence(self, labels: Mapping[str, str], now: float) -> bool:
        """Return whether a person's silence is known to cover an alert with *labels* now."""
        return self._any_covers(self._of_persons, labels, now)

    def hold_back(self, labels: Mapping[str, str], now: float) -> bool:
        """Return whether a quiet hour holds back a new alert with *labels*."""
        return bool(self._quiet_hours) and self._any_covers(self._quiet_hours, as_held_back(labels), now)

    def _any_covers(self, silences: Sequence[Silence], labels: Mapping[str, str], now: float) -> bool:
        now += self._ahead_seconds
        return any(each.is_active(now) and each.covers(labels) for each in silences)
