"""The results of Nomad's own health checks. Pure."""

from collections import defaultdict
from collections.abc import Iterable

import msgspec


class CheckResult(msgspec.Struct, frozen=True, gc=False):
    """The last result of one of Nomad's own checks."""

    Service: str
    Status: str
    Check: str = ""
    Output: str = ""
    StatusCode: int = 0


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
