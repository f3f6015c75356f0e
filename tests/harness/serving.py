"""The command that lets `outrider serve` watch some servers, for tests that only read its series."""

import json

from compose.lab.local.settings import default_agent_command
from tests.harness.ports import free_port


def serve_command(folder, servers, port):
    """Write the settings into *folder*. *servers* maps names to addresses. No Prometheus or Alertmanager answers."""
    nobody = f"127.0.0.1:{free_port()}"
    settings = {
        "cluster": "test",
        "servers": [{"name": name, "address": address} for name, address in servers.items()],
        "serve": {"address": f"127.0.0.1:{port}"},
        "prometheus": nobody,
        "alertmanager": nobody,
    }
    (folder / "serve.yaml").write_text(json.dumps(settings))
    return [*default_agent_command(), "serve", "-f", str(folder / "serve.yaml"), "--state-dir", str(folder / "serve")]
