"""What makes the exporter blind while the cluster is healthy; as in `actions`."""

from pathlib import Path

import yaml

from compose.drill.actions import EXPORTER
from compose.drill.fault import Action, Stage
from compose.drill.local_stage import local
from compose.local.settings import LOOPBACK, PORTS_PER_AGENT

_UNUSED_PORT = 8
"""Of the ten ports of an agent, one on which nothing listens."""


class RemoveExporterTarget(Action):
    """The exporter runs, and is no longer among Prometheus' targets."""

    def inject(self, stage: Stage) -> None:
        """Take it out."""
        local(stage).watching.without_targets((EXPORTER,))

    def heal(self, stage: Stage) -> None:
        """Put it back."""
        local(stage).watching.restore()


class MisdirectExporter(Action):
    """The exporter restarts with wrong addresses of the servers. Prometheus keeps the right ones."""

    def inject(self, stage: Stage) -> None:
        """Write wrong addresses into outrider.yaml, and keep the right file beside it."""
        file, kept = _files(stage)
        document = yaml.safe_load(file.read_text("utf-8"))
        for number, server in enumerate(document["servers"]):
            port = local(stage).settings.ports + number * PORTS_PER_AGENT + _UNUSED_PORT
            server["address"] = f"{LOOPBACK}:{port}"
        file.replace(kept)
        file.write_text(yaml.safe_dump(document, sort_keys=False), "utf-8")
        _restart(stage)

    def heal(self, stage: Stage) -> None:
        """Put the right file back."""
        file, kept = _files(stage)
        if kept.exists():
            kept.replace(file)
            _restart(stage)


def _files(stage: Stage) -> tuple[Path, Path]:
    directory = local(stage).directory
    return directory / "outrider.yaml", directory / "outrider-right.yaml"


def _restart(stage: Stage) -> None:
    local(stage).terminate(EXPORTER)
    stage.revive()
