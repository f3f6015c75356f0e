"""The verdicts of `outrider serve` about the servers and clients of a region.

A verdict is 1 or 0, and absent while it is unknown. It already includes the wait for a failover or a restart. A 1 stays
until the slowest scraper has seen it.
"""

from functools import partial

from telemetry.catalogue.metric import Presence, Unit, exporter_gauge

_verdict = partial(exporter_gauge, unit=Unit.BOOLEAN)

QUORUM_LOST = _verdict(
    "outrider_verdict_quorum_lost",
    "1 once a majority of the servers is gone and no agent reports a leader, until there is a leader again.",
)
NO_LEADER = _verdict(
    "outrider_verdict_no_leader",
    "1 once a majority of the servers runs without a leader for longer than a failover, until there is a leader again.",
)
UNKNOWN = _verdict(
    "outrider_verdict_unknown",
    "1 while the exporter cannot tell whether there is a leader: either it is cut off, or every agent is down.",
    present=Presence.ALWAYS,
)
FAILURES_TOLERATED = exporter_gauge(
    "outrider_verdict_failures_tolerated",
    "Servers that can fail now without a loss of the quorum; absent while no server reports a leader.",
    Unit.COUNT,
)
QUORUM_AT_RISK = _verdict(
    "outrider_verdict_quorum_at_risk",
    "1 once a region of three or more servers has tolerated no failure for longer than a restart.",
)
SERVER_DOWN = _verdict(
    "outrider_verdict_server_down",
    "1 once this server has been gone for longer than a restart; absent if only the exporter cannot reach it.",
    labels=("server",),
)
SERVERS_SILENT = exporter_gauge(
    "outrider_verdict_servers_silent",
    "Servers that do not answer the exporter now. `servers` lists their names, for the text of a page.",
    Unit.COUNT,
    labels=("servers",),
    present=Presence.ALWAYS,
)
CLIENT_DOWN = _verdict(
    "outrider_verdict_client_down",
    "1 while Nomad lists this client as down or disconnected, even if its agent runs. Then 0 for a few minutes, and absent.",
    labels=("client", "node_id"),
)
CLIENTS = exporter_gauge(
    "outrider_verdict_clients",
    "Clients that Nomad lists, without those that ended while ineligible or were replaced by one of the same name.",
    Unit.COUNT,
)
CLIENTS_DOWN = exporter_gauge(
    "outrider_verdict_clients_down", "Clients that Nomad lists as down or disconnected, of those counted.", Unit.COUNT
)

# The records of alerts.

SUBJECTS = ("namespace", "job", "task_group", "agent", "zone", "server", "client", "node_id", "driver", "plugin")
"""The labels that say what a record is about. The rules rename `agent` to `instance`, and `zone` to `datacenter`."""

ALERT = exporter_gauge(
    "outrider_alert",
    "One series for each alert that `outrider serve` has opened. The value is when it last found the alert true. The labels"
    " are fixed when the alert opens: `cause` explains it, and `argument` is the task, run or client for its command."
    " `about` is the title of its incident. In a shared incident, `cause` ends with a tab and the affected jobs.",
    Unit.UNIX_SECONDS,
    labels=("alert", *SUBJECTS, "incident", "together", "team", "severity", "runbook", "cause", "argument", "about"),
)
ALERT_JUDGED = exporter_gauge(
    "outrider_alert_judged_seconds",
    "When `outrider serve` last judged this alert; absent while it cannot. An `outrider_alert` with an earlier time has ended.",
    Unit.UNIX_SECONDS,
    labels=("alert",),
)
ALERT_PENDING = exporter_gauge(
    "outrider_alert_pending",
    "Subjects for which `outrider serve` waits out the `for` of this alert; absent at 0. Prometheus does not list them.",
    Unit.COUNT,
    labels=("alert",),
)
ALERT_SETTING = exporter_gauge(
    "outrider_alert_setting",
    "A value under `rules` in outrider.yaml with which `outrider serve` judges an alert; absent for a default.",
    Unit.NONE,
    labels=("alert", "setting"),
)
