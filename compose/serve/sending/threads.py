"""Runs one step of a region's delivery again and again, in its own thread."""

import logging
import threading
from collections.abc import Callable

from compose.serve.storage.state import RegionFiles
from telemetry.shared.region_log import log_for

log = logging.getLogger("outrider.serve")

_AFTER_ERROR_SECONDS = 1.0


def repeat_in_thread(state: RegionFiles, step: Callable[[], float], is_wanted: Callable[[], bool]) -> threading.Thread:
    """Call *step* while it *is_wanted*. It returns the seconds until its next call."""

    def run() -> None:
        log_for(state.cluster, state.region)
        timer = threading.Event()
        while is_wanted():
            try:
                timer.wait(step())
            except Exception:
                # A sender that keeps failing here counts as cut off.
                log.exception("task failed task=delivery")
                timer.wait(_AFTER_ERROR_SECONDS)

    thread = threading.Thread(target=run, name="delivery", daemon=True)
    thread.start()
    return thread
