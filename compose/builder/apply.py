"""Puts a merged configuration in the place of the operator's, and has the running program load it.

A file that the program refuses would also keep it from starting, so the old files are then put back.
"""

import os
import re
import signal
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

import requests

from alert_rules.alertmanager.routes import START_DELAY
from compose.builder.merged import PROMETHEUS, Merged
from telemetry.apis.answer_time import cause_of, new_session
from telemetry.apis.prometheus_api import Prometheus, PrometheusFailure
from telemetry.shared.clock import SystemClock
from telemetry.shared.whole_files import File, write_files

BACKUP = ".before-outrider"
RELOAD_SECONDS = 180.0
"""Alertmanager answers a reload only after its start delay, for which the manual recommends 70 s."""
ANSWER_SECONDS = 60.0
SLOW_SECONDS = 3.0
"""A reload that takes longer is announced."""
SCRAPED_SECONDS = 30.0
"""Prometheus takes up new targets within 5 s, and scrapes them within an interval of 15 s at most."""
_POLL_SECONDS = 0.25
_SAID_MAX = 400
_RELOADED = re.compile(r"^prometheus_config_last_reload_(successful|success_timestamp_seconds) (\S+)", re.MULTILINE)
_CONFIG_FLAG = re.compile(r"\0--config\.file[=\0]([^\0]+)")
_DEFAULT_CONFIGS = ("prometheus.yml", "/etc/prometheus/prometheus.yml")
"""Upstream's and Debian's."""


class NotApplied(Exception):
    """A running program does not have the merged configuration; one sentence with the reason and the remedy."""


class _Refused(Exception):
    """The program read the configuration, and keeps its old one."""


def apply(merged: Merged, urls: Sequence[str], on_wait: Callable[[str], object] = lambda _: None) -> Iterator[str]:
    """Install *merged*, reload the programs at *urls*, and yield a line for each step. Raises NotApplied, NotWritten.

    *on_wait* is called with the reason while a reload is slow.
    """
    new = {merged.theirs.parent / name: text for name, text in merged.beside.items()} | {merged.theirs: merged.text}
    old = {path: path.read_bytes() for path in new if os.access(path, os.R_OK)}
    backup = merged.theirs.with_name(merged.theirs.name + BACKUP)
    kept = [] if backup.exists() else [File(backup, old[merged.theirs], secrets_of=merged.theirs)]
    # The program runs as another user, and new files beside its configuration hold no secrets.
    mask = os.umask(0o022)
    try:
        changed = write_files([*kept, *(File(path, text) for path, text in new.items())])
    finally:
        os.umask(mask)
    yield f"{'updated' if changed else 'unchanged:'} {merged.theirs}" + (f"; your old file is {backup}" if kept else "")
    for url in urls:
        try:
            with _announcing_wait(merged, url, on_wait):
                _reload(merged, url)
        except _Refused as error:
            write_files(File(path, content) for path, content in old.items())
            with suppress(_Refused, NotApplied):
                _reload(merged, url)
            raise NotApplied(
                f"{merged.program} at {url} refused {merged.theirs}, so your old file was restored: {error}"
            ) from None
        status = "/api/v1/status/config" if merged.program == PROMETHEUS else "/api/v2/status"
        if merged.sign not in _ask(merged, "GET", url, status).text:
            raise NotApplied(
                f"{merged.program} at {url} is not using {merged.theirs}. Copy {merged.theirs} and"
                f" {', '.join(merged.beside)} to the folder in {merged.program}'s --config.file flag."
                f" Then reload {merged.program}"
            )
        yield f"reloaded {merged.program} at {url}"


def wait_for_scrapes(url: str, prefix: str, merged: Merged) -> None:
    """Wait a little for the first scrape of our jobs, which begin with *prefix*: until then `check` misses their targets."""

    def is_scraped() -> bool:
        targets = Prometheus(url).read("targets", {"state": "active"})["activeTargets"]
        health = {each["health"] for each in targets if each["scrapePool"].startswith(prefix)}
        return bool(health) and "unknown" not in health

    if f"job_name: {prefix}" in merged.text:
        with suppress(PrometheusFailure):
            _wait(is_scraped, SCRAPED_SECONDS)


@contextmanager
def _announcing_wait(merged: Merged, url: str, on_wait: Callable[[str], object]) -> Iterator[None]:
    line = f"waiting up to {RELOAD_SECONDS:g} s for {merged.program} at {url} to reload"
    if merged.program != PROMETHEUS:
        line += f". If Alertmanager has just started, it reloads only after the delay set by {START_DELAY}"
    timer = threading.Timer(SLOW_SECONDS, on_wait, [line])
    timer.start()
    try:
        yield
    finally:
        timer.cancel()
        timer.join()


def _reload(merged: Merged, url: str) -> None:
    answer = _ask(merged, "POST", url, "/-/reload", RELOAD_SECONDS)
    excerpt = " ".join(answer.text.split())[:_SAID_MAX]
    if "failed to reload" in excerpt:
        raise _Refused(excerpt)
    if answer.status_code == requests.codes.ok:
        return
    # Without --web.enable-lifecycle, which is off by default, only a signal reloads Prometheus.
    readers = list(_readers(merged.theirs)) if merged.program == PROMETHEUS else []
    if not readers:
        raise NotApplied(
            f"{merged.program} at {url} answered the reload request with status {answer.status_code} ({excerpt}); "
            f"{_by_hand(merged)}"
        )

    def state() -> dict[str, str]:
        return dict(_RELOADED.findall(_ask(merged, "GET", url, "/metrics").text))

    before = state()
    for pid in readers:
        with suppress(ProcessLookupError, PermissionError):
            os.kill(pid, signal.SIGHUP)
    if before:
        _wait(lambda: state() != before, ANSWER_SECONDS)
    if state().get("successful") == "0":
        raise _Refused("see Prometheus's log for the reason")


def _readers(file: Path) -> Iterator[int]:
    """Yield the Prometheus processes that run with *file* and that this user may inspect, also in a container."""
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            if (process / "comm").read_text().strip() != "prometheus":
                continue
            named = _CONFIG_FLAG.findall(os.fsdecode((process / "cmdline").read_bytes()))
            for name in named or _DEFAULT_CONFIGS:
                seen = process / ("root" if name.startswith("/") else "cwd") / name.lstrip("/")
                if seen.exists() and seen.samefile(file):
                    yield int(process.name)
                    break


def _ask(merged: Merged, method: str, url: str, path: str, seconds: float = ANSWER_SECONDS) -> requests.Response:
    with new_session() as session:
        try:
            return session.request(
                method, url.rstrip("/") + path, timeout=(ANSWER_SECONDS, seconds), allow_redirects=False
            )
        except requests.ReadTimeout:
            raise NotApplied(
                f"{merged.program} at {url} did not answer {path} within {seconds:g} s; see {merged.program}'s log"
            ) from None
        except requests.RequestException as error:
            raise NotApplied(
                f"cannot connect to {merged.program} at {url} ({cause_of(error)}); start {merged.program},"
                " or correct its address in the settings"
            ) from None


def _by_hand(merged: Merged) -> str:
    return (
        f"{merged.theirs} has been updated. Reload {merged.program} yourself, for example with `systemctl reload"
        f" {merged.program.lower()}`"
    )


def _wait(is_done: Callable[[], bool], seconds: float) -> None:
    clock = SystemClock()
    deadline = clock.monotonic() + seconds
    while not is_done() and clock.monotonic() < deadline:
        threading.Event().wait(_POLL_SECONDS)
