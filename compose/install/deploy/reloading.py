"""The first task's work after startup: passes changed settings and secrets to the running programs.

No failure here stops a program, so the job keeps paging without a server.
"""

import logging
import math
import re
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

import requests

from compose.alertmanager_api.api import AlertmanagerError
from compose.install.deploy import catching_up, pair
from compose.install.deploy.errors import DeployError
from compose.install.deploy.prepare import Task, Wanted, files_of, new_stamp, prepare, wanted
from compose.install.deploy.rollout import LOADED, NOT_LOADED, RELOAD_SECONDS, Waiting
from compose.settings.deploy import ALERTMANAGER, PROMETHEUS, DeploySettings
from compose.settings.file import load_settings
from compose.settings.yaml_reader import SettingsError
from telemetry.apis.prometheus_api import PrometheusFailure
from telemetry.shared.whole_files import File, Way, write_files

POLL_SECONDS = 3.0
_RESOLVE_SECONDS = 15.0
_RELOADED = re.compile(r"^\w+_config_last_reload_(successful|success_timestamp_seconds) (\S+)", re.MULTILINE)

log = logging.getLogger("outrider.deploy")


class _Refused(DeployError):
    """A program keeps its old configuration, and would not start with the new one."""


class Follower:
    """Prepares the allocation when created, and raises the same errors as `prepare`. Then call `look` periodically."""

    def __init__(self, task: Task, data: Path, items: Sequence[str], waiting: Waiting) -> None:
        self._task, self._items, self._waiting = task, items, waiting
        self._tried = prepare(task, data, items)
        self._problem = ""
        self._began = waiting.clock.wall()
        self._resolves_at = self._began + _RESOLVE_SECONDS if PROMETHEUS.name in task.addresses else math.inf
        if self._tried:
            log.info("%s %s", LOADED, self._tried.name)

    def look(self) -> None:
        """Load what has changed in the variables, and log the outcome."""
        self._catch_up()
        self._resolve_forgotten()
        try:
            found = wanted(self._task, self._items)
        except DeployError as error:
            if str(error) != self._problem:
                log.warning("keeping the present configuration: %s", error)
            self._problem = str(error)
            return
        self._problem = ""
        if found != self._tried:
            self._tried = found
            try:
                self._load(found)
                log.info("%s %s", LOADED, found.name)
            except (DeployError, SettingsError, OSError) as error:
                log.warning("%s %s: %s", NOT_LOADED, found.name, error)

    def _catch_up(self) -> None:
        """Let Prometheus send alerts once it has caught up. The state is in the file, so it survives a task crash."""
        file = self._task.config / "prometheus.yml"
        text = file.read_text(encoding="utf-8") if file.exists() else ""
        if catching_up.sending(text) != text:
            deploy, began = load_settings(self._task.config / "outrider.yaml").deploy, file.stat().st_mtime
            if not catching_up.is_behind(deploy, self._task.addresses, began, self._waiting.clock.wall()):
                write_files([File(file, catching_up.sending(text), Way.REPLACE), new_stamp(self._task)])
                log.info("this copy sends alerts again")

    def _resolve_forgotten(self) -> None:
        """Resolve the warnings from before this start. Try again until that is done."""
        now = self._waiting.clock.wall()
        if now < self._resolves_at:
            return
        self._resolves_at, settings = now + _RESOLVE_SECONDS, load_settings(self._task.config / "outrider.yaml")
        try:
            if pair.resolve_forgotten(settings, self._task.addresses[PROMETHEUS.name], self._began, now):
                self._resolves_at = math.inf
        except (PrometheusFailure, AlertmanagerError) as error:
            log.warning("cannot resolve the warnings from before this start: %s", error)

    def _load(self, found: Wanted) -> None:
        files = files_of(self._task, found, self._task.config.with_name("secrets"))
        old = [replace(each, content=each.path.read_bytes()) for each in files if each.path.exists()]
        began = self._waiting.clock.wall()
        write_files([*files, new_stamp(self._task)])
        deploy = load_settings(self._task.config / "outrider.yaml").deploy
        try:
            self._waiting.until(lambda: self._behind(deploy, began), RELOAD_SECONDS)
        except _Refused:
            write_files([*old, new_stamp(self._task)])
            raise

    def _behind(self, deploy: DeploySettings, began: float) -> str:
        """Return which program has not reloaded after the time *began*. Raises _Refused."""
        for name in sorted({ALERTMANAGER.name, PROMETHEUS.name} & self._task.addresses.keys()):
            url = f"{deploy.scheme(name)}://{self._task.addresses[name]}/metrics"
            try:
                with deploy.login.credentials().session() as session:
                    state = dict(_RELOADED.findall(session.get(url, headers=deploy.login.headers(), timeout=10).text))
            except requests.exceptions.SSLError as error:
                raise _Refused(f"the TLS files under `deploy` do not work for {name}: {error}") from None
            except requests.RequestException as error:
                return f"{name} does not answer: {error}"
            loaded_at = float(state.get("success_timestamp_seconds", 0))
            # Both metrics are 0 while a program starts, and a failed reload may belong to the previous change.
            if loaded_at and state["successful"] == "0" and self._waiting.clock.wall() > began + POLL_SECONDS:
                raise _Refused(f"{name} refused the configuration; its log has the reason")
            if loaded_at < began:
                return f"{name} has not reloaded"
        return ""
