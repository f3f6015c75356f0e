"""The exporter parses the recorded responses of a real Nomad 2.0.5."""

import json
import math
import subprocess
import sys
from pathlib import Path

import pytest

from telemetry.nomad import bodies

GOLDEN = Path(__file__).parents[2] / "golden" / "nomad-2.0.5" / "api"


def recorded(name):
    return json.loads((GOLDEN / f"{name}.json").read_text())


WITHOUT_TERM = recorded("agent-self")
WITHOUT_TERM["stats"]["raft"]["term"] = "seven"


def test_autopilot_counts_healthy_voters():
    """
    A voter that is unhealthy and a healthy server without a vote do not count. The body of the first seconds after an
    election names no server: that says nothing about voters, and not that there are none.
    """
    body = recorded("operator-autopilot-health")
    body["Servers"][0]["Healthy"] = False
    body["Servers"][1]["Voter"] = False

    found = bodies.autopilot(body | {"Healthy": False, "FailureTolerance": 0})
    early = [bodies.autopilot(body | {"Servers": servers}) for servers in (None, [])]

    assert (False, 0, 1, "s2.global") == (found.healthy, found.failure_tolerance, found.voters_healthy, found.leader)
    assert [("", None)] * 2 == [(each.leader, each.voters_healthy) for each in early]


@pytest.mark.parametrize(
    ("change", "state"),
    [
        ({}, "healthy"),
        ({"Voter": False}, "nonvoter"),
        ({"Voter": False, "Healthy": False}, "unhealthy"),
        ({"Healthy": False, "SerfStatus": "failed"}, "failed"),
    ],
)
def test_autopilot_gives_each_server_one_state(change, state):
    """The most specific state wins."""
    body = recorded("operator-autopilot-health")
    body["Servers"][0] |= change

    assert ("s1.global", body["Servers"][0]["ID"], state) in bodies.autopilot(body).members


def test_unknown_statuses_share_one_series():
    """A newer server cannot create an unbounded number of series."""
    found = bodies.statuses([{"Status": f"new-{number}"} for number in range(100)], bodies.JOB_STATUSES)

    assert {"pending": 0, "running": 0, "dead": 0, "other": 100} == found


@pytest.mark.parametrize(
    ("text", "seconds"),
    [
        ("0", 0.0),
        ("never", math.inf),
        ("21.401264ms", 0.021401264),
        ("1m2.5s", 62.5),
        ("1h0m3s", 3603.0),
        ("850µs", 0.00085),
        ("12ns", 1.2e-8),
    ],
)
def test_last_contact_is_parsed_into_seconds(text, seconds):
    """Go's durations, and Raft's words for a leader and for never."""
    assert seconds == pytest.approx(bodies.contact_seconds(text))


@pytest.mark.parametrize(
    ("understand", "body", "place"),
    [
        (bodies.leader_address, {"a": 1}, "Expected `str`"),
        (bodies.own_view, [], "Expected `object`"),
        (bodies.autopilot, {"Healthy": True, "Servers": []}, "FailureTolerance"),
        (lambda body: bodies.node_counts([body]), {"Status": "ready"}, "SchedulingEligibility"),
        (lambda body: bodies.statuses([body], ("a",)), "text", "Expected `object`"),
        (bodies.counted, {"Count": -1}, r"\$\.Count"),
        (bodies.own_view, recorded("agent-self-client"), "not a server"),
        (bodies.own_view, WITHOUT_TERM, r"\$\.stats\.raft\.term"),
        *((bodies.contact_seconds, text, "not a duration") for text in ("soon", "-3s", "5", "1m banana")),
    ],
)
def test_a_malformed_body_raises_an_error_that_names_the_field(understand, body, place):
    """The error names the field, or what was expected. Statistics are strings, and still must be numbers."""
    with pytest.raises(bodies.BodyError, match=place):
        understand(body)


_AT_ONCE = """
import importlib, json, sys, threading
from telemetry.nomad import bodies

sys.setswitchinterval(1e-6)
body = json.load(open(sys.argv[1]))
for _ in range(30):
    importlib.reload(bodies)
    together = threading.Barrier(8)
    threads = [threading.Thread(target=lambda: (together.wait(), bodies.own_view(body))) for _ in range(8)]
    [thread.start() for thread in threads]
    [thread.join() for thread in threads]
"""


def test_threads_can_decode_their_first_bodies_concurrently():
    """Each server has a thread, and all read their first answer at once: the process survives that."""
    finished = subprocess.run([sys.executable, "-c", _AT_ONCE, GOLDEN / "agent-self.json"], check=False)

    assert 0 == finished.returncode


def test_clients_share_their_drivers_only_if_they_report_the_same():
    nodes = [
        {"Status": "ready", "SchedulingEligibility": "eligible", "Drivers": {"docker": {"Detected": True} | health}}
        for health in ({"Healthy": True}, {"Healthy": True}, {"Healthy": False})
    ]

    first, second, broken = bodies.decode_nodes(json.dumps(nodes).encode())

    assert first.Drivers is second.Drivers
    assert [(), (), ("docker",)] == [node.listed.unhealthy for node in (first, second, broken)]
