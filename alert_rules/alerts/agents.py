"""Alerts about the agents and their metrics: without these, the other alerts are blind."""

from dataclasses import replace

from alert_rules.alerts.blindness import EXPORTER_DOWN as EXPORTER_DOWN  # noqa: PLC0414, a released name
from alert_rules.alerts.blindness import RENEWAL_LEFT, RENEWAL_SHARE
from alert_rules.choices.settings import Severity
from alert_rules.model import budget, worse
from alert_rules.model.groups import Group
from alert_rules.model.promise import Promise
from alert_rules.model.rule_types import Part
from alert_rules.model.spec import KEPT_SECONDS, AlertSpec, Number, Special, Wording
from alert_rules.recording.slow import SLOW_SECONDS
from alert_rules.texts.causes import CAUSE
from alert_rules.texts.views import FLEET, TELEMETRY, Also
from telemetry.apis.certificate import SHORT_SECONDS
from telemetry.catalogue.external import UP
from telemetry.catalogue.metric import Unit

MISSING = AlertSpec(
    alert="NomadMetricsMissing",
    group=Group.VOTERS,
    why="A server answers without Raft's series, or an agent works although Prometheus cannot scrape it.",
    expr="outrider:servers_blind > 0 or outrider:servers_unscraped > 0 or outrider:clients_unscraped > 0",
    silenced_by=("NomadQuorumLost",),
    special=Special(waits_for_inhibitors=False),
    onset=budget.WINDOW,
    promise=Promise(87),
    hold_seconds=45.0,
    hold_why="Longer than a restart. The leader also needs time to stop counting a lost server.",
    keep_firing_seconds=KEPT_SECONDS,
    severity=Severity.WARNING,
    summary="Metrics of Nomad cluster {{ $labels.cluster }} are missing in region {{ $labels.region }}.",
    description="""
    Run `outrider check`. Either Prometheus cannot scrape some servers or clients, or a filter drops the Raft metrics.
    The cluster may be healthy, but a fault would be detected late or not at all. Agents affected:
    {{ $value }}.
    """,
    dashboard=TELEMETRY,
    panels=(
        "Target availability",
        "Servers without Raft metrics",
        "Samples per scrape",
    ),
    see_also=(
        Also(TELEMETRY, ("Targets by job",), "whether every agent is a target"),
        Also(TELEMETRY, ("Agent memory usage",), "whether an agent ran out of memory"),
    ),
    fault="metrics-off",
)

FROZEN = AlertSpec(
    alert="NomadMetricsFrozen",
    group=Group.AGENTS,
    why="The server answers, but its values do not change or have vanished. Two heap counters are read, because the"
    " first loses precision on an agent that is months old. Series are matched by instance, because an agent can"
    " drop its label `host`.",
    expr="""
    outrider:server_up == 1
    and on (cluster, region, instance) (
        (
          changes(nomad_runtime_malloc_count{role="server"}[$range]) == 0
          and on (cluster, region, instance) changes(nomad_runtime_heap_objects{role="server"}[$range]) == 0
        )
      or
        (
          present_over_time(nomad_runtime_malloc_count{role="server"}[$memory])
          unless on (cluster, region, instance) nomad_runtime_malloc_count{role="server"}
          and on (cluster, region, instance) nomad_raft_appliedIndex
        )
    )
    """,
    onset=budget.RANGE,
    promise=Promise(125),
    special=Special(waits_for_other_groups=False),
    hold_seconds=80.0,
    hold_why="Lets NomadMetricsMissing and NomadScrapeSlow fire first.",
    numbers=(
        Number(
            name="memory",
            default=3_600.0,
            unit=Unit.SECONDS,
            least=300.0,
            is_window=True,
            why="How long the alert keeps firing after a server has stopped exporting its runtime metrics.",
        ),
    ),
    hidden_by=worse.SERVER_DOWN,
    severity=Severity.WARNING,
    unit=UP.unit,
    summary="Nomad server {{ $labels.instance }} of cluster {{ $labels.cluster }} reports frozen metrics.",
    description="""
    Look for a proxy or cache in front of this server, or restart its agent. Prometheus can scrape this server in region
    {{ $labels.region }} (`up` is {{ $value }}), but every scrape returns the same values. While the metrics are
    frozen, other alerts about this server cannot fire.
    """,
    dashboard=TELEMETRY,
    panels=("Metric updates",),
    silenced_by=(
        "NomadMetricsMissing",
        "NomadScrapeSlow",
    ),
    no_fault="Needs an agent that answers while its collection hangs.",
)

