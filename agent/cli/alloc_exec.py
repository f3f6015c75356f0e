"""The WebSocket and the terminal of `outrider alloc exec`."""

import asyncio
import base64
import contextlib
import os
import shutil
import signal
import ssl
import sys
import termios
import threading
import tty
from collections.abc import Callable
from typing import Any

import aiohttp
import click

from telemetry.apis.nomad_api import ApiSettings, ApiUnreachable


def run(settings: ApiSettings, path: str, params: dict[str, str], *, terminal: bool) -> int:
    """Connect this process with the command, and return its exit code; raises ApiUnreachable."""
    with contextlib.ExitStack() as stack:
        if terminal and sys.stdin.isatty():
            stack.callback(termios.tcsetattr, 0, termios.TCSADRAIN, termios.tcgetattr(0))
            tty.setraw(0)
        try:
            return asyncio.run(_session(settings, path, params | {"tty": str(terminal).lower()}))
        except (OSError, aiohttp.ClientError) as error:
            raise ApiUnreachable(str(error)) from error


async def _session(settings: ApiSettings, path: str, params: dict[str, str]) -> int:
    loop = asyncio.get_running_loop()
    async with (
        aiohttp.ClientSession(headers=settings.credentials) as session,
        session.ws_connect(
            settings.address.rstrip("/") + path,
            params=params,
            ssl=_tls(settings),
            server_hostname=settings.tls_server_name or None,
        ) as socket,
    ):

        def send(frame: dict[str, Any]) -> Any:
            return asyncio.run_coroutine_threadsafe(socket.send_json(frame), loop)

        def resize() -> None:
            send({"tty_size": dict(zip(("width", "height"), shutil.get_terminal_size(), strict=True))})

        if params["tty"] == "true":
            resize()
            loop.add_signal_handler(signal.SIGWINCH, resize)
        threading.Thread(target=_pass_input, args=(send,), name="stdin", daemon=True).start()
        while (message := await socket.receive()).type in {aiohttp.WSMsgType.TEXT, aiohttp.WSMsgType.BINARY}:
            frame = message.json()
            for name in ("stdout", "stderr"):
                click.echo(base64.b64decode(frame.get(name, {}).get("data", "")), nl=False, err=name == "stderr")
            if frame.get("exited"):
                return int(frame["result"].get("exit_code", 0))
    raise ApiUnreachable(message.extra or "the connection ended before the command")


def _pass_input(send: Callable[[dict[str, Any]], Any]) -> None:
    with contextlib.suppress(Exception):  # the session reports a broken connection
        while data := os.read(0, 1 << 15):
            send({"stdin": {"data": base64.b64encode(data).decode()}}).result()
        send({"stdin": {"close": True}})


def _tls(settings: ApiSettings) -> ssl.SSLContext:
    context = ssl.create_default_context(cafile=settings.ca_cert or None)
    for entry in os.scandir(settings.ca_path) if settings.ca_path else ():
        with contextlib.suppress(OSError):
            context.load_verify_locations(entry.path)
    if settings.client_cert:
        context.load_cert_chain(settings.client_cert, settings.client_key)
    if settings.tls_skip_verify:
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    return context
