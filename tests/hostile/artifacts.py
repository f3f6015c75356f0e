"""A real client under the worst artifacts: `make hostile`.

Each artifact that exceeds a limit must be refused with the name of that limit, under a memory cap of 1 GB. Then all run
at once, four times each, with others that stay just within the limits or never end. Meanwhile the client must answer
/v1/agent/health within 200 ms, miss no heartbeat, and start another job. No credential may be in an event, a log or the
debug bundle, and nothing may be left behind.

    python -m tests.hostile.artifacts
"""

import bz2
import contextlib
import gzip
import os
import subprocess
import sys
import tarfile
import tempfile
import threading
import time
from datetime import timedelta
from pathlib import Path

import psutil
import requests

from agent.shared.mounts import remove_tree
from compose.lab.local.settings import default_agent_command
from tests.harness.agents import ADVERTISE, Agent, Ports, batch_job, server_agents
from tests.harness.cluster import running
from tests.harness.waiting import wait_until
from tests.hostile import archives
from tests.hostile.archives import tar_of

HEALTH_SECONDS_MAX = 0.2
REFUSAL_SECONDS_MAX = 1.0
"""Of CPU time, because the machine may be shared."""
GROWTH_BYTES_MAX = 64 << 20
COPIES = 4
SECRET = "swordfish"

_CLIENT = """
client {{
  enabled           = true
  servers           = ["127.0.0.1:{rpc}"]
  cpu_total_compute = 100000
  memory_total_mb   = 100000
  network_interface = "lo"
  options {{ "driver.denylist" = "exec,docker" }}
  artifact {{
    http_read_timeout        = "60s"
    git_timeout              = "60s"
    http_max_size            = "30MB"
    decompression_size_limit = "30MB"
  }}
}}
plugin "raw_exec" {{ config {{ enabled = true }} }}
telemetry {{ prometheus_metrics = true }}
"""


def make_sources(folder, url):
    """Write the files. Return the sources past a limit with a word of their refusal, and those that only take time."""
    size, count = "decompression_size_limit", "decompression_file_count_limit"
    links = [("0", bytes(archives.MB)), *((str(each + 1), str(each), tarfile.LNKTYPE) for each in range(100))]
    files = {
        "zeros.gz": (archives.zeros(10_000), size),
        "zeros.bz2": (archives.zeros(100_000, bz2.compress), size),
        "entry.tbz2": (archives.huge_entry(100_000), size),
        "links.tar": (tar_of(*links), size),
        "header.tbz2": (archives.huge_entry(4_000, tarfile.XHDTYPE), "memory_limit"),
        "index.zip": (archives.zip_index(500_000), count),
        "many.tgz": (gzip.compress(tar_of(("a", b""))[:512] * 1_000) * 1_000, count),
        "deep.tar": (tar_of(*((f"{each}/{'a/' * 1_500}x", b"") for each in range(100))), count),
        "out.tar": (tar_of(("link", "../../.."), ("link/x", b"x")), "escapes"),
    }
    for name, (data, _) in files.items():
        (folder / name).write_bytes(data)
    archives.repository(folder / "bomb", levels=9)
    (folder / "full.tgz").write_bytes(gzip.compress(tar_of(*((str(each), b"") for each in range(4_096)))))
    (folder / "empty.gz").write_bytes(gzip.compress(b"") * 1_000_000)
    url = url.replace("//", f"//me:{SECRET}@")
    refused = {f"{url}/{name}?token={SECRET}": word for name, (_, word) in files.items()} | {
        f"git::{url}/bomb": count,
        f"{url}/endless": "http_max_size",
        f"{url}/loop/?token={SECRET}": "redirects too often",
        f"{url}/to/file://{folder}/out.tar": "not an http(s) URL",
        f"file://{folder}/out.tar": "local_dirs",
        f"git::file://{folder}/bomb": "local_dirs",
    }
    return refused, [f"{url}/{name}" for name in ("full.tgz", "empty.gz", "crumbs", "silent")]


def run(server, name, source, count=1):
    """Register a batch job with one artifact, which is tried once."""
    body = batch_job(name, count)
    body["Job"]["Type"] = "batch"
    [group] = body["Job"]["TaskGroups"]
    group |= {"RestartPolicy": {"Attempts": 0, "Mode": "fail"}, "ReschedulePolicy": {"Attempts": 0, "Unlimited": False}}
    group |= {"EphemeralDisk": {"SizeMB": 10}}
    group["Tasks"][0] |= {"Artifacts": [{"GetterSource": source}], "LogConfig": {"MaxFiles": 1, "MaxFileSizeMB": 1}}
    server.put("/v1/jobs", body).raise_for_status()


def ended(server, name, count=1):
    """Wait for the end of a job, and return the messages of its first task."""

    def allocs():
        found = server.get(f"/v1/job/{name}/allocations").json()
        return sum(each["ClientStatus"] in {"complete", "failed", "lost"} for each in found) >= count and found

    states = wait_until(allocs, 600, name)[1][0]["TaskStates"] or {}
    return [event["DisplayMessage"] for state in states.values() for event in state["Events"] or ()]


