"""The results of Nomad's own health checks. Pure."""

import re
from collections import defaultdict
from collections.abc import Iterable

import msgspec

from telemetry.nomad.quoting import quote

_TRANSPORT = re.compile(r"^nomad: |\bdial tcp \S+ (?:connect: )?")


class CheckResult(msgspec.Struct, frozen=True, gc=False):
    """The last result of one of Nomad's own checks."""

    Service: str
    Status: str
    Check: str = ""
    Output: str = ""
    StatusCode: int = 0

    @property
    def error(self) -> str:
        """Why it fails, in words that anybody may read. The body of an HTTP response is left out."""
        if self.StatusCode:
            return f"HTTP status {self.StatusCode}"
        return quote(_TRANSPORT.sub("", self.Output))


def errors_of(results: Iterable[CheckResult]) -> dict[str, str]:
    """Return the error of one failing check of each service."""
    failing = sorted((result for result in results if result.Status == "failure"), key=lambda result: result.Check)
    return {result.Service: result.error for result in reversed(failing)}


def passes_of(results: Iterable[CheckResult]) -> dict[str, bool | None]:
    """Return whether all checks of each service pass. None means that none fails, but one is pending."""
    statuses: dict[str, set[str]] = defaultdict(set)
    for result in results:
        statuses[result.Service].add(result.Status)
    passes: dict[str, bool | None] = {}
    for service, found in statuses.items():
        unsuccessful = found - {"success"}
        passes[service] = None if unsuccessful == {"pending"} else not unsuccessful
    return passes
