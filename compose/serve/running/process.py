"""The process around `serve`, `discovery` and `receiver`: its log, token, port and signals."""

import ctypes
import errno
import gc
import logging
import os
import queue
import signal
import threading
from collections.abc import Callable, Collection
from pathlib import Path
from typing import Any

import click

from compose.settings.yaml_reader import SettingsError
from telemetry.apis.nomad_api import ApiSettings, from_options
from telemetry.apis.tokens import token_or_remedy
from telemetry.shared.address import split_address
from telemetry.shared.http_server import HttpServer
from telemetry.shared.region_log import RegionFormatter

GC_OBJECTS = 50_000
"""The number of new objects that triggers a garbage collection.

With Python's default of 700, each scrape or read of a large cluster's checks causes dozens of collections, and often a
full collection.
"""
_M_ARENA_MAX, _M_MMAP_THRESHOLD = -8, -3
"""Parameters of glibc's `mallopt`."""
_MAPPED_BYTES = 256 * 1024
_PLACES = ("NOMAD_ADDR", "NOMAD_REGION", "NOMAD_NAMESPACE")
"""Ignored: outrider.yaml has the addresses, and these would send every request to one agent."""


log = logging.getLogger("outrider.serve")
with_log_level = click.option(
    "--log-level", type=click.Choice(["DEBUG", "INFO", "WARNING", "ERROR"]), default="INFO", show_default=True
)


def start_log(level: str) -> None:
    """Log messages of *level* and above to stderr."""
    handler = logging.StreamHandler()
    handler.setFormatter(RegionFormatter("%(asctime)s [%(levelname)s] %(name)s: %(message)s"))
    logging.basicConfig(level=level, handlers=[handler])


def _share_heaps() -> None:
    """Make the threads share two heaps. With glibc's default, each keeps the megabytes of its largest scrape or list."""
    libc = ctypes.CDLL(None)
    if hasattr(libc, "mallopt"):
        libc.mallopt(_M_ARENA_MAX, 2)
        # By default, this limit grows with the largest block. Scrapes then land in the heap, which never shrinks.
        libc.mallopt(_M_MMAP_THRESHOLD, _MAPPED_BYTES)


def given_api(token_file: Path | None, credentials: dict[str, Any], ignored: Collection[str] = _PLACES) -> ApiSettings:
    """Return token and TLS. Options override the environment. Raises ClickException."""
    if token_file is not None and credentials["token"]:
        raise click.UsageError("-token and -token-file cannot be combined; give one of them")
    environment = {name: text for name, text in os.environ.items() if name not in ignored}
    try:
        saved = {"token": token_or_remedy(token_file, "give the token file with -token-file")} if token_file else {}
        api = from_options(credentials | saved, environment)
    except ValueError as error:
        raise click.ClickException(str(error)) from None
    for path in (api.ca_cert, api.client_cert, api.client_key):
        if path and not Path(path).is_file():
            raise click.ClickException(f"the TLS file {path} was not found; correct the path")
    if api.ca_path and not Path(api.ca_path).is_dir():
        raise click.ClickException(
            f"the directory {api.ca_path} was not found; give the directory of CA certificates with -ca-path"
        )
    return api


def listening[T](listen: str, make: Callable[[tuple[str, int]], T], flag: str = "--listen") -> T:
    """Return the server that *make* opens at *listen*, the value of *flag*. Raises ClickException."""
    try:
        address = split_address(listen)
    except ValueError:
        raise click.UsageError(f"{flag} {listen!r}: write HOST:PORT, such as 127.0.0.1:4650") from None
    try:
        return make(address)
    except OSError as error:
        question = ". Or is `outrider serve` already running?" if error.errno == errno.EADDRINUSE else ""
        raise click.ClickException(
            f"cannot listen on {listen}: {error.strerror}; choose another address with {flag}{question}"
        ) from None


class ServiceProcess:
    """Handles SIGINT and SIGTERM, and SIGHUP if *reload* is given. *reload* returns a summary for the log.

    It also reloads whenever *is_due* returns true.
    """

    def __init__(self, reload: Callable[[], str] | None = None, is_due: Callable[[], bool] = bool) -> None:
        self.refusal = ""
        """Why the last reload was refused, or ""."""
        self._is_due = is_due
        self._reload = reload
        # A handler only queues its signal, because the interrupted thread may hold a lock.
        self._signals: queue.SimpleQueue[int] = queue.SimpleQueue()
        for number in (signal.SIGTERM, signal.SIGINT, *([signal.SIGHUP] if reload else [])):
            signal.signal(number, lambda received, _: self._signals.put(received))
        gc.set_threshold(GC_OBJECTS)
        _share_heaps()

    def repeat(self, work: Callable[[], object], seconds: float) -> None:
        """Call *work* immediately and then every *seconds*, until a signal stops the process."""
        while True:
            work()
            try:
                if self._signals.get(timeout=seconds) != signal.SIGHUP or self._reload is None:
                    return
                log.info("reloaded %s", self._reload())
                self.refusal = ""
            except queue.Empty:
                if self._is_due():
                    self._signals.put(signal.SIGHUP)
            except (click.ClickException, SettingsError) as error:
                log.warning("not reloaded, nothing changed error=%r", str(error))
                self.refusal = str(error)

    def serve(self, server: HttpServer, work: Callable[[], object] = lambda: None, seconds: float = 5.0) -> None:
        """Answer requests, and `repeat` the *work*."""
        threading.Thread(target=server.serve_forever, args=(0.1,), name="http", daemon=True).start()
        try:
            self.repeat(work, seconds)
        finally:
            # Stop serving even after an error: a stale answer would look healthy.
            server.shutdown()
            server.server_close()
        log.info("ended")
