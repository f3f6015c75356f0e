"""Alerts about an exporter that cannot see the jobs. Without these alerts, unwatched jobs would look healthy."""

from alert_rules.choices.settings import Severity
from alert_rules.model import budget, worse
from alert_rules.model.budget import Onset
from alert_rules.model.fallback import Fallback
from alert_rules.model.groups import Group
from alert_rules.model.promise import Promise
from alert_rules.model.spec import AlertSpec, Number, Special, Wording, decided
from alert_rules.recording.phrases import SERVERS_GONE
from alert_rules.texts.causes import CAUSE, cause_or
from alert_rules.texts.views import TELEMETRY
from telemetry.alerting import alerts
from telemetry.alerting.alerts import RETENTION_SECONDS
from telemetry.apis.certificate import SHORT_SECONDS, WARNING_SECONDS, WARNING_SHARE
from telemetry.catalogue.external import UP
from telemetry.catalogue.metric import Unit
from telemetry.cluster.figures import ROUND_SECONDS
from telemetry.jobs.observations.delays import REGISTRATION_SECONDS
from telemetry.jobs.visibility import STALE_SECONDS
from telemetry.nomad.source import LIST_SECONDS

RESTART_SECONDS = 60.0
"""An exporter that recovers within this time raises no alert."""

_NOTICED = Onset(scrapes=1, seconds=STALE_SECONDS)
_EXPORTER = "cluster, region, instance"
_NAMED = "{{ $labels.instance }} of Nomad cluster {{ $labels.cluster }}"
_SERVE = "Outrider serve (instance $instance) of Nomad cluster $cluster"
_SIGHT = "Jobs seen by serve"
_NEEDS_ACLS = "Needs ACLs, which the drill's cluster with `serve` does not have."

SEES_NO_JOB = "starting|denied|unreachable|no leader|unreadable"
"""The `reason` values of `outrider_jobs_blind` that mean that the exporter has no current data on any job."""

_JUDGES_JOBS = 'outrider_alert_judged_seconds{alert=~"NomadJob.+"}'

_MEMORY = Number(
    name="memory",
    default=RETENTION_SECONDS,
    unit=Unit.SECONDS,
    least=3_600.0,
    is_window=True,
    why="How long the alert keeps firing after service discovery has dropped the target of `serve`.",
)

_LIST_AGE = Number(
    name="age",
    default=60.0,
    unit=Unit.SECONDS,
    least=30.0,
    why="Four rounds of the discovery. Raise it if `outrider discovery serve` has a longer `--interval`.",
)

EXPORTER_DOWN = AlertSpec(
    alert="OutriderExporterDown",
    group=Group.EXPORTER,
    why="The alert also fires when the target of `serve` disappears, unless the region has another `serve`.",
    expr="""
    up{role="exporter"} == 0
    or (
      0 * present_over_time(up{role="exporter"}[$memory])
      unless on (cluster, region) (up{role="exporter"} and present_over_time(up{role="exporter"}[$range]))
      and on (cluster, region) present_over_time(outrider:servers_expected[$stored])
    )
    """,
    onset=lambda context: budget.RANGE if context.times.gap_seconds else budget.GONE,
    promise=Promise(80),
    hold_seconds=RESTART_SECONDS,
    hold_why="Longer than a restart.",
    unit=UP.unit,
    numbers=(_MEMORY,),
    severity=Severity.WARNING,
    summary=f"{_SERVE} is down.",
    description="""
    Start `outrider serve`. Either Prometheus cannot scrape it (`up` is {{ $value }}), or it is missing
    from Prometheus's targets. Without a working serve process, you are not paged when a job in region {{ $labels.region }}
    goes down. Job alerts that are already firing do not resolve.
    """,
    dashboard=TELEMETRY,
    panels=("Target availability", _SIGHT, "Servers reached by serve"),
    special=Special(is_about_serve=True),
    fault="exporter-dead",
)

_UNDELIVERED = (
    "Read the log of `outrider serve`. If it cannot reach Alertmanager, check the network between them and"
    " `alertmanager_login`. Otherwise it keeps restarting, or needs a restart with the current release and outrider.yaml."
)
_UNPAGED = "If a job goes down now, you may not be paged. Job alerts that are already firing do not resolve."

