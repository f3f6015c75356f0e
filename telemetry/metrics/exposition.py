"""Prometheus' text format 0.0.4, byte for byte as Nomad prints it.

Each series caches its prefixes (name, labels and trailing space), and caches its lines until a value changes. Pure.

Source: prometheus/common expfmt/text_create.go; the numbers are Go's strconv.FormatFloat(value, 'g', -1, 64).
"""

import math
import struct
from collections.abc import Iterable
from functools import lru_cache
from typing import NamedTuple

from telemetry.catalogue.metric import Metric

CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8; escaping=underscores"

Row = str
"""All lines of one series, each ending in a newline."""


class Family(NamedTuple):
    """All series of one metric at one moment: the HELP and TYPE lines, then the lines of each series."""

    header: str
    rows: list[Row]


def header(metric: Metric, name: str) -> str:
    """Return the HELP and TYPE lines of *metric* under *name*. Nomad's help text just repeats the name."""
    text = name if name.startswith("nomad_") else metric.meaning
    text = text.replace("\\", "\\\\").replace("\n", "\\n")
    return f"# HELP {name} {text}\n# TYPE {name} {metric.kind.value}\n"


def prefix(name: str, labels: Iterable[tuple[str, str]]) -> str:
    """Return the start of a line; *labels* are printed in the order given."""
    return name + _braces(tuple(labels))


@lru_cache(maxsize=4096)
def _braces(labels: tuple[tuple[str, str], ...]) -> str:
    """Cached, because a scrape prints the labels of each new job in seven families."""
    return braces(labels)


def braces(labels: Iterable[tuple[str, str]]) -> str:
    """Return what stands between a series' name and its value."""
    pairs = ",".join([f'{label}="{_escaped(value)}"' for label, value in labels])
    return f"{{{pairs}}} " if pairs else " "


def _escaped(value: str) -> str:
    return value.replace("\\", "\\\\").replace('"', '\\"').replace("\n", "\\n")


def encode(families: Iterable[Family]) -> bytes:
    """Return the body of a scrape; families and rows are printed in the order given."""
    parts: list[str] = []
    for family in families:
        parts.append(family.header)
        parts += family.rows
    return "".join(parts).encode()


def row(prefixes: Iterable[str], values: Iterable[float]) -> Row:
    """Return a line for each of *prefixes* with its value."""
    return format_row(pattern(prefixes), values)


def pattern(prefixes: Iterable[str]) -> str:
    """Return a template for `format_row`, with one line per prefix."""
    return "".join([f"{start.replace('%', '%%')}%s" for start in prefixes])


def format_row(lines: str, values: Iterable[float]) -> Row:
    """Return the template *lines* from `pattern`, filled with *values*."""
    known = COMMON.get
    texts: list[str] = []
    last, text = math.inf, "+Inf\n"
    for value in values:
        # Reuse the text: a series with one or two observations in 10 s has equal quantiles.
        if value != last:
            last, text = value, known(value) or format_value(value)
        texts.append(text)
    return lines % tuple(texts)


COMMON = {float(number): f"{number}\n" for number in range(1024)} | {math.nan: "NaN\n"}
"""The most common values, preformatted with a newline to save a conversion.

`math.nan` matches by identity, and empty quantiles use that same object.
"""


def format_value(value: float) -> str:
    """Return *value* as Go prints it, plus a newline. Go uses an exponent below 1e-4 and from 1e6 up."""
    size = abs(value)
    if 1e-4 <= size < 1e6:
        return f"{value!r}\n" if value % 1 else f"{int(value)}\n"
    if 1e6 <= size < 1e16:  # Go prints an exponent here, but Python does not
        whole_digits, _, fraction = repr(value).lstrip("-").partition(".")
        digits = (whole_digits + fraction).rstrip("0")
        mantissa = f"{digits[0]}.{digits[1:]}" if len(digits) > 1 else digits
        return f"{'-' if value < 0 else ''}{mantissa}e+{len(whole_digits) - 1:02d}\n"
    if math.isinf(value):
        return "+Inf\n" if value > 0 else "-Inf\n"
    if math.isnan(value):
        return "NaN\n"
    return f"{value!r}\n" if value else "0\n"


_FLOAT32 = struct.Struct("f")


def float32(value: float) -> float:
    """Round *value* to a float32, as Nomad does for gauges: 24 bits of precision, and infinite beyond 3.4e38."""
    try:
        return float(_FLOAT32.unpack(_FLOAT32.pack(value))[0])
    except OverflowError:
        return math.copysign(math.inf, value)
