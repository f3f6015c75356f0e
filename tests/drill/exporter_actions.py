"""Actions that break the exporter while the cluster is healthy. See `actions`."""

from dataclasses import replace

from compose.lab.local.config import outrider_yaml
from tests.drill.actions import EXPORTER
from tests.drill.fault import Action, Stage
from tests.drill.local_stage import local

_MISDIRECTED = "misdirected.yaml"
_UNUSED_PORT = 8
"""The offset of an unused port within an agent's ten ports."""


class RemoveExporterTarget(Action):
    """The exporter runs, but is missing from Prometheus' targets."""

    def inject(self, stage: Stage) -> None:
        """Remove the exporter from the targets."""
        local(stage).watching.without_targets((EXPORTER,))

    def heal(self, stage: Stage) -> None:
        """Restore the exporter's target."""
        local(stage).watching.restore()


class MisdirectExporter(Action):
    """The exporter restarts with wrong addresses of the servers. Prometheus keeps the right ones."""

    def inject(self, stage: Stage) -> None:
        """Restart the exporter with wrong server addresses."""
        cluster = local(stage).cluster
        settings = cluster.settings
        unused = {server.name: server.http + _UNUSED_PORT for server in settings.server_agents}
        wrong = settings.directory / _MISDIRECTED
        wrong.write_text(outrider_yaml(replace(settings, scrape_routes=unused)), "utf-8")
        cluster.restart_with(EXPORTER, {str(settings.serve_file): str(wrong)})

    def heal(self, stage: Stage) -> None:
        """Restart the exporter with the right server addresses."""
        cluster = local(stage).cluster
        cluster.restart_with(
            EXPORTER, {str(cluster.settings.directory / _MISDIRECTED): str(cluster.settings.serve_file)}
        )


class BlockHistory(Action):
    """A directory takes the place of the history's file, so that `outrider serve` can neither open nor replace it."""

    def inject(self, stage: Stage) -> None:
        """Replace the file."""
        (self._path,) = (local(stage).directory / "data" / "serve").glob("history@*.sqlite")
        self._path.unlink()
        self._path.mkdir()

    def heal(self, stage: Stage) -> None:
        """Remove the directory."""
        self._path.rmdir()
