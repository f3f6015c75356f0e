"""Runs Raft's TLS handshakes in a separate thread, because the cryptography would delay the Raft thread.

One non-blocking thread serves all handshakes, so a silent peer delays no other. The outcome is either a connection to
an authenticated server of this region, or the reason for the failure.
"""

import contextlib
import logging
import selectors
import socket
import ssl
import threading
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass

from agent.consensus.streams import TlsStream
from agent.consensus.waker import Waker
from agent.tls.contexts import Tls, TlsKeeper
from agent.tls.reasons import reason_of
from telemetry.shared.clock import Clock

_IDLE_SECONDS = 60.0

OnOutcome = Callable[[TlsStream | str], None]


@dataclass(slots=True, eq=False)
class Handshake:
    """One handshake. Its socket belongs to the thread until the outcome is delivered."""

    sock: socket.socket
    tls: Tls
    is_server: bool
    deadline: float
    on_outcome: OnOutcome | None  # None once it is abandoned


class Handshakes:
    """The public methods belong to the Raft thread. *wake* is called when `deliver` has something to do."""

    def __init__(self, keeper: TlsKeeper, clock: Clock, logger: logging.Logger, wake: Callable[[], None]) -> None:
        self._keeper, self._now, self._logger, self._wake_caller = keeper, clock.monotonic, logger, wake
        self._begun: deque[Handshake] = deque()
        self._ended: deque[tuple[Handshake, TlsStream | str]] = deque()
        self._thread: threading.Thread | None = None
        self._waker = Waker()
        self._is_closed = False

    def begin(self, plain: socket.socket, on_outcome: OnOutcome, *, is_server: bool, deadline: float) -> Handshake:
        """Begin a handshake with the newest certificates. It fails at *deadline*, on the monotonic clock."""
        handshake = Handshake(plain, self._keeper.current, is_server, deadline, on_outcome)
        self._begun.append(handshake)
        if self._thread is None or not self._thread.is_alive():
            self._thread = threading.Thread(target=self._run, name="raft-tls", daemon=True)
            self._thread.start()
        self._waker.wake()
        return handshake

    def abandon(self, handshake: Handshake) -> None:
        """Ask the thread to close the handshake's connection without reporting an outcome."""
        handshake.on_outcome = None
        self._waker.wake()

    def deliver(self) -> None:
        """Report the handshakes that have ended."""
        while self._ended:
            handshake, outcome = self._ended.popleft()
            if handshake.on_outcome is None or self._is_closed:
                handshake.sock.close()
            else:
                handshake.on_outcome(outcome)

    def close(self) -> None:
        """End the thread and close its sockets; idempotent."""
        self._is_closed = True
        self._waker.wake()
        if self._thread is not None:
            self._thread.join(1.0)
        self.deliver()
        self._waker.close()

    # In the thread. Each handshake that waits is registered with the selector.

    def _run(self) -> None:
        with selectors.DefaultSelector() as selector:
            selector.register(self._waker.readable, selectors.EVENT_READ)
            try:
                while not self._is_closed:
                    self._turn(selector)
            except Exception:  # the next handshake starts another thread
                self._logger.exception("raft: the TLS handshake thread crashed; this is a bug")
            self._begun.extend(_waiting(selector))
            while self._begun:
                self._begun.popleft().sock.close()

    def _turn(self, selector: selectors.BaseSelector) -> None:
        seconds = min([_IDLE_SECONDS, *(each.deadline - self._now() for each in _waiting(selector))])
        events = selector.select(self._waker.before(max(seconds, 0.0)))
        ready = [selector.unregister(key.fileobj).data for key, _ in events if key.data is not None]
        self._waker.after()
        self._waker.drain()
        for handshake in [*ready, *(self._begun.popleft() for _ in range(len(self._begun)))]:
            self._step(handshake, selector)
        for handshake in _waiting(selector):
            if handshake.deadline <= self._now() or handshake.on_outcome is None:
                self._end(selector.unregister(handshake.sock).data, "the handshake did not end in time")

    def _step(self, handshake: Handshake, selector: selectors.BaseSelector) -> None:
        """Continue one handshake as far as it goes without waiting."""
        try:
            secured = handshake.sock = _secured(handshake)
            secured.do_handshake()
            self._end(handshake, handshake.tls.refusal(secured) or TlsStream(secured))
        except ssl.SSLWantReadError:
            selector.register(handshake.sock, selectors.EVENT_READ, handshake)
        except ssl.SSLWantWriteError:
            selector.register(handshake.sock, selectors.EVENT_WRITE, handshake)
        except OSError as error:
            self._end(handshake, reason_of(error))
        except Exception:  # one odd connection must not end all the others
            self._logger.exception("raft: a TLS handshake crashed; this is a bug")
            self._end(handshake, "a bug, see the log")

    def _end(self, handshake: Handshake, outcome: TlsStream | str) -> None:
        if isinstance(outcome, str):
            with contextlib.suppress(OSError):
                handshake.sock.close()
        self._ended.append((handshake, outcome))
        self._wake_caller()


def _waiting(selector: selectors.BaseSelector) -> list[Handshake]:
    return [key.data for key in selector.get_map().values() if key.data is not None]


def _secured(handshake: Handshake) -> ssl.SSLSocket:
    sock, tls = handshake.sock, handshake.tls
    if isinstance(sock, ssl.SSLSocket):
        return sock
    if handshake.is_server:
        return tls.raft_server.wrap_socket(sock, server_side=True, do_handshake_on_connect=False)
    return tls.raft_client.wrap_socket(sock, server_hostname=tls.server_name, do_handshake_on_connect=False)
