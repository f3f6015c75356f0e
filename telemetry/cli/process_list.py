"""Hides secrets that were given as flags from the process list.

Other users can still read them while Python starts, so files and environment variables are safer.
"""

import contextlib
import re
from pathlib import Path

_SECRET = re.compile(
    rb"\0--?(?:(?:(?:[a-z-]+-)?token|encrypt|notify|webhook|slack|pagerduty|ntfy|discord|telegram|dead-mans-switch)[=\0]"
    rb"|config[=\0](?=\s*\{))([^\0]+)"
)
_SECRET_ARGUMENTS = re.compile(rb"\0(?:var\0put|keyring\0(?:install|use|remove))\0(.+)\0", re.DOTALL)
_ARGUMENTS_FIELD = 45
"""Index of the arguments' address in /proc/self/stat, counted after the program name. Source: proc(5)."""


def hide_secrets() -> None:
    """Overwrite the kernel's copy of the arguments; `sys.argv` keeps them. Does nothing outside Linux."""
    with contextlib.suppress(OSError):
        line = Path("/proc/self/cmdline").read_bytes()
        for found in (*_SECRET.finditer(line), *_SECRET_ARGUMENTS.finditer(line)):
            start = int(Path("/proc/self/stat").read_bytes().rpartition(b")")[2].split()[_ARGUMENTS_FIELD])
            with Path("/proc/self/mem").open("r+b", buffering=0) as memory:
                memory.seek(start + found.start(1))
                memory.write(b"*" * len(found[1]))
