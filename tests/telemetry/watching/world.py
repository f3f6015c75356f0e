"""An exporter's readers against fake servers. The test runs each step."""

from dataclasses import replace

from telemetry.apis.nomad_api import ApiSettings
from telemetry.catalogue import exporter
from telemetry.shared.clock import ManualClock
from telemetry.watching.polling.readers import AutopilotReader, ListsReader, Reading, ServerReader
from telemetry.watching.region_state import RegionState
from telemetry.watching.state.journal import Journal
from telemetry.watching.state.settings import ExporterSettings

PATIENCE_SECONDS = 30.0


class World:
    """Servers that are faked, and readers whose steps the test takes."""

    def __init__(self, *servers, token="", **options):
        self.servers = servers
        self.clock = ManualClock()
        self.settings = ExporterSettings(
            servers=tuple(server.target for server in servers),
            **{"timeout_seconds": 0.3, "api": ApiSettings(token=token), **options},
        )
        self.region_state = RegionState(self.settings, self.clock.monotonic())
        self.reading = reading = Reading(self.region_state, Journal(), self.clock)
        patient = replace(self.settings, timeout_seconds=PATIENCE_SECONDS)
        self.readers = [ServerReader(server.target, patient, reading) for server in servers]
        self.autopilot = AutopilotReader(patient, reading)
        self.lists = ListsReader(patient, reading)

    def hang(self, number, *, hangs=True):
        """Let one server stop answering, or answer again. Only the reader of a hung server gives up soon."""
        self.servers[number].hangs = hangs
        api = self.readers[number]._api
        api.settings = replace(api.settings, timeout_seconds=0.3 if hangs else PATIENCE_SECONDS)

    def poll(self):
        """Let every server be read once; return the seconds each reader would pause."""
        return [reader.step() for reader in self.readers]

    def read_all(self):
        """Read every source once, and return the world."""
        self.poll()
        self.autopilot.step()
        self.lists.step()
        return self

    def failed(self):
        """Return the sources of which a read failed."""
        return {source for (_, source), many in self.of(exporter.READ_FAILURES_TOTAL).items() if many}

    def values(self):
        """Return the value of every series now."""
        self.region_state.check_invariants()
        self.region_state.evaluate(self.clock.monotonic(), self.clock.wall())
        samples = self.region_state.sample(self.clock.monotonic())
        return {(sample.metric, sample.labels): sample.value for sample in samples}

    def of(self, metric):
        """Return the values of one metric by label, or by labels when there are several."""
        found = {labels: value for (other, labels), value in self.values().items() if other is metric}
        return {labels[0] if len(labels) == 1 else labels: value for labels, value in found.items()}

    def close(self):
        for reader in (*self.readers, self.autopilot, self.lists):
            reader.close()
