"""Replaces the operator's configuration with the merged version, and reloads the running program.

If the program rejects the new files, the old files are restored. Otherwise its next start would fail.
"""

import hashlib
import os
import re
import signal
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import requests

from compose.alertmanager_api.addresses import alertmanagers_of
from compose.install.builder.file_access import usual_umask
from compose.install.builder.merged import ALERTMANAGER, BACKUP, PROMETHEUS, Merged
from compose.install.builder.their_jobs import TheirJob
from compose.settings.login_advice import login_remedy, tls_remedy
from compose.settings.yaml_lists import items_at, text_at
from compose.settings.yaml_loader import load_nodes
from telemetry.apis.answer_time import cause_of
from telemetry.apis.prometheus_api import Credentials, Prometheus
from telemetry.scrape.configuration import JOB_EXPORTERS, JOB_SERVERS
from telemetry.shared.clock import SystemClock
from telemetry.shared.whole_files import File, write_files

RELOAD_SECONDS = 180.0
"""Alertmanager answers a reload only after its start delay, for which the manual recommends 70 s."""
ANSWER_SECONDS = 60.0
SLOW_SECONDS = 3.0
"""Notify the user if a reload takes longer than this."""
SCRAPED_SECONDS = 30.0
"""Prometheus takes up new targets within 5 s, and scrapes them within an interval of 15 s at most."""
_DISCOVERY_SECONDS = 6.0
"""Prometheus applies the results of its service discovery every five seconds."""
_POLL_SECONDS = 0.25
_SAID_MAX = 400
_LOGINS = {PROMETHEUS: "backend", ALERTMANAGER: "alertmanager_login"}
"""The section of outrider.yaml that has the login for each program."""
_RELOADED = re.compile(r"^prometheus_config_last_reload_(successful|success_timestamp_seconds) (\S+)", re.MULTILINE)
_CONFIG_FLAG = re.compile(r"\0--config\.file[=\0]([^\0]+)")
_PROCESSES = {"prometheus": PROMETHEUS, "alertmanager": ALERTMANAGER, "prometheus-aler": ALERTMANAGER}
"""The last entry is Debian's process name, truncated by the kernel."""


class NotApplied(Exception):
    """A running program does not have the merged configuration; one sentence with the reason and the remedy."""


class _Refused(Exception):
    """The program rejected the new configuration and keeps the old one."""


def apply(
    merged: Merged,
    urls: Sequence[str],
    on_wait: Callable[[str], object] = lambda _: None,
    credentials: Credentials | None = None,
) -> Iterator[str]:
    """Install *merged*, reload the programs at *urls*, and yield a line for each step. Raises NotApplied, NotWritten.

    *on_wait* is called with the reason while a reload is slow.
    """
    login = credentials or Credentials()
    new = {merged.theirs.parent / name: text for name, text in merged.beside.items()} | {merged.theirs: merged.text}
    old = {path: path.read_bytes() for path in new if os.access(path, os.R_OK)}
    if merged.original not in {None, old.get(merged.theirs)}:
        raise NotApplied(f"{merged.theirs} was edited while this command ran; the edit is kept")
    kept = list(_backups(merged, old))
    with usual_umask():  # The new files hold no secrets.
        changed = write_files([*kept, *(File(path, text) for path, text in new.items())])

    def restored() -> str:
        if merged.theirs.read_bytes() != merged.text.encode():
            return "and the file was not restored, because it was edited meanwhile"
        write_files(File(path, content) for path, content in old.items())
        return "so your old file was restored"

    if mount := _missing_mount(merged):
        raise NotApplied(
            f"{merged.program} cannot see {', '.join(merged.beside)}, {restored()}. Add this mount to its container: {mount}"
        )
    yield f"{'updated' if changed else 'unchanged:'} {merged.theirs}" + "".join(
        f"; your old {'file' if each.path == merged.backup else 'template file'} is {each.path}" for each in kept
    )
    for number, url in enumerate(urls, start=1):
        try:
            with _announcing_wait(merged, url, on_wait):
                _reload(merged, url, login)
        except _Refused as error:
            outcome = restored()
            for each in urls[:number]:
                with suppress(_Refused, NotApplied):
                    _reload(merged, each, login)
            raise NotApplied(f"{merged.program} at {url} refused {merged.theirs}, {outcome}: {error}") from None
        if merged.sign not in loaded_text(merged, url, login):
            raise NotApplied(
                f"{merged.program} at {url} is not using {merged.theirs}. Copy {merged.theirs} and"
                f" {', '.join(merged.beside)} to the folder in {merged.program}'s --config.file flag."
                f" Then reload {merged.program}"
            )
        yield f"reloaded {merged.program} at {url}"
    if merged.program == ALERTMANAGER and _needed(merged) and not readers(merged):
        yield (
            "WARNING: cannot verify that Alertmanager sees the templates, because its process is not visible to this"
            f" user. In a container, it needs a mount of {', '.join(merged.beside)}. Run `outrider alert test`"
        )


