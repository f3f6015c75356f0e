"""The oldest Nomad that has each command and flag. `python -m tests.alert_rules.nomad_commands` records them."""

import json
import re
import subprocess
from functools import cache
from pathlib import Path

ROOT = Path(__file__).parents[2]
FILE = ROOT / "tests/golden/nomad-commands.json"
"""For each command, the flags that each release adds to `nomad COMMAND -help`."""
RELEASES = ("1.3.14", "1.4.9", "1.5.6", "1.6.3", "1.7.7", "1.9.7", "1.11.3")


@cache
def _recorded():
    return json.loads(FILE.read_text())


def first_release(command, flag=""):
    """Return the first of `RELEASES` that has the command with the flag, or None."""
    added = _recorded().get(command, {})
    return next((release for release, flags in added.items() if not flag or flag in flags.split()), None)


def _helps(program, *words):
    said = subprocess.run([program, *words, "-help"], capture_output=True, text=True, check=False, timeout=60)
    text = said.stdout + said.stderr
    if words:
        yield " ".join(words), set(re.findall(r"(?m)(?:^\s+|, )(-[a-z][a-z-]*)", text))
    listed = text.partition("\nSubcommands:\n")[2] if words else text
    for word in re.findall(r"(?m)^    ([a-z][a-z-]*)  ", listed):
        yield from _helps(program, *words, word)


def main():
    """Fetch each release, and read the help of all its commands."""
    found = {}
    for release in RELEASES:
        program = subprocess.check_output([ROOT / "compose/fetch-nomad", release], text=True).strip()
        for command, flags in _helps(program):
            added = found.setdefault(command, {})
            if (new := flags - set(" ".join(added.values()).split())) or not added:
                added[release] = " ".join(sorted(new))
    lines = (f"{json.dumps(command)}: {json.dumps(found[command])}" for command in sorted(found))
    FILE.write_text("{\n" + ",\n".join(lines) + "\n}\n")


if __name__ == "__main__":
    main()
