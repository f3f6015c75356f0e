"""Faults of clients, workloads and the monitoring: scrapes, Prometheus, Alertmanager and their configuration."""

from tests.drill.actions import (
    ALERTMANAGER,
    EXPORTER,
    PROMETHEUS,
    Both,
    CutScrapes,
    Delayed,
    DrainForGood,
    ExpectFewer,
    FewDescriptors,
    For,
    Isolate,
    Kill,
    MetricsOff,
    NoSchedulers,
    Pause,
    Process,
    Reload,
    RemoveTargets,
    SpoilConfiguration,
    StopWrites,
    Terminate,
)
from tests.drill.exporter_actions import BlockHistory, MisdirectExporter, RemoveExporterTarget
from tests.drill.fault import (
    ALL_SERVERS,
    FOLLOWER,
    MAJORITY,
    SIZES,
    Clients,
    Fault,
    Limit,
    Setup,
    on,
    one,
    temporary,
)
from tests.drill.faults_of_servers import AWAY_SECONDS, CLIENTS_DOWN, HEARTBEAT_SECONDS, LOST

_SILENCE_SECONDS = 20.0
_MINUTE_SECONDS = 60.0
_PATIENCE_SECONDS = 45.0
"""How long a broken workload that should not notify is left in place."""
_RESEND_SECONDS = 60.0
"""Prometheus's resend interval. An Alertmanager that was down receives an alert up to this much later."""
_PAUSED_SECONDS = 50.0
"""How long a client is paused: slightly longer than its notification takes."""
_SHARE_OF_DESCRIPTORS = 0.95
_WAITING_JOBS = 150
_ALERTMANAGER_SECONDS = 50.0
"""How long Alertmanager is down: slightly too short to trigger the alert about Alertmanager."""
_LONG_GAP_SECONDS = 100.0

_SMALL = (3,)
"""Faults that do not depend on the number of servers run on only one size."""
MISSING = one("NomadMetricsMissing")
CLIENT_DOWN = one("NomadClientDown")

CLIENT_FAULTS = (
    Fault(
        name="kill-client-returns",
        what="A client is killed and back after 8 s.",
        action=For(Kill(Clients.ONE), AWAY_SECONDS),
        arrives=on(_SMALL),
        lasts_seconds=_SILENCE_SECONDS,
    ),
    Fault(
        name="kill-client",
        what="A client is killed; its tasks run on.",
        action=Kill(Clients.ONE),
        arrives=on(SIZES, CLIENT_DOWN),
        lasts_seconds=_PATIENCE_SECONDS,
    ),
    Fault(
        name="kill-third-of-clients",
        what="A third of the clients is killed.",
        action=Kill(Clients.THIRD),
        arrives=on(_SMALL, CLIENTS_DOWN),
    ),
    Fault(
        name="kill-all-clients",
        what="Every client is killed.",
        action=Kill(Clients.ALL),
        arrives=on(_SMALL, CLIENTS_DOWN),
    ),
    Fault(
        name="pause-client",
        what="A client stops in its tracks.",
        action=Pause(Clients.ONE),
        arrives=on(_SMALL, CLIENT_DOWN),
    ),
    Fault(
        name="pause-then-quorum-lost",
        what="A client stops in its tracks for 50 s; a minute later a majority of servers is killed for 45 s.",
        action=Both(
            For(Pause(Clients.ONE), _PAUSED_SECONDS), Delayed(For(Kill(MAJORITY), _PATIENCE_SECONDS), _MINUTE_SECONDS)
        ),
        arrives=on(
            _SMALL,
            temporary(CLIENT_DOWN),
            temporary(one("NomadQuorumLost", needs_seconds=_PAUSED_SECONDS + _MINUTE_SECONDS)),
        ),
        lasts_seconds=_MINUTE_SECONDS,
    ),
    Fault(
        name="cut-client",
        what="A client is cut from all servers; Prometheus reaches it.",
        action=Isolate(Clients.ONE),
        arrives=on(_SMALL, CLIENT_DOWN),
        arrives_without_serve=on(_SMALL, one("NomadHeartbeatsMissed", needs_seconds=HEARTBEAT_SECONDS)),
        lasts_seconds=_PATIENCE_SECONDS,
    ),
)

WORK_FAULTS = (
    Fault(
        name="backlog",
        what="Every server is restarted without scheduling workers, and 150 jobs are registered.",
        action=NoSchedulers(_WAITING_JOBS),
        arrives=on(_SMALL, one("NomadNoSchedulerWorkers", needs_seconds=_MINUTE_SECONDS)),
        lasts_seconds=_SILENCE_SECONDS,
    ),
    Fault(
        name="drained-too-long",
        what="A client with a batch task that does not end is drained without deadline.",
        action=DrainForGood(),
        rules={"NomadDrainStuck": {"for": "2m"}},
        arrives=on(_SMALL, one("NomadDrainStuck")),
        setup=Setup.EXPORTER,
        lasts_seconds=_PATIENCE_SECONDS,
    ),
    Fault(
        name="few-descriptors",
        what="A follower has opened 95 % of the files it may.",
        action=FewDescriptors(FOLLOWER, _SHARE_OF_DESCRIPTORS),
        arrives=on(_SMALL, one("NomadFileDescriptorsLow")),
        lasts_seconds=_PATIENCE_SECONDS,
    ),
)

