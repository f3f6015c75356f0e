"""The rules for a runbook. `problems` names every rule that the page of an alert breaks."""

import re
import shlex
from functools import cache

import click

from alert_rules.alerts import BY_NAME
from alert_rules.choices.settings import Severity
from alert_rules.queries.parsing import parse
from alert_rules.queries.promql import QueryError, resolve
from alert_rules.queries.series import KNOWN
from alert_rules.queries.tree import (
    selectors,
)
from alert_rules.runbooks import RunbookError, parse_runbook, runbook_page
from alert_rules.runbooks.pages import own_labels, runbook_names, source
from alert_rules.runbooks.subject import LABELS, VARIABLES
from compose.cli import outrider
from telemetry.jobs.owner import PREFIX, SETTINGS
from telemetry.shared.nomad_version import is_older
from tests.alert_rules.nomad_commands import RELEASES, first_release
from tests.alert_rules.runbook_outputs import OUTPUTS

_QUERY = re.compile(r"""promtool query instant \$PROMETHEUS (['"])(.+?)\1""", re.DOTALL)
_OF_WATCHERS = re.compile(r'(prometheus|alertmanager)_|up\{job="(prometheus|alertmanager)"\}')


def problems(alert):
    """Yield a sentence, with the remedy, for each rule that the runbook of *alert* breaks."""
    if alert not in runbook_names():
        yield f"{alert} has no runbook: write alert_rules/runbooks/{alert}.md"
        return
    try:
        page = page_of(alert)
    except RunbookError as error:
        yield str(error)
        return
    for rule in (
        unscoped_queries,
        _form,
        _names,
        _variables,
        _namespaces,
        _places,
        _deletions,
        _outputs,
        _versions,
        _own_commands,
    ):
        yield from (f"{alert}.md: {problem}" for problem in rule(page))


@cache
def page_of(alert):
    """Return the page of *alert* with the shipped settings, parsed."""
    return parse_runbook(alert, runbook_page(alert))


def unscoped_queries(page):
    """Yield a problem for each selector that could return series of another cluster or region."""
    wanted = own_labels(page.alert) & {"cluster", "region"}
    queries = [query for _, query in _QUERY.findall(page.text)]
    if len(queries) != page.text.count("promtool query"):
        yield "a query has another form: write promtool query instant $PROMETHEUS 'QUERY'"
    for query in queries:
        try:
            resolve(query)
        except QueryError as error:
            yield f"a query is wrong: {error}"
            continue
        for selector in selectors(parse(query)):
            scope = {each.label for each in selector.matchers if each.value == f"${each.label.upper()}"}
            if not _OF_WATCHERS.match(str(selector)) and not (wanted and wanted <= scope):
                yield f"{selector} does not select the alert's cluster and region"


def _form(page):
    if "$severity" not in source(f"{page.alert}.md"):
        yield "it does not show the severity that outrider.yaml sets: begin the meaning with $severity"
    if not page.runnable:
        yield "write a check that runs anywhere"
    yield from (f"the section {title} is empty" for title, body in page.sections.items() if not body)
    if BY_NAME[page.alert].severity is Severity.CRITICAL and page.silences:
        yield "the alert is critical: give no command that silences it"


def _names(page):
    text = re.sub(r"  ```text\n.*?```", "", page.text, flags=re.DOTALL)
    for name in sorted(set(re.findall(r"\b(?:Nomad|Outrider)(?:[A-Z][a-z]+)+\b", text)) - BY_NAME.keys()):
        yield f"there is no alert {name}"
    settings = {"prometheus_metrics", "alertmanager_login", *(f"{PREFIX}{name}" for name in SETTINGS)}
    for name, star in re.findall(r"\b((?:outrider[:_]|nomad_|prometheus_|alertmanager_|process_)[\w:]+)(\*?)", text):
        is_known = any(each.startswith(name) for each in KNOWN.series_names()) if star else KNOWN.find(name)
        if not is_known and name not in settings:
            yield f"there is no series {name}"


