"""A new alert is complete: one failure names everything that is still missing."""

from alert_rules.alerts import BY_NAME, SPECS, blindness
from alert_rules.runbooks import runbook_pages
from alert_rules.settings import Choice
from compose.drill.matrix import FAULTS
from dashboards.render import DASHBOARDS
from tests.alert_rules.collection import cases
from tests.alert_rules.trial import case_settings

PAGES = runbook_pages()
PANELS = {(board.view, panel.title) for board in DASHBOARDS for panel in board.panels}
NEEDS_OUTRIDER = {
    (board.view, panel.title) for board in DASHBOARDS for row in board.rows if row.is_ours for panel in row.panels
}
CASES = {(case.alert, case.is_firing) for case in cases()}
NUMBERS = case_settings().choices
PROVEN = {
    (fault.name, alert)
    for fault in FAULTS
    for arrivals in fault.arrives.values()
    for arrival in arrivals
    for alert in arrival.alerts
}


def missing(spec):
    """Yield what an alert lacks, and where it belongs."""
    name = spec.alert
    if name not in PAGES:
        yield f"a runbook: write alert_rules/runbooks/{name}.md"
    if (name, True) not in CASES:
        yield "a case in which it fires: add it to the subject's module in tests/alert_rules/cases"
    if (name, False) not in CASES:
        yield "a case in which it stays silent: add it to the same module"
    if {number.name for number in spec.numbers} != NUMBERS.get(name, Choice()).numbers.keys():
        yield "the numbers for which its cases are written: add them to `NUMBERS` in the same module"
    if not spec.panels or spec.own_panels[0].dashboard is not spec.dashboard:
        yield f"a panel to look at first: a title in `panels` of one on {spec.dashboard.title!r}"
    elif (spec.dashboard, spec.own_panels[0].title) in NEEDS_OUTRIDER and spec not in blindness.ALERTS:
        yield "a first panel that shows something on every Nomad, without Outrider's agent or exporter"
    for panel in spec.all_panels:
        if (panel.dashboard, panel.title) not in PANELS:
            yield f"the panel {panel.title!r}, which {panel.dashboard.title!r} does not have"
    if bool(spec.fault) == bool(spec.no_fault):
        yield "a fault of the drill that proves it, or the reason why there is none: fill in `fault` or `no_fault`"
    if spec.fault and (spec.fault, name) not in PROVEN:
        yield f"a fault {spec.fault!r} that expects it: see compose/drill/matrix.py"
    if spec.no_fault and any(name == alert for _, alert in PROVEN):
        yield "its fault: the drill has one that expects it, so `no_fault` is wrong"
    for cause in {*spec.silenced_by, spec.same_onset_as} - BY_NAME.keys() - {""}:
        yield f"the alert {cause!r}, which silences it and does not exist"


def test_every_alert_is_complete():
    """Each alert has a runbook, cases, panels that exist, and a fault that proves it or a reason why none does."""
    lacks = [f"{spec.alert} lacks {what}" for spec in SPECS for what in missing(spec)]
    lacks += [f"runbooks/{name}.md has no alert" for name in PAGES.keys() - BY_NAME.keys()]

    assert not lacks, "\n".join(["", *lacks])
