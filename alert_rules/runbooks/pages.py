"""Renders the runbooks with the thresholds, labels and selectors of the settings.

Runbook files use placeholders for numbers. `$limit` is a threshold of the runbook's alert, and `$NomadCommitSlow.limit`
is a threshold of another alert. `$for` is the rule's `for`, and `$events` is a window from the settings. Queries may
also use the durations of `alert_rules.model.spec.standard`. In a query, `$left_days` is the number `left` converted
from seconds to days.
"""

import json
import re
import textwrap
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from functools import cache
from importlib.resources import files

from alert_rules.alerts import BY_NAME, silenced_by
from alert_rules.choices.settings import SHIPPED, Choice, RuleSettings, Severity
from alert_rules.mixin.rules import mixin_alerts, mixin_settings
from alert_rules.model.rule_types import AlertRule
from alert_rules.model.spec import AlertSpec, standard, windows
from alert_rules.queries.dialect import CLUSTER, REGION, Dialect, is_of_watchers
from alert_rules.queries.parsing import parse
from alert_rules.queries.printing import printed
from alert_rules.queries.tree import (
    Matcher,
    Node,
    Selector,
    selectors,
    transformed,
)
from alert_rules.rule_set import alerts_named, rule_of, rule_set
from alert_rules.runbooks.demo import for_demo
from alert_rules.runbooks.mixin import for_mixin
from alert_rules.runbooks.older_commands import with_older_ways
from alert_rules.runbooks.standalone import for_standalone
from alert_rules.runbooks.subject import LABELS, QUERY, Subject, with_subject
from telemetry.catalogue.metric import Unit
from telemetry.scrape.duration import format_duration

SEVERITIES: Mapping[Severity, str] = {
    Severity.CRITICAL: "**Critical.**",
    Severity.WARNING: "**Warning.**",
    Severity.INFO: "**Info.**",
    Severity.NONE: "**Not a fault.**",
}
"""The opening of a runbook's "Meaning" section, by severity."""

PANELS_LINE_LETTERS_MAX = 110
"""The longest line of generated text."""

SHARED_CHECKS = "_checks.md"
SAMPLES = "samples.json"
"""Real command output, keyed by check title and then by "good", "bad" or "look for".

`make runbooks-samples` records this file.
"""

_NOTHING_KNOWN = Subject()
_NUMBER = re.compile(r"\$(?:(\w+)\.)?([a-z][a-z_]*)")
_CHECK = re.compile(r"^### (.+)\n((?:.+\n)*)", re.MULTILINE)
_RESULT = re.compile(r"^- (Good|Bad|Look for): .+\n(?:  .+\n)*", re.MULTILINE)
_SILENCE = re.compile(r"^amtool (silence add -d \w+)$", re.MULTILINE)


class RunbookError(ValueError):
    """A malformed page; the message names the file and the remedy."""


def runbook_names() -> list[str]:
    """Return the alerts that have a runbook, in alphabetical order."""
    names = (file.name for file in files(__package__).iterdir())
    return sorted(name.removesuffix(".md") for name in names if name.endswith(".md") and name != SHARED_CHECKS)


def runbook_pages(settings: RuleSettings = SHIPPED, subject: Subject = _NOTHING_KNOWN) -> dict[str, str]:
    """Return the page of each alert by its name, in alphabetical order."""
    return dict(_pages(runbook_names(), rule_set(settings).alerts, settings, subject))


def runbook_page(alert: str, settings: RuleSettings = SHIPPED, subject: Subject = _NOTHING_KNOWN) -> str:
    """Return the page of *alert*, which is one of `runbook_names`, with what is known about *subject* filled in."""
    mentioned = (found[1] for found in _NUMBER.finditer(_with_shared_checks(source(f"{alert}.md"), alert)))
    rules = alerts_named(frozenset(BY_NAME.keys() & {alert, *mentioned}), settings)
    return dict(_pages([alert], rules, settings, subject))[alert]


