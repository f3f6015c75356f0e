"""Every page names only links, files, commands, flags and alerts that exist."""

import re
from pathlib import Path

import click
import pytest

from alert_rules.alerts import BY_NAME
from alert_rules.queries.dialect import INHIBITOR
from compose.cli import outrider
from compose.serve.alertmanager.receipts import RECEIPT
from tests.releases.breaks import BREAKS

ROOT = Path(__file__).parents[2]
PACKAGES = ("agent", "alert_rules", "compose", "dashboards", "telemetry")
PAGES = {
    str(page.relative_to(ROOT)): page.read_text("utf-8")
    for page in (
        *ROOT.glob("*.md"),
        *(page for folder in (*PACKAGES, "docs") for page in (ROOT / folder).rglob("*.md")),
    )
    if "runbooks" not in page.relative_to(ROOT).parts
}
MAKEFILES = "".join((ROOT / name).read_text("utf-8") for name in ("Makefile", "tests/proofs.mk"))
BLOCK = re.compile(r"```(\w*)\n(.*?)```", re.DOTALL)


def code_of(text):
    """Return the inline code of *text*, and the commands of its `sh` blocks without comments."""
    inline = re.findall(r"`([^`]+)`", BLOCK.sub("", text))
    shell = "".join(block for language, block in BLOCK.findall(text) if language == "sh").replace("\\\n", "")
    return [" ".join(each.partition(" #")[0].split()) for each in (*inline, *shell.splitlines())]


def broken_links(text, page):
    def is_there(link):
        path, _, anchor = link.partition("#")
        target = (ROOT / page).parent / path if path else ROOT / page
        if not anchor or not target.exists():
            return target.exists()
        headings = re.findall(r"^#+ (.*)", BLOCK.sub("", target.read_text("utf-8")), re.MULTILINE)
        return anchor in {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}

    return [link for link in re.findall(r"\]\(([^)\s]+)\)", text) if "://" not in link and not is_there(link)]


def missing_files(text, _page):
    """A name in capitals, as in `dashboards/PAGE.py`, is a placeholder."""
    path = rf"(?:{'|'.join(PACKAGES)}|tests)/[a-z0-9_/-]+(?:\.py|/)"
    return [each for each in code_of(text) if re.fullmatch(path, each) and not (ROOT / each).exists()]


def unknown_targets(text, _page):
    known = re.findall(r"^([a-z-]+):", MAKEFILES, re.MULTILINE)
    return [name for name in re.findall(r"\bmake ([a-z-]+)", "\n".join(code_of(text))) if name not in known]


def unknown_commands(text, page):
    """The changelog and the upgrade steps also name the commands that are removed."""
    context = click.Context(outrider)

    def flags_of(command):
        return {name.lstrip("-") for each in command.get_params(context) for name in each.opts + each.secondary_opts}

    def is_known(words):
        command = outrider
        while isinstance(command, click.Group) and words and words[0].lstrip("-") not in flags_of(command):
            try:
                _, command, words = command.resolve_command(context, words)
            except click.UsageError:
                return False
        return flags_of(command) >= set(re.findall(r" --?([a-z][\w-]*)", " " + " ".join(words)))

    lines = (re.match(r"(?:\S*bin/)?outrider ([a-z].*)", each) for each in code_of(text))
    removed = tuple(BREAKS) if page in {"CHANGELOG.md", "docs/operate/upgrade.md"} else ()
    return [line[0] for line in lines if line and not line[0].startswith(removed) and not is_known(line[1].split())]


def unknown_alerts(text, _page):
    names = re.findall(r"\b(?:Nomad|Outrider)[A-Z][a-z]\w+", text)
    return [name for name in names if name not in BY_NAME and name not in {INHIBITOR, RECEIPT}]


WRONG = {
    broken_links: ["[a](NONE.md)", "[a](#none)", "[a](CONTRIBUTING.md#none)"],
    missing_files: ["`agent/none.py`", "`tests/none/`"],
    unknown_targets: ["`make none`"],
    unknown_commands: ["`outrider none`", "`outrider job none`", "```sh\noutrider build \\\n  --none\n```"],
    unknown_alerts: ["NomadNone"],
}


@pytest.mark.parametrize("find", WRONG)
def test_the_pages_name_only_what_exists(find):
    """The search finds each wrong example, and nothing in the pages."""
    found = {page: find(text, page) for page, text in PAGES.items()}

    assert all(find(example, "README.md") for example in WRONG[find])
    assert "docs/agent/acl.md" in found
    assert {} == {page: names for page, names in found.items() if names}
