"""The cases about servers, clients, storage and the catalogs."""

from telemetry.alerting.records import Ending
from tests.telemetry.recovery.case import case
from tests.telemetry.recovery.jobs import Job
from tests.telemetry.recovery.region import DAY, HOUR

CROWD = 51
"""One more than the product reports from a list."""


# Servers.


@case("NomadQuorumLost", opens=27, ends=15, source="agent")
def majority_dies(region, network, name):
    yield {}
    for each in region.servers[:2]:
        region.kill_server(each)
    yield
    for each in region.servers[:2]:
        region.start_server(each)


@case("NomadNoLeader", opens=38, ends=15, source="agent")
def elections_fail(region, network, name):
    yield {}
    region.leader = None
    yield
    region.elect()


@case("NomadTwoLeaders", opens=35, ends=15, source="agent")
def old_leader_stays(region, network, name):
    server = region.follower()
    yield {}
    server.claims_lead = True
    yield
    server.claims_lead = False


@case("NomadQuorumAtRisk", opens=66, ends=15, source="operator")
@case("NomadServerDown", opens=85, ends=15, source="operator", is_inhibited=True)
def follower_dies(region, network, name):
    server = region.follower()
    yield {}
    region.kill_server(server)
    region.after(40.0, lambda: setattr(server, "is_voter", server.is_up))  # Autopilot removes a dead server.
    yield
    region.start_server(server)


@case("NomadClusterShrunk", opens=62, ends=15, source="agent")
def followers_leave(region, network, name):
    servers = [each for each in region.servers if each is not region.leader]
    yield {}
    for each in servers:
        each.is_voter = False
        region.kill_server(each)
    yield
    for each in servers:
        region.start_server(each)


@case("NomadQuorumAtRisk", opens=66, ends=15, source="operator")
@case("NomadServerUnhealthy", opens=85, ends=15, source="operator", is_inhibited=True)
def follower_lags(region, network, name):
    server = region.follower()
    yield {}
    server.lags = True
    yield
    server.lags = False


@case("NomadLeaderFlapping", opens=200, ends=660, source="agent")
def leaders_stall(region, network, name):
    is_stalling = True

    def elect():
        if is_stalling:
            region.term += 1
            region.after(20.0, elect)

    yield {}
    elect()
    yield
    is_stalling = False


def _server_has(region, name, value, *, is_subject):
    server = region.follower()
    before = getattr(server, name)
    yield {"agent": server.name} if is_subject else {}
    setattr(server, name, value)
    yield
    setattr(server, name, before)


@case("NomadFollowerLagging", opens=85, ends=15, source="agent")
def follower_misses_entries(region, network, name):
    return _server_has(region, "missing_entries", 5_000, is_subject=True)


@case("NomadRaftLogGrowing", opens=85, ends=15, source="agent")
def snapshots_fail(region, network, name):
    return _server_has(region, "unsnapshotted_entries", 50_000, is_subject=True)


@case("NomadVersionSkew", opens=85, ends=15, source="agent")
def upgrade_stops_halfway(region, network, name):
    return _server_has(region, "version", "2.0.5", is_subject=False)


@case("NomadMembersDisagree", opens=85, ends=15, source="agent")
def gossip_is_split(region, network, name):
    return _server_has(region, "unseen_members", 1, is_subject=False)


@case("NomadConnectionsBlocked", opens=50, ends=40, source="network")
def servers_run_out_of_descriptors(region, network, name):
    yield {}
    for server in region.servers:
        server.accepts_connections = False
    yield
    for server in region.servers:
        server.accepts_connections = True


@case("NomadServerBlocked", opens=75, ends=40, source="network")
def follower_runs_out_of_descriptors(region, network, name):
    server = region.follower()
    yield {"agent": server.name}
    server.accepts_connections = False
    yield
    server.accepts_connections = True


@case("NomadKeyringBroken", opens=50, ends=20, source="keyring")
def keys_are_lost(region, network, name):
    server = region.follower()
    yield {"server": server.name}
    server.has_keys = False
    yield
    server.has_keys = True


@case("NomadClusterReplaced", opens=35, ends=20, source="keyring")
def servers_lose_their_data(region, network, name):
    keys = region.signing_keys
    yield {}
    region.signing_keys, region.knows_token = ["new"], False
    region.end_streams()
    yield
    region.signing_keys, region.knows_token = keys, True


@case("NomadEvalBrokerPaused", opens=85, ends=20, source="operator")
def broker_is_paused(region, network, name):
    yield {}
    region.is_broker_paused = True
    yield
    region.is_broker_paused = False


