"""Short cases of one rule: a table has the usual inputs, and each row changes some of them and says what results.

A row is about one moment. An input is a number, None for no series, or a function of the seconds before that moment.
Keyword arguments are recorded series without their prefix. All recorded series that a table names are given.
"""

from dataclasses import dataclass

from tests.alert_rules.case import Case, Fires, Recorded

GAP = "_"
"""No sample and no staleness marker, as after a restart of Prometheus."""


@dataclass(frozen=True, slots=True)
class Row:
    """For a recorded series, *result* is its value or None. For an alert, it is False, the value, or value and `carries`."""

    name: str
    result: float | tuple[float, str] | None
    inputs: dict


def of(name, instance="s1", **labels):
    """Return the selector of a series of one target."""
    text = ",".join(f'{label}="{value}"' for label, value in ({"instance": instance} | labels).items())
    return f"{name}{{{text}}}"


def given(*series, **recorded):
    """Merge dicts of series with *recorded* series."""
    merged = {selector: course for each in series for selector, course in each.items()}
    return merged | {f"outrider:{name}": course for name, course in recorded.items()}


def row(name, result, *series, **recorded):
    return Row(name, result, given(*series, **recorded))


def until(seconds, value=1, then=None):
    """Return an input that last had *value* that many *seconds* ago."""
    return lambda ago: value if ago >= seconds else then


def since(seconds, value=1, before=None):
    """Return an input that first had *value* that many *seconds* ago."""
    return lambda ago: value if ago <= seconds else before


def window(name, selector, seconds, results, *series, value=1, then=None, **recorded):
    """Yield two rows: *selector* last had *value* inside a window of *seconds*, and before that window."""
    for share, result in zip((0.6, 1.3), results, strict=True):
        course = {selector: until(share * seconds, value, then)}
        yield row(f"{name} {share * seconds:g} s ago", result, given(*series, **recorded), course)


def server(name="s1", zone="a"):
    """Return the selector of a server's `up`."""
    return of("up", name, role="server", datacenter=zone)


def client(name="c1", zone="a"):
    """Return the selector of a client's `up`."""
    return of("up", name, role="client", datacenter=zone)


def rising(ago):
    """Return the value of a counter that grows all the time."""
    return 1_000 - ago


def table(rule, usual, *rows, seconds=60, labels=None, **options):
    """Yield a case of *rule* for each row. *seconds* is the length of the history, and *options* are for `Case`."""
    step = options.get("interval", 5)
    absent = {selector: None for each in rows for selector in each.inputs if selector.startswith("outrider:")}
    title = f"{rule} over {seconds} s" + (" with remote write" if "gap_seconds" in options else "")
    for each in rows:
        inputs = absent | given(servers_expected=3) | usual | each.inputs
        series = {selector: _samples(course, seconds, step) for selector, course in inputs.items()}
        said = _said(rule, seconds, each.result, labels or {})
        yield Case(name=f"{title}: {each.name}", series=series, table=title, **said, **options)


def _said(rule, at, result, labels):
    if ":" in rule:
        return {"recorded": (Recorded(rule, at, result, {} if result is None else labels),)}
    if result is False:
        return {"alert": rule, "silent": (at,)}
    value, carries = result if isinstance(result, tuple) else (result, "")
    return {"alert": rule, "fires": (Fires(at, labels, value, carries),)}


def _samples(course, seconds, step):
    """Return *course* in promtool's notation. A string already is."""
    if isinstance(course, str):
        return course
    words, is_there = [], False
    for ago in range(seconds, -1, -step):
        value = course(ago) if callable(course) else course
        words.append(("stale" if is_there else GAP) if value is None else str(value))
        is_there = value is not None
    return " ".join(words)
