"""The verdicts of `outrider serve` about the servers and clients of a region.

A verdict is 1 or 0, and absent while it is unknown. It becomes 1 only after the time that a normal failover or restart
takes. It then stays 1 long enough for the slowest scraper to see it.
"""

from functools import partial

from telemetry.catalogue.metric import Presence, Unit, exporter_gauge

_verdict = partial(exporter_gauge, unit=Unit.BOOLEAN)

QUORUM_LOST = _verdict(
    "outrider_verdict_quorum_lost",
    "Becomes 1 when a majority of the servers is down and no agent reports a leader. Stays 1 until there is a leader"
    " again.",
)
NO_LEADER = _verdict(
    "outrider_verdict_no_leader",
    "Becomes 1 when a majority of the servers is running but has had no leader for longer than a failover takes."
    " Stays 1 until there is a leader again.",
)
UNKNOWN = _verdict(
    "outrider_verdict_unknown",
    "1 while `serve` cannot tell whether there is a leader: either it is cut off, or every agent is down.",
    present=Presence.ALWAYS,
)
FAILURES_TOLERATED = exporter_gauge(
    "outrider_verdict_failures_tolerated",
    "Servers that can fail now without a loss of the quorum; absent while no server reports a leader.",
    Unit.COUNT,
)
QUORUM_AT_RISK = _verdict(
    "outrider_verdict_quorum_at_risk",
    "1 if the failure tolerance has been 0 for longer than a restart takes. Applies to regions with three or more"
    " servers.",
)
SERVER_DOWN = _verdict(
    "outrider_verdict_server_down",
    "1 if this server has been down for longer than a restart takes. A server that times out stays at 0 while"
    " autopilot reports it as healthy, because `serve` itself may be cut off.",
    labels=("server",),
)
SERVERS_SILENT = exporter_gauge(
    "outrider_verdict_servers_silent",
    "Servers that are not answering `serve`. `servers` lists their names for use in notifications.",
    Unit.COUNT,
    labels=("servers",),
    present=Presence.ALWAYS,
)
CLIENT_DOWN = _verdict(
    "outrider_verdict_client_down",
    "1 while Nomad lists this client as down or disconnected, even if its agent is running. Afterwards the series is"
    " 0 for a few minutes, and then disappears.",
    labels=("client", "node_id"),
)
CLIENTS = exporter_gauge(
    "outrider_verdict_clients",
    "Clients that Nomad lists. A client does not count if it went down while ineligible, or was replaced by a client"
    " of the same name.",
    Unit.COUNT,
)
CLIENTS_DOWN = exporter_gauge(
    "outrider_verdict_clients_down",
    "How many of the clients in `outrider_verdict_clients` are down or disconnected.",
    Unit.COUNT,
)
CLIENT_REPLACED = _verdict(
    "outrider_verdict_client_replaced",
    "1 for each client that is down and that a new client has replaced; otherwise absent. `agent` is the name of its target.",
    labels=("agent",),
)

# The records of alerts.

SUBJECTS = (
    "namespace",
    "job",
    "task_group",
    "agent",
    "zone",
    "server",
    "client",
    "node_id",
    "driver",
    "plugin",
    "reason",
    "registration",
)
"""The labels that say what a record is about. The rules rename `agent` to `instance`, and `zone` to `datacenter`."""

JOB_ALERTS = "NomadJob*"
"""The label `alert` of `ALERT_JUDGED`.

It must be no alert's name. Rules that were built for `delivery: relay` would then trust a `serve` that exports no
records, and resolve its open pages. Without such a series they keep these pages, and fire OutriderJobsUnwatched.
"""
ALERT_JUDGED = exporter_gauge(
    "outrider_alert_judged_seconds",
    "When `outrider serve` last evaluated the alerts about jobs. `alert` has one constant value. Absent while `serve`"
    " cannot evaluate or send them.",
    Unit.UNIX_SECONDS,
    labels=("alert",),
)
ALERT_PENDING = exporter_gauge(
    "outrider_alert_pending",
    "Instances of this alert that are pending in `outrider serve`, because their `for` has not passed yet. Absent at"
    " 0. Prometheus does not list them as pending.",
    Unit.COUNT,
    labels=("alert",),
)
ALERT_SETTING = exporter_gauge(
    "outrider_alert_setting",
    "An alert setting that `outrider serve` has loaded from `rules` in outrider.yaml. Defaults are not exported.",
    Unit.NONE,
    labels=("alert", "setting"),
)

# What `serve` sends.

ALERT_FIRING = exporter_gauge(
    "outrider_alert_firing",
    "1 for each open alert of `outrider serve`, whether or not Alertmanager has it. `ALERTS` does not list these alerts.",
    Unit.BOOLEAN,
    labels=("alertname", "severity", *SUBJECTS, "team"),
)
PAGE = exporter_gauge(
    "outrider_page",
    "1 for each job or region that an open critical incident is about. `title` is that of its message. More than four"
    " incidents of jobs share one title. More than 100 jobs share one series without a job.",
    Unit.BOOLEAN,
    labels=("title", "namespace", "job"),
)
PAGES = exporter_gauge(
    "outrider_pages",
    "Open critical incidents. Absent while `outrider serve` cannot read Nomad, because there may be more.",
    Unit.COUNT,
)
ALERT_OVERRULED = exporter_gauge(
    "outrider_alert_overruled",
    "1 while `outrider serve` evaluates this alert and can send it, so that the alert's fall-back stays silent; otherwise 0."
    " For NomadQuorumLost, NomadNoLeader and NomadQuorumAtRisk, it is also 0 while `serve` reports that fault.",
    Unit.BOOLEAN,
    labels=("alert",),
)
DELIVERY_FAILING = exporter_gauge(
    "outrider_delivery_failing_seconds",
    "For how long the requests of `outrider serve` to this Alertmanager have failed; 0 while they succeed.",
    Unit.SECONDS,
    labels=("alertmanager",),
)
