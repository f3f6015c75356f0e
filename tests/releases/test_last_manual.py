"""What the manual of the last release shows still works, unless the changelog names it as a break."""

import inspect
import re
from collections.abc import Iterator
from contextlib import closing
from itertools import product
from pathlib import Path

import click
import pytest
import yaml
from outrider import api

from alert_rules.alerts import BY_NAME
from compose.cli import outrider
from compose.lab.local.settings import default_agent_command
from compose.settings.file import parse_settings
from telemetry.catalogue import CATALOGUE
from telemetry.jobs import owner
from tests.house.test_manual import DOCS, ROOT, accepted_settings, described_keys
from tests.house.test_pages import BLOCK, code_of
from tests.releases.breaks import BREAKS
from tests.releases.stored_by_serve import watching
from tests.telemetry.watching.fake_nomad import FakeNomad
from tests.unpacking import LAST_RELEASE, check_out

pytestmark = pytest.mark.slow

LEAST_SETTINGS = {"cluster": "c", "servers": [{"name": "s", "address": "s:1"}], "serve": {}}
INVENTED = [
    ("reference/commands.md", "### outrider none\n", "outrider none"),
    ("reference/commands.md", "### outrider why\n  --none TEXT  Help.\n", "outrider why --none"),
    ("agent/jobs.md", "`outrider job run -none FILE`\n", "outrider job run -none"),
    ("reference/settings.md", "## `serve`\n| `none` | |\n", "serve.none"),
    ("reference/receivers.md", "## slack\n| `none` | |\n", "slack.none"),
    ("jobs/index.md", "## Meta\n| `outrider_none` | |\n", "outrider_none"),
    ("operate/scraping.md", "`discovery: none`\n", "discovery: none"),
    ("reference/serve.md", "| `/none?a=b` | |\n", "/none"),
    ("reference/alerts.md", "## NomadNone\n", "NomadNone"),
    ("reference/alerts.md", "## NomadTwoLeaders\n- `none: 1`: Why.\n", "rules.NomadTwoLeaders.none"),
    ("reference/metrics.md", "| `outrider_{jobs,nothing}` | gauge | count |  |\n", "outrider_nothing"),
    ("reference/metrics.md", "| `outrider_jobs` | gauge | count | status, none |\n", "outrider_jobs{none}"),
    ("reference/rules.md", "## Recorded series\n| `outrider:none` | |\n", "outrider:none"),
    ("operate/python.md", "| name | does |\n| `none()` | |\n", "outrider.api.none"),
    ("operate/python.md", "| argument of `Alert` |\n| `none` | |\n", "outrider.api.Alert(none)"),
]
"""A page, a text to add to it, and the break that the comparison must then find."""


def read(docs: Path, page: str) -> str:
    return (docs / page).read_text("utf-8")


def sections(text: str) -> Iterator[tuple[str, str]]:
    """Yield each heading with the text up to the next one."""
    parts = re.split(r"^#{2,} (.*)\n", text, flags=re.MULTILINE)
    yield from zip(parts[1::2], parts[2::2], strict=True)


def first_column(text: str) -> list[str]:
    cells = re.findall(r"^\| (`.*?) \|", text, re.MULTILINE)
    return [name for cell in cells for name in re.findall(r"`(.+?)`", cell)]


def inline_code(docs: Path) -> set[str]:
    """Return the code in the pages for users."""
    pages = (page for page in docs.rglob("*.md") if page.parent.name != "contributing")
    return {code for page in pages for code in code_of(page.read_text("utf-8"))}


def flags_of(command: click.Command) -> set[str]:
    parameters = command.get_params(click.Context(outrider))
    return {flag.lstrip("-") for each in parameters for flag in each.opts + each.secondary_opts}


def missing_in_command(words: list[str]) -> Iterator[str]:
    """Yield the command of the line `outrider WORDS` if it is missing, or else its missing flags."""
    command, name = outrider, "outrider"
    while isinstance(command, click.Group) and words and words[0].lstrip("-") not in flags_of(command):
        try:
            word, command, words = command.resolve_command(click.Context(outrider), words)
        except click.UsageError:
            yield f"{name} {words[0]}"
            return
        name += f" {word}"
    flags = re.findall(r" (--?[a-z][\w-]*)", " " + " ".join(words))
    yield from (f"{name} {flag}" for flag in flags if flag.lstrip("-") not in flags_of(command))


def missing_commands(docs: Path) -> Iterator[str]:
    lines = {line for line in inline_code(docs) if re.match(r"outrider [a-z]", line)}
    for heading, text in sections(read(docs, "reference/commands.md")):
        if heading.startswith("outrider "):
            options = re.findall(r"^  (-.*?)(?:  |$)", text, re.MULTILINE)
            lines.add(" ".join([heading, *options]).replace(",", ""))
    for line in lines:
        yield from missing_in_command(line.split()[1:])


