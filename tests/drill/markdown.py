"""The scoreboard as a page of Markdown, to be checked in: versions and figures. Pure."""

from collections import Counter
from collections.abc import Sequence

from telemetry.scrape.duration import format_duration
from tests.drill.beside import beside
from tests.drill.grading import Grade, Line
from tests.drill.scoreboard import Run, Scoreboard, agents_of, spreads
from tests.drill.text import expected_text, received_text, seconds


def board_markdown(board: Scoreboard) -> str:
    """Return the page, ending in a newline; the same scoreboard gives the same bytes."""
    parts = [*_head(board), *beside(board.runs), *_tables(board), *_repeated(board), *_notes(board), *_waiting(board)]
    return "\n".join(parts) + "\n"


def _head(board: Scoreboard) -> list[str]:
    versions, intervals = board.versions, board.intervals
    counts = Counter(run.verdict for run in board.runs)
    totals = ", ".join(f"{counts[verdict]} {verdict.value}" for verdict in Grade if counts[verdict])
    return [
        "<!-- Written by `python -m tests.drill --markdown FILE`; do not edit. -->",
        "# Scoreboard",
        "",
        (
            f"Results: {totals or 'nothing was run'}, as {board.via} on {board.processors} processors. "
            "`make drill` measures them on Outrider's agent, and `make drill-nomad VERSION=1.11.3` on a real Nomad."
        ),
        "",
        (
            f"Outrider {versions.outrider}, Python {versions.python}, Prometheus {versions.prometheus}, "
            f"Alertmanager {versions.alertmanager}. Scrape {format_duration(intervals.scrape)}, evaluation "
            f"{format_duration(intervals.evaluation)}, group_wait {format_duration(intervals.group_wait)}, group_interval "
            f"{format_duration(intervals.group_interval)}; rules and holds as shipped."
        ),
        "",
        "Seconds count from the fault: until the alert was pending, firing, received; what was promised; and until the",
        "receiver knew that it was over, the fault having been healed at the time given.",
        "Each run shows the promise that applied when it ran. `outrider alert list` prints the current promises.",
        "",
    ]


def _tables(board: Scoreboard) -> list[str]:
    """Return a table for each kind of agent. A single table gets no title."""
    kinds = list(dict.fromkeys(run.agents for run in board.runs))
    if len(kinds) <= 1:
        return _table(board.runs)
    return [
        line
        for kind in kinds
        for line in ("", f"## {kind}", "", *_table([run for run in board.runs if run.agents == kind]))
    ]


def _table(runs: Sequence[Run]) -> list[str]:
    """Return a row for each notification. For repeated runs, show only the first run and the failures."""
    rows = [
        (
            "| fault | servers | expected | received | pending | firing | received after | promised | healed | resolved "
            "| verdict |"
        ),
        "|---|---|---|---|---|---|---|---|---|---|---|",
    ]
    for run in runs:
        if run.number > 1 and run.verdict is Grade.OK:
            continue
        lines: tuple[Line | None, ...] = run.judgement.lines or (None,)
        rows += [_row(run, line, is_first=number == 0) for number, line in enumerate(lines)]
    return rows


def _row(run: Run, line: Line | None, *, is_first: bool) -> str:
    trace = None if line is None else line.trace
    nothing = "-" if run.verdict is Grade.SKIPPED else "nothing"
    received = None if trace is None or not trace.received_at else trace.received_at[0]
    cells = [
        run.fault if is_first else "",
        str(run.servers) if is_first else "",
        nothing if line is None else expected_text(line),
        nothing if line is None else received_text(line),
        seconds(None if trace is None else trace.pending_at),
        seconds(None if trace is None else trace.firing_at),
        seconds(received),
        seconds(None if line is None else line.within_seconds),
        seconds(run.healed_at) if is_first else "",
        seconds(None if trace is None else trace.resolved_at),
        (run.verdict if is_first or line is None else line.verdict).value,
    ]
    return "| " + " | ".join(cells) + " |"


def _repeated(board: Scoreboard) -> list[str]:
    found = spreads(board.runs)
    if not found:
        return []
    rows = [
        "",
        "## Repeated",
        "",
        "| agents | fault | servers | alert | runs | received | minimum | median | p95 | maximum | promised |",
        "|---|---|---|---|---|---|---|---|---|---|---|",
    ]
    for each in found:
        numbers = (each.minimum, each.median, each.p95, each.maximum, each.within_seconds)
        cells = [
            agents_of(each.nomad, each.stack),
            each.fault,
            each.servers,
            each.alert,
            each.runs,
            each.received,
            *(seconds(number) for number in numbers),
        ]
        rows.append("| " + " | ".join(str(cell) for cell in cells) + " |")
    return rows


def _notes(board: Scoreboard) -> list[str]:
    notes = dict.fromkeys(f"- {run.fault}: {run.note}" for run in board.runs if run.note)
    return ["", "## Notes", "", *notes] if notes else []


def _waiting(board: Scoreboard) -> list[str]:
    if not board.waiting:
        return []
    return ["", "## Not yet", "", *(f"- {each.fault}: needs {each.needs}" for each in board.waiting)]
