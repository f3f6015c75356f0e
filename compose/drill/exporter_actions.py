"""What makes the exporter blind while the cluster is healthy; as in `actions`."""

from compose.drill.actions import EXPORTER
from compose.drill.fault import Action, Stage
from compose.drill.local_stage import local
from compose.local.settings import LOOPBACK

_UNUSED_PORT = 8
"""Of the ten ports of an agent, one on which nothing listens."""


class RemoveExporterTarget(Action):
    """The exporter runs, but is missing from Prometheus' targets."""

    def inject(self, stage: Stage) -> None:
        """Take it out."""
        local(stage).watching.without_targets((EXPORTER,))

    def heal(self, stage: Stage) -> None:
        """Put it back."""
        local(stage).watching.restore()


class MisdirectExporter(Action):
    """The exporter restarts with wrong addresses of the servers. Prometheus keeps the right ones."""

    def inject(self, stage: Stage) -> None:
        """Restart it with wrong addresses."""
        local(stage).cluster.restart_with(EXPORTER, _misdirections(stage))

    def heal(self, stage: Stage) -> None:
        """Restart it with the right ones."""
        local(stage).cluster.restart_with(EXPORTER, {wrong: right for right, wrong in _misdirections(stage).items()})


def _misdirections(stage: Stage) -> dict[str, str]:
    """Return a wrong value for each `-server` of the exporter."""
    return {
        f"{server.name}={LOOPBACK}:{server.http}": f"{server.name}={LOOPBACK}:{server.http + _UNUSED_PORT}"
        for server in local(stage).cluster.settings.server_agents
    }
