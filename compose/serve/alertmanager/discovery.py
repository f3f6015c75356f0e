"""Follows the Alertmanagers that Prometheus has discovered. Pages must not depend on Prometheus, so its last list is kept."""

import logging
import threading
from pathlib import Path

import msgspec

from compose.alertmanager_api.addresses import discovered, listed_urls, ruler_urls
from compose.serve.access.logins import in_this_process
from compose.serve.storage.state_folder import KeptFile
from compose.settings.file import Settings
from telemetry.shared.formats import Format
from telemetry.shared.state_files import StateFile
from telemetry.shared.whole_files import NotWritten

log = logging.getLogger("outrider.serve")

FILE_NAME = "alertmanagers.json"
ROUND_SECONDS = 5.0


class _StoredLists(msgspec.Struct):
    by_ruler: dict[str, list[str]] = {}


class AlertmanagerDiscovery:
    """Has the URLs to which `serve` sends. It asks in its own thread, so that a hung Prometheus delays nothing."""

    def __init__(self, folder: Path, settings: Settings) -> None:
        file = StateFile(folder / FILE_NAME, Format.ALERTMANAGERS)
        stored = file.read(msgspec.json.Decoder(_StoredLists).decode)
        self.file = KeptFile(file, Format.ALERTMANAGERS.encoded(stored) if stored else None)
        self._by_ruler = stored.by_ruler if stored else {}
        self._settings = settings
        self._is_failing = False
        self._stopped = threading.Event()

    @property
    def urls(self) -> list[str]:
        """The last list of every ruler, or the listed Alertmanagers until a ruler has named any."""
        found = {url for urls in self._by_ruler.values() for url in urls}
        if found and self._settings.alertmanager_discovery:
            return sorted(found)
        return listed_urls(self._settings)

    def follow(self, settings: Settings) -> None:
        """Use *settings* from now on. Without a list, ask at once: the listed addresses may be outdated."""
        self._settings = settings
        if not self._by_ruler:
            self.ask()

    def start(self) -> None:
        """Ask regularly, until `stop`."""
        threading.Thread(target=self._run, name="alertmanagers", daemon=True).start()

    def stop(self) -> None:
        """Stop after the current round."""
        self._stopped.set()

    def ask(self) -> None:
        """Ask every ruler once, and store what has changed."""
        settings = self._settings
        rulers = ruler_urls(settings)
        if not rulers:
            return
        found = discovered(settings, in_this_process(settings.login, settings))
        if not found and not self._is_failing:
            log.warning("Prometheus lists no Alertmanager or does not answer; sending to=%s", ",".join(self.urls))
        self._is_failing = not found
        by_ruler = {ruler: urls for ruler, urls in self._by_ruler.items() if ruler in rulers} | found
        if not found or by_ruler == self._by_ruler:
            return
        self._by_ruler = by_ruler
        log.info("Prometheus has discovered alertmanagers=%s", ",".join(self.urls))
        try:
            self.file.write(Format.ALERTMANAGERS.encoded(_StoredLists(by_ruler)))
        except NotWritten as error:
            log.warning("the list of Alertmanagers cannot be saved error=%r", str(error))

    def _run(self) -> None:
        while not self._stopped.wait(ROUND_SECONDS):
            try:
                self.ask()
            except Exception:
                # The last list stays. If none of its Alertmanagers answers, Prometheus warns.
                log.exception("task failed task=alertmanagers")
