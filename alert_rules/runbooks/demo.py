"""Rewrites a runbook for the demo, whose processes have no systemd units."""

import re

from alert_rules.runbooks.standalone import pattern_of
from telemetry.shared.demo import WHERE, Demo

_LINES = 1_000
"""How much of a log is searched, if the runbook limits it by time or not at all."""
_JOURNAL = re.compile(
    r"journalctl(?: -u (?P<unit>\S+))?(?: -u \S+)?(?: -g (?P<word>\w+))?(?: -n (?P<lines>\d+))?(?: --since \S+)?"
    r"(?: --no-pager)?"
)
_AGENTS = ("server-*", "client-*")
_PROCESSES = {
    "nomad": _AGENTS,
    "outrider": _AGENTS,
    "outrider-serve": ("exporter",),
    "'outrider-*'": ("exporter",),
    "prometheus": ("prometheus",),
    "alertmanager": ("alertmanager",),
    None: ("exporter",),
}
"""The demo's processes by their unit. Docker's own daemon is not among them."""
_AS_ROOT = re.compile(r"Run this as root on [^.]+\.")
_PLACEHOLDER = re.compile(r"(?:restart|HUP) NAME|kill -\w+ PID|--pid PID")


def for_demo(page: str, demo: Demo) -> str:
    """Return *page*, whose variables are not filled in yet, with the commands of *demo*."""
    reworded = page
    for phrase, replacement in _reworded(demo).items():
        reworded = pattern_of(phrase).sub(replacement, reworded)
    reworded = _JOURNAL.sub(lambda found: _logs(found, demo), reworded)
    if reworded == page:
        return page
    note = f"This is the demo. Run the commands that start its processes, or read their logs, {WHERE}."
    if _PLACEHOLDER.search(reworded):
        note += f"\n`{demo.pids}` shows the name and the PID of each process."
    reworded = _AS_ROOT.sub(f"Run this {WHERE}.", reworded)
    return reworded.replace("\n## Impact\n", f"\n{note}\n\n## Impact\n", 1)


def _reworded(demo: Demo) -> dict[str, str]:
    """Return phrases of the runbooks and their replacements, in the order in which they apply."""
    return {
        "If you installed its systemd unit, run `systemctl start outrider-serve`. Otherwise run `outrider serve` in the"
        " directory that has `outrider.yaml`.": f"Run `{demo.start}`.",
        "To find its systemd unit, run `systemctl list-unit-files 'outrider*'` on its host.": (
            "In the demo, its name is `exporter`."
        ),
        "For Outrider's agent, the unit is `outrider-agent`.": "",
        "set `LimitNOFILE` in the systemd unit and run `systemctl daemon-reload`.": "raise it where the demo starts.",
        "start them a few at a time with": "start them with",
        '"$(systemctl show nomad -p MainPID --value)"': "PID",
        "$(systemctl show nomad -p MainPID --value)": "PID",
        "systemctl start nomad": demo.start,
        "systemctl restart nomad": demo.restart,
        "systemctl reload nomad": demo.reload,
        "systemctl status nomad --no-pager": demo.status,
    }


def _logs(journal: re.Match[str], demo: Demo) -> str:
    processes = _PROCESSES.get(journal["unit"])
    if processes is None:
        return journal[0]
    if journal["word"]:
        return f"{demo.logs(*processes, lines=_LINES)} | grep {journal['word']}"
    return demo.logs(*processes, lines=int(journal["lines"] or _LINES))
