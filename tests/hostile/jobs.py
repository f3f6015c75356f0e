"""Jobs and job files that multiply work, sent to a real server with 1 GB of memory. Part of `make hostile`.

Each must be refused with the limit's name, on every route that takes it, and the server must take a write afterwards.
"""

import json
import resource
from dataclasses import dataclass, field

import psutil

from tests.harness.agents import batch_job, server_agents
from tests.harness.cluster import running

MEMORY_BYTES = 1 << 30
SECONDS_MAX = 1.0
"""Of the server's processor time for one refusal; other load on the machine does not count."""

TASK = {"Name": "t", "Driver": "raw_exec", "Config": {"command": "/bin/true"}}
RULE = {"LTarget": "${attr.kernel.name}", "RTarget": "linux", "Operand": "="}


def job(groups=1, task=None, group=None, **fields):
    """Return a job as it is posted, with further fields of its tasks, its groups and itself."""
    tasks = [TASK | (task or {})]
    return {
        "ID": "j",
        "TaskGroups": [{"Name": f"g{n}", "Tasks": tasks} | (group or {}) for n in range(groups)],
    } | fields


def _ports(count, label="p"):
    return {"Networks": [{"DynamicPorts": [{"Label": f"{label}{n}"} for n in range(count)]}]}


def _periodic(*specs):
    return job(Type="batch", Periodic={"Specs": list(specs)})


JOBS = {
    "count": ("job_max_count: 1000000000 > 50000", lambda: job(group={"Count": 10**9})),
    "counts together": ("job_max_count: 60000 > 50000", lambda: job(3, group={"Count": 20_000})),
    "canaries": ("canaries were more", lambda: job(group={"Update": {"Canary": 10**9}})),
    "shared canaries": ("canaries were more", lambda: job(3, Update={"Canary": 20_000})),
    "groups": ("100000 groups", lambda: job(TaskGroups=[{}] * 100_000)),
    "empty objects": ("400000 values", lambda: job(TaskGroups=[{}] * 1_300_000)),
    "tasks": ("100000 tasks", lambda: job(group={"Tasks": [{}] * 100_000})),
    "tasks of a group": ("129 > 128", lambda: job(group={"Tasks": [TASK | {"Name": f"t{n}"} for n in range(129)]})),
    "services": ("blocks", lambda: job(group={"Services": [{}] * 100_000})),
    "checks": ("400000 values", lambda: job(group={"Services": [{"Checks": [{}] * 19_000}]})),
    "copies in checks": ("TaskName", lambda: job(group={"Services": [{"TaskName": "x" * 10**6, "Checks": [{}] * 9_000}]})),
    "name in a name": ("Name of a service", lambda: job(Name="x" * 10**6, group={"Services": [{"Name": "${JOB}" * 80}]})),
    "shared keys": ("at most 32 keys", lambda: job(1_000, Update={f"k{n}": 1 for n in range(50_000)})),
    "shared text": ("characters", lambda: job(1_000, Update={"Note": "x" * 10**6})),
    "ports": ("placement rules", lambda: job(group=_ports(1_001))),
    "constraints": ("placement rules", lambda: job(Constraints=[RULE] * 1_001)),
    "constraints of each group": ("rules of all groups", lambda: job(100, Constraints=[RULE] * 201)),
    "long constraint": ("placement rules", lambda: job(Constraints=[RULE | {"RTarget": "a," * 150_000}])),
    "affinities": ("placement rules", lambda: job(task={"Affinities": [RULE] * 1_001})),
    "datacenters": ("placement rules", lambda: job(Datacenters=["a*"] * 1_001)),
    "spreads": ("spreads of", lambda: job(Spreads=[{"Attribute": "${node.datacenter}"}] * 17)),
    "spread targets": ("placement rules", lambda: job(Spreads=[{"Attribute": "a", "SpreadTarget": [{}] * 15_000}])),
    "long id": ("job's id or name", lambda: job(ID="j" * 100_000)),
    "long task name": ("a task's name", lambda: job(task={"Name": "t" * 100_000})),
    "large allocation": ("bytes in each allocation", lambda: job(group=_ports(1, "p" * 150_000))),
    "large allocations": ("bytes in all allocations", lambda: job(group={"Count": 50_000} | _ports(200))),
    "large group": ("bytes in group", lambda: job(task={"Env": {"A": "x" * 600_000}})),
    "memory_max": ("memory_max", lambda: job(task={"Resources": {"MemoryMaxMB": 2**64 - 1}})),
    "cores": ("cores", lambda: job(task={"Resources": {"Cores": 10**9}})),
    "crons": ("cron expressions", lambda: _periodic(*["0 0 30 2 *"] * 30_000)),
    "long cron": ("in a cron expression", lambda: _periodic("*," * 200_000 + "* * * * *")),
}  # fmt: skip
"""By name: words of the refusal, and what makes the job."""

