"""Hostile files for the suite's commands: `python -m tests.hostile.suite_files`.

Runs the real commands under a memory cap of 1 GB, and prints how long each refusal took. It fails on a traceback, a
repeated secret, a changed file, or a refusal that needs over a second of CPU more than that of a missing file. Full
disks and bind mounts are real, in a mount namespace of its own.
"""

import os
import resource
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import chdir
from pathlib import Path

from compose.settings.yaml_loader import BYTES_MAX, VALUES_MAX

MEMORY_BYTES = 1 << 30
REFUSAL_SECONDS = 1.0
SECRET = "5ec2e700-0000-4000-8000-000000000000"
SETTINGS = """\
cluster: prod
servers: [{name: s1, address: "127.0.0.1:4646"}]
receivers: [{name: ops, webhook: {url: "http://127.0.0.1:9095/"}}]
"""
THEIRS = f"route: {{receiver: mine}}\nreceivers: [{{name: mine, pagerduty_configs: [{{routing_key: {SECRET}}}]}}]\n"


def chain(first, form, links, times):
    """Return anchors of which each has the one before it *times* in *form*."""
    rest = (f"a{each + 1}: &a{each + 1} {form % ', '.join([f'*a{each}'] * times)}\n" for each in range(links))
    return f"a0: &a0 {first}\n" + "".join(rest)


BAD_YAML = {
    "nested aliases": (lambda: chain("[x]", "[%s]", 30, 10), "more than 200,000 values"),
    "nested merge keys": (lambda: chain("{x: 1}", "{<<: [%s]}", 30, 10), "more than 200,000 values"),
    "a long text, repeated": (lambda: chain("x" * 100_000, "[%s]", 1, 10_000), "larger than 4,096 KiB"),
    "a chain of aliases": (lambda: chain("[x]", "[%s]", 2000, 1), "more than 100 levels"),
    "a cycle": (lambda: "a: &a [*a]", "refers to itself"),
    "a cycle of merge keys": (lambda: "a: &a {<<: *a}", "refers to itself"),
    "deep brackets": (lambda: "a: " + "[" * 1_000_000, "more than 100 levels"),
    "deep dashes": (lambda: "- " * 1_000_000, "more than 100 levels"),
    "many values": (lambda: "a: [" + "1," * VALUES_MAX + "]", "more than 200,000 values"),
    "many directives": (lambda: "".join(f"%TAG !{each}! x\n" for each in range(200_000)), "%TAG directives"),
    "too large": (lambda: "#" * (BYTES_MAX + 1), "larger than 4,096 KiB"),
    "a list as a key": (lambda: "? [a]\n: b", "cannot be used as a key"),
    "a control character": (lambda: "a: b\nc: \x1b", "control character"),
    "a password as an alias": (lambda: f"password: *{SECRET}", "an alias has no anchor; if a value begins with"),
}
"""By name: a function that makes the text, and words of its refusal."""

BAD_TOKENS = {
    "two tokens": f"Secret ID = {SECRET}\nSecret ID = {SECRET[::-1]}\n".encode(),
    "a token in a sentence": f"the token is {SECRET}\n".encode("utf-16"),
    "cut JSON": f'{{"SecretID":"{SECRET}'.encode(),
    "binary": SECRET.encode() + bytes(range(256)),
    "10 MB": SECRET.encode() * 300_000,
}


def outrider(*words, environment=None):
    """Run a command; return its exit code, its output, and its seconds on the clock and on the CPU."""
    began, used = time.monotonic(), sum(os.times()[2:4])
    done = subprocess.run(
        [sys.executable, "-c", "from compose.cli import main; main()", *words],
        env={"PATH": os.environ["PATH"], "PYTHONPATH": str(Path(__file__).parents[2]), **(environment or {})},
        preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_AS, (MEMORY_BYTES, MEMORY_BYTES)),
        capture_output=True, text=True, timeout=120, check=False,
    )  # fmt: skip
    return done.returncode, done.stdout + done.stderr, time.monotonic() - began, sum(os.times()[2:4]) - used


def refused(name, words, expected, cpu_max=float("inf"), environment=None) -> Iterator[str]:
    """Run a command that must refuse with the *expected* words, and yield what is wrong with its refusal."""
    code, output, seconds, cpu = outrider(*words, environment=environment)
    print(f"{seconds:5.2f} s, {cpu:4.2f} s of CPU  {words[0]}, {name}: {output.strip().splitlines()[-1:]}"[:200])
    if code not in {1, 2} or expected not in output or "Traceback" in output or SECRET in output:
        yield f"{words[0]}, {name}: exit code {code}: {output[-500:]}"
    if cpu > cpu_max:
        yield f"{words[0]}, {name}: took {cpu:.2f} s of CPU"


