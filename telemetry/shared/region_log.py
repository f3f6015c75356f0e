"""Ends a log line with the cluster and region of its thread. Regions can have the same names of servers and jobs."""

import logging
from contextvars import ContextVar

_SUFFIX = ContextVar("suffix", default="")


def log_for(cluster: str, region: str) -> None:
    """Name this region in every later line of the calling thread. An exporter without settings has no names."""
    if cluster:
        _SUFFIX.set(f" cluster={cluster} region={region}")


class RegionFormatter(logging.Formatter):
    """Appends the names from `log_for`."""

    def formatMessage(self, record: logging.LogRecord) -> str:  # noqa: N802, the inherited name
        """Return the line without a traceback."""
        return super().formatMessage(record) + _SUFFIX.get()
