"""What checking costs: a server's processor time for a request with a client token, against a server without ACLs.

Both are asked in short turns, so that a change in the machine's speed hits them alike.
"""

import contextlib
import http.client
import json
import tempfile
from pathlib import Path

from tests.agent.acl.matrix import POLICIES, token, written
from tests.bench.figures import figure, progress, sized
from tests.bench.servers import cpu_seconds
from tests.harness.agents import ACL, batch_job, server_agents
from tests.harness.cluster import running

TURN = sized(50, 10)
REQUESTS = {
    "read_job": (400, "GET", "/v1/job/j1", None),
    "list_100_jobs": (60, "GET", "/v1/jobs", None),
    "agent_self": (400, "GET", "/v1/agent/self", None),
    "register": (80, "PUT", "/v1/jobs", json.dumps(batch_job("j1"))),
}
"""Each with its number of turns."""


def _server(stack, config):
    """Return a server with 100 jobs, and the headers to ask it with."""
    [agent] = server_agents(Path(stack.enter_context(tempfile.TemporaryDirectory())), 1, config)
    stack.enter_context(running(agent))
    headers = {}
    if config:
        agent.bootstrap()
        for name in (names := ("everywhere", "agent-read", "node-read")):
            written(agent, f"/v1/acl/policy/{name}", {"Rules": POLICIES[name]})
        headers = {"X-Nomad-Token": token(agent, *names)["SecretID"]}
    for number in range(sized(100, 2)):
        written(agent, "/v1/jobs", batch_job(f"j{number}"))
    return agent, http.client.HTTPConnection("127.0.0.1", agent.ports.http), headers


def main():
    with contextlib.ExitStack() as stack:
        servers = [_server(stack, config) for config in (ACL, "")]
        for name, (full, *request) in REQUESTS.items():
            turns = sized(full, 1)
            progress(f"{name}: sending {turns * TURN} requests to each server")
            before = {agent: cpu_seconds(agent) for agent, *_ in servers}
            for _, connection, headers in servers * turns:
                for _ in range(TURN):
                    connection.request(*request, headers)
                    answer = connection.getresponse()
                    assert answer.read() and answer.status == 200  # noqa: PT018
            checked, plain = (1e6 * (cpu_seconds(agent) - began) / turns / TURN for agent, began in before.items())
            print(figure(f"acl.{name}", checked, "us", plain), flush=True)


if __name__ == "__main__":
    main()
