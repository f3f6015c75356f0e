"""The worse faults that hide the evidence of an alert on metrics.

Prometheus ends an alert whose expression returns nothing, also if the agent has died of the fault. So such an alert keeps
firing until the worse fault has been reported, and the message about its end does not claim a recovery.
"""

from dataclasses import dataclass, replace

from alert_rules.choices.settings import Times
from alert_rules.model import budget

ANNOTATION = "ends_also_if"
"""The annotation that holds `WorseFault.words`."""

_SCRAPES = 3
"""How many scrapes the alert about a worse fault needs at most."""


@dataclass(frozen=True, slots=True)
class WorseFault:
    """*words* completes "The alert also ends if". *seconds* is enough to report the fault at the default intervals."""

    words: str
    seconds: float

    def keep_firing_seconds(self, times: Times) -> float:
        """Return the `keep_firing_for` of an alert that this fault hides."""
        slower = max(0.0, times.scrape_interval_seconds - Times().scrape_interval_seconds)
        return budget.rounded(self.seconds + _SCRAPES * slower) if self.seconds else 0.0

    def outlasted_by_range(self) -> WorseFault:
        """Return this fault for an alert whose own range keeps the evidence for long enough."""
        return replace(self, seconds=0.0)


NO_LEADER = WorseFault("the region loses its leader", 60.0)
SERVER_DOWN = WorseFault("a server dies", 240.0)
AGENT_DOWN = WorseFault("the agent dies", 240.0)
CLIENT_DOWN = WorseFault("a client dies", 120.0)
SERVE_DOWN = WorseFault("the serve process dies", 120.0)
