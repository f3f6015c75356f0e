"""Renders the facts for an 80-column terminal, or as JSON."""

import json
from collections.abc import Iterator
from dataclasses import asdict, fields, is_dataclass, replace
from datetime import UTC, datetime
from typing import Any

from rich import box
from rich.console import Console, ConsoleOptions, Group, RenderableType
from rich.measure import Measurement
from rich.table import Table
from rich.text import Text

from compose.inspection.top.facts import ALIVE, Alert, Facts, Server
from telemetry.shared.durations import short_duration
from telemetry.shared.terminal import printable

_GOOD, _CAUTION, _BAD, _DIM = "green", "yellow", "bold red", "dim"
ALERTS_MAX = 10
"""How many alerts are listed; the rest are counted. An alert that fires for many agents is listed once."""
NAMED_MAX = 3
"""How many subjects are named per alert; the rest are counted. This keeps the screen readable if a rack fails."""

_COLUMNS = ("server", "address", "state", "contact", "behind")
_LEFT_OUT = ("address", "behind", "contact")
"""Columns to drop on a narrow terminal, in this order."""

LAGGING_ENTRIES = 100
"""A lag above this is highlighted. A healthy server is at most a few entries behind."""


class _Widest:
    """Shows the first of several renderables that fits the terminal without a break in a word, else the last."""

    def __init__(self, *choices: RenderableType) -> None:
        self._choices = choices

    def __rich_console__(self, console: Console, options: ConsoleOptions) -> Iterator[RenderableType]:
        fitting = (
            each
            for each in self._choices
            if Measurement.get(console, options.update(max_width=10_000), each).maximum <= options.max_width
        )
        yield next(fitting, self._choices[-1])


def screen(facts: Facts) -> RenderableType:
    """Render *facts* as the screen of `outrider top`."""
    facts = _printable(facts)
    parts: list[RenderableType] = [_head(facts), _summary(facts), Text(), _servers(facts)]
    if facts.alerts:
        parts += [Text(), _alerts(facts.alerts)]
    if facts.notes:
        parts += [Text(), *(Text(f"note: {note}", style=_DIM) for note in facts.notes)]
    return Group(*parts)


def as_json(facts: Facts) -> str:
    """Return *facts* as one line of JSON; unknown values are null."""
    body: dict[str, Any] = asdict(facts) | {"alive": facts.alive}
    return json.dumps(body, ensure_ascii=False)


def _printable(value: Any) -> Any:
    """Return *value* with every text in it made `printable`: rich passes escape sequences on to the terminal."""
    if isinstance(value, str):
        return printable(value)
    if isinstance(value, tuple):
        return tuple(map(_printable, value))
    if isinstance(value, dict):
        return dict(map(_printable, value.items()))
    if is_dataclass(value) and not isinstance(value, type):
        return replace(value, **{each.name: _printable(getattr(value, each.name)) for each in fields(value)})
    return value


def _head(facts: Facts) -> Text:
    place = f"{facts.cluster}/{facts.region}" if facts.cluster else facts.region
    return Text.assemble(("Nomad ", _DIM), (place, "bold"), (f"  asked {facts.asked} at {_clock(facts.at)} UTC", _DIM))


def _summary(facts: Facts) -> Table:
    table = Table.grid(padding=(0, 2))
    table.add_column(style=_DIM, no_wrap=True)
    table.add_column(overflow="fold")
    table.add_row("leader", _leader(facts))
    table.add_row("servers", _quorum(facts))
    table.add_row("nodes", _nodes(facts))
    table.add_row("evaluations", _evaluations(facts))
    table.add_row("alerts", _firing(facts))
    return table


def _leader(facts: Facts) -> Text:
    if not facts.leader:
        return Text("no leader: Nomad cannot schedule work or accept changes", style=_BAD)
    text = Text(facts.leader, style=_GOOD)
    if facts.leader_since is not None:
        lasted = spoken(facts.at - facts.leader_since)
        when = (
            f" since {_clock(facts.leader_since)} UTC, {lasted}" if facts.is_since_sure else f" for more than {lasted}"
        )
        text.append(when, style="default")
    return text


def _quorum(facts: Facts) -> Text:
    text = Text()
    spare = None if facts.needed is None or facts.alive is None else facts.alive - facts.needed
    style = "default" if spare is None else _BAD if spare < 0 else _CAUTION if spare == 0 else _GOOD
    text.append(_unknown() if facts.alive is None else Text(f"{facts.alive} alive", style=style))
    if facts.needed is not None:
        text.append(f", {facts.needed} needed")
    if facts.expected is not None:
        text.append(f", {facts.expected} expected")
    if facts.tolerance is not None:
        style = _GOOD if facts.tolerance > 0 else _CAUTION
        text.append("; ").append(f"failures tolerated: {facts.tolerance}", style=style)
    return text


