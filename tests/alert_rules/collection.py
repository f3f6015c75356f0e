"""Every case there is, and the Prometheus servers in which cases stand side by side.

Cases of one alert share a grid: each row is a cluster, each column a region. Cases that fire and cases that do not are
in a row and in a column with each other, so that a rule which forgets the cluster or the region mixes them up.
"""

import re
from collections.abc import Callable, Hashable, Iterator, Mapping, Sequence
from functools import cache
from importlib import import_module
from itertools import count, cycle, islice, product

from alert_rules.notifications import WATCHDOG
from alert_rules.queries.series import KNOWN
from tests.alert_rules.asking import Sample, ask, rules_in
from tests.alert_rules.case import Case, Place
from tests.alert_rules.mutation_graph import name_of
from tests.alert_rules.trial import CASES, ROWS_MAX, CaseTrial, Part, case_settings, files_of, rule_graph
from tests.tools import Program

FOREIGN = "elsewhere"
"""A cluster that the settings do not name."""
_SMALL = 2
"""In a cluster of so few servers a lost quorum takes longer to be notified, and so do its consequences."""


@cache
def cases() -> tuple[Case, ...]:
    """Return the cases of `cases/`, file by file in the order of the alphabet."""
    modules = [import_module(f"tests.alert_rules.cases.{path.stem}") for path in sorted(CASES.glob("*.py"))]
    return tuple(case for module in modules for case in module.CASES)


@cache
def case_trials() -> tuple[CaseTrial, ...]:
    """Return trials that between them have every case, each about one alert or about recorded series alone.

    A firing case of each alert is repeated in a cluster that the settings do not name.
    """
    tables = _grouped([case for case in cases() if case.table], lambda case: case.table)
    trials = [CaseTrial(name, tuple(crossed(rows))) for name, rows in tables.items()]
    for (alert, _), alike in _grouped(_sociable(), lambda case: (case.alert, _kind(case))).items():
        name = f"{alert or 'recorded'}: {alike[0].name} and {len(alike) - 1} more"
        firing = (case for case in alike if case.is_firing and not case.is_of_watchers)
        foreign = tuple(Part(case, Place(FOREIGN, "r-0")) for case in islice(firing, 1))
        trials.append(CaseTrial(name, tuple(_grid(alike)), foreign))
    return (*trials, *_alone())


def case_problems(promtool: Program, trial: CaseTrial) -> list[str]:
    """Return where the shipped rule files contradict the cases of *trial*."""
    return [problem for _, problem in trial.problems(answers_of(promtool, trial, trial.series))]


def answers_of(promtool: Program, trial: CaseTrial, series: Mapping[str, str]) -> list[list[Sample]]:
    """Return what the shipped rule files answer to the questions of *trial*, given these *series*."""
    # To evaluate all rules takes seconds, and a trial is about a few.
    needed = rule_graph(case_settings(), trial.given).ancestors(trial.subjects) - trial.given
    files = [_only(needed, content) for content in files_of(trial.settings).values()]
    return ask(promtool, files, series, trial.step, trial.questions({}))


def _only(needed, content):
    """Return the content of a rule file with the rules that write what is *needed*."""
    kept = set(needed)
    for rule in reversed(rules_in(content)):
        if name_of(rule) in kept:  # the named parts of an alert stand above it
            kept |= {name for name in re.findall(r"outrider:[\w:]+", rule["expr"]) if KNOWN.find(name) is None}
    groups = [
        group | {"rules": [rule for rule in group["rules"] if name_of(rule) in kept]} for group in content["groups"]
    ]
    return {"groups": [group for group in groups if group["rules"]]}


def _sociable() -> list[Case]:
    return [case for case in cases() if not case.stands_alone and not case.table]


def _alone() -> Iterator[CaseTrial]:
    for case in cases():
        if case.stands_alone:
            is_of_a_cluster = not case.is_of_watchers and case.alert != WATCHDOG
            elsewhere = (Part(case, Place(FOREIGN, "r0")),) if case.alone and case.is_firing and is_of_a_cluster else ()
            yield CaseTrial(str(case), (Part(case),), elsewhere)


def _kind(case: Case) -> tuple[float, frozenset[str], bool]:
    """Return what cases must have in common to share a Prometheus."""
    return case.interval, case.given, case.expected_servers <= _SMALL


def _grouped[Key: Hashable](some: Sequence[Case], key: Callable[[Case], Key]) -> dict[Key, list[Case]]:
    groups: dict[Key, list[Case]] = {}
    for case in some:
        groups.setdefault(key(case), []).append(case)
    return groups


def crossed(rows: Sequence[Case]) -> Iterator[Part]:
    """Place each row twice: once all rows share the name of their region, and once they share their cluster."""
    assert len(rows) <= ROWS_MAX, f"{rows[0].table} has more than {ROWS_MAX} rows: split it"
    for number, case in enumerate(rows, 1):
        yield Part(case, Place(f"c{number}", "r-0"))
        yield Part(case, Place("c0", f"r-{number}"))


def _grid(alike: Sequence[Case]) -> list[Part]:
    """Return cases of one alert in their places; the fewer, firing or silent ones, stand on the diagonal, repeated."""
    if alike[0].is_of_watchers:
        return [Part(case, Place(suffix=f"-{number}")) for number, case in enumerate(alike)]
    loud = [case for case in alike if case.is_firing] or list(alike[::2])
    fewer, more = sorted((loud, [case for case in alike if case not in loud]), key=len)
    if not fewer:
        fewer = more
    side = next(side for side in count(2) if side * side - side >= len(more) + max(0, len(fewer) - side))
    rest = iter([*fewer[side:], *more])
    diagonal = islice(cycle(fewer), side)
    places = ((row, column) for row, column in product(range(side), repeat=2))
    parts: list[Part] = []
    for row, column in places:
        case = next(diagonal) if row == column else next(rest, None)
        if case is not None:
            parts.append(Part(case, Place(f"c{row}", f"r-{column}")))
    return parts
