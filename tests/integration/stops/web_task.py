"""The task of every job: a web server. Its arguments are the job's folder, the client's name and a behaviour.

It writes its address into the job's folder. A file there, such as `sick-on-nomad-1`, breaks it.
"""

import os
import socket
import sys
import time
from contextlib import suppress
from pathlib import Path

folder = Path(sys.argv[1])
client, behaviour = sys.argv[2:]
allocation = os.environ["NOMAD_ALLOC_ID"]
stored = Path(os.environ["NOMAD_ALLOC_DIR"], "data/orders")


def is_told(fault):
    return behaviour == fault or (folder / f"{fault}-on-{client}").exists()


def respond(request):
    if is_told("sick"):
        return "HTTP/1.0 500 Sick\r\n\r\n"
    if request.startswith(b"PUT"):
        stored.write_text("orders")
    content = stored.read_text() if stored.exists() else ""
    return f"HTTP/1.0 200 OK\r\nAllocation: {allocation}\r\n\r\n{content}"


if behaviour == "hanging":
    time.sleep(3600)
listener = socket.create_server(("", int(os.environ["NOMAD_PORT_http"])))  # noqa: SIM112 - Nomad's name
listener.settimeout(0.5)
(folder / f"copy {allocation} {client} {os.environ['NOMAD_ADDR_http']}").touch()  # noqa: SIM112
while not is_told("crashed"):
    with suppress(OSError), listener.accept()[0] as connection:
        connection.settimeout(1)
        connection.sendall(respond(connection.recv(4096)).encode())
sys.exit(1)
