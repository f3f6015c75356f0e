"""Writes the settings that quiet a source as YAML. Anybody who can submit a job chooses the names in it. Pure."""

import re
import textwrap
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass

_COMMENT_LETTERS_MAX = 76
_PATTERN_LETTER = re.compile(r"[*?\[]")
_NOT_PLAIN = re.compile(r'[^ -~]|["\\`]')
"""A backtick could end a block of Markdown."""


@dataclass(frozen=True, slots=True, kw_only=True)
class JobEntry:
    """An entry of `jobs`. *namespace* and *job* are patterns, and *settings* is YAML."""

    namespace: str
    job: str
    settings: str


@dataclass(frozen=True, slots=True)
class ElasticPool:
    """An entry of `serve.elastic_node_pools`."""

    name: str


@dataclass(frozen=True, slots=True)
class RuleEntry:
    """An entry of `rules`. *settings* is YAML."""

    alert: str
    settings: str


@dataclass(frozen=True, slots=True)
class Quieting:
    """A setting, and what it hides. *hides* becomes a comment, so it has no name from Nomad."""

    entry: JobEntry | ElasticPool | RuleEntry
    hides: str

    @property
    def summary(self) -> str:
        """The setting, without the source that it applies to."""
        match self.entry:
            case ElasticPool():
                return "serve.elastic_node_pools"
            case RuleEntry(alert, settings):
                return f"rules: {{{alert}: {{{settings}}}}}"
        return self.entry.settings


def literal_pattern(name: str) -> str:
    """Return the pattern that matches only *name*."""
    return _PATTERN_LETTER.sub(r"[\g<0>]", name)


def as_yaml(quietings: Sequence[Quieting], elastic_pools: Collection[str]) -> str:
    """Return one block with each section once. The list of pools repeats the present ones, which it replaces."""
    sections: dict[str, list[str]] = {"jobs": [], "rules": [], "serve": []}
    pools = list(elastic_pools)
    for quieting in quietings:
        comment = list(_comment(quieting.hides))
        match quieting.entry:
            case JobEntry(namespace=namespace, job=job, settings=settings):
                sections["jobs"] += [
                    *comment,
                    f"- {{namespace: {_quoted(namespace)}, job: {_quoted(job)}, {settings}}}",
                ]
            case RuleEntry(alert, settings):
                sections["rules"] += [*comment, f"{alert}: {{{settings}}}"]
            case ElasticPool(name):
                pools.append(name)
                sections["serve"] = [*comment, f"elastic_node_pools: [{', '.join(map(_quoted, pools))}]"]
    return "".join(f"{name}:\n" + "".join(f"  {line}\n" for line in lines) for name, lines in sections.items() if lines)


def stderr_comment(bare: int, alerts: int) -> str:
    """Return the comment that suggests `quote_stderr`."""
    text = (
        f"{bare} of {alerts} alerts about jobs had only an exit code. With the entry below under jobs, and read-logs in"
        " Outrider's token, messages quote the error from the task's stderr. A filter removes values, but logs hold"
        " secrets, and messages leave the cluster."
    )
    return "".join(f"{line}\n" for line in (*_comment(text), '#   - {job: "*", quote_stderr: on}'))


def _comment(text: str) -> Iterator[str]:
    return (f"# {line}" for line in textwrap.wrap(text, _COMMENT_LETTERS_MAX, break_on_hyphens=False))


def _quoted(text: str) -> str:
    def escaped(found: re.Match[str]) -> str:
        code = ord(found[0])
        return f"\\u{code:04x}" if code <= 0xFFFF else f"\\U{code:08x}"

    return f'"{_NOT_PLAIN.sub(escaped, text)}"'
