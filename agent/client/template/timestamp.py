"""Formats a time with a Go layout, whose reference time is 15:04:05 on 2 January 2006."""

import re
from datetime import UTC, datetime

_PARTS = {
    "January": "%B", "Jan": "%b", "Monday": "%A", "Mon": "%a", "MST": "UTC", "2006": "%Y", "002": "%j", "01": "%m",
    "02": "%d", "03": "%I", "04": "%M", "05": "%S", "06": "%y", "15": "%H", "_2006": "_%Y", "_2": "%e", "1": "%-m",
    "2": "%-d", "3": "%-I", "4": "%-M", "5": "%-S", "PM": "%p", "pm": "%P", "Z07:00": "Z", "Z0700": "Z", "Z07": "Z",
    "-07:00": "+00:00", "-0700": "+0000", "-07": "+00",
}  # fmt: skip
_PART = re.compile(rf"[.,](0+|9+)(?!\d)|{'|'.join(_PARTS)}")


def timestamp(seconds: float, layout: str = "2006-01-02T15:04:05Z07:00") -> str:
    """Return the Unix time *seconds* in UTC; the layout "unix" gives the number."""
    moment = datetime.fromtimestamp(seconds, UTC)

    def written(found: re.Match[str]) -> str:
        if not found[1]:
            return moment.strftime(_PARTS[found[0]])
        fraction = f"{found[0][0]}{moment:%f}000"[: len(found[0])]
        return fraction.rstrip("0.,") if "9" in found[1] else fraction

    return str(int(seconds)) if layout == "unix" else _PART.sub(written, layout)
