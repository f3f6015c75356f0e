"""Lets the service `jobs` of compose.yaml wait until the servers know the clients' present addresses.

A new container can get another address. A task that is placed before its client has reported that cannot listen.
"""

import socket
import sys
import threading
from collections.abc import Callable, Iterable

from telemetry.apis.nomad_api import ApiFailure, ApiSettings, NomadApi

_SERVER = "http://server-1:4646"
_CLIENTS = ("client-1", "client-2")
_ATTEMPTS = 30
_ASK_SECONDS = 2.0
_PAUSE_SECONDS = 1.0


def are_registered(server: str, clients: Iterable[str], resolve: Callable[[str], str] = socket.gethostbyname) -> bool:
    """Return whether *server* has each of *clients* with the address of that host name."""
    try:
        with NomadApi(ApiSettings(address=server, timeout_seconds=_ASK_SECONDS)) as api:
            nodes = [api.get(f"/v1/node/{node['ID']}").value for node in api.get("/v1/nodes").value]
        known = {(node["Name"], node["Attributes"].get("unique.network.ip-address")) for node in nodes}
        return known >= {(name, resolve(name)) for name in clients}
    except ApiFailure, OSError:  # There is no leader yet, or a container has not started.
        return False


def main() -> None:
    """Wait for the clients, but not for ever: the reader may have stopped one."""
    for _ in range(_ATTEMPTS):
        if are_registered(_SERVER, _CLIENTS):
            return
        threading.Event().wait(_PAUSE_SECONDS)
    sys.stdout.write(
        "A client has not registered its address. The jobs start anyway, and their tasks may fail on it.\n"
    )


if __name__ == "__main__":
    main()