WATCHING_FAULTS = (
    Fault(
        name="metrics-off",
        what="A follower is started again with prometheus_metrics = false.",
        action=MetricsOff(FOLLOWER),
        arrives=on(SIZES, MISSING),
    ),
    Fault(
        name="target-removed",
        what="A follower is taken out of Prometheus' targets.",
        action=RemoveTargets(FOLLOWER),
        arrives=on(SIZES, MISSING),
    ),
    Fault(
        name="targets-removed",
        what="Every server is taken out of Prometheus' targets.",
        action=RemoveTargets(ALL_SERVERS),
        arrives=on(_SMALL, MISSING),
    ),
    Fault(
        name="scrape-cut",
        what="Prometheus does not reach a follower, which is well.",
        action=CutScrapes(FOLLOWER),
        arrives=on(SIZES, MISSING),
    ),
    Fault(
        name="scrapes-cut",
        what="Prometheus reaches no server, and every client, which reach the servers.",
        action=CutScrapes(ALL_SERVERS),
        arrives=on(SIZES, MISSING),
        # A real Nomad's clients do not export whether they reach a server. So without `serve`, this looks like kill-all.
        limit=Limit(
            number=5,
            what="without `serve`, servers that Prometheus cannot scrape look dead",
            arrives=(LOST,),
            only_on_nomad=True,
            only_without_serve=True,
        ),
    ),
    Fault(
        name="scrapes-cut-exported",
        what="Prometheus reaches no server and has no client as a target; `serve` sees a leader.",
        action=Both(RemoveTargets(Clients.ALL), CutScrapes(ALL_SERVERS)),
        arrives=on(_SMALL, MISSING),
        setup=Setup.EXPORTER,
    ),
    Fault(
        name="prometheus-reloaded",
        what="Prometheus reads its configuration again and loses no scrape.",
        action=Reload(),
        arrives=on(_SMALL),
        lasts_seconds=_SILENCE_SECONDS,
    ),
    Fault(
        name="prometheus-restarted",
        what="Prometheus is restarted and loses a scrape or two.",
        action=For(Terminate(PROMETHEUS), 0.0),
        arrives=on(_SMALL),
        lasts_seconds=_SILENCE_SECONDS,
    ),
    Fault(
        name="prometheus-away",
        what="Prometheus is killed and back after a minute.",
        action=For(Process(PROMETHEUS), _MINUTE_SECONDS),
        arrives=on(_SMALL),
        lasts_seconds=_SILENCE_SECONDS,
    ),
    Fault(
        name="write-gap",
        what="No sample reaches the storage for 60 s.",
        action=For(StopWrites(), _MINUTE_SECONDS),
        arrives=on(_SMALL),
        lasts_seconds=_SILENCE_SECONDS,
    ),
    Fault(
        name="write-gap-long",
        what="No sample reaches the storage for 100 s.",
        action=For(StopWrites(), _LONG_GAP_SECONDS),
        arrives=on(_SMALL),
        lasts_seconds=_SILENCE_SECONDS,
    ),
    Fault(
        name="alertmanager-away",
        what="A majority is killed while Alertmanager is dead for 50 s: the page arrives once all the same.",
        action=Both(Kill(MAJORITY), For(Process(ALERTMANAGER), _ALERTMANAGER_SECONDS)),
        arrives=on(_SMALL, one("NomadQuorumLost", needs_seconds=_ALERTMANAGER_SECONDS)),
        limit=Limit(
            number=2,
            what="a restarted Alertmanager waits for Prometheus to resend its alerts",
            arrives=(one("NomadQuorumLost", needs_seconds=_ALERTMANAGER_SECONDS + _RESEND_SECONDS),),
            only_without_serve=True,
        ),
    ),
    Fault(
        name="restart-under-page",
        what="A majority is killed, and a minute later Prometheus is restarted: the page does not arrive again.",
        action=Both(Kill(MAJORITY), Delayed(For(Terminate(PROMETHEUS), 0.0), _MINUTE_SECONDS)),
        arrives=on(_SMALL, LOST),
    ),
    Fault(
        name="exporter-dead",
        what="`serve` is killed.",
        action=Process(EXPORTER),
        arrives=on(_SMALL, one("OutriderExporterDown")),
        setup=Setup.EXPORTER,
        lasts_seconds=_PATIENCE_SECONDS,
    ),
    Fault(
        name="exporter-dead-for-long",
        what="`serve` is killed, and nobody starts it for a quarter of an hour.",
        action=Process(EXPORTER),
        arrives=on(_SMALL, one("OutriderExporterDown"), one("OutriderBlind")),
        setup=Setup.EXPORTER,
    ),
    Fault(
        name="exporter-target-removed",
        what="`serve` is taken out of Prometheus' targets.",
        action=RemoveExporterTarget(),
        arrives=on(_SMALL, one("OutriderExporterDown")),
        setup=Setup.EXPORTER,
        lasts_seconds=_PATIENCE_SECONDS,
    ),
    Fault(
        name="exporter-misdirected",
        what="`serve` is restarted with addresses at which no server listens.",
        action=MisdirectExporter(),
        arrives=on(_SMALL, one("OutriderJobsUnwatched")),
        setup=Setup.EXPORTER,
        lasts_seconds=_PATIENCE_SECONDS,
    ),
    Fault(
        name="history-unwritable",
        what="`serve` cannot open the file of its history.",
        action=BlockHistory(),
        arrives=on(_SMALL, one("OutriderHistoryFailing")),
        setup=Setup.EXPORTER,
    ),
    Fault(
        name="configuration-refused",
        what="Prometheus is given a file that it refuses, and goes on with the one before.",
        action=SpoilConfiguration(),
        arrives=on(_SMALL, one("OutriderConfigRejected")),
        lasts_seconds=_PATIENCE_SECONDS,
    ),
    Fault(
        name="expected-size-outdated",
        what="The settings expect two servers fewer than there are.",
        action=ExpectFewer(),
        arrives={5: (one("NomadExpectedServersOutdated"),)},
        lasts_seconds=_PATIENCE_SECONDS,
    ),
)