def mixin_runbook_pages(chosen: RuleSettings) -> dict[str, str]:
    """Return the page of each alert of the mixin by its name. Its queries show every cluster, whatever its labels."""
    settings = mixin_settings(chosen)
    rules = {rule.alert: rule for rule in mixin_alerts(chosen)}
    prose, queries = _numbers(rule_set(settings).alerts, settings)
    prose |= {f"{alert}.for": format_duration(rule.hold_seconds) for alert, rule in rules.items()}
    dialect = replace(settings.dialect, clusters=())
    pages = {}
    for alert in sorted(rules):
        text = for_mixin(_with_shared_checks(source(f"{alert}.md"), alert), alert, rules.keys())
        text = with_older_ways(_with_queries(text, alert, queries, dialect, scope=()))
        text = with_subject(_substitute(text, prose, alert), alert, Subject(has_outrider=False))
        pages[alert] = _CHECK.sub(_with_samples, text)
    return pages


@cache
def source(name: str) -> str:
    """Return the text of the file *name* in this package."""
    return (files(__package__) / name).read_text(encoding="utf-8")


def _pages(
    alerts: Iterable[str], rules: Iterable[AlertRule], settings: RuleSettings, subject: Subject
) -> Iterator[tuple[str, str]]:
    prose, queries = _numbers(rules, settings)
    # Queries select the alert's own cluster, so they need no matcher for all clusters of the settings.
    dialect = replace(settings.dialect, clusters=())
    for alert in alerts:
        if alert not in BY_NAME:
            raise RunbookError(f"{alert}.md: there is no such alert; rename the file, or add the alert")
        text = _with_shared_checks(source(f"{alert}.md"), alert) + _generated_end(BY_NAME[alert])
        if subject.is_standalone:
            text = for_standalone(text, alert, own_labels(alert))
        if subject.demo:
            text = for_demo(text, subject.demo)
        scope = [label for label in (CLUSTER, REGION) if label in own_labels(alert)]
        text = with_older_ways(_with_silence(_with_queries(text, alert, queries, dialect, scope), alert, dialect))
        yield alert, _CHECK.sub(_with_samples, with_subject(_substitute(text, prose, alert), alert, subject))


@cache
def _shared_checks() -> dict[str, str]:
    return {found[1]: found[0] for found in _CHECK.finditer(source(SHARED_CHECKS))}


def _with_shared_checks(page: str, alert: str) -> str:
    """Return *page* with each empty check filled in from the shared checks."""
    shared = _shared_checks()

    def check(found: re.Match[str]) -> str:
        if not found[2] and found[1] not in shared:
            raise RunbookError(f"{alert}.md: {found[1]!r} is empty, and {SHARED_CHECKS} has no such check; write one")
        return found[0] if found[2] else shared[found[1]]

    return _CHECK.sub(check, page)


def _with_queries(page: str, alert: str, numbers: Mapping[str, str], dialect: Dialect, scope: Iterable[str]) -> str:
    """Return *page* with its queries in the labels of *dialect*. They select the alert's values of the labels *scope*."""

    def scoped(node: Node) -> Node:
        if not isinstance(node, Selector) or is_of_watchers(node):
            return node
        own = {each.label for each in node.matchers}
        added = (Matcher(label, "=", f"${label.upper()}") for label in scope if label not in own)
        return replace(node, matchers=(*added, *node.matchers))

    def query(found: re.Match[str]) -> str:
        text = _substitute(found[2], numbers, alert)
        try:
            tree = dialect.translated(transformed(parse(text), scoped))
        except ValueError as error:
            raise RunbookError(f"{alert}.md: {text} is not PromQL: {error}") from None
        # A single quote in the operator's selectors would end the shell word.
        word = printed(tree).replace("'", r"\x27")
        return f"{found[1]} '{word}'"

    return QUERY.sub(query, page)


def _with_silence(page: str, alert: str, dialect: Dialect) -> str:
    """Add matchers to the silence command in *page*: the alert, its region, and its job, instance or plugin."""
    names = ["CLUSTER", "REGION", "NAMESPACE", "JOB", "INSTANCE", "PLUGIN", "NODE_ID", "POOL"]
    labels = own_labels(alert)
    matchers = "".join(
        f' {dialect.label(LABELS[name])}="\\"${name}\\""'
        for name in names
        if LABELS[name] in labels and dialect.label(LABELS[name])
    )
    start = 'amtool --alertmanager.url="$ALERTMANAGER"'
    return _SILENCE.sub(lambda found: f"{start} {found[1]} -c 'in progress' \\\n  alertname={alert}{matchers}", page)


def own_labels(alert: str) -> frozenset[str]:
    """Return the labels of *alert* that a page may use."""
    labels = _labels(alert) & set(LABELS.values())
    if "instance" in labels:
        # These two labels are optional on a target's series, so a runbook cannot rely on them.
        labels -= {"exported_job", "datacenter"}
    return labels


