"""Removes our merged parts from an operator's files, and keeps the operator's later edits."""

import os
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from alert_rules.choices.settings import PREFIX
from alert_rules.notifications.fragment import prefix_of
from compose.alertmanager_api.merge import MERGED, without
from compose.install.builder.apply import NotApplied, apply, loaded_text
from compose.install.builder.effect import urls_of
from compose.install.builder.generate import templates_name
from compose.install.builder.leftovers import silence_leftovers
from compose.install.builder.merge_prometheus import HEAD, unmerged_prometheus
from compose.install.builder.merged import PROMETHEUS, Merged
from compose.install.builder.records import former_prefixes, records_in, with_records
from compose.install.builder.their_texts import merged_templates
from compose.settings.file import Settings
from compose.settings.topology import read_text
from compose.settings.yaml_lists import (
    as_saved,
    as_written,
    comments_in,
    text_at,
    with_comments,
    with_list,
    without_head,
)
from compose.settings.yaml_loader import load_nodes
from compose.settings.yaml_reader import read_nodes


@dataclass(frozen=True, slots=True)
class Removal:
    """A configuration without our parts, and the *files* that can then be deleted."""

    rest: Merged
    files: list[Path]


def removal(settings: Settings, program: str, theirs: Path) -> Removal:
    """Plan the removal of our parts from *theirs*, the configuration of *program*. Raises SettingsError."""
    before, original = read_text(theirs), theirs.read_bytes()
    text, files = (unmerged_prometheus if program == PROMETHEUS else _unmerged_alertmanager)(settings, theirs)
    former = _leftover_prefixes(settings, before)
    text = with_records(with_comments(before, text), [prefix_of(settings.rules), *former])
    if not _has_ours(text):
        text = without_head(text, HEAD if program == PROMETHEUS else MERGED)
    rest = Merged(
        program=program,
        theirs=theirs,
        text=as_saved(original, text),
        beside={},
        sign="",
        original=original,
        former_prefixes=former,
    )
    if rest.backup.exists() and _content(read_text(rest.backup), rest.backup) == _content(text, theirs):
        # The merge converted some lists to block style, and only the backup has their original formatting.
        saved = as_saved(rest.backup.read_bytes(), read_text(rest.backup))
        rest, files = replace(rest, text=saved), [*files, rest.backup]
    return Removal(rest, [file for file in files if file.exists()])


def remove(settings: Settings, planned: Removal, say: Callable[[str], object]) -> Iterator[str]:
    """Carry out *planned*, and yield a line for each step. Raises NotApplied, OSError, and the APIs' errors."""
    rest = planned.rest
    urls = urls_of(settings, rest.program)
    login = settings.login.credentials() if rest.program == PROMETHEUS else settings.alertmanager_login.credentials()
    with silence_leftovers(settings, rest, urls, say):
        yield from apply(rest, urls, say, login)
    prefix = prefix_of(settings.rules)
    for url in urls:
        if prefix not in rest.text and prefix in loaded_text(rest, url, login):
            raise NotApplied(
                f"{rest.program} at {url} is not using {rest.theirs}; give the file in its --config.file flag"
            )
    for file in planned.files:
        file.unlink()
        with suppress(OSError):  # A folder that has other files stays.
            os.removedirs(file.parent)
        yield f"deleted {file}"
    if rest.backup.exists():
        yield f"kept {rest.backup}, because it differs from {rest.theirs}"


def _unmerged_alertmanager(settings: Settings, theirs: Path) -> tuple[str, list[Path]]:
    rules, templates = settings.rules, theirs.with_name(templates_name(theirs))
    text = read_text(theirs)
    text = without(text, [prefix_of(rules), *_leftover_prefixes(settings, text)], str(theirs))
    if _has_ours(text) or '"outrider.' in text:
        return text, []  # Another cluster, or a receiver of the operator, uses the templates.
    text = with_list(text, ("templates",), lambda old: [each for each in old if text_at(each) != templates.name])
    unedited = {merged_templates(replace(settings, outrider_texts=each), theirs) for each in (False, True)}
    return text, [templates] if templates.exists() and read_text(templates) in unedited else []


def _leftover_prefixes(settings: Settings, text: str) -> tuple[str, ...]:
    """Return the prefixes from before a rename, of which only the routes for open alerts are left."""
    watching = {record.prefix for record in records_in(text) if not record.is_former}
    return tuple(prefix for prefix in former_prefixes(settings, text) if prefix not in watching)


def _has_ours(text: str) -> bool:
    return f"'{PREFIX}" in repr(as_written(load_nodes(text)))


def _content(text: str, file: Path) -> tuple[Any, list[str]]:
    return _filled(as_written(read_nodes(text, str(file)))), sorted(comments_in(text))


def _filled(value: Any) -> Any:
    """Return *value* without empty sections, because removing our last entry also removes its list."""
    if not isinstance(value, dict):
        return value
    return {name: rest for name, each in value.items() if (rest := _filled(each)) and rest not in ("~", "null")}