def loaded_text(merged: Merged, url: str, login: Credentials) -> str:
    """Return the loaded configuration as reported by the program at *url*. Raises NotApplied."""
    status = "/api/v1/status/config" if merged.program == PROMETHEUS else "/api/v2/status"
    answer = _ask(merged, "GET", url, status, login)
    _refuse_wrong_login(merged, url, answer)
    return answer.text


def wait_for_scrapes(
    url: str, prefix: str, merged: Merged, credentials: Credentials | None = None, seconds: float = SCRAPED_SECONDS
) -> list[dict[str, Any]]:
    """Return the targets of our jobs, which begin with *prefix*, after their next scrape. Raises PrometheusFailure."""
    prometheus = Prometheus(url, credentials=credentials)

    def ours() -> list[dict[str, Any]]:
        targets = prometheus.read("targets", {"state": "active"})["activeTargets"]
        return [each for each in targets if each["scrapePool"].startswith(prefix)]

    def is_scraped() -> bool:
        targets = ours()
        # Prometheus lists the targets of a new job, or with a new scheme, some seconds after the reload.
        if listing_jobs - {(each["scrapePool"], urlsplit(each["scrapeUrl"]).scheme) for each in targets}:
            return False
        return bool(targets) and all(each["health"] != "unknown" and each["lastScrape"] not in old for each in targets)

    jobs = map(TheirJob, items_at(load_nodes(merged.text), "scrape_configs"))
    listing = (prefix + JOB_SERVERS, prefix + JOB_EXPORTERS)
    listing_jobs = {
        (job.name, text_at(job.node, "scheme") or "http")
        for job in jobs
        if job.name.startswith(listing) and job.targets
    }
    old = {each["lastScrape"] for each in ours()}
    if f"job_name: {prefix}" in merged.text:
        _wait(is_scraped, seconds)
    return ours()


def _backups(merged: Merged, old: Mapping[Path, bytes]) -> Iterator[File]:
    """Yield the copies to keep: the file before its first merge, and templates, which the operator may have edited."""
    if merged.beside and not merged.backup.exists():
        yield File(merged.backup, old[merged.theirs], secrets_of=merged.theirs)
    for name, text in merged.beside.items() if merged.program == ALERTMANAGER else ():
        path = merged.theirs.parent / name
        if old.get(path, text.encode()) != text.encode():
            yield File(path.with_name(f"{name}.{hashlib.sha256(old[path]).hexdigest()[:8]}{BACKUP}"), old[path])


def _needed(merged: Merged) -> Mapping[str, str]:
    """Return the companion files of *merged* that are required for paging."""
    return merged.beside if merged.program == PROMETHEUS or '"outrider.' in merged.text else {}


def _missing_mount(merged: Merged) -> str:
    """Return the mount that a local process needs to see our files. Both programs silently ignore a missing file."""
    for inside, seen in readers(merged).values():
        for name, text in _needed(merged).items():
            if not (seen.parent / name).is_file() or (seen.parent / name).read_bytes() != text.encode():
                top = Path(name).parts[0]
                return f"{merged.theirs.absolute().parent / top}:{inside.parent / top}:ro"
    return ""


@contextmanager
def _announcing_wait(merged: Merged, url: str, on_wait: Callable[[str], object]) -> Iterator[None]:
    line = f"waiting up to {RELOAD_SECONDS:g} s for {merged.program} at {url} to reload"
    if merged.program != PROMETHEUS:
        line += ". If Alertmanager has just started, it reloads only after its --dispatch.start-delay"
    timer = threading.Timer(SLOW_SECONDS, on_wait, [line])
    timer.start()
    try:
        yield
    finally:
        timer.cancel()
        timer.join()