@cache
def _labels(alert: str) -> frozenset[str]:
    spec = BY_NAME[alert]
    rule = rule_of(spec, SHIPPED, spec.hold_seconds)
    is_about_watchers = any(map(is_of_watchers, selectors(parse(rule.expr))))
    return rule.surely_labelled - {CLUSTER, REGION} if is_about_watchers else rule.surely_labelled


def _generated_end(spec: AlertSpec) -> str:
    """Return the rest of the related alerts, and the section about dashboards and settings."""
    inhibited = [other for other in BY_NAME if spec.alert in silenced_by(other)]
    related = [
        *([f"This alert is inhibited by {_listed(causes)}."] if (causes := silenced_by(spec.alert)) else []),
        *([f"This alert inhibits {_listed(inhibited)}."] if inhibited else []),
    ]
    names = [*(number.name for number in spec.numbers), "for"]
    return "".join(
        [
            *(f"{_item(sentence)}\n" for sentence in related),
            f"\n## Dashboards\n{panels_text(spec)}\n",
            "\n## Settings\nYou can change these values in `outrider.yaml`:\n",
            *(f"- `rules.{spec.alert}.{name}`: ${name}\n" for name in names),
        ]
    )


def panels_text(spec: AlertSpec) -> str:
    """Return the list of panels on the page of an alert."""
    views = dict.fromkeys(each.dashboard for each in spec.own_panels)
    own = (
        f"On “{view.title}”, see {_listed([f'“{each.title}”' for each in spec.own_panels if each.dashboard == view])}."
        for view in views
    )
    further = (
        f"On “{also.dashboard.title}”, {_listed([f'“{title}”' for title in also.titles])} "
        f"{'show' if also.titles[1:] else 'shows'} {also.shown}."
        for also in spec.see_also
    )
    return "\n".join(map(_item, (*own, *further)))


def _item(text: str) -> str:
    return textwrap.fill(
        text, PANELS_LINE_LETTERS_MAX, initial_indent="- ", subsequent_indent="  ", break_on_hyphens=False
    )


def _listed(names: Iterable[str]) -> str:
    *first, last = names
    return f"{', '.join(first)} and {last}" if first else last


def _with_samples(check: re.Match[str]) -> str:
    """Return *check* with recorded example output below each result that it describes."""
    samples = _samples().get(check[1], {})

    def with_sample(result: re.Match[str]) -> str:
        sample = samples.get(result[1].lower())
        block = textwrap.indent(f"```text\n{sample}\n```\n", "  ")
        return f"{result[0].rstrip()} Example:\n{block}" if sample else result[0]

    return _RESULT.sub(with_sample, check[0])


@cache
def _samples() -> dict[str, dict[str, str]]:
    samples: dict[str, dict[str, str]] = json.loads(source(SAMPLES))
    return samples


def _numbers(rules: Iterable[AlertRule], settings: RuleSettings) -> tuple[dict[str, str], dict[str, str]]:
    """Return the value of each placeholder, such as `NomadCommitSlow.limit`, formatted for prose and for queries."""
    by_name = {rule.alert: rule for rule in rules}
    prose, queries = windows(settings), standard(settings)
    for alert, spec in BY_NAME.items():
        rule = by_name.get(alert)
        prose[f"{alert}.for"] = format_duration(rule.hold_seconds if rule else spec.hold_seconds)
        prose[f"{alert}.severity"] = SEVERITIES[rule.severity if rule else spec.severity]
        values = spec.chosen(settings.choices.get(alert, Choice()))
        for number in spec.numbers:
            name, value = f"{alert}.{number.name}", values[number.name]
            prose[name], queries[name] = number.shown(value), number.written(value)
            if number.unit is Unit.SECONDS:
                queries |= {f"{name}_hours": f"{value / 3_600:g}", f"{name}_days": f"{value / 86_400:g}"}
    return prose, queries


def _substitute(text: str, values: Mapping[str, str], page: str) -> str:
    """Return *text* with each name replaced; raise RunbookError for an unknown one."""

    def value(match: re.Match[str]) -> str:
        found = values.get(f"{match[1] or page}.{match[2]}") or values.get(match[2])
        if found is None:
            raise RunbookError(f"{page}.md: {match[0]} is no number of an alert; see its module in alert_rules/alerts")
        return found

    return _NUMBER.sub(value, text)