SCRAPE_SLOW = AlertSpec(
    alert="NomadScrapeSlow",
    group=Group.AGENTS,
    why="A scrape that times out looks like a dead agent, so this alert warns earlier. Failed scrapes are left out.",
    expr="""
    scrape_duration_seconds{role="server"} > $share * $scrape_seconds
    and on (cluster, region, instance) up{role="server"} == 1
    or
    scrape_duration_seconds{role="client"} > $share * $scrape_seconds
    unless on (cluster, region, instance) outrider:client_silent
    """,
    onset=budget.SCRAPE,
    promise=Promise(75),
    special=Special(waits_for_other_groups=False),
    hold_seconds=60.0,
    hold_why="Longer than a burst of work.",
    unit=Unit.SECONDS,
    numbers=(
        Number(
            name="share",
            default=0.5,
            unit=Unit.RATIO,
            least=0.01,
            most=1.0,
            why="A share of the scrape interval, which is also the scrape timeout. Nomad needed 0.5 s for 77,000 series.",
        ),
    ),
    hidden_by=worse.AGENT_DOWN,
    severity=Severity.WARNING,
    summary="Nomad agent {{ $labels.instance }} of cluster {{ $labels.cluster }} is slow to answer scrapes.",
    description="""
    Drop unneeded metrics with Nomad's `prefix_filter` setting, or scrape less often. Prometheus needs
    {{ $value | printf "%.1f" }} s to scrape this agent in region {{ $labels.region }}. That is more than $share of the
    scrape interval. A leader exports at least ten series per job. With many jobs, scrapes of the leader can be slow. If
    a scrape times out, Prometheus reports the agent as down.
    """,
    dashboard=TELEMETRY,
    panels=(
        "Scrape duration",
        "Samples per scrape",
    ),
    no_fault="Needs an agent that answers late.",
)

_EXPIRES = f"""
min by (cluster, region, instance) (
  last_over_time(outrider:certificate_left_seconds[1d]) < $left
  unless (
    last_over_time(outrider:certificate_left_seconds{{of="agent"}}[1d])
    > on (cluster, region, instance) group_left ()
    $share * (last_over_time(outrider:certificate_lifetime_seconds[1d]) < {SHORT_SECONDS:.0f})
  )
)
and on (cluster, region, instance) (outrider:certificate_left_seconds or up)
"""
_EXPIRED_LONG_AGO = worse.WorseFault("the agent has been down for a day", 0.0)
_UNTIL_RECORDED = 1.5 * SLOW_SECONDS
"""New rules need up to a minute for their first recording. An open alert must outlast that."""
_RECORDED = budget.SCRAPE.plus(seconds=SLOW_SECONDS)

CERTIFICATE_EXPIRING = AlertSpec(
    alert="NomadCertificateExpiring",
    group=Group.AGENTS,
    why="Less than `left` remains. A short-lived certificate must also be past its usual time of renewal. An agent with an"
    " expired certificate cannot be scraped, so its last value counts for a day while it is a target.",
    oldest_nomad="1.11.3",
    works_with_exporter=True,
    expr=_EXPIRES,
    onset=_RECORDED,
    promise=Promise(300),
    hold_seconds=180.0,
    hold_why="An agent needs a moment to read a new certificate.",
    keep_firing_seconds=_UNTIL_RECORDED,
    unit=Unit.SECONDS,
    numbers=(RENEWAL_LEFT, RENEWAL_SHARE),
    hidden_by=_EXPIRED_LONG_AGO,
    severity=Severity.WARNING,
    summary="Nomad agent {{ $labels.instance }} of cluster {{ $labels.cluster }} has a certificate that expires soon.",
    description="""
    Renew this agent's certificate or its CA certificate, and reload the agent. The certificate expires in
    {{ $value | humanizeDuration }}. After that, TLS connections to this agent in region {{ $labels.region }} will fail.
    """,
    dashboard=TELEMETRY,
    panels=("Certificate expiry",),
    silenced_by=("NomadCertificateAlmostExpired",),
    fault="certificate-expiring",
    special=Special(
        standalone=Wording(
            title="Certificate of $instance expires soon",
            summary="Nomad agent $instance of cluster $cluster has a certificate that expires soon.",
            description=f"Renew the certificate, and reload the agent. {CAUSE} After the expiry, TLS connections to this agent"
            " fail.",
        )
    ),
)

