"""A Markdown table that compares the same faults across kinds of agents, one column per kind. Pure."""

from collections.abc import Sequence

from tests.drill.grading import Grade
from tests.drill.scoreboard import Run, overall, quantile
from tests.drill.text import expected_text, seconds

_Place = tuple[str, int]
"""The key of a row: the fault and the number of servers."""


def beside(runs: Sequence[Run]) -> list[str]:
    """Return the table, with our own agent first and the newest Nomad next; nothing for a single kind of agents."""
    runs = [run for run in runs if not run.stack]  # other stacks have other delays
    kinds = sorted({run.nomad for run in runs}, key=_newest_first)
    if len(kinds) <= 1:
        return []
    cells: dict[_Place, dict[str, list[Run]]] = {}
    for run in runs:
        cells.setdefault((run.fault, run.servers), {}).setdefault(run.nomad, []).append(run)
    names = [f"Nomad {kind}" if kind else "Outrider" for kind in kinds]
    return [
        "## Side by side",
        "",
        "Seconds until the first expected notification was received, the median of repeated runs.",
        "",
        f"| fault | servers | expected | promised | {' | '.join(names)} |",
        "|---" * (len(names) + 4) + "|",
        *(_row(place, found, kinds) for place, found in cells.items()),
        "",
    ]


def _row(place: _Place, found: dict[str, list[Run]], kinds: Sequence[str]) -> str:
    lines = next((run.judgement.lines for made in found.values() for run in made if run.judgement.lines), ())
    expected = [line for line in lines if line.expected]
    promised = seconds(expected[0].within_seconds) if expected else "-"
    words = [place[0], str(place[1]), ", ".join(map(expected_text, expected)) or "nothing", promised]
    return "| " + " | ".join([*words, *(cell(found.get(kind, ())) for kind in kinds)]) + " |"


def cell(runs: Sequence[Run]) -> str:
    """Summarise a fault's outcome on one kind of agent; empty if it was not run."""
    made = [run for run in runs if run.verdict is not Grade.SKIPPED]
    if not made:
        return "skipped" if runs else ""
    times = sorted(run.received_after for run in made if run.received_after is not None)
    median = seconds(quantile(times, 0.5)) if times else "nothing"
    verdict = overall(made)
    words = median if verdict is Grade.OK else f"**{verdict.value}** {median}"
    good = sum(run.verdict is Grade.OK for run in made)
    return words if len(made) == 1 else f"{words} ({good} of {len(made)} ok)"


def _newest_first(version: str) -> tuple[int, ...]:
    """Order our own agent before any Nomad, and versions from the newest to the oldest."""
    return tuple(-int(part) for part in version.split(".") if part.isdigit()) if version else (-1_000_000,)
