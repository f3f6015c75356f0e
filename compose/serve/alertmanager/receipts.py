"""Tells whether a restarted Alertmanager remembers what it has sent.

If it stops just after it got an end, it may or may not have sent that end. After a clean stop, the end alone is then
right, and the page would be a false one. After a crash, the page must come first. Its API does not tell the two apart,
but it saves its silences together with its notification log. So a receipt is a brief silence of nothing, added with the end.
"""

from collections.abc import Sequence

from compose.alertmanager_api.api import Alertmanagers, Matcher, Silence
from compose.serve.answering.silenced import moment
from compose.serve.incidents.incident import Post

RECEIPT = "OutriderReceipt"
VALID_SECONDS = 10.0
_COMMENT = "This silences nothing. After a restart, it shows Outrider whether Alertmanager remembers its notifications."


class Receipts:
    """The receipts of the Alertmanager at *url*. One serves all the pages that were sent before it."""

    def __init__(self, url: str) -> None:
        self._url = url
        self._id = ""
        self._added_at = 0.0

    def issue(self, api: Alertmanagers, ends: Sequence[Post], now: float, served_at: float) -> str:
        """Return a receipt for *ends*. *served_at* is *now* on Alertmanager's clock. Raises AlertmanagerError."""
        if not self._id or any(post.may_end_at.get(self._url, 0.0) > self._added_at for post in ends):
            receipt = Silence(
                matchers=(Matcher("alertname", RECEIPT),),
                starts_at=moment(served_at),
                ends_at=moment(served_at + VALID_SECONDS),
                created_by="outrider serve",
                comment=_COMMENT,
            )
            self._id, self._added_at = api.add_silence(receipt), now
        return self._id
