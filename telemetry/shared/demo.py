"""The commands that control the processes of the demo. Its advice names them, because no systemd runs it."""

from enum import Enum

WHERE = "in the folder where you started the demo"
_LOGS = ".outrider/local/logs"
_CONTAINERS = {"server-*": "server-1 server-2 server-3", "client-*": "client-1 client-2"}


class Demo(Enum):
    """How the demo runs. In its commands, the reader replaces NAME and PID."""

    CONTAINERS = "containers"
    PROCESSES = "processes"

    @property
    def start(self) -> str:
        """The command that starts every stopped process."""
        return "docker compose up --detach" if self is Demo.CONTAINERS else "outrider up"

    @property
    def restart(self) -> str:
        """The command that restarts one process."""
        return "docker compose restart NAME" if self is Demo.CONTAINERS else "kill -9 PID && sleep 1 && outrider up"

    @property
    def reload(self) -> str:
        """The command that makes an agent read its configuration again."""
        return "docker compose kill --signal HUP NAME" if self is Demo.CONTAINERS else "kill -HUP PID"

    @property
    def status(self) -> str:
        """The command that lists the processes and their states."""
        return "docker compose ps --all" if self is Demo.CONTAINERS else "outrider ps"

    @property
    def pids(self) -> str:
        """The command that lists the name and the PID of each process."""
        return "docker compose top" if self is Demo.CONTAINERS else "outrider ps"

    def logs(self, *names: str, lines: int) -> str:
        """Return the command that prints the last *lines* of each log. "server-*" and "client-*" name all of them."""
        if self is Demo.CONTAINERS:
            return f"docker compose logs --tail {lines} " + " ".join(_CONTAINERS.get(name, name) for name in names)
        return f"tail -n {lines} " + " ".join(f"{_LOGS}/{name}.log" for name in names)