_VALUES = """locals {
  n    = range(1000)
  kb   = join("", [for i in local.n : "a "])
  mb   = join("", [for i in range(500) : local.kb])
  many = flatten([for i in range(90) : local.n])
  map  = {for i in range(1000) : "key-number-${i}" => i}
}
"""


def _file(body):
    return f'{_VALUES}job "j" {{\n{body}\n}}\n'


def _value(expression):
    return _file(f"meta {{\n a = length({expression})\n}}")


def _repeated(expression):
    return _value(f"[for i in local.n : [for j in local.n : can({expression})]]")


def _dynamic(name, body):
    return f'dynamic "{name}" {{\n for_each = local.n\n content {{\n{body}\n}}\n}}'


def _doubled(times):
    return (
        "".join(f"locals {{\n d{n + 1} = [local.d{n}, local.d{n}]\n}}\n" for n in range(times))
        + "locals {\n d0 = 1\n}\n"
    )


_TOKENS, _STEPS, _PARTS = "200000 tokens", "200000 steps", "1000000 parts"
_LOOP = "[for i in range(100) : range(900)]"

FILES = {
    "tokens": (_TOKENS, lambda: "a = [" + "1," * 1_900_000 + "]"),
    "empty lines": (_TOKENS, lambda: "\n" * 1_900_000),
    "comments": (_TOKENS, lambda: "/**/" * 900_000),
    "escapes": (_TOKENS, lambda: 'a = "' + "\\t" * 1_200_000 + '"'),
    "dollars": (_TOKENS, lambda: "a = <<E\n" + "$ " * 1_900_000 + "\nE\n"),
    "heredocs": (_TOKENS, lambda: "".join(f"a = <<E{n}\nE{n}\n" for n in range(150_000))),
    "indented lines": (_TOKENS, lambda: "a = <<-E\n" + " \n" * 1_200_000 + "E\n"),
    "loops": (_STEPS, lambda: _value("[for i in local.n : [for j in local.n : j]]")),
    "loops in a long file": (_STEPS, lambda: "locals {\n long = [" + "1," * 99_000 + "]\n}\n" + FILES["loops"][1]()),
    "dynamic blocks": (_STEPS, lambda: _file(_dynamic("spread", 'dynamic "target" {\n for_each = local.n\n labels = ["t${target.key}"]\n content {}\n}'))),
    "empty dynamic blocks": (_STEPS, lambda: _file('task "t" {\n config {\n' + _dynamic("a", _dynamic("b", _dynamic("c", ""))) + "\n}\n}")),
    "one text many times": (_PARTS, lambda: _file("datacenters = [for i in local.n : local.mb]")),
    "interpolations": (_PARTS, lambda: _value('"' + "${local.mb}" * 10_000 + '"')),
    "keys": (_PARTS, lambda: _repeated("{(local.mb) = 1}")),
    "doubling": ("parts", lambda: _doubled(35) + _value("local.d35")),
    "comparisons": (_PARTS, lambda: _repeated("local.many == local.many")),
    "splats": (_PARTS, lambda: _repeated("local.many[*]")),
    "join": ("too long", lambda: _value("join(local.mb, local.many)")),
    "jsonencode": (_PARTS, lambda: _value("jsonencode([for i in local.n : local.mb])")),
    "concat": (_PARTS, lambda: _value("concat([for i in local.n : local.many]...)")),
    "distinct": (_PARTS, lambda: _repeated("distinct(local.many)")),
    "format": (_PARTS, lambda: _repeated('format(replace(local.mb, "a ", "%%"))')),
    "wide format": (_PARTS, lambda: _value('format(join("", [for i in local.many : "%999d"]), local.many...)')),
    "split": (_PARTS, lambda: _repeated('split("", local.mb)')),
    "sha512": (_PARTS, lambda: _repeated("sha512(local.mb)")),
    "title": (_PARTS, lambda: _repeated("title(local.mb)")),
    "trim": (_PARTS, lambda: _repeated('trim(local.mb, "${replace(local.mb, "a ", "b")}a ")')),
    "hints": (_STEPS, lambda: _repeated('local.map["key-number-x"]')),
    "long hint": ("found no key", lambda: _value('{(local.mb) = 1}["${local.mb}b"]')),
    "variables": (_PARTS, lambda: "".join(f'variable "v{n}" {{\n default = {_LOOP}\n}}\n' for n in range(500)) + _file("")),
    "shared vault": (_PARTS, lambda: _file("vault {\n role = local.mb\n}\n" + "".join(f'task "t{n}" {{}}\n' for n in range(5_000)))),
}  # fmt: skip
"""The same for job files."""


