"""What the named step of each group writes, and how each alert reads it."""

from dataclasses import replace

from alert_rules.alerts import SPECS
from alert_rules.queries.series import BY_METRICS, DISPROVED, FALLBACK, OPEN, record_labels
from tests.alert_rules.case import Case, fires, recorded
from tests.alert_rules.cases.records import judges, record

_JUDGED = [spec for spec in SPECS if spec.judged and not spec.special.needs_direct]
_UP = {'up{role="exporter",instance="e"}': "1x200"}


def _with(series, values):
    return dict.fromkeys(series, values)


class _Step:
    """Makes cases about the step of one group, with records of the group's first alert."""

    def __init__(self, specs):
        self.spec, self.alert, self.name = specs[0], specs[0].judged, OPEN[specs[0].group.name].name
        self.sibling = specs[1].judged if specs[1:] else replace(self.alert, name="Other")
        self.its, self.judged = record(self.alert, 0), judges(self.alert)
        self.second = judges(self.alert, process="f")
        self.usual = _UP | {each[self.alert].name: "_x1" for each in (BY_METRICS, FALLBACK) if self.alert in each}
        self.usual |= {each.name: "_x1" for each in DISPROVED.values()}

    def case(self, name, series, writes=None, *, interval=5.0, **said):
        """*writes* has the step's value, or None, by time."""
        return Case(
            name=f"{self.name}: {name}",
            alert=self.alert.name,
            severity=self.spec.severity.value,
            series=self.usual | series,
            recorded=tuple(recorded(self.name, at, value) for at, value in (writes or {}).items()),
            interval=interval,
            **said,
        )

    def while_exported(self):
        alert, its, judged, case = self.alert, self.its, self.judged, self.case
        loud, quiet = {"fires": (fires(120),)}, {"silent": (150,)}
        ends = judged | self.second | record(alert, 20, 50)
        yield case("the end is a single 0", ends, {55: 48, 60: 48, 65: 0, 70: None}, **quiet)
        yield case("only its sibling is evaluated", record(alert, 5, 20) | judges(self.sibling), {120: 18}, **loud)
        yield case("another group has a record", record(replace(alert, name="Other"), 5), {20: None}, **quiet)
        yield case("it expires after the last evaluation", _with(its, "3x5 -1x3") | _with(judged, "3x30"), **quiet)
        yield case("the earliest time is outdated too", _with(its, "1x30") | judged, {120: None}, **quiet)
        textless = record(alert, 0, text="")
        yield case("it expires without a text", _with(textless, "3x5 -1x3") | _with(judged, "3x30"), **quiet)
        yield case("it is outdated without a text", _with(textless, "1x30") | judged, **quiet)
        stepped = "603 8+5x3 stale"
        yield case("the clock is set back", _with(judged, stepped) | record(alert, 10, 25), {120: 23}, **loud)
        yield case("it ends on a set-back clock", _with(judged, "603 8+5x30") | _with(its, stepped), **quiet)
        older = record(alert, 5, behind=1, cause="Older.")
        yield case("two series have one text", record(alert, 5) | older, {120: 123}, **loud)
        yield case("it has a number", record(alert, 5, incident="2"), fires=(fires(120, incident="2"),))

    def after_export(self):
        """Yield cases in which the step has stopped writing, so that only its 0 can end the alert."""
        alert, judged, dead = self.alert, self.judged, _with(self.its, "3 stale")
        loud = {"fires": (fires(750),), "interval": 10.0}

        def case(name, series, writes=None):
            return self.case(name, series, writes, **loud)

        yield case("serve is dead", dead, {590: 3, 620: None})
        yield case("two processes evaluated it last", dead | _with(judged | self.second, "3x80"))
        yield case("its sibling is still evaluated", dead | _with(judges(self.sibling), "3+10x80"))
        yield case("a clock was ahead for a moment", dead | _with(judged, "3x30 999 3x50"))
        yield case("serve returns without it", dead | _with(judged, "_x74 743+10x5"), {750: None, 760: 0, 770: None})
        ended = _with(judged, "13+10x80") | _with(record(alert, 0, cause="Older."), "3 stale") | _with(self.its, "3x80")
        yield self.case("it stays ended", ended, {500: None}, silent=(750,), interval=10.0)
        if not alert.is_own:
            ahead = _with(self.second, "9999 stale") | _with(self.its, "3+10x65 stale")
            yield case("a dead process had a wrong clock", ahead)
        if "job" in alert.subject:
            yield from self._of_severities()

    def _of_severities(self):
        def case(name, dead, exported, *firing, writes=None):
            series = _with(record(self.alert, 0, **dead), "1 stale") | _with(record(self.alert, 0, **exported), "5x80")
            return self.case(name, series, writes, fires=firing, interval=10.0)

        old = {"severity": "info"}
        yield case("the severity is replaced", old, {}, fires(750), writes={750: 5})
        yield case("an older serve has no text", old | {"text": ""}, {"text": ""}, fires(750), fires(750, **old))
        for label in (*record_labels(self.alert)[2:], "text"):
            if label != "severity":
                yield case(f"another {label} replaces nothing", old, {label: "y"}, fires(750), fires(750, **old))

    def over_hours(self):
        dead, slow = _with(self.its, "3 stale"), {"interval": 540.0}
        hung = _with(self.its, "3x10") | _with(self.judged, "9 stale")
        yield self.case("an evaluation counts for an hour", hung, {3_240: None}, fires=(fires(4_320),), **slow)
        for name, sample, value in (("within a day", 150, 0), ("after a day", 170, None)):
            back, at = dead | _with(self.judged, f"_x{sample} 9"), (sample + 1) * 540
            yield self.case(f"serve returns {name}", back, {at: value}, silent=(at + 1_080,), **slow)


def _of_reader(spec):
    """Return a case in which the step has two texts of the alert, and a series of another alert."""
    alert, step = spec.judged, OPEN[spec.group.name]
    others = [label for label in step.labels if label not in {*record_labels(alert), "alertname", "text"}]
    others = [label for label in others if label not in {"exported_job", "task_group", "plugin", "together", "about"}]
    labels = "".join(f',{label}="e"' for label in {*others, *["instance"] * alert.is_own})
    series = {
        f'{step.name}{{alertname="{name}",text="{text}"{labels}}}': value
        for name, text, value in ((alert.name, "Old.", "1"), (alert.name, "New.", "2"), ("Other", "Other.", "3"))
    }
    for other in others:
        selector = next(each for each in series if "New." in each)
        series[selector.replace(f'{other}="e"', f'{other}="f"')] = "1"
    return Case(
        name="it takes the newest text, and only its own labels",
        alert=alert.name,
        severity=spec.severity.value,
        series=_UP
        | {'up{role="exporter",instance="f"}': "1x5"}
        | series
        | {each[alert].name: "_x1" for each in (BY_METRICS, FALLBACK) if alert in each},
        fires=(
            fires(0, role=alert.role),
            fires(5, 2, "New.", **{label: "" for label in (*others, "text") if label != "severity"}),
        ),
    )


_STEPS = [_Step([spec for spec in _JUDGED if spec.group.name == group]) for group in OPEN]

CASES = (
    *map(_of_reader, _JUDGED),
    *(case for step in _STEPS for case in (*step.while_exported(), *step.after_export(), *step.over_hours())),
)
