"""The renderer process: reads length-prefixed orders from stdin and writes length-prefixed results to stdout.

Each order runs in a new child process, whose CPU time and memory the kernel limits. So the limits hold inside every
function, and nothing that a template does can hold the agent's interpreter lock.
"""

import contextlib
import mmap
import os
import resource
import signal
import struct
import sys
from typing import NoReturn

import msgspec

from agent.client.template.functions import FUNCTIONS
from agent.client.template.orders import Order, Result, carry_out, message

LENGTH = struct.Struct("!Q")
_ANSWERED, _OUT_OF_MEMORY, _CRASHED = 0, 3, 4


def main() -> None:
    """Answer orders until stdin is closed."""
    # Load RE2 and YAML once for all children.
    FUNCTIONS["regexMatch"]("", "")
    FUNCTIONS["toYAML"]("")
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)  # Exit quietly if the agent is gone.
    decoder = msgspec.msgpack.Decoder(Order)
    while head := sys.stdin.buffer.read(LENGTH.size):
        _answer(decoder.decode(sys.stdin.buffer.read(LENGTH.unpack(head)[0])))


def _answer(order: Order) -> None:
    reading, writing = os.pipe()
    with mmap.mmap(-1, LENGTH.size) as progress, os.fdopen(reading, "rb") as pipe:
        if (pid := os.fork()) == 0:
            os.close(reading)
            _work(order, progress, writing)
        os.close(writing)
        data = pipe.read()
        code = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
        if code != _ANSWERED:
            name = order.templates[LENGTH.unpack(progress)[0]].dest_path
            data = msgspec.msgpack.encode(Result(error=message(f"{name}: {_reason(order, code, data)}")))
    sys.stdout.buffer.writelines((LENGTH.pack(len(data)), data))
    sys.stdout.buffer.flush()


def _work(order: Order, progress: mmap.mmap, writing: int) -> NoReturn:
    """Run in the child. *progress* is shared with the parent, which names the template if the kernel kills the child."""
    code = _CRASHED
    try:
        # A core file would hold the task's secrets.
        resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
        with contextlib.suppress(ValueError):  # The agent's own limit is lower, and is inherited.
            resource.setrlimit(resource.RLIMIT_AS, (order.limits.max_render_memory,) * 2)
        # CPU time, so that a busy host does not fail a template. The signal's default action ends the process.
        signal.signal(signal.SIGPROF, signal.SIG_DFL)
        signal.setitimer(signal.ITIMER_PROF, order.limits.max_render_time_seconds)
        data = msgspec.msgpack.encode(carry_out(order, lambda number: LENGTH.pack_into(progress, 0, number)))
        with os.fdopen(writing, "wb") as pipe:
            pipe.write(data)
        code = _ANSWERED
    except MemoryError:
        code = _OUT_OF_MEMORY
    except Exception as error:  # noqa: BLE001 - the root of a process; the message may quote a secret
        os.write(writing, type(error).__name__.encode())
    finally:
        os._exit(code)


def _reason(order: Order, code: int, data: bytes) -> str:
    limits = order.limits
    if code == -signal.SIGPROF:
        return (
            f"the task's templates need more than {limits.max_render_time_seconds:g} s of CPU time; "
            "simplify them, or raise client.template.max_render_time"
        )
    if code == _OUT_OF_MEMORY:
        return (
            f"the task's templates need more than {limits.max_render_memory >> 20} MiB of memory; "
            "simplify them, or raise client.template.max_render_memory"
        )
    cause = data[:50].decode(errors="replace") if code == _CRASHED else f"exit code {code}"
    return f"the process that renders templates has crashed ({cause})"


if __name__ == "__main__":
    main()
