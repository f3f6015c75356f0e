"""Writes "What is missing" in agent/JOBS.md, and agent/cli/FLAGS.md: `python -m tests.compatibility.pages`."""

import json
import re
from pathlib import Path

import click

from agent.cli import COMMANDS, SHORTHANDS
from agent.compatibility.body_fields import TYPES
from agent.compatibility.job_fields import JOB_TYPES
from agent.compatibility.routes import REFUSED_ROUTES, ROUTES
from agent.compatibility.statuses import Status
from agent.jobspec.schema import JOB
from compose.cli import LazyGroup
from tests.compatibility.record import RECORDED

NOMAD = json.loads(RECORDED.read_text())
AGENT = Path(__file__).parents[2] / "agent"
JOBS, FLAGS = AGENT / "JOBS.md", AGENT / "cli" / "FLAGS.md"
_BEGIN, _END = "<!-- generated from agent/compatibility by `make generated` -->\n", "<!-- end of the generated part -->"


def lacking(names):
    """Yield each name that is refused or gets a warning, with that status and the values to which it applies."""
    yield from ((name, Status.REFUSED, "") for name in names.refused.split())
    yield from ((name, Status.WARNED, "") for name in names.warned.split())
    yield from ((name, *entry) for name, entry in names.checked.items())


def places(kind, path=()):
    """Yield each type below *kind*, with the fields that lead to it."""
    yield kind, path
    for name, (_, inner) in TYPES[kind].by_name.items():
        if inner:
            yield from places(inner.removesuffix("{}"), (*path, name))


def _in_job_files(path):
    """Return how a job file writes the field at *path*: its name, after that of its block."""
    block, words = JOB, ["job"]
    for name in path:
        names = {each[0]: key for key, each in block.fields.items()} | {each.json_name: key for key, each in block.blocks.items()}  # fmt: skip
        words.append(names.get(name, name.lower()))
        block = block.blocks[words[-1]].spec if words[-1] in block.blocks else block
    return ".".join(words[-2:])


def _rows(entries):
    for status in (Status.REFUSED, Status.WARNED):
        found = sorted(f"`{name}` {values}".strip() for name, each, values in entries if each is status)
        if found:
            yield status, "; ".join(found)


def missing():
    """Return the generated part of JOBS.md."""
    shortest = dict(sorted(places("Job"), key=lambda each: (-len(each[1]), each[1])))
    shortest["UpdateStrategy"] = ("Update",)
    of_jobs = [
        (_in_job_files((*path, name)), *rest) for kind, path in shortest.items() for name, *rest in lacking(TYPES[kind])
    ]
    lines = ["| in a job | fields |", "|---|---|"]
    lines += [f"| {status.value} | {text} |" for status, text in _rows(of_jobs)]
    lines += ["", "| request | status | parameters and fields |", "|---|---|---|"]
    seen = set(JOB_TYPES)
    for route, names in sorted(ROUTES.items(), key=lambda each: each[0].split()[::-1]):
        entries = [(f"?{name}", *rest) for name, *rest in lacking(names)]
        for kind, path in places(names.body) if names.body else ():
            if kind not in seen:
                seen.add(kind)
                entries += [(".".join((*path, name)), *rest) for name, *rest in lacking(TYPES[kind])]
        lines += [f"| `{route}` | {status.value} | {text} |" for status, text in _rows(entries)]
    lines += ["", "| object | fields that only the servers set |", "|---|---|"]
    lines += [f"| {kind} | `{'`, `'.join(names.servers.split())}` |" for kind, names in TYPES.items() if names.servers]
    lines += ["", "| refused routes | below `/v1` |", "|---|---|"]
    lines += [f"| {subject} | `{routes.replace(', ', '`, `')}` |" for subject, routes in REFUSED_ROUTES.items()]
    return "\n".join(lines) + "\n"


def command_of(words):
    """Return this project's command for Nomad's command *words*, or None."""
    first, *others = words.split()
    command = LazyGroup().get_command(None, first) if first in {*COMMANDS, *SHORTHANDS, "agent"} else None
    for word in others:
        command = command.get_command(None, word) if isinstance(command, click.Group) else None
    return command


def lacking_flags(words):
    """Return the flags of Nomad's command *words* that this project's command does not have."""
    if isinstance(command_of(words), click.Group):
        return []  # Nomad's help repeats the flags of the subcommands
    options = [each for each in command_of(words).params if isinstance(each, click.Option)]
    known = {name.lstrip("-") for each in options for name in (*each.opts, *each.secondary_opts)}
    return [flag for flag in NOMAD["flags"][words] if flag[1:] not in known]


def flags_page():
    """Return FLAGS.md."""
    present = [words for words in NOMAD["flags"] if command_of(words)]
    rows = [
        f"| `{words}` | `{'` `'.join(flags)}` |"
        for words in present
        if (flags := lacking_flags(words)) and words not in SHORTHANDS
    ]
    absent = ", ".join(f"`{words}`" for words in NOMAD["flags"] if words not in present)
    return "\n".join([
        "# Nomad's commands and flags", "", "<!-- generated by `make generated` -->",
        "`outrider` has most commands of Nomad 1.11.3. This page lists the commands and flags that `outrider` refuses.",
        "The program `nomad` also works with this agent, except for [the requests that the agent refuses](../JOBS.md#what-is-missing).",
        "", "## Missing flags", "", "| command | flags |", "|---|---|", *rows, "", "## Missing commands", "", absent, "",
    ])  # fmt: skip


def pages():
    """Return the text of each page."""
    jobs = re.sub(f"(?s)(?<={re.escape(_BEGIN)}).*(?={_END})", lambda _: missing(), JOBS.read_text())
    return {JOBS: jobs, FLAGS: flags_page()}


if __name__ == "__main__":
    for page, text in pages().items():
        page.write_text(text)