def bad_input() -> Iterator[str]:
    """Give each bad YAML and each bad token to the commands that read one."""
    Path("outrider.yaml").write_text(SETTINGS + "scrape: {token_file: token}\n")
    start = outrider("build", "-f", "missing")[3]
    print(f"refusing a missing file takes {start:.2f} s of CPU")
    cpu_max = start + REFUSAL_SECONDS
    for name, (make, words) in BAD_YAML.items():
        Path("bad.yaml").write_text(make())
        yield from refused(name, ["build", "-f", "bad.yaml"], words, cpu_max)
        yield from refused(f"merging {name}", ["build", "--merge-alertmanager", "bad.yaml"], words, cpu_max)
    yield from refused("an endless file", ["check", "-f", "/dev/zero"], "larger than", cpu_max)
    # Without its settings, `serve` ends even if it accepts the token.
    serve = ["serve", "-f", "absent.yaml", "--token-file"]
    for name, data in BAD_TOKENS.items():
        Path("token").write_bytes(data)
        yield from refused(name, [*serve, "token"], "token: ", cpu_max)
    yield from refused("an endless token", [*serve, "/dev/zero"], "larger than", cpu_max)
    yield from refused("a token as the path", [*serve, SECRET], "a token, not a path", cpu_max)
    yield from refused("NOMAD_TOKEN", serve[:-1], "NOMAD_TOKEN: ", cpu_max, {"NOMAD_TOKEN": f"{SECRET}\nmore"})


def contents(folder):
    return {path: path.is_file() and path.read_bytes() for path in Path(folder).rglob("*")}


def mount(*words):
    subprocess.run(["mount", *words], check=True)


def full_disks() -> Iterator[str]:
    """Run commands on a tmpfs with more and more free space, and on single files that are mounted."""
    Path("disk").mkdir()
    mount("-t", "tmpfs", "-o", "size=16m", "tmpfs", "disk")
    Path("outrider.yaml").write_text(SETTINGS)
    Path("theirs.yml").write_text(THEIRS)
    build = ["build", "-o", "disk/out", "--merge-alertmanager", "theirs.yml"]
    outrider(*build)
    # `seen` is what a container sees of a file on the host; `host` is the host's side of a file in a container.
    Path("seen").touch()
    mount("--bind", "disk/out/rules/nomad.yml", "seen")
    Path("disk/host").write_bytes(Path("disk/out/prometheus.yml").read_bytes())
    mount("--bind", "disk/host", "disk/out/prometheus.yml")
    Path("outrider.yaml").write_text(SETTINGS.replace("prod", "production-" + "x" * 50))
    before, disk = contents("disk"), os.statvfs("disk")
    used = (disk.f_blocks - disk.f_bfree) * disk.f_frsize
    # The bisection ends one page short of enough, where the last step that needs space fails.
    short, enough, page = 0, 1024, disk.f_frsize
    mount("-o", f"remount,size={used}", "disk")
    with chdir("disk"):
        for words in (["job", "init"], ["tls", "ca", "create"], ["dashboards", "build", "-f", "../outrider.yaml"]):
            yield from refused("a full disk", words, "No space left on device; no file was changed")
    yield from refused("a full disk", build, "No space left on device; no file was changed")
    while enough - short > 1:
        if contents("disk") != before or Path("seen").read_bytes() != before[Path("disk/out/rules/nomad.yml")]:
            yield f"files changed with {short} free pages"
        free = (short + enough) // 2
        mount("-o", f"remount,size={used + free * page}", "disk")
        if outrider(*build)[0]:
            short = free
            continue
        enough = free
        if not all(b"production-" in Path(name).read_bytes() for name in ("seen", "disk/host")):
            yield "a mounted file has its old content"
        for path in sorted(contents("disk").keys() - before.keys(), reverse=True):
            path.unlink()
        for path, data in before.items():
            if data:
                path.write_bytes(data)
    print(f"build left the old set with up to {short} free pages, and wrote the new one with {enough}")
    if enough == 1024 or contents("disk") != before:
        yield f"build never succeeded, or changed files with {short} free pages"


def main():
    """Return the exit code."""
    if sys.argv[1:] == ["--in-namespace"]:
        wrong = list(full_disks())
    else:
        with tempfile.TemporaryDirectory() as folder, chdir(folder):
            wrong = list(bad_input())
            unshare = ["unshare", "--mount", *(["--map-root-user"] if os.geteuid() else [])]
            again = [*unshare, sys.executable, "-m", "tests.hostile.suite_files", "--in-namespace"]
            environment = os.environ | {"PYTHONPATH": str(Path(__file__).parents[2])}
            sys.stdout.flush()
            if subprocess.run([*unshare, "true"], check=False).returncode:
                print("NOT TESTED: full disks and mounts, because this machine allows no mount namespace")
            elif subprocess.run(again, env=environment, check=False).returncode:
                wrong.append("full disks and mounts")
    for each in wrong:
        print(f"WRONG: {each}")
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())