JOBS_UNWATCHED = decided(
    alerts.JOBS_UNWATCHED,
    group=Group.EXPORTER,
    fallback=Fallback(
        expr=f'max by ({_EXPORTER}) (max_over_time(up{{role="exporter"}}[$gap])) == 1',
        why="`serve` has answered lately, but does not take this alert over. It keeps restarting, reaches no"
        " Alertmanager, or is older than the rules.",
        onset=_NOTICED,
        scrapes=3.0,
    ),
    onset=_NOTICED,
    promise=Promise(85),
    hold_why="Longer than `serve` needs to start and read the jobs.",
    numbers=(
        Number(
            name="gap",
            default=RESTART_SECONDS,
            unit=Unit.SECONDS,
            least=1.0,
            is_window=True,
            why="How long the fall-back's condition stays true after `serve` dies. Keep it at or below `for`, or a"
            " dead `serve` fires both this alert and OutriderExporterDown.",
        ),
    ),
    summary=f"{_SERVE} cannot monitor the jobs of region $region.",
    description=f"{cause_or(_UNDELIVERED)} {_UNPAGED}",
    dashboard=TELEMETRY,
    panels=(_SIGHT, "Reasons for blindness", "Servers reached by serve"),
    fault="exporter-misdirected",
)

BLIND = AlertSpec(
    alert="OutriderBlind",
    group=Group.EXPORTER,
    why="The region had a `serve` process, but none sees its jobs now. A region that stays without a leader has its "
    "own page. An election does not reset `for`.",
    expr=f"""
    group by (cluster, region) (present_over_time(up{{role="exporter"}}[$memory]))
    unless on (cluster, region) (
      outrider_jobs_left_out
      and on ({_EXPORTER}) {_JUDGES_JOBS} and on ({_EXPORTER}) outrider_delivery_failing_seconds
      unless on ({_EXPORTER}) outrider_jobs_blind{{reason=~"{SEES_NO_JOB}"}}
    )
    unless on (cluster, region) (
      outrider_jobs_blind{{reason="no leader"}} and outrider_jobs_blind{{reason="no leader"}} offset $range
    )
    """,
    onset=_NOTICED,
    promise=Promise(925),
    hold_seconds=900.0,
    special=Special(hold_is_stated=True, is_about_serve=True),
    hold_why="A warning fired long before, and the problem is still there.",
    unit=Unit.BOOLEAN,
    numbers=(_MEMORY,),
    severity=Severity.CRITICAL,
    summary="The jobs of Nomad cluster {{ $labels.cluster }} in region {{ $labels.region }} are not being monitored.",
    description=f"""
    Run `outrider check`. The serve process is down, cannot read Nomad, cannot reach Alertmanager, or is older than
    the rules. No serve process has been able to report on the jobs for $hold. {_UNPAGED}
    """,
    dashboard=TELEMETRY,
    panels=(_SIGHT, "Reasons for blindness", "Target availability"),
    fault="exporter-dead-for-long",
)

CLUSTER_REPLACED = decided(
    alerts.CLUSTER_REPLACED,
    group=Group.EXPORTER,
    onset=Onset(scrapes=1, seconds=ROUND_SECONDS),
    promise=Promise(35),
    hold_why="A server that has just restarted can deny every token for a moment.",
    summary="Nomad cluster $cluster has lost its data in region $region.",
    description=f"Check that the servers have their usual data directories. {CAUSE}",
    dashboard=TELEMETRY,
    panels=(_SIGHT, "Reasons for blindness"),
    no_fault=_NEEDS_ACLS,
)

NAMESPACES_UNWATCHED = decided(
    alerts.NAMESPACES_UNWATCHED,
    group=Group.EXPORTER,
    onset=_NOTICED,
    promise=Promise(85),
    hold_why="Somebody may be changing the policy.",
    summary=f"{_SERVE} monitors only some namespaces.",
    description=f"""
    Give the serve process a token that has the read-only policy from Outrider's manual. {CAUSE} No alerts fire for jobs in the
    other namespaces of the region. If this is intended, set
    `rules.OutriderNamespacesUnwatched.enabled` to `false` in outrider.yaml.
    """,
    dashboard=TELEMETRY,
    panels=(_SIGHT,),
    no_fault=_NEEDS_ACLS,
)

EXPORTER_DENIED = decided(
    alerts.EXPORTER_DENIED,
    group=Group.EXPORTER,
    onset=Onset(scrapes=1, seconds=LIST_SECONDS),
    promise=Promise(105),
    hold_why="With a new token, `serve` needs one polling round to read every source again.",
    summary=f"{_SERVE} has a token with too few permissions.",
    description=f"""
    Give the serve process a token that has the read-only policy from Outrider's manual. {CAUSE} Alerts that need these sources fire
    late or not at all.
    """,
    dashboard=TELEMETRY,
    panels=("Reasons for blindness",),
    no_fault=_NEEDS_ACLS,
)

JOBS_SKIPPED = decided(
    alerts.JOBS_SKIPPED,
    group=Group.EXPORTER,
    onset=_NOTICED,
    promise=Promise(85),
    hold_why="After a start or a large deployment, `serve` is behind for a moment.",
    summary="Some jobs in namespace $namespace are not fully monitored (Nomad cluster $cluster, region $region).",
    description=f"Read the log of `outrider serve`. {CAUSE} If one of them fails, you may not be notified.",
    dashboard=TELEMETRY,
    panels=("Reasons for blindness",),
    no_fault="Needs a job past a limit, or thousands of checks.",
)

