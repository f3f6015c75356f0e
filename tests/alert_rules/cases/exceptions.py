"""The exceptions that keep a warning silent, and their durations."""

from tests.alert_rules.case_table import GAP, given, of, row, table, until, window

_LISTED = of("outrider_verdict_client_down", "e", node_id="n1")
_STARTING = of("nomad_client_allocations_running", "c1", node_id="n1", node_status="initializing")
_SERVE, _JOBS = of("up", "e", role="exporter"), of("outrider_jobs_left_out", "e")
_JUDGED = of("outrider_alert_judged_seconds", "e", alert="NomadJobDown")
_SENDS = of("outrider_delivery_failing_seconds", "e", alertmanager="a")
_INODES, _USED = (of(f"nomad_client_host_disk_{name}_percent", "c1", disk="d") for name in ("inodes", "used"))
_AGE = of("outrider_acl_replication_age_seconds")
_LEFT, _LIFETIME = (
    of(f"outrider_credential_{name}_seconds", "e", credential="token") for name in ("expiration", "lifetime")
)

CASES = (
    *table(
        "NomadClientNotReady",
        given({_STARTING: 0, _LISTED.replace("n1", "n2"): 1}, leader_signals=3),
        row("the client has two series", 1, {_STARTING.replace("n1", "n3"): 0}),
        row("there is no leader", False, leader_signals=0),
        row("it was listed as down lately", False, {_LISTED: until(780)}),
        row("it was listed as down long ago", 1, {_LISTED: until(1_140)}),
        row("it is no longer listed as down", 1, {_LISTED: until(300, then=0)}),
        seconds=1_200,
        interval=60,
    ),
    *table(
        "NomadAclReplicationStalled",
        given({_AGE: 100}, leader_signals=3, region_cut_off=None),
        row("every region has a leader", 100),
        seconds=180,
        interval=60,
    ),
    *table(
        "OutriderExporterDown",
        {},
        row("its last sample is recent", False, {_SERVE: until(85, then=GAP)}),
        row("its last sample is old", 0, {_SERVE: until(95, then=GAP)}),
        seconds=105,
    ),
    *table(
        "OutriderBlind",
        {_SERVE: 1, _SENDS: 0},
        row("it reads and evaluates the jobs", False, {_JOBS: 0, _JUDGED: 1}),
        row("it does not read the jobs", 1, {_JUDGED: 1}),
        row("it evaluates only other alerts", 1, {_JOBS: 0, _JUDGED.replace("JobDown", "NoLeader"): 1}),
        row("each process does only one of the two", 1, {_JOBS: 0, _JUDGED.replace('"e"', '"f"'): 1}),
        row(
            "only another process sends alerts",
            1,
            {_JOBS: 0, _JUDGED: 1, _SENDS: None, _SENDS.replace('"e"', '"f"'): 0},
        ),
        seconds=900,
        interval=60,
        severity="critical",
    ),
    *table(
        "OutriderDiscoveryStale",
        {of("outrider_discovery_list_age_seconds", "e"): 61, of("up", "e", role="discovery"): 0},
        row("nothing explains it", 1, {of("outrider_exporter_source_denied", "e"): 0}),
        row("another process is denied", 1, {of("outrider_exporter_source_denied", "f"): 1}),
        row("it is denied", False, {of("outrider_exporter_source_denied", "e"): 1}),
        row("the quorum is lost", False, {of("outrider_verdict_quorum_lost", "e"): 1}),
    ),
    *table(
        "OutriderCredentialExpiring",
        {_LIFETIME: 2_000_000},
        row("4 % of a short lifetime are left", 80_000, {_LEFT: 80_000}),
        row("more is left", False, {_LEFT: 80_001}),
        row("a lifetime of 35 days is not short", 900_000, {_LEFT: 900_000, _LIFETIME: 3_024_000}),
        seconds=90,
        labels={"instance": "e", "credential": "token"},
    ),
    *table(
        "NomadExpectedServersOutdated",
        given({of("outrider_raft_voters", "s2"): 3}, servers_up=4),
        row("the fourth server votes", 4, {of("outrider_raft_voters"): 4}),
        row("it does not vote", False, {of("outrider_raft_voters"): 3}),
        seconds=600,
        interval=60,
    ),
    *table(
        "NomadClientDiskFilling",
        {_USED: 95},
        row("a full disk", 95, {_INODES: 50}),
        row("a read-only image has no free inodes", False, {_INODES: 100}),
        seconds=120,
    ),
    *table(
        "outrider:group_oom_kills",
        {of("nomad_client_allocs_oom_killed", client, exported_job="j"): 2 for client in ("c1", "c2")},
        *window("serve watched the jobs", _JOBS, 3_600, (None, 4)),
        seconds=4_800,
        interval=600,
    ),
)
