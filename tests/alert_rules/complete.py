"""Whether an alert or a recording rule is complete: `python -m tests.alert_rules.complete NAME`.

Three steps: its parts exist, its cases pass on promtool, and the generated files are written. The first step with a
problem lists all of its problems, and the exit code is 1. Other rules are not tested.
"""

import difflib
import subprocess
import sys
from dataclasses import replace

from alert_rules.alerts import BY_NAME, blindness
from alert_rules.choices.settings import Choice
from alert_rules.model.promise import NO_PROMISE
from alert_rules.queries.series import RECORDED
from dashboards.render import DASHBOARDS
from tests.alert_rules import runbook_rules
from tests.alert_rules.asking import RulesFailed
from tests.alert_rules.collection import case_problems, case_trials, cases
from tests.alert_rules.prove import problem_of
from tests.alert_rules.trial import case_settings, rule_graph
from tests.alert_rules.yields import held_trial
from tests.drill.matrix import FAULTS
from tests.drill.promises import PROMISES
from tests.telemetry.recovery.cases import CASES as RECOVERY_CASES
from tests.tools import find_or_explain

PANELS = {(board.view, panel.title) for board in DASHBOARDS for panel in board.panels}
NEEDS_OUTRIDER = {
    (board.view, panel.title) for board in DASHBOARDS for row in board.rows if row.is_ours for panel in row.panels
}
PROVEN = {
    (fault.name, alert)
    for fault in FAULTS
    for arrivals in (*fault.arrives.values(), *fault.arrives_without_serve.values())
    for arrival in arrivals
    for alert in arrival.alerts
}


def missing(spec):
    """Yield each part that an alert is missing, with where it belongs."""
    yield from runbook_rules.problems(spec.alert)
    if spec.promise is NO_PROMISE:
        yield f"{spec.alert} needs a promised time: set `promise` in its spec"
    if spec.fault and spec.promise != PROMISES.get(spec.alert):
        yield f"{spec.alert} has a fault, so the drill needs the same promise: add it to tests/drill/promises.py"
    can_open = spec.judged and not spec.judged.is_notice
    if can_open and spec.alert not in {case.alert for case in RECOVERY_CASES}:
        yield f"{spec.alert} needs a case that breaks and repairs its subject: add it to tests/telemetry/recovery/cases.py"
    for part in (_cases, _panels, _fault):
        yield from (f"{spec.alert} needs {what}" for what in part(spec))
    for cause in {*spec.silenced_by, spec.special.same_onset_as} - BY_NAME.keys() - {""}:
        yield f"{spec.alert} is inhibited by {cause}, which does not exist: correct `silenced_by` or `same_onset_as`"


def _has_rule(spec):
    return spec.judged is None or spec.fallback is not None


def _cases(spec):
    if not _has_rule(spec):
        return  # It has no rule. tests/telemetry/recovery requires its case.
    kinds = {case.is_firing for case in cases() if case.alert == spec.alert}
    if True not in kinds:
        yield "a case in which it fires: add it to the subject's module in tests/alert_rules/cases"
    if False not in kinds:
        yield "a case in which it stays silent: add it to the subject's module in tests/alert_rules/cases"
    if {number.name for number in spec.numbers} != case_settings().choices.get(spec.alert, Choice()).numbers.keys():
        yield "the numbers for which its cases are written: add them to `NUMBERS` beside the cases"


def _panels(spec):
    if not spec.panels or spec.own_panels[0].dashboard is not spec.dashboard:
        yield f"a first panel: put the title of a panel of {spec.dashboard.title!r} into `panels`"
    elif (spec.dashboard, spec.own_panels[0].title) in NEEDS_OUTRIDER and spec not in blindness.ALERTS:
        yield "a first panel that shows something on every Nomad, without Outrider's agent or exporter"
    for panel in spec.all_panels:
        if (panel.dashboard, panel.title) not in PANELS:
            yield f"the panel {panel.title!r}, which {panel.dashboard.title!r} does not have"


def _fault(spec):
    if bool(spec.fault) == bool(spec.no_fault):
        yield "either a fault of the drill in `fault`, or in `no_fault` the reason why there is none"
    if spec.fault and (spec.fault, spec.alert) not in PROVEN:
        yield f"a fault {spec.fault!r} that lists it in `arrives`: see tests/drill/matrix.py"
    if spec.no_fault and any(spec.alert == alert for _, alert in PROVEN):
        yield "`fault` instead of `no_fault`: the drill has a fault that expects it"


def _parts(name):
    if name in BY_NAME:
        yield from missing(BY_NAME[name])
    elif name not in {rule["record"] for rule in rule_graph(case_settings()).documents if "record" in rule}:
        yield f"{name} needs a rule: add it to alert_rules/recording/rules.py or slow.py"


def _on_promtool(name):
    """Run the cases about *name*; for an alert, also its `for`."""
    if name in BY_NAME and not _has_rule(BY_NAME[name]):
        return
    promtools, absent = find_or_explain("promtool")
    if not promtools:
        yield absent
        return
    own = [trial for trial in case_trials() if name in trial.subjects]
    if not own:
        yield f"{name} needs a case: add it to tests/alert_rules/cases/recording.py"
    try:
        for trial in own:
            yield from case_problems(promtools[0], _about(name, trial))
    except RulesFailed as failed:
        yield f"a rule cannot be evaluated: {failed}"
    for trial in (held_trial(),):
        stands = tuple(stand for stand in trial.stands if stand.alert == name)
        if stands and (problem := problem_of(promtools[0], replace(trial, stands=stands))):
            yield problem


def _about(name, trial):
    """Return *trial* without the cases of other recorded series."""
    return replace(trial, parts=tuple(part for part in trial.parts if name in part.case.subjects))


def _generated(_name):
    if subprocess.run(["make", "--no-print-directory", "generated"], stdout=subprocess.DEVNULL, check=False).returncode:
        yield "`make generated` fails; see above"


STEPS = (("its parts", _parts), ("its cases", _on_promtool), ("the generated files", _generated))


def main(arguments):
    """Check one alert or recorded series, and return the exit code."""
    known = [*BY_NAME, *(metric.name for metric in RECORDED)]
    if len(arguments) != 1 or arguments[0] not in known:
        near = difflib.get_close_matches(" ".join(arguments), known, n=1) or ["NomadNoLeader"]
        unknown = f"{' '.join(arguments)} is unknown; " if arguments else ""
        remedy = f"name an alert that is in `ALERTS`, or a recorded series: make rule-check ONLY={near[0]}"
        print(unknown + remedy, file=sys.stderr)
        return 2
    [name] = arguments
    for title, step in STEPS:
        print(f"checking {title}", flush=True)
        if problems := list(step(name)):
            print(f"{name} is not complete:", *problems, sep="\n  ")
            return 1
    print(f"{name} is complete. To find mutations of its rule that no case catches: make rules-test ONLY={name}")
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