@contextlib.contextmanager
def watched(client):
    """Yield lists that get the seconds of each answer to /v1/agent/health, and the client's CPU time meanwhile."""
    seconds, busy, done, process = [], [], threading.Event(), psutil.Process(client.process.pid)

    def ask():
        while not done.wait(0.02):
            before = sum(process.cpu_times()[:2])
            try:
                answer = requests.get(client.url("/v1/agent/health"), timeout=30)
                seconds.append((answer.elapsed if answer.ok else timedelta.max).total_seconds())
            except requests.RequestException:
                seconds.append(float("inf"))
            busy.append(sum(process.cpu_times()[:2]) - before)

    thread = threading.Thread(target=ask)
    thread.start()
    try:
        yield seconds, busy
    finally:
        done.set()
        thread.join()


def one_by_one(server, client, refused):
    """Yield what is wrong with the refusals."""
    process = psutil.Process(client.process.pid)
    for number, (source, word) in enumerate(refused.items()):
        before = sum(process.cpu_times()[2:4])
        run(server, f"one-{number}", source)
        reason = next((each for each in ended(server, f"one-{number}") if "failed to download" in each), "accepted")
        seconds = sum(process.cpu_times()[2:4]) - before
        print(
            f"{seconds:5.2f} s  {source.partition('?')[0].rstrip('/').rpartition('/')[2]:12} {reason.partition(': ')[2]}"
        )
        if word not in reason or seconds > REFUSAL_SECONDS_MAX:
            yield f"expected {word} within {REFUSAL_SECONDS_MAX} s, got after {seconds:.2f} s: {reason}"


def all_at_once(server, client, sources, harmless):
    """Yield what is wrong while all sources are fetched together."""
    process = psutil.Process(client.process.pid)
    before, began = process.memory_info().rss, time.monotonic()
    with watched(client) as (seconds, busy), watched(server) as (control, _):
        for number, source in enumerate(sources):
            run(server, f"all-{number}", source, COPIES)
        run(server, "harmless", harmless)
        for number in range(len(sources)):
            ended(server, f"all-{number}", COPIES)
        if "Exit Code: 0" not in (events := ended(server, "harmless")):
            yield f"a harmless job did not run: {events}"
    growth, stats = process.memory_info().rss - before, client.get("/v1/agent/self").json()["stats"]["client"]
    print(
        f"{COPIES * len(sources)} artifacts in {time.monotonic() - began:.0f} s: {len(seconds)} health checks, the slowest "
        f"{max(seconds) * 1000:.0f} ms; at most {max(busy) * 1000:.0f} ms of work during one; "
        f"client {growth / 1e6:+.0f} MB; load of the machine {os.getloadavg()[0]:.0f}; "
        f"the server, which fetches nothing, took up to {max(control) * 1000:.0f} ms"
    )
    if max(seconds) > HEALTH_SECONDS_MAX or growth > GROWTH_BYTES_MAX:
        yield "the client was slow, or grew"
    if "heartbeat missed" in str(server.get(f"/v1/node/{stats['node_id']}").json()["Events"]):
        yield "the client missed a heartbeat"
    if process.children() or list(client.folder.glob("data-c/alloc/.artifact-*")):
        yield "a download left a process or its files behind"


def leaks(server, client):
    """Yield the places that show the credential."""
    command = [*default_agent_command(), "operator", "debug", "-duration", "1s", "-output", str(client.folder)]
    subprocess.run(command, env={**os.environ, "NOMAD_ADDR": client.url("")}, check=True, capture_output=True)
    [bundle] = client.folder.glob("outrider-debug-*")
    texts = {
        "events": server.get("/v1/allocations").text,
        "logs": "".join(each.text() + each.errors() for each in (server, client)),
        "the debug bundle": gzip.decompress(bundle.read_bytes()).decode(),
    }
    yield from (
        f"a credential or a traceback is in {name}"
        for name, text in texts.items()
        if SECRET in text or "Traceback" in text
    )


def main():
    """Run all artifacts; the exit code says whether the client held."""
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        stack.callback(remove_tree, folder / "data-c")
        (folder / "served").mkdir()
        (folder / "served/note").write_text("text")
        url = stack.enter_context(archives.serving(folder / "served")).url
        refused, slow = make_sources(folder / "served", url)
        [server], ports = server_agents(folder, 1), Ports.free()
        config = f'bind_addr = "127.0.0.1"\ndata_dir = "{folder}/data-c"\n{ports}{ADVERTISE}'
        client = Agent(folder, "c", config + _CLIENT.format(rpc=server.ports.rpc), ports)
        client.command = lambda: ["prlimit", f"--data={10**9}", *default_agent_command()]
        stack.enter_context(running(server, client))
        wait_until(lambda: [each["Status"] for each in server.get("/v1/nodes").json()] == ["ready"], 60, "the node")
        wrong = [*one_by_one(server, client, refused), *all_at_once(server, client, [*refused, *slow], f"{url}/note")]
        wrong += leaks(server, client)
        if str(folder) in Path("/proc/self/mountinfo").read_text():
            wrong.append("an allocation that has ended still has a mount")
    for each in wrong:
        print(f"wrong: {each}")
    return int(bool(wrong))


if __name__ == "__main__":
    sys.exit(main())