def _variables(page):
    explained = re.findall(r"(?:\b([A-Z_]+)=|(?:for|read -r) ([A-Z_]+)|Set `([A-Z_]+)`)", page.text)
    known = {*VARIABLES, "NF", *(name for names in explained for name in names)}
    for name in sorted(set(re.findall(r"\$\{?([A-Z_]+)", page.text))):
        if name not in known:
            yield f"nothing sets ${name}: set it in a command, or write 'Set `{name}` to'"
        elif name in LABELS and LABELS[name] not in own_labels(page.alert) and name in _written_by_author(page):
            yield f"it uses ${name}, but the alert has no label {LABELS[name]}"
    if "$ADDRESS" in page.text and "instance" not in own_labels(page.alert):
        yield "it uses $ADDRESS, but the alert has no label instance"


def _written_by_author(page):
    """Return the page without the option that the builder of commands adds, and without its explanation."""
    return page.text.replace('-region "${REGION:?}"', "").replace("`REGION`", "").replace("read -r REGION", "")


def _places(page):
    for command in nomad_commands("\n".join(page.sections.values())):
        if not re.search(r" -address \S+ -region \S", command):
            yield f"`nomad {command}` would go where the reader's shell points: add it to telemetry/shared/commands.py"


def _deletions(page):
    text = " ".join(page.sections["Remedy"].split())
    for advice in re.findall(r"(?i)\brm -|\b(?:wipe|erase|delete|empty|remove|move) (?:\S+ ){0,2}data director", text):
        yield f"{advice!r} can destroy host volumes: move the exact folder aside"


def nomad_commands(text):
    """Return each `nomad` command in *text*, without that word."""
    return re.findall(r"(?:^ *|[`(]|[;5] |do )nomad ([a-z][^`\n|;)]*)", text, re.MULTILINE)


def _namespaces(page):
    for command in nomad_commands(page.text):
        if re.match(r"(job|alloc|deployment) .*\$|eval list", command) and "-namespace " not in command:
            yield f"`nomad {command}` would use the default namespace: add -namespace"
        if command.startswith("alloc logs ") and "-task " not in command:
            yield f"`nomad {command}` fails in a group with several tasks: use the shared check 'Task logs'"


def _outputs(page):
    for look in page.runnable:
        if look.title not in OUTPUTS:
            yield (
                f"no test judges the check {look.title!r}: write 'Good: no output.' or 'Good: the output contains `TEXT`.',"
                " or add patterns to tests/alert_rules/runbook_outputs.py"
            )


def _versions(page):
    noted = re.findall(r"Before\s+Nomad\s+(\d+\.\d+)", page.text)
    for text in nomad_commands("\n".join(page.sections.values())):
        words = re.match(r"[a-z-]+(?: [a-z][a-z-]*(?![\w.]))*", text)[0]
        for flag in ("", *re.findall(r" (-[a-z][a-z-]*)", text)):
            first, command = first_release(words, flag), f"nomad {words} {flag}".strip()
            if first is None:
                yield f"no Nomad up to {RELEASES[-1]} has `{command}`: correct it, or put its arguments in quotes"
            elif first != RELEASES[0] and not any(
                is_older(RELEASES[RELEASES.index(first) - 1], each) and not is_older(first, each) for each in noted
            ):
                yield f"`{command}` needs Nomad {first}: add a sentence 'Before Nomad {first.rpartition('.')[0]}, ...'"


def _own_commands(page):
    """The live test runs the checks on a real Nomad. Here our own command line parses them."""
    texts = {each for look in page.runnable for each in nomad_commands(look.command)}
    for text in sorted(each for each in texts if not each.startswith("plugin status ")):
        words = shlex.split(text.replace('"$LOG"', "-stderr").replace("2>&1", ""))
        command, context = outrider, click.Context(outrider, info_name="outrider")
        try:
            while isinstance(command, click.Group):
                _, command, words = command.resolve_command(context, words)
                context = click.Context(command, parent=context)
            command.make_context("nomad", words)
        except click.ClickException as error:
            yield f"Outrider's agent lacks `nomad {text}` ({error.format_message()}): use `nomad operator api PATH`"