# Clients and storage.


@case("NomadZoneDown", opens=35, ends=20, source="nodes")
def zone_dies(region, network, name):
    server = region.follower()
    yield {"zone": server.zone}
    clients = [each for each in region.clients.values() if each.zone == server.zone and each.is_up]
    region.kill_server(server)
    for each in clients:
        region.kill_client(each)
    yield
    region.start_server(server)
    for each in clients:
        region.start_client(each)


@case("NomadManyClientsDown", opens=45, ends=15, source="nodes")
def clients_die(region, network, name):
    clients = [region.join(f"{name}-{number}", name) for number in range(3)]
    yield {}
    for each in clients:
        region.kill_client(each)
    yield
    for each in clients:
        region.start_client(each)


@case("NomadClientDown", opens=67, ends=15, source="nodes")
def client_dies(region, network, name):
    client = region.join(name, name)
    yield {"agent": name}
    region.kill_client(client)
    yield
    region.start_client(client)


@case("NomadDrainStuck", opens=80, ends=15, source="nodes")
def drain_hangs(region, network, name):
    client = region.join(name, name)
    job = Job(region, name, "batch", pool=name).submit()
    yield {"client": name}
    region.change(client, draining_since=region.now, is_eligible=False)
    yield
    job.live()[0].finish()
    region.change(client, draining_since=None)


def _other_drivers(region, are_broken):
    client = next(each for each in region.clients.values() if each.name == "client-1")
    region.change(client, drivers={"docker": True} | {f"plugin-{number}": not are_broken for number in range(CROWD)})


@case("NomadDriverUnhealthy", opens=90, ends=15, source="nodes", crowd=_other_drivers)
def driver_fails(region, network, name):
    client = region.join(name, name)
    yield {"client": name}
    region.change(client, drivers={"docker": False})
    yield
    region.change(client, drivers={"docker": True})


def _other_plugins(region, are_broken):
    region.plugins |= {f"csi-{number}": not are_broken for number in range(CROWD)}


@case("NomadCsiUnhealthy", opens=105, ends=40, source="plugins", crowd=_other_plugins)
def plugin_fails(region, network, name):
    region.plugins[name] = True
    yield {"plugin": name}
    region.plugins[name] = False
    yield
    region.plugins[name] = True


@case("NomadClientFlapping", opens=206, ends=500, source="nodes")
def client_keeps_stalling(region, network, name):
    client = region.join(name, name)
    yield {"agent": name}
    is_repaired = False
    region.every(60.0, lambda: region.stall_client(client), until=lambda: is_repaired)
    yield
    is_repaired = True


@case("NomadClientIdShared", opens=26, ends=15, source="nodes")
def client_is_cloned(region, network, name):
    client = region.join(name, name)
    original = {"name": client.name, "host": client.host}
    yield {"client": name}
    region.change(client, name=f"{name}-copy", host="2001:db8:1::1")
    yield
    region.change(client, **original)
    region.join(f"{name}-copy", name)


# Without Prometheus.


@case("NomadClientDiskFilling", opens=190, ends=70, source="nodes")
def disk_fills(region, network, name):
    client = region.join(name, name)
    yield {"agent": name}
    client.disk_percent = 97.0
    yield
    client.disk_percent = 60.0


def _certificate_has_left(region, seconds):
    server = region.follower()
    yield {"agent": server.name}
    server.certificate_ends_at = region.now + seconds
    yield
    server.certificate_ends_at = region.now + 365 * DAY


@case("NomadCertificateExpiring", opens=110, ends=15, source="network")
def certificate_gets_old(region, network, name):
    return _certificate_has_left(region, 10 * DAY)


@case("NomadCertificateAlmostExpired", opens=40, ends=15, source="network")
def certificate_runs_out(region, network, name):
    return _certificate_has_left(region, 12 * HOUR)


# The catalogs.


def _instance_stays(region, job):
    (allocation,) = job.submit().live()
    yield {"namespace": job.namespace}
    region.leftovers.append(allocation)
    job.purge()
    yield
    region.leftovers.remove(allocation)


@case("NomadServiceInstanceStale", opens=196, ends=40, source="catalog", ending=Ending.REMOVED)
def instance_stays_in_the_catalog(region, network, name):
    return _instance_stays(region, Job(region, name, provider="nomad"))


@case("NomadServiceInstanceStale", opens=196, ends=40, source="consul", ending=Ending.REMOVED)
def instance_stays_in_consul(region, network, name):
    return _instance_stays(region, Job(region, name, provider="consul"))