CONSUL_UNWATCHED = decided(
    alerts.CONSUL_UNWATCHED,
    group=Group.EXPORTER,
    onset=Onset(scrapes=1, seconds=REGISTRATION_SECONDS),
    promise=Promise(105),
    hold_why="Longer than a restart of Consul's agent, or an election.",
    summary=f"{_SERVE} cannot read the health checks of some jobs in Consul.",
    description=f"Set `consul_checks` in outrider.yaml. {CAUSE} A task that exits still pages.",
    dashboard=TELEMETRY,
    panels=("Reasons for blindness",),
    no_fault="The drill's settings name their Consul.",
)

REGION_UNWATCHED = decided(
    alerts.REGION_UNWATCHED,
    group=Group.EXPORTER,
    onset=Onset(scrapes=1, seconds=30.0),
    promise=Promise(105),
    hold_why="The servers of a new region need time to elect a leader.",
    summary=f"{_SERVE} cannot read a federated region.",
    description=f"""
    Open the HTTP port of that region's servers to Outrider, and give it a global token. To watch only this region, set
    `region` in the settings. {CAUSE} An outage there notifies nobody.
    """,
    dashboard=TELEMETRY,
    panels=("Servers reached by serve",),
    no_fault="Fires only with `--notify`, if the settings list no region.",
)

STATE_TOO_NEW = decided(
    alerts.STATE_TOO_NEW,
    group=Group.EXPORTER,
    onset=Onset(scrapes=1, seconds=15.0),
    promise=Promise(90),
    hold_why="The release may be running by mistake, and only for a moment.",
    summary=f"{_SERVE} cannot read the state that a later release has written.",
    description=f"""
    Install the later release again, or finish the rollback. {CAUSE} Alerts still work, but Outrider lacks the silences
    and the history of the later release.
    """,
    dashboard=TELEMETRY,
    panels=(_SIGHT,),
    no_fault="Needs no cluster, so a test of the process covers it.",
)

STATE_UNSAVED = decided(
    alerts.STATE_UNSAVED,
    group=Group.EXPORTER,
    onset=Onset(scrapes=1, seconds=35.0),
    promise=Promise(110),
    hold_why="Longer than a disk is full during the rotation of a log.",
    summary=f"{_SERVE} cannot save its state.",
    description=f"""
    Free up space on that disk, or make the folder writable. {CAUSE} Alerts still work, but a restart now can repeat a
    page or lose its end.
    """,
    dashboard=TELEMETRY,
    panels=(_SIGHT,),
    no_fault="The test of a full disk covers it.",
)

SETTINGS_REFUSED = decided(
    alerts.SETTINGS_REFUSED,
    group=Group.EXPORTER,
    onset=Onset(scrapes=1, seconds=15.0),
    promise=Promise(90),
    hold_why="Somebody may be correcting the mistake.",
    summary=f"{_SERVE} has refused its new settings, and keeps the earlier ones.",
    description=f"Correct the settings before the next restart. {CAUSE} The earlier settings still apply, but Outrider cannot start with the new ones.",
    dashboard=TELEMETRY,
    panels=("Configuration reloads",),
    no_fault="Needs no cluster, so a test of the process covers it.",
)

NOT_LISTENING = decided(
    alerts.NOT_LISTENING,
    group=Group.EXPORTER,
    onset=Onset(scrapes=1, seconds=15.0),
    promise=Promise(90),
    hold_why="After a boot, the machine may get its address late.",
    summary=f"{_SERVE} cannot listen at `serve.address`.",
    description=f"""
    Correct `serve.address`. Behind NAT or in a container, start `outrider serve` with --listen HOST:PORT. {CAUSE} Alerts
    still arrive, but their links do not open, and no other machine can scrape this process.
    """,
    dashboard=TELEMETRY,
    panels=(_SIGHT,),
    no_fault="Needs no cluster, so a test of the process covers it.",
)

RENEWAL_LEFT = Number(
    name="left",
    default=WARNING_SECONDS,
    unit=Unit.SECONDS,
    least=3_600.0,
    why="Enough time to order and install a new certificate.",
)
RENEWAL_SHARE = Number(
    name="share",
    default=WARNING_SHARE,
    unit=Unit.RATIO,
    least=0.001,
    most=1.0,
    why="With a lifetime below 35 days, the alert waits until only this share is left. consul-template renews at 5 to 15 %."
    " Raise it for a lifetime below two hours, or the alert comes too late. With 1, the lifetime is ignored.",
)