def missing_settings(docs: Path) -> Iterator[str]:
    """A section that is missing counts once."""
    accepted = accepted_settings()
    for key in described_keys(docs / "reference/settings.md"):
        parts = key.split(".")
        prefixes = (".".join(parts[:length]) for length in range(1, len(parts) + 1))
        yield from [each for each in prefixes if not any(f"{key}.".startswith(f"{each}.") for key in accepted)][:1]
    yield from set(described_keys(docs / "jobs/index.md")) - {owner.PREFIX + name for name in owner.SETTINGS}
    # Today's page is generated from the parser's own table.
    yield from receiver_keys(docs) - receiver_keys(DOCS)


def receiver_keys(docs: Path) -> set[str]:
    found = sections(BLOCK.sub("", read(docs, "reference/receivers.md")))
    return {f"{kind}.{key}" for kind, text in found for key in first_column(text)}


def refused_values(docs: Path) -> Iterator[str]:
    """Yield the settings such as `discovery: consul` that are refused."""
    top_level = {key.partition(".")[0] for key in described_keys(docs / "reference/settings.md")}
    for code in inline_code(docs):
        if (setting := re.fullmatch(r"(\w+): [a-z]+", code)) and setting[1] in top_level:
            try:
                parse_settings(yaml.safe_dump(LEAST_SETTINGS | yaml.safe_load(code)))
            except ValueError:
                yield code


def missing_routes(docs: Path, folder: Path) -> Iterator[str]:
    paths = [name.partition("?")[0] for name in first_column(read(docs, "reference/serve.md")) if name.startswith("/")]
    with (
        closing(FakeNomad("s1", leads=True)) as nomad,
        watching(default_agent_command(), nomad.target.address, folder) as serve,
    ):
        unknown = serve.get("/unknown")
        for path in paths:
            answer = serve.get(path)
            if (answer.status_code, answer.text) == (unknown.status_code, unknown.text):
                yield path


def missing_alerts(docs: Path) -> Iterator[str]:
    for alert, text in sections(read(docs, "reference/alerts.md")):
        if alert in BY_NAME:
            known = {"for", *(number.name for number in BY_NAME[alert].numbers)}
            thresholds = re.findall(r"^- `(\w+): ", text, re.MULTILINE)
            yield from (f"rules.{alert}.{name}" for name in thresholds if name not in known)
        elif re.fullmatch(r"(Nomad|Outrider)\w+|Watchdog", alert):
            yield alert


def missing_series(docs: Path) -> Iterator[str]:
    """The series that begin with `nomad_` are Nomad's."""
    labels_of = {metric.name: metric.labels for metric in CATALOGUE}
    rows = re.findall(r"^\| `(outrider_\S+)` \| \w+ \|.*?\|(.*?)\|", read(docs, "reference/metrics.md"), re.MULTILINE)
    for pattern, labels in rows:
        for name in map("".join, product(*(part.split(",") for part in re.split(r"[{}]", pattern)))):
            if name in labels_of:
                yield from (f"{name}{{{each}}}" for each in re.findall(r"\w+", labels) if each not in labels_of[name])
            else:
                yield name
    recorded = re.findall(r"record: (\S+)", read(ROOT, "compose/generated/rules/nomad.yml"))
    for heading, text in sections(read(docs, "reference/rules.md")):
        if heading == "Recorded series":
            yield from set(first_column(text)) - set(recorded)


def missing_python(docs: Path) -> Iterator[str]:
    for table in read(docs, "operate/python.md").split("\n\n"):
        if table.startswith("| name | does |"):
            names = (cell.partition("(")[0] for cell in first_column(table))
            yield from (f"outrider.api.{name}" for name in names if name not in api.__all__)
        elif of := re.match(r"\| argument of `(\w+)`", table):
            known = inspect.signature(getattr(api, of[1])).parameters
            yield from (f"outrider.api.{of[1]}({name})" for name in first_column(table) if name not in known)


def test_only_the_breaks_that_the_changelog_names_are_missing(tmp_path):
    """The manual gets an invented entry of each kind, to prove that the comparison finds it."""
    check_out(LAST_RELEASE, tmp_path / "release")
    docs = tmp_path / "release/docs"
    for page, text, _ in INVENTED:
        (docs / page).write_text(f"{read(docs, page)}\n{text}", "utf-8")
    newest_changes = read(ROOT, "CHANGELOG.md").split("\n## ")[1]

    missing = {
        *missing_commands(docs),
        *missing_settings(docs),
        *refused_values(docs),
        *missing_routes(docs, tmp_path),
        *missing_alerts(docs),
        *missing_series(docs),
        *missing_python(docs),
    }

    assert {*BREAKS, *(name for *_, name in INVENTED)} == missing
    assert [] == [name for name in BREAKS if f"`{name}`" not in newest_changes]