def _nodes(facts: Facts) -> Text:
    if facts.nodes is None:
        return _unknown()
    styles = {"ready": _GOOD, "down": _BAD, "disconnected": _BAD}
    parts = [
        Text(f"{count} {status}", style=styles.get(status, _CAUTION))
        for status, count in sorted(facts.nodes.by_status.items(), key=lambda item: item[0] != "ready")
    ]
    if facts.nodes.draining:
        parts.append(Text(f"{facts.nodes.draining} draining", style=_CAUTION))
    if facts.nodes.ineligible:
        parts.append(Text(f"{facts.nodes.ineligible} ineligible", style=_CAUTION))
    return Text(", ").join(parts) if parts else Text("none")


def _evaluations(facts: Facts) -> Text:
    if facts.waiting is None or facts.blocked is None:
        return _unknown()
    blocked = Text(f"{facts.blocked} blocked for capacity", style=_CAUTION if facts.blocked else "default")
    return Text.assemble(f"{facts.waiting} waiting, ", blocked)


def _firing(facts: Facts) -> Text:
    if facts.alerts is None:
        return _unknown() if facts.has_prometheus else Text("not checked: pass --prometheus URL", style=_DIM)
    if not facts.alerts:
        return Text("none firing", style=_GOOD)
    return Text(f"{len(facts.alerts)} firing", style=_BAD)


def _unknown() -> Text:
    return Text("unknown", style=_DIM)


def _servers(facts: Facts) -> RenderableType:
    return _Widest(*(_server_table(facts, frozenset(_LEFT_OUT[:count])) for count in range(len(_LEFT_OUT) + 1)))


def _server_table(facts: Facts, without: frozenset[str]) -> Table:
    """Return a table with one row per server, omitting the columns in *without*."""
    table = Table(box=box.SIMPLE_HEAD, pad_edge=False, padding=(0, 1), header_style=_DIM, show_edge=False)
    columns = [name for name in _COLUMNS if name not in without]
    for name in columns:
        is_number = name in {"contact", "behind"}
        table.add_column(name, justify="right" if is_number else "left", no_wrap=is_number, overflow="fold")
    for server in facts.servers:
        cells: dict[str, str | Text] = {
            "server": Text(server.name, style="bold" if server.is_leader else ""),
            "address": Text(server.address),
            "state": _state(server, facts),
            "contact": "-" if server.contact_seconds is None else spoken(server.contact_seconds),
            "behind": _behind(server),
        }
        table.add_row(*(cells[name] for name in columns))
    return table


def _state(server: Server, facts: Facts) -> Text:
    words = Text(", ").join(_words(server, facts))
    return words if words.plain else Text("-")


def _words(server: Server, facts: Facts) -> Iterator[Text]:
    if server.is_leader:
        yield Text("leader", style=_GOOD)
    elif server.status == ALIVE and not server.trouble:
        yield Text("follower" if facts.leader else "alive")
    if server.trouble:
        yield Text(server.trouble, style=_BAD)
    if server.status != ALIVE:
        yield Text(server.status, style=_CAUTION if server.status in {"leaving", "left"} else _BAD)
    if server.is_healthy is False:
        yield Text("unhealthy", style=_BAD)
    if not server.is_voter and facts.needed is not None:
        yield Text("non-voter", style=_CAUTION)


def _behind(server: Server) -> Text:
    if server.entries_behind is None:
        return Text("-")
    return Text(str(server.entries_behind), style=_CAUTION if server.entries_behind > LAGGING_ENTRIES else "")


def _alerts(alerts: tuple[Alert, ...]) -> Table:
    table = Table(box=box.SIMPLE_HEAD, pad_edge=False, padding=(0, 1), header_style=_DIM, show_edge=False)
    table.add_column("alert", overflow="fold")
    table.add_column("severity")
    table.add_column("about", overflow="fold")
    about: dict[tuple[str, str], list[str]] = {}
    for alert in alerts:
        about.setdefault((alert.name, alert.severity), []).append(alert.about)
    for (name, severity), subjects in list(about.items())[:ALERTS_MAX]:
        style = _BAD if severity == "critical" else _CAUTION
        table.add_row(Text(name), Text(severity, style=style), Text(_named(list(dict.fromkeys(subjects)))))
    if len(about) > ALERTS_MAX:
        table.add_row(f"and {len(about) - ALERTS_MAX} more", "", "")
    return table


def _named(subjects: list[str]) -> str:
    """List the subjects of an alert. For a long list, name the first few and count the rest."""
    rest = len(subjects) - NAMED_MAX
    return ", ".join(subjects) if rest <= 0 else f"{', '.join(subjects[:NAMED_MAX])} and {rest} more"


def spoken(seconds: float) -> str:
    """Return a duration in its two largest units, or with two digits below a minute: "3h 20m", "4.2 s", "21 ms"."""
    seconds = max(0.0, seconds)
    if seconds < 1:
        return f"{seconds * 1_000:.0f} ms"
    if seconds < 60:
        return f"{seconds:.1f} s"
    return short_duration(int(seconds))


def _clock(seconds: float) -> str:
    """Return the time of day of Unix *seconds* in UTC."""
    return datetime.fromtimestamp(seconds, UTC).strftime("%H:%M:%S")