CREDENTIAL_EXPIRING = AlertSpec(
    alert="OutriderCredentialExpiring",
    group=Group.EXPORTER,
    why="Without its certificate or token, `serve` is blind. Prometheus usually has the same certificate.",
    expr=f"""
    min by ({_EXPORTER}, credential) (
      outrider_credential_expiration_seconds < $left
      unless outrider_credential_expiration_seconds > $share * (outrider_credential_lifetime_seconds < {SHORT_SECONDS:.0f})
    )
    """,
    onset=Onset(scrapes=1, seconds=60.0),
    promise=Promise(165),
    hold_seconds=90.0,
    hold_why="`serve` looks at a renewed certificate within a minute.",
    unit=Unit.SECONDS,
    numbers=(RENEWAL_LEFT, RENEWAL_SHARE),
    oldest_nomad=None,
    works_with_exporter=True,
    hidden_by=worse.SERVE_DOWN,
    severity=Severity.WARNING,
    summary=f"{_SERVE} has a {{{{ $labels.credential }}}} that expires soon.",
    description="""
    Renew the {{ $labels.credential }} with which the serve process reads Nomad. It expires in
    {{ $value | humanizeDuration }}. After that, you are not paged when a job in region {{ $labels.region }} goes down.
    """,
    dashboard=TELEMETRY,
    panels=("Certificate expiry",),
    special=Special(
        standalone=Wording(
            title="A credential of Outrider expires soon",
            summary="A credential with which Outrider reads Nomad cluster $cluster expires soon.",
            description=f"Renew it. {CAUSE} After that, you are not paged when a job goes down.",
        )
    ),
    no_fault=_NEEDS_ACLS,
)

DISCOVERY_STALE = AlertSpec(
    alert="OutriderDiscoveryStale",
    group=Group.EXPORTER,
    why="Other alerts report a dead `outrider serve` and a denied token. An outage of the servers has its own page.",
    expr=f"""
    group by ({_EXPORTER}) (outrider_discovery_list_age_seconds > $age or up{{role="discovery"}} == 0)
    unless on ({_EXPORTER}) (
      outrider_jobs_blind{{reason=~"denied|unreachable"}} or outrider_exporter_source_denied == 1
    )
    unless on (cluster, region) {SERVERS_GONE}
    """,
    onset=lambda context: Onset(scrapes=1, seconds=context.numbers["age"]),
    promise=Promise(135),
    hold_seconds=RESTART_SECONDS,
    hold_why="Longer than a restart.",
    unit=Unit.BOOLEAN,
    numbers=(_LIST_AGE,),
    severity=Severity.WARNING,
    summary=f"The discovery service {_NAMED} cannot list the agents of region {{{{ $labels.region }}}}.",
    description="""
    Read the log of `outrider serve`, and check its Nomad token. Either the discovery service is down, or it has had no
    answer from any Nomad server for more than $age. Prometheus keeps scraping the known agents, but does not discover
    new clients.
    """,
    dashboard=TELEMETRY,
    panels=("Target availability",),
    special=Special(is_about_serve=True),
    no_fault="The drill's clusters list their agents in outrider.yaml.",
)

HISTORY_FAILING = AlertSpec(
    alert="OutriderHistoryFailing",
    group=Group.EXPORTER,
    why="Without this alert, a missing history would be noticed only during the next outage.",
    expr=f"max by ({_EXPORTER}, reason) (outrider_history_failing)",
    onset=Onset(scrapes=1, seconds=60.0),
    promise=Promise(255),
    hold_seconds=180.0,
    hold_why="One failed write is reported for two minutes, and is tried again.",
    unit=Unit.BOOLEAN,
    oldest_nomad=None,
    works_with_exporter=True,
    hidden_by=worse.SERVE_DOWN,
    severity=Severity.WARNING,
    summary=f"{_SERVE} cannot save the history of job failures.",
    description="""
    Read the log of `outrider serve`, and check the disk that it writes to. The serve process reports the problem as
    "{{ $labels.reason }}". Alerts are not affected. After Nomad garbage-collects a failed allocation, Outrider
    may be unable to explain the failure.
    """,
    dashboard=TELEMETRY,
    panels=(_SIGHT,),
    fault="history-unwritable",
)

ALERTS = (
    EXPORTER_DOWN,
    JOBS_UNWATCHED,
    BLIND,
    CLUSTER_REPLACED,
    NAMESPACES_UNWATCHED,
    EXPORTER_DENIED,
    JOBS_SKIPPED,
    CONSUL_UNWATCHED,
    REGION_UNWATCHED,
    STATE_TOO_NEW,
    STATE_UNSAVED,
    SETTINGS_REFUSED,
    NOT_LISTENING,
    CREDENTIAL_EXPIRING,
    DISCOVERY_STALE,
    HISTORY_FAILING,
)
