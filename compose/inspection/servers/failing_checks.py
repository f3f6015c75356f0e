"""Remembers for how long `ok-to-stop --wait` has seen each check fail. Nomad and Consul keep no history of checks."""

from collections.abc import Mapping

from telemetry.jobs.timeline.model import Instance


class FailingChecks:
    """Failures that every attempt has seen. An attempt that misses a failure starts its time again."""

    def __init__(self) -> None:
        self._earlier: dict[Instance, float] = {}
        self._present: dict[Instance, float] = {}

    def begin_attempt(self) -> None:
        """Forget the failures that the last attempt has not seen."""
        self._earlier = self._present
        self._present = {}

    def record(self, results: Mapping[str, Mapping[str, bool]], now: float) -> dict[Instance, float]:
        """Note the *results* by allocation and service. Return for how many seconds each failure has lasted."""
        seconds = {}
        for allocation, passes in results.items():
            for instance in (Instance(allocation, service) for service in passes if not passes[service]):
                since = self._earlier.get(instance, now)
                self._present[instance] = since
                seconds[instance] = now - since
        return seconds
