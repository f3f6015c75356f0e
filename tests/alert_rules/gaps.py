"""Worlds as a Prometheus sees them that restarts or drops series: `python -m tests.alert_rules.gaps [TEXT]`.

A restarted Prometheus marks nothing stale and forgets which alerts were pending or firing. promtool cannot restart, so
it runs twice: the second run gets what the first one recorded as input, and its rules begin at BACK.
"""

import json
import re
import sys
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from alert_rules.alerts import BY_NAME
from alert_rules.choices.settings import ExpectedRegion, Severity
from tests.alert_rules.asking import Question, Sample, ask
from tests.alert_rules.gap_cases import BACK, END, Gap, all_gaps
from tests.alert_rules.mutation_graph import Document
from tests.alert_rules.nomad_series import REGION, Samples, values_text
from tests.alert_rules.timeline import settings
from tests.alert_rules.trial import files_of
from tests.tools import Program, find_or_explain

STEP = 5
_KEPT_SECONDS = 60
"""How much of what the first run recorded the second one gets."""
WRITTEN_NOW = "timestamp(ALERTS) == time()"
_FIRING = (
    f'count by (alertname, region) (ALERTS{{alertstate="firing", severity=~"critical|warning"}} and {WRITTEN_NOW})'
)
_BATCH = 100


@dataclass(frozen=True)
class Course:
    """The alerts that fire at each evaluation from BACK on, by its time."""

    gap: Gap
    firing: dict[int, set[str]]

    def problems(self) -> Iterator[str]:
        """Yield each alert that is notified and should not be, fires too late, or resolves too early."""
        gap = self.gap
        notified = {each for alerts in self.firing.values() for each in alerts if alerts.isdisjoint(_inhibitors(each))}
        for alert in sorted(notified - set(gap.due) - set(gap.allowed)):
            kind = "page" if BY_NAME[alert].severity is Severity.CRITICAL else "warning"
            times = self._times(alert)
            yield f"false {kind} {alert} from {times[0] - BACK} s to {times[-1] - BACK} s"
        for alert, due in gap.due.items():
            # A warning may read another group, one evaluation late. A page may not.
            within = due if BY_NAME[alert].severity is Severity.CRITICAL else due + STEP
            times = self._times(alert)
            if not times or times[0] > BACK + within:
                yield f"{alert} is due within {within} s, and fires {f'at {times[0] - BACK} s' if times else 'never'}"
            elif pauses := [at for at in self.firing if at > times[0] and at not in times]:
                yield f"{alert} resolves at {pauses[0] - BACK} s"

    def _times(self, alert: str) -> list[int]:
        return [at for at, alerts in self.firing.items() if alert in alerts]


def _inhibitors(alert: str) -> set[str]:
    spec = BY_NAME[alert]
    better_pages = spec.fallback.inhibited_by if spec.fallback else ()
    return {*spec.silenced_by, *(page.name for page in better_pages)}


def courses(promtool: Program, gaps: Sequence[Gap]) -> list[Course]:
    """Return what fires in each of *gaps*. Either all of them have a restart, or none."""
    places = {f"r{number}": gap for number, gap in enumerate(gaps)}
    regions = tuple(ExpectedRegion(name=name, expected_servers=len(gap.world.servers)) for name, gap in places.items())
    [file] = files_of(replace(settings(), regions=regions)).values()
    series = {name: values for region, gap in places.items() for name, values in _scraped(gap, region)}
    if any(gap.away for gap in gaps):
        series |= recorded_until(promtool, file, series, {name: BACK - gap.away for name, gap in places.items()})
        file = started_at(file, BACK)
    moments = range(BACK, END + 1, STEP)
    answers = ask(promtool, [file], series, STEP, [Question(_FIRING, at) for at in moments])
    found = {name: Course(gap, {at: set() for at in moments}) for name, gap in places.items()}
    for at, samples in zip(moments, answers, strict=True):
        for sample in samples:
            found[sample.labels["region"]].firing[at].add(sample.labels["alertname"])
    return list(found.values())