@dataclass
class Report:
    """The server's processor time for each input, its most resident memory, and what went wrong."""

    seconds: dict[str, float] = field(default_factory=dict)
    resident_bytes: int = 0
    wrong: list[str] = field(default_factory=list)


def _requests():
    for name, (words, make) in JOBS.items():
        posted = make()
        body = json.dumps({"Job": posted, "Diff": True}, separators=(",", ":"))
        # A path has at most 8 kB.
        plan = [f"/v1/job/{posted['ID']}/plan"] * (len(posted["ID"]) < 8_000)
        yield from ((f"{name} to {path}", words, path, body) for path in ("/v1/jobs", "/v1/validate/job", *plan))
    for name, (words, make) in FILES.items():
        yield f"{name} to /v1/jobs/parse", words, "/v1/jobs/parse", json.dumps({"JobHCL": make(), "Canonicalize": True})


def attack(folder):
    """Send all jobs and files to one server, and return what came of it."""
    report = Report()
    with running(*server_agents(folder, 1)) as (agent,):
        resource.prlimit(agent.process.pid, resource.RLIMIT_DATA, (MEMORY_BYTES, MEMORY_BYTES))
        process = psutil.Process(agent.process.pid)
        for name, words, path, body in _requests():
            before = sum(process.cpu_times()[:2])
            answer = agent.ask("", "PUT", path, data=body)
            report.seconds[name] = sum(process.cpu_times()[:2]) - before
            report.resident_bytes = max(report.resident_bytes, process.memory_info().rss)
            problem = answer.json().get("Error", "") if answer.ok else answer.text
            if words not in problem:
                report.wrong.append(f"{name}: {answer.status_code} without {words!r}: {answer.text[:200]}")
        if not agent.put("/v1/jobs", batch_job("after")).ok:
            report.wrong.append("the server takes no write")
        if "Traceback" in agent.text() + agent.errors():
            report.wrong.append(f"a traceback: {(agent.text() + agent.errors())[-1500:]}")
    report.wrong += [f"{name} took {took:.1f} s" for name, took in report.seconds.items() if took > SECONDS_MAX]
    return report
