"""Only `serve --notify` reads, and sends, the alerts about disks and certificates."""

import pytest

from compose.serve.notify.region import Standalone
from compose.serve.running.plan import Options, plan_of
from compose.serve.running.service import WatchedRegions
from compose.settings.file import parse_settings
from telemetry.alerting.alerts import DISK_FILLING
from telemetry.apis.nomad_api import ApiSettings
from telemetry.shared.clock import SystemClock
from tests.harness.ports import free_ports


@pytest.mark.parametrize(("standalone", "limit"), [(Standalone(), 80.0), (None, 95.0)], ids=["notify", "prometheus"])
def test_the_alert_belongs_either_to_serve_or_to_prometheus(tmp_path, standalone, limit):
    [unused] = free_ports(1)
    settings = parse_settings(
        f"cluster: c\nservers: [{{name: a, address: '127.0.0.1:{unused}'}}]\nserve: {{}}\n"
        "rules: {NomadClientDiskFilling: {full: 80}}\n"
    )
    plan = plan_of(settings, Options(file=tmp_path / "outrider.yaml", api=ApiSettings()), standalone)
    exporter = plan.regions["c", "global"].exporter
    service = WatchedRegions(plan, tmp_path, SystemClock())
    try:
        is_sent = DISK_FILLING.name in service.regions["c", "global"].delivery.messages.rules
    finally:
        service.stop()

    assert limit == exporter.thresholds.number(DISK_FILLING, "full")
    assert (standalone is not None) == exporter.is_standalone == is_sent