def _reload(merged: Merged, url: str, login: Credentials) -> None:
    answer = _ask(merged, "POST", url, "/-/reload", login, RELOAD_SECONDS)
    excerpt = " ".join(answer.text.split())[:_SAID_MAX]
    if "failed to reload" in excerpt:
        raise _Refused(excerpt)
    if answer.status_code == requests.codes.ok:
        return
    # Without --web.enable-lifecycle, which is off by default, only a signal reloads Prometheus.
    processes = list(readers(merged)) if merged.program == PROMETHEUS else []
    if not processes:
        _refuse_wrong_login(merged, url, answer)
        raise NotApplied(
            f"{merged.program} at {url} answered the reload request with status {answer.status_code} ({excerpt}); "
            f"{_by_hand(merged)}"
        )

    def state() -> dict[str, str]:
        return dict(_RELOADED.findall(_ask(merged, "GET", url, "/metrics", login).text))

    before = state()
    for pid in processes:
        with suppress(ProcessLookupError, PermissionError):
            os.kill(pid, signal.SIGHUP)
    if before:
        _wait(lambda: state() != before, ANSWER_SECONDS)
    if state().get("successful") == "0":
        raise _Refused("see Prometheus's log for the reason")


def readers(merged: Merged) -> dict[int, tuple[Path, Path]]:
    """Return the processes, including containers, that use the operator's file and that this user may inspect.

    Each has two paths: the file's path inside that process, and the path at which we can see the same file.
    """
    found, usual = {}, Path(merged.name).name
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            if _PROCESSES.get((process / "comm").read_text().strip()) != merged.program:
                continue
            named = _CONFIG_FLAG.findall(os.fsdecode((process / "cmdline").read_bytes()))
            for name in named or (usual, f"/etc/prometheus/{usual}"):  # upstream's default, and Debian's
                seen = process / ("root" if name.startswith("/") else "cwd") / name.lstrip("/")
                if seen.exists() and seen.samefile(merged.theirs):
                    found[int(process.name)] = (process / "cwd").readlink() / name, seen
    return found


def _ask(
    merged: Merged, method: str, url: str, path: str, login: Credentials, seconds: float = ANSWER_SECONDS
) -> requests.Response:
    with login.session() as session:
        try:
            return session.request(
                method,
                url.rstrip("/") + path,
                headers=login.headers(),
                timeout=(ANSWER_SECONDS, seconds),
                allow_redirects=False,
            )
        except requests.ReadTimeout:
            raise NotApplied(
                f"{merged.program} at {url} did not answer {path} within {seconds:g} s; see {merged.program}'s log"
            ) from None
        except requests.RequestException as error:
            remedy = tls_remedy(error, _LOGINS[merged.program])
            remedy = remedy or f"start {merged.program}, or correct its address in the settings"
            raise NotApplied(f"cannot connect to {merged.program} at {url} ({cause_of(error)}); {remedy}") from None


def _refuse_wrong_login(merged: Merged, url: str, answer: requests.Response) -> None:
    if answer.status_code == requests.codes.unauthorized:
        remedy = login_remedy(_LOGINS[merged.program])
        raise NotApplied(f"{merged.program} at {url} asks for a login (status 401); {remedy}")


def _by_hand(merged: Merged) -> str:
    return (
        f"{merged.theirs} has been updated. Reload {merged.program} yourself, for example with `systemctl reload"
        f" {merged.program.lower()}`"
    )


def wait_for_alertmanagers(prometheus: Prometheus) -> None:
    """Wait until Prometheus lists an Alertmanager. After a reload it may list none, which `check` reports as an error."""
    _wait(lambda: alertmanagers_of(prometheus) != [], _DISCOVERY_SECONDS)


def _wait(is_done: Callable[[], bool], seconds: float) -> None:
    clock = SystemClock()
    deadline = clock.monotonic() + seconds
    while not is_done() and clock.monotonic() < deadline:
        threading.Event().wait(_POLL_SECONDS)
