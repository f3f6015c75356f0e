"""The runbooks as people read them: with the numbers, severities, labels and panels that the settings give.

A page is written with names. `$limit` is a number of its own alert, `$NomadCommitSlow.limit` one of another, `$for` the
hold, `$severity` how the meaning begins, `$events` one of the settings' windows. In queries a number stands as PromQL wants it, and the durations of
`alert_rules.spec.standard` are known, too. Of a number in seconds, `$left_hours` and `$left_days` are the same in hours
and days.
"""

import re
import textwrap
from collections.abc import Mapping
from dataclasses import replace
from importlib.resources import files

from alert_rules.alerts import BY_NAME
from alert_rules.dialect import REGION, Dialect
from alert_rules.rule_set import rule_set
from alert_rules.runbooks.older_commands import with_older_ways
from alert_rules.settings import SHIPPED, Choice, RuleSettings, Severity
from alert_rules.spec import AlertSpec, standard, windows
from alert_rules.views import Also, View
from telemetry.catalogue.metric import Unit
from telemetry.scrape.duration import format_duration

SEVERITIES: Mapping[Severity, str] = {
    Severity.CRITICAL: "A page.",
    Severity.WARNING: "A warning.",
    Severity.INFO: "Info, never notified.",
    Severity.NONE: "No fault.",
}
"""How the meaning of an alert's page begins."""

PANELS_LINE_LETTERS_MAX = 105
"""The longest line about panels."""

_QUERY = re.compile(r"""(promtool query instant \$PROMETHEUS (?:\\\n +)?(['"]))(.+?)\2""", re.DOTALL)
"""What Prometheus is asked on a page, after how."""
_NUMBER = re.compile(r"\$(?:(\w+)\.)?([a-z][a-z_]*)")
_NAME = re.compile(r"\$(JOB|RUN|TASK|PLUGIN|CLIENT|SERVER)\b")
"""Variables for the names in which Nomad accepts any character. Namespaces and IDs have none that a shell reads."""
_SHIPPED_REGION = "region=REGION"


class RunbookError(ValueError):
    """A page that cannot be read; the message names page, line and remedy."""


def runbook_pages(settings: RuleSettings = SHIPPED) -> dict[str, str]:
    """Return the page of each alert by its name, in the order of the alphabet.

    The first look of each begins with the panels of the dashboards. Sections with commands that older versions of Nomad
    lack end with what to do there.
    """
    prose, queries = _numbers(settings)
    pages = {page.name.removesuffix(".md"): page for page in files(__package__).iterdir() if page.name.endswith(".md")}
    written = {}
    for alert in sorted(pages):
        text = pages[alert].read_text(encoding="utf-8")
        text = _QUERY.sub(lambda query: f"{query[1]}{_filled(query[3], queries, alert)}{query[2]}", text)  # noqa: B023, used at once
        text = _filled(text, prose, alert)
        text = _with_names_read(text)
        if alert in BY_NAME and BY_NAME[alert].panels:
            text = text.replace("## First look\n", f"## First look\n{panels_text(BY_NAME[alert])}\n\n", 1)
        written[alert] = _in_dialect(with_older_ways(text), settings.dialect)
    return written


def _with_names_read(page: str) -> str:
    """Return *page* with the way to set its variables for names, at the top of the first section that has one."""
    names = list(dict.fromkeys(_NAME.findall(page)))
    if not names:
        return page
    top = page.index("\n", page.rindex("\n## ", 0, page.index(f"${names[0]}")) + 1)
    reads = " and ".join(f"`read -r {name}`" for name in names)
    return f"{page[:top]}\nRun {reads}, and paste the name. In a command, a shell could run parts of it.{page[top:]}"


def panels_text(spec: AlertSpec) -> str:
    """Return what the page of an alert says about its panels."""
    first, *others = spec.own_panels
    said = f"Dashboard “{spec.dashboard.title}”: “{first.title}”"
    for place, each in enumerate(others):
        said += f"{', then' if place == 0 else ','} “{each.title}”{_where(each.dashboard, spec.dashboard)}"
    text = ". ".join([said, *(_sentence(each, spec.dashboard) for each in spec.see_also)])
    return textwrap.fill(f"{text}.", PANELS_LINE_LETTERS_MAX, break_long_words=False, break_on_hyphens=False)


def _sentence(also: Also, dashboard: View) -> str:
    *first, last = (f"“{title}”" for title in also.titles)
    titles = f"{', '.join(first)} and {last}" if first else last
    return f"{titles}{_where(also.dashboard, dashboard)} {'show' if first else 'shows'} {also.shown}"


def _where(of: View, dashboard: View) -> str:
    """Return on which dashboard a panel is, where that is not the alert's own."""
    return "" if of == dashboard else f" on “{of.title}”"


def _numbers(settings: RuleSettings) -> tuple[dict[str, str], dict[str, str]]:
    """Return what stands for each name on a page, such as `NomadCommitSlow.limit`: in its text, and in its queries."""
    rules = {rule.alert: rule for rule in rule_set(settings).alerts}
    prose, queries = windows(settings), standard(settings)
    for alert, spec in BY_NAME.items():
        rule = rules.get(alert)
        prose[f"{alert}.for"] = format_duration(rule.hold_seconds if rule else spec.hold_seconds)
        prose[f"{alert}.severity"] = SEVERITIES[rule.severity if rule else spec.severity]
        values = spec.chosen(settings.choices.get(alert, Choice()))
        for number in spec.numbers:
            name, value = f"{alert}.{number.name}", values[number.name]
            prose[name], queries[name] = number.shown(value), number.written(value)
            if number.unit is Unit.SECONDS:
                queries |= {f"{name}_hours": f"{value / 3_600:g}", f"{name}_days": f"{value / 86_400:g}"}
    return prose, queries


def _filled(text: str, values: Mapping[str, str], page: str) -> str:
    """Return *text* with each name replaced; raise RunbookError for one that nobody knows."""

    def value(match: re.Match[str]) -> str:
        found = values.get(f"{match[1] or page}.{match[2]}") or values.get(match[2])
        if found is None:
            raise RunbookError(f"{page}.md: {match[0]} is no number of an alert; see its module in alert_rules/alerts")
        return found

    return _NUMBER.sub(value, text)


def _quoted(start: str, query: str, quote: str) -> str:
    """Return a command's *query* up to its closing *quote*; selectors of the settings may bring double quotes."""
    return start + (query.replace('"', "'") if quote == '"' else query) + quote


def _in_dialect(text: str, dialect: Dialect) -> str:
    """Return *text* with its queries and silences for the labels and selectors that *dialect* names."""
    # Which cluster is meant, the reader knows; a page for one cluster is a page for all.
    free = replace(dialect, clusters=())
    text = _QUERY.sub(lambda query: _quoted(query[1], free.expression(query[3]), query[2]), text)
    region = f"{free.label(REGION)}=REGION" if free.label(REGION) else ""
    return text if region == _SHIPPED_REGION else text.replace(f" {_SHIPPED_REGION}", f" {region}".rstrip())