def recorded_until(promtool: Program, file: Document, series: dict[str, str], stops: dict[str, int]) -> dict[str, str]:
    """Return the series that the rules of *file* wrote shortly before Prometheus stopped, by each region's stop."""
    questions = [
        Question(f'{{__name__=~"outrider:.+|ALERTS", region=~"{regions}"}}', at)
        for at in range(0, max(stops.values()), STEP)
        if (regions := "|".join(name for name, stop in stops.items() if stop - _KEPT_SECONDS <= at < stop))
    ]
    found: dict[tuple[str, str], dict[float, float]] = defaultdict(dict)
    for question, samples in zip(questions, ask(promtool, [file], series, STEP, questions), strict=True):
        for sample in samples:
            found[_selector(sample), sample.labels["region"]][question.at] = sample.value
    return {
        selector: values_text([values.get(at) for at in range(0, stops[region], STEP)])
        for (selector, region), values in found.items()
    }


def started_at(file: Document, start: int) -> Document:
    """Return the rules of *file* so that they yield nothing before *start*."""

    def gated(rule: Document) -> Document:
        return rule | {"expr": f"({rule['expr']}) and on () vector(time()) >= {start}"}

    return {"groups": [group | {"rules": [gated(rule) for rule in group["rules"]]} for group in file["groups"]]}


def _selector(sample: Sample) -> str:
    labels = ",".join(f"{name}={json.dumps(value)}" for name, value in sample.labels.items() if name != "__name__")
    return f"{sample.labels['__name__']}{{{labels}}}"


def _scraped(gap: Gap, region: str) -> Iterator[tuple[str, str]]:
    """Yield the series of the world as this Prometheus stores them."""
    for selector, exported in replace(gap.world, seconds=END, own=gap.source != "nomad").input_series().items():
        name, instance = selector.partition("{")[0], re.findall(r'instance="(\w+)"', selector)[0]
        is_exported = gap.source == "exporter" and name.startswith("outrider_")
        is_dropped = name != "up" and re.fullmatch(gap.dropped, name)
        samples = _until(exported, gap.dropped_from) if is_dropped or instance in gap.removed else exported
        placed = selector.replace(f'region="{REGION}"', f'region="{region}"')
        if is_exported:
            placed = placed.replace(f'role="server",instance="{instance}"', 'role="exporter",instance="exporter"')
        text = values_text(samples)
        if gap.away:
            # Targets are not scraped at one moment: s3 comes first.
            stop, start = (BACK - gap.away) // STEP, (BACK + gap.late + (0 if instance == "s3" else STEP)) // STEP
            text = " ".join((values_text(samples[:stop]), *"_" * (start - stop), values_text(samples[start:])))
        yield placed, text


def _until(samples: Samples, end: int) -> Samples:
    return [sample if number * STEP < end else None for number, sample in enumerate(samples)]


def problems(promtool: Program, gaps: Sequence[Gap]) -> Iterator[str]:
    """Yield what is wrong in *gaps*, each with its name."""
    for alike in ([gap for gap in gaps if gap.away], [gap for gap in gaps if not gap.away]):
        for first in range(0, len(alike), _BATCH):
            print(f"testing {alike[first]}, and similar gaps", file=sys.stderr)
            for course in courses(promtool, alike[first : first + _BATCH]):
                yield from (f"{course.gap}: {problem}" for problem in course.problems())


def main(text: str = "") -> int:
    """Print what is wrong in the gaps whose names contain *text*."""
    promtools, absent = find_or_explain("promtool")
    if not promtools:
        print(absent, file=sys.stderr)
        return 2
    gaps = [gap for gap in all_gaps() if text in str(gap)]
    if not gaps:
        print(f"no gap has {text!r} in its name", file=sys.stderr)
        return 2
    count = 0
    for problem in problems(promtools[0], gaps):
        print(problem, flush=True)
        count += 1
    print(f"{len(gaps)} gaps, {count} problems")
    return int(count > 0)


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:2]))
