"""Puts recorded faults of a real Nomad on a scoreboard: `python -m tests.detection.recorded_runs SCOREBOARD [PAGE]`.

The recordings in `data/` are replayed at the shipped intervals and judged as the faults of the drill that they are. Their
runs stand under the version that was recorded, in the place of those of an earlier replay.
"""

import sys
import tempfile
import time
from collections.abc import Mapping, Sequence
from pathlib import Path

import msgspec

from alert_rules.rule_set import rule_set
from compose.lab.drill.judge import Observed, Trace, judge, promised
from compose.lab.drill.markdown import board_markdown
from compose.lab.drill.matrix import find
from compose.lab.drill.scoreboard import Run, from_json, overall, to_json
from tests.alert_rules.timeline import SHIPPED, settings
from tests.detection.expectations import BACKGROUND
from tests.detection.recordings import Recording, load
from tests.detection.replay_stage import Outcome, Stage, aligned, replay
from tests.tools import find as find_programs

VERSION = "2.0.5"
HEALTH_SECONDS = 60
FAULTS: Mapping[str, str] = {
    "i-kill-leader": "kill-leader",
    "iia-quorum-lost-kill-2-followers": "kill-majority",
    "iib-quorum-lost-kill-leader-and-follower": "kill-majority-with-leader",
    "iii-kill-client": "kill-client",
}
"""For each recording the fault of the drill that it is."""


def run_of(recording: Recording, outcome: Outcome, began: float) -> Run:
    """Return the run of a replayed recording; what it is in the state for, fault or not, is left out."""
    fault, servers = find(FAULTS[recording.name]), len(recording.servers)
    times = settings(servers, SHIPPED)
    region = times.regions[0].name
    expected = [promised(arrival, rule_set(times), SHIPPED, region) for arrival in fault.arrives[servers]]
    first: dict[str, float] = {}
    for heard in outcome.heard.get(recording.name, ()):
        first.setdefault(heard.alert, heard.after)
    fired = outcome.fired.get(recording.name, {})
    # A recording may end before the receiver is told the end of an alert: then it counts until it last fired.
    resolved = {alert: last for alert, (_, last) in fired.items()} | outcome.resolved.get(recording.name, {})
    traces = tuple(
        Trace(
            alert=alert,
            region=region,
            firing_at=fired[alert][0] if alert in fired else None,
            received_at=(round(after, 1),),
            resolved_at=resolved.get(alert),
        )
        for alert, after in first.items()
        if alert not in BACKGROUND
    )
    healed = next((at - (recording.fault or 0.0) for at, what in recording.actions if what.startswith("started")), 0.0)
    observed = Observed(
        traces=traces, healed_at=round(healed, 1), quiet_at=round(max(healed, *resolved.values(), 0.0), 1)
    )
    return Run(
        fault=fault.name,
        what=fault.what,
        servers=servers,
        clients=len(recording.roles) - servers,
        number=1,
        began=began,
        healed_at=observed.healed_at,
        quiet_at=observed.quiet_at,
        judgement=judge(expected, observed),
        note=f"Nomad {VERSION} was recorded and is replayed; the end of an alert may lie beyond the recording",
        nomad=VERSION,
    )


def main(arguments: Sequence[str]) -> int:
    """Replay, and write the scoreboard and its page."""
    prometheuses, alertmanagers = find_programs("prometheus"), find_programs("alertmanager")
    if not arguments or not prometheuses or not alertmanagers:
        print("give the scoreboard.json of a drill, and run `make tools` before", file=sys.stderr)
        return 2
    file = Path(arguments[0])
    board = from_json(file.read_bytes())
    recordings = aligned([load(name) for name in FAULTS], HEALTH_SECONDS)
    began = time.time()
    with tempfile.TemporaryDirectory(prefix="replay-") as scratch:
        stage = Stage(prometheuses[0], alertmanagers[0], SHIPPED)
        (outcome,) = replay(recordings, [stage], Path(scratch), max(each.seconds for each in recordings))
    made = tuple(run_of(recording, outcome, began) for recording in recordings)
    runs = (*(run for run in board.runs if run.nomad != VERSION), *made)
    whole = msgspec.structs.replace(board, runs=runs, verdict=overall(runs))
    file.write_bytes(to_json(whole))
    for page in arguments[1:]:
        Path(page).write_text(board_markdown(whole), "utf-8")
    for run in made:
        print(f"{run.verdict.value:10} {run.fault}")
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
