"""Rate-limited logging of refused connections: one line per host and reason."""

import logging
from collections import OrderedDict

REPEAT_SECONDS = 60.0
"""After this time, the same host and reason are logged again."""

KINDS_MAX = 256
"""The maximum number of (host, reason) pairs remembered, so that peers with many addresses cannot exhaust memory."""


class Refusals:
    """Logs failed connections; belongs to one thread.

    *event* stands before the address in each line, such as "http: refused a connection from".
    """

    def __init__(self, event: str, logger: logging.Logger) -> None:
        self._event = event
        self._logger = logger
        self._logged_at: OrderedDict[tuple[str, str], float] = OrderedDict()

    def tell(self, now: float, address: str, reason: str) -> None:
        """Log *address* (host:port) and *reason*, unless the same host and reason were logged recently."""
        kind = (address.rpartition(":")[0], reason)
        last = self._logged_at.get(kind)
        if last is not None and now - last < REPEAT_SECONDS:
            return
        self._logged_at[kind] = now
        self._logged_at.move_to_end(kind)
        if len(self._logged_at) > KINDS_MAX:
            self._logged_at.popitem(last=False)
        self._logger.warning("%s=%s reason=%r", self._event, address, reason)
