"""Forks the log writers of a driver's tasks, because a fork costs a tenth of a new interpreter.

Standard input is a socket. Each message has the arguments of `keep`, with the descriptors of the control pipe, stdout
and stderr. The starter ends when the agent closes the socket; its writers go on.
"""

import gc
import os
import select
import signal
import socket
from importlib import import_module

_MESSAGE_BYTES_MAX = 1 << 14
_RETRY_SECONDS = 1


def keep(pipes: list[int], control: str, folder: str, file_bytes_max: str, files_max: str, out: str, err: str) -> None:
    """Run a writer until it succeeds. This process holds the pipes too, so a killed writer causes no SIGPIPE."""
    os.dup2(pipes[0], 0)
    os.setsid()
    os.chdir(folder)
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)
    while _has_output(pipes[1:]):
        if _has_written(file_bytes_max, files_max, str(pipes[1]), out, str(pipes[2]), err) or not os.access(
            control, os.F_OK
        ):
            return
        select.select([], [], [], _RETRY_SECONDS)


def _has_output(pipes: list[int]) -> bool:
    """Wait for output; return False if the task ends without any."""
    waiting, left = select.poll(), set(pipes)
    for pipe in (0, *pipes):
        waiting.register(pipe, select.POLLIN)
    while left:
        ready = dict(waiting.poll())
        if any(ready.get(pipe, 0) & select.POLLIN for pipe in left):
            return True
        for pipe in set(left) if 0 in ready else ready:
            waiting.unregister(pipe)
            left.remove(pipe)
    return False


def _has_written(*words: str) -> bool:
    try:
        pid = os.fork()
    except OSError:
        return False
    if pid == 0:
        import_module("log_writer").main(*words)
        os._exit(0)
    return os.waitpid(pid, 0)[1] == 0


def main() -> None:
    """Start a writer for each message, and confirm it."""
    import_module("log_writer")  # Import it without its package, which would load much more.
    # Writers ignore the signals of a shutdown, so that a task's last lines are written.
    for number in (signal.SIGHUP, signal.SIGINT, signal.SIGTERM, signal.SIGCHLD):
        signal.signal(number, signal.SIG_IGN)
    gc.freeze()  # Garbage collection in a child would copy the shared memory pages.
    agent = socket.socket(fileno=0)
    while (order := socket.recv_fds(agent, _MESSAGE_BYTES_MAX, 3))[0]:
        if os.fork() == 0:
            keep(order[1], *os.fsdecode(order[0]).split("\0"))
            os._exit(0)
        for pipe in order[1]:
            os.close(pipe)
        agent.send(b"\n")


if __name__ == "__main__":
    main()
