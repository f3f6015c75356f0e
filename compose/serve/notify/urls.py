"""Reads the URLs of `--notify`. They are secrets, so an error names a URL by its place."""

import re
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from compose.serve.notify.service import NotifyService
from compose.settings.yaml_reader import SettingsError
from telemetry.shared.invisible import with_invisible
from telemetry.shared.saved_text import NoText, read_saved

VARIABLE = "OUTRIDER_NOTIFY"
URLS_MAX = 20
_FILE_BYTES_MAX = 65_536
_SEPARATOR = re.compile(r"\s+|[,;](?!https?:)(?=[\"']?\w+://)")
"""A parameter of a URL can have a comma before a link."""
_COMMENT = re.compile(r"(?:^|\s)#.*")


class GivenUrl(NamedTuple):
    """A URL, and where it was given."""

    url: str
    place: str


def given_urls(options: Sequence[str], file: Path | None, environment: Mapping[str, str]) -> list[GivenUrl]:
    """Return the URLs of the options and the file, or else those of the environment. Raises SettingsError."""
    given = []
    for number, text in enumerate(options, start=1):
        given += [GivenUrl(url, f"--notify number {number}") for url in _split(text) or [""]]
    if file is not None:
        given += _in_file(file)
    if not given:
        urls = _split(environment.get(VARIABLE, ""))
        given = [GivenUrl(url, f"URL {number} in {VARIABLE}") for number, url in enumerate(urls, start=1)]
    distinct = list({each.url: each for each in given}.values())
    if len(distinct) > URLS_MAX:
        raise SettingsError(f"there are {len(distinct)} notification URLs; give at most {URLS_MAX}")
    return distinct


def services_of(given: Sequence[GivenUrl], folder: Path | None = None) -> tuple[NotifyService, ...]:
    """Return the service of each URL. Apprise keeps its logins in *folder*. Raises SettingsError."""
    if not given:
        return ()
    from compose.serve.notify.apprise_service import AppriseService  # noqa: PLC0415

    services = []
    for number, (url, place) in enumerate(given, start=1):
        try:
            services.append(AppriseService(url, number, folder))
        except ValueError as error:
            raise SettingsError(with_invisible(f"{place} {error}", [("the URL", url)])) from None
    return tuple(services)


def _in_file(file: Path) -> Iterator[GivenUrl]:
    if ":/" in str(file):
        raise SettingsError("--notify-file needs the path of a file; give a URL with --notify")
    try:
        text = read_saved(file, _FILE_BYTES_MAX)
    except OSError as error:
        raise SettingsError(f"{file} cannot be read: {error.strerror}; correct --notify-file") from None
    except NoText as error:
        raise SettingsError(f"{file} {error}") from None
    lines = [_split(_COMMENT.sub("", line)) for line in text.splitlines()]
    if not any(lines):
        raise SettingsError(f"{file} has no URL; write one notification URL on each line")
    for number, urls in enumerate(lines, start=1):
        yield from (GivenUrl(url, f"{file}, line {number},") for url in urls)


def _split(text: str) -> list[str]:
    words = (word.strip(",;\"'") for word in _SEPARATOR.split(text))
    return [word for word in words if word]
