"""The short-lived alerts through which `serve` inhibits other alerts. Pure.

An alert of `serve` fires for a day without it, and would hide a second outage for that long. So the inhibit rules name
a copy as their source. It notifies nobody, and expires soon after `serve` dies or hangs.
"""

from collections.abc import Collection, Mapping

from alert_rules.alerts import INHIBITING
from alert_rules.choices.settings import Severity
from alert_rules.queries.dialect import BY_PROMETHEUS, DECIDED_BY, INHIBITOR, INHIBITS_AS
from compose.alertmanager_api.grouping import Fingerprint, fingerprint_of
from compose.serve.alertmanager.posting import Posting

RENEW_SECONDS = 10.0
VALID_SECONDS = 45.0
"""Long enough for a restart of `serve`, or for two requests that time out."""


class Inhibitors:
    """The inhibitors that one Alertmanager has. Times are monotonic seconds."""

    def __init__(self) -> None:
        self._posted_at: dict[Fingerprint, float] = {}
        self._withheld: set[Fingerprint] = set()
        """Their fall-back has paged while `serve` was away. If it were inhibited, its "resolved" would never be sent."""

    def lacking(self, posting: Posting, now: float) -> set[Fingerprint]:
        """Return the inhibitors to post. All are renewed together, which takes one request."""
        wanted = self._wanted(posting)
        current = {inhibitor for inhibitor, at in self._posted_at.items() if now - at < RENEW_SECONDS}
        return set() if wanted <= current else wanted

    def ended(self, posting: Posting) -> set[Fingerprint]:
        """Return the inhibitors to end."""
        return self._posted_at.keys() - self._wanted(posting)

    def posted(self, inhibitors: Collection[Fingerprint], now: float) -> None:
        """Note that the Alertmanager has accepted *inhibitors*."""
        self._posted_at |= dict.fromkeys(inhibitors, now)

    def forget(self, inhibitors: Collection[Fingerprint]) -> None:
        """Note that *inhibitors* have ended."""
        for inhibitor in inhibitors:
            del self._posted_at[inhibitor]

    def forget_all(self) -> None:
        """Note that the Alertmanager has restarted."""
        self._posted_at = {}

    def _wanted(self, posting: Posting) -> set[Fingerprint]:
        firing = {_copy_of(labels): labels for labels in posting.firing_labels(INHIBITING)}
        self._withheld &= firing.keys()
        self._withheld |= {copy for copy, labels in firing.items() if _has_fallback_with_own_page(posting, labels)}
        return firing.keys() - self._withheld


def _has_fallback_with_own_page(posting: Posting, labels: Mapping[str, str]) -> bool:
    continued = {**labels, DECIDED_BY: BY_PROMETHEUS}
    return any(not alert.is_muted and alert.labels != continued for alert in posting.others.fallbacks_of(labels))


def _copy_of(labels: Mapping[str, str]) -> Fingerprint:
    own = {"alertname": INHIBITOR, INHIBITS_AS: labels["alertname"], "severity": Severity.NONE.value}
    return fingerprint_of({**labels, **own})
