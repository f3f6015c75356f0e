"""Tells whether a restarted Alertmanager remembers what it has sent.

After a clean stop, an end alone is right, and a page before it would be a needless or a false one. After a crash, the
page must come first. The API does not tell the two apart, but Alertmanager saves its silences together with its
notification log. So a receipt is a brief silence of nothing. It is added with an end, and after a shared incident's page.
"""

from compose.alertmanager_api.api import Alertmanagers, Matcher, Silence
from compose.serve.answering.silenced import moment

RECEIPT = "OutriderReceipt"
VALID_SECONDS = 10.0
_COMMENT = "This silences nothing. After a restart, it shows Outrider whether Alertmanager remembers its notifications."


class Receipts:
    """The receipts of one Alertmanager. One serves all the pages that were sent before it."""

    def __init__(self) -> None:
        self._id = ""
        self._added_at = 0.0

    def issue(self, api: Alertmanagers, notified_at: float, now: float, served_at: float) -> str:
        """Return a receipt for the pages that were sent by *notified_at*. Raises AlertmanagerError.

        *served_at* is *now* on Alertmanager's clock.
        """
        if not self._id or notified_at > self._added_at:
            receipt = Silence(
                matchers=(Matcher("alertname", RECEIPT),),
                starts_at=moment(served_at),
                ends_at=moment(served_at + VALID_SECONDS),
                created_by="outrider serve",
                comment=_COMMENT,
            )
            self._id, self._added_at = api.add_silence(receipt), now
        return self._id