CERTIFICATE_ALMOST_EXPIRED = AlertSpec(
    alert="NomadCertificateAlmostExpired",
    group=Group.AGENTS,
    why="The same condition as NomadCertificateExpiring, with a shorter limit.",
    oldest_nomad="1.11.3",
    works_with_exporter=True,
    expr=_EXPIRES,
    onset=_RECORDED,
    promise=Promise(155),
    hold_seconds=80.0,
    hold_why="Two recordings, which are a minute apart.",
    keep_firing_seconds=_UNTIL_RECORDED,
    unit=Unit.SECONDS,
    numbers=(
        Number(
            name="left",
            default=86_400.0,
            unit=Unit.SECONDS,
            least=0.0,
            why="The last day to renew the certificate without an outage.",
        ),
        replace(RENEWAL_SHARE, default=RENEWAL_SHARE.default / 2),
    ),
    hidden_by=_EXPIRED_LONG_AGO,
    severity=Severity.CRITICAL,
    summary="Nomad agent {{ $labels.instance }} of cluster {{ $labels.cluster }} has a certificate that is about to expire.",
    description="""
    Renew this agent's certificate or its CA certificate now, and reload the agent. The certificate expires in
    {{ $value | humanizeDuration }}. If that time is negative, the certificate has already expired. Servers with expired
    certificates cannot connect to each other, so region {{ $labels.region }} can lose its quorum.
    """,
    dashboard=TELEMETRY,
    panels=("Certificate expiry",),
    fault="certificate-expires-today",
    special=Special(
        standalone=Wording(
            title="Certificate of $instance runs out",
            summary="Nomad agent $instance of cluster $cluster has a certificate that is about to expire.",
            description=f"Renew the certificate now, and reload the agent. {CAUSE} With an expired certificate, a client"
            " goes down, and a server leaves the quorum.",
        )
    ),
)

DESCRIPTORS = AlertSpec(
    alert="NomadFileDescriptorsLow",
    group=Group.AGENTS,
    why="Clients are read over a short range. A plain selector decodes five minutes of samples, which is slow for"
    " thousands of clients.",
    expr="""
    process_open_fds{role="server"} / process_max_fds{role="server"} > $share
    or
    last_over_time(process_open_fds{role="client"}[$range])
    / last_over_time(process_max_fds{role="client"}[$range]) > $share
    """,
    onset=budget.SCRAPE,
    promise=Promise(75),
    hold_seconds=60.0,
    hold_why="Longer than a burst of connections.",
    unit=Unit.RATIO,
    numbers=(
        Number(
            name="share",
            default=0.8,
            unit=Unit.RATIO,
            least=0.1,
            most=1.0,
            why="The rest is needed for a failover, when every client reconnects.",
        ),
    ),
    hidden_by=worse.AGENT_DOWN,
    severity=Severity.WARNING,
    summary="Nomad agent {{ $labels.instance }} of cluster {{ $labels.cluster }} is running out of file descriptors.",
    description="""
    Raise `LimitNOFILE` for this agent in region {{ $labels.region }}, and look for programs that leave connections
    open. The agent uses {{ $value | humanizePercentage }} of its file descriptors (alert threshold: $share). When file
    descriptors run out, the agent cannot accept new connections.
    """,
    dashboard=TELEMETRY,
    panels=("File descriptor usage",),
    fault="few-descriptors",
)

VERSION_SKEW = AlertSpec(
    alert="NomadVersionSkew",
    group=Group.AGENTS,
    why="Nomad does not export its version, but `serve` does. Without `serve`, the rule compares the Go"
    " version, which differs between most releases.",
    expr="$server_versions > 1",
    parts=(
        Part(
            "server_versions",
            """
            max by (cluster, region) (
              label_replace(
                count by (cluster, region) (
                  count by (cluster, region, version) (outrider_agent_info{role="server"} or outrider_server_info)
                ),
                "of", "nomad", "", ""
              )
              or
              count by (cluster, region) (count by (cluster, region, version) (go_info{role="server"}))
              unless on (cluster, region) outrider_server_info
            )
            """,
            "Different versions among the servers of a region.",
        ),
    ),
    onset=budget.SCRAPE,
    promise=Promise(3_615),
    hold_seconds=3_600.0,
    hold_why="Longer than a rolling upgrade of all servers.",
    special=Special(
        hold_is_stated=True,
        standalone=Wording(
            title="The servers run different versions",
            summary="Servers of Nomad cluster $cluster run different versions in region $region.",
            description=f"Upgrade all servers to the same version. {CAUSE} Older servers may not understand what newer servers write.",
        ),
    ),
    severity=Severity.WARNING,
    summary="Servers of Nomad cluster {{ $labels.cluster }} run different versions in region {{ $labels.region }}.",
    description="""
    Upgrade all servers to the same version. The servers have been running {{ $value }} different versions for longer
    than $hold. An upgrade may have stopped halfway. Older servers may not understand what newer servers write.
    `nomad server members` shows each version.
    """,
    dashboard=FLEET,
    panels=("Server versions by region",),
    no_fault="Needs two versions of the agent.",
)

ALERTS = (
    MISSING,
    SCRAPE_SLOW,
    FROZEN,
    CERTIFICATE_ALMOST_EXPIRED,
    CERTIFICATE_EXPIRING,
    DESCRIPTORS,
    VERSION_SKEW,
)
"""Inhibiting alerts come before the alerts that they inhibit."""
