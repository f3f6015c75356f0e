"""Without Prometheus, `serve` decides the alerts about disks and certificates. With Prometheus, the rules do."""

import pytest

from alert_rules.alerts import BY_NAME as SPECS
from alert_rules.recording.slow import SLOW_SECONDS
from telemetry.alerting import alerts
from telemetry.alerting.records import Ending
from telemetry.nomad.host_stats import Disk, HostStats
from telemetry.watching.polling.disks import usages_of
from telemetry.watching.state.series import Expiry
from tests.telemetry.recovery import network
from tests.telemetry.recovery.cases import named
from tests.telemetry.recovery.incident import Incident
from tests.telemetry.recovery.region import DAY
from tests.telemetry.recovery.world import Delivery, living


@pytest.mark.parametrize("alert", alerts.STANDALONE, ids=lambda alert: alert.name)
def test_the_defaults_are_those_of_the_rule(alert):
    spec = SPECS[alert.name]

    assert spec.judged is None
    # The rule of the page also waits for a second recording.
    recording_seconds = SLOW_SECONDS if alert is alerts.CERTIFICATE_ALMOST_EXPIRED else 0
    assert spec.hold_seconds - recording_seconds == alert.for_seconds
    assert (spec.severity.value == "critical") == alert.is_critical
    assert alert.numbers == {name: spec.number(name).default for name in alert.numbers}


def test_with_prometheus_serve_opens_no_record_and_ends_an_earlier_one():
    with living("standalone", Delivery.NOTIFY) as before:
        Incident(before, named("disk_fills")).open()
        state = before.first.saved()

    with living("full", Delivery.DIRECT) as world:
        world.region.join("web", "web").disk_percent = 99.0
        world.region.follower().certificate_ends_at = world.region.now + 60
        world.first.stop()
        world.first.start(state)
        world.run(200)

        assert [("NomadClientDiskFilling", Ending.TURNED_OFF)] == [(one.alert, one.ending) for one in world.records({})]
        assert [] == world.person.received


def test_a_disk_that_hovers_at_the_limit_or_is_left_out_stays_full():
    with living("hover", Delivery.NOTIFY) as world:
        incident = Incident(world, named("disk_fills"))
        incident.open()
        [client] = (each for each in world.region.clients.values() if each.name == "web")
        for percent in (94.0, None):
            client.disk_percent = percent
            world.run(100)

            assert [0.0] == [record.ended_at for record in world.records(incident.labels)]


def test_an_unreadable_ca_does_not_end_the_warning_about_it():
    labels = {"alert": "NomadCertificateExpiring", "agent": "server-3"}
    with living("authority", Delivery.NOTIFY) as world:
        server = world.region.servers[2]
        server.authority_ends_at = world.region.now + 5 * DAY
        assert world.run_until(lambda: world.records(labels), 90)
        server.authority_ends_at = None
        world.run(60)
        [record] = world.records(labels)
        assert not record.ended_at
        assert "Its CA certificate expires in 5 days." in record.cause

        server.authority_ends_at = world.region.now + 500 * DAY
        world.run(30)

        assert [Ending.RECOVERED] == [record.ending for record in world.records(labels)]


def test_images_are_left_out_and_each_device_counts_once():
    root = Disk("/dev/sda1", "/", 1_000, 50.0, 10.0)
    others = [Disk("/dev/sda1", "/bind", 1_000, 50.0), Disk("/dev/loop0", "/snap", 9, 100.0, 100.0)]
    disks = HostStats([root, *others, Disk("/dev/sr0", "/cd", 9, 100.0)], Disk(Size=1_000, UsedPercent=50.0))

    assert [("Disk /dev/sda1 at /", 50.0, 10.0)] == usages_of(disks)
    assert [("The disk of the allocations", 97.0, 0.0)] == usages_of(HostStats(None, Disk(Size=5, UsedPercent=97.0)))


@pytest.mark.parametrize(("percent", "used"), [(1.0, 10), (100.0, 950)])
def test_a_disk_without_free_inodes_is_no_image(percent, used):
    disk = Disk("/dev/sdb1", "/data", 1_000, percent, 100.0, Used=used)

    assert [("Disk /dev/sdb1 at /data", percent, 100.0)] == usages_of(HostStats([disk]))


def test_the_warning_comes_before_the_inodes_run_out(monkeypatch):
    disk = {"Device": "/dev/sdb1", "Mountpoint": "/data", "Size": 2**37, "UsedPercent": 1.0, "InodesUsedPercent": 96.0}
    with living("inodes", Delivery.NOTIFY) as world:
        world.region.join("web", "web")
        monkeypatch.setattr(
            network, "_host_stats", lambda client: {"DiskStats": [disk] if client.name == "web" else []}
        )
        world.run(240)
        [record] = world.records({"alert": "NomadClientDiskFilling"})
        assert "A disk of web is running out of inodes" == record.brief.title
        assert "Disk /dev/sdb1 at /data uses 96 % of its inodes, and is 1 % full." == record.brief.cause

        disk["InodesUsedPercent"] = 50.0
        world.run(90)

        assert [Ending.RECOVERED] == [record.ending for record in world.records({"alert": "NomadClientDiskFilling"})]


def test_the_certificate_of_a_client_warns_until_it_is_seen_renewed():
    labels = {"alert": "NomadCertificateExpiring", "agent": "web"}
    with living("client certificate", Delivery.NOTIFY) as world:
        client = world.region.join("web", "web")
        ends_at = world.region.monotonic() + 5 * DAY

        def run(seconds, expiry):
            for _ in range(seconds // 10):
                for process in (each for each in (world.first, world.second) if each.region_state):
                    process.region_state.client_expiries = {client.id: expiry} if expiry else {}
                world.run(10)
            return [record.ending for record in world.records(labels)]

        assert [None] == run(300, Expiry(ends_at))
        assert [None] == run(100, None)
        assert [Ending.RECOVERED] == run(60, Expiry(ends_at + 90 * DAY))
