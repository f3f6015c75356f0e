"""Threads that use a msgspec type for the first time at once."""

import subprocess
import sys

RACE = """
import sys, threading, msgspec
from telemetry.shared.compiled import compiled
sys.setswitchinterval(1e-6)
for _ in range(150):
    inner = msgspec.defstruct("Inner", [(f"f{n}", "int | None", None) for n in range(30)])
    outer = msgspec.defstruct("Outer", [("a", inner), ("b", "list[int]")])
    start = threading.Barrier(4)
    def use():
        start.wait()
        assert msgspec.json.decode(b'{"a": {"f29": 1}, "b": []}', type=compiled(outer)).a.f29 == 1
    threads = [threading.Thread(target=use) for _ in range(4)]
    [each.start() for each in threads], [each.join() for each in threads]
"""


def test_the_process_survives():
    done = subprocess.run([sys.executable, "-c", RACE], capture_output=True, text=True, check=False)

    assert (0, "") == (done.returncode, done.stderr)
